//! Encoder and decoder for Fluentd's forward protocol (version 1), for senders and receivers.
//!
//! A receiver finds the end of each message with a [`Framer`], parses it as a [`Message`], and appends its
//! events to [`NdjsonRows`]. A sender parses JSON lines with an [`EventParser`], collects them in a
//! [`Chunk`], and parses a [`Response`] for each chunk. In the handshake ([`Hello`], [`Ping`], [`Pong`]),
//! both sides prove that they know the shared key without sending it.
//!
//! `MessagePack` and JSON are converted value by value, without building a tree. Input is untrusted: sizes
//! and nesting depths are checked before memory is allocated.
//!
//! Specification: <https://github.com/fluent/fluentd/wiki/Forward-Protocol-Specification-v1>.
//!
//! ```
//! use log_formats::fluent::{Chunk, Message, Mode, EventParser, NdjsonRows, EventTime};
//! let (mut chunk, line) = (Chunk::new(Mode::Gzip), br#"{"@timestamp":"2026-01-31T12:00:00.123456789Z","message":"slow"}"#);
//! chunk.push(&EventParser::default().parse(line).unwrap(), EventTime::default());
//! let sent = chunk.encode("app.web", "c1")?;
//!
//! let Message::Events(events) = Message::parse(&sent, 1 << 20)? else { panic!() };
//! let mut rows = NdjsonRows::new(EventTime::default());
//! assert_eq!((events.chunk_id, events.append_to(&mut rows)?), (Some("c1"), 1));
//! let row = r#"{"@timestamp":"2026-01-31T12:00:00.123456789Z","message":"slow","fluent.tag":"app.web"}"#;
//! assert_eq!(String::from_utf8(rows.bytes).unwrap(), format!("{row}\n"));
//! # Ok::<(), log_formats::fluent::Error>(())
//! ```

mod chunk;
mod error;
mod framer;
mod handshake;
mod json;
mod message;
mod number;
mod pack;
mod record;
mod response;
mod rows;
mod time;
mod unpack;

pub use chunk::{Chunk, Mode};
pub use error::{Error, Result};
pub use framer::Framer;
pub use handshake::{Hello, Login, Ping, Pong};
pub use message::{Events, Message};
pub use record::{Event, EventParser};
pub use response::{Response, encode_ack};
pub use rows::NdjsonRows;
pub use time::EventTime;

/// The name of the JSON field that holds an event's tag.
pub const TAG_FIELD: &str = "fluent.tag";
/// The name of the JSON field that holds an event's time.
pub const TIME_FIELD: &str = "@timestamp";
