//! Converts Avro and Protobuf messages from and to JSON, with a schema registry.

use std::sync::Arc;

use cli::Context;
use pipeline::Pipeline;
use process::StopSignal;
use schema_registry::{Decoded, Decoder, Encoders, Error as DecodeError};
use topic_messages::InvalidMessage;

use crate::Args;
use crate::job::Endpoint;

/// The decoder of the source topic and the encoders of the destination topic.
#[derive(Clone, Default)]
pub(crate) struct Codec {
    /// `None` without a registry.
    decoder: Option<Decoder>,
    pub(crate) encoders: Encoders,
}

impl Codec {
    /// Connects to the registry, if there is one, and registers the schemas of the destination.
    pub(crate) fn open(
        args: &Args,
        document: Option<&Pipeline>,
        to: &Endpoint,
        stop: &Arc<StopSignal>,
    ) -> cli::Result<Self> {
        let document_registry = document.and_then(|document| document.kafka.as_ref()?.registry.as_ref());
        let registry = args.registry.connect(document_registry, stop)?;
        let encoders = match to {
            Endpoint::Pipe => Encoders::default(),
            Endpoint::Topic(name) => {
                let directory = kafka_options::document_directory(args.pipeline.as_ref());
                args.encoding.encoders(registry.as_ref(), name, to.topic_in(document), directory)?
            }
        };
        Ok(Self { decoder: registry.map(Decoder::new), encoders })
    }

    /// Whether values must be JSON, because they are encoded.
    pub(crate) fn encodes_values(&self) -> bool {
        self.encoders.value.is_some()
    }

    /// Returns a message's key and value, as JSON where the registry has their schema. The inner error concerns
    /// only this message.
    ///
    /// # Errors
    /// Fails if the registry cannot be asked.
    #[inline]
    pub(crate) fn decode<'a>(
        &'a mut self,
        message: &'a kafka::Message,
    ) -> cli::Result<Result<Decoded<'a>, InvalidMessage>> {
        let key = message.key();
        let value = message.value();
        // Between two topics with schemas, a key keeps its bytes, and so its partition.
        let keeps_key = self.encodes_values() && self.encoders.key.is_none();
        let Some(decoder) = &mut self.decoder else { return Ok(Ok(Decoded { key, value })) };
        match decoder.decode(key.filter(|_| !keeps_key), value) {
            Ok(decoded) => Ok(Ok(Decoded { key: decoded.key.or(key), ..decoded })),
            Err(DecodeError::Message(reason)) => Ok(Err(InvalidMessage::field("value", reason))),
            Err(error) => Err(error).context("decoding a message"),
        }
    }
}
