//! The host that a record and the options describe.

use std::collections::BTreeSet;

use host_records::HostEntry;
use serde_json::{Value, json};
use zabbix::Template;

use crate::Zabbix;
use crate::host::{Host, INTERFACES, OWNER_TAG, Section};

/// How Zabbix reaches a host itself.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub(crate) enum Interface {
    Agent,
    Snmp,
    Ipmi,
}

/// Returns the host of a record, or the reason why Zabbix would reject it.
pub(crate) fn wanted(record: &HostEntry, site: &Zabbix) -> Result<Host, String> {
    if record.cluster.is_empty() {
        return Err("its cluster is empty".to_owned());
    }
    let mut host = Host::default();
    for group in site.groups.iter().flat_map(|text| texts(text, record)) {
        if group.split('/').any(str::is_empty) {
            return Err(format!("the group `{group}` has an empty part"));
        }
        host.insert(Section::Groups, &group, &Value::Null);
    }
    for template in &site.templates {
        host.insert(Section::Templates, template, &Value::Null);
    }
    host.add_tag(OWNER_TAG, &record.cluster);
    for tag in &site.tags {
        for value in texts(&tag.text, record) {
            host.add_tag(&tag.name, &value);
        }
    }
    for one in &site.macros {
        let entry = match (&one.secret, site.renew_secrets) {
            (Some(_), true) => json!({"secret": true, "renew": true}),
            (Some(_), false) => json!({"secret": true}),
            (None, _) => json!({"value": one.text.render(|name| field(record, name))}),
        };
        host.insert(Section::Macros, &one.name, &entry);
    }
    for &how in &site.interfaces {
        let (kind, _, port) = INTERFACES[how as usize];
        if let Some(address) = address(how, record) {
            host.add_interface(kind, true, &json!({"address": address, "port": port}));
        }
    }
    Ok(host)
}

/// A name in braces that no record has anything under: a slip of the pen would be an empty text.
pub(crate) fn unknown<'a>(site: &'a Zabbix, records: &[HostEntry]) -> Option<&'a str> {
    let pairs = site.tags.iter().chain(&site.macros).map(|one| &one.text);
    let mut names = site.groups.iter().chain(pairs).flat_map(Template::fields);
    names.find(|name| records.iter().all(|record| field(record, name).is_empty()))
}

/// A text for each role if it names them, one otherwise.
fn texts(text: &Template, record: &HostEntry) -> BTreeSet<String> {
    let of =
        |role: &str| text.render(|name| if name == "role" { role.to_owned() } else { field(record, name) });
    if record.roles.is_empty() { [of("")].into() } else { record.roles.iter().map(|role| of(role)).collect() }
}

fn field(record: &HostEntry, name: &str) -> String {
    match name {
        "name" => record.name.clone(),
        "cluster" => record.cluster.clone(),
        "role" => record.roles.join(","),
        "os" => record.os.clone().unwrap_or_default(),
        "kubernetes" => record.kubernetes.clone(),
        label => record.labels.get(label).cloned().unwrap_or_default(),
    }
}

fn address(how: Interface, record: &HostEntry) -> Option<String> {
    match how {
        Interface::Ipmi => record.bmc.as_ref().map(|bmc| bmc.address.to_string()),
        _ => record.ip.map(|ip| ip.to_string()).or_else(|| record.ip6.map(|ip| ip.to_string())),
    }
}
