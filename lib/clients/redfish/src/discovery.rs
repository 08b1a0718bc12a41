//! Finds links, components with a health, and inventory in every resource that a walk fetches.

use std::collections::{BTreeMap, BTreeSet};

use monitoring_records::{Metric, PART_INFO};
use serde_json::{Map, Value};

use crate::chassis::{health_metric, is_unused_control};
use crate::field::{is_link, last_segment, resource_path, snake_case, text_field};
use crate::walk::Group;
use crate::{drive, excerpt, vendor};

/// Path segments, in lower case, of subtrees that hold settings, schemas, history or counters.
const SKIPPED_SEGMENTS: [&str; 41] = [
    "$metadata",
    "accounts",
    "activehealthsystem",
    "attributes",
    "bios",
    "bootcertificates",
    "bootoptions",
    "capabilities",
    "certificates",
    "datetime",
    "dellattributes",
    "entries",
    "federationgroups",
    "federationpeers",
    "jobs",
    "jsonschemas",
    "keymanagement",
    "ldapcertificates",
    "licenses",
    "memorymetrics",
    "metricdefinitions",
    "metricreports",
    "odata",
    "pending",
    "processormetrics",
    "registries",
    "registrystore",
    "resourcedirectory",
    "schemastore",
    "roles",
    "sd",
    "secureboot",
    "serviceconditions",
    "sessions",
    "settings",
    "subscriptions",
    "taskmonitors",
    "tasks",
    "virtualmedia",
    "vlans",
    "workloadperformanceadvisor",
];

/// The group of a resource, by the last of these segments in its path. All others belong to [`Group::Devices`].
const GROUP_SEGMENTS: [(Group, &[&str]); 7] = [
    (Group::Thermal, &["thermal", "thermalsubsystem", "thermalequipment", "sensors"]),
    (Group::Power, &["power", "powersubsystem", "powerequipment", "environmentmetrics"]),
    (Group::Storage, &["storage", "simplestorage", "smartstorage", "drives"]),
    (Group::Memory, &["memory"]),
    (Group::Processors, &["processors"]),
    (Group::Network, &["ethernetinterfaces", "networkadapters", "networkinterfaces", "basenetworkadapters"]),
    (Group::Inventory, &["firmwareinventory"]),
];

/// The labels of `part_info`, and the fields that may hold them.
const INFO_FIELDS: [(&str, &[&str]); 5] = [
    ("manufacturer", &["Manufacturer"]),
    ("model", &["Model"]),
    ("part_number", &["PartNumber"]),
    ("serial_number", &["SerialNumber"]),
    ("firmware", &["FirmwareVersion", "BiosVersion", "Revision", "Version"]),
];

/// How a resource was referred to, which decides whether a failure to read it is reported. The variants are ordered
/// from the most lenient to the strictest.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum LinkKind {
    /// A cross-reference, a vendor's extension or a service. It may need a licence or more privileges.
    Optional,
    /// A subordinate resource, which the BMC may not implement.
    Child,
    /// A member of a collection, which must exist because the BMC lists it.
    Member,
}

/// The findings of one walk so far.
#[derive(Debug, Default)]
pub(crate) struct Discovery {
    /// The paths that were requested or embedded, in lower case: HPE links to one resource in both cases.
    visited: BTreeSet<String>,
    links: BTreeMap<String, LinkKind>,
    /// The metrics that were found, by ID, name and display name.
    pub(crate) candidates: BTreeMap<(String, String, String), Metric>,
    /// The paths of subtrees that describe components a second time.
    pub(crate) duplicate_subtrees: Vec<String>,
}

/// Returns the group of a path or an ID.
pub(crate) fn group_of(id: &str) -> Group {
    let path = id.split('#').next().unwrap_or(id).to_ascii_lowercase();
    let group = |segment| GROUP_SEGMENTS.iter().find(|(_, segments)| segments.contains(&segment));
    path.rsplit('/').find_map(group).map_or(Group::Devices, |(group, _)| *group)
}

/// Whether a path may lead to something that has a health.
fn is_followed(path: &str) -> bool {
    let path = path.to_ascii_lowercase();
    let Some(relative_path) = path.strip_prefix("/redfish/v1/") else { return false };
    let segments: Vec<_> = relative_path.split('/').collect();
    match segments[..] {
        [.., "powersupplies" | "batteries", _, "metrics"] | [.., "firmwareinventory", _] => true,
        [.., "metrics"] => false,
        _ => !segments.iter().any(|segment| SKIPPED_SEGMENTS.contains(segment)),
    }
}

impl Discovery {
    pub(crate) fn mark_visited(&mut self, path: &str) {
        self.visited.insert(path.trim_end_matches('/').to_ascii_lowercase());
    }

    pub(crate) fn is_visited(&self, path: &str) -> bool {
        self.visited.contains(&path.to_ascii_lowercase())
    }

    pub(crate) fn visited_count(&self) -> usize {
        self.visited.len()
    }

    /// Removes and returns the links that were found since the last call.
    pub(crate) fn take_links(&mut self) -> BTreeMap<String, LinkKind> {
        std::mem::take(&mut self.links)
    }

    /// Searches the response to a request for `path`.
    pub(crate) fn observe(&mut self, path: &str, resource: &Value) {
        let path = resource_path(resource).unwrap_or(path);
        if !path.to_ascii_lowercase().contains("/entries") {
            self.visit(resource, path, "", LinkKind::Child);
        }
    }

    /// Searches a value. `location` is its path, with a JSON pointer after `#` if it is part of a resource, and
    /// `field` is the name that it has there.
    fn visit(&mut self, value: &Value, location: &str, field: &str, kind: LinkKind) {
        let separator = |location: &str| if location.contains('#') { "/" } else { "#/" };
        let fields = match value {
            Value::Object(fields) => fields,
            Value::Array(items) => {
                for (index, item) in items.iter().enumerate() {
                    self.visit(item, &format!("{location}{}{index}", separator(location)), field, kind);
                }
                return;
            }
            _ => return,
        };

        // An object inside a resource may repeat that resource's path, which is then not its own.
        let own_path =
            resource_path(value).filter(|path| field.is_empty() || Some(*path) != location.split('#').next());
        let is_resource = ["Id", "Status", "Members"].iter().any(|name| fields.contains_key(*name));
        match own_path {
            Some(path) if is_resource && !path.contains('#') => self.mark_visited(path),
            Some(path) if !is_resource && !field.is_empty() => self.add_link(path, kind),
            _ => {}
        }

        if is_link(value) {
            return;
        }

        let id = own_path.unwrap_or(location);
        self.add_candidates(fields, id, field);
        for (name, child) in fields.iter().filter(|(_, child)| child.is_object() || child.is_array()) {
            let kind = match name.as_str() {
                "Status" | "Actions" | "RelatedItem" => continue,
                _ if name.contains('@') => continue,
                "Links" | "links" | "Oem" => LinkKind::Optional,
                _ if kind == LinkKind::Optional => kind,
                "Members" => LinkKind::Member,
                _ => LinkKind::Child,
            };
            self.visit(child, &format!("{id}{}{name}", separator(id)), name, kind);
        }

        if let Some(next_page) = value["Members@odata.nextLink"].as_str()
            && is_followed(id)
        {
            self.links.insert(next_page.to_owned(), LinkKind::Member);
        }
    }

    fn add_link(&mut self, path: &str, kind: LinkKind) {
        // A link to a part of a resource is a cross-reference to that resource.
        let (path, kind) = match path.split_once('#') {
            Some((resource, _)) => (resource.trim_end_matches('/'), LinkKind::Optional),
            None => (path, kind),
        };
        if is_followed(path) && !self.is_visited(path) {
            let kind = if path.contains("Service") { LinkKind::Optional } else { kind };
            let strictest_kind = self.links.entry(path.to_owned()).or_insert(kind);
            *strictest_kind = kind.max(*strictest_kind);
        }
    }

    /// Records the metrics of an object that is a whole resource, or a part of one with a status or a serial number.
    /// Of two metrics with the same key, the one with the worse verdict is kept.
    fn add_candidates(&mut self, fields: &Map<String, Value>, id: &str, field: &str) {
        let is_root = !id.contains('#');
        let vendor_status = vendor::standard_status(fields, id, field);
        if !is_root
            && vendor_status.is_none()
            && !["Status", "SerialNumber"].iter().any(|name| fields.contains_key(*name))
        {
            return;
        }

        let mut part = fields.clone();
        part.extend(vendor_status.map(|status| ("Status".to_owned(), status)));
        part.shift_remove("Members");
        part.insert("@odata.id".into(), id.into());
        if !is_root && !part.contains_key("Name") {
            let index = last_segment(id).parse::<usize>().map_or_default(|index| format!(" {index}"));
            part.insert("Name".into(), format!("{field}{index}").into());
        }

        let part = Value::Object(part);
        let kind = part_kind(&part, id, field);
        let health = health_metric(&part, &kind)
            .filter(|metric| metric.health.is_some() && !is_unused_control(metric));
        let metrics = health.into_iter().chain(info_metric(&part, id, &kind));

        for metric in metrics.chain(drive::wear_metrics(&part)).chain(excerpt::metrics(&part, id)) {
            let key = (metric.labels["id"].clone(), metric.name.clone(), metric.labels["name"].clone());
            let worst = self.candidates.entry(key).or_insert_with(|| metric.clone());
            if metric.verdict() > worst.verdict() {
                *worst = metric;
            }
        }
    }
}

/// Returns the label `part`: the resource's schema, or else the field or collection that holds it.
fn part_kind(part: &Value, id: &str, field: &str) -> String {
    let schema = text_field(part, "@odata.type").map(|name| name.rsplit('.').next().unwrap_or(name));
    let holder = if id.contains('#') { field } else { id.rsplit('/').nth(1).unwrap_or(id) };
    let kind = snake_case(&schema.unwrap_or(holder).replace("PCIe", "Pcie"));
    if kind.ends_with("redundancy") {
        return "redundancy".to_owned();
    }

    match kind.as_str() {
        "power_supplies" => "power_supply".to_owned(),
        "assemblies" => "assembly".to_owned(),
        "computer_system" => "system".to_owned(),
        "ethernet_interface" => "network_interface".to_owned(),
        _ if schema.is_none() && kind != "chassis" => kind.trim_end_matches('s').to_owned(),
        _ => kind,
    }
}

/// Builds `part_info` for a component that is present and has a serial number or firmware.
fn info_metric(part: &Value, id: &str, kind: &str) -> Option<Metric> {
    let labels = INFO_FIELDS.iter().filter_map(|(label, fields)| {
        Some((*label, fields.iter().find_map(|field| text_field(part, field))?.to_owned()))
    });
    let name = text_field(part, "Name").unwrap_or(last_segment(id));
    let identity = [("id", id), ("name", name), ("part", kind)].map(|(label, text)| (label, text.to_owned()));
    let metric = Metric::new(PART_INFO, Some(1.0), "", labels.chain(identity));
    let has_info = ["serial_number", "firmware"].iter().any(|label| metric.labels.contains_key(*label));
    if has_info && part["Status"]["State"] != "Absent" { Some(metric) } else { None }
}
