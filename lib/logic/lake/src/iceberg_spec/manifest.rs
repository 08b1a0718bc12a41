//! Manifests: the lists of data files and delete files.

use std::collections::BTreeMap;

use apache_avro::types::Value;
use serde_json::{Value as Json, json};

use crate::iceberg_spec::avro::{
    self, Record, list_type, map_type, optional_field, record_type, required_field,
};
use crate::iceberg_spec::manifest_list::FieldSummary;
use crate::iceberg_spec::{
    Error, Literal, ManifestFile, PartitionSpec, Result, Schema, Snapshot, TableMetadata, Transform, Type,
};

/// What a file holds.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Content {
    /// Rows.
    #[default]
    Data,
    /// The paths and positions of deleted rows.
    PositionDeletes,
    /// The keys of deleted rows.
    EqualityDeletes,
}

/// What the snapshot that wrote a manifest did to a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Status {
    /// An earlier snapshot added it.
    Existing,
    /// This snapshot added it.
    Added,
    /// This snapshot removed it; it is no longer part of the table.
    Deleted,
}

/// A data or delete file with its partition and its metrics, which are keyed by field ID.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[expect(missing_docs, reason = "the specification's `data_file` defines the fields")]
pub struct DataFile {
    pub content: Content,
    pub file_path: String,
    pub file_format: String,
    /// The partition spec of the file's manifest.
    pub spec_id: i32,
    pub partition: Vec<Option<Literal>>,
    pub record_count: u64,
    pub file_size_in_bytes: u64,
    pub column_sizes: BTreeMap<i32, i64>,
    pub value_counts: BTreeMap<i32, i64>,
    pub null_value_counts: BTreeMap<i32, i64>,
    pub nan_value_counts: BTreeMap<i32, i64>,
    pub lower_bounds: BTreeMap<i32, Vec<u8>>,
    pub upper_bounds: BTreeMap<i32, Vec<u8>>,
    pub key_metadata: Option<Vec<u8>>,
    pub split_offsets: Vec<i64>,
    pub equality_ids: Vec<i32>,
    pub sort_order_id: Option<i32>,
    pub referenced_data_file: Option<String>,
}

impl DataFile {
    /// Returns the value that all rows have in a column by which the file is partitioned; `None` if there is no
    /// such partition field, or its value is null. A file from a Hive table does not store that column.
    pub fn identity_value(&self, field_id: i32, metadata: &TableMetadata) -> Option<&Literal> {
        let mut partition = metadata.spec(self.spec_id)?.fields.iter().zip(&self.partition);
        let identity = partition
            .find(|(field, _)| field.source_id == field_id && field.transform == Transform::Identity);
        identity?.1.as_ref()
    }
}

/// A file in a manifest, with inherited values filled in.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ManifestEntry {
    /// What the manifest's snapshot did to the file.
    pub status: Status,
    /// The snapshot that added the file, or removed it if the status says so.
    pub snapshot_id: i64,
    /// The age of the rows, which decides which delete files apply.
    pub sequence_number: i64,
    /// The sequence number of the commit that added the file.
    pub file_sequence_number: i64,
    /// The file.
    pub file: DataFile,
}

impl ManifestFile {
    /// Summarizes a manifest that `snapshot` adds. `entries` must not be empty.
    pub fn new(
        manifest_path: String,
        length: usize,
        entries: &[ManifestEntry],
        partition_types: &[Type],
        snapshot: &Snapshot,
    ) -> Self {
        let mut file_counts = [0; 3];
        let mut row_counts = [0; 3];
        for entry in entries {
            file_counts[entry.status as usize] += 1;
            row_counts[entry.status as usize] += entry.file.record_count.cast_signed();
        }

        let summarize = |(index, value_type): (usize, &Type)| {
            let values =
                || entries.iter().map(move |entry| entry.file.partition.get(index).and_then(Option::as_ref));
            FieldSummary {
                contains_null: values().any(|value| value.is_none()),
                contains_nan: Some(false),
                lower_bound: values().flatten().min().map(|value| value.to_bytes(value_type)),
                upper_bound: values().flatten().max().map(|value| value.to_bytes(value_type)),
            }
        };

        let existing = entries.iter().filter(|entry| entry.status == Status::Existing);
        Self {
            manifest_path,
            manifest_length: (length as u64).cast_signed(),
            partition_spec_id: entries[0].file.spec_id,
            has_deletes: entries[0].file.content != Content::Data,
            sequence_number: snapshot.sequence_number,
            min_sequence_number: existing
                .map(|entry| entry.sequence_number)
                .fold(snapshot.sequence_number, i64::min),
            added_snapshot_id: snapshot.snapshot_id,
            file_counts: Some(file_counts),
            row_counts,
            partitions: partition_types.iter().enumerate().map(summarize).collect(),
            key_metadata: None,
        }
    }
}

/// Decodes a manifest.
///
/// # Errors
/// Fails if the file is not a valid manifest.
pub fn read_manifest(content: &[u8], manifest: &ManifestFile) -> Result<Vec<ManifestEntry>> {
    avro::read(content, |mut entry| {
        let status = decode(entry.required("status")?, [Status::Existing, Status::Added, Status::Deleted])?;
        Ok(ManifestEntry {
            status,
            snapshot_id: entry.optional("snapshot_id")?.unwrap_or(manifest.added_snapshot_id),
            sequence_number: entry.optional("sequence_number")?.unwrap_or(manifest.sequence_number),
            file_sequence_number: entry.optional("file_sequence_number")?.unwrap_or(manifest.sequence_number),
            file: read_data_file(entry.required("data_file")?, manifest.partition_spec_id)?,
        })
    })
}

fn decode<T: Copy>(code: i32, variants: [T; 3]) -> Result<T> {
    let variant = usize::try_from(code).ok().and_then(|index| variants.get(index).copied());
    variant.ok_or_else(|| Error(format!("unknown status or content {code}")))
}

fn read_data_file(mut file: Record, spec_id: i32) -> Result<DataFile> {
    let contents = [Content::Data, Content::PositionDeletes, Content::EqualityDeletes];
    let partition: Record = file.required("partition")?;
    Ok(DataFile {
        content: decode(file.or_default("content")?, contents)?,
        file_path: file.required("file_path")?,
        file_format: file.required("file_format")?,
        spec_id,
        partition: partition.into_values().map(read_partition_value).collect::<Result<_>>()?,
        record_count: file.required("record_count")?,
        file_size_in_bytes: file.required("file_size_in_bytes")?,
        column_sizes: file.or_default("column_sizes")?,
        value_counts: file.or_default("value_counts")?,
        null_value_counts: file.or_default("null_value_counts")?,
        nan_value_counts: file.or_default("nan_value_counts")?,
        lower_bounds: file.or_default("lower_bounds")?,
        upper_bounds: file.or_default("upper_bounds")?,
        key_metadata: file.optional("key_metadata")?,
        split_offsets: file.or_default("split_offsets")?,
        equality_ids: file.or_default("equality_ids")?,
        sort_order_id: file.optional("sort_order_id")?,
        referenced_data_file: file.optional("referenced_data_file")?,
    })
}

fn read_partition_value(value: Value) -> Result<Option<Literal>> {
    let invalid = || Error("a partition value has an unknown type".to_owned());
    Ok(Some(match value {
        Value::Null => return Ok(None),
        Value::Boolean(flag) => Literal::Bool(flag),
        Value::Int(value) | Value::Date(value) => Literal::Long(value.into()),
        Value::Long(value)
        | Value::TimeMicros(value)
        | Value::TimestampMicros(value)
        | Value::TimestampNanos(value)
        | Value::LocalTimestampMicros(value) => Literal::Long(value),
        Value::Decimal(decimal) => {
            Literal::Decimal(Literal::unscaled(&Vec::try_from(decimal)?).ok_or_else(invalid)?)
        }
        Value::String(text) => Literal::Text(text),
        Value::Bytes(bytes) | Value::Fixed(_, bytes) => Literal::Bytes(bytes),
        Value::Uuid(uuid) => Literal::Text(uuid.to_string()),
        Value::Float(value) => Literal::Bytes(value.to_le_bytes().to_vec()),
        Value::Double(value) => Literal::Bytes(value.to_le_bytes().to_vec()),
        _ => return Err(invalid()),
    }))
}

/// Encodes a manifest of format version 2. Its files must share `spec`, and be all data or all deletes.
/// `partition_types` are the result types of the spec's fields.
///
/// # Errors
/// Fails if a partition value does not have its field's type.
pub fn write_manifest(
    entries: &[ManifestEntry],
    schema: &Schema,
    spec: &PartitionSpec,
    partition_types: &[Type],
) -> Result<Vec<u8>> {
    let has_deletes = entries.iter().any(|entry| entry.file.content != Content::Data);
    let metadata = [
        ("schema", serde_json::to_string(schema)?),
        ("schema-id", schema.schema_id.to_string()),
        ("partition-spec", serde_json::to_string(&spec.fields)?),
        ("partition-spec-id", spec.spec_id.to_string()),
        ("format-version", "2".to_owned()),
        ("content", if has_deletes { "deletes" } else { "data" }.to_owned()),
    ];

    let names: Vec<_> = spec.fields.iter().map(|field| avro_name(&field.name)).collect();
    let partition_fields = spec.fields.iter().zip(&names).zip(partition_types);
    let partition_fields = partition_fields.map(|((field, name), value_type)| {
        optional_field(field.field_id, name, avro_type(value_type, field.field_id))
    });
    let encode_entry = |entry: &ManifestEntry| {
        let values = names.iter().zip(partition_types).zip(&entry.file.partition);
        let values = values.map(|((name, value_type), value)| {
            let value = value.as_ref().map(|value| partition_value(value, value_type)).transpose()?;
            Ok((&**name, avro::optional(value)))
        });
        let partition = avro::record(values.collect::<Result<Vec<_>>>()?);

        // A new file inherits its sequence numbers from the manifest list.
        let explicit = |number: i64| avro::optional((entry.status != Status::Added).then_some(number));
        Ok(avro::record([
            ("status", Value::Int(entry.status as i32)),
            ("snapshot_id", avro::optional(Some(entry.snapshot_id))),
            ("sequence_number", explicit(entry.sequence_number)),
            ("file_sequence_number", explicit(entry.file_sequence_number)),
            ("data_file", data_file_value(&entry.file, partition)),
        ]))
    };
    let records = entries.iter().map(encode_entry).collect::<Result<_>>()?;
    avro::write(&entry_type(record_type("r102", partition_fields)), &metadata, records)
}

fn data_file_value(file: &DataFile, partition: Value) -> Value {
    avro::record([
        ("content", Value::Int(file.content as i32)),
        ("file_path", file.file_path.as_str().into()),
        ("file_format", file.file_format.as_str().into()),
        ("partition", partition),
        ("record_count", file.record_count.cast_signed().into()),
        ("file_size_in_bytes", file.file_size_in_bytes.cast_signed().into()),
        ("column_sizes", avro::map(&file.column_sizes)),
        ("value_counts", avro::map(&file.value_counts)),
        ("null_value_counts", avro::map(&file.null_value_counts)),
        ("nan_value_counts", avro::map(&file.nan_value_counts)),
        ("lower_bounds", avro::map(&file.lower_bounds)),
        ("upper_bounds", avro::map(&file.upper_bounds)),
        ("key_metadata", avro::optional(file.key_metadata.clone())),
        ("split_offsets", avro::list(file.split_offsets.iter().copied())),
        ("equality_ids", avro::list(file.equality_ids.iter().copied())),
        ("sort_order_id", avro::optional(file.sort_order_id)),
        ("referenced_data_file", avro::optional(file.referenced_data_file.clone())),
    ])
}

fn entry_type(partition_type: Json) -> Json {
    let file_fields = [
        required_field(134, "content", "int"),
        required_field(100, "file_path", "string"),
        required_field(101, "file_format", "string"),
        required_field(102, "partition", partition_type),
        required_field(103, "record_count", "long"),
        required_field(104, "file_size_in_bytes", "long"),
        optional_field(108, "column_sizes", map_type(117, "long")),
        optional_field(109, "value_counts", map_type(119, "long")),
        optional_field(110, "null_value_counts", map_type(121, "long")),
        optional_field(137, "nan_value_counts", map_type(138, "long")),
        optional_field(125, "lower_bounds", map_type(126, "bytes")),
        optional_field(128, "upper_bounds", map_type(129, "bytes")),
        optional_field(131, "key_metadata", "bytes"),
        optional_field(132, "split_offsets", list_type(133, "long")),
        optional_field(135, "equality_ids", list_type(136, "int")),
        optional_field(140, "sort_order_id", "int"),
        optional_field(143, "referenced_data_file", "string"),
    ];

    let entry_fields = [
        required_field(0, "status", "int"),
        optional_field(1, "snapshot_id", "long"),
        optional_field(3, "sequence_number", "long"),
        optional_field(4, "file_sequence_number", "long"),
        required_field(2, "data_file", record_type("r2", file_fields)),
    ];
    record_type("manifest_entry", entry_fields)
}

fn avro_type(value_type: &Type, field_id: i32) -> Json {
    match value_type {
        Type::Date => json!({"type": "int", "logicalType": "date"}),
        Type::Timestamp | Type::Timestamptz => {
            json!({"type": "long", "logicalType": "timestamp-micros", "adjust-to-utc": *value_type == Type::Timestamptz})
        }
        Type::Decimal { precision, scale } => json!({
            "type": "fixed", "name": format!("decimal_{field_id}"), "size": Type::decimal_bytes(*precision),
            "logicalType": "decimal", "precision": precision, "scale": scale,
        }),
        Type::Time => json!({"type": "long", "logicalType": "time-micros"}),
        Type::Uuid => {
            json!({"type": "fixed", "name": format!("uuid_{field_id}"), "size": 16, "logicalType": "uuid"})
        }
        Type::Fixed(length) => json!({"type": "fixed", "name": format!("fixed_{field_id}"), "size": length}),
        Type::Binary => "bytes".into(),
        same_name => same_name.to_string().into(),
    }
}

fn partition_value(value: &Literal, value_type: &Type) -> Result<Value> {
    match (value, value_type) {
        (Literal::Bool(flag), Type::Boolean) => Some(Value::Boolean(*flag)),
        (Literal::Long(value), Type::Int | Type::Date) => i32::try_from(*value).ok().map(Value::Int),
        (Literal::Long(value), Type::Long | Type::Time | Type::Timestamp | Type::Timestamptz) => {
            Some(Value::Long(*value))
        }
        (Literal::Decimal(value), Type::Decimal { precision, .. }) => {
            let length = Type::decimal_bytes(*precision);
            Some(Value::Fixed(length, value.to_be_bytes()[16 - length..].to_vec()))
        }
        (Literal::Text(text), Type::String) => Some(Value::String(text.clone())),
        (Literal::Text(_) | Literal::Bytes(_), Type::Uuid) => {
            apache_avro::Uuid::from_slice(&value.to_bytes(value_type)).ok().map(Value::Uuid)
        }
        (Literal::Bytes(bytes), Type::Fixed(length)) if bytes.len() == usize::from(*length) => {
            Some(Value::Fixed(bytes.len(), bytes.clone()))
        }
        (Literal::Bytes(bytes), Type::Binary) => Some(Value::Bytes(bytes.clone())),
        _ => None,
    }
    .ok_or_else(|| Error(format!("a partition value is not a {value_type}")))
}

/// Makes a name valid for Avro. Readers match fields by their IDs.
fn avro_name(name: &str) -> String {
    let escape = |c: char| match c {
        'a'..='z' | 'A'..='Z' | '0'..='9' | '_' => c.to_string(),
        _ => format!("_x{:X}", u32::from(c)),
    };
    let prefix = if name.starts_with(|c: char| c.is_ascii_digit()) { "_" } else { "" };
    format!("{prefix}{}", name.chars().map(escape).collect::<String>())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::iceberg_spec::PartitionField;

    #[test]
    fn entries_round_trip_and_new_files_inherit_their_sequence_number() {
        let types = [Type::Date, Type::Decimal { precision: 5, scale: 2 }, Type::String, Type::Timestamptz];
        let field = |(field_id, name): (i32, &str)| PartitionField {
            source_id: 1,
            field_id,
            name: name.to_owned(),
            transform: Transform::Identity,
        };
        let spec = PartitionSpec {
            spec_id: 3,
            fields: (1000..).zip(["1st", "a b", "é", "t"]).map(field).collect(),
        };

        let file = DataFile {
            file_path: "file:///t/a.parquet".to_owned(),
            file_format: "PARQUET".to_owned(),
            spec_id: 3,
            partition: vec![
                Some(Literal::Long(-1)),
                Some(Literal::Decimal(-1250)),
                None,
                Some(Literal::Long(1)),
            ],
            record_count: 7,
            lower_bounds: [(1, vec![0, 255])].into(),
            split_offsets: vec![4],
            ..DataFile::default()
        };

        let entry = |status, sequence_number| ManifestEntry {
            status,
            snapshot_id: 9,
            sequence_number,
            file_sequence_number: sequence_number,
            file: file.clone(),
        };
        let content = write_manifest(
            &[entry(Status::Added, 0), entry(Status::Existing, 2)],
            &Schema::default(),
            &spec,
            &types,
        )
        .unwrap();

        let manifest = ManifestFile { partition_spec_id: 3, sequence_number: 5, ..ManifestFile::default() };
        assert_eq!(
            read_manifest(&content, &manifest).unwrap(),
            [entry(Status::Added, 5), entry(Status::Existing, 2)]
        );
        assert!(read_manifest(&content[..content.len() - 20], &manifest).is_err());
    }
}
