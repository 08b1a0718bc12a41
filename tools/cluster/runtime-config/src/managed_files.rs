//! Checks containerd's files beside config.toml: the drop-ins of its unit, and the registries' hosts.toml and CAs. Only
//! files that begin with [`HEADER`] are replaced or removed.

use std::collections::BTreeMap;
use std::fmt::Write;

use file_transaction::{DesiredEntry, InspectionReport};
use node::Machine;

use crate::desired::DesiredConfig;
use crate::toml_text::quoted;

const HEADER: &str = "# Written by runtime-config: change the platform document instead.\n";
pub(crate) const DROP_IN_DIR: &str = "/etc/systemd/system/containerd.service.d";
/// systemd reads drop-ins in the order of their names, and the last assignment wins.
pub(crate) const PROXY_FILE: &str = "/etc/systemd/system/containerd.service.d/zz-bareplane-proxy.conf";
pub(crate) const DEFAULT_REGISTRY_DIR: &str = "/etc/containerd/certs.d";
pub(crate) const HOSTS_FILE: &str = "hosts.toml";
pub(crate) const CA_FILE: &str = "bareplane-ca.pem";
pub(crate) const LIMITS_FILE: &str = "/etc/systemd/system/containerd.service.d/zz-bareplane-limits.conf";
pub(crate) const SECRETS_FIX: &str = "run cluster-up, or use --registry-secrets";

/// Containers inherit the limit. Since containerd 2.0 its unit sets none, which leaves systemd's soft limit of 1024.
pub(crate) fn check_open_files(
    machine: &Machine,
    desired: &DesiredConfig,
    report: &mut InspectionReport,
) -> node::Result<()> {
    let text = desired.max_open_files.map(|limit| format!("{HEADER}[Service]\nLimitNOFILE={limit}\n"));
    check_file(machine, "open-files", LIMITS_FILE, text, report)
}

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
    let certificates = certificates(machine, desired, directory)?;
    for registry in desired.registries_with_ca().filter(|registry| !certificates.contains_key(registry)) {
        report
            .fail("registry-mirror", format!("the CA of {registry} is neither here nor given"))
            .fix(SECRETS_FIX);
    }

    // Each path gets its desired text. One that keeps `None` is removed, if this command has written it.
    let mut files = BTreeMap::new();
    for name in machine.list_directory(directory) {
        files.extend([HOSTS_FILE, CA_FILE].map(|file| (format!("{directory}/{name}/{file}"), None)));
    }

    files.extend(
        registry_files(desired, &certificates, directory).into_iter().map(|(path, text)| (path, Some(text))),
    );
    for (path, text) in files {
        check_file(machine, "registry-mirror", &path, text, report)?;
    }
    Ok(())
}

/// Returns the text of each registry's CA file: that which was given, or else the node's.
pub(crate) fn certificates<'a>(
    machine: &Machine,
    desired: &'a DesiredConfig,
    directory: &str,
) -> node::Result<BTreeMap<&'a str, String>> {
    let mut certificates = BTreeMap::new();
    for registry in desired.registries_with_ca() {
        let text = match desired.registry_secret(registry, "ca") {
            Some(pem) => Some(format!("{HEADER}{}", pem.trim_start_matches('\u{feff}'))),
            None => machine.read_text(&format!("{directory}/{registry}/{CA_FILE}"))?,
        };
        certificates.extend(text.map(|text| (registry, text)));
    }
    Ok(certificates)
}

/// Returns the paths and texts of the files for each registry that has mirrors or a CA.
/// containerd tries the registry itself last.
pub(crate) fn registry_files(
    desired: &DesiredConfig,
    certificates: &BTreeMap<&str, String>,
    directory: &str,
) -> BTreeMap<String, String> {
    let ca_path = |host: &str| format!("{directory}/{host}/{CA_FILE}");
    let ca_line = |host: &str| {
        if certificates.contains_key(host) {
            Some(format!("ca = {}\n", quoted(&ca_path(host))))
        } else {
            None
        }
    };

    let mirrors = &desired.registry_mirrors;
    let mut files: BTreeMap<_, _> =
        certificates.iter().map(|(host, text)| (ca_path(host), text.clone())).collect();
    for registry in mirrors.keys().map(String::as_str).chain(certificates.keys().copied()) {
        // A registry's own directory hides `_default`.
        let urls = mirrors.get(registry).or(mirrors.get("*")).map_or(&[][..], Vec::as_slice);
        let mut text = HEADER.to_owned();
        text.extend(ca_line(registry));
        if certificates.contains_key(registry) && registry != "docker.io" {
            // On loopback, containerd would otherwise use no TLS.
            let _ = writeln!(text, "server = \"https://{registry}\"");
        }
        if urls.is_empty() {
            // containerd 1.x ignores a file without this table.
            text.push_str("[host]\n");
        }

        for (index, url) in urls.iter().enumerate().filter(|(index, url)| !urls[..*index].contains(url)) {
            let separator = if index == 0 { "" } else { "\n" };
            let _ =
                writeln!(text, "{separator}[host.{}]\ncapabilities = [\"pull\", \"resolve\"]", quoted(url));
            text.extend(url.split('/').nth(2).and_then(ca_line));
            // Otherwise containerd appends /v2 to a path such as Harbor's /v2/PROJECT.
            if url.split('/').skip(3).any(|segment| segment == "v2") {
                text.push_str("override_path = true\n");
            }
        }

        let name = if registry == "*" { "_default" } else { registry };
        files.insert(format!("{directory}/{name}/{HOSTS_FILE}"), text);
    }

    files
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
