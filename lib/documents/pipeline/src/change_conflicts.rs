//! Finds steps that expect plain rows but read a topic of change records.

use crate::clean::Rule;
use crate::expressions::{Aggregate, PartitionSource};
use crate::model::{Mode, Pipeline, Sink, Source, Windows};
use crate::warnings::Warning;

/// The fields of a `row_change` record.
const ROW_CHANGE_FIELDS: [&str; 6] = ["record", "op", "before", "after", "unchanged", "src"];

impl Pipeline {
    /// Returns a warning for each step that expects a column at the top level of a source's change records.
    pub fn change_conflicts(&self) -> Vec<Warning> {
        let windows = self.windows.iter().map(|step| (&*step.name, &step.from, step.input_fields()));
        let sinks = self.sinks.iter().filter_map(|sink| match sink {
            Sink::Lake(lake) => {
                let fields = lake.partition.iter().filter_map(|partition| match &partition.source {
                    PartitionSource::Topic => None,
                    PartitionSource::Field(field)
                    | PartitionSource::Day(field)
                    | PartitionSource::Hour(field) => Some(field),
                });
                Some((&*lake.name, &lake.from, fields.collect()))
            }
            Sink::Nosql(nosql) => {
                let fields = std::iter::once(&nosql.pk).chain(&nosql.sk).chain(&nosql.version_field);
                Some((&*nosql.name, &nosql.from, fields.collect()))
            }
            Sink::Warehouse(_) => None,
        });
        let conflict = |(name, topics, fields): (&str, &Vec<String>, Vec<&String>)| {
            let is_read_by_step =
                |(_, source): &(usize, &Source)| source.writes_changes() && topics.contains(&source.to);
            let (n, source) = self.sources.iter().enumerate().find(is_read_by_step)?;
            let field = fields.into_iter().find(|field| !is_row_change_field(field))?;
            Some(Warning {
                path: format!("sources[{n}].mode"),
                message: format!("{name} reads {field}, but {} writes change records, which have it inside the row", source.name),
                hint: "use mode: incremental, or extract the rows and ignore deletes: clean: [{jq: \".after // empty\"}]".to_owned(),
                steps: vec![name.to_owned()],
            })
        };
        windows.chain(sinks).filter_map(conflict).collect()
    }
}

fn is_row_change_field(path: &str) -> bool {
    ndjson::path_segments(path)
        .is_ok_and(|names| names.first().is_some_and(|name| ROW_CHANGE_FIELDS.contains(&name.as_str())))
}

impl Source {
    /// Whether the source writes `row_change` records, which nest the columns in `before` and `after`. False
    /// if a cleaning rule may move the columns to the top level.
    fn writes_changes(&self) -> bool {
        let may_unnest_columns = |rule: &Rule| match rule {
            Rule::Jq(text) => text.contains("after"),
            Rule::Rename(_) | Rule::Copy(_) | Rule::Format(_) => {
                rule.fields().iter().any(|field| ROW_CHANGE_FIELDS.contains(&field.top_level_name()))
            }
            _ => false,
        };
        self.mode == Mode::Cdc && !self.clean.iter().any(may_unnest_columns)
    }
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
}
