//! A Zabbix host as plans and journals show it, and which of its parts zbx-sync manages.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Map, Value, json};

use crate::{psk, snmp_v3};

/// The tag of managed hosts; its value is the cluster.
pub(crate) const OWNER_TAG: &str = "bareplane";
/// The macro that lists the entries that zbx-sync has set, as short hashes so that they fit its value.
pub(crate) const MANAGED_MACRO: &str = "{$BAREPLANE_MANAGED}";
/// The macro that lists the templates that zbx-sync has unlinked, whose items stay on the host.
pub(crate) const UNLINKED_MACRO: &str = "{$BAREPLANE_UNLINKED}";

/// The name, Zabbix's type and the usual port of the interfaces that zbx-sync creates.
pub(crate) const INTERFACE_TYPES: [(&str, &str, &str); 3] =
    [("agent", "1", "10050"), ("snmp", "2", "161"), ("ipmi", "3", "623")];

pub(crate) type Fields = Map<String, Value>;

/// The lists of entries that a host has.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Section {
    Groups,
    Templates,
    Macros,
    Interfaces,
    Tags,
}

impl Section {
    const ALL: [Self; 5] = [Self::Groups, Self::Templates, Self::Macros, Self::Interfaces, Self::Tags];

    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Groups => "groups",
            Self::Templates => "templates",
            Self::Macros => "macros",
            Self::Interfaces => "interfaces",
            Self::Tags => "tags",
        }
    }

    /// The fields of an entry that zbx-sync sets. All others belong to the administrator.
    pub(crate) fn managed_fields(self) -> &'static [&'static str] {
        match self {
            Self::Groups | Self::Templates => &[],
            Self::Macros => &["value", "secret", "vault"],
            Self::Interfaces => &["address", "port"],
            Self::Tags => &["tag", "value"],
        }
    }

    fn managed_fields_match(self, a: &Fields, b: &Fields) -> bool {
        self.managed_fields().iter().all(|field| a.get(*field) == b.get(*field))
    }
}

/// A Zabbix host. Its entries are keyed by section and name, so that undo can revert one and keep the others.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Host {
    entries: BTreeMap<(Section, String), Fields>,
    /// The host's own properties that differ from Zabbix's defaults. They are written only to restore a
    /// deleted host.
    pub(crate) settings: Fields,
}

impl Host {
    /// Reads an object of a plan or journal. Sections may be maps, or lists as earlier releases wrote them.
    pub(crate) fn from_value(object: &Value) -> Self {
        let mut host = Self { settings: object_fields(&object["settings"]), ..Self::default() };
        for section in Section::ALL {
            let entries = &object[section.name()];
            for (name, entry) in entries.as_object().into_iter().flatten() {
                host.insert(section, name, entry);
            }
            for entry in entries.as_array().into_iter().flatten() {
                let text_field = |field: &str| entry[field].as_str().unwrap_or_default();
                match section {
                    Section::Tags => host.add_tag(text_field("tag"), text_field("value")),
                    Section::Interfaces => {
                        let kind = entry["type"].as_str().unwrap_or("jmx");
                        let is_default = host.get(section, kind).is_none();
                        let entry = json!({"address": entry["address"], "port": entry["port"]});
                        host.add_interface(kind, is_default, &entry);
                    }
                    _ => host.insert(section, entry.as_str().unwrap_or_default(), &Value::Null),
                }
            }
        }
        host
    }

    pub(crate) fn to_value(&self) -> Value {
        let mut object = Fields::new();
        for section in Section::ALL {
            let entries = self.section(section).map(|(name, entry)| (name.to_owned(), entry.clone().into()));
            object.insert(section.name().to_owned(), Value::Object(entries.collect()));
        }
        object.insert("settings".to_owned(), self.settings.clone().into());
        object.into()
    }

    pub(crate) fn section(&self, section: Section) -> impl Iterator<Item = (&str, &Fields)> {
        let entries = self.entries.iter().filter(move |((entry_section, _), _)| *entry_section == section);
        entries.map(|((_, name), entry)| (name.as_str(), entry))
    }

    pub(crate) fn names(&self, section: Section) -> Vec<&str> {
        self.section(section).map(|(name, _)| name).collect()
    }

    pub(crate) fn get(&self, section: Section, name: &str) -> Option<&Fields> {
        self.entries.get(&(section, name.to_owned()))
    }

    pub(crate) fn insert(&mut self, section: Section, name: &str, entry: &Value) {
        self.entries.insert((section, name.to_owned()), object_fields(entry));
    }

    pub(crate) fn add_tag(&mut self, tag: &str, value: &str) {
        let name = format!("{}={value}", tag.replace('\\', "\\\\").replace('=', "\\="));
        self.insert(Section::Tags, &name, &json!({"tag": tag, "value": value}));
    }

    /// Adds an interface and returns its name: the type, with a number for all but the default one.
    pub(crate) fn add_interface(&mut self, kind: &str, is_default: bool, entry: &Value) -> String {
        let prefix = format!("{kind} ");
        let extra_count =
            self.section(Section::Interfaces).filter(|(name, _)| name.starts_with(&prefix)).count();
        let name = if is_default { kind.to_owned() } else { format!("{prefix}{}", extra_count + 2) };
        self.insert(Section::Interfaces, &name, entry);
        name
    }

    /// Returns the values of the owner tag. An empty one hands a host over to any cluster.
    pub(crate) fn clusters(&self) -> BTreeSet<&str> {
        let tags = self.section(Section::Tags).filter(|(_, tag)| field_text(tag, "tag") == OWNER_TAG);
        tags.map(|(_, tag)| field_text(tag, "value")).collect()
    }

    /// Whether the tag and the macros were copied from a host of another name, as the frontend's Clone does.
    pub(crate) fn is_clone(&self, name: &str) -> bool {
        self.macro_value(MANAGED_MACRO).is_some_and(|hashes| !hashes.contains(&short_hash("host", name)))
    }

    pub(crate) fn unlinked_templates(&self) -> BTreeSet<&str> {
        self.macro_value(UNLINKED_MACRO).into_iter().flat_map(|names| names.split(',')).collect()
    }

    fn macro_value(&self, name: &str) -> Option<&str> {
        self.get(Section::Macros, name).map(|entry| field_text(entry, "value"))
    }

    /// Returns whether zbx-sync manages an entry. A host without `MANAGED_MACRO` is either from an earlier
    /// release, which managed all entries, or is being handed over.
    fn is_managed(&self, section: Section, name: &str) -> bool {
        if is_bookkeeping(section, name)
            || section == Section::Interfaces && INTERFACE_TYPES.iter().all(|(kind, ..)| *kind != name)
        {
            return false;
        }
        let is_owner_tag = section == Section::Tags && name.starts_with(&format!("{OWNER_TAG}="));
        is_owner_tag
            || match self.macro_value(MANAGED_MACRO) {
                Some(hashes) => hashes.contains(&short_hash(section.name(), name)),
                None => self.get(Section::Tags, &format!("{OWNER_TAG}=")).is_none(),
            }
    }

    fn managed_entries(&self) -> impl Iterator<Item = (&(Section, String), &Fields)> {
        self.entries.iter().filter(|((section, name), _)| self.is_managed(*section, name))
    }

    fn manual_entries(&self) -> impl Iterator<Item = (&(Section, String), &Fields)> {
        let entries = self.entries.iter().filter(|((section, name), _)| !is_bookkeeping(*section, name));
        entries.filter(|((section, name), _)| !self.is_managed(*section, name))
    }

    /// Returns whether this host has every managed entry of `desired`, and no managed entry that `desired`
    /// lacks.
    pub(crate) fn satisfies(&self, desired: &Self) -> bool {
        desired.managed_entries().all(|(key, entry)| {
            self.entries.get(key).is_some_and(|live| {
                key.0.managed_fields_match(live, entry) && snmp_v3::details_match(live, entry)
            })
        }) && self.managed_entries().all(|(key, _)| desired.entries.contains_key(key))
            && (psk::fingerprint(desired).is_none() || psk::is_enforced(self))
    }

    /// Returns this host, named `name`, with its managed entries replaced by those of `desired`.
    pub(crate) fn merged_with(&self, name: &str, desired: &Self) -> Self {
        let mut merged_host = Self { settings: self.settings.clone(), ..Self::default() };
        merged_host.keep_manual_entries(self);
        let mut hashes = vec![short_hash("host", name)];
        for (key @ (section, name), entry) in &desired.entries {
            let live_entry = self.entries.get(key);
            let mut fields = live_entry.cloned().unwrap_or_default();
            let is_up_to_date =
                live_entry.is_some_and(|live_entry| section.managed_fields_match(live_entry, entry));
            if !is_up_to_date {
                fields.retain(|field, _| !section.managed_fields().contains(&field.as_str()));
            }
            snmp_v3::merge_details(&mut fields, entry);
            fields.extend(entry.clone().into_iter().filter(|(field, _)| field != "details"));
            merged_host.entries.insert(key.clone(), fields);
            // An entry that the administrator added first stays unmanaged.
            if !is_up_to_date || self.is_managed(*section, name) {
                hashes.push(short_hash(section.name(), name));
            }
        }
        merged_host.insert(Section::Macros, MANAGED_MACRO, &json!({"value": hashes.join(" ")}));
        merged_host.record_unlinked_templates(self);
        psk::update_settings(&mut merged_host, self);
        merged_host
    }

    /// Adds the entries that were set by hand on `live`, unless this host has them.
    pub(crate) fn keep_manual_entries(&mut self, live: &Self) {
        for (key, entry) in live.manual_entries() {
            self.entries.entry(key.clone()).or_insert_with(|| entry.clone());
        }
    }

    /// Records the templates that `live` has or had, and that this host lacks.
    pub(crate) fn record_unlinked_templates(&mut self, live: &Self) {
        let mut names = live.unlinked_templates();
        names.extend(live.names(Section::Templates));
        let names: Vec<_> =
            names.into_iter().filter(|name| self.get(Section::Templates, name).is_none()).collect();
        if names.is_empty() {
            self.entries.remove(&(Section::Macros, UNLINKED_MACRO.to_owned()));
        } else {
            self.insert(Section::Macros, UNLINKED_MACRO, &json!({"value": names.join(",")}));
        }
    }

    /// Lists the entries, fields and settings that were set by hand, and would be lost with the host.
    pub(crate) fn manual_parts(&self) -> Vec<String> {
        let entries = self.manual_entries().map(|((section, name), _)| format!("{} {name}", section.name()));
        let fields = self.managed_entries().flat_map(|((section, name), entry)| {
            let fields = entry.keys().filter(|field| !section.managed_fields().contains(&field.as_str()));
            let fields = fields.filter(|field| *field != "details" || !snmp_v3::is_managed(entry));
            fields.map(move |field| format!("{field} of {name}"))
        });
        // New hosts get their inventory mode from Zabbix's settings.
        let is_managed = |name: &str| psk::fingerprint(self).is_some() && psk::TLS_SETTINGS.contains(&name);
        let settings =
            self.settings.keys().filter(|name| *name != "inventory_mode" && !is_managed(name)).cloned();
        entries.chain(fields).chain(settings).collect()
    }

    /// Returns the name of an entry that has only manually set fields, because undo removed the managed ones.
    pub(crate) fn orphaned_entry(&self) -> Option<&str> {
        let is_orphaned = |section: Section, entry: &Fields| {
            !entry.is_empty() && section.managed_fields().iter().all(|field| !entry.contains_key(*field))
        };
        let orphan = self.entries.iter().find(|((section, _), entry)| is_orphaned(*section, entry));
        orphan.map(|((_, name), _)| name.as_str())
    }
}

fn is_bookkeeping(section: Section, name: &str) -> bool {
    section == Section::Macros && [MANAGED_MACRO, UNLINKED_MACRO].contains(&name)
}

fn short_hash(kind: &str, name: &str) -> String {
    format!("{:.8}", files::sha256_hex(format!("{kind} {name}").as_bytes()))
}

fn object_fields(value: &Value) -> Fields {
    value.as_object().cloned().unwrap_or_default()
}

/// Returns a text field; empty if it is missing.
pub(crate) fn field_text<'a>(entry: &'a Fields, field: &str) -> &'a str {
    entry.get(field).and_then(Value::as_str).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn in_groups(cluster: &str, groups: &[&str]) -> Host {
        Host::from_value(&json!({"groups": groups, "tags": [{"tag": OWNER_TAG, "value": cluster}]}))
    }

    #[test]
    fn merge_removes_omitted_entries_and_keeps_manual_ones() {
        let mut live_host = Host::default().merged_with("w1", &in_groups("prod", &["a", "b"]));
        live_host.insert(Section::Groups, "manual", &Value::Null);
        assert!(live_host.satisfies(&in_groups("prod", &["a", "b"])));
        assert!(!live_host.satisfies(&in_groups("prod", &["a"])));
        let with_manual_listed = live_host.merged_with("w1", &in_groups("prod", &["a", "manual"]));
        assert_eq!(
            with_manual_listed.merged_with("w1", &in_groups("prod", &["c"])).names(Section::Groups),
            ["c", "manual"]
        );
    }

    #[test]
    fn legacy_host_is_fully_managed_and_handed_over_host_keeps_its_entries() {
        let desired_host = in_groups("prod", &["a"]);
        assert!(desired_host.satisfies(&desired_host));
        assert_eq!(
            in_groups("prod", &["old"]).merged_with("w1", &desired_host).names(Section::Groups),
            ["a"]
        );
        let handed_over_host = in_groups("", &["old"]).merged_with("w1", &desired_host);
        assert_eq!(handed_over_host.names(Section::Groups), ["a", "old"]);
        assert_eq!(handed_over_host.clusters(), ["prod"].into());
    }

    #[test]
    fn tags_whose_name_and_value_join_to_the_same_text_stay_apart() {
        let mut host = Host::default();
        host.add_tag("a=b", "c");
        host.add_tag("a", "b=c");
        assert_eq!(Host::from_value(&host.to_value()).section(Section::Tags).count(), 2);
    }
}
