//! The tasks that store rows: lakes, warehouses, key-value stores, and dbt's models.

use pipeline::{Lake, Sink, Warehouse};

use super::{Cadence, DBT_ID, MINUTE, Planner, Step, argv, new_step, shell_line};

/// The length limit of a task ID. Airflow allows 250 bytes, but IDs are also used in file names, with an
/// extension.
const MAX_ID_BYTES: usize = 200;

impl Planner<'_> {
    /// Returns the task of a sink. A key-value store has one for each topic.
    pub(super) fn sink_steps(&self, sink: &Sink) -> Vec<Step> {
        if let Some(capture) = sink.capture() {
            return vec![self.copy_step(sink, capture)];
        }

        match sink {
            Sink::Lake(lake) => vec![self.lake_step(sink, lake)],
            Sink::Warehouse(warehouse) => vec![self.warehouse_step(sink, warehouse)],
            Sink::Nosql(nosql) => nosql.from.iter().map(|topic| self.key_value_step(sink, topic)).collect(),
        }
    }

    /// Returns the task of a sink that copies the tables of a capture.
    fn copy_step(&self, sink: &Sink, capture: &str) -> Step {
        let name = sink.name();
        let words =
            if matches!(sink, Sink::Lake(_)) { "lake-sink --in topics" } else { "warehouse-load apply" };
        let mut command = self.step_command(words, name);
        command.extend(self.in_dag(argv("--until end", [])));

        new_step(name, name, command, vec![capture.to_owned()])
    }

    fn lake_step(&self, sink: &Sink, lake: &Lake) -> Step {
        let name = sink.name();
        let mut command = self.step_command("lake-sink", name);
        command.extend(argv("--in topics --group", [&self.pipeline.sink_group(sink)]));
        command.extend(self.in_dag(argv("--until end", [])));

        // A database that is down holds back only its own topics.
        let upstream = self.writers(&lake.from);
        let outlasts_failures = upstream.len() > 1;
        Step { outlasts_failures, ..new_step(name, name, command, upstream) }
    }

    /// A warehouse reads the results of queries from their topics, and all other rows from its lake.
    fn warehouse_step(&self, sink: &Sink, warehouse: &Warehouse) -> Step {
        let name = sink.name();
        let mut command = self.step_command("warehouse-load apply", name);
        let result_topics: Vec<_> = self.pipeline.copied_results(sink).into_iter().cloned().collect();
        if result_topics.is_empty() {
            let step = new_step(name, name, command, vec![warehouse.from.clone()]);
            return Step { cadence: Cadence::Every(MINUTE), ..step };
        }

        command.extend(self.in_dag(argv("--until end", [])));

        let mut upstream = self.writers(&result_topics);
        let reads_lake = self.pipeline.warehouse_topics(warehouse).len() > result_topics.len();
        if reads_lake {
            upstream.push(warehouse.from.clone());
        }

        let outlasts_failures = upstream.len() > 1;
        Step { outlasts_failures, ..new_step(name, name, command, upstream) }
    }

    /// kafka-relay runs nosql-put through `--into` and saves its position, so that a retry repeats the rows that
    /// the store has not acknowledged.
    fn key_value_step(&self, sink: &Sink, topic: &str) -> Step {
        let name = sink.name();
        let id =
            if sink.topics().len() == 1 { name.to_owned() } else { shorten_id(format!("{name}.{topic}")) };

        let mut command = self.command("kafka-relay");
        if self.is_continuous {
            command.extend(argv("--group", [&self.pipeline.sink_group(sink)]));
        } else {
            command.extend(argv("--until end --progress-group", [&self.pipeline.progress_group(sink)]));
        }
        command.extend(argv("--from", [&format!("topic:{topic}")]));
        command.extend(argv("--state", [&self.state_file(&id, "state")]));

        let consumer = self.step_command("nosql-put --messages", name);
        command.extend(argv("--into", [&shell_line(&consumer)]));

        let upstream = self.writers(&[topic.to_owned()]);
        Step { has_state: !self.is_continuous, ..new_step(&id, name, command, upstream) }
    }

    pub(super) fn dbt_step(&self) -> Option<Step> {
        self.pipeline.dbt.as_ref()?;

        let mut command = self.command("warehouse-load dbt-build");
        if self.is_continuous {
            // The health check reports a failed model. A restart would only build it sooner.
            let accepts_status_1 = argv("sh -c", [r#""$0" "$@" || [ $? = 1 ]"#]);
            command = [accepts_status_1, command].concat();
        }

        let warehouses = self.pipeline.dbt_warehouses();
        let upstream = warehouses.iter().map(|warehouse| warehouse.name.clone()).collect();
        let step = new_step(DBT_ID, "", command, upstream);
        Some(Step { cadence: Cadence::Every(self.pipeline.dbt_interval()), ..step })
    }
}

/// Truncates an ID that is too long, and appends a hash to keep it unique.
fn shorten_id(id: String) -> String {
    if id.len() <= MAX_ID_BYTES {
        return id;
    }
    let hash = &files::sha256_hex(id.as_bytes())[..16];
    format!("{}.{hash}", &id[..MAX_ID_BYTES - 1 - hash.len()])
}
