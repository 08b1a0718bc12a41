//! Finds steps that read a topic of change records, and cannot apply them.

use crate::clean::Rule;
use crate::expressions::{Aggregate, PartitionSource};
use crate::graph::{TopicKind, TopicOrigin};
use crate::model::{Engine, LoadMode, Pipeline, Sink, TableFormat, Windows};
use crate::query::Query;
use crate::warnings::Warning;

/// The fields of a `row_change` record.
const ROW_CHANGE_FIELDS: [&str; 6] = ["record", "op", "before", "after", "unchanged", "src"];

const EXTRACT_ROWS_HINT: &str =
    "use mode: incremental, or extract the rows and ignore deletes: clean: [{jq: \".after // empty\"}]";

impl Pipeline {
    /// Returns a warning for each step that reads columns from a source's change records without applying the
    /// changes, and for each sink that applies them from a topic that does not keep those of a row in order.
    pub fn change_conflicts(&self) -> Vec<Warning> {
        let windows = self.windows.iter().filter_map(|step| self.window_conflict(step));
        let queries = self.queries.iter().filter_map(|query| self.query_conflict(query));
        windows.chain(queries).chain(self.sinks.iter().filter_map(|sink| self.sink_conflict(sink))).collect()
    }

    /// Returns the first step that writes change records to one of these topics.
    fn change_source(&self, topics: &[String]) -> Option<TopicOrigin<'_>> {
        topics
            .iter()
            .filter_map(|topic| self.topic_origin(topic))
            .find(|origin| origin.kind == TopicKind::Changes)
    }

    /// Only the messages of a capture tell which row they change, and when a snapshot is whole.
    fn query_conflict(&self, query: &Query) -> Option<Warning> {
        let mut inputs = query
            .from
            .values()
            .filter(|input| !input.reads_change_records() && !self.is_captured(&input.topic));
        let origin = inputs.find_map(|input| self.change_source(std::slice::from_ref(&input.topic)))?;
        Some(Warning {
            path: origin.path,
            message: format!(
                "{} reads columns, but {} writes change records, which have them inside the row",
                query.name, origin.step
            ),
            hint: "a query applies changes if it reads the topic of a capture, whose `rules` can clean them"
                .to_owned(),
            steps: vec![query.name.clone()],
        })
    }

    fn window_conflict(&self, step: &Windows) -> Option<Warning> {
        let origin = self.change_source(&step.from)?;
        let field = step.input_fields().into_iter().find(|field| !is_row_change_field(field))?;
        let problem = match step.engine {
            Engine::Spark => "which have it inside the row",
            Engine::Native if step.skip_changes => return None,
            Engine::Native => "and their first update or delete will end the step",
        };
        Some(Warning {
            path: origin.path,
            message: format!(
                "{} reads {field}, but {} writes change records, {problem}",
                step.name, origin.step
            ),
            hint: if self.capture(origin.step).is_some() { "use a query" } else { EXTRACT_ROWS_HINT }
                .to_owned(),
            steps: vec![step.name.clone()],
        })
    }

    fn sink_conflict(&self, sink: &Sink) -> Option<Warning> {
        let lake = match sink {
            Sink::Lake(lake) if lake.format == TableFormat::Iceberg && !lake.key.is_empty() => {
                return self.order_conflict(&lake.name, &lake.from);
            }
            Sink::Lake(lake) => lake,
            Sink::Nosql(nosql) if is_row_change_field(&nosql.pk) => return None,
            Sink::Nosql(nosql) => return self.order_conflict(&nosql.name, &nosql.from),
            Sink::Warehouse(warehouse) => {
                let lake = self.sinks.iter().find(|sink| sink.name() == warehouse.from)?;
                let topic = warehouse.topic.as_ref().or(lake.topics().first())?;
                let conflict = self.order_conflict(&warehouse.name, std::slice::from_ref(topic));
                return conflict.filter(|_| warehouse.mode == LoadMode::Merge);
            }
        };
        let origin = self.change_source(&lake.from)?;
        let mut fields = lake.partition.iter().filter_map(|partition| match &partition.source {
            PartitionSource::Topic => None,
            PartitionSource::Field(field) | PartitionSource::Day(field) | PartitionSource::Hour(field) => {
                Some(field)
            }
        });
        let field = fields.find(|field| !is_row_change_field(field))?;
        Some(Warning {
            path: origin.path,
            message: format!(
                "{} reads {field}, but {} writes change records, which have it inside the row",
                lake.name, origin.step
            ),
            hint: format!("apply the changes with format: iceberg and a key; or {EXTRACT_ROWS_HINT}"),
            steps: vec![lake.name.clone()],
        })
    }

    /// An update that omits a long value takes it from the target, which must have all earlier changes of the row.
    fn order_conflict(&self, name: &str, topics: &[String]) -> Option<Warning> {
        let is_unordered = |topic: &&String| {
            self.topics.get(*topic).is_some_and(|settings| settings.partitions > 1 && settings.key.is_empty())
                && self.change_source(std::slice::from_ref(topic)).is_some()
        };
        let topic = topics.iter().find(is_unordered)?;
        Some(Warning {
            path: format!("topics.{topic}.key"),
            message: format!(
                "{name} applies change records, but those of one row may be in different partitions"
            ),
            hint: "give the topic the key of the table, or one partition".to_owned(),
            steps: vec![name.to_owned()],
        })
    }
}

fn is_row_change_field(path: &str) -> bool {
    ndjson::path_segments(path)
        .is_ok_and(|names| names.first().is_some_and(|name| ROW_CHANGE_FIELDS.contains(&name.as_str())))
}

/// Whether a cleaning rule may move the columns of `row_change` records to the top level.
pub(crate) fn unnests_changes(rules: &[Rule]) -> bool {
    rules.iter().any(|rule| match rule {
        Rule::Jq(text) => text.contains("after"),
        Rule::Rename(_) | Rule::Copy(_) | Rule::Format(_) => {
            rule.fields().iter().any(|field| ROW_CHANGE_FIELDS.contains(&field.top_level_name()))
        }
        _ => false,
    })
}

impl Windows {
    /// Returns the fields that the step reads from its input topics, without those of the joined topic.
    fn input_fields(&self) -> Vec<&String> {
        let aggregated_fields = self.aggregates.values().filter_map(|aggregate| match aggregate {
            Aggregate::Count => None,
            Aggregate::Field(_, field) | Aggregate::Quantile { field, .. } => Some(field),
        });
        let is_not_joined = |field: &&String| {
            self.join.as_ref().is_none_or(|join| !field.trim_start_matches('/').starts_with(&join.topic))
        };
        std::iter::once(&self.time.field)
            .chain(self.by.iter().chain(aggregated_fields).filter(is_not_joined))
            .collect()
    }
}

#[cfg(test)]
mod tests {
    fn conflicts(source: &str, time: &str, by: &str) -> Vec<String> {
        let pipeline_yaml = format!(
            "version: 1\nname: p\ndatabases: {{d: {{url: \"postgres://a@d/d\"}}}}\ntopics: {{V: {{}}, P: {{}}}}\n\
             sources: [{{name: s, from: d, table: t, to: V, {source}}}]\n\
             windows: [{{name: w, from: [V], to: P, time: {{field: {time}, watermark: 1m}}, by: [{by}],\n\
             \x20 window: {{tumbling: 1m}}, aggregates: {{n: count}}}}]\n"
        );
        let pipeline = crate::parse(&pipeline_yaml).unwrap_or_else(|problems| panic!("{problems:?}"));
        pipeline.change_conflicts().into_iter().map(|warning| warning.message).collect()
    }

    #[test]
    fn a_column_at_the_top_of_a_change_record_is_a_conflict() {
        assert!(conflicts("mode: cdc", "at", "op")[0].starts_with("w reads at, but s writes change records"));
        assert!(conflicts("mode: cdc", "src.ts", "city")[0].starts_with("w reads city"));
        assert!(conflicts("mode: cdc", "src.ts", "after.city").is_empty());
        assert!(conflicts("mode: cdc, clean: [{jq: '.after // empty'}]", "at", "city").is_empty());
        assert!(conflicts("mode: snapshot", "at", "city").is_empty());
    }

    #[test]
    fn sinks_that_apply_changes_need_only_the_order_of_each_row() {
        let paths = |topic: &str, sink: &str| {
            let pipeline_yaml = format!(
                "version: 1\nname: p\ndatabases: {{d: {{url: \"postgres://a@d/d\"}}}}\ntopics: {{V: {{{topic}}}}}\n\
                 sources: [{{name: s, from: d, table: t, to: V, mode: cdc}}]\nsinks: [{{name: k, from: [V], {sink}}}]\n"
            );
            let pipeline = crate::parse(&pipeline_yaml).unwrap_or_else(|problems| panic!("{problems:?}"));
            pipeline.change_conflicts().into_iter().map(|warning| warning.path).collect::<Vec<_>>()
        };
        let lake = "kind: lake, url: \"s3://bucket/p\", partition: [city]";
        assert_eq!(paths("partitions: 1", lake), ["sources[0].mode"]);
        for sink in
            [&*format!("{lake}, format: iceberg, key: [id]"), "kind: nosql, store: redis, table: t, pk: id"]
        {
            assert!(paths("partitions: 3, key: [id]", sink).is_empty(), "{sink}");
            assert_eq!(paths("partitions: 3", sink), ["topics.V.key"], "{sink}");
        }
    }
}
