//! Writes JSON as a message.

use ndjson::Value as Json;
use prost::Message;
use prost_reflect::{Cardinality, DynamicMessage, FieldDescriptor, Kind, MessageDescriptor, Value};
use typed_json::{ValueError, parse};

use crate::protobuf::MessageType;
use crate::protobuf::well_known::WellKnown;

impl MessageType {
    /// Appends the message for a JSON text to `out`. A field may also have its lowerCamelCase name, and null
    /// leaves it unset.
    ///
    /// # Errors
    /// Fails if the JSON does not fit the type, has a field that the type lacks, or would lose digits.
    pub fn encode(&self, json: &[u8], out: &mut Vec<u8>) -> Result<(), ValueError> {
        let message = parse::document(json, |json| to_message(&self.0, json))?;
        message.encode(out).map_err(|error| ValueError::new(error.to_string()))
    }
}

fn to_message(descriptor: &MessageDescriptor, json: Json) -> Result<DynamicMessage, ValueError> {
    let mut message = DynamicMessage::new(descriptor.clone());
    let mut set = |number: u32, value: Value| {
        message.try_set_field_by_number(number, value).map_err(|error| ValueError::new(error.to_string()))
    };

    // Find the number of the one field that holds the JSON. A wrapper has only field 1. `google.protobuf.Value` has a
    // field for each kind: 1 null, 2 number, 3 string, 4 bool, 5 object, 6 list. All other types return early.
    let number = match (WellKnown::of(descriptor), json) {
        (Some(WellKnown::Json), Json::Missing | Json::Null) => {
            return set(1, Value::EnumNumber(0)).map(|()| message);
        }
        (Some(WellKnown::Wrapper), _) => 1,
        (Some(WellKnown::Json), Json::Number(_)) => 2,
        (Some(WellKnown::Json), Json::Text(_)) => 3,
        (Some(WellKnown::Json), Json::Bool(_)) => 4,
        (Some(WellKnown::Json), Json::Object(_)) => 5,
        (Some(WellKnown::Json), Json::Array(_)) => 6,
        (None, _) | (_, Json::Object(_)) => return to_plain_message(descriptor, json),
        (Some(known), _) => {
            let values = parse::scalar(json).and_then(|text| known.parse(&text));
            let values = values.ok_or_else(|| ValueError::expected(known.describe(), json))?;
            return (1..).zip(values).try_for_each(|(number, value)| set(number, value)).map(|()| message);
        }
    };
    if let Some(field) = descriptor.get_field(number) {
        set(number, to_field(&field, json)?)?;
    }

    Ok(message)
}

fn to_plain_message(descriptor: &MessageDescriptor, json: Json) -> Result<DynamicMessage, ValueError> {
    let mut message = DynamicMessage::new(descriptor.clone());
    for (name, json) in parse::fields(json)? {
        let error = |reason: String| ValueError::new(reason).in_field(&name);
        let field = descriptor.get_field_by_name(&name).or_else(|| descriptor.get_field_by_json_name(&name));
        let field = field.ok_or_else(|| error("the schema has no such field".to_owned()))?;
        if json == Json::Null {
            continue;
        }
        let is_rival = |other: &FieldDescriptor| *other != field && message.has_field(other);
        if let Some(rival) = field.containing_oneof().and_then(|oneof| oneof.fields().find(is_rival)) {
            return Err(error(format!("the schema allows only one of it and {}", rival.name())));
        }
        let value = to_field(&field, json).map_err(|error| error.in_field(&name))?;
        message.try_set_field(&field, value).map_err(|cause| error(cause.to_string()))?;
    }

    match descriptor
        .fields()
        .find(|field| field.cardinality() == Cardinality::Required && !message.has_field(field))
    {
        Some(field) => Err(ValueError::new("it is required").in_field(field.name())),
        None => Ok(message),
    }
}

fn to_field(field: &FieldDescriptor, json: Json) -> Result<Value, ValueError> {
    match field.kind() {
        Kind::Message(entry) if field.is_map() => {
            let key_kind = entry.map_entry_key_field().kind();
            let value_kind = entry.map_entry_value_field().kind();
            let entries = parse::fields(json)?.into_iter().map(|(name, json)| {
                let key = to_scalar(&key_kind, &name).and_then(Value::into_map_key);
                let key = key
                    .ok_or_else(|| ValueError::new(format!("expected {} as the key", describe(&key_kind))));
                key.and_then(|key| Ok((key, to_value(&value_kind, json)?)))
                    .map_err(|error| error.in_field(&name))
            });
            entries.collect::<Result<_, _>>().map(Value::Map)
        }
        kind if field.is_list() => parse::items(json)?
            .into_iter()
            .map(|item| to_value(&kind, item))
            .collect::<Result<_, _>>()
            .map(Value::List),
        kind => to_value(&kind, json),
    }
}

fn to_value(kind: &Kind, json: Json) -> Result<Value, ValueError> {
    match (kind, json) {
        (Kind::Message(descriptor), _) => to_message(descriptor, json).map(Value::Message),
        (Kind::Bool, Json::Bool(value)) => Ok(Value::Bool(value)),
        _ => parse::scalar(json)
            .and_then(|text| to_scalar(kind, &text))
            .ok_or_else(|| ValueError::expected(&describe(kind), json)),
    }
}

fn to_scalar(kind: &Kind, text: &str) -> Option<Value> {
    Some(match kind {
        Kind::Bool => Value::Bool(values::parse_boolean(text)?),
        Kind::Int32 | Kind::Sint32 | Kind::Sfixed32 => Value::I32(parse::integer(text)?.try_into().ok()?),
        Kind::Int64 | Kind::Sint64 | Kind::Sfixed64 => Value::I64(parse::integer(text)?.try_into().ok()?),
        Kind::Uint32 | Kind::Fixed32 => Value::U32(parse::integer(text)?.try_into().ok()?),
        Kind::Uint64 | Kind::Fixed64 => Value::U64(parse::integer(text)?.try_into().ok()?),
        Kind::Float => Value::F32(parse::float(text)?),
        Kind::Double => Value::F64(parse::float(text)?),
        Kind::String => Value::String(text.to_owned()),
        Kind::Bytes => Value::Bytes(parse::bytes(text)?.into()),
        Kind::Enum(labels) => Value::EnumNumber(
            labels.get_value_by_name(text).map(|label| label.number()).or_else(|| text.parse().ok())?,
        ),
        Kind::Message(_) => return None,
    })
}

/// Names the values of a scalar type, for an error.
fn describe(kind: &Kind) -> String {
    match kind {
        Kind::Enum(labels) => {
            let names: Vec<String> = labels.values().take(20).map(|label| label.name().to_owned()).collect();
            format!("one of {}", names.join(", "))
        }
        Kind::Bytes => "bytes in Base64".to_owned(),
        _ => format!("{kind:?}"),
    }
}
