//! The status as a page: its areas, the hosts, and what to do.

use std::collections::{BTreeSet, HashMap};
use std::net::IpAddr;
use std::time::{Duration, SystemTime};

use cli::{Context, Error, Result};
use platform::{Host, Platform};
use process::RunOptions;
use records::Finding;
use serde_json::{Value, json};

use super::render::{advice_and_command, description, notes, summary, worst_first};
use super::report::Report;
use crate::{catalog, plural};

const TIMEOUT: Duration = Duration::from_secs(30);

fn problem(finding: &Finding) -> Value {
    let (advice, command) = advice_and_command(finding);
    json!({"status": finding.status, "target": finding.target, "check": finding.check, "why": description(finding), "fix": advice, "next": command})
}

/// Returns the findings of each host, in their order. A word of their targets is its name or one of its addresses.
fn group_by_host<'a>(platform: &'a Platform, findings: &[&'a Finding]) -> HashMap<&'a str, Vec<&'a Finding>> {
    let mut by_name = HashMap::new();
    let mut by_address = HashMap::new();
    for host in &platform.hosts {
        by_name.insert(host.name.as_str(), host);
        by_address.extend(host.addresses().map(|address| (address, host)));
    }

    let mut groups: HashMap<_, Vec<_>> = HashMap::new();
    for &finding in findings {
        let mut names = BTreeSet::new();
        for word in finding.target.split([' ', ',']) {
            let short_name = word.split('.').next().unwrap_or_default();
            let named =
                by_name.get(short_name).copied().filter(|host| platform.matches_node_name(host, word));
            let addressed = word.parse::<IpAddr>().ok().and_then(|address| by_address.get(&address).copied());
            names.extend(named.into_iter().chain(addressed).map(|host| host.name.as_str()));
        }

        for name in names {
            groups.entry(name).or_default().push(finding);
        }
    }
    groups
}

/// A host has the status of its worst finding.
fn tile(host: &Host, own: &[&Finding]) -> Value {
    json!({
        "name": host.name,
        "status": own.first().map_or(json!("ok"), |worst| json!(worst.status)),
        "roles": host.roles.iter().map(|role| role.name()).collect::<Vec<_>>().join(", "),
        "address": host.addresses().next(),
        "problems": (!own.is_empty()).then(|| plural(own.len(), "finding")),
    })
}

pub(super) fn render(platform: &Platform, reports: &[Report]) -> Result<Vec<u8>> {
    let area = |report: &Report| json!({"record": "page-part", "title": report.area, "status": report.status(), "text": summary(report)});
    let mut records: Vec<_> = reports.iter().map(area).collect();
    let findings = worst_first(reports);
    records.push(json!({"record": "page-part", "title": "Hosts", "draw": "tiles"}));
    let mut by_host = group_by_host(platform, &findings);
    for host in &platform.hosts {
        let own = by_host.remove(host.name.as_str()).unwrap_or_default();
        records.push(tile(host, &own));
    }

    if !findings.is_empty() {
        records.push(json!({"record": "page-part", "title": "What to do", "text": "Causes come before their effects."}));
        records.extend(findings.iter().map(|finding| problem(finding)));
    }

    if notes(reports).next().is_some() {
        records.push(json!({"record": "page-part", "title": "Notes", "text": "These affect no status."}));
        records.extend(notes(reports).map(problem).map(|mut note| {
            note["status"] = "note".into();
            note
        }));
    }

    let input = records.iter().map(|record| format!("{record}\n")).collect::<String>().into_bytes();
    let title = format!(
        "Cluster {} at {:.16} UTC",
        platform.cluster.name,
        cli::rfc3339(SystemTime::now()).to_string().replace('T', " ")
    );

    let options = RunOptions { input, max_output_bytes: 256 << 20, ..RunOptions::with_timeout(TIMEOUT) };
    let output = process::run(catalog::command("page-render")?.args(["--title", &title]), &options)
        .context("running page-render")?;
    if !output.exit.success() {
        return Err(Error::unavailable(
            "running page-render",
            String::from_utf8_lossy(&output.stderr).trim(),
        ));
    }
    Ok(output.stdout)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_finding_belongs_to_each_host_that_its_target_names() {
        let platform =
            platform::parse(include_str!("../../../../../tests/fixtures/examples/platform.yaml")).unwrap();
        let hosts_of = |target: &str| {
            let finding = Finding { target: target.to_owned(), ..Finding::default() };
            let groups = group_by_host(&platform, &[&finding]);
            let names: BTreeSet<_> = groups.into_keys().collect();
            Vec::from_iter(names).join(" ")
        };

        assert_eq!(hosts_of("cp2 /etc/kubernetes/pki/apiserver.crt"), "cp2");
        assert_eq!(hosts_of("kube-apiserver on cp1"), "cp1");
        assert_eq!(hosts_of("cp3, w1"), "cp3 w1");
        assert_eq!(hosts_of("10.77.0.32"), "w2");
        assert_eq!(hosts_of("shop/deployment/w1"), "");
    }
}
