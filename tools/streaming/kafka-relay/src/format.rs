//! Converts between lines and messages.

use std::borrow::Cow;

use topic_messages::{InvalidMessage, ProducerRecord};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum LineFormat {
    /// A JSON record with key, headers and timestamp.
    Envelope,
    /// Only the message's value.
    Raw,
    /// The output of `kcat -J`.
    Kcat,
}

pub(crate) fn parse_line(format: LineFormat, line: &[u8]) -> Result<ProducerRecord<'_>, InvalidMessage> {
    let decode_result = match format {
        LineFormat::Raw => {
            return Ok(ProducerRecord { value: Some(Cow::Borrowed(line)), ..ProducerRecord::default() });
        }
        LineFormat::Envelope => message::read(line),
        LineFormat::Kcat => message::read_kcat(line),
    };
    let message = decode_result.map_err(|error| match error {
        message::DecodeError::InvalidField(field, reason) => InvalidMessage::field(field, reason),
        message::DecodeError::NotAMessage => {
            InvalidMessage::new("not a record of type message; use --raw for any line")
        }
        error @ message::DecodeError::InvalidJson(_) => InvalidMessage::new(error.to_string()),
    })?;

    Ok(ProducerRecord {
        partition: message.partition,
        time_ms: message.time_ms,
        key: message.key,
        value: message.value,
        headers: message.headers,
    })
}

/// Returns a value as a `--raw` line. Fails for a tombstone or a value that contains a line feed.
pub(crate) fn raw_line(value: Option<&[u8]>) -> Result<&[u8], InvalidMessage> {
    let value = value
        .ok_or_else(|| InvalidMessage::field("value", "a tombstone has no line in --raw; leave out --raw"))?;
    if value.contains(&b'\n') {
        return Err(InvalidMessage::field(
            "value",
            "it contains a line feed, which --raw cannot keep; leave out --raw",
        ));
    }
    Ok(value)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn raw_format_rejects_tombstones_and_line_feeds() {
        assert_eq!(raw_line(Some(b"a")), Ok(&b"a"[..]));
        assert!(raw_line(None).is_err() && raw_line(Some(b"a\nb")).is_err());
    }
}
