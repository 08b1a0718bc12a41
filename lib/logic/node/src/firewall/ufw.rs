//! Opens ports in ufw with a managed block in before.rules and before6.rules.
//!
//! ufw's commands cannot express protocol 4 or protocol 112. These two files are meant for the administrator,
//! and ufw loads them before its own rules (ufw-framework(8)).

use file_transaction::DesiredEntry;
use values::cidr::{Cidr, Family};

use super::ports::Rule;
use crate::{Machine, Result};
use file_transaction::InspectionReport;

const CONFIG_PATH: &str = "/etc/ufw/ufw.conf";
const BLOCK_START: &str = "# node-prep: what Kubernetes needs to come in\n";
const BLOCK_END: &str = "# node-prep: end\n";

pub(super) fn is_enabled(machine: &Machine) -> Result<bool> {
    let ufw_conf = machine.read_text(CONFIG_PATH)?.unwrap_or_default();
    let enabled_value = ufw_conf.lines().filter_map(|line| line.trim().strip_prefix("ENABLED=")).next_back();
    Ok(enabled_value.is_some_and(|enabled_value| {
        enabled_value.trim_matches(['"', '\'', ' ']).eq_ignore_ascii_case("yes")
    }))
}

/// Returns the sysctl file that ufw applies whenever it starts; `None` if ufw is disabled or has none.
pub(crate) fn sysctl_file(machine: &Machine) -> Result<Option<String>> {
    if !is_enabled(machine)? {
        return Ok(None);
    }
    let ufw_defaults = machine.read_text("/etc/default/ufw")?.unwrap_or_default();
    let file = ufw_defaults.lines().filter_map(|line| line.trim().strip_prefix("IPT_SYSCTL=")).next_back();
    let file = file.map(|file| file.trim_matches(['"', '\'', ' ']).to_owned());
    Ok(file.filter(|file| file.starts_with('/')))
}

/// Returns ufw's configuration file, edited to disable ufw.
pub(super) fn disabled_config(machine: &Machine) -> Result<Option<DesiredEntry>> {
    let Some(ufw_conf) = machine.read_text(CONFIG_PATH)? else { return Ok(None) };
    let lines = ufw_conf
        .split_inclusive('\n')
        .map(|line| if line.trim_start().starts_with("ENABLED=") { "ENABLED=no\n" } else { line });
    Ok(Some(machine.with_content(CONFIG_PATH, lines.collect::<String>())))
}

pub(super) fn check(
    machine: &Machine,
    rules: &[Rule],
    pod_cidrs: &[Cidr],
    report: &mut InspectionReport,
) -> Result<()> {
    let mut is_up_to_date = true;
    for (file, chain, family) in [
        ("/etc/ufw/before.rules", "ufw-before", Family::V4),
        ("/etc/ufw/before6.rules", "ufw6-before", Family::V6),
    ] {
        let Some(rules_text) = machine.read_text(file)? else { continue };
        let Some(edited_rules) = with_block(&rules_text, &render_block(rules, pod_cidrs, chain, family))
        else {
            report.fail("firewall", format!("{file} has no *filter table that ends with COMMIT"));
            return Ok(());
        };
        is_up_to_date &= edited_rules == rules_text;
        report.desired_entries.push(machine.with_content(file, edited_rules));
    }

    super::report_open_ports(report, is_up_to_date, "ufw", "/etc/ufw/before.rules", rules);
    Ok(())
}

fn render_block(rules: &[Rule], pod_cidrs: &[Cidr], chain: &str, family: Family) -> String {
    let mut block_text = BLOCK_START.to_owned();
    for rule in rules {
        let Some(sources) = rule.sources(family) else { continue };
        let port = rule.port_range(":").map_or_default(|range| format!(" --dport {range}"));
        let proto = match rule.protocol {
            super::ports::Protocol::Other(number, _) => number.to_string(),
            proto => proto.name().to_owned(),
        };
        let mut push_rule = |from: String| {
            block_text += &format!("-A {chain}-input{from} -p {proto}{port} -j ACCEPT\n");
        };
        if rule.source_cidrs.is_empty() {
            push_rule(String::new());
        }

        for source in &sources {
            push_rule(format!(" -s {source}"));
        }
    }

    for cidr in pod_cidrs.iter().filter(|cidr| cidr.family() == family) {
        block_text +=
            &format!("-A {chain}-forward -s {cidr} -j ACCEPT\n-A {chain}-forward -d {cidr} -j ACCEPT\n");
    }
    block_text + BLOCK_END
}

/// Inserts the managed block before the filter table's COMMIT, replacing an existing block. Returns `None` if
/// there is no such COMMIT.
fn with_block(text: &str, block: &str) -> Option<String> {
    let without_block = match (text.find(BLOCK_START), text.find(BLOCK_END)) {
        (Some(start), Some(end)) if start < end => {
            format!("{}{}", &text[..start], &text[end + BLOCK_END.len()..])
        }
        _ => text.to_owned(),
    };

    let mut offset = 0;
    let mut is_in_filter = false;
    for line in without_block.split_inclusive('\n') {
        match line.trim() {
            "*filter" => is_in_filter = true,
            "COMMIT" if is_in_filter => {
                return Some(format!("{}{block}{}", &without_block[..offset], &without_block[offset..]));
            }
            _ => {}
        }
        offset += line.len();
    }

    None
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn inserts_and_replaces_the_block_before_the_filter_commit() {
        let rules_text = "*nat\nCOMMIT\n*filter\n:ufw-before-input - [0:0]\nCOMMIT\n";
        let edited_rules = with_block(rules_text, &format!("{BLOCK_START}a\n{BLOCK_END}")).unwrap();
        assert_eq!(
            edited_rules,
            format!("*nat\nCOMMIT\n*filter\n:ufw-before-input - [0:0]\n{BLOCK_START}a\n{BLOCK_END}COMMIT\n")
        );
        assert_eq!(with_block(&edited_rules, &format!("{BLOCK_START}a\n{BLOCK_END}")).unwrap(), edited_rules);
        assert!(
            with_block(&edited_rules, &format!("{BLOCK_START}b\n{BLOCK_END}")).unwrap().contains("\nb\n")
        );
        assert_eq!(with_block("*nat\nCOMMIT\n", "x"), None);
    }
}
