//! Reads the input, batches its values, spools them and sends them.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use cli::{Answer, Context, Error, Input, Out, RejectWriter, Result};
use monitoring_records::ZabbixItem;
use ndjson::{Line, LineReader};
use process::{Linger, Retry, StopSignal};
use records::RowError;
use zabbix::{Sender, Value};

use crate::Args;
use crate::delivery::Delivery;
use crate::parser::{ParsedLine, ValueParser};
use crate::sender_line;
use crate::spool::{self, Spool};
use crate::support::SupportChecker;

const MAX_LINE_BYTES: usize = 16 << 20;
/// A batch is sent once it reaches either of these limits.
const MAX_BATCH_VALUES: usize = 10_000;
const MAX_BATCH_BYTES: usize = 4 << 20;
/// Initial and maximum delay before dropped values are resent (`--discovery-timeout`).
const AWAIT_ITEMS_BACKOFF: (Duration, Duration) = (Duration::from_secs(1), Duration::from_secs(5));

/// Counters of input lines and values, by outcome.
#[derive(Clone, Debug, Default)]
pub(crate) struct Counts {
    lines_read: u64,
    from_spool: u64,
    sensor_healths: u64,
    /// Values for healthy sensors that have no health item.
    optional_without_item: u64,
    accepted: u64,
    without_item: u64,
    spooled: u64,
    unsent: u64,
    absent: u64,
    other_records: u64,
    rejected: u64,
}

/// Values that are sent together, and their spool file.
#[derive(Debug)]
struct Batch {
    values: Vec<Value>,
    file: Option<PathBuf>,
}

/// State of one run: the current batch, the spool, the sender and the counters.
///
/// Call `ship_all`, and then `finish`. If `ship_all` fails, call only `report_unknown_items`.
pub(crate) struct Shipper<'a> {
    args: &'a Args,
    parser: ValueParser,
    is_sender_input: bool,
    delivery: Delivery,
    spool: Option<Spool>,
    rejects: Option<RejectWriter>,
    stop: Arc<StopSignal>,
    batch: Vec<Value>,
    batch_bytes: usize,
    linger: Linger,
    /// Batches of values for which Zabbix has no items.
    dropped_batches: Vec<Batch>,
    /// Set once sending has failed. Further batches then go only to the spool.
    send_error: Option<Error>,
    support_checker: Option<SupportChecker>,
    /// Skipped `hardware-event` records.
    log_entries: u64,
    has_unreadable_spool_file: bool,
    /// False until `--discovery-timeout` has run out.
    has_awaited_items: bool,
    pub(crate) counts: Counts,
}

impl<'a> Shipper<'a> {
    pub(crate) fn open(args: &'a Args, sender: Sender, stop: &Arc<StopSignal>) -> Result<Self> {
        Ok(Self {
            args,
            parser: ValueParser::new(&args.key, &args.host),
            is_sender_input: false,
            delivery: Delivery::new(sender, args.access.tries, stop),
            spool: args.spool.as_deref().map(Spool::open).transpose()?,
            rejects: args.reject_options.open()?,
            stop: Arc::clone(stop),
            batch: Vec::new(),
            batch_bytes: 0,
            linger: Linger::default(),
            dropped_batches: Vec::new(),
            send_error: None,
            support_checker: args.url.as_ref().map(|url| SupportChecker::new(url, &args.access, stop)),
            log_entries: 0,
            has_unreadable_spool_file: false,
            has_awaited_items: args.discovery_timeout.is_zero(),
            counts: Counts::default(),
        })
    }

    /// Sends the batches that earlier runs spooled, then the input.
    pub(crate) fn ship_all(&mut self, input: &Input) -> Result<()> {
        self.send_spooled()?;
        let context = format!("reading {input}");
        let reader;
        (reader, self.is_sender_input) = sender_line::open(input, self.args.with_timestamps, &self.stop)?;

        let mut lines = LineReader::new(reader, MAX_LINE_BYTES);
        loop {
            while let Some(line) = lines.next_line() {
                self.process_line(&line, &context)?;
            }
            // Send a partial batch if no more input arrives within the linger time.
            let reader = lines.input();
            if !reader.has_buffered_data() && !reader.input().is_ready_within(self.linger.remaining()) {
                self.flush_all()?;
            }
            if !lines.fill().context(&context)? {
                break;
            }
        }

        if let Some(line) = lines.unterminated_line() {
            self.process_line(&line, &context)?;
        }

        self.flush_all()?;
        self.rejects.as_mut().map_or(Ok(()), RejectWriter::sync)
    }

    fn send_spooled(&mut self) -> Result<()> {
        let Some((_lock, files)) = self.spool.as_ref().map(Spool::lock_pending).transpose()?.flatten() else {
            return Ok(());
        };

        for file in files {
            match spool::load(&file) {
                Ok(None) => {}
                Ok(Some(values)) => {
                    self.counts.from_spool += values.len() as u64;
                    self.send(Batch { values, file: Some(file) })?;
                }
                // One unreadable file must not block the other batches.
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

    fn process_line(&mut self, line: &Line, context: &str) -> Result<()> {
        if line.bytes.trim_ascii().is_empty() && !line.is_too_long() {
            return Ok(());
        }

        self.counts.lines_read += 1;
        let parsed_line = if line.is_too_long() {
            Err(RowError::whole_row("longer than 16 MiB"))
        } else if self.is_sender_input {
            let time_fields = usize::from(self.args.with_timestamps) + usize::from(self.args.with_ns);
            self.parser.parse_sender_line(line.bytes, time_fields)
        } else {
            self.parser.parse_line(line.bytes)
        };

        self.batch_sensor_healths();
        match parsed_line {
            Ok(ParsedLine::Value(value)) => {
                self.batch.push(value);
                self.batch_bytes += line.bytes.len();
            }
            Ok(ParsedLine::Absent) => self.counts.absent += 1,
            Ok(ParsedLine::Other) => self.counts.other_records += 1,
            Ok(ParsedLine::LogEntry) => {
                self.counts.other_records += 1;
                self.log_entries += 1;
            }
            Err(invalid) => {
                self.counts.rejected += 1;
                if let Some(rejects) = &mut self.rejects {
                    return rejects.write(&invalid.into_reject(line.number, line.bytes, line.length_bytes));
                }
                // Send the values before the invalid line, then fail.
                self.flush_all()?;
                let field = invalid.field.as_ref().map_or_default(|field| format!(": {field}"));
                return Err(Error::invalid(
                    format!("{context} line {}{field}", line.number),
                    invalid.message,
                )
                .hint("--reject FILE keeps such lines and continues"));
            }
        }

        if self.batch.len() >= MAX_BATCH_VALUES || self.batch_bytes >= MAX_BATCH_BYTES {
            self.flush()
        } else {
            Ok(())
        }
    }

    fn batch_sensor_healths(&mut self) {
        let healths = self.parser.take_finished_healths();
        self.counts.sensor_healths += healths.len() as u64;
        self.batch.extend(healths);
    }

    /// Sends the batch, with the sensor healths of an unfinished scrape.
    fn flush_all(&mut self) -> Result<()> {
        self.parser.finish_scrape();
        self.batch_sensor_healths();
        self.flush()
    }

    fn flush(&mut self) -> Result<()> {
        self.batch_bytes = 0;
        self.linger.reset();
        if self.batch.is_empty() {
            return Ok(());
        }

        let values = std::mem::take(&mut self.batch);
        let file = match self.spool.as_mut().map(|spool| spool.save(&values)).transpose() {
            Ok(file) => file,
            Err(error) if self.send_error.is_some() => {
                self.counts.unsent += values.len() as u64;
                return Err(error);
            }
            Err(error) => {
                cli::warn(format!("{error}; sending {} values without a copy", values.len()));
                None
            }
        };
        self.send(Batch { values, file })
    }

    fn send(&mut self, batch: Batch) -> Result<()> {
        let value_count = batch.values.len() as u64;
        if self.send_error.is_some() {
            self.counts.spooled += value_count;
            return Ok(());
        }

        // Probing resets the "not supported" state of items, so query that state first.
        let support = &mut self.support_checker;
        let before_search = || match support {
            Some(support) => {
                support.record_sent(&batch.values);
                support.check().map(drop)
            }
            None => Ok(()),
        };

        match self.delivery.send_values(&batch.values, before_search) {
            Ok(dropped) => self.complete_batch(batch, dropped),
            Err(error) if batch.file.is_some() => {
                self.counts.spooled += value_count;
                self.send_error = Some(error);
                Ok(())
            }
            Err(error) => {
                self.counts.unsent += value_count;
                Err(if error.hint_text().is_some() || self.spool.is_some() || self.stop.is_requested() {
                    error
                } else {
                    error.hint("--spool DIR keeps values for the next run")
                })
            }
        }
    }

    /// Handles Zabbix's response to `batch`: only the `dropped` values stay in memory and in the spool.
    fn complete_batch(&mut self, batch: Batch, mut dropped: Vec<Value>) -> Result<()> {
        self.counts.accepted += (batch.values.len() - dropped.len()) as u64;
        if let Some(support) = &mut self.support_checker {
            support.record_sent(&batch.values);
        }

        self.counts.optional_without_item += dropped.extract_if(.., |value| value.is_optional).count() as u64;
        if dropped.is_empty() {
            return batch.file.as_deref().map_or(Ok(()), spool::remove);
        }

        // The whole batch stays if this fails. Sending a value twice is harmless.
        if let Some(Err(error)) = batch.file.as_ref().map(|file| spool::replace(file, &dropped)) {
            cli::warn(error.to_string());
        }

        self.dropped_batches.push(Batch { values: dropped, file: batch.file });
        Ok(())
    }

    /// Waits for items that Zabbix does not have yet, then reports the unknown and unsupported ones.
    pub(crate) fn finish(&mut self, out: &mut Out) -> Result {
        self.await_items();
        self.has_awaited_items |= !self.stop.is_requested();
        let mut is_ok = self.report_unknown_items(out)? && !self.has_unreadable_spool_file;
        if self.log_entries > 0 {
            let message =
                format!("{} log entries are not sent: Zabbix has no item for them", self.log_entries);
            cli::warn_with_hint(message, "read --groups logs in a run of its own, whose output is stored");
        }

        if let Some(error) = self.send_error.take() {
            return Err(match self.counts.spooled {
                0 => error,
                count => {
                    error.hint(format!("{count} values are in the spool: the next run sends them first"))
                }
            });
        }

        if let Some(support) = &mut self.support_checker {
            for item in support.check()? {
                is_ok = false;
                out.emit(item)?;
            }
        }
        Ok(if is_ok { self.args.reject_options.answer(self.counts.rejected) } else { Answer::No })
    }

    /// Prints a record for each item that Zabbix does not have. Returns true if there are none.
    pub(crate) fn report_unknown_items(&mut self, out: &mut Out) -> Result<bool> {
        let dropped_batches = std::mem::take(&mut self.dropped_batches);
        let mut value_counts_by_item: BTreeMap<(&str, &str), u64> = BTreeMap::new();
        for value in dropped_batches.iter().flat_map(|batch| &batch.values) {
            *value_counts_by_item.entry((&value.host, &value.key)).or_default() += 1;
        }

        for (&(host, key), &values) in &value_counts_by_item {
            self.counts.without_item += values;
            out.emit(&ZabbixItem {
                host: host.to_owned(),
                key: key.to_owned(),
                error: "unknown".to_owned(),
                why: "Zabbix has no such item that accepts values from here".to_owned(),
                values: Some(values),
            })?;
        }

        if !value_counts_by_item.is_empty() {
            cli::warn_with_hint(
                format!("Zabbix has no items for {} values", self.counts.without_item),
                "Zabbix accepts values about a minute after discovery: use --discovery-timeout 2m",
            );
        }

        // Dropped values leave the spool only after the wait for their items, and once the report is
        // delivered.
        if out.wait_until_consumed()? && self.has_awaited_items {
            dropped_batches.iter().filter_map(|batch| batch.file.as_deref()).try_for_each(spool::remove)?;
        }
        Ok(value_counts_by_item.is_empty())
    }

    /// Resends the dropped values until Zabbix accepts them, sending fails, or `--discovery-timeout` runs out.
    fn await_items(&mut self) {
        let mut retry = Retry::new(AWAIT_ITEMS_BACKOFF.0, AWAIT_ITEMS_BACKOFF.1)
            .stop(Arc::clone(&self.stop))
            .timeout(*self.args.discovery_timeout);

        while !self.dropped_batches.is_empty() && self.send_error.is_none() && retry.wait(None).is_ok() {
            for batch in std::mem::take(&mut self.dropped_batches) {
                if self.send_error.is_some() && batch.file.is_none() {
                    self.counts.unsent += batch.values.len() as u64;
                } else if let Err(error) = self.send(batch) {
                    self.send_error = Some(error);
                }
            }
        }
    }
}

impl Counts {
    pub(crate) fn log_summary(&self) {
        let Self {
            lines_read,
            from_spool,
            sensor_healths,
            optional_without_item,
            accepted,
            without_item,
            spooled,
            unsent,
            absent,
            other_records,
            rejected,
        } = self;

        let term = |count: &u64, what| if *count == 0 { String::new() } else { format!(" + {count} {what}") };
        let derived = term(sensor_healths, "sensor healths");
        let optional = term(optional_without_item, "healthy sensors without a health item");
        cli::verbose(format!(
            "{lines_read} in + {from_spool} from the spool{derived} = {accepted} taken + {without_item} without an item + {spooled} in the spool \
             + {unsent} not sent + {absent} absent + {other_records} other records + {rejected} rejected{optional}"
        ));
    }

    #[expect(clippy::cast_precision_loss, reason = "Prometheus counts in doubles")]
    pub(crate) fn metrics(&self) -> [(&'static str, &'static str, f64); 6] {
        [
            ("zbx_send_in_total", "Lines read.", self.lines_read as f64),
            ("zbx_send_accepted_total", "Values accepted by Zabbix.", self.accepted as f64),
            ("zbx_send_refused_total", "Values without an item in Zabbix.", self.without_item as f64),
            ("zbx_send_waiting", "Values waiting in the spool.", self.spooled as f64),
            ("zbx_send_unsent_total", "Values neither sent nor saved.", self.unsent as f64),
            ("zbx_send_rejected_total", "Lines rejected.", self.rejected as f64),
        ]
    }
}
