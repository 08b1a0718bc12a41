//! A conversation with a sender.

use std::io::{Read, Write};
use std::ops::Range;
use std::sync::Arc;
use std::sync::mpsc::{SyncSender, sync_channel};
use std::time::{Duration, SystemTime};

use fault::Fault;
use fluent::{Error, EventTime, Framer, Message, NdjsonRows};

use crate::door::Door;
use crate::known::Print;
use crate::room::{Part, Room};
use crate::socket::Line;

/// So much is read at a time, and every sender has this much room.
const READ_BYTES: usize = 64 << 10;
/// What unpacks to no more than this needs nobody's leave.
const SMALL_BYTES: usize = 1 << 20;
/// All that is longer shares so much,
const SHARED_BYTES: usize = 256 << 20;
/// and so many are unpacked at a time.
const UNPACKED: usize = 4;
/// How long somebody waits for room.
const PATIENCE: Duration = Duration::from_secs(30);

const NO_ROOM: &str = "too many large chunks at the same time";

/// Why nothing more is taken from a sender, and the way out, where it is known.
#[derive(Debug)]
pub(crate) struct Trouble {
    pub(crate) why: String,
    pub(crate) hint: Option<String>,
}

impl From<String> for Trouble {
    fn from(why: String) -> Self {
        Self { why, hint: None }
    }
}

impl From<&str> for Trouble {
    fn from(why: &str) -> Self {
        why.to_owned().into()
    }
}

impl From<Error> for Trouble {
    fn from(error: Error) -> Self {
        Self { why: error.to_string(), hint: error.hint() }
    }
}

type Result<T> = std::result::Result<T, Trouble>;

/// Events that came together from one sender.
pub(crate) struct Parcel {
    /// Their rows.
    pub(crate) rows: Vec<u8>,
    pub(crate) chunks: Vec<Chunk>,
    /// Gets the room back once they are safe; hears nothing if they are not.
    pub(crate) safe: SyncSender<Vec<u8>>,
}

/// Rows that belong together.
pub(crate) struct Chunk {
    /// Where they end.
    pub(crate) end: usize,
    pub(crate) count: u64,
    /// By what it would be known again, if its sender gave it a name.
    pub(crate) print: Option<Print>,
}

/// What all conversations share.
pub(crate) struct Shared {
    pub(crate) door: Door,
    pub(crate) limit_bytes: usize,
    bytes: Arc<Room>,
    hands: Arc<Room>,
}

impl Shared {
    pub(crate) fn new(door: Door, limit_bytes: usize) -> Self {
        let bytes = Room::new(SHARED_BYTES.max(limit_bytes.saturating_mul(2)));
        Self { door, limit_bytes, bytes, hands: Room::new(UNPACKED) }
    }
}

/// A conversation.
pub(crate) struct Connection<'a> {
    shared: &'a Shared,
    line: Line,
    /// What came and is not gone through yet lies from `start` to `end`.
    buffer: Vec<u8>,
    start: usize,
    end: usize,
    /// The room beyond everybody's that the buffer takes.
    held: Option<Part>,
    extent: Framer,
    rows: NdjsonRows,
    chunks: Vec<Chunk>,
    acks: Vec<u8>,
    /// Leave to unpack something large, until its rows are safe.
    hand: Option<Part>,
    parcels: &'a SyncSender<Parcel>,
    /// What was odd and is not told again.
    odd: Option<String>,
}

impl<'a> Connection<'a> {
    pub(crate) fn new(shared: &'a Shared, line: Line, parcels: &'a SyncSender<Parcel>) -> Self {
        Self {
            shared,
            line,
            buffer: Vec::new(),
            start: 0,
            end: 0,
            held: None,
            extent: Framer::new(shared.limit_bytes),
            rows: NdjsonRows::new(EventTime::default()),
            chunks: Vec::new(),
            acks: Vec::new(),
            hand: None,
            parcels,
            odd: None,
        }
    }

    /// Takes what comes until the sender leaves; or tells why nothing more is taken from it.
    pub(crate) fn serve(&mut self) -> Result<()> {
        if self.shared.door.asks && !self.greet()? {
            return Ok(());
        }
        loop {
            let went = self.take_whole();
            // What came before something bad is good.
            if !self.deliver()? || went? && !self.read()? {
                return Ok(());
            }
        }
    }

    /// Takes the messages that are there whole; false if there may be more of them.
    fn take_whole(&mut self) -> Result<bool> {
        self.rows.set_now(now());
        while self.rows.bytes.len() < SMALL_BYTES {
            let Some(length) = self.whole()? else { return Ok(true) };
            let message = self.start..self.start + length;
            self.start = message.end;
            self.take(message)?;
        }
        Ok(false)
    }

    /// Whether anything came at all: balancers look whether we are there, and leave.
    pub(crate) fn has_heard(&mut self) -> bool {
        self.line.socket().has_heard
    }

    /// What is odd about a sender that is served all the same.
    pub(crate) fn odd(&mut self) -> Option<String> {
        self.odd.take()
    }

    /// Asks who it is; false if it left, as a balancer does that looks whether we are there.
    fn greet(&mut self) -> Result<bool> {
        let hello = self.shared.door.hello()?;
        self.say(&hello.encode())?;
        let length = loop {
            match self.whole()? {
                Some(length) => break length,
                None if self.read()? => {}
                None => return Ok(false),
            }
        };
        let bytes = &self.buffer[self.start..self.start + length];
        let Message::Ping(ping) = Message::parse(bytes, SMALL_BYTES)? else {
            return Err("it sends events without proving that it knows the key".into());
        };
        self.start += length;
        let (answer, judged) = self.shared.door.judge(&ping, &hello);
        self.say(&answer.encode())?;
        judged.map(|()| true).map_err(|why| format!("{why} ({})", ping.host()).into())
    }

    /// The length of the next message, if it is there whole.
    fn whole(&mut self) -> Result<Option<usize>> {
        Ok(self.extent.message_len(&self.buffer[self.start..self.end])?)
    }

    /// Adds the events of a message to those that came with it.
    fn take(&mut self, message: Range<usize>) -> Result<()> {
        if message.len() <= SMALL_BYTES {
            match self.add(message.clone(), SMALL_BYTES.min(self.shared.limit_bytes)) {
                // It unpacks to more.
                Err(Error::TooLong(limit)) if limit < self.shared.limit_bytes => {}
                added => return Ok(added?),
            }
        }
        if self.hand.is_none() {
            self.hand = Some(self.shared.hands.take(1, PATIENCE).ok_or(NO_ROOM)?);
        }
        Ok(self.add(message, self.shared.limit_bytes)?)
    }

    fn add(&mut self, message: Range<usize>, limit_bytes: usize) -> fluent::Result<()> {
        let events = match Message::parse(&self.buffer[message], limit_bytes)? {
            Message::Heartbeat => return Ok(()),
            Message::Ping(_) => return Err(Error::Malformed("it sends a login that was not requested")),
            Message::Events(events) => events,
        };
        let count = events.append_to(&mut self.rows)?;
        if let Some(size) = events.size.filter(|size| *size != count) {
            self.odd = Some(format!("a chunk of {} declares {size} events, but has {count}", events.tag));
        }
        if let Some(chunk) = events.chunk_id {
            self.acks.extend(fluent::encode_ack(chunk));
        }
        let print = events.chunk_id.map(|chunk| Print::of(chunk, &events));
        self.chunks.push(Chunk { end: self.rows.bytes.len(), count, print });
        Ok(())
    }

    /// Hands over what came, waits until it is safe, and says so. False if nobody takes it any more.
    fn deliver(&mut self) -> Result<bool> {
        if !self.chunks.is_empty() {
            let (safe, is_safe) = sync_channel(1);
            let rows = std::mem::take(&mut self.rows.bytes);
            let parcel = Parcel { rows, chunks: std::mem::take(&mut self.chunks), safe };
            if self.parcels.send(parcel).is_err() {
                return Ok(false);
            }
            let Ok(mut room) = is_safe.recv() else { return Ok(false) };
            room.clear();
            room.shrink_to(READ_BYTES);
            (self.rows.bytes, self.hand) = (room, None);
        }
        if !self.acks.is_empty() {
            let acks = std::mem::take(&mut self.acks);
            self.say(&acks)?;
        }
        Ok(true)
    }

    /// Reads more; false if nothing more comes.
    fn read(&mut self) -> Result<bool> {
        self.make_room()?;
        self.line.socket().is_idle = self.start == self.end;
        let read = self
            .line
            .read(&mut self.buffer[self.end..])
            .map_err(|error| cli::normalize_message(&error.to_string()))?;
        self.end += read;
        if read == 0 && self.start < self.end {
            return Err(format!(
                "it disconnected in the middle of a message, after {} bytes",
                self.end - self.start
            )
            .into());
        }
        Ok(read > 0)
    }

    /// Makes room for as much of the message as is known.
    fn make_room(&mut self) -> Result<()> {
        self.buffer.copy_within(self.start..self.end, 0);
        (self.start, self.end) = (0, self.end - self.start);
        if self.end == 0 && self.held.take().is_some() {
            self.buffer = Vec::new();
        }
        let wanted = self.extent.min_len().max(self.end + 1);
        if wanted > self.buffer.len() {
            // Twice as much each time, where nobody knows how much comes.
            let size = wanted.max(2 * self.buffer.len()).max(READ_BYTES);
            if size > READ_BYTES {
                // The old part goes first: who waits for more while it holds some would wait for its like.
                self.held = None;
                self.held = Some(self.shared.bytes.take(size, PATIENCE).ok_or(NO_ROOM)?);
            }
            self.buffer.resize(size, 0);
        }
        Ok(())
    }

    fn say(&mut self, bytes: &[u8]) -> Result<()> {
        let said = self.line.write_all(bytes).and_then(|()| self.line.flush());
        said.map_err(|error| format!("answering: {}", cli::normalize_message(&error.to_string())).into())
    }
}

fn now() -> EventTime {
    let since = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
    EventTime { seconds: i64::try_from(since.as_secs()).unwrap_or_default(), nanos: since.subsec_nanos() }
}
