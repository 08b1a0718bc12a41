//! Manifest lists: the manifests of a snapshot.

use apache_avro::types::Value;

use crate::iceberg_spec::avro::{self, Record, list_type, optional_field, record_type, required_field};
use crate::iceberg_spec::{Result, Snapshot};

/// A manifest, with the counts and partition ranges by which a scan can skip it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ManifestFile {
    /// The URI of the manifest.
    pub manifest_path: String,
    pub(crate) manifest_length: i64,
    /// The partition spec of all its files.
    pub partition_spec_id: i32,
    /// Whether it lists delete files.
    pub has_deletes: bool,
    pub(crate) sequence_number: i64,
    pub(crate) min_sequence_number: i64,
    pub(crate) added_snapshot_id: i64,
    /// The numbers of existing, added and deleted files; `None` if version 1 left them out.
    pub(crate) file_counts: Option<[i32; 3]>,
    pub(crate) row_counts: [i64; 3],
    pub(crate) partitions: Vec<FieldSummary>,
    pub(crate) key_metadata: Option<Vec<u8>>,
}

/// The range of one partition field's values.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct FieldSummary {
    pub(super) contains_null: bool,
    pub(super) contains_nan: Option<bool>,
    pub(super) lower_bound: Option<Vec<u8>>,
    pub(super) upper_bound: Option<Vec<u8>>,
}

/// The prefixes of the counts, in the order of [`Status`](super::Status).
const COUNT_NAMES: [&str; 3] = ["existing", "added", "deleted"];

impl ManifestFile {
    /// Returns the number of files that are part of the table; `None` if the manifest list does not tell.
    pub fn live_file_count(&self) -> Option<i64> {
        self.file_counts.map(|[existing, added, _]| i64::from(existing) + i64::from(added))
    }
}

/// Decodes a manifest list.
///
/// # Errors
/// Fails if the file is not a valid manifest list.
pub fn read_manifest_list(content: &[u8]) -> Result<Vec<ManifestFile>> {
    avro::read(content, |mut manifest| {
        let mut file_counts = Some([0; 3]);
        let mut row_counts = [0; 3];
        for (index, name) in COUNT_NAMES.into_iter().enumerate() {
            // Older releases of the Java library wrote the second name.
            let count = manifest.optional(&format!("{name}_files_count"))?;
            match (count.or(manifest.optional(&format!("{name}_data_files_count"))?), &mut file_counts) {
                (Some(count), Some(counts)) => counts[index] = count,
                _ => file_counts = None,
            }
            row_counts[index] = manifest.or_default(&format!("{name}_rows_count"))?;
        }

        let summaries: Vec<Record> = manifest.or_default("partitions")?;
        let read_summary = |mut summary: Record| {
            Ok(FieldSummary {
                contains_null: summary.required("contains_null")?,
                contains_nan: summary.optional("contains_nan")?,
                lower_bound: summary.optional("lower_bound")?,
                upper_bound: summary.optional("upper_bound")?,
            })
        };

        Ok(ManifestFile {
            manifest_path: manifest.required("manifest_path")?,
            manifest_length: manifest.required("manifest_length")?,
            partition_spec_id: manifest.required("partition_spec_id")?,
            has_deletes: manifest.or_default::<i32>("content")? != 0,
            sequence_number: manifest.or_default("sequence_number")?,
            min_sequence_number: manifest.or_default("min_sequence_number")?,
            added_snapshot_id: manifest.or_default("added_snapshot_id")?,
            file_counts,
            row_counts,
            partitions: summaries.into_iter().map(read_summary).collect::<Result<_>>()?,
            key_metadata: manifest.optional("key_metadata")?,
        })
    })
}

/// Returns a value that was given to [`write_manifest_list`] for the header.
///
/// # Errors
/// Fails if the content is not an Avro container file.
pub fn read_header(content: &[u8], key: &str) -> Result<Option<Vec<u8>>> {
    Ok(apache_avro::Reader::new(content)?.user_metadata().get(key).cloned())
}

/// Encodes the manifest list of a snapshot, in format version 2. Every manifest must have its counts.
///
/// # Errors
/// Fails if Avro encoding fails.
pub fn write_manifest_list(
    manifests: &[ManifestFile],
    snapshot: &Snapshot,
    extra_header: &[(&str, String)],
) -> Result<Vec<u8>> {
    let summary_fields = [
        required_field(509, "contains_null", "boolean"),
        optional_field(518, "contains_nan", "boolean"),
        optional_field(510, "lower_bound", "bytes"),
        optional_field(511, "upper_bound", "bytes"),
    ];
    let fields = [
        required_field(500, "manifest_path", "string"),
        required_field(501, "manifest_length", "long"),
        required_field(502, "partition_spec_id", "int"),
        required_field(517, "content", "int"),
        required_field(515, "sequence_number", "long"),
        required_field(516, "min_sequence_number", "long"),
        required_field(503, "added_snapshot_id", "long"),
        required_field(504, "added_files_count", "int"),
        required_field(505, "existing_files_count", "int"),
        required_field(506, "deleted_files_count", "int"),
        required_field(512, "added_rows_count", "long"),
        required_field(513, "existing_rows_count", "long"),
        required_field(514, "deleted_rows_count", "long"),
        optional_field(507, "partitions", list_type(508, record_type("r508", summary_fields))),
        optional_field(519, "key_metadata", "bytes"),
    ];

    let metadata = [
        ("snapshot-id", snapshot.snapshot_id.to_string()),
        ("parent-snapshot-id", snapshot.parent_snapshot_id.map_or("null".to_owned(), |id| id.to_string())),
        ("sequence-number", snapshot.sequence_number.to_string()),
        ("format-version", "2".to_owned()),
    ];
    avro::write(
        &record_type("manifest_file", fields),
        &[&metadata, extra_header].concat(),
        manifests.iter().map(manifest_value).collect(),
    )
}

fn manifest_value(manifest: &ManifestFile) -> Value {
    let summaries = manifest.partitions.iter().map(|summary| {
        avro::record([
            ("contains_null", summary.contains_null.into()),
            ("contains_nan", avro::optional(summary.contains_nan)),
            ("lower_bound", avro::optional(summary.lower_bound.clone())),
            ("upper_bound", avro::optional(summary.upper_bound.clone())),
        ])
    });

    let [existing_files, added_files, deleted_files] = manifest.file_counts.unwrap_or_default();
    let [existing_rows, added_rows, deleted_rows] = manifest.row_counts;
    avro::record([
        ("manifest_path", manifest.manifest_path.as_str().into()),
        ("manifest_length", manifest.manifest_length.into()),
        ("partition_spec_id", manifest.partition_spec_id.into()),
        ("content", i32::from(manifest.has_deletes).into()),
        ("sequence_number", manifest.sequence_number.into()),
        ("min_sequence_number", manifest.min_sequence_number.into()),
        ("added_snapshot_id", manifest.added_snapshot_id.into()),
        ("added_files_count", added_files.into()),
        ("existing_files_count", existing_files.into()),
        ("deleted_files_count", deleted_files.into()),
        ("added_rows_count", added_rows.into()),
        ("existing_rows_count", existing_rows.into()),
        ("deleted_rows_count", deleted_rows.into()),
        ("partitions", avro::optional(Some(Value::Array(summaries.collect())))),
        ("key_metadata", avro::optional(manifest.key_metadata.clone())),
    ])
}
