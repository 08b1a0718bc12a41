//! The main loop: scans for log files, reads new lines, and writes them to the sink.

use std::collections::{BTreeSet, HashSet};
use std::io::{self, ErrorKind};
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime};

use batch_options::Sink;
use cli::{Answer, Context};
use logging_records::LogLines;
use process::StopSignal;

use crate::directories::Directories;
use crate::log::{Log, Losses, ScanOptions};
use crate::scanner::{OpenedFile, SCAN_INTERVAL, Scanner};
use crate::state::{self, State};
use crate::watcher::Watcher;
use crate::{Args, StartAt, Until, discovery, patterns};

/// Pause after a read, so that lines that arrive one by one are read together.
const COALESCE_DELAY: Duration = Duration::from_millis(50);
/// Idle time after which a `quiet` record signals that a log's last multi-line event is complete.
const QUIET_TIMEOUT: Duration = Duration::from_secs(3);
const NO_MATCH_MESSAGE: &str = "no file matches yet";
/// Interval between writes of the metrics file.
const METRICS_INTERVAL: Duration = Duration::from_secs(15);

pub(crate) struct Tailer<'a> {
    args: &'a Args,
    host: String,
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
        let (lock, saved_state) = args.state.as_deref().map(state::open).transpose()?.unzip();
        let saved_state = saved_state.flatten();
        let from_end = args.from == StartAt::End && saved_state.is_none();
        let mut state = saved_state.unwrap_or_default();
        let mut logs: Vec<_> = state.logs.drain(..).map(Log::restored).collect();
        // A directory may have become a link to another disk.
        logs.iter_mut().for_each(|log| log.path = patterns::resolve(std::mem::take(&mut log.path)));
        let mut paths = HashSet::new();
        logs.retain(|log| !args.selection.excludes(&log.path) && paths.insert(log.path.clone()));
        let state_file = args.state.as_deref().zip(lock);
        state.logs = logs;
        let sink =
            Sink::open(&args.into, out, cli::Out::write, state_file, &state, &stop, args.until.is_none())?;
        let host = cli::host_name(args.host.as_deref())?;
        Ok(Self {
            args,
            host,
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
        })
    }

    pub(crate) fn run(mut self) -> cli::Result {
        // Every file that is being read, or is deleted but unread, stays open.
        process::raise_open_file_limit();
        let follow_result = self.follow().and_then(|()| self.spool_deleted_files());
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
            .start(self.args.selection.clone(), known_inodes, &self.stop)
            .context("watching folders")?;
        let (mut scanned_at, mut metrics_written_at) = (Some(Instant::now()), Instant::now());
        let (mut buffer, mut is_last) = (Vec::new(), false);
        loop {
            let is_due = scanned_at.is_none_or(|scanned_at| scanned_at.elapsed() >= SCAN_INTERVAL);
            if is_due || self.scanner.has_changed() || self.state.logs.iter().any(Log::was_truncated) {
                self.scan(is_last);
                scanned_at = Some(Instant::now());
            }
            // While the sink is full, scanning continues, so that no file is deleted unnoticed.
            let has_more = if self.sink.has_capacity() {
                self.read_logs(&mut buffer, flush_partial)?
            } else {
                self.measure_logs().map(|()| false)?
            };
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
                (scanned_at, is_last) = (None, true);
            } else if !has_more {
                self.stop.sleep(COALESCE_DELAY);
                self.watcher.wait(&self.stop, SCAN_INTERVAL);
            }
        }
    }

    /// Writes the new lines of each log to the sink. Returns true if there may be more.
    fn read_logs(&mut self, buffer: &mut Vec<u8>, flush_partial: bool) -> cli::Result<bool> {
        let (mut has_more, log_count) = (false, self.state.logs.len());
        let (first_index, time) =
            (std::mem::take(&mut self.next_log), cli::rfc3339(SystemTime::now()).to_string());
        for index in (0..log_count).map(|turn| (first_index + turn) % log_count) {
            has_more |= self.read_log(index, &time, buffer, flush_partial)?;
            if !self.sink.has_capacity() || !self.sink.is_open() {
                self.next_log = index + 1;
                return Ok(true);
            }
        }
        // An open batch may become due after its log is gone.
        self.sink.checkpoint(&self.state).map(|()| has_more)
    }

    fn read_log(
        &mut self,
        index: usize,
        time: &str,
        buffer: &mut Vec<u8>,
        flush_partial: bool,
    ) -> cli::Result<bool> {
        let (sink, counts, host, log) =
            (&mut self.sink, &mut self.counts, &self.host, &mut self.state.logs[index]);
        let mut emit = |header: LogLines, lines: &[u8]| {
            write_lines(
                sink,
                counts,
                &LogLines { host: host.clone(), time: time.to_owned(), ..header },
                lines,
            )
        };
        let has_more = log.read_new_lines(buffer, flush_partial, &mut emit)?;
        if let Some(header) = log.take_quiet_record(QUIET_TIMEOUT).filter(|_| self.args.until.is_none()) {
            emit(header, b"")?;
        }
        if let Some(error) = &log.read_error {
            warn_once(&mut self.logged_warnings, &log.path, error);
        }
        self.sink.checkpoint(&self.state).map(|()| has_more)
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
        let (mut buffer, time) = (Vec::new(), cli::rfc3339(SystemTime::now()).to_string());
        for index in (0..self.state.logs.len()).filter(|_| self.args.into.is_enabled()) {
            while self.state.logs[index].deleted_bytes() > 0
                && self.read_log(index, &time, &mut buffer, false)?
            {}
        }
        Ok(())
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
            } else if let Some(header) =
                log.take_quiet_record(Duration::ZERO).filter(|_| self.args.into.is_enabled())
            {
                let header = LogLines { host: self.host.clone(), time: time.clone(), ..header };
                write_lines(&mut self.sink, &mut self.counts, &header, b"")?;
            }
        }
        self.sink.checkpoint(&self.state)
    }

    /// Expands the patterns to find new logs, scans the files of each log, and reports losses.
    fn scan(&mut self, is_last: bool) {
        let (logged_warnings, mut unreadable_paths) = (&mut self.logged_warnings, HashSet::new());
        let mut warn_once = |path: &Path, error: &io::Error| {
            // A log that does not exist yet, a socket or a device has no lines to miss.
            if !matches!(error.kind(), ErrorKind::NotFound | ErrorKind::Unsupported) {
                unreadable_paths.insert(path.to_owned());
            }
            warn_once(logged_warnings, path, error);
        };
        let mut matched_paths = BTreeSet::new();
        // Take the opened files first, so that each is either listed below or deleted.
        let (mut opened_files, selection) = (self.scanner.take(), &self.args.selection);
        for pattern in &selection.logs {
            let log_paths = selection.find_logs(pattern, &mut warn_once);
            if log_paths.is_empty() {
                warn_once(Path::new(pattern), &io::Error::new(ErrorKind::NotFound, NO_MATCH_MESSAGE));
            }
            matched_paths.extend(log_paths);
        }
        // A log that no pattern finds is dropped, unless it was just rotated or moved, or has lines to deliver.
        self.state
            .logs
            .retain(|log| matched_paths.contains(&log.path) || !log.path.exists() || !log.is_settled());
        // A log may have come and gone since the last scan.
        let identities: HashSet<_> = self.state.logs.iter().flat_map(Log::identities).collect();
        let is_new = |file: &OpenedFile| !identities.contains(&file.identity) && is_deleted(&file.file);
        matched_paths.extend(
            opened_files.iter().filter(|(_, files)| files.iter().any(is_new)).map(|(log, _)| log.clone()),
        );
        let temp_dir = self
            .args
            .state
            .as_deref()
            .and_then(Path::parent)
            .filter(|directory| !directory.as_os_str().is_empty());
        let (host, max_deleted_bytes, from_end) =
            (&*self.host, self.args.max_deleted_bytes.bytes, self.from_end);
        let mut options = ScanOptions {
            host,
            temp_dir: temp_dir.unwrap_or(Path::new(".")),
            from_end,
            max_deleted_bytes,
            is_last,
        };
        let mut directories = Directories::default();
        let files = discovery::list_files(
            &mut self.state.logs,
            &matched_paths,
            &selection.rotated_dirs,
            &mut directories,
            options.temp_dir,
        );
        directories.errors.iter().for_each(|(path, error)| warn_once(path, error));
        for (log, files) in self.state.logs.iter_mut().zip(files) {
            let Some(files) = files else {
                matched_paths.remove(&log.path);
                continue;
            };
            if let Some(directory) = log.path.parent() {
                self.watcher.watch(directory);
            }
            let opened = opened_files.remove(&log.path).unwrap_or_default();
            let losses = log.scan(&files, &options, opened, &mut warn_once);
            options.max_deleted_bytes = options.max_deleted_bytes.saturating_sub(log.deleted_bytes());
            if log.is_missing() {
                warn_once(&log.path, &io::Error::new(ErrorKind::NotFound, NO_MATCH_MESSAGE));
            }
            // Save the state, so that later runs do not report the same loss again.
            if losses != Losses::default() {
                self.sink.mark_dirty();
            }
            if losses.bytes + losses.vanished_files > 0 {
                self.state.last_loss.add(losses.bytes);
            }
            self.losses.bytes += losses.bytes;
            self.losses.truncations += losses.truncations;
            self.losses.vanished_files += losses.vanished_files;
            report_losses(&log.path, losses);
        }
        self.unreadable_count = unreadable_paths.len();
        self.state.logs.retain(|log| !log.is_finished() || matched_paths.contains(&log.path));
        if let Some(error) = self.watcher.watch_error.take() {
            let message = format!("watching folders: {error}; checking them ten times a second instead");
            if self.logged_warnings.insert(message.clone()) {
                cli::warn_with_hint(
                    message,
                    "sysctl fs.inotify.max_user_watches=1000000 fs.inotify.max_user_instances=1024",
                );
            }
            self.watcher.watch_error = Some(error);
        }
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

fn is_deleted(file: &std::fs::File) -> bool {
    file.metadata().is_ok_and(|metadata| metadata.nlink() == 0)
}

fn report_losses(log: &Path, losses: Losses) {
    let log = log.display();
    if losses.bytes > 0 {
        cli::warn(format!("{log}: {} bytes were deleted before they were read", losses.bytes));
    }
    if losses.truncations > 0 {
        cli::warn_with_hint(
            format!(
                "{log}: was truncated: lines written between copy and truncation are lost and cannot be counted"
            ),
            "in logrotate, use `create` instead of `copytruncate`",
        );
    }
    if losses.vanished_files > 0 {
        cli::warn_with_hint(
            format!("{log}: the file of the last run is gone: lines written to it since then may be lost"),
            "if rotated files are kept in another folder, name it with --rotated-dir",
        );
    }
    if losses.replaced_files > 0 {
        cli::warn(format!(
            "{log}: is a new file that starts like the old one; continuing where that one ended"
        ));
    }
}
