//! Reads a message as JSON.

use prost_reflect::{DynamicMessage, FieldDescriptor, Kind, MapKey, ReflectMessage, Value};
use typed_json::{ValueError, write};

use crate::protobuf::MessageType;
use crate::protobuf::well_known::WellKnown;

/// The maximum length of a message's JSON. Two bytes can stand for a message with any number of unset fields.
const MAX_JSON_BYTES: usize = 64 << 20;

impl MessageType {
    /// Appends the JSON of a message to `out`. Fields that the schema lacks are skipped, as in any Protobuf reader.
    ///
    /// # Errors
    /// Fails if the bytes are not a message of this type. `out` may then have a part of the JSON.
    pub fn decode(&self, bytes: &[u8], out: &mut Vec<u8>) -> Result<(), ValueError> {
        let message = DynamicMessage::decode(self.0.clone(), bytes)
            .map_err(|error| ValueError::new(error.to_string()))?;
        Writer { max_len: out.len() + MAX_JSON_BYTES, out }.message(&message)
    }
}

struct Writer<'a> {
    out: &'a mut Vec<u8>,
    max_len: usize,
}

impl Writer<'_> {
    fn message(&mut self, message: &DynamicMessage) -> Result<(), ValueError> {
        if self.out.len() > self.max_len {
            return Err(ValueError::new("more than 64 MiB of JSON"));
        }

        let descriptor = message.descriptor();
        let only_field = match WellKnown::of(&descriptor) {
            Some(WellKnown::Wrapper) => descriptor.get_field(1),
            Some(WellKnown::Json) => message.fields().map(|(field, _)| field).next(),
            // A value outside of its type, such as a date without a year, keeps its fields.
            Some(known) if known.write(message, self.out).is_some() => return Ok(()),
            _ => {
                return self.entries(*b"{}", descriptor.fields(), |writer, field| {
                    ndjson::quote(field.name(), writer.out);
                    writer.out.push(b':');
                    writer.field(message, Some(&field)).map_err(|error| error.in_field(field.name()))
                });
            }
        };
        self.field(message, only_field.as_ref())
    }

    fn field(&mut self, message: &DynamicMessage, field: Option<&FieldDescriptor>) -> Result<(), ValueError> {
        // In proto2, an unset field has the default that it declares.
        let has_value = |field: &&FieldDescriptor| {
            !field.supports_presence()
                || message.has_field(field)
                || field.field_descriptor_proto().default_value.is_some()
        };
        if let Some(field) = field.filter(has_value) {
            return self.value(&message.get_field(field), &field.kind());
        }

        self.out.extend_from_slice(b"null");
        Ok(())
    }

    fn value(&mut self, value: &Value, kind: &Kind) -> Result<(), ValueError> {
        let out = &mut *self.out;
        match value {
            Value::Bool(value) => write::plain(value, out),
            Value::I32(value) => write::plain(value, out),
            Value::I64(value) => write::plain(value, out),
            Value::U32(value) => write::plain(value, out),
            Value::U64(value) => write::plain(value, out),
            Value::F32(value) => write::float(*value, out),
            Value::F64(value) => write::float(*value, out),
            Value::String(text) => ndjson::quote(text, out),
            Value::Bytes(bytes) => write::bytes(bytes, out),
            Value::EnumNumber(number) => match kind.as_enum().and_then(|labels| labels.get_value(*number)) {
                Some(label) if label.full_name() == "google.protobuf.NULL_VALUE" => {
                    out.extend_from_slice(b"null");
                }
                Some(label) => ndjson::quote(label.name(), out),
                // A string keeps the column's type.
                None => ndjson::quote(&number.to_string(), out),
            },
            Value::Message(message) => self.message(message)?,
            Value::List(items) => {
                self.entries(*b"[]", items.iter(), |writer, item| writer.value(item, kind))?;
            }
            Value::Map(map) => {
                let value_kind =
                    kind.as_message().map_or(Kind::Bool, |entry| entry.map_entry_value_field().kind());
                // The same message must give the same line.
                let mut entries: Vec<_> = map.iter().collect();
                entries.sort_unstable_by_key(|(key, _)| *key);
                self.entries(*b"{}", entries.into_iter(), |writer, (key, value)| {
                    ndjson::quote(&key_text(key), writer.out);
                    writer.out.push(b':');
                    writer.value(value, &value_kind)
                })?;
            }
        }

        Ok(())
    }

    fn entries<T>(
        &mut self,
        [opening, closing]: [u8; 2],
        entries: impl Iterator<Item = T>,
        mut write_entry: impl FnMut(&mut Self, T) -> Result<(), ValueError>,
    ) -> Result<(), ValueError> {
        self.out.push(opening);
        for (index, entry) in entries.enumerate() {
            if index > 0 {
                self.out.push(b',');
            }
            write_entry(self, entry)?;
        }
        self.out.push(closing);
        Ok(())
    }
}

fn key_text(key: &MapKey) -> String {
    match key {
        MapKey::Bool(key) => key.to_string(),
        MapKey::I32(key) => key.to_string(),
        MapKey::I64(key) => key.to_string(),
        MapKey::U32(key) => key.to_string(),
        MapKey::U64(key) => key.to_string(),
        MapKey::String(key) => key.clone(),
    }
}
