//! The choice of keys, headers and partitions.

use std::str::FromStr;

use fault::Error;
use kafka::Partitioner;
use streaming_records::SourceColumns;

/// How the messages of a topic are built.
#[derive(Clone, Debug)]
pub struct Settings {
    /// The fields of the value that make the key.
    pub key_paths: Vec<String>,
    /// The key of the table from which the values come.
    pub source_key: Vec<String>,
    /// A key for all messages.
    pub key_text: Option<String>,
    /// The headers to add.
    pub headers: Vec<Header>,
    /// The choice of the partition.
    pub partitioning: Partitioning,
    /// The size above which a message is rejected.
    pub max_message_bytes: usize,
    /// Whether messages bring their own keys, as plain lines do not.
    pub has_own_keys: bool,
}

/// Checks that `key_paths` are not a former key of the source table, which may no longer identify its rows.
///
/// # Errors
/// Fails if they are. With `accepts_gaps`, it only warns.
pub fn check_source_key(
    columns: &SourceColumns,
    key_paths: &[String],
    accepts_gaps: bool,
) -> fault::Result<()> {
    if !columns.is_former_key(key_paths) {
        return Ok(());
    }

    let old_key = key_paths.join(", ");
    let key = columns.key.join(",");
    let reason = format!(
        "schema_changed: ({old_key}) is no longer the key of the source, so its copies would lose rows"
    );
    if accepts_gaps {
        fault::log::warn(reason);
        return Ok(());
    }

    let new_key =
        if key.is_empty() { "give the source a key".to_owned() } else { format!("use --key {key}") };
    Err(Error::invalid("reading arguments", reason).hint(format!(
        "{new_key}, or in PostgreSQL restore the replica identity; then fill a new table by db-extract --resnapshot"
    )))
}

/// The strategy that chooses a message's partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Partitioning {
    /// Hash the key with this partitioner.
    Key(Partitioner),
    /// Keep the partition that the message came from.
    Keep,
    /// Always use this partition.
    Fixed(i32),
}

impl FromStr for Partitioning {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        match text {
            "crc32" | "consistent" => Ok(Self::Key(Partitioner::Consistent)),
            "murmur2" => Ok(Self::Key(Partitioner::Murmur2)),
            "keep" => Ok(Self::Keep),
            _ => text.parse().ok().filter(|number| *number >= 0).map(Self::Fixed).ok_or_else(|| {
                format!("`{text}` is not one of: murmur2, crc32, consistent, keep, or a partition's number")
            }),
        }
    }
}

/// A header that `--header` adds to each message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Header {
    /// Its name.
    pub name: String,
    /// The source of its value.
    pub value: HeaderValue,
}

/// The source of a header's value.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum HeaderValue {
    /// The same text for every message, from `--header NAME=TEXT`.
    Text(String),
    /// The path of a field in the message's value.
    Field(String),
}

impl Header {
    /// Returns the path of the field that the header's value is taken from.
    pub fn path(&self) -> Option<&String> {
        match &self.value {
            HeaderValue::Field(path) => Some(path),
            HeaderValue::Text(_) => None,
        }
    }
}

impl FromStr for Header {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let (name, value) = text
            .split_once('=')
            .filter(|(name, _)| !name.is_empty())
            .ok_or_else(|| format!("`{text}` is neither NAME=TEXT nor NAME=/FIELD"))?;
        let value = if value.starts_with('/') {
            ndjson::FieldSelector::new().select(value).map_err(|error| error.to_string())?;
            HeaderValue::Field(value.to_owned())
        } else {
            HeaderValue::Text(value.to_owned())
        };
        Ok(Self { name: name.to_owned(), value })
    }
}
