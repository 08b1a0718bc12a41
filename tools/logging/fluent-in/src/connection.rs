//! One sender's connection: handshake, message decoding and acknowledgements.

use std::io::{Read, Write};
use std::ops::Range;
use std::sync::Arc;
use std::sync::mpsc::{SyncSender, sync_channel};
use std::time::{Duration, SystemTime};

use fault::Fault;
use log_formats::fluent::{Error, EventTime, Framer, Message, NdjsonRows};

use crate::auth::Authenticator;
use crate::dedup::Fingerprint;
use crate::semaphore::{Permit, Semaphore};
use crate::socket::Transport;

/// Size of a read, and of the buffer that each connection gets without using the shared budget.
const READ_BUFFER_BYTES: usize = 64 << 10;
/// Messages that decompress to at most this size need no decompression permit.
const SMALL_MESSAGE_BYTES: usize = 1 << 20;
/// Memory budget shared by all buffers that are larger than `READ_BUFFER_BYTES`.
const SHARED_BUFFER_BYTES: usize = 256 << 20;
/// Maximum number of large messages that are decompressed concurrently.
const MAX_CONCURRENT_DECOMPRESSIONS: usize = 4;
/// Time that a connection waits for buffer memory or a decompression permit.
const PERMIT_TIMEOUT: Duration = Duration::from_secs(30);

const OVERLOADED_MESSAGE: &str = "too many large chunks at the same time";

/// The reason for closing a connection, with a hint for the user if there is one.
#[derive(Debug)]
pub(crate) struct ConnectionError {
    pub(crate) reason: String,
    pub(crate) hint: Option<String>,
}

impl From<String> for ConnectionError {
    fn from(reason: String) -> Self {
        Self { reason, hint: None }
    }
}

impl From<&str> for ConnectionError {
    fn from(reason: &str) -> Self {
        reason.to_owned().into()
    }
}

impl From<Error> for ConnectionError {
    fn from(error: Error) -> Self {
        Self { reason: error.to_string(), hint: error.hint() }
    }
}

type Result<T> = std::result::Result<T, ConnectionError>;

/// Events from one connection that are written and acknowledged together.
pub(crate) struct EventBatch {
    /// The events as NDJSON.
    pub(crate) rows: Vec<u8>,
    pub(crate) chunks: Vec<Chunk>,
    /// Receives the `rows` buffer back once the events are stored. Dropped without a message if they are not.
    pub(crate) on_stored: SyncSender<Vec<u8>>,
}

/// The events of one forward message within an [`EventBatch`].
pub(crate) struct Chunk {
    /// Offset in the batch's `rows` at which the chunk's events end.
    pub(crate) end_offset: usize,
    pub(crate) event_count: u64,
    /// Identifies the chunk if it is sent again. `None` if the sender gave it no chunk ID.
    pub(crate) fingerprint: Option<Fingerprint>,
}

/// Settings and resource limits that all connections share.
pub(crate) struct SharedState {
    pub(crate) auth: Authenticator,
    pub(crate) max_chunk_bytes: usize,
    buffer_budget: Arc<Semaphore>,
    decompression_slots: Arc<Semaphore>,
}

impl SharedState {
    pub(crate) fn new(auth: Authenticator, max_chunk_bytes: usize) -> Self {
        let buffer_budget = Semaphore::new(SHARED_BUFFER_BYTES.max(max_chunk_bytes.saturating_mul(2)));
        Self {
            auth,
            max_chunk_bytes,
            buffer_budget,
            decompression_slots: Semaphore::new(MAX_CONCURRENT_DECOMPRESSIONS),
        }
    }
}

pub(crate) struct Connection<'a> {
    shared: &'a SharedState,
    transport: Transport,
    /// Received bytes. Those from `unread_start` to `unread_end` are not decoded yet.
    buffer: Vec<u8>,
    unread_start: usize,
    unread_end: usize,
    /// The buffer's share of the memory budget, if it is larger than `READ_BUFFER_BYTES`.
    buffer_permit: Option<Permit>,
    framer: Framer,
    rows: NdjsonRows,
    chunks: Vec<Chunk>,
    acks: Vec<u8>,
    /// Permit to decompress large messages, held until their events are stored.
    decompression_permit: Option<Permit>,
    batches: &'a SyncSender<EventBatch>,
    /// The latest protocol irregularity. It is logged once, when the connection ends.
    warning: Option<String>,
}

impl<'a> Connection<'a> {
    pub(crate) fn new(
        shared: &'a SharedState,
        transport: Transport,
        batches: &'a SyncSender<EventBatch>,
    ) -> Self {
        Self {
            shared,
            transport,
            buffer: Vec::new(),
            unread_start: 0,
            unread_end: 0,
            buffer_permit: None,
            framer: Framer::new(shared.max_chunk_bytes),
            rows: NdjsonRows::new(EventTime::default()),
            chunks: Vec::new(),
            acks: Vec::new(),
            decompression_permit: None,
            batches,
            warning: None,
        }
    }

    /// Receives events until the sender disconnects. An error gives the reason for closing the connection.
    pub(crate) fn serve(&mut self) -> Result<()> {
        if self.shared.auth.requires_handshake && !self.handshake()? {
            return Ok(());
        }
        loop {
            let decode_result = self.decode_buffered();
            // Valid messages before an invalid one are delivered before the error is returned.
            let is_sink_open = self.deliver()?;
            if !is_sink_open {
                return Ok(());
            }

            let needs_input = decode_result?;
            if needs_input && !self.fill_buffer()? {
                return Ok(());
            }
        }
    }

    /// Decodes the complete messages in the buffer. Returns false if it stopped early, so that some may
    /// remain.
    fn decode_buffered(&mut self) -> Result<bool> {
        self.rows.set_now(now());
        while self.rows.bytes.len() < SMALL_MESSAGE_BYTES {
            let Some(length) = self.next_message_length()? else { return Ok(true) };
            let message = self.unread_start..self.unread_start + length;
            self.unread_start = message.end;
            self.decode_message(message)?;
        }
        Ok(false)
    }

    /// Whether the peer sent any bytes. Health checks of load balancers connect and close without sending
    /// any.
    pub(crate) fn has_received_data(&mut self) -> bool {
        self.transport.socket().has_received_data
    }

    /// Takes the warning about a protocol irregularity that did not close the connection.
    pub(crate) fn take_warning(&mut self) -> Option<String> {
        self.warning.take()
    }

    /// Authenticates the sender with HELO, PING and PONG. Returns false if the peer disconnects first, as a
    /// health check does.
    fn handshake(&mut self) -> Result<bool> {
        let hello = self.shared.auth.hello()?;
        self.send(&hello.encode())?;
        let length = loop {
            match self.next_message_length()? {
                Some(length) => break length,
                None if self.fill_buffer()? => {}
                None => return Ok(false),
            }
        };

        let bytes = &self.buffer[self.unread_start..self.unread_start + length];
        let Message::Ping(ping) = Message::parse(bytes, SMALL_MESSAGE_BYTES)? else {
            return Err("it sends events without proving that it knows the key".into());
        };

        self.unread_start += length;
        let (pong, verdict) = self.shared.auth.verify(&ping, &hello);
        self.send(&pong.encode())?;
        verdict.map(|()| true).map_err(|reason| format!("{reason} ({})", ping.host()).into())
    }

    /// Returns the length of the next message, if the buffer holds all of it.
    fn next_message_length(&mut self) -> Result<Option<usize>> {
        Ok(self.framer.message_len(&self.buffer[self.unread_start..self.unread_end])?)
    }

    /// Adds the events of a message to the current batch. Acquires a decompression permit if the message is
    /// large.
    fn decode_message(&mut self, message: Range<usize>) -> Result<()> {
        if message.len() <= SMALL_MESSAGE_BYTES {
            match self.append_events(message.clone(), SMALL_MESSAGE_BYTES.min(self.shared.max_chunk_bytes)) {
                // The message decompresses to more than the small limit: retry with a permit.
                Err(Error::TooLong(limit)) if limit < self.shared.max_chunk_bytes => {}
                result => return Ok(result?),
            }
        }
        if self.decompression_permit.is_none() {
            self.decompression_permit =
                Some(self.shared.decompression_slots.acquire(1, PERMIT_TIMEOUT).ok_or(OVERLOADED_MESSAGE)?);
        }

        Ok(self.append_events(message, self.shared.max_chunk_bytes)?)
    }

    fn append_events(&mut self, message: Range<usize>, max_bytes: usize) -> log_formats::fluent::Result<()> {
        let events = match Message::parse(&self.buffer[message], max_bytes)? {
            Message::Heartbeat => return Ok(()),
            Message::Ping(_) => return Err(Error::Malformed("it sends a login that was not requested")),
            Message::Events(events) => events,
        };
        let event_count = events.append_to(&mut self.rows)?;
        if let Some(size) = events.declared_count.filter(|size| *size != event_count) {
            self.warning =
                Some(format!("a chunk of {} declares {size} events, but has {event_count}", events.tag));
        }

        if let Some(chunk) = events.chunk_id {
            self.acks.extend(log_formats::fluent::encode_ack(chunk));
        }

        let fingerprint = events.chunk_id.map(|chunk| Fingerprint::new(chunk, &events));
        self.chunks.push(Chunk { end_offset: self.rows.bytes.len(), event_count, fingerprint });
        Ok(())
    }

    /// Passes the batch to the sink, waits until it is stored, and sends the acknowledgements. Returns false
    /// if the sink is closed.
    fn deliver(&mut self) -> Result<bool> {
        if !self.chunks.is_empty() {
            let (on_stored, stored_receiver) = sync_channel(1);
            let rows = std::mem::take(&mut self.rows.bytes);
            let batch = EventBatch { rows, chunks: std::mem::take(&mut self.chunks), on_stored };
            if self.batches.send(batch).is_err() {
                return Ok(false);
            }
            let Ok(mut buffer) = stored_receiver.recv() else { return Ok(false) };
            buffer.clear();
            buffer.shrink_to(READ_BUFFER_BYTES);
            self.rows.bytes = buffer;
            self.decompression_permit = None;
        }

        if !self.acks.is_empty() {
            let acks = std::mem::take(&mut self.acks);
            self.send(&acks)?;
        }
        Ok(true)
    }

    /// Reads more bytes into the buffer. Returns false at the end of the stream.
    fn fill_buffer(&mut self) -> Result<bool> {
        self.reserve_buffer()?;
        self.transport.socket().is_idle = self.unread_start == self.unread_end;
        let bytes_read = self
            .transport
            .read(&mut self.buffer[self.unread_end..])
            .map_err(|error| describe_io_error(&error))?;
        self.unread_end += bytes_read;

        if bytes_read == 0 && self.unread_start < self.unread_end {
            return Err(format!(
                "it disconnected in the middle of a message, after {} bytes",
                self.unread_end - self.unread_start
            )
            .into());
        }
        Ok(bytes_read > 0)
    }

    /// Compacts the buffer, and grows it to the part of the next message's length that is known.
    fn reserve_buffer(&mut self) -> Result<()> {
        self.buffer.copy_within(self.unread_start..self.unread_end, 0);
        (self.unread_start, self.unread_end) = (0, self.unread_end - self.unread_start);
        if self.unread_end == 0 && self.buffer_permit.take().is_some() {
            self.buffer = Vec::new();
        }

        let needed_bytes = self.framer.min_len().max(self.unread_end + 1);
        if needed_bytes > self.buffer.len() {
            // At least double the size, because the message's full length may not be known yet.
            let buffer_size = needed_bytes.max(2 * self.buffer.len()).max(READ_BUFFER_BYTES);
            if buffer_size > READ_BUFFER_BYTES {
                // Release the old permit first: connections that wait while holding one could deadlock each
                // other.
                self.buffer_permit = None;
                self.buffer_permit = Some(
                    self.shared
                        .buffer_budget
                        .acquire(buffer_size, PERMIT_TIMEOUT)
                        .ok_or(OVERLOADED_MESSAGE)?,
                );
            }

            self.buffer.resize(buffer_size, 0);
        }

        Ok(())
    }

    fn send(&mut self, bytes: &[u8]) -> Result<()> {
        let write_result = self.transport.write_all(bytes).and_then(|()| self.transport.flush());
        write_result.map_err(|error| format!("answering: {}", describe_io_error(&error)).into())
    }
}

fn now() -> EventTime {
    let since_epoch = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
    EventTime {
        seconds: i64::try_from(since_epoch.as_secs()).unwrap_or_default(),
        nanos: since_epoch.subsec_nanos(),
    }
}

/// Describes a failed read or write. The first one performs the TLS handshake.
fn describe_io_error(error: &std::io::Error) -> String {
    listen_options::explain_client(error).unwrap_or_else(|| cli::normalize_message(&error.to_string()))
}
