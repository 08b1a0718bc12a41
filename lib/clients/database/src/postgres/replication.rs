//! Reads a slot through the streaming replication protocol, which decodes the log only once.
//!
//! The driver cannot open such a connection, so this module logs in with the messages and the SCRAM of
//! `postgres-protocol`. See "Streaming Replication Protocol" in PostgreSQL's manual.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use bytes::{Buf, Bytes, BytesMut};
use futures_util::FutureExt;
use futures_util::future::select_all;
use postgres_protocol::authentication::{md5_hash, sasl};
use postgres_protocol::message::frontend;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::{TcpStream, UnixStream};
use tokio::runtime::Builder;
use tokio::sync::{Notify, mpsc};
use tokio::time::timeout;
use tokio_postgres::SimpleQueryMessage;

use super::connection::{Connection, local_settings, quote_identifier};
use super::pgoutput::format_lsn;
use super::slot::SlotNames;
use super::tls::ConnectorFactory;
use crate::url::{ChannelBinding, Server, TlsFiles};
use crate::{Error, Result, hosts};

/// The server closes a connection that is silent for `wal_sender_timeout`, also while the caller is busy.
const STATUS_INTERVAL: Duration = Duration::from_secs(1);
const LOGIN_TIMEOUT: Duration = Duration::from_secs(30);
const CLOSE_TIMEOUT: Duration = Duration::from_secs(2);
/// The pause before each connection that waits for the server's shutdown.
const WATCH_PAUSE: Duration = Duration::from_secs(2);
const CHUNK_BYTES: usize = 256 << 10;
/// The least room for a read. Most chunks are small, so many of them share an allocation.
const MIN_READ_BYTES: usize = 64 << 10;
/// The server writes each message by itself, and waking up for each costs more than decoding it. So a pause follows a
/// chunk that is too small for a backlog, unless the caller waits.
const GATHER_PAUSE: Duration = Duration::from_millis(10);
const MIN_BACKLOG_BYTES: usize = 32 << 10;
const MAX_QUEUED_CHUNKS: usize = 16;
/// The tag and the length.
const HEADER_BYTES: usize = 5;

trait Socket: AsyncRead + AsyncWrite + Unpin + Send {}
impl<S: AsyncRead + AsyncWrite + Unpin + Send> Socket for S {}

/// What the server sends.
pub(super) enum Event {
    /// A message of `pgoutput`.
    Message(Bytes),
    /// All transactions that commit before this LSN have been sent.
    Keepalive(u64),
}

/// What the thread of the socket tells the server.
#[derive(Default)]
struct Feedback {
    confirmed_lsn: AtomicU64,
    /// That LSN until the server has been told to discard the log before it, and then 0.
    unsent_lsn: AtomicU64,
    is_due: Notify,
}

/// A running `START_REPLICATION`.
pub(super) struct Replication {
    chunks: mpsc::Receiver<io::Result<BytesMut>>,
    buffer: BytesMut,
    /// Whether the last wait for a chunk has ended without one.
    has_timed_out: bool,
    feedback: Arc<Feedback>,
    thread: Option<std::thread::JoinHandle<()>>,
}

#[expect(clippy::needless_pass_by_value, reason = "for map_err")]
fn network_error(error: io::Error) -> Error {
    Error::unavailable(error.to_string()).with_code("network")
}

fn unexpected_message() -> Error {
    Error::unavailable("the server has sent an unexpected message").with_code("network")
}

/// Takes the first message from the buffer if it is whole, and returns its tag and body. An error message fails.
fn take_message(buffer: &mut BytesMut) -> Result<Option<(u8, Bytes)>> {
    let Some(&[tag, ref length @ ..]) = buffer.first_chunk::<HEADER_BYTES>() else { return Ok(None) };
    let size = 1 + u32::from_be_bytes(*length) as usize;
    if size < HEADER_BYTES {
        return Err(unexpected_message());
    } else if buffer.len() < size {
        return Ok(None);
    }

    let body = buffer.split_to(size).split_off(HEADER_BYTES).freeze();
    if tag != b'E' {
        return Ok(Some((tag, body)));
    }

    let field = |code: u8| {
        String::from_utf8_lossy(
            body.split(|byte| *byte == 0).find_map(|field| field.strip_prefix(&[code])).unwrap_or_default(),
        )
    };
    let message = field(b'M').into_owned();

    Err(match &*field(b'C') {
        "28000" | "42501" => Error::invalid(message).with_code("auth"),
        "28P01" => Error { is_wrong_password: true, ..Error::invalid(message).with_code("auth") },
        // The server starts or shuts down.
        "57P03" => Error::unavailable(message).with_code("network"),
        // Object not in prerequisite state, undefined object, or a removed WAL segment.
        "55000" | "42704" | "58P01" => Error::invalid(message).with_code("wal_lost"),
        code if matches!(code.get(..2), Some("08" | "40" | "53" | "55" | "57" | "58")) => {
            Error::unavailable(message)
        }
        _ => Error::invalid(message),
    })
}

/// Parses the body of a `CopyData` message.
fn parse_event(body: &Bytes) -> Result<Event> {
    match (body.first(), body.get(1..).and_then(<[u8]>::first_chunk)) {
        // The start and the end of the WAL, and the time, precede the message.
        (Some(b'w'), _) if body.len() > 25 => Ok(Event::Message(body.slice(25..))),
        (Some(b'k'), Some(lsn)) => Ok(Event::Keepalive(u64::from_be_bytes(*lsn))),
        _ => Err(unexpected_message()),
    }
}

/// Counts the messages of `pgoutput` in the bytes of a stream, up to the first invalid one. For the fuzz target.
pub fn count_stream_messages(bytes: &[u8]) -> usize {
    let mut buffer = BytesMut::from(bytes);
    let events = std::iter::from_fn(|| parse_event(&take_message(&mut buffer).ok()??.1).ok());
    events
        .filter(|event| matches!(event, Event::Message(bytes) if super::pgoutput::parse(bytes).is_ok()))
        .count()
}

/// A connection before its stream starts.
struct Session {
    socket: Box<dyn Socket>,
    buffer: BytesMut,
    /// The hash of the server's certificate, for channel binding.
    end_point: Option<Vec<u8>>,
}

impl Session {
    async fn connect(server: &Server, files: Option<&TlsFiles>) -> Result<Self> {
        let host = &server.hosts[0];
        let socket: Box<dyn Socket> = if host.is_socket() {
            Box::new(
                UnixStream::connect(format!("{}/.s.PGSQL.{}", host.name, host.port))
                    .await
                    .map_err(network_error)?,
            )
        } else {
            let name = host.address.map_or_else(|| host.name.clone(), |address| address.to_string());
            let socket = TcpStream::connect((name, host.port)).await.map_err(network_error)?;
            socket.set_nodelay(true).map_err(network_error)?;
            Box::new(socket)
        };

        let mut session = Self { socket, buffer: BytesMut::new(), end_point: None };
        let Some(files) = files else { return Ok(session) };
        if !server.tls.is_direct {
            let mut request = BytesMut::new();
            frontend::ssl_request(&mut request);
            session.socket.write_all(&request).await.map_err(network_error)?;
            if session.socket.read_u8().await.map_err(network_error)? != b'S' {
                return Err(super::tls::PARAMETER_NAMES.unsupported_error());
            }
        }

        let connector = ConnectorFactory::new(&server.tls, files)?;
        let stream = connector
            .handshake(&host.name, session.socket)
            .await
            .map_err(|error| network_error(error).with_code("tls"))?;
        Ok(Self { end_point: stream.end_point_hash(), socket: Box::new(stream), buffer: BytesMut::new() })
    }

    async fn send(&mut self, write: impl FnOnce(&mut BytesMut) -> io::Result<()>) -> Result<()> {
        let mut message = BytesMut::new();
        write(&mut message).map_err(network_error)?;
        self.socket.write_all(&message).await.map_err(network_error)?;
        self.socket.flush().await.map_err(network_error)
    }

    /// Skips messages until one has this tag, and returns its body.
    async fn receive(&mut self, wanted: u8) -> Result<Bytes> {
        loop {
            match take_message(&mut self.buffer)? {
                Some((tag, body)) if tag == wanted => return Ok(body),
                None if self.socket.read_buf(&mut self.buffer).await.map_err(network_error)? == 0 => {
                    return Err(network_error(io::ErrorKind::UnexpectedEof.into()));
                }
                _ => {}
            }
        }
    }

    /// Returns the kind and the data of the next message of the authentication.
    async fn receive_request(&mut self) -> Result<(u32, Bytes)> {
        let mut body = self.receive(b'R').await?;
        Ok((body.try_get_u32().map_err(|_| unexpected_message())?, body))
    }

    async fn log_in(&mut self, server: &Server, settings: &[(&str, &str)]) -> Result<()> {
        let mut parameters = vec![
            ("user", &*server.user),
            ("database", &server.database),
            ("application_name", application_name(server)),
        ];
        parameters.extend(settings);
        parameters.extend(server.options.as_deref().map(|options| ("options", options)));
        self.send(|out| frontend::startup_message(parameters, out)).await?;

        let password =
            server.password.as_deref().or(server.hosts[0].password.as_deref()).unwrap_or_default().as_bytes();
        let (kind, data) = self.receive_request().await?;
        let can_bind = kind == 10
            && data.split(|byte| *byte == 0).any(|name| name == sasl::SCRAM_SHA_256_PLUS.as_bytes());
        let end_point = self.end_point.take().filter(|_| server.channel_binding != ChannelBinding::Disable);
        if server.channel_binding == ChannelBinding::Require && !(can_bind && end_point.is_some()) {
            return Err(
                Error::invalid("the server does not offer channel binding for this login").with_code("auth")
            );
        }

        match (kind, data.first_chunk()) {
            (0, _) => {}
            (3, _) => self.send(|out| frontend::password_message(password, out)).await?,
            (5, Some(salt)) => {
                let hash = md5_hash(server.user.as_bytes(), password, *salt);
                self.send(|out| frontend::password_message(hash.as_bytes(), out)).await?;
            }
            (10, _) => {
                let (mechanism, binding) = match end_point {
                    Some(hash) if can_bind => {
                        (sasl::SCRAM_SHA_256_PLUS, sasl::ChannelBinding::tls_server_end_point(hash))
                    }
                    Some(_) => (sasl::SCRAM_SHA_256, sasl::ChannelBinding::unrequested()),
                    None => (sasl::SCRAM_SHA_256, sasl::ChannelBinding::unsupported()),
                };
                let mut scram = sasl::ScramSha256::new(password, binding);
                self.send(|out| frontend::sasl_initial_response(mechanism, scram.message(), out)).await?;
                scram.update(&self.receive_request().await?.1).map_err(network_error)?;
                self.send(|out| frontend::sasl_response(scram.message(), out)).await?;
                scram.finish(&self.receive_request().await?.1).map_err(network_error)?;
            }
            _ => {
                return Err(
                    Error::invalid("the server asks for another kind of authentication").with_code("auth")
                );
            }
        }

        self.receive(b'Z').await.map(drop)
    }

    /// Runs a command, and waits for the message with this tag.
    async fn run(&mut self, command: &str, tag: u8) -> Result<()> {
        self.send(|out| frontend::query(command, out)).await?;
        self.receive(tag).await.map(drop)
    }

    /// Passes on what the server sends, and reports to it, until the receiver is closed or `shutdown` ends.
    async fn relay(
        self,
        chunks: &mpsc::Sender<io::Result<BytesMut>>,
        feedback: &Feedback,
        shutdown: impl Future<Output = ()>,
    ) -> io::Result<()> {
        let (mut input, mut output) = tokio::io::split(self.socket);
        let receive = forward_chunks(&mut input, chunks);

        let report = async {
            loop {
                let wants_reply = timeout(STATUS_INTERVAL, feedback.is_due.notified()).await.is_ok();
                output.write_all(&feedback.status(wants_reply)).await?;
                output.flush().await?;
            }
        };

        let closed = chunks.closed().map(Ok);
        let shutdown = shutdown.map(|()| Err(io::Error::other("the server is shutting down")));
        let tasks =
            [receive.boxed_local(), report.boxed_local(), closed.boxed_local(), shutdown.boxed_local()];
        select_all(tasks).await.0?;

        // The server frees the slot before it closes the connection, so the next run finds it free.
        let close = async {
            let mut final_messages = BytesMut::from(&feedback.status(false)[..]);
            frontend::terminate(&mut final_messages);
            output.write_all(&final_messages).await?;
            output.flush().await?;
            tokio::io::copy(&mut input, &mut tokio::io::sink()).await
        };
        timeout(CLOSE_TIMEOUT, close).await.ok();
        Ok(())
    }
}

/// Passes on what arrives, until the receiver is closed.
async fn forward_chunks(
    input: &mut (impl AsyncRead + Unpin),
    chunks: &mpsc::Sender<io::Result<BytesMut>>,
) -> io::Result<()> {
    let mut chunk = BytesMut::new();

    while !chunks.is_closed() {
        // The room in the queue comes first, so that no pause follows a chunk that has waited while more arrived.
        let Ok(room) = chunks.try_reserve() else {
            pause().await;
            continue;
        };

        let result = read_arrived(input, &mut chunk).await;
        let is_backlog = chunk.len() >= MIN_BACKLOG_BYTES;

        // The last bytes before the end may have the server's reason.
        room.send(Ok(chunk.split()));
        result?;

        if !is_backlog {
            pause().await;
        }
    }

    Ok(())
}

/// Blocks the thread, and then lets its other tasks run. A runtime that waits wakes up for each packet, even if no
/// task reads the socket.
async fn pause() {
    std::thread::park_timeout(GATHER_PAUSE);
    tokio::task::yield_now().await;
}

/// Waits for bytes, and then appends all that have arrived and fit. With TLS, one read may give only one message.
async fn read_arrived(input: &mut (impl AsyncRead + Unpin), chunk: &mut BytesMut) -> io::Result<()> {
    if chunk.capacity() < MIN_READ_BYTES {
        chunk.reserve(CHUNK_BYTES);
    }

    let mut byte_count = input.read_buf(chunk).await?;
    while byte_count > 0 {
        if chunk.len() == chunk.capacity() {
            return Ok(());
        }
        let Some(result) = input.read_buf(chunk).now_or_never() else { return Ok(()) };
        byte_count = result?;
    }

    Err(io::Error::other("the server has closed the connection"))
}

fn application_name(server: &Server) -> &str {
    server.application_name.as_deref().unwrap_or("bareplane")
}

/// Returns once the server shuts down.
///
/// It then waits until all of its log is confirmed, however long the caller takes, and the stream does not show that.
/// But first it ends the ordinary connections, and refuses new ones.
async fn await_shutdown(server: &Server, files: Option<&TlsFiles>) {
    loop {
        tokio::time::sleep(WATCH_PAUSE).await;
        let login = async {
            let mut session = Session::connect(server, files).await?;
            session.log_in(server, &[]).await?;
            Result::Ok(session)
        };
        match login.await {
            // No query is sent, so no row arrives.
            Ok(mut session) => drop(session.receive(b'D').await),
            Err(error) if error.code == Some("network") => return,
            Err(_) => {}
        }
    }
}

/// Whether the server would let its commits wait for a stream of ours that confirms anything.
pub(super) fn would_be_synchronous(catalog: &Connection) -> Result<bool> {
    let messages = catalog.query_text("SELECT pg_catalog.current_setting('synchronous_standby_names')")?;
    let name = application_name(catalog.server());
    Ok(messages.iter().any(|message| match message {
        SimpleQueryMessage::Row(row) => names_standby(row.get(0).unwrap_or_default(), name),
        _ => false,
    }))
}

/// Whether a value of `synchronous_standby_names` includes a name.
fn names_standby(setting: &str, name: &str) -> bool {
    let mut entries = setting.split([',', '(', ')']).map(|entry| entry.trim().trim_matches('"'));
    entries.any(|entry| entry == "*" || entry.eq_ignore_ascii_case(name))
}

impl Feedback {
    /// Returns the next status updates.
    ///
    /// A receiver whose last update has no flushed LSN never counts as a synchronous standby, even if the setting
    /// changes while the caller is busy. So an update that confirms is followed by one without it.
    fn status(&self, wants_reply: bool) -> Vec<u8> {
        let flushed_lsn = self.unsent_lsn.swap(0, Ordering::SeqCst);
        let written_lsn = self.confirmed_lsn.load(Ordering::SeqCst);

        let mut updates = Vec::new();
        if flushed_lsn != 0 {
            updates.extend(status_update(written_lsn, flushed_lsn, false));
        }
        updates.extend(status_update(written_lsn, 0, wants_reply));
        updates
    }
}

/// Returns a standby status update, with no applied LSN and no time.
fn status_update(written_lsn: u64, flushed_lsn: u64, wants_reply: bool) -> Vec<u8> {
    let mut message = b"d\0\0\0\x26r".to_vec();
    for field in [written_lsn, flushed_lsn, 0, 0] {
        message.extend(field.to_be_bytes());
    }
    message.push(wants_reply.into());
    message
}

impl Replication {
    /// Starts the stream after `lsn`, on the server of `catalog`. Values come in this `encoding`.
    pub(super) fn start(
        catalog: &Connection,
        names: &SlotNames,
        lsn: u64,
        encoding: &'static str,
    ) -> Result<Self> {
        let server = catalog.server().clone();
        let command = format!(
            "START_REPLICATION SLOT {} LOGICAL {} (proto_version '1', publication_names '{}')",
            quote_identifier(&names.slot),
            format_lsn(lsn),
            quote_identifier(&names.publication).replace('\'', "''")
        );

        let runtime = Builder::new_current_thread().enable_all().build().map_err(network_error)?;
        let mut tls_files = None;
        let mut session = hosts::negotiate_tls(&server, &server.hosts[0], |files| {
            tls_files = files.cloned();
            let open = async {
                let mut session = Session::connect(&server, files).await?;
                session
                    .log_in(&server, &[("replication", "database"), ("client_encoding", encoding)])
                    .await?;
                session.run(&local_settings(&server).replace("SET LOCAL ", "SET "), b'Z').await?;
                session.run(&command, b'W').await.map(|()| session)
            };
            catalog
                .wait_policy()
                .wait_at_most(&runtime, Some(LOGIN_TIMEOUT), open)?
                .ok_or_else(hosts::timeout_error)?
        })?;

        let (sender, chunks) = mpsc::channel(MAX_QUEUED_CHUNKS);
        let feedback = Arc::<Feedback>::default();
        let shared_feedback = Arc::clone(&feedback);
        let buffer = session.buffer.split();
        let relay = move || {
            let shutdown = await_shutdown(&server, tls_files.as_ref());
            // The socket is closed before the error waits for room.
            if let Err(error) = runtime.block_on(session.relay(&sender, &shared_feedback, shutdown)) {
                drop(sender.blocking_send(Err(error)));
            }
        };
        let thread = std::thread::Builder::new().spawn(relay).map_err(network_error)?;
        Ok(Self { chunks, buffer, has_timed_out: false, feedback, thread: Some(thread) })
    }

    /// Returns the next event; `None` if nothing arrives within `max_wait`.
    pub(super) fn next(&mut self, catalog: &Connection, max_wait: Duration) -> Result<Option<Event>> {
        loop {
            match take_message(&mut self.buffer)? {
                Some((b'd', body)) => return parse_event(&body).map(Some),
                Some((b'c' | b'C', _)) => {
                    return Err(Error::unavailable("the server is shutting down").with_code("network"));
                }
                Some(_) => {}
                // Even a timeout of zero sleeps until the timer's next tick.
                None if max_wait.is_zero() && self.is_silent() => return Ok(None),
                None => {
                    if !max_wait.is_zero() && self.chunks.is_empty() {
                        self.end_pause();
                    }

                    let received = catalog.wait(async { timeout(max_wait, self.chunks.recv()).await })?;
                    self.has_timed_out = received.is_err();
                    let Ok(chunk) = received else { return Ok(None) };
                    self.buffer
                        .extend_from_slice(&chunk.ok_or_else(unexpected_message)?.map_err(network_error)?);
                }
            }
        }
    }

    /// Ends the [`GATHER_PAUSE`] of the socket's thread.
    fn end_pause(&self) {
        if let Some(handle) = &self.thread {
            handle.thread().unpark();
        }
    }

    /// Whether nothing has happened since a wait ended without a chunk. An empty queue alone does not show that: if it
    /// was full, the socket may have more.
    fn is_silent(&self) -> bool {
        self.has_timed_out && self.chunks.is_empty() && !self.chunks.is_closed()
    }

    /// Lets the server discard the log up to this LSN, with the next status update. The caller has just checked
    /// [`would_be_synchronous`].
    pub(super) fn confirm(&self, lsn: u64) {
        self.feedback.confirmed_lsn.store(lsn, Ordering::SeqCst);
        self.feedback.unsent_lsn.store(lsn, Ordering::SeqCst);
    }

    /// Sends a status update at once. The server answers with a keepalive.
    pub(super) fn request_keepalive(&self) {
        self.feedback.is_due.notify_one();
    }
}

impl Drop for Replication {
    fn drop(&mut self) {
        self.chunks.close();
        self.thread.take().map(std::thread::JoinHandle::join);
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn a_message_is_taken_only_when_it_is_whole() {
        let mut buffer = BytesMut::from(&b"d\0\0\0\x06a"[..]);
        assert_eq!(take_message(&mut buffer).unwrap(), None);
        buffer.extend_from_slice(b"bE\0\0\0\x12C58P01\0Mgone\0\0");
        assert_eq!(take_message(&mut buffer).unwrap(), Some((b'd', Bytes::from("ab"))));
        let error = take_message(&mut buffer).unwrap_err();
        assert_eq!((&*error.message, error.code), ("gone", Some("wal_lost")));
    }

    #[test]
    fn only_a_star_or_our_own_name_makes_us_a_standby() {
        for setting in ["*", "ANY 1 (db2, *)", r#"2 ("db 2","Bareplane")"#, "db2 , bareplane"] {
            assert!(names_standby(setting, "bareplane"), "{setting}");
        }
        for setting in ["", "FIRST 1 (db2, bareplane_db3)"] {
            assert!(!names_standby(setting, "bareplane"), "{setting}");
        }
    }

    #[test]
    fn a_stream_is_silent_from_a_timeout_until_a_chunk_or_its_end() {
        let (sender, chunks) = mpsc::channel(1);
        let mut stream = Replication {
            chunks,
            buffer: BytesMut::new(),
            has_timed_out: false,
            feedback: Arc::default(),
            thread: None,
        };
        assert!(!stream.is_silent());

        stream.has_timed_out = true;
        assert!(stream.is_silent());

        sender.try_send(Ok(BytesMut::from("k"))).unwrap();
        assert!(!stream.is_silent());

        stream.chunks.try_recv().unwrap().unwrap();
        drop(sender);
        assert!(!stream.is_silent());
    }

    #[test]
    fn what_has_arrived_is_one_chunk_even_before_the_end() {
        let mut input = AsyncReadExt::chain(&b"ab"[..], &b"cd"[..]);
        let (sender, mut chunks) = mpsc::channel(4);
        let runtime = Builder::new_current_thread().enable_all().build().unwrap();

        let error = runtime.block_on(forward_chunks(&mut input, &sender)).unwrap_err();
        assert_eq!(error.to_string(), "the server has closed the connection");
        assert_eq!(chunks.try_recv().unwrap().unwrap(), "abcd");
        assert!(chunks.is_empty());
    }

    proptest! {
        #[test]
        fn no_input_panics(tag: u8, length in 0_u32..12, body: Vec<u8>) {
            let _ = take_message(&mut BytesMut::from(&[&[tag][..], &length.to_be_bytes(), &body].concat()[..]));
        }
    }
}
