//! Processes events in order: prints each, saves the state file and runs the hooks.

use std::fs::{File, OpenOptions};
use std::io::Write;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant, SystemTime};

use balancer::keepalived::Event;
use cli::{Context, Error, MetricsArgs, Out, Result};
use cluster_records::{VrrpEvent, VrrpScope, VrrpState, VrrpStates};
use files::{Attributes, Durability, Lock};
use process::StopSignal;

use crate::Args;
use crate::hook::Hook;
use crate::lines::{LineReader, ReadOutcome};
use crate::state::{self, FlapThreshold};

/// Time to keep reading after SIGTERM, because keepalived writes its STOP lines after sending the signal.
const STOP_GRACE_PERIOD: Duration = Duration::from_millis(500);

/// Total time for all hooks after a signal, so that the process exits within 10 s.
const SHUTDOWN_HOOKS_TIMEOUT: Duration = Duration::from_secs(4);

/// The instances' states, the hooks and the counters of one invocation.
pub(crate) struct EventProcessor {
    states: VrrpStates,
    state_file: Option<(PathBuf, Lock)>,
    reject_file: Option<File>,
    hooks: Vec<Hook>,
    hook_timeout: Duration,
    flap_threshold: FlapThreshold,
    /// Deadline for all hooks; set after a signal.
    hooks_deadline: Option<Instant>,
    /// State of the last instance event. Initially the saved state of an instance that had not stopped.
    last_state: Option<VrrpState>,
    /// The first failure to print an event or to save the state.
    pub(crate) output_error: Option<Error>,
    pub(crate) lines_read: u64,
    event_count: u64,
    rejected_lines: u64,
    flap_count: u64,
    hooks_run: u64,
    pub(crate) failed_hooks: u64,
}

impl EventProcessor {
    pub(crate) fn new(args: &Args) -> Result<Self> {
        let (states, state_file) = match &args.state_file {
            Some(path) => {
                let lock = lock_state_file(path, args.timeout)?;
                (load_states(path)?, Some((path.clone(), lock)))
            }
            None => (VrrpStates::default(), None),
        };
        let mut saved_instances = states.entries.iter().filter(|entry| entry.scope == VrrpScope::Instance);
        let last_state =
            saved_instances.find(|entry| !state::is_terminal(entry.state)).map(|entry| entry.state);

        let reject_file = args.reject.as_ref().map(|path| {
            let open_result = OpenOptions::new().create(true).append(true).open(path);
            open_result.context(format!("writing {}", path.display()))
        });

        Ok(Self {
            states,
            state_file,
            reject_file: reject_file.transpose()?,
            hooks: args.hooks.clone(),
            hook_timeout: *args.hook_timeout,
            flap_threshold: args.flap,
            hooks_deadline: None,
            last_state,
            output_error: None,
            lines_read: 0,
            event_count: 0,
            rejected_lines: 0,
            flap_count: 0,
            hooks_run: 0,
            failed_hooks: 0,
        })
    }

    /// Processes lines until EOF or, after a signal, until every instance has stopped or the grace period
    /// ends.
    pub(crate) fn process_stream(&mut self, args: &Args, out: &mut Out) -> Result<()> {
        let stop = StopSignal::on_signals().unavailable("catching signals")?;
        let (mut lines, source_name) = match &args.fifo {
            Some(path) => (LineReader::fifo(path, args.timeout)?, path.display().to_string()),
            None => (LineReader::stdin()?, "standard input".to_owned()),
        };
        let mut deadline = None;

        loop {
            if stop.is_requested() && deadline.is_none() {
                deadline = Some(Instant::now() + STOP_GRACE_PERIOD);
                self.hooks_deadline = Some(Instant::now() + SHUTDOWN_HOOKS_TIMEOUT);
            }
            if self.output_error.is_some() {
                // Buffered lines cannot be read a second time, so run their hooks before exiting.
                deadline = Some(Instant::now());
            }

            match lines.next_line(&stop, deadline).context(format!("reading {source_name}"))? {
                ReadOutcome::Line(line) => {
                    let state = self.process_line(&line, &source_name, out)?;
                    let has_stopped = state == Some(VrrpState::Stop) && state::all_stopped(&self.states);
                    if has_stopped && deadline.is_some() {
                        return Ok(());
                    }
                }
                ReadOutcome::Interrupted if deadline.is_none() => {}
                ReadOutcome::Interrupted => return Ok(()),
                ReadOutcome::Eof => {
                    if args.fifo.is_some() && self.last_state.is_some_and(|last| !state::is_terminal(last)) {
                        let reason = "keepalived closed it without a STOP: it reloads, or was killed";
                        cli::warn_with_hint(
                            format!("reading {source_name}: {reason}"),
                            "vip-status shows whether its addresses are still here",
                        );
                    }
                    return Ok(());
                }
            }
        }
    }

    /// Processes one line. Returns the state in it, or `None` if the line went to the reject file.
    fn process_line(&mut self, line: &[u8], source_name: &str, out: &mut Out) -> Result<Option<VrrpState>> {
        self.lines_read += 1;
        let line_text = String::from_utf8_lossy(line);
        match (line_text.parse::<Event>(), &mut self.reject_file) {
            (Ok(event), _) => {
                let record = self.record_event(&event, out);
                self.run_hooks(&record);
                Ok(Some(event.state))
            }
            (Err(parse_error), Some(reject)) => {
                self.rejected_lines += 1;
                let mut entry =
                    serde_json::json!({"line": self.lines_read, "reason": parse_error.to_string(), "text": line_text})
                        .to_string();
                entry.push('\n');
                reject.write_all(entry.as_bytes()).context("writing rejected lines")?;
                Ok(None)
            }
            (Err(parse_error), None) => {
                self.rejected_lines += 1;
                let error =
                    Error::invalid(format!("reading {source_name} line {}", self.lines_read), parse_error);
                Err(error.hint("--reject FILE keeps such lines and continues"))
            }
        }
    }

    /// Processes the single event of a notify script invocation. Its hooks wait for those of earlier
    /// invocations. The state lock is released first, so that the next invocation can record its event
    /// meanwhile.
    pub(crate) fn process_single(&mut self, event: &Event, out: &mut Out) -> Result<()> {
        self.lines_read = 1;
        let event = self.record_event(event, out);
        if !self.hooks.iter().any(|hook| hook.matches(&event)) {
            return Ok(());
        }

        let hooks_lock = self.state_file.take().map(|(path, state_lock)| {
            drop(state_lock);
            Lock::acquire_blocking(&with_suffix(&path, ".hooks.lock"))
                .context("waiting for the hooks of other runs")
        });
        let _hooks_lock = hooks_lock.transpose()?;
        self.run_hooks(&event);
        Ok(())
    }

    /// Updates the state, prints the event and saves the state file. Write errors go to `output_error`, so
    /// that a full disk does not prevent a failover's hooks from running.
    fn record_event(&mut self, event: &Event, out: &mut Out) -> VrrpEvent {
        let event = state::apply_event(&mut self.states, event, self.flap_threshold, SystemTime::now());
        self.event_count += 1;
        self.flap_count += u64::from(event.flap);
        if event.scope == VrrpScope::Instance {
            self.last_state = Some(event.to);
        }
        if self.output_error.is_none() {
            self.output_error = self.emit_and_save(&event, out).err();
        }
        event
    }

    fn emit_and_save(&self, event: &VrrpEvent, out: &mut Out) -> Result<()> {
        out.emit(event)?;
        out.flush()?;
        if let Some((path, _)) = &self.state_file {
            let context = format!("writing {}", path.display());
            let mut content = serde_json::to_vec(&self.states).invalid(&context)?;
            content.push(b'\n');
            // The file describes running processes, so it need not survive a reboot.
            files::replace_with(path, &content, &Attributes::mode(0o644), Durability::ProcessCrash)
                .context(context)?;
        }

        Ok(())
    }

    fn run_hooks(&mut self, event: &VrrpEvent) {
        for hook in self.hooks.iter().filter(|hook| hook.matches(event)) {
            let remaining_time =
                self.hooks_deadline.map(|deadline| deadline.saturating_duration_since(Instant::now()));
            let hook_result =
                hook.run(event, remaining_time.unwrap_or(self.hook_timeout).min(self.hook_timeout));
            self.hooks_run += 1;
            if let Err(error) = hook_result {
                self.failed_hooks += 1;
                let state = balancer::keepalived::state_name(event.to);
                cli::warn(format!("running the hook of {} {state}: {error}", event.name));
            }
        }
    }

    /// Logs the counters and writes them as metrics.
    pub(crate) fn report_counts(&self, metrics: &MetricsArgs) -> Result<()> {
        let counts = format!(
            "{} lines: {} events, {} rejected",
            self.lines_read, self.event_count, self.rejected_lines
        );
        if self.rejected_lines > 0 {
            cli::warn(counts);
        } else {
            cli::verbose(counts);
        }

        #[expect(clippy::cast_precision_loss, reason = "Prometheus counts in floats")]
        let counts = [
            ("ha_notify_lines_total", "Lines read.", self.lines_read as f64),
            ("ha_notify_events_total", "Events read.", self.event_count as f64),
            ("ha_notify_rejected_total", "Lines rejected.", self.rejected_lines as f64),
            ("ha_notify_flaps_total", "Events of flapping instances.", self.flap_count as f64),
            ("ha_notify_hooks_total", "Hooks run.", self.hooks_run as f64),
            ("ha_notify_failed_hooks_total", "Hooks that failed.", self.failed_hooks as f64),
        ];
        metrics.write(&counts)
    }
}

/// Locks the state file, waiting up to `timeout` for other invocations to release it.
fn lock_state_file(path: &Path, timeout: cli::Duration) -> Result<Lock> {
    let lock_path = with_suffix(path, ".lock");
    let context = format!("locking {}", path.display());
    let attempt = || match Lock::acquire(&lock_path) {
        Ok(lock) => Ok(Some(lock)),
        Err(files::Error::Locked { .. }) => Ok(None),
        Err(error) => Err(error).context(&context),
    };
    crate::retry_until_timeout(timeout, &context, attempt, "locked by another process")
}

fn with_suffix(path: &Path, suffix: &str) -> PathBuf {
    let mut name = path.as_os_str().to_owned();
    name.push(suffix);
    name.into()
}

/// Newest supported format version of the state file.
const STATE_FILE_VERSION: u64 = 1;

/// Loads the state file. A missing or corrupt file yields an empty state, so that events are still reported.
fn load_states(path: &Path) -> Result<VrrpStates> {
    let context = format!("reading {}", path.display());
    match files::read_versioned(path, STATE_FILE_VERSION) {
        Ok(content) => Ok(serde_json::from_slice(&content).unwrap_or_else(|error| {
            cli::warn(format!("{context}: {error}: starting without it"));
            VrrpStates::default()
        })),
        Err(files::Error::Io { source, .. }) if source.kind() == std::io::ErrorKind::NotFound => {
            Ok(VrrpStates::default())
        }
        Err(error) => Err(error).context(context),
    }
}
