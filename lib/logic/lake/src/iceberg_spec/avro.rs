//! Reads and writes the Avro container files of manifests and manifest lists.

use std::collections::{BTreeMap, HashMap};

use apache_avro::types::Value;
use apache_avro::writer::datum::GenericDatumWriter;
use apache_avro::{Codec, DeflateSettings, Reader, Schema, Writer};
use serde_json::{Value as Json, json};

use crate::iceberg_spec::{Error, Result};

/// Encodes a container file. The header is written here, because readers need the field IDs and logical
/// types of the schema exactly as given.
pub(crate) fn write(schema: &Json, metadata: &[(&str, String)], records: Vec<Value>) -> Result<Vec<u8>> {
    const SYNC_MARKER: [u8; 16] = *b"\x89bareplane-avro\n";

    let codec = Codec::Deflate(DeflateSettings::default());
    let own_metadata = [("avro.schema", schema.to_string()), ("avro.codec", "deflate".to_owned())];
    let entries = own_metadata.iter().chain(metadata);
    let header: HashMap<_, _> =
        entries.map(|(key, text)| ((*key).to_owned(), Value::Bytes(text.clone().into()))).collect();
    let mut file = b"Obj\x01".to_vec();
    let header_schema = Schema::map(Schema::Bytes).build();
    GenericDatumWriter::builder(&header_schema).build()?.write_value_ref(&mut file, &Value::Map(header))?;

    file.extend(SYNC_MARKER);
    let schema = Schema::parse(schema.clone())?;
    let mut writer = Writer::append_to_with_codec(&schema, file, codec, SYNC_MARKER)?;
    for record in records {
        writer.unvalidated_append_value(record)?;
    }
    Ok(writer.into_inner()?)
}

/// Decodes a container file, and converts each of its records.
pub(crate) fn read<T>(file: &[u8], convert: impl Fn(Record) -> Result<T>) -> Result<Vec<T>> {
    Reader::new(file)?.map(|value| convert(Record::new(value?)?)).collect()
}

pub(crate) fn required_field(id: i32, name: &str, field_type: impl Into<Json>) -> Json {
    json!({"name": name, "type": field_type.into(), "field-id": id})
}

pub(crate) fn optional_field(id: i32, name: &str, field_type: impl Into<Json>) -> Json {
    json!({"name": name, "type": ["null", field_type.into()], "default": null, "field-id": id})
}

pub(crate) fn record_type(name: &str, fields: impl IntoIterator<Item = Json>) -> Json {
    json!({"type": "record", "name": name, "fields": Json::from_iter(fields)})
}

pub(crate) fn list_type(element_id: i32, element_type: impl Into<Json>) -> Json {
    json!({"type": "array", "items": element_type.into(), "element-id": element_id})
}

/// Returns the type of a map from field IDs. Avro's own maps have only strings as keys.
pub(crate) fn map_type(key_id: i32, value_type: &str) -> Json {
    let fields = [required_field(key_id, "key", "int"), required_field(key_id + 1, "value", value_type)];
    let entry = record_type(&format!("k{key_id}_v{}", key_id + 1), fields);
    json!({"type": "array", "logicalType": "map", "items": entry})
}

pub(crate) fn record<'a>(fields: impl IntoIterator<Item = (&'a str, Value)>) -> Value {
    Value::Record(fields.into_iter().map(|(name, value)| (name.to_owned(), value)).collect())
}

pub(crate) fn optional(value: Option<impl Into<Value>>) -> Value {
    match value {
        Some(value) => Value::Union(1, Box::new(value.into())),
        None => Value::Union(0, Box::new(Value::Null)),
    }
}

/// Encodes a list, as null if it is empty.
pub(crate) fn list(items: impl IntoIterator<Item = impl Into<Value>>) -> Value {
    let items: Vec<_> = items.into_iter().map(Into::into).collect();
    optional((!items.is_empty()).then_some(Value::Array(items)))
}

pub(crate) fn map<T: Clone + Into<Value>>(entries: &BTreeMap<i32, T>) -> Value {
    list(
        entries
            .iter()
            .map(|(key, value)| record([("key", Value::Int(*key)), ("value", value.clone().into())])),
    )
}

/// A decoded record, from which fields are taken by name.
pub(crate) struct Record(Vec<(String, Value)>);

/// A type that can be taken from a [`Record`].
pub(crate) trait FromAvro: Sized {
    fn from_avro(value: Value) -> Option<Self>;
}

impl Record {
    fn new(value: Value) -> Result<Self> {
        Self::from_avro(value).ok_or_else(|| Error("an entry is not a record".to_owned()))
    }

    /// Takes a field. Returns `None` if it is missing or null.
    pub(crate) fn optional<T: FromAvro>(&mut self, name: &str) -> Result<Option<T>> {
        let field = self.0.iter_mut().find(|(other, _)| other == name);
        match field.map(|(_, value)| without_union(std::mem::replace(value, Value::Null))) {
            None | Some(Value::Null) => Ok(None),
            Some(value) => {
                T::from_avro(value).map(Some).ok_or_else(|| Error(format!("{name} has the wrong type")))
            }
        }
    }

    pub(crate) fn required<T: FromAvro>(&mut self, name: &str) -> Result<T> {
        self.optional(name)?.ok_or_else(|| Error(format!("{name} is missing")))
    }

    pub(crate) fn or_default<T: FromAvro + Default>(&mut self, name: &str) -> Result<T> {
        self.optional(name).map(Option::unwrap_or_default)
    }

    pub(crate) fn into_values(self) -> impl Iterator<Item = Value> {
        self.0.into_iter().map(|(_, value)| without_union(value))
    }
}

fn without_union(value: Value) -> Value {
    match value {
        Value::Union(_, value) => *value,
        value => value,
    }
}

macro_rules! from_avro {
    ($($rust_type:ty: $variant:ident => $convert:expr),* $(,)?) => {$(
        impl FromAvro for $rust_type {
            fn from_avro(value: Value) -> Option<Self> {
                if let Value::$variant(inner) = value { $convert(inner) } else { None }
            }
        }
    )*};
}

from_avro! {
    bool: Boolean => Some,
    i32: Int => Some,
    i64: Long => Some,
    u64: Long => |value| u64::try_from(value).ok(),
    String: String => Some,
    Vec<u8>: Bytes => Some,
    Record: Record => |fields| Some(Record(fields)),
}

impl<T: FromAvro> FromAvro for Vec<T> {
    fn from_avro(value: Value) -> Option<Self> {
        let Value::Array(items) = value else { return None };
        items.into_iter().map(T::from_avro).collect()
    }
}

impl<T: FromAvro> FromAvro for BTreeMap<i32, T> {
    fn from_avro(value: Value) -> Option<Self> {
        let entry = |mut entry: Record| entry.required("key").ok().zip(entry.required("value").ok());
        Vec::from_avro(value)?.into_iter().map(entry).collect()
    }
}
