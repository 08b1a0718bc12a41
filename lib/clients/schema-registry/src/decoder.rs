//! Decodes keys and values to JSON.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use typed_json::{Columns, ValueError};

use crate::registry::{Codec, Registry};
use crate::{Error, frame};

/// The maximum number of IDs in the cache, which damaged messages could otherwise fill without end.
const MAX_CACHED_IDS: usize = 4096;

/// The time after which the registry is asked again for an ID that it lacked.
const ABSENCE_TTL: Duration = Duration::from_mins(1);

/// The time that a replica of the registry gets to learn of a new schema.
const REPLICATION_WAIT: Duration = Duration::from_millis(500);

#[derive(Clone, Debug)]
enum Cached {
    Codec(Arc<Codec>),
    AbsentAt(Instant),
}

/// The key and the value of a message, as JSON where they were framed. A key that is a string has no quotes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Decoded<'a> {
    /// The key, if the message has one.
    pub key: Option<&'a [u8]>,
    /// The value; `None` for a tombstone.
    pub value: Option<&'a [u8]>,
}

/// A decoder for messages of any topic and schema. Each thread needs its own clone.
#[derive(Clone, Debug)]
pub struct Decoder {
    registry: Registry,
    cache: HashMap<u32, Cached>,
    /// The time of the last [`REPLICATION_WAIT`], if the registry still lacked the ID after it.
    waited_at: Option<Instant>,
    key: Vec<u8>,
    value: Vec<u8>,
    /// The schema of the last value, and the path to its message type.
    value_schema: Option<(u32, Arc<Codec>)>,
    value_indexes: Vec<usize>,
}

impl Decoder {
    /// Creates a decoder with an empty cache.
    pub fn new(registry: Registry) -> Self {
        Self {
            registry,
            cache: HashMap::new(),
            waited_at: None,
            key: Vec::new(),
            value: Vec::new(),
            value_schema: None,
            value_indexes: Vec::new(),
        }
    }

    /// Decodes a message. A key that cannot be decoded stays as it is, because a binary integer starts with a zero
    /// byte too.
    ///
    /// # Errors
    /// Fails with [`Error::Message`] if the value is framed but invalid, and with [`Error::Registry`] if a schema
    /// cannot be fetched.
    pub fn decode<'a>(
        &'a mut self,
        key: Option<&'a [u8]>,
        value: Option<&'a [u8]>,
    ) -> Result<Decoded<'a>, Error> {
        let is_key_decoded = key.map_or(Ok(false), |key| self.convert_key(key))?;
        let is_value_decoded = value.map_or(Ok(false), |value| self.convert_value(value))?;
        Ok(Decoded {
            key: if is_key_decoded { Some(&self.key) } else { key },
            value: if is_value_decoded { Some(&self.value) } else { value },
        })
    }

    /// Decodes only a value.
    ///
    /// # Errors
    /// As [`Decoder::decode`].
    pub fn decode_value<'a>(&'a mut self, value: &'a [u8]) -> Result<&'a [u8], Error> {
        Ok(if self.convert_value(value)? { &self.value } else { value })
    }

    /// Returns the ID of the last value's schema, or `None` if that value was not framed.
    pub fn schema_id(&self) -> Option<u32> {
        self.value_schema.as_ref().map(|(id, _)| *id)
    }

    /// Returns the columns of the last value's Avro or Protobuf schema; for Debezium's envelope, those of its rows.
    pub fn columns(&self) -> Option<Columns> {
        match &*self.value_schema.as_ref()?.1 {
            Codec::Avro(schema) => Some(schema.columns()),
            Codec::Protobuf(schema) => Some(schema.message_at(&self.value_indexes)?.columns()),
            Codec::Json => None,
        }
    }

    /// Decodes a value into `self.value`. Returns false if it is not framed.
    fn convert_value(&mut self, value: &[u8]) -> Result<bool, Error> {
        let previous = self.value_schema.take();
        let Some((id, payload)) = frame::split(value) else { return Ok(false) };
        let codec = match previous {
            Some((previous_id, codec)) if previous_id == id => codec,
            _ => self.codec(id)?.ok_or_else(|| Error::Message(format!("the registry has no schema {id}")))?,
        };
        let result = convert(&codec, payload, &mut self.value_indexes, &mut self.value);
        self.value_schema = Some((id, codec));
        result
            .map(|()| true)
            .map_err(|error| Error::Message(format!("the value does not fit schema {id}: {error}")))
    }

    /// Decodes a key into `self.key`. Returns false if it is not framed or cannot be decoded.
    fn convert_key(&mut self, key: &[u8]) -> Result<bool, Error> {
        let Some((id, payload)) = frame::split(key) else { return Ok(false) };
        let Some(codec) = self.codec(id)? else { return Ok(false) };
        if convert(&codec, payload, &mut Vec::new(), &mut self.key).is_err() {
            return Ok(false);
        }
        if self.key.starts_with(b"\"")
            && let Ok(text) = serde_json::from_slice::<String>(&self.key)
        {
            self.key = text.into_bytes();
        }

        Ok(true)
    }

    fn codec(&mut self, id: u32) -> Result<Option<Arc<Codec>>, Error> {
        match self.cache.get(&id) {
            Some(Cached::Codec(codec)) => return Ok(Some(Arc::clone(codec))),
            Some(Cached::AbsentAt(time)) if time.elapsed() < ABSENCE_TTL => return Ok(None),
            // An ID is a positive Java integer.
            _ if id == 0 || i32::try_from(id).is_err() => return Ok(None),
            _ => {}
        }

        let mut text = self.registry.schema_by_id(id)?;
        // A replica may not know a new schema yet, so wait and ask again. After a wait in vain, there is none for a
        // while, so that a topic of damaged messages is still read quickly.
        if text.is_none() && self.waited_at.is_none_or(|time| time.elapsed() > ABSENCE_TTL) {
            std::thread::sleep(REPLICATION_WAIT);
            text = self.registry.schema_by_id(id)?;
            self.waited_at = text.is_none().then(Instant::now);
        }

        let codec = text.map(|text| self.registry.compile(id, &text)).transpose()?.map(Arc::new);
        if self.cache.len() >= MAX_CACHED_IDS {
            self.cache.clear();
        }

        self.cache.insert(id, codec.clone().map_or_else(|| Cached::AbsentAt(Instant::now()), Cached::Codec));
        Ok(codec)
    }
}

/// Replaces `json` by that of a payload.
fn convert(
    codec: &Codec,
    mut payload: &[u8],
    indexes: &mut Vec<usize>,
    json: &mut Vec<u8>,
) -> Result<(), ValueError> {
    json.clear();
    match codec {
        // Confluent's serializers write plain bytes without Avro's length.
        Codec::Avro(schema) if schema.is_bytes() => typed_json::write::bytes(payload, json),
        Codec::Avro(schema) => {
            schema.decode(&mut payload, json)?;
            if !payload.is_empty() {
                return Err(ValueError::new("bytes follow its end"));
            }
        }
        Codec::Protobuf(schema) => {
            let message_type =
                frame::read_indexes(&mut payload, indexes).and_then(|()| schema.message_at(indexes));
            message_type
                .ok_or_else(|| ValueError::new("the schema has no such message type"))?
                .decode(payload, json)?;
        }
        Codec::Json => {
            serde_json::from_slice::<serde::de::IgnoredAny>(payload)
                .map_err(|error| ValueError::new(format!("not JSON: {error}")))?;
            typed_json::write::json(payload, json);
        }
    }

    Ok(())
}
