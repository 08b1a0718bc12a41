//! Delivers messages until they are acknowledged, with retries, backoff and failover between receivers.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use cli::{Error, HostPort};
use fault::FaultKind;
use process::{Retry, StopSignal};

use crate::Args;
use crate::connection::{Connection, Credentials};

/// Maximum number of unacknowledged messages.
const MAX_IN_FLIGHT: usize = 8;
/// A connection that was idle for this long is reopened before the next message.
const IDLE_TIMEOUT: Duration = Duration::from_secs(10);
/// Backoff after all receivers have failed once. It grows with each round, up to `MAX_BACKOFF`.
const INITIAL_BACKOFF: Duration = Duration::from_millis(200);
const MAX_BACKOFF: Duration = Duration::from_secs(20);

/// A message that is not acknowledged yet.
pub(crate) struct PendingMessage {
    pub(crate) chunk_id: String,
    pub(crate) bytes: Vec<u8>,
    /// Number of events in the message.
    pub(crate) event_count: u64,
    /// Whether the message was written to a receiver before, so that sending it again counts as a retry.
    pub(crate) was_sent: bool,
}

pub(crate) struct Sender<'a> {
    args: &'a Args,
    credentials: Credentials,
    stop: Arc<StopSignal>,
    /// The connection to the current receiver, which is at `receiver_index` in `--to`.
    connection: Option<Connection>,
    receiver_index: usize,
    pending_messages: VecDeque<PendingMessage>,
    /// The rounds over all receivers since the last acknowledgement, or since the first message after a pause.
    retry: Retry,
    /// Number of failures since the last acknowledgement.
    failures: usize,
    /// Number of consecutive failures that a retry cannot fix, such as denied access.
    permanent_failures: usize,
    /// The last warning, kept so that it is not logged twice in a row.
    last_warning: String,
    pub(crate) acknowledged_events: u64,
    pub(crate) retried_events: u64,
}

impl<'a> Sender<'a> {
    pub(crate) fn new(args: &'a Args, stop: &Arc<StopSignal>) -> cli::Result<Self> {
        Ok(Self {
            args,
            credentials: Credentials::new(&args.auth, &args.to)?,
            stop: Arc::clone(stop),
            connection: None,
            receiver_index: 0,
            pending_messages: VecDeque::new(),
            retry: Retry::new(INITIAL_BACKOFF, MAX_BACKOFF)
                .stop(Arc::clone(stop))
                .timeout(*args.retry_timeout),
            failures: 0,
            permanent_failures: 0,
            last_warning: String::new(),
            acknowledged_events: 0,
            retried_events: 0,
        })
    }

    /// Sends a message. Waits for acknowledgements only if more than `MAX_IN_FLIGHT` are outstanding.
    pub(crate) fn send(&mut self, message: PendingMessage) -> cli::Result<()> {
        if self.pending_messages.is_empty() {
            // Load balancers close idle connections. Reconnect instead of finding out through a lost message.
            if self.retry.elapsed() > IDLE_TIMEOUT {
                self.connection = None;
            }
            self.retry.reset();
        }

        self.pending_messages.push_back(message);
        if let (Some(connection), Some(last)) = (&mut self.connection, self.pending_messages.back_mut()) {
            last.was_sent = true;
            if let Err(error) = connection.send(&last.bytes) {
                self.fail_over(error)?;
            }
        }
        self.wait_for_acks(MAX_IN_FLIGHT)
    }

    /// Waits until at most `max_pending` messages are unacknowledged.
    pub(crate) fn wait_for_acks(&mut self, max_pending: usize) -> cli::Result<()> {
        while self.pending_messages.len() > max_pending {
            match self.connection.as_mut().map(Connection::read_ack) {
                Some(Ok(id)) => self.handle_ack(&id),
                Some(Err(error)) => self.fail_over(error)?,
                None => self.reconnect()?,
            }
        }
        Ok(())
    }

    fn handle_ack(&mut self, id: &str) {
        // An unknown ID belongs to a message that another receiver has already acknowledged.
        if let Some(position) = self.pending_messages.iter().position(|message| message.chunk_id == id)
            && let Some(message) = self.pending_messages.remove(position)
        {
            self.acknowledged_events += message.event_count;
            self.retry.reset();
            self.failures = 0;
            self.permanent_failures = 0;
            self.last_warning.clear();
        }
    }

    /// Connects to the current receiver, and sends it all unacknowledged messages.
    fn reconnect(&mut self) -> cli::Result<()> {
        let address: &HostPort = &self.args.to[self.receiver_index];
        let connect_result = Connection::open(address, &self.credentials, *self.args.ack_timeout, &self.stop)
            .and_then(|mut connection| {
                for message in &mut self.pending_messages {
                    self.retried_events += if message.was_sent { message.event_count } else { 0 };
                    message.was_sent = true;
                    connection.send(&message.bytes)?;
                }
                Ok(connection)
            });

        match connect_result {
            Ok(connection) => {
                self.connection = Some(connection);
                Ok(())
            }
            Err(error) => self.fail_over(error),
        }
    }

    /// Switches to the next receiver. Returns `error` if all receivers fail permanently, the retry timeout is
    /// over, or a signal has arrived.
    fn fail_over(&mut self, error: Error) -> cli::Result<()> {
        let receiver_count = self.args.to.len();
        self.connection = None;
        self.receiver_index = (self.receiver_index + 1) % receiver_count;
        self.failures += 1;
        self.permanent_failures =
            if error.kind() == FaultKind::Invalid { self.permanent_failures + 1 } else { 0 };

        if self.permanent_failures >= receiver_count
            || self.retry.elapsed() >= *self.args.retry_timeout
            || self.stop.is_requested()
        {
            return Err(error);
        }

        let warning = error.to_string();
        if warning != self.last_warning {
            match error.hint_text() {
                Some(hint) => cli::warn_with_hint(&warning, hint),
                None => cli::warn(&warning),
            }
            self.last_warning = warning;
        }

        // Back off only after every receiver has been tried.
        if self.failures.is_multiple_of(receiver_count) && self.retry.wait(None).is_err() {
            return Err(error);
        }
        Ok(())
    }
}
