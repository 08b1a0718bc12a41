//! The steps of a document as one list, with what each reads, writes and keeps.

use crate::capture::Capture;
use crate::clean::Rule;
use crate::expressions::SecretRef;
use crate::model::{Engine, Lake, Pipeline, Sink, Source, Windows};
use crate::query::Query;
use crate::transform::Transform;

/// A step of any kind.
#[derive(Clone, Debug)]
pub struct Step<'a> {
    pub(crate) id: StepId,
    /// The step's path in the document.
    pub path: String,
    /// The step's name.
    pub name: &'a String,
    /// Its settings.
    pub kind: StepKind<'a>,
    /// The topics that it reads, a warehouse through its lake. Those of a capture's sink are known only to the capture.
    pub inputs: Vec<&'a String>,
    /// The topic that it writes; `None` for a capture or a sink.
    pub output: Option<&'a String>,
    /// The secrets that it reads, besides the login to Kafka.
    pub secrets: Vec<SecretRef>,
}

/// The list that has a step, and its index there.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum StepId {
    Source(usize),
    Capture(usize),
    Transform(usize),
    Windows(usize),
    Query(usize),
    Sink(usize),
}

/// The settings of a step.
#[derive(Clone, Copy, Debug)]
pub enum StepKind<'a> {
    /// An entry of `sources`.
    Source(&'a Source),
    /// An entry of `captures`.
    Capture(&'a Capture),
    /// An entry of `transforms`.
    Transform(&'a Transform),
    /// An entry of `windows`.
    Windows(&'a Windows),
    /// An entry of `queries`.
    Query(&'a Query),
    /// An entry of `sinks`.
    Sink(&'a Sink),
}

impl Step<'_> {
    /// Whether Spark runs it.
    pub fn is_spark(&self) -> bool {
        match self.kind {
            StepKind::Windows(windows) => windows.engine == Engine::Spark,
            StepKind::Query(_) => true,
            _ => false,
        }
    }
}

fn hash_keys(rules: &[Rule]) -> impl Iterator<Item = SecretRef> {
    rules.iter().filter_map(|rule| if let Rule::Hash(hash) = rule { hash.key.clone() } else { None })
}

/// A URL may be a reference to a secret.
fn login<'a>(url: impl Into<Option<&'a String>>, password: Option<&SecretRef>) -> Vec<SecretRef> {
    url.into().and_then(|url| url.parse().ok()).into_iter().chain(password.cloned()).collect()
}

fn lake_secrets(lake: &Lake) -> Vec<SecretRef> {
    // For a lake, `file:` is its directory.
    let url = login(Some(&lake.url).filter(|url| url.starts_with("env:")), None);
    let catalog = login(&lake.catalog, lake.catalog_token.as_ref());
    [url, catalog, Vec::from_iter(lake.catalog_credential.clone())].concat()
}

impl Pipeline {
    /// Returns all steps: sources, captures, transforms, windows, queries and sinks.
    pub fn steps(&self) -> Vec<Step<'_>> {
        (0..self.sources.len())
            .map(StepId::Source)
            .chain((0..self.captures.len()).map(StepId::Capture))
            .chain((0..self.transforms.len()).map(StepId::Transform))
            .chain((0..self.windows.len()).map(StepId::Windows))
            .chain((0..self.queries.len()).map(StepId::Query))
            .chain((0..self.sinks.len()).map(StepId::Sink))
            .map(|id| self.step_at(id))
            .collect()
    }

    /// Finds a step by its name.
    pub fn step(&self, name: &str) -> Option<Step<'_>> {
        let id = self.step_id(name)?;
        Some(self.step_at(id))
    }

    /// Compares only the names: callers look up every step, and building a [`Step`] costs much more.
    fn step_id(&self, name: &str) -> Option<StepId> {
        let source = self.sources.iter().position(|step| step.name == name).map(StepId::Source);
        source
            .or_else(|| self.captures.iter().position(|step| step.name == name).map(StepId::Capture))
            .or_else(|| self.transforms.iter().position(|step| step.name == name).map(StepId::Transform))
            .or_else(|| self.windows.iter().position(|step| step.name == name).map(StepId::Windows))
            .or_else(|| self.queries.iter().position(|step| step.name == name).map(StepId::Query))
            .or_else(|| self.sinks.iter().position(|step| step.name() == name).map(StepId::Sink))
    }

    pub(crate) fn step_at(&self, id: StepId) -> Step<'_> {
        let (path, kind) = match id {
            StepId::Source(n) => (format!("sources[{n}]"), StepKind::Source(&self.sources[n])),
            StepId::Capture(n) => (format!("captures[{n}]"), StepKind::Capture(&self.captures[n])),
            StepId::Transform(n) => (format!("transforms[{n}]"), StepKind::Transform(&self.transforms[n])),
            StepId::Windows(n) => (format!("windows[{n}]"), StepKind::Windows(&self.windows[n])),
            StepId::Query(n) => (format!("queries[{n}]"), StepKind::Query(&self.queries[n])),
            StepId::Sink(n) => (format!("sinks[{n}]"), StepKind::Sink(&self.sinks[n])),
        };

        let (name, inputs, output) = match kind {
            StepKind::Source(source) => (&source.name, Vec::new(), Some(&source.to)),
            StepKind::Capture(capture) => (&capture.name, Vec::new(), None),
            StepKind::Transform(step) => (&step.name, vec![&step.from], Some(&step.to)),
            StepKind::Windows(step) => (&step.name, step.inputs().collect(), Some(&step.to)),
            StepKind::Query(query) => {
                let inputs = query.from.values().map(|input| &input.topic).collect();
                (&query.name, inputs, Some(&query.to))
            }
            StepKind::Sink(Sink::Lake(lake)) => (&lake.name, lake.from.iter().collect(), None),
            StepKind::Sink(Sink::Warehouse(sink)) => (&sink.name, self.warehouse_topics(sink), None),
            StepKind::Sink(Sink::Nosql(sink)) => (&sink.name, sink.from.iter().collect(), None),
        };
        Step { id, path, name, kind, inputs, output, secrets: self.secrets_of(kind) }
    }

    fn secrets_of(&self, kind: StepKind) -> Vec<SecretRef> {
        let database = |name: &String| {
            self.databases
                .get(name)
                .map_or_default(|database| login(&database.url, database.password.as_ref()))
        };
        match kind {
            StepKind::Source(source) => {
                database(&source.from).into_iter().chain(hash_keys(&source.clean)).collect()
            }
            StepKind::Capture(capture) => {
                let keys = capture.rules.values().flat_map(|rules| hash_keys(&rules.clean));
                database(&capture.from).into_iter().chain(keys).collect()
            }
            StepKind::Transform(step) => hash_keys(&step.clean).collect(),
            StepKind::Windows(_) => Vec::new(),
            StepKind::Query(query) => {
                let of_lookup = |lookup| {
                    self.lake_of(lookup).map(lake_secrets).or(lookup.database.as_ref().map(database))
                };
                query.lookups.values().filter_map(of_lookup).flatten().collect()
            }
            StepKind::Sink(Sink::Lake(lake)) => lake_secrets(lake),
            StepKind::Sink(Sink::Warehouse(sink)) => {
                let of_lake = self.lake(&sink.from).map_or_default(lake_secrets);
                [login(&sink.url, sink.password.as_ref()), of_lake].concat()
            }
            StepKind::Sink(Sink::Nosql(sink)) => login(&sink.url, sink.password.as_ref()),
        }
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn each_step_has_its_topics_and_only_its_own_secrets() {
        let text = "version: 1\nname: p\nkafka: {}\ntopics: {a: {key: [id]}, b: {key: [id]}}\n\
            databases: {d: {url: 'postgres://u@h/d', password: 'env:D'}}\n\
            sources: [{name: s, from: d, table: t, to: a, state: kafka, mode: incremental, cursor: [id],\n \
            clean: [{hash: {fields: [x], key: 'file:key'}}]}]\n\
            queries: [{name: q, from: {a: {}}, lookups: {m: {database: d, table: m}}, to: b, sql: SELECT id FROM a}]\n\
            sinks: [{kind: lake, name: l, from: [b], url: 'file:l', format: iceberg}, {kind: warehouse, name: w, from: l, url: 'env:W'}]";
        let pipeline = crate::parse(text).unwrap();
        let summary = |step: &super::Step| {
            let secrets: Vec<_> = step.secrets.iter().map(ToString::to_string).collect();
            format!("{} {:?} {:?} {}", step.name, step.inputs, step.output, secrets.join(","))
                .replace('"', "")
        };
        assert_eq!(
            pipeline.steps().iter().map(summary).collect::<Vec<_>>(),
            ["s [] Some(a) env:D,file:key", "q [a] Some(b) env:D", "l [b] None ", "w [b] None env:W"]
        );
    }
}
