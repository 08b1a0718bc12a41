//! Rows in, items out.

use std::sync::Arc;

use cli::{Context, Error, Input, RejectWriter};
use message::change::UnexpectedChangeRecord;
use ndjson::{Line, LineReader};
use process::{Linger, StopSignal};
use records::RowError;

use crate::item::{Item, Reading};
use crate::store::{Store, Tally};

/// The longest row.
const LINE_BYTES: usize = 16 << 20;

/// Rows go in before there are more bytes of them, however many the store would take.
const BATCH_BYTES: usize = 4 << 20;

/// What became of the rows.
#[derive(Clone, Debug, Default)]
pub(crate) struct Counts {
    pub(crate) read: u64,
    pub(crate) rejected: u64,
    pub(crate) tally: Tally,
}

impl Counts {
    /// Those of a run that failed: a row nobody has confirmed is read again, and counts then.
    pub(crate) fn confirmed(self) -> Self {
        let Tally { put, deleted, same, older, .. } = &self.tally;
        Self { read: put + deleted + same + older + self.rejected, ..self }
    }

    pub(crate) fn say(&self) {
        let Tally { put, deleted, same, older, .. } = &self.tally;
        let Self { read, rejected, .. } = self;
        cli::verbose(format!(
            "{read} in = {put} put + {deleted} deleted + {same} there already + {older} older + {rejected} rejected"
        ));
    }

    #[expect(clippy::cast_precision_loss, reason = "Prometheus counts in doubles")]
    pub(crate) fn metrics(&self) -> [(&'static str, &'static str, f64); 6] {
        let Tally { put, deleted, same, older, .. } = &self.tally;
        [
            ("nosql_put_in_total", "Rows read.", self.read as f64),
            ("nosql_put_written_total", "Rows put.", *put as f64),
            ("nosql_put_deleted_total", "Keys deleted.", *deleted as f64),
            ("nosql_put_unchanged_total", "Rows that were there already.", *same as f64),
            ("nosql_put_stale_total", "Rows older than what is there.", *older as f64),
            ("nosql_put_rejected_total", "Rows put aside.", self.rejected as f64),
        ]
    }
}

/// A run.
pub(crate) struct Run<'a> {
    pub(crate) doing: String,
    pub(crate) reading: Reading,
    pub(crate) messages: bool,
    pub(crate) store: &'a mut dyn Store,
    pub(crate) rejects: Option<RejectWriter>,
    pub(crate) batch: Vec<Item>,
    pub(crate) batch_bytes: usize,
    pub(crate) linger: Linger,
    pub(crate) counts: Counts,
}

impl Run<'_> {
    /// Puts all rows of an input.
    pub(crate) fn all(&mut self, input: &Input, stop: &Arc<StopSignal>) -> cli::Result<()> {
        let mut lines = LineReader::new(input.rows(stop)?, LINE_BYTES)
            .with_name_checker(self.reading.named(self.messages));
        loop {
            while let Some(line) = lines.next_line() {
                self.line(&line)?;
            }
            // What comes slowly is put soon, and known to be.
            if !lines.input().is_ready_within(self.linger.remaining()) {
                self.settle()?;
            }
            if !lines.fill().context(&self.doing)? {
                break;
            }
        }
        if let Some(line) = lines.unterminated_line() {
            self.line(&line)?;
        }
        cli::warn_missing_fields(lines.name_checker());
        self.settle()?;
        self.rejects.as_mut().map_or(Ok(()), RejectWriter::sync)
    }

    fn line(&mut self, line: &Line) -> cli::Result<()> {
        if line.bytes.trim_ascii().is_empty() && !line.is_too_long() {
            return Ok(());
        }
        self.counts.read += 1;
        let item = if line.is_too_long() {
            Err(RowError::whole_row("longer than 16 MiB"))
        } else if self.messages {
            self.reading.message(line.number, line.bytes)
        } else {
            self.reading.row(line.number, line.bytes)
        };
        let item = item.and_then(|item| self.store.check(&item).map(|()| item));
        match item {
            Ok(item) => {
                self.batch.push(item);
                self.batch_bytes += line.bytes.len();
            }
            Err(bad) => {
                if let Err(error) = self.reading.require_plain(line.bytes) {
                    self.settle()?;
                    let doing = format!("{} line {}", self.doing, line.number);
                    return Err(Error::invalid(doing, error).hint(UnexpectedChangeRecord::HINT));
                }
                // Nothing behind a bad row is put without --reject, and all before it.
                if self.rejects.is_none() {
                    self.settle()?;
                }
                return self.reject(line, bad);
            }
        }
        let full = self.batch.len() >= self.store.batch() || self.batch_bytes >= BATCH_BYTES;
        if full { self.send() } else { Ok(()) }
    }

    fn send(&mut self) -> cli::Result<()> {
        self.batch_bytes = 0;
        self.linger.reset();
        if !self.batch.is_empty() {
            let items = std::mem::replace(&mut self.batch, Vec::with_capacity(self.store.batch()));
            self.store.put(items, &mut self.counts.tally)?;
        }
        self.refused()
    }

    /// Puts what waits, and waits until it is there.
    fn settle(&mut self) -> cli::Result<()> {
        self.send()?;
        self.store.finish(&mut self.counts.tally)?;
        self.refused()
    }

    /// What the store itself would not take.
    fn refused(&mut self) -> cli::Result<()> {
        for (item, bad) in std::mem::take(&mut self.counts.tally.refused) {
            let bytes = item.whole();
            let line = Line { bytes, number: item.line, offset: 0, length_bytes: bytes.len() as u64 };
            self.reject(&line, bad)?;
        }
        Ok(())
    }

    fn reject(&mut self, line: &Line, bad: RowError) -> cli::Result<()> {
        self.counts.rejected += 1;
        if let Some(rejects) = &mut self.rejects {
            return rejects.write(&bad.into_reject(line.number, line.bytes, line.length_bytes));
        }
        let at = bad.field.as_ref().map(|field| format!(": {field}")).unwrap_or_default();
        Err(Error::invalid(format!("{} line {}{at}", self.doing, line.number), bad.message)
            .hint("--reject FILE keeps such rows and continues"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[derive(Default)]
    struct Counted(Vec<usize>);

    impl Store for Counted {
        fn batch(&self) -> usize {
            1000
        }

        fn put(&mut self, items: Vec<Item>, _: &mut Tally) -> cli::Result<()> {
            self.0.push(items.len());
            Ok(())
        }
    }

    #[test]
    fn counts_of_a_run_that_failed_add_up() {
        let tally = Tally { put: 4, deleted: 1, same: 2, older: 1, ..Tally::default() };
        let counts = Counts { read: 300, rejected: 1, tally }.confirmed();
        assert_eq!((counts.read, counts.tally.put), (9, 4));
    }

    #[test]
    fn of_large_rows_fewer_are_held() {
        let mut store = Counted::default();
        let mut run = Run {
            doing: String::new(),
            reading: Reading::new("id", None, Some("v")).unwrap(),
            messages: false,
            store: &mut store,
            rejects: None,
            batch: Vec::new(),
            batch_bytes: 0,
            linger: Linger::default(),
            counts: Counts::default(),
        };
        let row = format!(r#"{{"id":1,"v":1,"x":"{}"}}"#, "x".repeat(1 << 20));
        for number in 1..=9 {
            let (bytes, length_bytes) = (row.as_bytes(), row.len() as u64);
            run.line(&Line { bytes, number, offset: 0, length_bytes }).unwrap();
        }
        assert_eq!(store.0, [4, 4]);
    }
}
