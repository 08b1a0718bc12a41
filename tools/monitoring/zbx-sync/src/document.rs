//! Builds the desired host from a `host` record and the options.

use std::collections::BTreeSet;

use records::HostEntry;
use zabbix::Template;

use crate::SyncOptions;
use crate::entry::{Content, Entry};
use crate::host::{Host, INTERFACE_TYPES, OWNER_TAG, Section};
use crate::psk::{PSK_MACRO, Psk};

/// Type of a Zabbix host interface.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub(crate) enum InterfaceType {
    Agent,
    Snmp,
    Ipmi,
}

/// Returns the host of a record, or the reason why Zabbix would reject it.
pub(crate) fn desired_host(
    record: &HostEntry,
    options: &SyncOptions,
    psk: Option<&Psk>,
) -> Result<Host, String> {
    if record.cluster.is_empty() {
        return Err("its cluster is empty".to_owned());
    }

    let mut host = Host::default();
    for group in options.groups.iter().flat_map(|text| expand_pattern(text, record)) {
        if group.split('/').any(str::is_empty) {
            return Err(format!("the group `{group}` has an empty part"));
        }
        host.add(Section::Groups, &group);
    }
    for template in
        options.templates.iter().chain(options.bmc_templates.iter().filter(|_| record.bmc.is_some()))
    {
        host.add(Section::Templates, template);
    }

    host.add_tag(OWNER_TAG, &record.cluster);
    for tag in &options.tags {
        for value in expand_pattern(&tag.value_template, record) {
            host.add_tag(&tag.name, &value);
        }
    }

    let secret = Entry { renew: options.renew_secrets, ..Content::Secret { secret: true }.into() };
    for (name, _) in options.snmp_v3.secrets() {
        host.insert(Section::Macros, name, secret.clone());
    }
    for user_macro in &options.macros {
        let value = user_macro.value_template.render(|name| placeholder_value(record, name));
        let entry = if user_macro.secret.is_some() { secret.clone() } else { Content::Text { value }.into() };
        host.insert(Section::Macros, &user_macro.name, entry);
    }

    if let Some(psk) = psk {
        host.insert(Section::Macros, PSK_MACRO, Content::Text { value: psk.fingerprint() });
    }

    for &interface in &options.interfaces {
        let (kind, _, port) = INTERFACE_TYPES[interface as usize];
        if let Some(address) = interface_address(interface, record) {
            let details = if interface == InterfaceType::Snmp { options.snmp_v3.details() } else { None };
            let entry = Content::Interface { address, port: port.to_owned() }.into();
            host.add_interface(kind, true, Entry { details: details.unwrap_or_default(), ..entry });
        }
    }
    Ok(host)
}

/// Returns the default group of a cluster's hosts.
pub(crate) fn cluster_group(cluster: &str) -> String {
    format!("Bareplane/{cluster}")
}

/// Returns the host that stands for a whole cluster.
pub(crate) fn cluster_host(cluster: &str, template: &str, psk: Option<&Psk>) -> Host {
    let mut host = Host::default();
    host.add(Section::Groups, &cluster_group(cluster));
    host.add(Section::Templates, template);
    host.add_tag(OWNER_TAG, cluster);
    if let Some(psk) = psk {
        host.insert(Section::Macros, PSK_MACRO, Content::Text { value: psk.fingerprint() });
    }
    host
}

/// Returns a placeholder that is empty for every record. It is probably a typo, and would silently expand to
/// nothing.
pub(crate) fn find_unknown_placeholder<'a>(
    options: &'a SyncOptions,
    records: &[HostEntry],
) -> Option<&'a str> {
    let patterns = options.tags.iter().chain(&options.macros).map(|assignment| &assignment.value_template);
    let mut names = options.groups.iter().chain(patterns).flat_map(Template::fields);
    names.find(|name| records.iter().all(|record| placeholder_value(record, name).is_empty()))
}

/// Expands `pattern` for `record`: once per role if it has `{role}`, otherwise once.
fn expand_pattern(pattern: &Template, record: &HostEntry) -> BTreeSet<String> {
    let for_role = |role: &str| {
        pattern.render(|name| if name == "role" { role.to_owned() } else { placeholder_value(record, name) })
    };
    if record.roles.is_empty() {
        [for_role("")].into()
    } else {
        record.roles.iter().map(|role| for_role(role)).collect()
    }
}

fn placeholder_value(record: &HostEntry, name: &str) -> String {
    match name {
        "name" => record.name.clone(),
        "cluster" => record.cluster.clone(),
        "role" => record.roles.join(","),
        "os" => record.os.clone().unwrap_or_default(),
        "kubernetes" => record.kubernetes.clone(),
        label => record.labels.get(label).cloned().unwrap_or_default(),
    }
}

fn interface_address(interface: InterfaceType, record: &HostEntry) -> Option<String> {
    match interface {
        InterfaceType::Ipmi => record.bmc.as_ref().map(|bmc| bmc.address.to_string()),
        _ => record.ip.map(|ip| ip.to_string()).or_else(|| record.ip6.map(|ip| ip.to_string())),
    }
}
