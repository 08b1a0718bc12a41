//! Follows links between Redfish resources, with paging, `$expand` and parallel requests, and holds the
//! options and the result of one collection.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicUsize, Ordering};

use monitoring_records::{HardwareEvent, Metric, MissedItem};
use serde_json::Value;

use crate::error::{Error, Result, is_the_end};
use crate::field::{is_link, list, path};
use crate::source::Source;

/// What can be asked for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Group {
    /// Temperatures and fans.
    Thermal,
    /// Power, voltages, currents, energy; supplies and batteries.
    Power,
    /// How chassis, systems and managers are as a whole.
    System,
    /// Controllers, drives and volumes.
    Storage,
    /// Memory modules.
    Memory,
    /// Processors.
    Processors,
    /// Network interfaces.
    Network,
    /// Entries of the logs.
    Logs,
    /// The machine's own metric reports.
    Telemetry,
}

impl Group {
    /// All there are, by name.
    pub const ALL: [(&str, Self); 9] = [
        ("thermal", Self::Thermal),
        ("power", Self::Power),
        ("system", Self::System),
        ("storage", Self::Storage),
        ("memory", Self::Memory),
        ("processors", Self::Processors),
        ("network", Self::Network),
        ("logs", Self::Logs),
        ("telemetry", Self::Telemetry),
    ];
}

/// What is wanted, and how gently.
#[derive(Clone, Debug)]
pub struct Wanted {
    /// What is asked for.
    pub groups: BTreeSet<Group>,
    /// Whether many resources may come in one answer, where the machine offers it.
    pub expand: bool,
    /// How many questions are asked at once.
    pub parallel: usize,
    /// The entries of logs that are known already, by log.
    pub known: BTreeMap<String, Seen>,
}

/// What a machine told.
#[derive(Clone, Debug, Default)]
pub struct Told {
    /// Its numbers, their target and time not filled in; each has a label `id` of its own.
    pub metrics: Vec<Metric>,
    /// New entries of its logs.
    pub events: Vec<HardwareEvent>,
    /// What it has, but did not tell.
    pub missed: Vec<MissedItem>,
    /// Why it told no more; `None` if it told all.
    pub end: Option<Error>,
    /// All entries its logs have now, for the next time.
    pub known: BTreeMap<String, Seen>,
}

/// The delivered entries of one log. Each has two keys: `Id` and time, which all releases read, and a hash
/// that includes the message, since a cleared log reuses its IDs and a clock that is not set its times.
pub type Seen = BTreeSet<String>;

/// No collection has more pages; whoever links them in a circle is not followed for ever.
const PAGES: usize = 1000;

/// How the machine puts many resources into one answer.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Expand {
    word: char,
    levels: u64,
}

impl Expand {
    fn of(root: &Value) -> Option<Self> {
        let offered = &root["ProtocolFeaturesSupported"]["ExpandQuery"];
        let word = match (offered["NoLinks"].as_bool(), offered["ExpandAll"].as_bool()) {
            (Some(true), _) => '.',
            (_, Some(true)) => '*',
            _ => return None,
        };
        let levels = if offered["Levels"] == true { offered["MaxLevels"].as_u64().unwrap_or(1) } else { 1 };
        Some(Self { word, levels })
    }

    fn query(self, levels: u64) -> String {
        format!("$expand={}($levels={levels})", self.word)
    }
}

/// The state of one reading.
pub(crate) struct Walk<'a> {
    source: &'a dyn Source,
    pub(crate) wanted: &'a Wanted,
    expand: Option<Expand>,
    pub(crate) told: Told,
}

impl<'a> Walk<'a> {
    /// Starts a walk at the service root, which tells whether the BMC supports `$expand`.
    pub(crate) fn new(source: &'a dyn Source, wanted: &'a Wanted, root: &Value) -> Self {
        let expand = if wanted.expand { Expand::of(root) } else { None };
        Self { source, wanted, expand, told: Told::default() }
    }

    pub(crate) fn wants(&self, group: Group) -> bool {
        self.wanted.groups.contains(&group)
    }

    /// The resource a field links to, or that stands there already; none if the machine has none.
    pub(crate) fn linked(&mut self, of: &Value, name: &str) -> Option<Value> {
        let there = &of[name];
        if there.is_null() || !is_link(there) {
            return there.is_object().then(|| there.clone());
        }
        path(there).and_then(|path| self.get(path))
    }

    /// A resource, with those below it down to so many levels where the machine can.
    pub(crate) fn linked_with(&mut self, of: &Value, name: &str, levels: u64) -> Option<Value> {
        let there = &of[name];
        match path(there) {
            Some(path) if is_link(there) => self.expanded(path, levels),
            _ => self.linked(of, name),
        }
    }

    /// The members of a collection that a field links to, in the order of their paths.
    pub(crate) fn members(&mut self, of: &Value, name: &str) -> Vec<Value> {
        let there = &of[name];
        let first = match path(there) {
            Some(path) if is_link(there) => self.expanded(path, 1),
            _ => there.is_object().then(|| there.clone()),
        };
        let mut members = Vec::new();
        let mut paths = BTreeSet::new();
        let mut page = first;
        for number in 0..PAGES {
            let Some(collection) = page else { break };
            let all = list(&collection["Members"]).iter();
            members.extend(all.filter(|one| path(one).is_none_or(|at| paths.insert(at.to_owned()))).cloned());
            let next = collection["Members@odata.nextLink"].as_str().filter(|next| next.starts_with('/'));
            let says = collection["Members@odata.count"].as_u64().unwrap_or_default();
            // Where the order changes from page to page, some come twice and others not at all.
            if number > 0 && next.is_none() && (members.len() as u64) < says {
                let why = format!("it listed {} of {says} members", members.len());
                let id = path(there).unwrap_or(name).to_owned();
                self.told.missed.push(MissedItem { id, error: "incomplete".into(), why });
            }
            page = next.and_then(|next| self.get(next));
        }
        self.resolve(&members)
    }

    /// What a list of links leads to; what stands there already is taken as it is.
    pub(crate) fn resolve(&mut self, links: &[Value]) -> Vec<Value> {
        let asked: Vec<&str> = links.iter().filter(|link| is_link(link)).filter_map(path).collect();
        let answers = self.many(&asked);
        let mut found: Vec<_> = links.iter().filter(|link| !is_link(link)).cloned().collect();
        for (path, answer) in asked.iter().zip(answers) {
            found.extend(self.judged(path, answer));
        }
        found.sort_by_cached_key(|resource| path(resource).map(str::to_owned));
        found
    }

    pub(crate) fn get(&mut self, path: &str) -> Option<Value> {
        if self.told.end.is_some() {
            return None;
        }
        let answer = self.source.get(path);
        self.judged(path, answer)
    }

    fn expanded(&mut self, path: &str, levels: u64) -> Option<Value> {
        let Some(expand) = self.expand.filter(|_| self.told.end.is_none()) else { return self.get(path) };
        match self.source.get(&format!("{path}?{}", expand.query(levels.min(expand.levels)))) {
            Ok(value) => Some(value),
            Err(error) if error.is_not_found() || is_the_end(&error) => self.judged(path, Err(error)),
            // It offers what it cannot do, or breaks over a long answer: one by one, then.
            Err(_) => {
                self.expand = None;
                self.get(path)
            }
        }
    }

    /// Several resources, as many at once as is wanted.
    fn many(&self, paths: &[&str]) -> Vec<Result<Value>> {
        let at_once = self.wanted.parallel.clamp(1, 64).min(paths.len());
        if at_once <= 1 {
            let mut ended = self.told.end.clone();
            let ask = |path: &&str| match &ended {
                Some(end) => Err(end.clone()),
                None => self.source.get(path).inspect_err(|error| {
                    ended = is_the_end(error).then(|| error.clone());
                }),
            };
            return paths.iter().map(ask).collect();
        }
        let next = AtomicUsize::new(0);
        let mut answers: Vec<_> = std::thread::scope(|scope| {
            let ask = || {
                let mut answers = Vec::new();
                while let Some((at, path)) = Some(next.fetch_add(1, Ordering::Relaxed))
                    .and_then(|at| paths.get(at).map(|path| (at, path)))
                {
                    answers.push((at, self.source.get(path)));
                }
                answers
            };
            let threads: Vec<_> = (0..at_once).map(|_| scope.spawn(ask)).collect();
            threads.into_iter().flat_map(|thread| thread.join().expect("no panic")).collect()
        });
        answers.sort_by_key(|(at, _)| *at);
        answers.into_iter().map(|(_, answer)| answer).collect()
    }

    /// An answer; a failure is noted once, and what is not there is none.
    fn judged(&mut self, path: &str, answer: Result<Value>) -> Option<Value> {
        match answer {
            Ok(value) => return Some(value),
            Err(error) if error.is_not_found() || self.told.end.is_some() => {}
            Err(error) if is_the_end(&error) => self.told.end = Some(error),
            Err(error) => {
                self.told.missed.push(MissedItem {
                    id: path.to_owned(),
                    error: error.code.to_owned(),
                    why: error.message,
                });
            }
        }
        None
    }
}
