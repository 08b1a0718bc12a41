//! Sending until all is said.

use std::io::Write;
use std::sync::atomic::{AtomicU32, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use bytes::Bytes;
use fault::{Fault, FaultKind};
use flate2::Compression;
use flate2::write::GzEncoder;
use http_client::{Client, Request, percent_encode};

use crate::answer::{Outcome, PATHS, outcomes};
use crate::bulk::Bulk;

/// An outcome is some thirty bytes, an error some hundreds.
const ANSWER_BYTES: u64 = 256 << 20;
/// The first pause between tries, and the longest.
const PAUSES: (Duration, Duration) = (Duration::from_millis(200), Duration::from_secs(20));
/// A document that is answered with an error of the server so often, while all others are taken, is its cause.
const ERRORS: u32 = 6;
/// After so many tries, some seconds, somebody should know.
const TOLD: u32 = 4;
/// If so many documents are refused one by one and none is taken, it is not for what is in them.
const ALONE: u32 = 8;

/// Why documents are not there.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The server does not answer as it should.
    #[error(transparent)]
    Http(#[from] http_client::Error),
    /// We may not write there.
    #[error("auth: {0}")]
    Forbidden(String),
    /// The server takes nothing, whatever it is.
    #[error("the server accepts no documents: {0}")]
    Nothing(String),
    /// It could not for so long.
    #[error("the server accepted no documents for {0} s: {1}")]
    GaveUp(u64, String),
}

impl Fault for Error {
    fn kind(&self) -> FaultKind {
        match self {
            Self::Http(error) => error.kind(),
            Self::Forbidden(_) | Self::Nothing(_) => FaultKind::Invalid,
            Self::GaveUp(..) => FaultKind::Unavailable,
        }
    }

    fn hint(&self) -> Option<String> {
        match self {
            Self::Http(http_client::Error::Status { status: 401, .. }) => {
                Some("--user with --password, or --token")
            }
            Self::Forbidden(_) => Some("the role needs create_doc and auto_configure for this index"),
            _ => None,
        }
        .map(str::to_owned)
    }
}

/// A document the server will never take.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Refused {
    /// Which one of the bulk.
    pub at: usize,
    /// The server's reason.
    pub why: String,
}

/// What became of a bulk.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Delivered {
    /// Documents that are there now.
    pub created: u64,
    /// Those whose id was there already.
    pub duplicates: u64,
    /// Those it refused.
    pub refused: Vec<Refused>,
    /// How many were sent more than once.
    pub again: u64,
    /// How much went over the wire.
    pub sent_bytes: u64,
}

/// An index or a data stream of a server.
#[derive(Debug)]
pub struct Index {
    client: Client,
    url: String,
    /// How long an answer may take.
    attempt: Duration,
    /// How long nothing may get on.
    patience: Duration,
    gzip: bool,
    /// How many were refused one by one since one was taken.
    alone: AtomicU32,
}

impl Index {
    /// One of a server; its URL ends without a slash.
    pub fn new(
        client: Client,
        server: &str,
        index: &str,
        attempt: Duration,
        patience: Duration,
        gzip: bool,
    ) -> Self {
        let url = format!("{server}/{}/_bulk?{PATHS}", percent_encode(index, ""));
        Self { client, url, attempt, patience, gzip, alone: AtomicU32::new(0) }
    }

    /// Sends documents until each has its outcome. Says once why, if nothing gets on for some seconds.
    ///
    /// # Errors
    /// Fails if we may not, or nothing got on for so long. What was taken until then is taken.
    pub fn deliver(&self, bulk: &mut Bulk, stalled: impl Fn(&str)) -> Result<Delivered, Error> {
        let body = bulk.lend();
        let delivered = self.all(bulk, &body, stalled);
        bulk.take_back(body);
        delivered
    }

    fn all(&self, bulk: &Bulk, body: &Bytes, stalled: impl Fn(&str)) -> Result<Delivered, Error> {
        let mut delivered = Delivered::default();
        let mut waits = Waits { since: Instant::now(), tries: 0, patience: self.patience, stalled };
        let mut work = vec![(0..bulk.documents().len()).collect::<Vec<_>>()];
        while let Some(which) = work.pop().filter(|which| !which.is_empty()) {
            let told = self.send(bulk.request(body, &which), &mut delivered.sent_bytes);
            let (later, why, asked) = match told {
                Ok(told) if told.len() == which.len() => {
                    let taken = delivered.created + delivered.duplicates;
                    let (later, why) = note(&mut delivered, &which, told, waits.tries)?;
                    if delivered.created + delivered.duplicates > taken {
                        self.alone.store(0, Ordering::Relaxed);
                    }
                    if later.len() < which.len() {
                        waits.got_on();
                    }
                    (later, why, None)
                }
                Ok(told) => {
                    (which.clone(), format!("{} outcomes for {} documents", told.len(), which.len()), None)
                }
                // Too much at once, or one of them is no document at all: which one, halves tell.
                Err(http_client::Error::Status { status: status @ (400 | 413), text, .. }) => {
                    if let [at] = which[..] {
                        if status == 400 && self.alone.fetch_add(1, Ordering::Relaxed) >= ALONE {
                            return Err(Error::Nothing(text));
                        }
                        delivered.refused.push(Refused { at, why: format!("answered {status}: {text}") });
                    } else {
                        let (first, second) = which.split_at(which.len() / 2);
                        work.extend([second.to_vec(), first.to_vec()]);
                    }
                    continue;
                }
                // A slow server has less at a time.
                Err(http_client::Error::Timeout) if which.len() > 1 => {
                    waits.wait("no answer in time", None)?;
                    let (first, second) = which.split_at(which.len() / 2);
                    work.extend([second.to_vec(), first.to_vec()]);
                    continue;
                }
                Err(error)
                    if error.kind() == FaultKind::Unavailable
                        || matches!(error, http_client::Error::InvalidBody(_)) =>
                {
                    (which.clone(), error.to_string(), error.retry_after())
                }
                Err(error) => return Err(error.into()),
            };
            if !later.is_empty() {
                delivered.again += later.len() as u64;
                waits.wait(&why, asked)?;
                work.push(later);
            }
        }
        Ok(delivered)
    }

    fn send(&self, body: Bytes, sent_bytes: &mut u64) -> http_client::Result<Vec<Outcome>> {
        let mut request = Request::new("POST", &self.url).header("content-type", "application/x-ndjson");
        let body = if self.gzip {
            request = request.header("content-encoding", "gzip");
            let mut packed = GzEncoder::new(Vec::with_capacity(body.len() / 4), Compression::fast());
            packed.write_all(&body).and_then(|()| packed.finish()).map_err(http_client::Error::Local)?.into()
        } else {
            body
        };
        *sent_bytes += body.len() as u64;
        let answer = self.client.send(&request.body(body), Instant::now() + self.attempt)?;
        let answer = answer.error_for_status()?.bytes(ANSWER_BYTES)?;
        outcomes(&answer).map_err(|error| http_client::Error::InvalidBody(error.to_string()))
    }
}

/// Notes outcomes; which documents are to be sent again, and why.
fn note(
    delivered: &mut Delivered,
    which: &[usize],
    told: Vec<Outcome>,
    tries: u32,
) -> Result<(Vec<usize>, String), Error> {
    let (mut later, mut last) = (Vec::new(), String::new());
    let is_alone = told.iter().all(|outcome| matches!(outcome, Outcome::Later(_)));
    for (at, outcome) in which.iter().copied().zip(told) {
        match outcome {
            Outcome::Created => delivered.created += 1,
            Outcome::Duplicate => delivered.duplicates += 1,
            Outcome::Refused(why) => delivered.refused.push(Refused { at, why }),
            Outcome::Failed(why) if is_alone && tries >= ERRORS => {
                delivered.refused.push(Refused { at, why });
            }
            Outcome::Later(why) | Outcome::Failed(why) => {
                later.push(at);
                last = why;
            }
            Outcome::Forbidden(why) => return Err(Error::Forbidden(why)),
        }
    }
    Ok((later, last))
}

/// Longer and longer pauses, as long as nothing gets on.
struct Waits<F> {
    since: Instant,
    tries: u32,
    patience: Duration,
    stalled: F,
}

impl<F: Fn(&str)> Waits<F> {
    fn got_on(&mut self) {
        (self.since, self.tries) = (Instant::now(), 0);
    }

    fn wait(&mut self, why: &str, asked: Option<Duration>) -> Result<(), Error> {
        self.tries += 1;
        let pause = asked.unwrap_or_else(|| process::backoff_delay(PAUSES.0, PAUSES.1, self.tries));
        if self.since.elapsed() + pause > self.patience {
            return Err(Error::GaveUp(self.since.elapsed().as_secs(), why.to_owned()));
        }
        if self.tries == TOLD {
            (self.stalled)(why);
        }
        thread::sleep(pause);
        Ok(())
    }
}
