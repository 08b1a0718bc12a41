//! Finds the topics and the steps that the rows of a table reach.

use capture_stream::{Stream, copy_name};
use cli::Error;
use kafka::Connection;
use pipeline::{Capture, Mode, Pipeline, Query, Source, Step, StepKind, TableRules, ValueFormat};

use super::RowArgs;
use super::key::RowKey;

const CONTEXT: &str = "reading arguments";

/// A topic with the rows of the table, or with results of them.
pub(super) struct Place<'a> {
    pub(super) topic: String,
    /// The row's key in its messages; `None` if they do not show it.
    pub(super) key: Option<RowKey>,
    /// The query that writes it.
    pub(super) query: Option<&'a Query>,
    pub(super) readers: Vec<Step<'a>>,
    /// The greatest number of steps between the table and it.
    depth: usize,
}

pub(super) struct Scope<'a> {
    pub(super) table: String,
    /// The step that takes requests for snapshots; `None` for NiFi.
    pub(super) capture: Option<Capture>,
    pub(super) state_topic: Option<String>,
    pub(super) held_topic: Option<String>,
    /// The topic of the table, and then each one after those that it depends on.
    pub(super) places: Vec<Place<'a>>,
    /// The queries over events that look rows up in the table.
    pub(super) lookups: Vec<Step<'a>>,
    /// The reason why the rows cannot be published again, if there is one.
    pub(super) obstacle: Option<String>,
}

/// Returns a scope for each step that reads the table.
pub(super) fn find<'a>(
    pipeline: &'a Pipeline,
    document: &cli::Input,
    row: &RowArgs,
    connection: &Connection,
) -> cli::Result<Vec<Scope<'a>>> {
    let is_selected = |name: &String| row.step.as_ref().is_none_or(|step| step == name);
    let mut scopes = Vec::new();
    for capture in pipeline.all_captures().into_iter().filter(|capture| is_selected(&capture.name)) {
        scopes.extend(Scope::of_capture(pipeline, capture, document, row, connection)?);
    }

    for source in
        pipeline.nifi_sources().filter(|source| is_selected(&source.name) && source.table == row.table)
    {
        let key = RowKey::new(&row.key).after(&source.clean)?;
        let mut scope =
            Scope::new(pipeline, &row.table, &source.from, first_place(pipeline, &source.to, key))?;
        scope.obstacle = scope.obstacle.or_else(|| source_obstacle(pipeline, source));
        if source.mode != Mode::Snapshot {
            scope.obstacle = Some(format!(
                "NiFi reads each row of {} once; use mode: snapshot, or engine: native",
                source.name
            ));
        }
        scopes.push(scope);
    }

    if scopes.is_empty() {
        return Err(Error::invalid(CONTEXT, format!("no step has published a table {}", row.table))
            .hint("db-capture check lists the tables"));
    }
    Ok(scopes)
}

fn first_place<'a>(pipeline: &'a Pipeline, topic: &str, key: Option<RowKey>) -> Place<'a> {
    let is_json = pipeline.topics.get(topic).is_none_or(|settings| settings.format == ValueFormat::Json);
    Place {
        topic: topic.to_owned(),
        key: if is_json { key } else { None },
        query: None,
        readers: pipeline.graph().readers(topic),
        depth: 0,
    }
}

fn source_obstacle(pipeline: &Pipeline, source: &Source) -> Option<String> {
    if source.never_deleted {
        return Some(format!(
            "{} has never_deleted, so its copies keep deleted rows; remove that key",
            source.name
        ));
    }
    if !pipeline.graph().has_marks(&source.to) {
        return Some(format!(
            "several steps write {}, so no snapshot replaces its rows; give each its own topic",
            source.to
        ));
    }

    None
}

impl<'a> Scope<'a> {
    fn of_capture(
        pipeline: &'a Pipeline,
        capture: Capture,
        document: &cli::Input,
        row: &RowArgs,
        connection: &Connection,
    ) -> cli::Result<Option<Self>> {
        let stream = Stream::new(pipeline, &capture, connection.clone())?;
        let state = stream.read_state()?;
        let Some(table) = state.tables.get(&row.table).filter(|table| !table.topic.is_empty()) else {
            return Ok(None);
        };

        let context = format!("erasing a row of {}", row.table);
        if table.phase.is_dropped() {
            return Err(Error::invalid(context, format!("{} no longer reads the table", capture.name)).hint(
                "exclude it in `tables`; kafka-topics plan then names the command that removes all of it",
            ));
        }

        // The request for a snapshot would also approve new columns.
        if let Some(problem) = table.phase.problem().or(state.lasting_failure(&capture.name)) {
            return Err(Error::invalid(context, format!("the table is stopped: {}", problem.message))
                .hint("kafka-lag names the remedy"));
        }

        let is_given = |name: &String| row.key.iter().any(|column| column.name == *name);
        let unknown = row.key.iter().find(|column| table.columns.type_of(&column.name).is_none());
        if unknown.is_some() || !table.columns.key.iter().all(is_given) {
            let names = if table.columns.key.is_empty() {
                table.columns.names().cloned().collect()
            } else {
                table.columns.key.clone()
            };
            return Err(Error::invalid(CONTEXT, format!("--key does not identify a row of {}", row.table))
                .hint(format!("give a value for {}", names.join(", "))));
        }

        let source = pipeline.sources.iter().find(|source| source.name == capture.name);
        let mut rules: TableRules = crate::edits::rules_of(&capture, &row.table);
        if source.is_none() {
            document.locate_secrets(&mut rules);
        }

        let mut place = first_place(pipeline, &table.topic, RowKey::new(&row.key).after(&rules.clean)?);
        let copies =
            pipeline.steps().into_iter().filter(|step| copies_capture(pipeline, step, &capture.name));
        place.readers.extend(copies);

        let mut scope = Self::new(pipeline, &row.table, &capture.from, place)?;
        scope.obstacle = scope.obstacle.or_else(|| source_obstacle(pipeline, source?));
        scope.state_topic = Some(stream.state_topic());
        scope.held_topic = Some(stream.held_topic());
        scope.capture = Some(capture);
        Ok(Some(scope))
    }

    fn new(pipeline: &'a Pipeline, table: &str, database: &str, first: Place<'a>) -> cli::Result<Self> {
        let copy = copy_name(&first.topic);
        let mut scope = Self {
            table: table.to_owned(),
            capture: None,
            state_topic: None,
            held_topic: None,
            places: Vec::new(),
            lookups: Vec::new(),
            obstacle: None,
        };

        let mut pending = vec![first];
        for query in &pipeline.queries {
            let mut lookups = query.lookups.values();
            let looks_up_table = lookups.any(|it| {
                let is_in_database = it.database.as_deref() == Some(database) && it.table == table;
                let is_in_lake = it.lake.is_some() && it.table == copy;
                is_in_database || is_in_lake
            });
            if !looks_up_table {
                continue;
            }

            if pipeline.graph().reads_tables(query) {
                pending.push(Place {
                    query: Some(query),
                    depth: 1,
                    ..first_place(pipeline, &query.to, None)
                });
            } else {
                scope.lookups.extend(pipeline.step(&query.name));
            }
        }

        // A topic that several paths reach keeps its greatest depth, so that it is sorted after all its inputs.
        while let Some(place) = pending.pop() {
            if scope.places.iter().any(|known| known.topic == place.topic && known.depth >= place.depth) {
                continue;
            }
            pending.extend(scope.places_after(pipeline, &place)?);
            scope.places.retain(|known| known.topic != place.topic);
            scope.places.push(place);
        }

        scope.places.sort_by_key(|place| place.depth);
        Ok(scope)
    }

    /// Returns the topics to which the readers of a place write, and notes a reader that would count rows again.
    fn places_after(&mut self, pipeline: &'a Pipeline, place: &Place<'a>) -> cli::Result<Vec<Place<'a>>> {
        let graph = pipeline.graph();
        let depth = place.depth + 1;
        let mut places = Vec::new();
        for reader in &place.readers {
            match reader.kind {
                StepKind::Transform(transform) => {
                    if graph.writers(&transform.to).len() > 1 {
                        self.obstacle =
                            Some(format!("several steps write {}; give each its own topic", transform.to));
                    }
                    let key =
                        place.key.as_ref().map(|key| key.after(&transform.clean)).transpose()?.flatten();
                    places.push(Place { depth, ..first_place(pipeline, &transform.to, key) });
                }
                StepKind::Query(query)
                    if query
                        .from
                        .values()
                        .all(|input| input.topic != place.topic || graph.is_table(input)) =>
                {
                    places.push(Place {
                        query: Some(query),
                        depth,
                        ..first_place(pipeline, &query.to, None)
                    });
                }
                StepKind::Query(_) | StepKind::Windows(_) => {
                    self.obstacle = Some(format!(
                        "{} would count the rows of a new snapshot again; give it a source of its own, without private columns",
                        reader.name
                    ));
                }
                _ => {}
            }
        }

        Ok(places)
    }

    /// Returns the topics whose earlier messages are deleted, and those that compaction cleans.
    pub(super) fn all_topics(&self) -> (Vec<String>, Vec<String>) {
        // A snapshot rejects the bad rows again.
        let places =
            self.places.iter().flat_map(|place| [place.topic.clone(), Pipeline::reject_topic(&place.topic)]);
        (places.chain(self.held_topic.clone()).collect(), Vec::from_iter(self.state_topic.clone()))
    }
}

/// Whether a step is a sink that gets all tables of a capture, itself or through its lake.
fn copies_capture(pipeline: &Pipeline, step: &Step, capture: &str) -> bool {
    let StepKind::Sink(sink) = step.kind else { return false };
    let lake =
        if let pipeline::Sink::Warehouse(warehouse) = sink { pipeline.lake(&warehouse.from) } else { None };
    sink.capture().or(lake.and_then(|lake| lake.capture.as_deref())) == Some(capture)
}
