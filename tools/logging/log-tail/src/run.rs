//! Looks, reads, gives; again and again.

use std::collections::BTreeSet;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime};

use cli::{Answer, Context};
use logging_records::LogLines;
use process::StopSignal;
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

use crate::alarm::Alarm;
use crate::log::{Log, Look, Lost};
use crate::lookout::{LOOK, Lookout};
use crate::sink::Sink;
use crate::state::{Content, State};
use crate::{Args, From, Until, names};

/// Lines that come one by one are read together.
const REST: Duration = Duration::from_millis(50);
/// A log that gave nothing for so long has ended what it began.
const QUIET: Duration = Duration::from_secs(3);
const MISSING: &str = "no file matches yet";
/// How often the counts are written.
const COUNT: Duration = Duration::from_secs(15);

pub(crate) struct Run<'a> {
    args: &'a Args,
    host: String,
    logs: Vec<Log>,
    sink: Sink<'a>,
    lost: Lost,
    /// What somebody was told of already.
    told: BTreeSet<String>,
    alarm: Alarm,
    lookout: Arc<Lookout>,
    stop: Arc<StopSignal>,
    /// What is there at the first look is passed over.
    from_end: bool,
}

impl<'a> Run<'a> {
    pub(crate) fn new(args: &'a Args, out: &'a mut cli::Out) -> cli::Result<Self> {
        let stop = Arc::new(StopSignal::on_signals().context("catching signals")?);
        let (state, kept) = args.state.as_deref().map(State::open).transpose()?.unzip();
        let kept = kept.flatten();
        let from_end = args.from == From::End && kept.is_none();
        let logs = kept.unwrap_or_default();
        let into = match &state {
            Some(state) => args.into.open(&state.path, &state.lock, &Content::of(&logs), &stop)?,
            None => None,
        };
        let host = cli::host_name(args.host.as_deref())?;
        Ok(Self {
            args,
            host,
            logs,
            sink: Sink { out, into, state, since: None, lines: 0, bytes: 0 },
            lost: Lost::default(),
            told: BTreeSet::new(),
            alarm: Alarm::of_lines().context("watching folders")?,
            lookout: Lookout::start(args.logs.clone(), &stop).context("watching folders")?,
            stop,
            from_end,
        })
    }

    pub(crate) fn all(mut self) -> cli::Result {
        // Each file that is read, and each that is gone and not read yet, is open.
        let most = getrlimit(Resource::Nofile).maximum;
        let _ = setrlimit(Resource::Nofile, Rlimit { current: most, maximum: most });
        let went = self.follow();
        let kept = went.and_then(|()| self.sink.flush(&self.logs, true));
        let endless = self.args.until.is_none();
        let handed = self.sink.into.take().map_or(Ok(()), |into| {
            batch_options::finish(into, &Content::of(&self.logs), &self.stop, endless)
        });
        let Lost { bytes, cuts } = self.lost;
        let counts = format!(
            "{} lines ({} bytes) read, {bytes} bytes lost, {cuts} files cut",
            self.sink.lines, self.sink.bytes
        );
        cli::verbose(counts);
        let counted = self.count();
        match (kept, handed) {
            (Err(error), Err(beside)) => {
                cli::warn(beside.to_string());
                Err(error)
            }
            (kept, handed) => kept
                .and(handed)
                .and(counted)
                .map(|()| Answer::from(bytes == 0 && !self.logs.iter().all(Log::is_missing))),
        }
    }

    fn follow(&mut self) -> cli::Result<()> {
        let until_end = self.args.until == Some(Until::End);
        // A line that is not whole waits for the next run, if there is one.
        let all = until_end && self.sink.state.is_none();
        let (mut looked, mut counted) = (None::<Instant>, Instant::now());
        let (mut room, mut is_last) = (Vec::new(), false);
        loop {
            let is_due = looked.is_none_or(|looked| looked.elapsed() >= LOOK);
            if is_due || self.lookout.has_changed() || self.logs.iter().any(Log::was_cut) {
                self.look(is_last);
                // Otherwise the next run would start at the end again, and skip what comes until then.
                if std::mem::take(&mut self.from_end) {
                    self.sink.save_start(&self.logs)?;
                }
                looked = Some(Instant::now());
            }
            let more = self.sink.has_room() && self.read(&mut room, all)?;
            self.sink.flush(&self.logs, false)?;
            if counted.elapsed() >= COUNT {
                self.count()?;
                counted = Instant::now();
            }
            if self.stop.is_requested() || !self.sink.is_open() {
                return Ok(());
            }
            if until_end && !more && self.sink.has_room() {
                if is_last {
                    return self.end();
                }
                // A rotation may have hidden a file so far: one more look, and what it finds is read.
                (looked, is_last) = (None, true);
            } else if !more {
                self.stop.sleep(REST);
                self.alarm.wait(&self.stop, LOOK);
            }
        }
    }

    /// Gives what came; true if there may be more.
    fn read(&mut self, room: &mut Vec<u8>, all: bool) -> cli::Result<bool> {
        let mut more = false;
        let time = cli::rfc3339(SystemTime::now()).to_string();
        for at in 0..self.logs.len() {
            let (sink, host) = (&mut self.sink, &self.host);
            let mut give = |head: LogLines, lines: &[u8]| {
                sink.give(&LogLines { host: host.clone(), time: time.clone(), ..head }, lines)
            };
            more |= self.logs[at].read(room, all, &mut give)?;
            if let Some(head) = self.logs[at].quiet(QUIET).filter(|_| self.args.until.is_none()) {
                give(head, b"")?;
            }
            self.sink.mark(&self.logs)?;
            if !self.sink.has_room() || !self.sink.is_open() {
                return Ok(true);
            }
        }
        Ok(more)
    }

    /// All was read that was there.
    fn end(&mut self) -> cli::Result<()> {
        let time = cli::rfc3339(SystemTime::now()).to_string();
        for log in &mut self.logs {
            if log.unread() > 0 {
                let why = format!("{} bytes of an unfinished line are left for the next run", log.unread());
                cli::warn(format!("{}: {why}", log.path.display()));
            } else if let Some(head) = log.quiet(Duration::ZERO).filter(|_| self.sink.into.is_some()) {
                self.sink.give(&LogLines { host: self.host.clone(), time: time.clone(), ..head }, b"")?;
            }
        }
        self.sink.mark(&self.logs)
    }

    /// Looks which logs there are, and which files they have.
    fn look(&mut self, is_last: bool) {
        let told = &mut self.told;
        let mut refused = |path: &Path, error: &io::Error| {
            let message = format!("reading {}: {error}", path.display());
            if told.insert(message.clone()) {
                cli::warn(message);
            }
        };
        let mut named = BTreeSet::new();
        for pattern in &self.args.logs {
            let found = names::find(pattern, &mut refused);
            if found.is_empty() {
                refused(Path::new(pattern), &io::Error::other(MISSING));
            }
            named.extend(found);
        }
        // A log that no pattern finds may just have been rotated, and must keep its position.
        self.logs.retain(|log| !log.is_over() || named.contains(&log.path) || !log.path.exists());
        let known: BTreeSet<PathBuf> = self.logs.iter().map(|log| log.path.clone()).collect();
        // Between a rotation and the next line, a pattern such as `app.log*` finds only older files.
        let new = named.difference(&known).filter(|path| !known.iter().any(|log| names::is_older(path, log)));
        self.logs.extend(new.cloned().map(Log::new));
        let room =
            self.args.state.as_deref().and_then(Path::parent).filter(|folder| !folder.as_os_str().is_empty());
        let (host, hold_bytes, from_end) = (&*self.host, self.args.max_deleted_bytes.bytes, self.from_end);
        let look = Look { host, room: room.unwrap_or(Path::new(".")), from_end, hold_bytes, is_last };
        for log in &mut self.logs {
            if let Some(folder) = log.path.parent() {
                self.alarm.watch(folder);
            }
            let lost = log.look(&look, self.lookout.take(&log.path), &mut refused);
            if log.is_missing() {
                refused(&log.path, &io::Error::other(MISSING));
            }
            // A loss is reported by one run, not by each.
            if lost != Lost::default() {
                self.sink.touch();
            }
            self.lost.bytes += lost.bytes;
            self.lost.cuts += lost.cuts;
            if lost.bytes > 0 {
                cli::warn(format!(
                    "{}: {} bytes were deleted before they were read",
                    log.path.display(),
                    lost.bytes
                ));
            }
            if lost.cuts > 0 {
                let message =
                    "was truncated: lines written between copy and truncation are lost and cannot be counted";
                cli::warn_with_hint(
                    format!("{}: {message}", log.path.display()),
                    "in logrotate, use `create` instead of `copytruncate`",
                );
            }
        }
        self.logs.retain(|log| !log.is_over() || named.contains(&log.path));
        if let Some(error) = self.alarm.refused.take() {
            let message = format!("watching folders: {error}; checking them ten times a second instead");
            if self.told.insert(message.clone()) {
                cli::warn_with_hint(message, "sysctl fs.inotify.max_user_watches=1000000");
            }
            self.alarm.refused = Some(error);
        }
    }

    #[expect(clippy::cast_precision_loss, reason = "Prometheus counts in doubles")]
    fn count(&self) -> cli::Result<()> {
        let unread: u64 = self.logs.iter().map(Log::unread).sum();
        self.args.metrics.write(&[
            ("log_tail_lines_total", "Lines read.", self.sink.lines as f64),
            ("log_tail_bytes_total", "Bytes read.", self.sink.bytes as f64),
            ("log_tail_unread_bytes", "Bytes not read yet.", unread as f64),
            ("log_tail_lost_bytes_total", "Bytes deleted before they were read.", self.lost.bytes as f64),
            (
                "log_tail_truncations_total",
                "Files that were truncated, such as by copytruncate.",
                self.lost.cuts as f64,
            ),
        ])
    }
}
