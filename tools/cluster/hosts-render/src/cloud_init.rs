//! Keeps the block where cloud-init's `manage_etc_hosts` rewrites /etc/hosts at every boot.

use conf::hosts::Hosts;
use conf::os_release::Family;
use file_transaction::{DesiredEntry, InspectionReport};
use node::Machine;
use platform::Platform;

use crate::checks::block_lines;

const CHECK: &str = "hosts-cloud-init";
const CONFIG_DIR: &str = "/etc/cloud/cloud.cfg.d";
const DROP_IN_PATH: &str = "/etc/cloud/cloud.cfg.d/99-zz-hosts-render.cfg";
const DROP_IN_CONTENT: &str =
    "# By hosts-render: the block in /etc/hosts has to stay.\nmanage_etc_hosts: false\n";
/// The instance's vendor data and user data, which override all configuration files. The last one wins.
const INSTANCE_DATA: [&str; 3] = ["vendor-cloud-config.txt", "vendor2-cloud-config.txt", "cloud-config.txt"];
const REWRITES: &str = "cloud-init rewrites the file at every boot, which removes the block";

struct Setting {
    path: String,
    line: u32,
    value: String,
}

/// Plans a drop-in that turns the setting off. Where that would be overridden, plans the block in cloud-init's template.
pub(crate) fn check(
    machine: &Machine,
    platform: &Platform,
    report: &mut InspectionReport,
) -> node::Result<()> {
    let drop_ins =
        machine.list_with_extension(CONFIG_DIR, "cfg").into_iter().map(|name| format!("{CONFIG_DIR}/{name}"));
    let (earlier, later): (Vec<_>, Vec<_>) = drop_ins.partition(|path| path.as_str() <= DROP_IN_PATH);
    if let Some(Setting { path, line, value }) =
        rewriting_setting(machine, ["/etc/cloud/cloud.cfg".to_owned()].into_iter().chain(earlier))?
    {
        let finding = report.fail_fixable(CHECK, REWRITES).file(path).line(line);
        finding.current(format!("manage_etc_hosts: {value}")).want("manage_etc_hosts: false");
        report.desired_entries.push(DesiredEntry::file(DROP_IN_PATH, DROP_IN_CONTENT, 0o644));
    }

    let instance_data = INSTANCE_DATA.map(|name| format!("/var/lib/cloud/instance/{name}"));
    let overrides = later.into_iter().chain(["/run/cloud-init/cloud.cfg".to_owned()]).chain(instance_data);
    if let Some(setting) = rewriting_setting(machine, overrides)? {
        check_template(machine, platform, setting, report)?;
    }
    Ok(())
}

fn check_template(
    machine: &Machine,
    platform: &Platform,
    setting: Setting,
    report: &mut InspectionReport,
) -> node::Result<()> {
    let family = match machine.os_release()?.family() {
        Family::Debian => "debian",
        Family::RedHat => "redhat",
        Family::Other => "unknown",
    };
    let path = format!("/etc/cloud/templates/hosts.{family}.tmpl");
    let current = machine.read_bytes(&path)?.map(Hosts::new);
    let with_block = |mut template: Hosts| {
        template.set_block(&platform.cluster.name, &block_lines(platform)).ok().map(|()| template)
    };

    match current.clone().and_then(with_block) {
        None => {
            let reason = "set in the instance's user data: cloud-init rewrites the file at every boot";
            let finding = report.fail(CHECK, reason).file(setting.path).line(setting.line);
            finding
                .current(format!("manage_etc_hosts: {}", setting.value))
                .fix("remove it from the instance's user data");
        }
        desired if desired == current => {
            report.pass(CHECK, "cloud-init's template has the block").file(path);
        }
        Some(desired) => {
            report.fail_fixable(CHECK, REWRITES).file(&path);
            report.desired_entries.push(machine.with_content(&path, desired.as_bytes()));
        }
    }

    Ok(())
}

/// Returns the last setting in these files, if it replaces /etc/hosts. The value `localhost` only adds a line.
fn rewriting_setting(
    machine: &Machine,
    paths: impl Iterator<Item = String>,
) -> node::Result<Option<Setting>> {
    let mut last = None;
    for path in paths {
        if let Some((line, value)) = manage_etc_hosts(&machine.read_text(&path)?.unwrap_or_default()) {
            last = Some(Setting { path, line, value });
        }
    }
    Ok(last.filter(|setting| {
        ["true", "yes", "on", "1", "template"].contains(&setting.value.to_lowercase().as_str())
    }))
}

/// Returns the line number and value of the last top-level `manage_etc_hosts`.
fn manage_etc_hosts(text: &str) -> Option<(u32, String)> {
    const KEY: &str = "manage_etc_hosts";
    // A file may be a Jinja template, or repeat a key, and then is no valid YAML.
    let values = (1..)
        .zip(text.lines())
        .filter_map(|(line, text)| Some((line, text.strip_prefix(KEY)?.strip_prefix(':')?)));
    let (line, value) = values.last().map(|(line, value)| (line, value.to_owned())).or_else(|| {
        let tree = yaml::parse(text).ok()?;
        Some((tree.locate(KEY).0, tree.value.to_json().get(KEY)?.to_string()))
    })?;
    Some((line, value.split('#').next()?.trim().trim_matches(['"', '\'']).to_owned()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn finds_the_top_level_setting_in_block_and_flow_style() {
        assert_eq!(
            manage_etc_hosts("a: 1\nmanage_etc_hosts: localhost\nmanage_etc_hosts: 'True' # x\n"),
            Some((3, "True".into()))
        );
        assert_eq!(manage_etc_hosts(r#"{"manage_etc_hosts": true}"#), Some((1, "true".into())));
        assert_eq!(manage_etc_hosts("a:\n  manage_etc_hosts: true\n# manage_etc_hosts: true\n"), None);
    }
}
