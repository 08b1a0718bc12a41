//! A Zabbix host as plans and journals show it, and which of its parts zbx-sync manages.

use std::collections::{BTreeMap, BTreeSet};

use cli::{Context, Result};
use serde::Deserialize;
use serde_json::{Value, json};

use crate::entry::{Content, Entry, Fields};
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
}

/// A section of a plan or journal: a map, or a list as earlier releases wrote it.
#[derive(Deserialize)]
#[serde(untagged, expecting = "its entries are malformed")]
enum StoredSection {
    Map(BTreeMap<String, Entry>),
    Names(Vec<String>),
    List(Vec<ListedEntry>),
}

/// A tag or an interface. A JMX interface has no type.
#[derive(Deserialize)]
struct ListedEntry {
    r#type: Option<String>,
    #[serde(flatten)]
    content: Content,
}

/// A Zabbix host. Its entries are keyed by section and name, so that undo can revert one and keep the others.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Host {
    entries: BTreeMap<(Section, String), Entry>,
    /// The host's own properties that differ from Zabbix's defaults. They are written only to restore a
    /// deleted host.
    pub(crate) settings: Fields,
}

impl Host {
    /// Reads an object of a plan or journal.
    pub(crate) fn from_value(object: &Value) -> Result<Self> {
        let settings = Option::deserialize(&object["settings"]).invalid("reading the settings of a host")?;
        let mut host = Self { settings: settings.unwrap_or_default(), ..Self::default() };
        for section in Section::ALL {
            let context = format!("reading the {} of a host", section.name());
            let Some(stored) = Option::deserialize(&object[section.name()]).invalid(context)? else {
                continue;
            };
            let keyed = |(name, entry)| ((section, name), entry);
            match stored {
                StoredSection::Map(map) => host.entries.extend(map.into_iter().map(keyed)),
                StoredSection::Names(names) => names.iter().for_each(|name| host.add(section, name)),
                StoredSection::List(list) => list.into_iter().for_each(|entry| host.add_listed(entry)),
            }
        }

        Ok(host)
    }

    /// Adds an entry of the list format. The first interface of each type is the default one.
    fn add_listed(&mut self, ListedEntry { r#type, content }: ListedEntry) {
        if let Content::Tag { tag, value } = &content {
            return self.add_tag(tag, value);
        }
        let kind = r#type.as_deref().unwrap_or("jmx");
        self.add_interface(kind, self.get(Section::Interfaces, kind).is_none(), content.into());
    }

    pub(crate) fn to_value(&self) -> Value {
        let entries = |section| self.section(section).collect::<BTreeMap<_, _>>();
        let sections = Section::ALL.map(|section| (section.name(), json!(entries(section))));
        sections.into_iter().chain([("settings", json!(self.settings))]).collect()
    }

    pub(crate) fn section(&self, section: Section) -> impl Iterator<Item = (&str, &Entry)> {
        let entries = self.entries.iter().filter(move |((entry_section, _), _)| *entry_section == section);
        entries.map(|((_, name), entry)| (name.as_str(), entry))
    }

    pub(crate) fn names(&self, section: Section) -> Vec<&str> {
        self.section(section).map(|(name, _)| name).collect()
    }

    pub(crate) fn get(&self, section: Section, name: &str) -> Option<&Entry> {
        self.entries.get(&(section, name.to_owned()))
    }

    /// Returns a setting; `None` if it has Zabbix's default.
    pub(crate) fn setting(&self, name: &str) -> Option<&str> {
        self.settings.get(name)?.as_str()
    }

    pub(crate) fn insert(&mut self, section: Section, name: &str, entry: impl Into<Entry>) {
        self.entries.insert((section, name.to_owned()), entry.into());
    }

    /// Adds a group or a template.
    pub(crate) fn add(&mut self, section: Section, name: &str) {
        self.insert(section, name, Entry::default());
    }

    pub(crate) fn add_tag(&mut self, tag: &str, value: &str) {
        let name = format!("{}={value}", tag.replace('\\', "\\\\").replace('=', "\\="));
        self.insert(Section::Tags, &name, Content::Tag { tag: tag.to_owned(), value: value.to_owned() });
    }

    /// Adds an interface and returns its name: the type, with a number for all but the default one.
    pub(crate) fn add_interface(&mut self, kind: &str, is_default: bool, entry: Entry) -> String {
        let prefix = format!("{kind} ");
        let extra_count =
            self.section(Section::Interfaces).filter(|(name, _)| name.starts_with(&prefix)).count();
        let name = if is_default { kind.to_owned() } else { format!("{prefix}{}", extra_count + 2) };
        self.insert(Section::Interfaces, &name, entry);
        name
    }

    /// Returns the values of the owner tag. An empty one hands a host over to any cluster.
    pub(crate) fn clusters(&self) -> BTreeSet<&str> {
        let clusters = self.section(Section::Tags).filter_map(|(_, entry)| match &entry.content {
            Some(Content::Tag { tag, value }) if tag == OWNER_TAG => Some(value.as_str()),
            _ => None,
        });
        clusters.collect()
    }

    /// Whether the tag and the macros were copied from a host of another name, as the frontend's Clone does.
    pub(crate) fn is_clone(&self, name: &str) -> bool {
        self.macro_value(MANAGED_MACRO).is_some_and(|hashes| !hashes.contains(&short_hash("host", name)))
    }

    pub(crate) fn unlinked_templates(&self) -> BTreeSet<&str> {
        self.macro_value(UNLINKED_MACRO).into_iter().flat_map(|names| names.split(',')).collect()
    }

    /// Returns the text of a macro. It is empty for a secret.
    pub(crate) fn macro_value(&self, name: &str) -> Option<&str> {
        let content = &self.get(Section::Macros, name)?.content;
        Some(if let Some(Content::Text { value }) = content { value } else { "" })
    }

    /// Returns whether zbx-sync manages an entry. A host without `MANAGED_MACRO` is either from an earlier
    /// release, which managed all entries, or is being handed over.
    fn is_managed(&self, section: Section, name: &str) -> bool {
        let is_extra_interface =
            section == Section::Interfaces && INTERFACE_TYPES.iter().all(|(kind, ..)| *kind != name);
        if is_bookkeeping(section, name) || is_extra_interface {
            return false;
        }

        let is_owner_tag = section == Section::Tags && name.starts_with(&format!("{OWNER_TAG}="));
        if is_owner_tag {
            return true;
        }
        if let Some(hashes) = self.macro_value(MANAGED_MACRO) {
            return hashes.contains(&short_hash(section.name(), name));
        }

        let is_handed_over = self.get(Section::Tags, &format!("{OWNER_TAG}=")).is_some();
        !is_handed_over
    }

    fn managed_entries(&self) -> impl Iterator<Item = (&(Section, String), &Entry)> {
        self.entries.iter().filter(|((section, name), _)| self.is_managed(*section, name))
    }

    fn manual_entries(&self) -> impl Iterator<Item = (&(Section, String), &Entry)> {
        let entries = self.entries.iter().filter(|((section, name), _)| !is_bookkeeping(*section, name));
        entries.filter(|((section, name), _)| !self.is_managed(*section, name))
    }

    /// Returns whether this host has every managed entry of `desired`, and no managed entry that `desired`
    /// lacks. If `desired` has a pre-shared key, this host must also require one.
    pub(crate) fn satisfies(&self, desired: &Self) -> bool {
        desired.managed_entries().all(|(key, entry)| {
            self.entries
                .get(key)
                .is_some_and(|live| live.content == entry.content && snmp_v3::details_match(live, entry))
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
            let is_up_to_date = live_entry.is_some_and(|live_entry| live_entry.content == entry.content);
            let content = entry.content.clone();
            let renew = entry.renew;
            let mut merged_entry = Entry { content, renew, ..live_entry.cloned().unwrap_or_default() };
            snmp_v3::merge_details(&mut merged_entry, entry);
            merged_host.entries.insert(key.clone(), merged_entry);
            // An entry that the administrator added first stays unmanaged.
            if !is_up_to_date || self.is_managed(*section, name) {
                hashes.push(short_hash(section.name(), name));
            }
        }

        merged_host.insert(Section::Macros, MANAGED_MACRO, Content::Text { value: hashes.join(" ") });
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
            self.insert(Section::Macros, UNLINKED_MACRO, Content::Text { value: names.join(",") });
        }
    }

    /// Lists the entries, fields and settings that were set by hand, and would be lost with the host.
    pub(crate) fn manual_parts(&self) -> Vec<String> {
        let entries = self.manual_entries().map(|((section, name), _)| format!("{} {name}", section.name()));
        let fields = self.managed_entries().flat_map(|((_, name), entry)| {
            let fields = [
                entry.description.is_some().then_some("description"),
                entry.dns.is_some().then_some("dns"),
                entry.useip.is_some().then_some("useip"),
                (!entry.details.is_empty() && !snmp_v3::is_managed(entry)).then_some("details"),
            ];
            fields.into_iter().flatten().map(move |field| format!("{field} of {name}"))
        });

        // New hosts get their inventory mode from Zabbix's settings.
        let is_managed = |name: &str| psk::fingerprint(self).is_some() && psk::TLS_SETTINGS.contains(&name);
        let settings =
            self.settings.keys().filter(|name| *name != "inventory_mode" && !is_managed(name)).cloned();
        entries.chain(fields).chain(settings).collect()
    }

    /// Returns the name of an entry that has only manually set fields, because undo removed the managed ones.
    pub(crate) fn orphaned_entry(&self) -> Option<&str> {
        let orphan = self.entries.iter().find(|((section, _), entry)| {
            entry.content.is_none() && !matches!(section, Section::Groups | Section::Templates)
        });
        orphan.map(|((_, name), _)| name.as_str())
    }
}

fn is_bookkeeping(section: Section, name: &str) -> bool {
    section == Section::Macros && [MANAGED_MACRO, UNLINKED_MACRO].contains(&name)
}

fn short_hash(kind: &str, name: &str) -> String {
    format!("{:.8}", files::sha256_hex(format!("{kind} {name}").as_bytes()))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn in_groups(cluster: &str, groups: &[&str]) -> Host {
        Host::from_value(&json!({"groups": groups, "tags": [{"tag": OWNER_TAG, "value": cluster}]})).unwrap()
    }

    #[test]
    fn merge_removes_omitted_entries_and_keeps_manual_ones() {
        let mut live_host = Host::default().merged_with("w1", &in_groups("prod", &["a", "b"]));
        live_host.add(Section::Groups, "manual");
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
        assert_eq!(Host::from_value(&host.to_value()).unwrap().section(Section::Tags).count(), 2);
    }

    #[test]
    fn a_stored_entry_is_never_completed_with_empty_texts() {
        let read = |interfaces| Host::from_value(&json!({"interfaces": interfaces}));
        assert!(read(json!([{"type": "agent", "port": "10050"}])).is_err());
        assert_eq!(read(json!({"agent": {"port": "10050"}})).unwrap().orphaned_entry(), Some("agent"));
    }
}
