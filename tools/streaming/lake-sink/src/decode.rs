//! Turns Kafka messages into rows, and decodes those of a schema registry.

use std::collections::BTreeMap;
use std::sync::Arc;

use cli::Context;
use lake::{InvalidRow, RowIdentity};
use message::json_null;
use ndjson::FieldNameChecker;
use process::StopSignal;
use schema_registry::{Decoded, Decoder, Error as DecodeError, NEEDS_REGISTRY, is_framed};
use streaming_records::SourceColumns;

use crate::Args;
use crate::iceberg::load::Loader;
use crate::job::Job;
use crate::loader::RunState;
use crate::row::{Row, RowOrigin};
#[cfg(not(minimal_build))]
use crate::topic_identity::fingerprint;

pub(crate) struct MessageDecoder {
    decoder: Option<Decoder>,
    /// The schema of each topic's last message, whose column types the loader has.
    schema_ids: BTreeMap<String, Option<u32>>,
    /// The header with the column types that each topic's source has last sent.
    column_headers: BTreeMap<String, Vec<u8>>,
    /// The JSON of the current message's key and value.
    key: Option<Vec<u8>>,
    value: Option<Vec<u8>>,
}

impl MessageDecoder {
    pub(crate) fn new(job: &Job, args: &Args, stop: &Arc<StopSignal>) -> cli::Result<Self> {
        let registry =
            args.registry.connect(job.kafka.as_ref().and_then(|kafka| kafka.registry.as_ref()), stop)?;
        Ok(Self {
            decoder: registry.map(Decoder::new),
            schema_ids: BTreeMap::new(),
            column_headers: BTreeMap::new(),
            key: None,
            value: None,
        })
    }

    /// Makes the next message of a topic declare its columns, even if they are the same.
    #[cfg(not(minimal_build))]
    pub(crate) fn forget_columns(&mut self, topic: &str) {
        self.schema_ids.remove(topic);
        self.column_headers.remove(topic);
    }

    /// Declares the columns of a message's header, if they are new.
    #[inline]
    pub(crate) fn read_columns<'a>(
        &mut self,
        run: &mut RunState,
        topic: &str,
        mut headers: impl Iterator<Item = (&'a [u8], Option<&'a [u8]>)>,
    ) {
        let Some((_, Some(json))) = headers.find(|(name, _)| *name == SourceColumns::HEADER) else { return };
        if self.column_headers.get(topic).is_none_or(|known| known != json) {
            self.column_headers.insert(topic.to_owned(), json.to_vec());
            run.set_message_columns(topic, serde_json::from_slice(json).unwrap_or_default());
        }
    }

    /// Decodes a message of a schema registry, and declares the columns of a new schema. Returns the key and the value
    /// as they are, and the reason, if the value cannot be decoded.
    #[inline]
    fn decode<'a>(
        &'a mut self,
        run: &mut RunState,
        topic: &str,
        raw: Decoded<'a>,
    ) -> cli::Result<(Decoded<'a>, Option<String>)> {
        let is_value_framed = raw.value.is_some_and(is_framed);
        let Some(decoder) = &mut self.decoder else {
            return Ok((raw, is_value_framed.then(|| NEEDS_REGISTRY.to_owned())));
        };

        match decoder.decode(raw.key, raw.value) {
            Ok(Decoded { key, value }) => {
                self.key = key.map(<[u8]>::to_vec);
                self.value = value.map(<[u8]>::to_vec);
            }
            Err(DecodeError::Message(reason)) => return Ok((raw, Some(reason))),
            Err(error) => return Err(error).context(format!("decoding a message of {topic}")),
        }

        if is_value_framed && self.schema_ids.get(topic) != Some(&decoder.schema_id()) {
            self.schema_ids.insert(topic.to_owned(), decoder.schema_id());
            run.declare_columns(topic, &schema_registry::columns(decoder).unwrap_or_default());
        }
        Ok((Decoded { key: self.key.as_deref(), value: self.value.as_deref() }, None))
    }

    /// Writes the row of a line of `--messages`, or rejects it if it cannot be decoded.
    #[inline]
    pub(crate) fn load_line(
        &mut self,
        loader: &mut Loader,
        message: &message::Message,
        (topic, partition): (&str, &str),
        row: Row,
    ) -> cli::Result<()> {
        let raw = Decoded { key: message.key.as_deref(), value: message.value.as_deref() };
        self.read_columns(
            loader.run(),
            topic,
            message.headers.iter().map(|(name, value)| (&**name, value.as_deref())),
        );

        let (decoded, problem) = self.decode(loader.run(), topic, raw)?;
        if let Some(reason) = problem {
            loader.finish_sampling(topic)?;
            return loader.reject_row(topic, partition, &row, 0, InvalidRow { field: None, reason });
        }

        // A message that decoding has not changed is written as it is. A decoded one needs a new line as its origin.
        let (RowOrigin::Line { name, .. }, true) = (row.origin, decoded != raw) else {
            let headers = message.headers.iter().map(|(name, value)| (&**name, value.as_deref()));
            let marked = mark_json_nulls(row.value, headers);
            let value = marked.as_ref().map_or(row.value, String::as_bytes);
            return loader.write_row(topic, partition, Row { value, ..row });
        };

        loader.run().has_decoded_rows = true;
        let decoded_message = message::MessageRef {
            topic: Some(topic),
            partition: message.partition,
            offset: message.offset,
            time_ms: message.time_ms,
            key: decoded.key,
            value: decoded.value,
        };

        let headers = message.headers.iter().map(|(name, value)| (&**name, value.as_deref()));
        let mut line = Vec::new();
        message::Writer::default().write(&decoded_message, headers, &mut line);
        let origin = RowOrigin::Line { bytes: &line, name };
        loader.write_row(topic, partition, Row { origin, value: decoded.value.unwrap_or_default(), ..row })
    }

    /// Writes the `number`th message of this run, or rejects it if it cannot be decoded.
    #[cfg(not(minimal_build))]
    #[inline]
    pub(crate) fn load(
        &mut self,
        loader: &mut Loader,
        message: &kafka::Message,
        partition: &str,
        number: u64,
        expected_fields: &mut FieldNameChecker,
    ) -> cli::Result<()> {
        let topic = message.topic();
        let raw = Decoded { key: message.key(), value: message.value() };
        self.read_columns(loader.run(), topic, message.headers());

        let (decoded, problem) = self.decode(loader.run(), topic, raw)?;
        let identity = fingerprint(message);
        let row = Row {
            offset: identity.offset,
            number,
            origin: RowOrigin::Message(message, &decoded),
            identity: RowIdentity::Message(identity),
            value: decoded.value.unwrap_or_default(),
        };

        if let Some(reason) = problem {
            loader.finish_sampling(topic)?;
            return loader.reject_row(topic, partition, &row, 0, InvalidRow { field: None, reason });
        }

        expected_fields.observe_row(row.value);
        let marked = mark_json_nulls(row.value, message.headers());
        let value = marked.as_ref().map_or(row.value, String::as_bytes);
        loader.write_row(topic, partition, Row { value, ..row })
    }
}

/// Returns a row with a mark for each null of JSON; `None` unless its headers name one.
#[inline]
fn mark_json_nulls<'a>(
    row: &[u8],
    mut headers: impl Iterator<Item = (&'a [u8], Option<&'a [u8]>)>,
) -> Option<String> {
    let (_, names) = headers.find(|(name, _)| *name == json_null::HEADER)?;
    let names: Vec<String> = serde_json::from_slice(names?).ok()?;
    json_null::mark(str::from_utf8(row).ok()?, &names)
}
