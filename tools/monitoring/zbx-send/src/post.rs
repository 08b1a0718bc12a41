//! One run: lines in, values out.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant};

use cli::{Answer, Context, Error, Input, Out, RejectWriter, Result};
use monitoring_records::ZabbixItem;
use ndjson::{Line, LineReader};
use process::{Linger, StopSignal};
use records::RowError;
use zabbix::{Sender, Value};

use crate::Args;
use crate::delivery::Delivery;
use crate::reading::{Read, Reading};
use crate::spool::{self, Spool};
use crate::support::Support;

/// The longest line.
const LINE_BYTES: usize = 16 << 20;
/// So many values go at once, or so many bytes.
const BATCH: usize = 10_000;
const BATCH_BYTES: usize = 4 << 20;
/// The first pause before dropped values go again, and the longest.
const PAUSES: (Duration, Duration) = (Duration::from_secs(1), Duration::from_secs(5));

/// What became of the values.
#[derive(Clone, Debug, Default)]
pub(crate) struct Counts {
    read: u64,
    earlier: u64,
    taken: u64,
    refused: u64,
    waiting: u64,
    unsent: u64,
    away: u64,
    other: u64,
    rejected: u64,
}

/// Values that go together, and where they are on disk.
#[derive(Debug)]
struct Batch {
    values: Vec<Value>,
    file: Option<PathBuf>,
}

/// A run.
pub(crate) struct Post<'a> {
    args: &'a Args,
    reading: Reading,
    delivery: Delivery,
    spool: Option<Spool>,
    rejects: Option<RejectWriter>,
    stop: Arc<StopSignal>,
    batch: Vec<Value>,
    batch_bytes: usize,
    linger: Linger,
    /// What Zabbix has no items for.
    refused: Vec<Batch>,
    /// Why nobody takes values: all that come go to the spool alone.
    unheard: Option<Error>,
    support: Option<Support>,
    /// Skipped `hardware-event` records.
    log_entries: u64,
    has_unreadable_spool_file: bool,
    /// False until `--discovery-timeout` has run out.
    has_awaited_items: bool,
    pub(crate) counts: Counts,
}

impl<'a> Post<'a> {
    pub(crate) fn open(args: &'a Args, sender: Sender, stop: &Arc<StopSignal>) -> Result<Self> {
        Ok(Self {
            args,
            reading: Reading::new(&args.key, &args.host),
            delivery: Delivery::new(sender, args.access.tries, stop),
            spool: args.spool.as_deref().map(Spool::open).transpose()?,
            rejects: args.aside.open()?,
            stop: Arc::clone(stop),
            batch: Vec::new(),
            batch_bytes: 0,
            linger: Linger::default(),
            refused: Vec::new(),
            unheard: None,
            support: args.url.as_ref().map(|url| Support::new(url, &args.access, stop)),
            log_entries: 0,
            has_unreadable_spool_file: false,
            has_awaited_items: args.discovery_timeout.is_zero(),
            counts: Counts::default(),
        })
    }

    /// Sends what earlier runs left, then all of the input.
    pub(crate) fn all(&mut self, input: &Input) -> Result<()> {
        self.earlier()?;
        let doing = format!("reading {input}");
        let mut lines = LineReader::new(input.rows(&self.stop)?, LINE_BYTES);
        loop {
            while let Some(line) = lines.next_line() {
                self.line(&line, &doing)?;
            }
            // What comes slowly is sent soon.
            if !lines.input().is_ready_within(self.linger.remaining()) {
                self.flush()?;
            }
            if !lines.fill().context(&doing)? {
                break;
            }
        }
        if let Some(line) = lines.unterminated_line() {
            self.line(&line, &doing)?;
        }
        self.flush()?;
        self.rejects.as_mut().map_or(Ok(()), RejectWriter::sync)
    }

    fn earlier(&mut self) -> Result<()> {
        let Some((_lock, files)) = self.spool.as_ref().map(Spool::earlier).transpose()?.flatten() else {
            return Ok(());
        };
        for file in files {
            match spool::load(&file) {
                Ok(None) => {}
                Ok(Some(values)) => {
                    self.counts.earlier += values.len() as u64;
                    self.send(Batch { values, file: Some(file) })?;
                }
                // It must not keep the others from being sent.
                Err(error) => {
                    cli::warn_with_hint(
                        error.to_string(),
                        "its values are not sent: repair or remove the file",
                    );
                    self.has_unreadable_spool_file = true;
                }
            }
        }
        Ok(())
    }

    fn line(&mut self, line: &Line, doing: &str) -> Result<()> {
        if line.bytes.trim_ascii().is_empty() && !line.is_too_long() {
            return Ok(());
        }
        self.counts.read += 1;
        let read = if line.is_too_long() {
            Err(RowError::whole_row("longer than 16 MiB"))
        } else {
            self.reading.line(line.bytes)
        };
        match read {
            Ok(Read::Value(value)) => {
                self.batch.push(value);
                self.batch_bytes += line.bytes.len();
            }
            Ok(Read::Away) => self.counts.away += 1,
            Ok(Read::Other) => self.counts.other += 1,
            Ok(Read::LogEntry) => {
                self.counts.other += 1;
                self.log_entries += 1;
            }
            Err(bad) => {
                self.counts.rejected += 1;
                if let Some(rejects) = &mut self.rejects {
                    return rejects.write(&bad.into_reject(line.number, line.bytes, line.length_bytes));
                }
                // All before it is sent.
                self.flush()?;
                let field = bad.field.as_ref().map(|field| format!(": {field}")).unwrap_or_default();
                return Err(Error::invalid(format!("{doing} line {}{field}", line.number), bad.message)
                    .hint("--reject FILE keeps such lines and continues"));
            }
        }
        if self.batch.len() >= BATCH || self.batch_bytes >= BATCH_BYTES { self.flush() } else { Ok(()) }
    }

    fn flush(&mut self) -> Result<()> {
        self.batch_bytes = 0;
        self.linger.reset();
        if self.batch.is_empty() {
            return Ok(());
        }
        let values = std::mem::take(&mut self.batch);
        let kept = self.spool.as_mut().map(|spool| spool.keep(&values)).transpose();
        if kept.is_err() {
            self.counts.unsent += values.len() as u64;
        }
        self.send(Batch { values, file: kept? })
    }

    fn send(&mut self, batch: Batch) -> Result<()> {
        let count = batch.values.len() as u64;
        if self.unheard.is_some() {
            self.counts.waiting += count;
            return Ok(());
        }
        // To search makes items look supported whose values could not be used: these are told of before.
        let support = &mut self.support;
        let before_search = || match support {
            Some(support) => {
                support.note(&batch.values);
                support.look().map(drop)
            }
            None => Ok(()),
        };
        match self.delivery.give(&batch.values, before_search) {
            Ok(refused) => self.settle(batch, refused),
            Err(error) if batch.file.is_some() => {
                self.counts.waiting += count;
                self.unheard = Some(error);
                Ok(())
            }
            Err(error) => {
                self.counts.unsent += count;
                Err(if error.hint_text().is_some() || self.stop.is_requested() {
                    error
                } else {
                    error.hint("--spool DIR keeps values for the next run")
                })
            }
        }
    }

    /// Zabbix has answered: only what it has no items for is still of interest.
    fn settle(&mut self, batch: Batch, refused: Vec<Value>) -> Result<()> {
        self.counts.taken += (batch.values.len() - refused.len()) as u64;
        if let Some(support) = &mut self.support {
            support.note(&batch.values);
        }
        if refused.is_empty() {
            return batch.file.as_deref().map_or(Ok(()), spool::remove);
        }
        if let Some(file) = &batch.file {
            spool::replace(file, &refused)?;
        }
        self.refused.push(Batch { values: refused, file: batch.file });
        Ok(())
    }

    /// Waits for items that Zabbix does not have yet, and tells of those it never had.
    pub(crate) fn finish(&mut self, out: &mut Out) -> Result {
        self.await_items();
        self.has_awaited_items |= !self.stop.is_requested();
        let mut well = self.tell(out)? && !self.has_unreadable_spool_file;
        if self.log_entries > 0 {
            let message =
                format!("{} log entries are not sent: Zabbix has no item for them", self.log_entries);
            cli::warn_with_hint(message, "read --groups logs in a run of its own, whose output is stored");
        }
        if let Some(error) = self.unheard.take() {
            return Err(match self.counts.waiting {
                0 => error,
                count => {
                    error.hint(format!("{count} values are in the spool: the next run sends them first"))
                }
            });
        }
        if let Some(support) = &mut self.support {
            for item in support.look()? {
                well = false;
                out.emit(item)?;
            }
        }
        Ok(if well { self.args.aside.answer(self.counts.rejected) } else { Answer::No })
    }

    /// Tells of items that Zabbix does not have; yes if there are none.
    pub(crate) fn tell(&mut self, out: &mut Out) -> Result<bool> {
        let refused = std::mem::take(&mut self.refused);
        let mut items: BTreeMap<(&str, &str), u64> = BTreeMap::new();
        for value in refused.iter().flat_map(|batch| &batch.values) {
            *items.entry((&value.host, &value.key)).or_default() += 1;
        }
        for (&(host, key), &values) in &items {
            self.counts.refused += values;
            out.emit(&ZabbixItem {
                host: host.to_owned(),
                key: key.to_owned(),
                error: "unknown".to_owned(),
                why: "Zabbix has no such item that accepts values from here".to_owned(),
                values: Some(values),
            })?;
        }
        if !items.is_empty() {
            cli::warn_with_hint(
                format!("Zabbix has no items for {} values", self.counts.refused),
                "Zabbix accepts values about a minute after discovery: use --discovery-timeout 2m",
            );
        }
        // Refused values leave the spool only after the wait for their items, and once the report is delivered.
        if out.wait_until_consumed()? && self.has_awaited_items {
            refused.iter().filter_map(|batch| batch.file.as_deref()).try_for_each(spool::remove)?;
        }
        Ok(items.is_empty())
    }

    fn await_items(&mut self) {
        let end = Instant::now() + *self.args.discovery_timeout;
        let mut tried = 0;
        while !self.refused.is_empty() && self.unheard.is_none() {
            tried += 1;
            let pause = process::backoff_delay(PAUSES.0, PAUSES.1, tried);
            if Instant::now() + pause > end || self.stop.sleep(pause) {
                break;
            }
            for batch in std::mem::take(&mut self.refused) {
                if self.unheard.is_some() && batch.file.is_none() {
                    self.counts.unsent += batch.values.len() as u64;
                } else if let Err(error) = self.send(batch) {
                    self.unheard = Some(error);
                }
            }
        }
    }
}

impl Counts {
    pub(crate) fn say(&self) {
        let Self { read, earlier, taken, refused, waiting, unsent, away, other, rejected } = self;
        cli::verbose(format!(
            "{read} in + {earlier} from the spool = {taken} taken + {refused} without an item + {waiting} in the spool \
             + {unsent} not sent + {away} absent + {other} other records + {rejected} rejected"
        ));
    }

    #[expect(clippy::cast_precision_loss, reason = "Prometheus counts in doubles")]
    pub(crate) fn metrics(&self) -> [(&'static str, &'static str, f64); 6] {
        [
            ("zbx_send_in_total", "Lines read.", self.read as f64),
            ("zbx_send_accepted_total", "Values accepted by Zabbix.", self.taken as f64),
            ("zbx_send_refused_total", "Values without an item in Zabbix.", self.refused as f64),
            ("zbx_send_waiting", "Values waiting in the spool.", self.waiting as f64),
            ("zbx_send_unsent_total", "Values neither sent nor saved.", self.unsent as f64),
            ("zbx_send_rejected_total", "Lines rejected.", self.rejected as f64),
        ]
    }
}
