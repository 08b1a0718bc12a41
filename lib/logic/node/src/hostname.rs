//! Checks the hostname, the machine ID and the product UUID.

use file_transaction::DesiredEntry;

use crate::{Machine, Requirements, Result};
use file_transaction::InspectionReport;

const HOSTNAME_PATH: &str = "/etc/hostname";
const MACHINE_ID_PATH: &str = "/etc/machine-id";
const KUBELET_CERTIFICATE: &str = "/var/lib/kubelet/pki/kubelet-client-current.pem";

pub(crate) fn check(
    machine: &Machine,
    requirements: &Requirements,
    report: &mut InspectionReport,
) -> Result<()> {
    let registered_node_name = registered_name(machine);
    let name = registered_node_name.as_ref().unwrap_or(&requirements.host.name);
    if !matches_hostname(name, &requirements.host.name) {
        report
            .fail("hostname", "the node has joined under another name, and would lose access to the cluster")
            .file(KUBELET_CERTIFICATE)
            .current(name)
            .want(&requirements.host.name)
            .fix("correct --host or the platform document; to rename a node, reset it and join it again");
        return check_machine_ids(machine, report);
    }

    let hostname_text = machine.read_text(HOSTNAME_PATH)?.unwrap_or_default();
    let configured_hostname = (1..).zip(hostname_text.lines()).find(|(_, line)| {
        let line = line.trim();
        !line.is_empty() && !line.starts_with('#')
    });
    let live_hostname = machine.read_live("/proc/sys/kernel/hostname").map(|name| name.trim().to_owned());
    match configured_hostname {
        Some((line, current)) if matches_hostname(current.trim(), name) => {
            report
                .pass("hostname", "matches the platform")
                .file(HOSTNAME_PATH)
                .line(line)
                .current(current.trim());
            if let Some(live_name) = live_hostname.filter(|live_name| live_name != current.trim()) {
                set_live_hostname(live_name, current.trim(), report);
            }
        }
        configured_hostname => {
            let finding = report
                .fail_fixable("hostname", "the kubelet registers the node by it")
                .file(HOSTNAME_PATH)
                .want(name);
            finding.line = configured_hostname.map(|(line, _)| line);
            finding.current = configured_hostname.map(|(_, current)| current.trim().to_owned());
            report
                .desired_entries
                .push(machine.with_content(HOSTNAME_PATH, replace_hostname(&hostname_text, name)));
            if let Some(live_name) = live_hostname.filter(|live_name| live_name != name) {
                set_live_hostname(live_name, name, report);
            }
        }
    }

    check_machine_ids(machine, report)
}

/// Returns the name under which a node has joined, from the kubelet's client certificate.
fn registered_name(machine: &Machine) -> Option<String> {
    // Only root can read it, and only root can rename the host.
    let pem = machine.read_bytes(KUBELET_CERTIFICATE).ok().flatten().filter(|_| machine.has_joined())?;
    let certificates = pki::x509::parse_certificates(&pem).ok()?;
    let (_, name) = certificates.first()?.subject.split_once("CN=system:node:")?;
    name.split(',').next().map(str::to_owned)
}

/// Returns whether a hostname is `name`, with or without a domain, in the lower case that Kubernetes requires
/// (RFC 1123).
fn matches_hostname(current: &str, name: &str) -> bool {
    let is_valid_label = |label: &str| {
        let is_allowed = |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit() || byte == b'-';
        !label.is_empty()
            && label.len() <= 63
            && label.bytes().all(is_allowed)
            && !label.starts_with('-')
            && !label.ends_with('-')
    };

    // The kernel limits a hostname to 64 bytes.
    let domain = current.strip_prefix(name).and_then(|rest| rest.strip_prefix('.'));
    current == name
        || (current.len() <= 64 && domain.is_some_and(|domain| domain.split('.').all(is_valid_label)))
}

fn set_live_hostname(current: String, expected: &str, report: &mut InspectionReport) {
    report
        .fail_fixable("hostname-now", "the kubelet registers the node by it")
        .current(current)
        .want(expected);
    report.desired_entries.push(DesiredEntry::setting("hostname", Some(expected)));
}

/// Replaces the name in the text of /etc/hostname, keeping its comments (hostname(5)).
fn replace_hostname(text: &str, name: &str) -> String {
    let comments = text.split_inclusive('\n').filter(|line| line.starts_with('#') && line.ends_with('\n'));
    comments.map(str::to_owned).chain([format!("{name}\n")]).collect()
}

/// Checks the machine ID and product UUID. Clones of one image can share them, which a single host cannot
/// detect, so the findings include the values for comparison across hosts.
fn check_machine_ids(machine: &Machine, report: &mut InspectionReport) -> Result<()> {
    let id = machine.read_text(MACHINE_ID_PATH)?.map_or_default(|id| id.trim().to_owned());
    let is_valid_id = id.len() == 32 && id.bytes().all(|byte| byte.is_ascii_hexdigit());
    if is_valid_id && !machine.is_running() {
        report
            .warn("machine-id", "every machine from this tree gets the same id, and so the same DHCP lease")
            .file(MACHINE_ID_PATH)
            .current(id)
            .fix("empty the file: the first boot creates a new id")
            .reference("machine-id(5)");
    } else if is_valid_id {
        report.pass("machine-id", "no other node may have the same").file(MACHINE_ID_PATH).current(id);
    } else if machine.is_running() {
        report
            .fail("machine-id", "the machine has none, but DHCP leases and logs need it")
            .file(MACHINE_ID_PATH)
            .fix("`systemd-machine-id-setup`")
            .reference("machine-id(5)");
    } else {
        report.pass("machine-id", "the first boot creates one").file(MACHINE_ID_PATH);
    }

    if machine.is_running() {
        const PRODUCT_UUID_PATH: &str = "/sys/class/dmi/id/product_uuid";
        let uuid = machine.read_live(PRODUCT_UUID_PATH).map(|uuid| uuid.trim().to_owned());
        if uuid.is_some() {
            report.pass("product-uuid", "no other node may have the same").file(PRODUCT_UUID_PATH).current =
                uuid;
        } else {
            report.not_applicable("product-uuid", "the machine has no DMI");
        }
    }

    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn accepts_any_domain_but_only_valid_kubernetes_names() {
        assert!(matches_hostname("cp1", "cp1") && matches_hostname("cp1.example.org", "cp1"));
        for invalid in ["CP1", "cp1.", "cp10", "cp1.Example.org", "cp1.a_b", "", "cp1.-a"] {
            assert!(!matches_hostname(invalid, "cp1"), "{invalid}");
        }
    }

    #[test]
    fn replacing_the_hostname_keeps_comments() {
        assert_eq!(replace_hostname("# ours\nlocalhost\n", "cp1"), "# ours\ncp1\n");
        assert_eq!(replace_hostname("", "cp1"), "cp1\n");
    }
}
