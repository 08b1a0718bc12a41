//! Turns one topic's rows and change records into changes of its table.

use std::collections::BTreeMap;

use lake::iceberg::{RowChange, TableWriter};
use lake::{InvalidRow, SourceTypes};
use message::change::{Decoder, Event, Op, is_change};

use super::log_order::{LogOrder, OutOfOrder};
use super::truncates::{self, LastTruncate};
use crate::row::Row;

/// What became of a row.
pub(super) enum Outcome {
    Written,
    /// A delete. Debezium's next record may need the deleted row, so no commit should follow.
    Deleted,
    Invalid(InvalidRow),
    /// A change record that no `--reject` may pass over, since the table would then differ from its source.
    Refused {
        reason: String,
        hint: &'static str,
    },
}

/// The settings of a run that decide how rows are written.
#[derive(Clone, Copy)]
pub(super) struct RowPolicy<'a> {
    pub(super) source_types: &'a SourceTypes,
    pub(super) may_widen: bool,
    pub(super) keeps_changes: bool,
    /// Whether inputs are the partitions of a Kafka topic, and how many are known.
    pub(super) partition_count: Option<usize>,
    /// Whether the lines are a batch of `--into`, which never repeats the changes of an earlier run.
    pub(super) is_batch: bool,
}

/// The writer of a topic's table.
pub(super) struct TopicWriter {
    pub(super) table: TableWriter,
    pub(super) has_key: bool,
    decoder: Decoder,
    last_truncate: LastTruncate,
    /// The order of the changes, if the input is lines.
    log_order: Option<LogOrder>,
}

fn invalid(reason: impl Into<String>) -> Outcome {
    Outcome::Invalid(InvalidRow { field: None, reason: reason.into() })
}

impl TopicWriter {
    pub(super) fn new(table: TableWriter) -> Self {
        let properties: &BTreeMap<_, _> = &table.table().metadata().properties;
        let last_truncate = LastTruncate::parse(properties.get(truncates::PROPERTY));
        let has_key = table.key().next().is_some();
        Self { table, has_key, decoder: Decoder::default(), last_truncate, log_order: None }
    }

    #[inline]
    pub(super) fn write(
        &mut self,
        partition: &str,
        row: &Row,
        policy: RowPolicy,
    ) -> lake::iceberg::Result<Outcome> {
        if !policy.keeps_changes && (row.value.is_empty() || is_change(row.value)) {
            if self.has_key {
                return self.write_change(partition, row, policy);
            }
            if !row.value.is_empty() {
                return Ok(needs_key());
            }
        }
        if row.value.is_empty() {
            return Ok(invalid("no value"));
        }
        match self.table.push(row.value)? {
            Ok(()) => Ok(Outcome::Written),
            Err(error) => self.retry_wider(row.value, error, policy, |table| table.push(row.value)),
        }
    }

    /// Widens the table for a row that does not fit, and writes it again.
    #[cold]
    fn retry_wider(
        &mut self,
        row: &[u8],
        mut error: InvalidRow,
        policy: RowPolicy,
        write: impl Fn(&mut TableWriter) -> lake::iceberg::Result<Result<(), InvalidRow>>,
    ) -> lake::iceberg::Result<Outcome> {
        let source_types = with_record_types(policy.source_types, &self.decoder);
        if policy.may_widen {
            match self.table.widen_for(row, &source_types)? {
                Ok(true) => {
                    return Ok(write(&mut self.table)?.map_or_else(Outcome::Invalid, |()| Outcome::Written));
                }
                Ok(false) => {}
                Err(reason) => error.reason = format!("{}; {reason}", error.reason),
            }
        }
        Ok(Outcome::Invalid(error))
    }

    fn write_change(
        &mut self,
        partition: &str,
        row: &Row,
        policy: RowPolicy,
    ) -> lake::iceberg::Result<Outcome> {
        let line = row.origin.bytes();
        let event = match self.decoder.decode(&line) {
            Ok(Some(event)) => event,
            Ok(None) => return Ok(invalid("no value")),
            Err(error) => return Ok(invalid(error.to_string())),
        };
        let is_native = || message::change::read(row.value).is_some_and(|change| change.is_native);
        if policy.partition_count.is_none() && is_native() {
            match self.observe_order(partition, &event, policy) {
                Ok(true) => {}
                Ok(false) => return Ok(Outcome::Written),
                Err(OutOfOrder) => return Ok(out_of_order()),
            }
        }
        let change = match event {
            Event::Row(change) => change,
            Event::Ignored => return Ok(Outcome::Deleted),
            Event::Tombstone { key } => return Ok(self.delete_by_message_key(&key)),
            Event::Truncate(truncate) => {
                return Ok(self.truncate(partition, &truncate, is_native(), policy));
            }
        };
        if policy.partition_count.is_some_and(|count| count > 1) && has_null_key(&line) {
            return Ok(Outcome::Refused {
                reason: "this change has no message key, so those of its row may be in several partitions, in any order"
                    .to_owned(),
                hint: "capture the table again, into a topic with one partition or by kafka-relay --key COLUMNS",
            });
        }
        if policy.partition_count.is_some() && self.last_truncate.supersedes(partition, &change.position) {
            return Ok(Outcome::Written);
        }
        let old_row = change.before.as_deref().map(str::as_bytes);
        let Some(new_row) = change.after.as_deref().map(str::as_bytes) else {
            return Ok(self.delete(old_row.unwrap_or_default()));
        };
        let upsert = RowChange::Upsert {
            row: new_row,
            old_row,
            unchanged: &change.unchanged,
            is_update: change.op == Op::Update,
        };
        match self.table.apply(upsert) {
            Ok(()) => Ok(Outcome::Written),
            Err(error) => self.retry_wider(new_row, error, policy, |table| Ok(table.apply(upsert))),
        }
    }

    /// Checks the place of a line's event in the source's log. Returns whether the event has to be applied.
    fn observe_order(&mut self, input: &str, event: &Event, policy: RowPolicy) -> Result<bool, OutOfOrder> {
        let (name, properties) = (LogOrder::property_name(input), &self.table.table().metadata().properties);
        let order = self
            .log_order
            .get_or_insert_with(|| LogOrder::parse(properties.get(&name).filter(|_| policy.is_batch)));
        let should_apply = match event {
            Event::Row(change) => order.observe_row(&change.position, change.is_snapshot).map(|()| true)?,
            Event::Truncate(truncate) if !truncate.is_partition => {
                order.observe_truncate(&truncate.position)?
            }
            _ => true,
        };
        if policy.is_batch {
            self.table.set_property(&name, order.to_property());
        }
        Ok(should_apply)
    }

    fn delete(&mut self, row: &[u8]) -> Outcome {
        self.table.apply(RowChange::Delete(row)).map_or_else(Outcome::Invalid, |()| Outcome::Deleted)
    }

    /// Deletes the row of a tombstone, whose key is an object of the key columns, or the value of the only one.
    fn delete_by_message_key(&mut self, key: &str) -> Outcome {
        let names: Vec<_> = self.table.key().map(serde_json::Value::from).collect();
        let ([name], false) = (&names[..], key.starts_with('{')) else { return self.delete(key.as_bytes()) };
        match self.delete(format!("{{{name}:{}}}", serde_json::Value::from(key)).as_bytes()) {
            Outcome::Invalid(_) => self.delete(format!("{{{name}:{key}}}").as_bytes()),
            outcome => outcome,
        }
    }

    fn truncate(
        &mut self,
        partition: &str,
        truncate: &message::change::Truncate,
        is_native: bool,
        policy: RowPolicy,
    ) -> Outcome {
        let refuse =
            |reason| Outcome::Refused { reason, hint: "capture the table again, into another topic" };
        if truncate.is_partition {
            return refuse(format!(
                "the partition {} was truncated, and the record does not name its rows",
                truncate.table
            ));
        }
        if let Some(partition_count) = policy.partition_count {
            if partition_count > 1 && !is_native {
                return refuse(
                    "Debezium's truncate is in only one of several partitions, so its order is unknown"
                        .to_owned(),
                );
            }
            let is_new = self.last_truncate.observe(partition, &truncate.position);
            self.table.set_property(truncates::PROPERTY, self.last_truncate.to_property());
            if !is_new {
                return Outcome::Written;
            }
        }
        self.table.apply(RowChange::Truncate).map_or_else(Outcome::Invalid, |()| Outcome::Written)
    }
}

fn has_null_key(message: &[u8]) -> bool {
    let mut is_null = false;
    // Cannot fail: the message was decoded before.
    let _ = ndjson::for_each_field(message, |name, value| {
        is_null |= value == ndjson::Value::Null && name.as_plain_str() == Some("key");
    });
    is_null
}

fn out_of_order() -> Outcome {
    Outcome::Refused {
        reason: "this change is older than the one before it, as in lines from several partitions".to_owned(),
        hint: "read the topic with --in topic:NAME, or with --messages from kafka-relay without --raw",
    }
}

pub(super) fn needs_key() -> Outcome {
    Outcome::Refused {
        reason: "this is a change record, but the table has no key".to_owned(),
        hint: "--key COLUMNS applies changes; --keep-changes stores them as rows",
    }
}

/// Adds the column types of the last change record's schema.
pub(super) fn with_record_types(source_types: &SourceTypes, decoder: &Decoder) -> SourceTypes {
    let mut types = source_types.clone();
    decoder.column_types().iter().for_each(|(column, type_name)| types.declare(column, type_name));
    types
}
