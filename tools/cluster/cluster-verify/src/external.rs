//! Reads the records of vip-status and etcd-check, given with `--vip` and `--etcd`.

use cli::Input;
use cluster_records::EtcdMember;
use cluster_records::Vip;
use records::Finding;
use serde::Deserialize;
use serde_json::Value;

/// Records produced by other commands.
#[derive(Debug, Default)]
pub(crate) struct ExternalRecords {
    /// The vip-status records, each with the host that reported it; `None` without `--vip`.
    pub(crate) vips: Option<Vec<(Option<String>, Vip)>>,
    /// The member records and findings of etcd-check; `None` without `--etcd`.
    pub(crate) etcd: Option<(Vec<EtcdMember>, Vec<Finding>)>,
}

impl ExternalRecords {
    pub(crate) fn read(vip: Option<&Input>, etcd: Option<&Input>) -> cli::Result<Self> {
        Ok(Self {
            vips: vip.map(read_vip_records).transpose()?,
            etcd: etcd.map(read_etcd_records).transpose()?,
        })
    }
}

fn read_vip_records(input: &Input) -> cli::Result<Vec<(Option<String>, Vip)>> {
    let mut records = Vec::new();
    for record in input.records::<Value>()? {
        records.extend(extract_vip_records(&record?));
    }
    Ok(records)
}

/// Extracts the `vip` records of one input line: the line itself, or those in the `stdout` of an ssh-fan
/// result.
fn extract_vip_records(line: &Value) -> Vec<(Option<String>, Vip)> {
    let host = line["host"].as_str().map(str::to_owned);
    let parse_vip = |value: &Value| Some((host.clone(), parse_record::<Vip>(value, "vip")?));
    match line["record"].as_str() {
        Some("ssh-result") => {
            let stdout = line["stdout"].as_str().unwrap_or_default();
            stdout.lines().filter_map(|line| parse_vip(&serde_json::from_str(line).ok()?)).collect()
        }
        _ => parse_vip(line).into_iter().collect(),
    }
}

fn read_etcd_records(input: &Input) -> cli::Result<(Vec<EtcdMember>, Vec<Finding>)> {
    let mut members = Vec::new();
    let mut findings = Vec::new();
    for line in input.records::<Value>()? {
        let line = line?;
        members.extend(parse_record::<EtcdMember>(&line, "etcd-member"));
        findings
            .extend(parse_record::<Finding>(&line, "finding").filter(|finding| finding.tool == "etcd-check"));
    }
    Ok((members, findings))
}

fn parse_record<T: for<'de> Deserialize<'de>>(value: &Value, name: &str) -> Option<T> {
    if value["record"] == name { T::deserialize(value).ok() } else { None }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    fn vip() -> Value {
        json!({"record": "vip", "vip": "10.77.0.100", "verdict": "one", "local": true, "interface": "eth0",
            "holders": [], "state": null, "agrees": null, "instance": null, "priority": null, "since": null,
            "transitions_1h": null, "check_file": null})
    }

    #[test]
    fn reads_plain_records_host_tagged_records_and_ssh_fan_output() {
        assert_eq!(extract_vip_records(&vip())[0].0, None);
        let mut with_host = vip();
        with_host["host"] = "lb1".into();
        assert_eq!(extract_vip_records(&with_host)[0].0.as_deref(), Some("lb1"));
        let ssh_result =
            json!({"record": "ssh-result", "host": "lb2", "stdout": format!("{}\nnoise\n", vip())});
        assert_eq!(extract_vip_records(&ssh_result).len(), 1);
        assert_eq!(extract_vip_records(&ssh_result)[0].0.as_deref(), Some("lb2"));
    }

    #[test]
    fn ignores_other_record_types() {
        for other in [json!({"record": "step"}), json!({"record": "ssh-result", "host": "x"}), json!(3)] {
            assert!(extract_vip_records(&other).is_empty(), "{other}");
        }
    }
}
