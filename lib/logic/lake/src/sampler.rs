//! Infers a schema from a sample of rows.

use pipeline::{Partition, PartitionSource};

use crate::field_stats::FieldStats;
use crate::schema::{Column, MAX_COLUMNS, Schema};
use crate::source_types::SourceTypes;

/// Infers a schema from a sample of rows.
#[derive(Debug, Default)]
pub struct SchemaSampler {
    columns: Vec<(String, FieldStats)>,
    source_types: SourceTypes,
    /// The fields of `day` and `hour` levels.
    time_fields: Vec<String>,
}

impl SchemaSampler {
    /// Creates a sampler that prefers the source's types to inferred ones.
    pub fn with_source_types(source_types: SourceTypes) -> Self {
        Self { source_types, ..Self::default() }
    }

    /// Makes the fields of `day` and `hour` levels times, even if some of their values do not fit.
    #[must_use]
    pub fn partitioned_by(self, partitioning: &[Partition]) -> Self {
        let time_field = |level: &Partition| match &level.source {
            PartitionSource::Day(field) | PartitionSource::Hour(field) => Some(field.clone()),
            PartitionSource::Topic | PartitionSource::Field(_) => None,
        };
        Self { time_fields: partitioning.iter().filter_map(time_field).collect(), ..self }
    }

    /// Adds a row to the sample.
    ///
    /// # Errors
    /// Fails, and ignores the row, if it is not a single JSON object.
    pub fn add_row(&mut self, line: &[u8]) -> Result<(), ndjson::ScanError> {
        ndjson::for_each_field(line, |_, _| ())?;
        let mut expected_index = 0;
        ndjson::for_each_field(line, |name, value| {
            // The schema already has too many columns, so further fields need not be tracked.
            if self.columns.len() > MAX_COLUMNS {
                return;
            }

            let name = name.decode();
            let index = match self.columns.get(expected_index) {
                Some((column_name, _)) if *column_name == name => Some(expected_index),
                _ => self.columns.iter().position(|(column_name, _)| *column_name == name),
            };
            let index = index.unwrap_or_else(|| {
                let stats = FieldStats::new(self.source_types.get(&name));
                self.columns.push((name.into_owned(), stats));
                self.columns.len() - 1
            });
            expected_index = index + 1;
            self.columns[index].1.observe(&value);
        })
    }

    /// Returns whether no sampled row had a field.
    pub fn is_empty(&self) -> bool {
        self.columns.is_empty()
    }

    /// Returns a schema that holds all sampled rows.
    ///
    /// # Errors
    /// Fails if the fields do not form a valid schema.
    pub fn schema(&self) -> Result<Schema, String> {
        let mut columns = Vec::new();
        for (name, stats) in &self.columns {
            let data_type =
                if self.time_fields.contains(name) { stats.time_column_type() } else { stats.column_type() };
            columns.push(Column { name: name.clone(), data_type });
        }
        Schema::new(columns)
    }

    /// Returns [`SchemaSampler::schema`], in which the columns that were always null count as empty.
    ///
    /// # Errors
    /// Fails if the fields do not form a valid schema.
    pub fn provisional_schema(&self) -> Result<Schema, String> {
        let empty_columns = self.columns.iter().filter(|(_, stats)| stats.is_empty());
        let empty_names: Vec<_> = empty_columns.map(|(name, _)| name.clone()).collect();
        Ok(self.schema()?.with_empty_columns(&empty_names))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn infer(rows: &[&str]) -> String {
        let mut sampler = SchemaSampler::default();
        for row in rows {
            sampler.add_row(row.as_bytes()).unwrap();
        }
        serde_json::to_string(&sampler.schema().unwrap()).unwrap()
    }

    #[test]
    fn infers_column_types_from_a_sample() {
        assert_eq!(
            infer(&[r#"{"a":true,"b":1,"c":"x","d":"2026-01-01T00:00:00Z","e":"2026-01-31"}"#]),
            r#"{"a":"bool","b":"int","c":"string","d":"timestamp","e":"date"}"#
        );
        assert_eq!(infer(&[r#"{"a":1.25}"#, r#"{"a":100}"#]), r#"{"a":"decimal(18,2)"}"#);
        assert_eq!(infer(&[r#"{"a":123456789012345678901}"#]), r#"{"a":"decimal(38,0)"}"#);
        assert_eq!(infer(&[r#"{"a":1234567890123456789012345678901234567890}"#]), r#"{"a":"json"}"#);
        assert_eq!(infer(&[r#"{"a":1234.56789}"#]), r#"{"a":"decimal(38,12)"}"#);

        assert_eq!(infer(&[r#"{"a":1e5}"#, r#"{"a":0.1}"#]), r#"{"a":"double"}"#);
        assert_eq!(infer(&[r#"{"a":0.30000000000000004}"#]), r#"{"a":"double"}"#);
        assert_eq!(infer(&[r#"{"a":null}"#, r#"{"b":{}}"#]), r#"{"a":"json","b":"json"}"#);
        assert_eq!(infer(&[r#"{"a":null}"#, r#"{"a":1}"#]), r#"{"a":"int"}"#);
    }

    #[test]
    fn infers_text_or_json_for_mixed_values() {
        assert_eq!(infer(&[r#"{"a":"2026-01-01"}"#, r#"{"a":"x"}"#]), r#"{"a":"string"}"#);
        assert_eq!(infer(&[r#"{"a":"1"}"#, r#"{"a":1}"#]), r#"{"a":"json"}"#);
        assert_eq!(infer(&[r#"{"a":"2026-01-01T00:00:00.0000001"}"#]), r#"{"a":"string"}"#);
        assert_eq!(infer(&[r#"{"a":"2026-01-01 00:00:00"}"#]), r#"{"a":"timestamp"}"#);
    }

    #[test]
    fn stops_sampling_fields_at_the_column_limit() {
        let mut sampler = SchemaSampler::default();
        for row in 0..100 {
            let json_members: Vec<_> = (0..1000).map(|field| format!("\"{row}-{field}\":1")).collect();
            sampler.add_row(format!("{{{}}}", json_members.join(",")).as_bytes()).unwrap();
        }
        assert_eq!(sampler.columns.len(), MAX_COLUMNS + 1);
        assert!(sampler.schema().unwrap_err().contains("columns"));
    }
}
