//! Changes to table metadata.

use std::collections::{BTreeMap, HashSet};

use serde::Serialize;
use serde_json::{Value, json};

use crate::iceberg_spec::{MAIN_BRANCH, PartitionSpec, Schema, Snapshot, SnapshotRef, TableMetadata};

/// A change to table metadata. Its JSON is that of the REST catalog's `TableUpdate`.
#[derive(Clone, Debug, Serialize)]
#[serde(tag = "action", rename_all = "kebab-case", rename_all_fields = "kebab-case")]
#[expect(missing_docs, reason = "the REST specification defines the variants and their fields")]
pub enum Update {
    AddSchema {
        schema: Schema,
        last_column_id: i32,
    },
    SetCurrentSchema {
        schema_id: i32,
    },
    AddSpec {
        spec: PartitionSpec,
    },
    SetDefaultSpec {
        spec_id: i32,
    },
    AddSnapshot {
        snapshot: Snapshot,
    },
    SetSnapshotRef {
        ref_name: String,
        #[serde(flatten)]
        reference: SnapshotRef,
    },
    RemoveSnapshotRef {
        ref_name: String,
    },
    RemoveSnapshots {
        snapshot_ids: Vec<i64>,
    },
    SetProperties {
        updates: BTreeMap<String, String>,
    },
    RemoveProperties {
        removals: Vec<String>,
    },
}

impl TableMetadata {
    /// Returns the updates that make a snapshot the current one. The branch keeps its retention settings.
    pub fn updates_for_snapshot(&self, snapshot: Snapshot) -> [Update; 2] {
        let main = self.refs.get(MAIN_BRANCH).cloned().unwrap_or_default();
        let reference = SnapshotRef { snapshot_id: snapshot.snapshot_id, kind: "branch".to_owned(), ..main };
        [
            Update::AddSnapshot { snapshot },
            Update::SetSnapshotRef { ref_name: MAIN_BRANCH.to_owned(), reference },
        ]
    }

    /// Returns the REST catalog's requirements that the table is still in this state, as far as a writer
    /// depends on it.
    pub fn requirements(&self) -> Value {
        json!([
            {"type": "assert-table-uuid", "uuid": self.table_uuid},
            {"type": "assert-ref-snapshot-id", "ref": MAIN_BRANCH, "snapshot-id": self.current_snapshot_id},
            {"type": "assert-current-schema-id", "current-schema-id": self.current_schema_id},
            {"type": "assert-last-assigned-field-id", "last-assigned-field-id": self.last_column_id},
            {"type": "assert-default-spec-id", "default-spec-id": self.default_spec_id},
            {"type": "assert-last-assigned-partition-id", "last-assigned-partition-id": self.last_partition_id},
        ])
    }

    /// Returns the next version of the metadata. `own_location` is the URI of this version's file.
    #[must_use]
    pub fn updated(&self, updates: &[Update], own_location: &str, now_ms: i64) -> Self {
        let mut next = self.clone();
        next.last_updated_ms = now_ms.max(self.last_updated_ms);
        for update in updates.iter().cloned() {
            next.apply(update);
        }
        next.metadata_log.push(json!({"timestamp-ms": self.last_updated_ms, "metadata-file": own_location}));
        let log_length = self.properties.get("write.metadata.previous-versions-max");
        let log_length = log_length.and_then(|length| length.parse().ok()).unwrap_or(100_usize).max(1);
        next.metadata_log.drain(..next.metadata_log.len().saturating_sub(log_length));
        next
    }

    fn apply(&mut self, update: Update) {
        match update {
            Update::AddSchema { schema, last_column_id } => {
                self.last_column_id = self.last_column_id.max(last_column_id);
                self.schemas.push(schema);
            }
            Update::SetCurrentSchema { schema_id } => self.current_schema_id = schema_id,
            Update::AddSpec { spec } => {
                let field_ids = spec.fields.iter().map(|field| field.field_id);
                self.last_partition_id = field_ids.fold(self.last_partition_id, i32::max);
                self.partition_specs.push(spec);
            }
            Update::SetDefaultSpec { spec_id } => self.default_spec_id = spec_id,
            Update::AddSnapshot { snapshot } => {
                self.last_sequence_number = snapshot.sequence_number;
                self.last_updated_ms = self.last_updated_ms.max(snapshot.timestamp_ms);
                self.snapshots.push(snapshot);
            }
            Update::SetSnapshotRef { ref_name, reference } => {
                if ref_name == MAIN_BRANCH {
                    self.current_snapshot_id = Some(reference.snapshot_id);
                    let entry =
                        json!({"timestamp-ms": self.last_updated_ms, "snapshot-id": reference.snapshot_id});
                    self.snapshot_log.push(entry);
                }
                self.refs.insert(ref_name, reference);
            }
            Update::RemoveSnapshotRef { ref_name } => drop(self.refs.remove(&ref_name)),
            Update::RemoveSnapshots { snapshot_ids } => {
                self.remove_snapshots(&snapshot_ids.into_iter().collect());
            }
            Update::SetProperties { updates } => self.properties.extend(updates),
            Update::RemoveProperties { removals } => self.properties.retain(|key, _| !removals.contains(key)),
        }
    }

    fn remove_snapshots(&mut self, snapshot_ids: &HashSet<i64>) {
        let is_removed =
            |entry: &Value| entry["snapshot-id"].as_i64().is_some_and(|id| snapshot_ids.contains(&id));
        self.snapshots.retain(|snapshot| !snapshot_ids.contains(&snapshot.snapshot_id));

        // A log with a gap would answer a query for a point in time with the wrong snapshot.
        if let Some(last_removed) = self.snapshot_log.iter().rposition(is_removed) {
            self.snapshot_log.drain(..=last_removed);
        }
        for key in ["statistics", "partition-statistics"] {
            if let Some(Value::Array(files)) = self.other.get_mut(key) {
                files.retain(|file| !is_removed(file));
            }
        }
    }
}
