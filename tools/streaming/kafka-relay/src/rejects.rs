//! Writes rejected messages to a file or a dead-letter topic.

use cli::Error;
use kafka::OutgoingMessage;
use records::Reject;
use topic_messages::InvalidMessage;

use crate::job::RejectTarget;
use crate::progress::Result;
use crate::target::Target;

/// The open destination of rejected messages.
pub(crate) enum Rejects {
    /// No destination: the first bad message ends the run.
    None,
    File(cli::RejectWriter),
    Topic(String),
}

/// A rejected message, unchanged, with the reason.
pub(crate) struct Rejection<'a> {
    /// The message's position in the input, counted from 1.
    pub(crate) line: u64,
    pub(crate) reason: &'a InvalidMessage,
    /// The input line, truncated if it is too long.
    pub(crate) row: &'a [u8],
    pub(crate) row_bytes: u64,
    /// The original message, if the source is a topic.
    pub(crate) message: Option<&'a kafka::Message<'a>>,
}

impl Rejects {
    pub(crate) fn open(target: Option<&RejectTarget>) -> cli::Result<Self> {
        Ok(match target {
            None => Self::None,
            Some(RejectTarget::Topic(name)) => Self::Topic(name.clone()),
            Some(RejectTarget::File(path)) => Self::File(cli::RejectWriter::append(path)?),
        })
    }

    /// Writes a rejected message to the destination.
    ///
    /// # Errors
    /// Returns the reason for the rejection as an error if no destination is configured.
    pub(crate) fn write(
        &mut self,
        context: &str,
        rejection: &Rejection,
        target: Option<&Target>,
    ) -> Result<()> {
        let Rejection { line, reason, row, row_bytes, message } = rejection;
        match (self, target) {
            (Self::File(file), _) => Ok(file.write(&Reject {
                field: reason.field.clone(),
                error: reason.error.clone(),
                ..Reject::new(*line, row, *row_bytes)
            })?),
            (Self::Topic(name), Some(target)) => {
                let error = reason.to_string();
                let line = line.to_string();
                let mut headers: Vec<(&[u8], Option<&[u8]>)> = Vec::new();
                headers.extend(message.iter().flat_map(|message| message.headers()));
                headers.extend([(&b"error"[..], Some(error.as_bytes())), (b"line", Some(line.as_bytes()))]);

                target.send_rejected(&OutgoingMessage {
                    topic: name,
                    key: message.and_then(|message| message.key()),
                    value: message.map_or(Some(row), |message| message.value()),
                    time_ms: message.and_then(kafka::Message::time_ms),
                    headers: &headers,
                    partition: None,
                })
            }
            _ => Err(Error::invalid(format!("{context} {line}"), reason)
                .hint("--reject FILE keeps bad messages and continues")
                .into()),
        }
    }

    pub(crate) fn flush(&mut self) -> cli::Result<()> {
        match self {
            Self::File(file) => file.flush(),
            _ => Ok(()),
        }
    }
}
