//! The table metadata file.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};

use crate::iceberg_spec::{Error, PartitionSpec, Result, Schema};

/// The branch that holds the current snapshot.
pub const MAIN_BRANCH: &str = "main";

/// The state of a table: its schemas, partition specs, properties and snapshots.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct TableMetadata {
    /// The version of the specification.
    pub format_version: u8,
    /// The identity of the table. A table that is dropped and created again has another.
    #[serde(default)]
    pub table_uuid: String,
    /// The URI of the table's directory.
    pub location: String,
    /// The sequence number of the latest snapshot of any branch.
    #[serde(default)]
    pub last_sequence_number: i64,
    /// The time of the last change, in milliseconds since 1970.
    pub last_updated_ms: i64,
    /// The highest field ID that was ever assigned.
    pub last_column_id: i32,
    pub(crate) schemas: Vec<Schema>,
    pub(crate) current_schema_id: i32,
    /// Every partition spec that a manifest may refer to.
    pub partition_specs: Vec<PartitionSpec>,
    pub(crate) default_spec_id: i32,
    /// The highest partition field ID that was ever assigned.
    #[serde(default)]
    pub last_partition_id: i32,
    /// The table's settings.
    #[serde(default)]
    pub properties: BTreeMap<String, String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) current_snapshot_id: Option<i64>,
    /// The snapshots that have not expired.
    #[serde(default)]
    pub snapshots: Vec<Snapshot>,
    #[serde(default)]
    pub(crate) refs: BTreeMap<String, SnapshotRef>,
    #[serde(default)]
    pub(crate) snapshot_log: Vec<Value>,
    #[serde(default)]
    pub(crate) metadata_log: Vec<Value>,
    #[serde(flatten)]
    pub(crate) other: Map<String, Value>,
}

/// The set of a table's files at one time.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct Snapshot {
    /// A random ID.
    pub snapshot_id: i64,
    /// The snapshot that this one changes; `None` for the first.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub parent_snapshot_id: Option<i64>,
    /// The position among the table's commits.
    #[serde(default)]
    pub sequence_number: i64,
    /// The time of the commit, in milliseconds since 1970.
    pub timestamp_ms: i64,
    /// The URI of the manifest list.
    pub manifest_list: String,
    /// The `operation`, and counts of files and rows.
    #[serde(default)]
    pub summary: BTreeMap<String, String>,
    /// The schema at the time of the commit.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub schema_id: Option<i32>,
    /// The remaining keys.
    #[serde(flatten)]
    pub other: Map<String, Value>,
}

/// A branch or a tag.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct SnapshotRef {
    pub(crate) snapshot_id: i64,
    #[serde(rename = "type")]
    pub(crate) kind: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) min_snapshots_to_keep: Option<usize>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) max_snapshot_age_ms: Option<i64>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) max_ref_age_ms: Option<i64>,
}

/// Derives the lists that are optional in version 1 from its only `schema` and `partition-spec`.
fn complete_version_1(json: &mut Value) {
    if json["schemas"].is_null() && json["schema"].is_object() {
        let schema_id = json["schema"]["schema-id"].as_i64().unwrap_or(0);
        json["schema"]["schema-id"] = schema_id.into();
        (json["schemas"], json["current-schema-id"]) = (json!([json["schema"]]), schema_id.into());
    }

    if json["partition-specs"].is_null() {
        let mut fields = json["partition-spec"].as_array().cloned().unwrap_or_default();
        for (field, id) in fields.iter_mut().filter_map(Value::as_object_mut).zip(1000..) {
            field.entry("field-id").or_insert(id.into());
        }
        (json["partition-specs"], json["default-spec-id"]) =
            (json!([{"spec-id": 0, "fields": fields}]), 0.into());
    }
}

impl TableMetadata {
    /// Creates the metadata of an empty, unsorted table of format version 2.
    pub fn new(
        table_uuid: String,
        location: String,
        schema: Schema,
        spec: PartitionSpec,
        now_ms: i64,
    ) -> Self {
        let sort_orders =
            [("sort-orders", json!([{"order-id": 0, "fields": []}])), ("default-sort-order-id", json!(0))];
        Self {
            format_version: 2,
            table_uuid,
            location,
            last_updated_ms: now_ms,
            last_column_id: schema.highest_field_id(),
            current_schema_id: schema.schema_id,
            schemas: vec![schema],
            last_partition_id: spec.fields.iter().map(|field| field.field_id).max().unwrap_or(999),
            default_spec_id: spec.spec_id,
            partition_specs: vec![spec],
            other: sort_orders.into_iter().map(|(key, value)| (key.to_owned(), value)).collect(),
            ..Self::default()
        }
    }

    /// Parses and validates metadata.
    ///
    /// # Errors
    /// Fails if the format version is above 3, or the current schema, spec or snapshot is missing.
    pub fn from_json(mut json: Value) -> Result<Self> {
        if let Some(version @ 4..) = json["format-version"].as_u64() {
            return Err(Error(format!("Iceberg format version {version} is not supported")));
        }
        if json["format-version"] == 1 {
            complete_version_1(&mut json);
        }

        let mut metadata: Self = serde_json::from_value(json)?;
        // Java writes -1 for a table without snapshots.
        metadata.current_snapshot_id.take_if(|id| *id == -1);

        let is_complete =
            metadata.schemas.iter().any(|schema| schema.schema_id == metadata.current_schema_id)
                && metadata.spec(metadata.default_spec_id).is_some()
                && metadata.current_snapshot().is_some() == metadata.current_snapshot_id.is_some();
        if !is_complete {
            return Err(Error("its current schema, partition spec or snapshot is missing".to_owned()));
        }
        if let Some(snapshot_id) = metadata.current_snapshot_id {
            let main = SnapshotRef { snapshot_id, kind: "branch".to_owned(), ..SnapshotRef::default() };
            metadata.refs.entry(MAIN_BRANCH.to_owned()).or_insert(main);
        }

        Ok(metadata)
    }

    /// Returns the current schema.
    pub fn schema(&self) -> &Schema {
        let current = self.schemas.iter().find(|schema| schema.schema_id == self.current_schema_id);
        current.unwrap_or(&self.schemas[0])
    }

    /// Returns every schema that the table has had, oldest first.
    pub fn schemas(&self) -> &[Schema] {
        &self.schemas
    }

    /// Returns the partition spec for new files.
    pub fn default_spec(&self) -> &PartitionSpec {
        self.spec(self.default_spec_id).unwrap_or(&self.partition_specs[0])
    }

    /// Returns the partition spec with this ID.
    pub fn spec(&self, spec_id: i32) -> Option<&PartitionSpec> {
        self.partition_specs.iter().find(|spec| spec.spec_id == spec_id)
    }

    /// Returns the head of the main branch; `None` if the table has never had a commit.
    pub fn current_snapshot(&self) -> Option<&Snapshot> {
        self.snapshot(self.current_snapshot_id?)
    }

    /// Returns the snapshot with this ID, unless it has expired.
    pub fn snapshot(&self, snapshot_id: i64) -> Option<&Snapshot> {
        self.snapshots.iter().rfind(|snapshot| snapshot.snapshot_id == snapshot_id)
    }

    /// Whether a snapshot is the head of a branch, or has a tag.
    pub fn is_referenced(&self, snapshot: &Snapshot) -> bool {
        self.refs.values().any(|reference| reference.snapshot_id == snapshot.snapshot_id)
    }

    /// Whether the table has a branch besides the main one.
    pub fn has_other_branches(&self) -> bool {
        self.refs.iter().any(|(name, reference)| name != MAIN_BRANCH && reference.kind == "branch")
    }

    /// Returns the directory for new data and delete files, with a trailing slash.
    pub fn data_directory(&self) -> String {
        self.directory("data")
    }

    /// Returns the directory for new manifests and metadata files, with a trailing slash.
    pub fn metadata_directory(&self) -> String {
        self.directory("metadata")
    }

    fn directory(&self, kind: &str) -> String {
        match self.properties.get(&format!("write.{kind}.path")) {
            Some(path) => format!("{}/", path.trim_end_matches('/')),
            None => format!("{}/{kind}/", self.location.trim_end_matches('/')),
        }
    }

    /// Returns the URIs of the earlier metadata files in the metadata log.
    pub fn previous_files(&self) -> impl Iterator<Item = &str> {
        self.metadata_log.iter().filter_map(|entry| entry["metadata-file"].as_str())
    }
}
