//! What a host should be, in the words that plan shows.

use std::collections::{BTreeMap, BTreeSet};

use host_records::HostEntry;
use serde_json::{Value, json};
use zabbix::Pattern;

use crate::Zabbix;

/// The tag of our hosts; its value is the cluster.
pub(crate) const OURS: &str = "bareplane";

/// How Zabbix reaches a host itself.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub(crate) enum Interface {
    Agent,
    Snmp,
    Ipmi,
}

/// The name, Zabbix's number and the usual port of each.
pub(crate) const INTERFACES: [(&str, &str, &str); 3] =
    [("agent", "1", "10050"), ("snmp", "2", "161"), ("ipmi", "3", "623")];

/// The host of a record. Lists are sorted: their order says nothing.
pub(crate) fn wanted(record: &HostEntry, site: &Zabbix) -> Value {
    let groups: BTreeSet<_> = site.groups.iter().flat_map(|text| texts(text, record)).collect();
    let templates: BTreeSet<_> = site.templates.iter().collect();
    let mut tags = BTreeSet::from([(OURS.to_owned(), record.cluster.clone())]);
    for tag in &site.tags {
        tags.extend(texts(&tag.text, record).into_iter().map(|text| (tag.name.clone(), text)));
    }
    let macros = site.macros.iter().map(|one| {
        let text = one.text.fill(|name| field(record, name));
        (
            one.name.clone(),
            if one.secret.is_some() { json!({"secret": true}) } else { json!({"value": text}) },
        )
    });
    let interfaces: Vec<_> = site.reach.iter().filter_map(|how| interface(*how, record)).collect();
    json!({
        "groups": groups, "templates": templates, "macros": macros.collect::<BTreeMap<_, _>>(), "interfaces": sorted(interfaces),
        "tags": tags.into_iter().map(|(tag, value)| json!({"tag": tag, "value": value})).collect::<Vec<_>>(),
    })
}

/// A name in braces that no record has anything under: a slip of the pen would be an empty text.
pub(crate) fn unknown<'a>(site: &'a Zabbix, records: &[HostEntry]) -> Option<&'a str> {
    let pairs = site.tags.iter().chain(&site.macros).map(|one| &one.text);
    let mut names = site.groups.iter().chain(pairs).flat_map(Pattern::fields);
    names.find(|name| records.iter().all(|record| field(record, name).is_empty()))
}

/// A text for each role if it names them, one otherwise.
fn texts(text: &Pattern, record: &HostEntry) -> BTreeSet<String> {
    let of =
        |role: &str| text.fill(|name| if name == "role" { role.to_owned() } else { field(record, name) });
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

fn interface(how: Interface, record: &HostEntry) -> Option<Value> {
    let address = match how {
        Interface::Ipmi => record.bmc.as_ref().map(|bmc| bmc.address.to_string()),
        _ => record.ip.map(|ip| ip.to_string()).or_else(|| record.ip6.map(|ip| ip.to_string())),
    };
    let (name, _, port) = INTERFACES[how as usize];
    Some(json!({"type": name, "address": address?, "port": port}))
}

pub(crate) fn sorted(mut list: Vec<Value>) -> Vec<Value> {
    list.sort_by_key(Value::to_string);
    list
}
