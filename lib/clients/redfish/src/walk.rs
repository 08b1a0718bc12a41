//! Follows links between Redfish resources, with paging, `$expand` and parallel requests, and holds the
//! options and the result of one collection.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicUsize, Ordering};

use monitoring_records::{HardwareEvent, Metric, MissedItem};
use serde_json::Value;

use crate::chassis::with_id;
use crate::discovery::Discovery;
use crate::error::{Error, Result, check_error_body, is_denied, is_fatal};
use crate::field::{array_items, is_link, resource_path};
use crate::source::Source;

/// A group of metrics or events that can be collected.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Group {
    /// Temperatures, fans, liquid cooling and leak detection.
    Thermal,
    /// Power, voltages, currents, energy; supplies and batteries.
    Power,
    /// The overall health of chassis, systems and managers.
    System,
    /// Controllers, drives and volumes.
    Storage,
    /// The health of memory modules.
    Memory,
    /// The health of processors.
    Processors,
    /// The health and link state of network interfaces, adapters and ports.
    Network,
    /// The health of all other resources, such as expansion cards, trusted modules and the BMC's services.
    Devices,
    /// Models, serial numbers and firmware versions.
    Inventory,
    /// New entries from the BMC's log services.
    Logs,
    /// The metric reports of the BMC's telemetry service.
    Telemetry,
}

impl Group {
    /// Every metric group, with the name that selects it.
    pub const ALL: [(&str, Self); 11] = [
        ("thermal", Self::Thermal),
        ("power", Self::Power),
        ("system", Self::System),
        ("storage", Self::Storage),
        ("memory", Self::Memory),
        ("processors", Self::Processors),
        ("network", Self::Network),
        ("devices", Self::Devices),
        ("inventory", Self::Inventory),
        ("logs", Self::Logs),
        ("telemetry", Self::Telemetry),
    ];
}

/// The options of one collection.
#[derive(Clone, Debug)]
pub struct CollectOptions {
    /// The groups of metrics and events to request from the BMC.
    pub groups: BTreeSet<Group>,
    /// Whether to fetch many resources per request with `$expand`, if the BMC supports it.
    pub expand: bool,
    /// The maximum number of concurrent requests.
    pub concurrency: usize,
    /// The log entries that earlier collections have delivered, by log path.
    pub seen_entries: BTreeMap<String, SeenEntries>,
}

/// The metrics, log entries and failures from one collection from a BMC.
#[derive(Clone, Debug, Default)]
pub struct Report {
    /// The metrics, without target and time. Each has a unique `id` label.
    pub metrics: Vec<Metric>,
    /// The log entries that were not delivered before.
    pub events: Vec<HardwareEvent>,
    /// The resources that exist but could not be read.
    pub missed: Vec<MissedItem>,
    /// The additional resources that the BMC declines to show.
    pub notes: Vec<String>,
    /// The error that ended the collection early, if any.
    pub fatal_error: Option<Error>,
    /// The current entries of each log, to pass to the next collection.
    pub seen_entries: BTreeMap<String, SeenEntries>,
}

/// The delivered entries of one log, with two keys for each. The first consists of `Id` and time, and all releases
/// read it. The second is a hash that includes the message. It is needed because a cleared log reuses its IDs, and a
/// BMC whose clock is not set repeats its times.
pub type SeenEntries = BTreeSet<String>;

/// Limits the pages of a collection, so that circular `nextLink`s cannot loop forever.
const MAX_PAGES: usize = 1000;

#[derive(Clone, Copy, Debug)]
pub(crate) struct ExpandSupport {
    mode: char,
    max_levels: u64,
}

impl ExpandSupport {
    fn from_service_root(root: &Value) -> Option<Self> {
        let expand_query = &root["ProtocolFeaturesSupported"]["ExpandQuery"];
        let mode = match (expand_query["NoLinks"].as_bool(), expand_query["ExpandAll"].as_bool()) {
            (Some(true), _) => '.',
            (_, Some(true)) => '*',
            _ => return None,
        };
        let max_levels =
            if expand_query["Levels"] == true { expand_query["MaxLevels"].as_u64().unwrap_or(1) } else { 1 };
        Some(Self { mode, max_levels })
    }

    fn query(self, levels: u64) -> String {
        format!("$expand={}($levels={levels})", self.mode)
    }
}

/// The state of one collection.
pub(crate) struct Walk<'a> {
    source: &'a dyn Source,
    pub(crate) options: &'a CollectOptions,
    expand: Option<ExpandSupport>,
    pub(crate) report: Report,
    pub(crate) discovery: Discovery,
    /// Set while a denied request is only noted. See [`is_denied`].
    pub(crate) notes_denials: bool,
}

impl<'a> Walk<'a> {
    /// Starts a walk at the service root, which tells whether the BMC supports `$expand`.
    pub(crate) fn new(source: &'a dyn Source, options: &'a CollectOptions, root: &Value) -> Self {
        let expand = if options.expand { ExpandSupport::from_service_root(root) } else { None };
        let mut discovery = Discovery::default();
        discovery.observe("/redfish/v1", root);
        Self { source, options, expand, report: Report::default(), discovery, notes_denials: false }
    }

    pub(crate) fn wants(&self, group: Group) -> bool {
        self.options.groups.contains(&group)
    }

    /// Returns the resource that the field `name` links to or embeds, or `None` if there is none.
    pub(crate) fn follow(&mut self, parent: &Value, name: &str) -> Option<Value> {
        let field = &parent[name];
        if field.is_null() || !is_link(field) {
            return if field.is_object() { Some(field.clone()) } else { None };
        }
        resource_path(field).and_then(|path| self.get(path))
    }

    /// Like [`Self::follow`], but also expands `levels` levels of links if the BMC supports that.
    pub(crate) fn follow_expanded(&mut self, parent: &Value, name: &str, levels: u64) -> Option<Value> {
        let field = &parent[name];
        match resource_path(field) {
            Some(path) if is_link(field) => self.get_expanded(path, levels),
            _ => self.follow(parent, name),
        }
    }

    /// Returns the members of the collection that the field `name` links to, sorted by path.
    pub(crate) fn members(&mut self, parent: &Value, name: &str) -> Vec<Value> {
        let field = &parent[name];
        let first_page = match resource_path(field) {
            Some(path) if is_link(field) => self.get_expanded(path, 1),
            _ => {
                if field.is_object() {
                    Some(field.clone())
                } else {
                    None
                }
            }
        };

        let mut members = Vec::new();
        let mut paths = BTreeSet::new();
        let mut page = first_page;
        for page_index in 0..MAX_PAGES {
            let Some(collection) = page else { break };
            if !collection["Members"].is_array()
                && collection["Members@odata.count"].as_u64().is_some_and(|count| count > 0)
            {
                self.record_missed(
                    resource_path(field).unwrap_or(name),
                    "protocol",
                    "it counts members, but lists none",
                );
            }

            let page_members = array_items(&collection["Members"]).iter();
            members.extend(
                page_members
                    .filter(|member| {
                        resource_path(member).is_none_or(|member_path| paths.insert(member_path.to_owned()))
                    })
                    .cloned(),
            );

            let next_link =
                collection["Members@odata.nextLink"].as_str().filter(|next_link| next_link.starts_with('/'));
            let reported_count = collection["Members@odata.count"].as_u64().unwrap_or_default();

            // If the order changes between pages, some members appear twice and others not at all.
            if page_index > 0 && next_link.is_none() && (members.len() as u64) < reported_count {
                let message = format!("it listed {} of {reported_count} members", members.len());
                self.record_missed(resource_path(field).unwrap_or(name), "incomplete", &message);
            }

            page = next_link.and_then(|next_link| {
                let result = self.get_all(&[next_link]).pop()?;
                self.record_listed(next_link, result)
            });
        }

        self.resolve(&members)
    }

    /// Fetches the linked resources, keeps the embedded ones, and returns all of them sorted by path.
    pub(crate) fn resolve(&mut self, links: &[Value]) -> Vec<Value> {
        let paths: Vec<&str> = links.iter().filter(|link| is_link(link)).filter_map(resource_path).collect();
        let results = self.get_all(&paths);
        let mut resources: Vec<_> = links.iter().filter(|link| !is_link(link)).cloned().collect();
        for (path, result) in paths.iter().zip(results) {
            resources.extend(self.record_listed(path, result));
        }
        resources.sort_by_cached_key(|resource| resource_path(resource).map(str::to_owned));
        resources
    }

    fn fetch(&self, path: &str) -> Result<Value> {
        self.source.get(path).and_then(check_error_body)
    }

    pub(crate) fn get(&mut self, path: &str) -> Option<Value> {
        if self.report.fatal_error.is_some() {
            return None;
        }
        let fetch_result = self.fetch(path);
        self.record_result(path, fetch_result)
    }

    pub(crate) fn get_expanded(&mut self, path: &str, levels: u64) -> Option<Value> {
        if self.report.fatal_error.is_some() {
            return self.get(path);
        }

        let Some(expand) = self.expand else {
            return self.get(path);
        };

        match self.fetch(&format!("{path}?{}", expand.query(levels.min(expand.max_levels)))) {
            Err(error) if error.is_not_found() || is_fatal(&error) => self.record_result(path, Err(error)),
            Ok(value) => self.record_result(path, Ok(value)),
            // The BMC advertises `$expand` but fails at it, or at large responses. Fetch resources one by one
            // from here on.
            Err(_) => {
                self.expand = None;
                self.get(path)
            }
        }
    }

    /// Fetches several resources with the configured concurrency. The results are in the order of `paths`.
    pub(crate) fn get_all(&self, paths: &[&str]) -> Vec<Result<Value>> {
        let workers = self.options.concurrency.clamp(1, 64).min(paths.len());
        if workers <= 1 {
            // After a fatal error, the remaining paths get that error without a request.
            let mut fatal_error = self.report.fatal_error.clone();
            let fetch = |path: &&str| match &fatal_error {
                Some(error) => Err(error.clone()),
                None => self.fetch(path).inspect_err(|error| {
                    fatal_error = if is_fatal(error) { Some(error.clone()) } else { None };
                }),
            };
            return paths.iter().map(fetch).collect();
        }

        let next_index = AtomicUsize::new(0);
        let mut results: Vec<_> = std::thread::scope(|scope| {
            let worker = || {
                let mut results = Vec::new();
                loop {
                    let index = next_index.fetch_add(1, Ordering::Relaxed);
                    let Some(path) = paths.get(index) else { return results };
                    results.push((index, self.fetch(path)));
                }
            };
            let threads: Vec<_> = (0..workers).map(|_| scope.spawn(worker)).collect();
            threads.into_iter().flat_map(|thread| thread.join().expect("no panic")).collect()
        });
        results.sort_by_key(|(index, _)| *index);
        results.into_iter().map(|(_, result)| result).collect()
    }

    pub(crate) fn record_missed(&mut self, id: &str, code: &str, message: &str) {
        self.report.missed.push(MissedItem {
            id: id.to_owned(),
            error: code.to_owned(),
            why: message.to_owned(),
        });
    }

    /// Like [`Self::record_result`], for a resource that the BMC itself lists, and that must therefore exist.
    pub(crate) fn record_listed(&mut self, path: &str, result: Result<Value>) -> Option<Value> {
        if result.as_ref().is_err_and(Error::is_not_found) && self.report.fatal_error.is_none() {
            self.record_missed(path, "absent", "it is listed, but not found");
        }
        self.record_result(path, result)
    }

    /// Returns the resource, or records the failure in the report. An absent resource is not a failure, and
    /// nothing is recorded after a fatal error.
    pub(crate) fn record_result(&mut self, path: &str, result: Result<Value>) -> Option<Value> {
        self.discovery.mark_visited(path);
        match result {
            Ok(mut value) => {
                if resource_path(&value).is_none() && !is_link(&value) {
                    value = with_id(&value, path);
                }
                self.discovery.observe(path, &value);
                return Some(value);
            }
            Err(error) if error.is_not_found() || self.report.fatal_error.is_some() => {}
            Err(error) if is_fatal(&error) => self.report.fatal_error = Some(error),
            Err(error) if self.notes_denials && is_denied(&error) => {
                self.report.notes.push(format!("{path} is not read: {}", error.message));
            }
            Err(error) => self.record_missed(path, error.code, &error.message),
        }

        None
    }
}
