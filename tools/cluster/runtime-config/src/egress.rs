//! Checks the files that decide how containerd reaches registries: the proxy's drop-in, and the mirrors'
//! hosts.toml. Only files that begin with [`HEADER`] are replaced or removed.

use std::fmt::Write;

use file_transaction::{DesiredEntry, InspectionReport};
use node::Machine;

use crate::desired::DesiredConfig;
use crate::toml_text::quoted;

const HEADER: &str = "# Written by runtime-config: change the platform document instead.\n";
const DROP_IN_DIR: &str = "/etc/systemd/system/containerd.service.d";
/// systemd reads drop-ins in the order of their names, and the last assignment wins.
pub(crate) const PROXY_FILE: &str = "/etc/systemd/system/containerd.service.d/zz-bareplane-proxy.conf";
pub(crate) const DEFAULT_REGISTRY_DIR: &str = "/etc/containerd/certs.d";
pub(crate) const HOSTS_FILE: &str = "hosts.toml";

pub(crate) fn check_proxy(
    machine: &Machine,
    desired: &DesiredConfig,
    report: &mut InspectionReport,
) -> node::Result<()> {
    if desired.proxy_variables.is_empty() {
        return check_file(machine, "proxy", PROXY_FILE, None, report);
    }
    let mut text = format!("{HEADER}[Service]\n");
    for (name, value) in &desired.proxy_variables {
        let _ = writeln!(text, "Environment=\"{name}={}\"", value.replace('%', "%%"));
    }
    for name in machine.list_with_extension(DROP_IN_DIR, "conf") {
        let path = format!("{DROP_IN_DIR}/{name}");
        let sets_proxy = |line: &str| line.starts_with("Environment") && line.contains("_PROXY=");
        if path != PROXY_FILE && machine.read_text(&path)?.is_some_and(|text| text.lines().any(sets_proxy)) {
            report
                .warn("proxy", "it sets a proxy too, but network.proxy applies")
                .file(path)
                .fix("remove it");
        }
    }
    check_file(machine, "proxy", PROXY_FILE, Some(text), report)
}

pub(crate) fn check_mirrors(
    machine: &Machine,
    desired: &DesiredConfig,
    directory: &str,
    report: &mut InspectionReport,
) -> node::Result<()> {
    let mut files = hosts_files(desired);
    for name in machine.list_directory(directory) {
        if !files.iter().any(|(wanted, _)| *wanted == name) {
            files.push((name, None));
        }
    }
    for (name, text) in files {
        check_file(machine, "registry-mirror", &format!("{directory}/{name}/{HOSTS_FILE}"), text, report)?;
    }
    Ok(())
}

/// Returns the directory name and the hosts.toml of each registry that has mirrors. Without a `server`,
/// containerd tries the registry itself last.
pub(crate) fn hosts_files(desired: &DesiredConfig) -> Vec<(String, Option<String>)> {
    let file = |(registry, urls): (&String, &Vec<String>)| {
        let mut text = HEADER.to_owned();
        for (index, url) in urls.iter().enumerate().filter(|(index, url)| !urls[..*index].contains(url)) {
            let separator = if index == 0 { "" } else { "\n" };
            let _ =
                writeln!(text, "{separator}[host.{}]\ncapabilities = [\"pull\", \"resolve\"]", quoted(url));
            // Otherwise containerd appends /v2 to a path such as Harbor's /v2/PROJECT.
            if url.split('/').skip(3).any(|segment| segment == "v2") {
                text.push_str("override_path = true\n");
            }
        }
        (if registry == "*" { "_default".to_owned() } else { registry.clone() }, Some(text))
    };
    desired.registry_mirrors.iter().map(file).collect()
}

fn check_file(
    machine: &Machine,
    check: &str,
    path: &str,
    wanted: Option<String>,
    report: &mut InspectionReport,
) -> node::Result<()> {
    let current = machine.read_text(path)?;
    let is_foreign = current.as_ref().is_some_and(|text| !text.starts_with(HEADER));
    match wanted {
        None if current.is_none() || is_foreign => {}
        None => {
            report.fail_fixable(check, "the platform document no longer has it").file(path);
            report.desired_entries.push(DesiredEntry::absent(path));
        }
        Some(_) if is_foreign => {
            report
                .fail(check, "this file is someone else's, and may have certificates or logins")
                .file(path)
                .fix("remove the file, or its setting from the platform document");
        }
        Some(text) if current.as_ref() == Some(&text) => {
            report.pass(check, "it is as in the platform document").file(path);
        }
        Some(text) => {
            report.fail_fixable(check, "it differs from the platform document").file(path);
            report.desired_entries.push(machine.with_content(path, text));
        }
    }
    Ok(())
}
