//! Checks across fields: unique names, references, source modes, cycles and warehouse settings.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::fmt::Display;

use yaml::{Node, Problem, Problems};

use crate::conflicts::Conflict;
use crate::model::{Mode, Pipeline, Sink, SourceEngine, ValueFormat, Warehouse};
use crate::step::Step;
use crate::validators::{canonical_scheme, why_no_log};

const MAX_NAME_BYTES: usize = 63;

/// Validates a decoded pipeline. The YAML tree provides the line and column of each problem.
struct Validator<'a> {
    pipeline: &'a Pipeline,
    tree: &'a Node,
    problems: &'a Problems,
}

/// Records the inconsistencies between fields.
///
/// Apart from the check for duplicate names, this requires that every field was decoded. Otherwise a misspelt
/// key would cause misleading follow-up errors.
pub(crate) fn check(pipeline: &Pipeline, tree: &Node, problems: &Problems) {
    let is_fully_decoded = problems.is_empty();
    let validator = Validator { pipeline, tree, problems };
    validator.check_unique_names();
    if is_fully_decoded {
        validator.check_references();
        validator.check_source_modes();
        validator.check_cycles();
        validator.check_warehouses();
        validator.check_formats();
        validator.check_engines();
        validator.check_workloads();
        validator.check_captures();
        validator.check_queries_and_transforms();
    }

    if problems.is_empty() {
        for (path, reason) in
            [pipeline.warehouse_problems(), pipeline.page_problems(), pipeline.dbt_problems()].concat()
        {
            validator.report(path, reason);
        }
        for Conflict { path, message, hint } in pipeline.graph().conflicts() {
            let (line, column) = tree.locate(&path);
            problems.push(Problem { line, column, path, message, hint: Some(hint) });
        }
    }
}

impl Validator<'_> {
    fn report(&self, path: impl Into<String>, message: impl Display) {
        let path = path.into();
        let (line, column) = self.tree.locate(&path);
        self.problems.push(Problem { line, column, path, message: message.to_string(), hint: None });
    }

    /// Checks that step names are unique, so that `--step NAME` selects one step.
    fn check_unique_names(&self) {
        let mut paths_by_name: HashMap<&str, String> = HashMap::new();
        for Step { path, name, .. } in self.pipeline.steps().into_iter().filter(|step| !step.name.is_empty())
        {
            if name.len() > MAX_NAME_BYTES {
                self.report(format!("{path}.name"), format!("the implied name {name} is too long"));
            }
            match paths_by_name.get(name.as_str()) {
                Some(first) => self.report(format!("{path}.name"), format!("{first} is also named {name}")),
                None => drop(paths_by_name.insert(name, path)),
            }
        }
    }

    /// Checks that every referenced database, topic and lake is defined.
    fn check_references(&self) {
        let databases = key_set(&self.pipeline.databases);
        let topics = key_set(&self.pipeline.topics);
        for (n, source) in self.pipeline.sources.iter().enumerate() {
            self.check_defined(format!("sources[{n}].from"), "database", &source.from, &databases);
            self.check_defined(format!("sources[{n}].to"), "topic", &source.to, &topics);
        }

        for (n, step) in self.pipeline.windows.iter().enumerate() {
            for (m, topic) in step.from.iter().enumerate() {
                self.check_defined(format!("windows[{n}].from[{m}]"), "topic", topic, &topics);
            }
            self.check_defined(format!("windows[{n}].to"), "topic", &step.to, &topics);
            if let Some(late_topic) = &step.time.late {
                self.check_defined(format!("windows[{n}].time.late"), "topic", late_topic, &topics);
            }
            if let Some(join) = &step.join {
                self.check_defined(format!("windows[{n}].join.topic"), "topic", &join.topic, &topics);
            }
        }

        let is_lake = |sink: &Sink| matches!(sink, Sink::Lake(_));
        let lakes = self.pipeline.sinks.iter().filter(|sink| is_lake(sink)).map(Sink::name).collect();
        for (n, sink) in self.pipeline.sinks.iter().enumerate() {
            match sink {
                _ if sink.has_no_input() => self.report(format!("sinks[{n}].from"), "missing"),
                Sink::Warehouse(warehouse) if warehouse.from.is_empty() => {
                    for (m, topic) in warehouse.results.iter().enumerate() {
                        self.check_defined(format!("sinks[{n}].results[{m}]"), "topic", topic, &topics);
                    }
                }
                Sink::Warehouse(warehouse) => {
                    self.check_defined(format!("sinks[{n}].from"), "lake", &warehouse.from, &lakes);
                    self.check_warehouse_topic(n, warehouse);
                }
                Sink::Lake(_) | Sink::Nosql(_) => {
                    for (m, topic) in sink.topics().iter().enumerate() {
                        self.check_defined(format!("sinks[{n}].from[{m}]"), "topic", topic, &topics);
                    }
                }
            }
        }
    }

    /// Checks that a warehouse sink selects exactly one topic of its lake.
    fn check_warehouse_topic(&self, n: usize, warehouse: &Warehouse) {
        let lake = self.pipeline.sinks.iter().find(|sink| sink.name() == warehouse.from);
        let topics = lake.map_or_default(Sink::topics);
        let available_topics = topics.join(", ");

        match &warehouse.topic {
            Some(topic) if !topics.contains(topic) && !topics.is_empty() => {
                self.report(
                    format!("sinks[{n}].topic"),
                    format!("{} has no `{topic}`; it has: {available_topics}", warehouse.from),
                );
            }
            None if topics.len() > 1 && !warehouse.table.is_empty() => {
                self.report(
                    format!("sinks[{n}].topic"),
                    format!("missing: {} has several: {available_topics}", warehouse.from),
                );
            }
            _ => {}
        }
    }

    fn check_defined(&self, path: String, kind: &str, name: &str, defined: &BTreeSet<&str>) {
        if defined.contains(name) {
            return;
        }
        let available_names = defined.iter().copied().collect::<Vec<_>>().join(", ");
        let available_names = if available_names.is_empty() { "nothing".to_owned() } else { available_names };
        self.report(path, format!("no {kind} `{name}`; there are: {available_names}"));
    }

    /// Checks that each source has the settings that its mode needs, and none of another mode.
    fn check_source_modes(&self) {
        for (n, source) in self.pipeline.sources.iter().enumerate() {
            let key_path = |key: &str| format!("sources[{n}].{key}");
            let is_incremental = source.mode == Mode::Incremental;
            if is_incremental && source.cursor.is_empty() {
                self.report(key_path("cursor"), "missing: incremental reading needs a cursor");
            }
            if !is_incremental && !source.cursor.is_empty() {
                self.report(key_path("cursor"), "a cursor only applies to incremental reading");
            }

            let url = self.pipeline.databases.get(&source.from).map_or("", |database| database.url.as_str());
            if source.mode == Mode::Cdc && canonical_scheme(url) == "sqlite" {
                self.report(
                    key_path("mode"),
                    "SQLite has no log of changes to capture: snapshot or incremental",
                );
            } else if let (Mode::Cdc, Some(reason)) = (source.mode, why_no_log(url)) {
                self.report(key_path("mode"), format!("{reason} or incremental"));
            }

            if !is_incremental && source.safe_because.is_some() {
                self.report(key_path("safe_because"), "only applies to a cursor (mode: incremental)");
            }

            let is_cdc = source.mode == Mode::Cdc;
            for (key, is_set) in [
                ("slot", source.slot.is_some()),
                ("publication", source.publication.is_some()),
                ("server_id", source.server_id.is_some()),
                ("accept_gaps", source.accept_gaps && !is_incremental),
            ] {
                if is_set && !is_cdc {
                    self.report(key_path(key), "only applies to change capture (mode: cdc)");
                }
            }
        }
    }

    fn check_engines(&self) {
        let sources = self
            .pipeline
            .sources
            .iter()
            .enumerate()
            .filter(|(_, source)| source.engine == SourceEngine::Nifi);
        let limits: BTreeSet<_> =
            sources.flat_map(|(n, source)| self.pipeline.nifi_limits(n, source)).collect();
        for (path, reason) in limits {
            self.report(path, reason);
        }
    }

    fn check_captures(&self) {
        let Pipeline { captures, databases, sinks, .. } = self.pipeline;
        for (n, capture) in captures.iter().enumerate() {
            self.check_defined(format!("captures[{n}].from"), "database", &capture.from, &key_set(databases));
        }

        let names = captures.iter().map(|capture| &*capture.name).collect();
        for (n, sink) in sinks.iter().enumerate() {
            if let Some(name) = sink.capture() {
                self.check_defined(format!("sinks[{n}].capture"), "capture", name, &names);
            } else if matches!(sink, Sink::Warehouse(Warehouse { schema: Some(_), table, .. }) if !table.is_empty())
            {
                self.report(
                    format!("sinks[{n}].schema"),
                    "only applies without `table`; write SCHEMA.NAME there",
                );
            }
        }

        for (path, reason) in self.pipeline.capture_problems() {
            self.report(path, reason);
        }
    }

    fn check_queries_and_transforms(&self) {
        let pipeline = self.pipeline;
        let topics = key_set(&self.pipeline.topics);
        for step in pipeline.topic_steps().iter().filter(|step| step.windows.is_none()) {
            for (key, topic) in step.from.iter().map(|topic| ("from", topic)).chain([("to", &step.to)]) {
                self.check_defined(format!("{}.{key}", step.path), "topic", topic, &topics);
            }
        }

        let queries =
            pipeline.queries.iter().enumerate().flat_map(|(n, step)| pipeline.query_problems(n, step));
        let transforms =
            pipeline.transforms.iter().enumerate().flat_map(|(n, step)| pipeline.transform_problems(n, step));
        for (path, reason) in queries.chain(transforms) {
            self.report(path, reason);
        }
    }

    fn check_workloads(&self) {
        let steps = self.pipeline.steps().iter().map(|step| step.name.as_str()).collect();
        for (name, workload) in &self.pipeline.workloads {
            self.check_defined(format!("workloads.{name}"), "step", name, &steps);
            if workload.executors.is_some() && steps.contains(&**name) && !self.pipeline.is_spark_step(name) {
                self.report(format!("workloads.{name}.executors"), "only applies to a step that Spark runs");
            }
            let (max, reason) = self.pipeline.max_replicas(name);
            if workload.replicas > Some(max) && steps.contains(&**name) {
                self.report(format!("workloads.{name}.replicas"), format!("at most {max}: {reason}"));
            }
        }
    }

    /// Checks that no step reads its own output, directly or through other steps.
    fn check_cycles(&self) {
        let graph = self.pipeline.graph();
        for step in graph.blocked_steps() {
            let Some(output) = step.output else { continue };
            if step.inputs.contains(&output) {
                self.report(format!("{}.to", step.path), format!("{output} is also read by this step"));
                return;
            }

            let mut reached_topics = BTreeSet::new();
            let mut pending_topics = vec![output];
            while let Some(topic) = pending_topics.pop() {
                if reached_topics.insert(topic) {
                    pending_topics.extend(graph.readers(topic).iter().filter_map(|reader| reader.output));
                }
            }
            if let Some(topic) = step.inputs.iter().find(|topic| reached_topics.contains(*topic)) {
                self.report(format!("{}.to", step.path), format!("its output comes back to it: {topic}"));
                return;
            }
        }
    }

    /// Checks the settings that depend on the format of a topic or a lake.
    fn check_formats(&self) {
        let has_registry = self.pipeline.kafka.as_ref().is_some_and(|kafka| kafka.registry.is_some());
        for (name, topic) in &self.pipeline.topics {
            if topic.format != ValueFormat::Json && !has_registry {
                self.report(format!("topics.{name}.format"), "this format needs kafka.registry");
            }
        }

        for (n, sink) in self.pipeline.sinks.iter().enumerate() {
            if let Sink::Lake(lake) = sink
                && lake.namespace.is_some()
                && lake.catalog.is_none()
            {
                self.report(format!("sinks[{n}].namespace"), "a namespace needs a catalog");
            }
        }
    }

    /// Checks the restrictions that concern Redshift.
    fn check_warehouses(&self) {
        for (n, sink) in self.pipeline.sinks.iter().enumerate() {
            let Sink::Warehouse(warehouse) = sink else { continue };
            let key_path = |key: &str| format!("sinks[{n}].{key}");
            if canonical_scheme(&warehouse.url) == "postgres" {
                // The message names the key as the document spells it. `locate` returns the position of the sink for
                // an absent key, so another position means that the document has `newer_by`.
                let uses_alias =
                    self.tree.locate(&key_path("newer_by")) != self.tree.locate(&format!("sinks[{n}]"));
                let version_key = if uses_alias { "newer_by" } else { "version_field" };
                for (key, is_set) in
                    [("role", warehouse.role.is_some()), (version_key, warehouse.version_field.is_some())]
                {
                    if is_set {
                        self.report(key_path(key), "only applies to Redshift");
                    }
                }
            }

            let lake_url = self.pipeline.sinks.iter().find_map(|sink| match sink {
                Sink::Lake(lake) if lake.name == warehouse.from => Some(&*lake.url),
                _ => None,
            });
            if canonical_scheme(&warehouse.url).starts_with("redshift")
                && lake_url.is_some_and(|url| url.starts_with("file:"))
            {
                self.report(key_path("from"), "Redshift only loads from S3, but this lake is a folder");
            }
        }
    }
}

fn key_set<T>(map: &BTreeMap<String, T>) -> BTreeSet<&str> {
    map.keys().map(String::as_str).collect()
}
