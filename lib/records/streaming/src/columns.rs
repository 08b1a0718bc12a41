//! The column types that a source passes to the commands that receive its rows.

use std::collections::BTreeMap;

use serde::{Deserialize, Deserializer, Serialize, Serializer};
use serde_json::{Map, Value};

/// The columns of a source table, as in `{"columns":{"id":"int","refund":"decimal(8,2)"},"key":["id"]}`.
///
/// For change records, these are the columns inside `before` and `after`. A command between source and sink may
/// cast, mask or rename a column, so a sink uses a type only if the values fit it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SourceColumns {
    /// The name and type of each column, in the table's order. A type is `bool`, `int`, `double`, `decimal(P,S)`
    /// with at most 38 digits, `decimal` for any other exact number, `string`, `timestamp`, `date` or `json`. A
    /// column without a declared type is left out. A reader ignores a type that it does not know.
    #[serde(serialize_with = "serialize_columns", deserialize_with = "deserialize_columns")]
    pub columns: Vec<(String, String)>,
    /// The columns that identify a row; empty if the rows do not contain a key.
    #[serde(default)]
    pub key: Vec<String>,
    /// The earlier keys of the table, as far as its reader has seen them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub former_keys: Vec<Vec<String>>,
    /// Finer types of some columns, for a sink that has them. Such a type is `"uuid"`, `"local-timestamp"` for a
    /// timestamp without a zone, `{"list":TYPE}`, `{"map":[KEY,VALUE]}` or `{"struct":{NAME:TYPE}}`, whose inner
    /// types may also be those of `columns`.
    #[serde(default, skip_serializing_if = "Map::is_empty")]
    pub logical_types: Map<String, Value>,
    /// The way in which the database compares the text of some columns, as `SYSTEM NAME`, such as
    /// `mysql utf8mb4_general_ci`. Only the headers of db-capture have it. Other text is compared by its bytes.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub collations: BTreeMap<String, String>,
}

fn contains(key: &[String], columns: &[String]) -> bool {
    columns.iter().all(|name| key.iter().any(|own| own.eq_ignore_ascii_case(name)))
}

impl SourceColumns {
    /// The environment variable that holds the columns as JSON.
    pub const VARIABLE: &'static str = "BAREPLANE_COLUMNS";

    /// The header of a Kafka message that holds them.
    pub const HEADER: &'static [u8] = b"bareplane.columns";

    /// Describes columns without a key, each by its name, its type and perhaps a logical type.
    pub fn new(columns: impl IntoIterator<Item = (String, String, Option<Value>)>) -> Self {
        let mut described = Self::default();
        for (name, column_type, logical_type) in columns {
            described.logical_types.extend(logical_type.map(|logical_type| (name.clone(), logical_type)));
            described.columns.push((name, column_type));
        }
        described
    }

    /// Whether these columns were the table's key, and no longer are.
    pub fn is_former_key(&self, columns: &[String]) -> bool {
        let is_same = |key: &Vec<String>| key.len() == columns.len() && contains(key, columns);
        self.former_keys.iter().any(is_same) && !is_same(&self.key)
    }

    /// Whether `copy_key`, the key of a copy of the table, is a former key that the table has since extended by further
    /// columns. Different rows of the table could then replace each other in the copy.
    pub fn has_outgrown(&self, copy_key: &[String]) -> bool {
        self.is_former_key(copy_key) && contains(&self.key, copy_key)
    }

    /// Whether these are the `earlier` columns with the same types and key, and perhaps further ones.
    pub fn extends(&self, earlier: &Self) -> bool {
        let is_kept = |(name, column_type): &(String, String)| {
            self.type_of(name) == Some(column_type)
                && self.logical_types.get(name) == earlier.logical_types.get(name)
        };
        self.key.len() == earlier.key.len()
            && contains(&self.key, &earlier.key)
            && earlier.columns.iter().all(is_kept)
    }

    /// Returns the names of the columns.
    pub fn names(&self) -> impl Iterator<Item = &String> {
        self.columns.iter().map(|(name, _)| name)
    }

    /// Parses the value of [`Self::VARIABLE`].
    ///
    /// # Errors
    /// Fails if the text is not a JSON object whose `columns` map names to types.
    pub fn parse(text: &str) -> serde_json::Result<Self> {
        serde_json::from_str(text)
    }

    /// Returns the type of a column, if it is declared.
    pub fn type_of(&self, name: &str) -> Option<&str> {
        self.columns.iter().find(|(column, _)| column == name).map(|(_, column_type)| column_type.as_str())
    }
}

fn serialize_columns<S: Serializer>(columns: &[(String, String)], serializer: S) -> Result<S::Ok, S::Error> {
    serializer.collect_map(columns.iter().map(|(name, column_type)| (name, column_type)))
}

fn deserialize_columns<'de, D: Deserializer<'de>>(input: D) -> Result<Vec<(String, String)>, D::Error> {
    let to_column = |(name, column_type)| match column_type {
        Value::String(column_type) => Ok((name, column_type)),
        _ => Err(serde::de::Error::custom(format!("the type of `{name}` is not a string"))),
    };
    Map::deserialize(input)?.into_iter().map(to_column).collect()
}
