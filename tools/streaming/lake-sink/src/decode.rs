//! Turns Kafka messages into rows, and decodes those of a schema registry.

use std::collections::BTreeMap;
use std::sync::Arc;

use cli::Context;
use lake::{InvalidRow, RowIdentity};
use ndjson::FieldNameChecker;
use process::StopSignal;
use schema_registry_options::{DecodeError, Decoded, Decoder, NEEDS_REGISTRY, is_framed};

use crate::Args;
use crate::job::Job;
use crate::loader::Loader;
use crate::row::{Row, RowOrigin};
use crate::topic_identity::fingerprint;

pub(crate) struct MessageDecoder {
    decoder: Option<Decoder>,
    /// The schema of each topic's last message, whose column types the loader has.
    schema_ids: BTreeMap<String, Option<u32>>,
    /// The JSON of the current message's key and value.
    key: Option<Vec<u8>>,
    value: Option<Vec<u8>>,
}

impl MessageDecoder {
    pub(crate) fn new(job: &Job, args: &Args, stop: &Arc<StopSignal>) -> cli::Result<Self> {
        let registry =
            args.registry.connect(job.kafka.as_ref().and_then(|kafka| kafka.registry.as_ref()), stop)?;
        Ok(Self { decoder: registry.map(Decoder::new), schema_ids: BTreeMap::new(), key: None, value: None })
    }

    /// Writes the `number`th message of this run, or rejects it if it cannot be decoded.
    #[inline]
    pub(crate) fn load(
        &mut self,
        loader: &mut dyn Loader<'_>,
        message: &kafka::Message,
        partition: &str,
        number: u64,
        expected_fields: &mut FieldNameChecker,
    ) -> cli::Result<()> {
        let (topic, raw) = (message.topic(), Decoded { key: message.key(), value: message.value() });
        let (decoded, problem) = match &mut self.decoder {
            None => (raw, message.value().is_some_and(is_framed).then(|| NEEDS_REGISTRY.to_owned())),
            Some(decoder) => match decoder.decode(raw.key, raw.value) {
                Ok(Decoded { key, value }) => {
                    (self.key, self.value) = (key.map(<[u8]>::to_vec), value.map(<[u8]>::to_vec));
                    if message.value().is_some_and(is_framed)
                        && self.schema_ids.get(topic) != Some(&decoder.schema_id())
                    {
                        self.schema_ids.insert(topic.to_owned(), decoder.schema_id());
                        loader.run().declare_columns(
                            topic,
                            &schema_registry_options::columns(decoder).unwrap_or_default(),
                        );
                    }
                    (Decoded { key: self.key.as_deref(), value: self.value.as_deref() }, None)
                }
                Err(DecodeError::Message(reason)) => (raw, Some(reason)),
                Err(error) => return Err(error).context(format!("decoding a message of {topic}")),
            },
        };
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
        loader.write_row(topic, partition, row)
    }
}
