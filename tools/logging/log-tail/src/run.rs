//! The main loop: scans for log files, reads new lines, and writes them to the sink.

mod scan;

use std::collections::{BTreeSet, HashSet};
use std::io;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime};

use batch_options::{Sink, Spool};
use cli::{Answer, Context};
use monitoring_records::LogLines;
use process::StopSignal;
use rustix::fs::inotify::ReadFlags;

use crate::budget::FileBudget;
use crate::log::{Log, Losses, ReadOptions};
use crate::scanner::{SCAN_INTERVAL, Scanner};
use crate::state::{self, State};
use crate::watcher::Watcher;
use crate::{Args, StartAt, Until, fairness, patterns};

/// Pause after a read, so that lines that arrive one by one are read together.
const COALESCE_DELAY: Duration = Duration::from_millis(50);
/// Idle time after which a `quiet` record signals that a log's last multi-line event is complete.
const QUIET_TIMEOUT: Duration = Duration::from_secs(3);
/// Interval between writes of the metrics file.
const METRICS_INTERVAL: Duration = Duration::from_secs(15);

#[expect(clippy::struct_excessive_bools, reason = "they are independent of each other")]
pub(crate) struct Tailer<'a> {
    args: &'a Args,
    host: String,
    /// Directory for the temporary files that hold decompressed logs.
    temp_dir: &'a Path,
    budget: FileBudget,
    state: State,
    /// The index of the log that is read first, so that all get their turn while the spool is nearly full.
    next_log: usize,
    /// The number of matches that the last scan could not read.
    unreadable_count: usize,
    sink: Sink<'a>,
    counts: Counts,
    losses: Losses,
    logged_warnings: BTreeSet<String>,
    watcher: Watcher,
    scanner: Arc<Scanner>,
    stop: Arc<StopSignal>,
    /// Whether the next scan skips the existing content. Set only for the first scan with `--from end`.
    from_end: bool,
    /// Whether all logs are those of containers, which are only appended to and renamed.
    has_only_containers: bool,
    /// Whether something may change, or may have changed, that only a scan finds.
    needs_scan: bool,
    /// Whether the last scan has found more logs than can stay open.
    closes_quiet_files: bool,
}

/// What a pass over the logs has left unread.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Backlog {
    None,
    /// Lines that wait for room in the spool.
    Deferred,
    /// Lines that the next pass can read at once.
    Ready,
}

#[derive(Default)]
struct Counts {
    lines: u64,
    bytes: u64,
    /// The unread bytes that were last measured while reading paused.
    paused_bytes: u64,
}

/// Writes a `log-lines` record, followed by the unchanged lines that it describes.
fn write_lines(sink: &mut Sink, counts: &mut Counts, header: &LogLines, lines: &[u8]) -> cli::Result<()> {
    let mut record = serde_json::to_vec(header).invalid("writing lines")?;
    record.push(b'\n');
    let line_count = memchr::memchr_iter(b'\n', lines).count() as u64;
    sink.write(&record, 0)?;
    sink.write(lines, line_count)?;
    counts.lines += line_count;
    counts.bytes += lines.len() as u64;
    Ok(())
}

impl<'a> Tailer<'a> {
    pub(crate) fn new(args: &'a Args, out: &'a mut cli::Out) -> cli::Result<Self> {
        let stop = Arc::new(StopSignal::on_signals().context("catching signals")?);
        let is_unattended = args.into.is_enabled() && args.until.is_none();
        let (lock, saved_state) =
            args.state.as_deref().map(|path| state::open(path, is_unattended)).transpose()?.unzip();
        let saved_state = saved_state.flatten();
        let from_end = args.from == StartAt::End && saved_state.is_none();
        let mut state = saved_state.unwrap_or_default();
        let mut logs: Vec<_> = state.logs.drain(..).map(Log::restored).collect();

        // A directory may have become a link to another disk.
        for log in &mut logs {
            log.path = patterns::resolve(std::mem::take(&mut log.path));
        }

        let mut paths = HashSet::new();
        logs.retain(|log| !args.selection.excludes(&log.path) && paths.insert(log.path.clone()));
        let state_file = args.state.as_deref().zip(lock);
        state.logs = logs;

        let sink =
            Sink::open(&args.into, out, cli::Out::write, state_file, &state, &stop, args.until.is_none())?;
        let host = cli::host_name(args.host.as_deref())?;
        let temp_dir = match args.state.as_deref().and_then(Path::parent) {
            Some(directory) if !directory.as_os_str().is_empty() => directory,
            _ => Path::new("."),
        };

        Ok(Self {
            args,
            host,
            temp_dir,
            budget: FileBudget::claim(),
            state,
            next_log: 0,
            unreadable_count: 0,
            sink,
            counts: Counts::default(),
            losses: Losses::default(),
            logged_warnings: BTreeSet::new(),
            watcher: Watcher::for_writes(),
            scanner: Arc::default(),
            stop,
            from_end,
            has_only_containers: false,
            needs_scan: false,
            closes_quiet_files: false,
        })
    }

    pub(crate) fn run(mut self) -> cli::Result {
        let follow_result = self.follow().and_then(|()| self.spool_deleted_files());
        // The state does not hold these files, so no later run could report them.
        if self.state.logs.iter().any(Log::has_unlisted_files) {
            self.scan(true);
        }

        let result = self.sink.finish(follow_result, &self.state, &self.stop);
        let Losses { bytes, truncations, vanished_files, .. } = self.losses;
        let summary = format!(
            "{} lines ({} bytes) read, {bytes} bytes lost, {truncations} files truncated, {vanished_files} vanished",
            self.counts.lines, self.counts.bytes
        );
        cli::verbose(summary);
        result.and(self.write_metrics())?;
        let has_read_all = bytes + vanished_files == 0 && self.unreadable_files() == 0;
        Ok(Answer::from(has_read_all && !self.state.logs.iter().all(Log::is_missing)))
    }

    fn follow(&mut self) -> cli::Result<()> {
        let until_end = self.args.until == Some(Until::End);
        // With a state file, an unterminated last line is left for the next run.
        let flush_partial = until_end && self.args.state.is_none();
        self.scan(false);

        // Save the position immediately, or the next run would start at the end again and skip the lines in between.
        if std::mem::take(&mut self.from_end) {
            self.sink.save(&self.state)?;
        }

        let known_inodes = self.state.logs.iter().flat_map(Log::identities).collect();
        self.scanner
            .start(self.args.selection.clone(), known_inodes, self.budget, &self.stop)
            .context("watching folders")?;

        // `None` forces a scan.
        let mut scanned_at = Some(Instant::now());
        let mut metrics_written_at = Instant::now();
        let mut buffer = Vec::new();
        // With `--until end`: whether the logs were read to their end once, so that this is the final round.
        let mut is_last = false;
        let mut events = ReadFlags::empty();

        loop {
            let is_due =
                scanned_at.is_none_or(|scanned_at| self.needs_scan && scanned_at.elapsed() >= SCAN_INTERVAL);
            if is_due || self.scanner.has_changed() || self.state.logs.iter().any(Log::needs_scan_now) {
                self.scan(is_last);
                scanned_at = Some(Instant::now());
            }

            // While the sink is full, scanning continues, so that no file is deleted unnoticed.
            let backlog = if self.sink.has_capacity() {
                self.read_logs(&mut buffer, flush_partial)?
            } else {
                self.measure_logs()?;
                Backlog::Deferred
            };
            let has_more = backlog == Backlog::Ready;

            // A container may have ended. If quiet files are kept closed, the scans check that instead: the check
            // would open such a file, and so cause the next event.
            if events.intersects(ReadFlags::OPEN | ReadFlags::CLOSE_WRITE) && !self.closes_quiet_files {
                events = ReadFlags::empty();
                self.note_ended_containers();
            }
            if let Some(loss) = self.sink.take_loss() {
                self.losses.bytes += loss.bytes;
                self.state.last_loss.add(loss.bytes);
            }

            self.sink.report_pause();
            self.sink.flush(&self.state)?;
            if metrics_written_at.elapsed() >= METRICS_INTERVAL {
                self.write_metrics().unwrap_or_else(|error| cli::warn(error.to_string()));
                metrics_written_at = Instant::now();
            }
            if self.stop.is_requested() || !self.sink.is_open() || !has_more && self.sink.has_failed() {
                return Ok(());
            }

            if until_end && !has_more && self.sink.has_capacity() {
                if is_last {
                    return self.finish();
                }
                // A rotation may have hidden a file from the last scan, so scan and read once more.
                scanned_at = None;
                is_last = true;
            } else if !has_more {
                events = self.wait(backlog);
                self.needs_scan |= events.contains(ReadFlags::MODIFY) && !self.has_only_containers;
            }
        }
    }

    fn note_ended_containers(&mut self) {
        for log in &mut self.state.logs {
            if log.update_completeness() {
                self.sink.mark_dirty();
            }
        }
    }

    /// Waits until the next pass is worthwhile, and returns the kinds of events since the last one.
    fn wait(&mut self, backlog: Backlog) -> ReadFlags {
        let until_due = self.sink.spool().and_then(Spool::time_until_due);
        // It first sleeps for `pause`, and then waits up to `timeout` for an event.
        let (pause, timeout) = if backlog == Backlog::Deferred && self.sink.has_capacity() {
            (COALESCE_DELAY, Duration::ZERO)
        } else {
            match until_due {
                // The lines that are written until the batch is due are read in one pass, and arrive no later for it.
                Some(until_due) if self.has_only_containers && backlog == Backlog::None => {
                    (until_due.min(SCAN_INTERVAL), Duration::ZERO)
                }
                _ => (COALESCE_DELAY, SCAN_INTERVAL),
            }
        };
        self.stop.sleep(pause + Duration::from_millis(1));
        self.watcher.wait(&self.stop, timeout)
    }

    /// Writes the new lines of each log to the sink, within the window that [`Self::window`] returns. While the window
    /// is closed (0), only the logs that [`fairness::may_pass_window`] admits are read.
    fn read_logs(&mut self, buffer: &mut Vec<u8>, flush_partial: bool) -> cli::Result<Backlog> {
        let mut backlog = Backlog::None;
        let log_count = self.state.logs.len();
        let first_index = self.next_log;
        let time = cli::rfc3339(SystemTime::now()).to_string();
        let at_risk = self.state.logs.iter().map(Log::deleted_bytes).sum::<u64>()
            > self.args.max_deleted_bytes.bytes / 2;
        let mut window = self.window();

        if window > 0 {
            for log in &mut self.state.logs {
                log.bytes_past_window = 0;
            }
        }

        for index in (0..log_count).map(|turn| (first_index + turn) % log_count) {
            if window == 0 && !fairness::may_pass_window(&mut self.state.logs[index], at_risk) {
                backlog = backlog.max(Backlog::Deferred);
                continue;
            }

            let bytes_before = self.counts.bytes;
            if self.read_log(index, &time, buffer, flush_partial, window)? {
                backlog = Backlog::Ready;
            }
            if self.counts.bytes == bytes_before {
                continue;
            }

            let is_full = !self.sink.has_capacity() || !self.sink.is_open();
            if is_full || self.sink.spool().is_some_and(Spool::is_batch_full) {
                self.sink.checkpoint(&self.state)?;
            }

            // If this log has used up the room, the next pass starts with the log after it.
            let was_open = window > 0;
            window = self.window();
            if is_full || was_open && window == 0 {
                self.next_log = index + 1;
            }
            if is_full {
                return Ok(Backlog::Ready);
            }
        }

        self.sink.checkpoint(&self.state)?;
        // Only a delivery opens the window again, so the open batch is sealed if the spool has nothing to deliver.
        if window == 0 && self.sink.spool().is_some_and(Spool::is_idle) {
            self.sink.save(&self.state)?;
        }
        Ok(backlog)
    }

    /// Returns how many bytes a log may add to the spool, without delaying other logs or filling the disk.
    fn window(&self) -> u64 {
        let Some(spool) = self.sink.spool() else { return u64::MAX };
        let disk_share = spool.free_bytes().map_or(u64::MAX, |free_bytes| free_bytes / 8 + 1);
        if self.state.logs.len() > 1 && !self.sink.has_failed() {
            spool.window().min(disk_share)
        } else {
            disk_share
        }
    }

    /// Gives one log its turn, and writes its `quiet` record if that is due. Returns true if it may have more lines.
    fn read_log(
        &mut self,
        index: usize,
        time: &str,
        buffer: &mut Vec<u8>,
        flush_partial: bool,
        max_bytes: u64,
    ) -> cli::Result<bool> {
        let sink = &mut self.sink;
        let counts = &mut self.counts;
        let host = &self.host;
        let log = &mut self.state.logs[index];
        let mut emit = |header: LogLines, lines: &[u8]| {
            write_lines(
                sink,
                counts,
                &LogLines { host: host.clone(), time: time.to_owned(), ..header },
                lines,
            )
        };

        let options = ReadOptions { flush_partial, max_bytes, temp_dir: self.temp_dir, budget: self.budget };
        let has_more = log.read_new_lines(buffer, &options, &mut emit)?;
        if let Some(header) = log.take_quiet_record(QUIET_TIMEOUT)
            && self.args.until.is_none()
        {
            emit(header, b"")?;
        }
        if let Some(error) = &log.read_error {
            warn_once(&mut self.logged_warnings, &log.path, error);
        }
        Ok(has_more)
    }

    /// Saves the sizes of the files while reading pauses, so that a run after a kill can count what is lost.
    fn measure_logs(&mut self) -> cli::Result<()> {
        self.state.logs.iter_mut().for_each(Log::measure);
        let unread_bytes = self.state.logs.iter().map(Log::unread_bytes).sum();
        if std::mem::replace(&mut self.counts.paused_bytes, unread_bytes) != unread_bytes {
            self.sink.mark_dirty();
        }
        self.sink.checkpoint(&self.state)
    }

    /// Moves the lines that only this process still has into the spool, even if that is full.
    fn spool_deleted_files(&mut self) -> cli::Result<()> {
        if !self.args.into.is_enabled() {
            return Ok(());
        }

        let mut buffer = Vec::new();
        let time = cli::rfc3339(SystemTime::now()).to_string();
        loop {
            for index in 0..self.state.logs.len() {
                while self.state.logs[index].deleted_bytes() > 0
                    && !self.state.logs[index].awaits_parked_file()
                    && self.read_log(index, &time, &mut buffer, false, u64::MAX)?
                {
                    self.sink.checkpoint(&self.state)?;
                }
            }

            if !self.state.logs.iter().any(|log| log.deleted_bytes() > 0 && log.awaits_parked_file()) {
                return Ok(());
            }
            self.scan(true);
        }
    }

    fn unreadable_files(&self) -> usize {
        self.unreadable_count + self.state.logs.iter().filter(|log| log.read_error.is_some()).count()
    }

    /// Ends a run with `--until end`: warns about unterminated lines, and writes `quiet` records for
    /// `--into`.
    fn finish(&mut self) -> cli::Result<()> {
        let time = cli::rfc3339(SystemTime::now()).to_string();
        for log in &mut self.state.logs {
            if log.unread_bytes() > 0 {
                let message =
                    format!("{} bytes of an unfinished line are left for the next run", log.unread_bytes());
                cli::warn(format!("{}: {message}", log.path.display()));
            } else if let Some(header) = log.take_quiet_record(Duration::ZERO)
                && self.args.into.is_enabled()
            {
                let header = LogLines { host: self.host.clone(), time: time.clone(), ..header };
                write_lines(&mut self.sink, &mut self.counts, &header, b"")?;
            }
        }

        self.sink.checkpoint(&self.state)
    }

    #[expect(clippy::cast_precision_loss, reason = "Prometheus counts in doubles")]
    fn write_metrics(&self) -> cli::Result<()> {
        let unread_bytes: u64 = self.state.logs.iter().map(Log::unread_bytes).sum();
        self.args.metrics.write(&[
            ("log_tail_lines_total", "Lines read.", self.counts.lines as f64),
            ("log_tail_bytes_total", "Bytes read.", self.counts.bytes as f64),
            ("log_tail_unread_bytes", "Bytes not read yet.", unread_bytes as f64),
            ("log_tail_lost_bytes_total", "Bytes deleted before they were read.", self.losses.bytes as f64),
            (
                "log_tail_truncations_total",
                "Files that were truncated, such as by copytruncate.",
                self.losses.truncations as f64,
            ),
            (
                "log_tail_vanished_files_total",
                "Files that disappeared while log-tail was not running.",
                self.losses.vanished_files as f64,
            ),
            ("log_tail_unreadable_files", "Matches that cannot be read.", self.unreadable_files() as f64),
            (
                "log_tail_delivery_failures",
                "Deliveries that have failed in a row.",
                self.sink.failure_count().into(),
            ),
            ("log_tail_spool_bytes", "Bytes that wait for --into.", self.sink.pending_bytes() as f64),
            ("log_tail_spool_full", "1 while reading pauses.", u8::from(!self.sink.has_capacity()).into()),
            (
                "log_tail_last_loss_bytes",
                "Bytes lost in the latest episode.",
                self.state.last_loss.amount as f64,
            ),
            (
                "log_tail_last_loss_timestamp_seconds",
                "Time of the last loss, or 0.",
                self.state.last_loss.at as f64,
            ),
        ])
    }
}

fn warn_once(logged_warnings: &mut BTreeSet<String>, path: &Path, error: &io::Error) {
    let message = format!("reading {}: {error}", path.display());
    if logged_warnings.insert(message.clone()) {
        cli::warn(message);
    }
}
