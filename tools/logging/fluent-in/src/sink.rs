//! Where events go, and the state that knows of them.

use std::path::Path;
use std::sync::Arc;

use batch_spool::Spool;
use cli::{Context, Error, Out};
use process::StopSignal;
use serde::{Deserialize, Serialize};

use crate::Args;
use crate::connection::Parcel;
use crate::known::Known;

/// The newest form of a state.
const VERSION: u64 = 1;
/// Far above the chunks we know, and what waits beside them.
const LIMIT_BYTES: u64 = 16 << 20;

const HANDING: &str = "keeping events for --into";

/// What is kept for the next run.
#[derive(Serialize)]
struct State<'a> {
    version: u64,
    /// The chunks that came last.
    chunks: &'a Known,
}

impl<'a> State<'a> {
    fn of(chunks: &'a Known) -> Self {
        Self { version: VERSION, chunks }
    }
}

/// What became of the events.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Counts {
    pub(crate) chunks: u64,
    pub(crate) events: u64,
    /// Chunks that had come before, and their events.
    pub(crate) again: u64,
    pub(crate) doubled: u64,
}

pub(crate) struct Sink<'a> {
    out: &'a mut Out,
    into: Option<Spool>,
    /// Held as long as we live.
    _lock: Option<files::Lock>,
    known: Known,
    pub(crate) counts: Counts,
}

impl<'a> Sink<'a> {
    pub(crate) fn open(args: &Args, out: &'a mut Out, stop: &Arc<StopSignal>) -> cli::Result<Self> {
        let (mut known, mut into, mut held) = (Known::default(), None, None);
        if let Some(path) = &args.state {
            let lock = files::Lock::acquire_sidecar(path).context("locked: locking the state")?;
            known = kept(path)?;
            into = args.into.open(path, &lock, &State::of(&known), stop)?;
            held = Some(lock);
        }
        Ok(Self { out, into, _lock: held, known, counts: Counts::default() })
    }

    /// Whether events are taken without waiting.
    pub(crate) fn has_room(&self) -> bool {
        self.into.as_ref().is_none_or(Spool::has_capacity)
    }

    /// Whether anybody takes them at all.
    pub(crate) fn is_open(&self) -> bool {
        !self.out.is_closed() && self.into.as_ref().is_none_or(Spool::is_open)
    }

    /// Gives events, and says so to those who brought them once they are safe.
    pub(crate) fn give(&mut self, parcels: Vec<Parcel>) -> cli::Result<()> {
        for parcel in &parcels {
            self.write(parcel)?;
        }
        match &mut self.into {
            Some(into) => into.mark_durable(&State::of(&self.known)).context(HANDING)?,
            // What the reader leaves in the pipe when it goes was not given.
            None if !self.out.wait_until_consumed()? => return Ok(()),
            None => {}
        }
        for Parcel { rows, safe, .. } in parcels {
            // Who has left meanwhile asks again.
            let _ = safe.send(rows);
        }
        Ok(())
    }

    /// Writes all rows but those of chunks that came before.
    fn write(&mut self, parcel: &Parcel) -> cli::Result<()> {
        let (mut from, mut to, mut count) = (0, 0, 0);
        for chunk in &parcel.chunks {
            self.counts.chunks += 1;
            self.counts.events += chunk.count;
            if chunk.print.is_none_or(|print| self.known.add(print)) {
                count += chunk.count;
            } else {
                self.counts.again += 1;
                self.counts.doubled += chunk.count;
                self.rows(&parcel.rows[from..to], count)?;
                (from, count) = (chunk.end, 0);
            }
            to = chunk.end;
        }
        self.rows(&parcel.rows[from..to], count)
    }

    fn rows(&mut self, rows: &[u8], count: u64) -> cli::Result<()> {
        match &mut self.into {
            Some(into) => into.write(rows, count).context(HANDING),
            None => self.out.write(rows),
        }
    }

    /// While nothing comes, what came does not wait for more.
    pub(crate) fn tick(&mut self) -> cli::Result<()> {
        let Some(into) = &mut self.into else { return Ok(()) };
        into.seal_if_due(&State::of(&self.known)).map(drop).context(HANDING)
    }

    /// Nothing more comes.
    pub(crate) fn finish(&mut self, stop: &StopSignal) -> cli::Result<()> {
        let state = State::of(&self.known);
        self.into.take().map_or(Ok(()), |into| batch_options::finish(into, &state, stop, true))
    }
}

fn kept(path: &Path) -> cli::Result<Known> {
    #[derive(Deserialize)]
    struct Kept {
        chunks: String,
    }
    let doing = format!("reading {}", path.display());
    if !path.try_exists().context(&doing)? {
        return Ok(Known::default());
    }
    let text = files::read_versioned(path, LIMIT_BYTES, VERSION).context("reading the state")?;
    let kept = serde_json::from_slice::<Kept>(&text).ok();
    kept.and_then(|kept| Known::of_text(&kept.chunks)).ok_or_else(|| {
        Error::invalid(doing, "not a state file of fluent-in").hint("use another file to start over")
    })
}
