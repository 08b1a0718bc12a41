//! Polls a DAG run until it ends, and reports the changes of the run and its tasks.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::time::{Duration, Instant, SystemTime};

use cli::{Answer, Out};
use process::{Retry, StopSignal};
use streaming_records::{DagRun, DagState};

use crate::api::{
    AirflowClient, TaskInstance, Times, TriggerOutcome, may_have_succeeded, permanent_error_code,
};
use crate::state::{RunState, StateFile};
use crate::{Args, permanent_error};

/// Follows one DAG run, and counts the requests for the final record.
pub(crate) struct Watcher<'a> {
    api: &'a AirflowClient,
    saved_state: RunState,
    state_file: Option<StateFile>,
    stop: &'a StopSignal,
    started_at: Instant,
    args: &'a Args,
    /// The state of the run that Airflow has last reported, such as `running`.
    run_state: Option<String>,
    /// The last reported state and try number of each task, by task ID and map index.
    reported_tasks: BTreeMap<(String, i64), (Option<String>, u32)>,
    /// Whether the run existed before this command.
    is_attached: bool,
    polls: u64,
    failed_polls: u64,
    consecutive_failures: u64,
    max_consecutive_failures: u64,
    /// Whether Airflow has responded successfully at least once.
    has_responded: bool,
    /// Whether the run waits because its DAG is paused.
    is_paused: bool,
}

/// The reason why following stops before the run has ended.
enum WatchError {
    /// The watcher gave up with this error code; the exit status is 3.
    GaveUp(&'static str),
    Failed(cli::Error),
}

impl From<cli::Error> for WatchError {
    fn from(error: cli::Error) -> Self {
        Self::Failed(error)
    }
}

impl<'a> Watcher<'a> {
    pub(crate) fn new(
        api: &'a AirflowClient,
        saved_state: RunState,
        state_file: Option<StateFile>,
        stop: &'a StopSignal,
        args: &'a Args,
    ) -> Self {
        Self {
            api,
            saved_state,
            state_file,
            stop,
            started_at: Instant::now(),
            args,
            run_state: None,
            reported_tasks: BTreeMap::new(),
            is_attached: !args.trigger,
            polls: 0,
            failed_polls: 0,
            consecutive_failures: 0,
            max_consecutive_failures: 0,
            has_responded: false,
            is_paused: false,
        }
    }

    /// Triggers the run if requested, follows it to its end, and prints the final record.
    pub(crate) fn follow(&mut self, out: &mut Out) -> cli::Result {
        let error = match self.poll_until_finished(out) {
            Ok(true) => None,
            Ok(false) => Some("dag_failed"),
            Err(WatchError::GaveUp(code)) => Some(code),
            Err(WatchError::Failed(error)) => return Err(error),
        };
        out.emit(&DagRun {
            dag: self.saved_state.dag.clone(),
            run: self.saved_state.run.clone(),
            state: self.run_state.clone(),
            error: error.map(str::to_owned),
            attached: self.is_attached,
            cleared: self.saved_state.cleared,
            polls: self.polls,
            polls_failed: self.failed_polls,
            polls_failed_in_a_row: self.max_consecutive_failures,
            elapsed_ms: u64::try_from(self.started_at.elapsed().as_millis()).unwrap_or(u64::MAX),
        })?;

        // The run is marked done only once the reader has consumed the result; otherwise the next call
        // reports it again.
        if matches!(error, None | Some("dag_failed"))
            && self.state_file.is_some()
            && out.wait_until_consumed()?
        {
            self.saved_state.done = true;
            self.save_state()?;
        }

        match error {
            None => Ok(Answer::Yes),
            Some("dag_failed") => Ok(Answer::No),
            Some(code) => {
                let context = format!("following {} of {}", self.saved_state.run, self.saved_state.dag);
                Err(cli::Error::unavailable(context, code).hint(self.resume_hint()))
            }
        }
    }

    /// Returns the hint on how to continue following the run.
    fn resume_hint(&self) -> String {
        let hint_prefix = if self.is_paused {
            self.unpause_command()
        } else {
            match self.run_state.as_deref() {
                Some(_) if self.consecutive_failures == 0 => "the run is still going on".to_owned(),
                Some(state) => format!("the run was {state} when Airflow last answered"),
                None => "the state of the run is not known".to_owned(),
            }
        };

        // Without a key or a state file, the same command would trigger another run.
        if self.args.trigger && self.args.key.is_none() && self.state_file.is_none() {
            return format!(
                "{hint_prefix}; to follow this run, use --run {} instead of --trigger",
                self.saved_state.run
            );
        }
        format!("{hint_prefix}; run this again to continue")
    }

    fn unpause_command(&self) -> String {
        format!("airflow dags unpause {}", self.saved_state.dag)
    }

    /// Checks whether a stalled run's DAG is paused, and warns once if so.
    fn check_paused(&mut self, is_stalled: bool) {
        // Errors are ignored: a user who may not read the DAG may still follow the run.
        let is_paused = is_stalled && self.api.is_paused().unwrap_or(self.is_paused);
        if is_paused && !self.is_paused {
            let RunState { run, dag, .. } = &self.saved_state;
            cli::warn_with_hint(
                format!("following {run} of {dag}: the DAG is paused, so it waits"),
                self.unpause_command(),
            );
        }
        self.is_paused = is_paused;
    }

    /// Polls until the run ends, retrying failed tasks as configured. Returns whether the run succeeded.
    fn poll_until_finished(&mut self, out: &mut Out) -> Result<bool, WatchError> {
        // Save the run ID first, so that a restart after a crash triggers the same run.
        self.save_state()?;
        if self.args.trigger {
            self.trigger()?;
        }

        loop {
            let run = self.with_retries(|watcher| watcher.api.get_run(&watcher.saved_state.run), true)?;
            let mut is_stalled = run.state == self.run_state;
            if !is_stalled {
                self.emit_state(None, run.state.clone(), None, run.times, out)?;
            }

            // Reporting tasks is best effort: only the state of the run decides the result.
            self.polls += 1;
            match self.api.list_tasks(&self.saved_state.run) {
                Ok(tasks) => {
                    self.report_task_changes(&tasks, out)?;
                    is_stalled &= !tasks.iter().any(|task| task.state.as_deref() == Some("running"));
                }
                Err(error) => self.record_failed_poll(&error),
            }

            let is_finished = matches!(run.state.as_deref(), Some("success" | "failed"));
            self.run_state = run.state;
            if is_finished {
                let succeeded = self.run_state.as_deref() == Some("success");
                if succeeded || self.saved_state.cleared >= self.args.retry_failed {
                    return Ok(succeeded);
                }
                self.saved_state.cleared += 1;
                self.save_state()?;
                self.with_retries(|watcher| watcher.api.clear_failed_tasks(&watcher.saved_state.run), true)?;
            } else {
                self.check_paused(is_stalled);
            }

            self.wait(*self.args.every)?;
        }
    }

    /// Triggers the run, and records whether it existed before.
    fn trigger(&mut self) -> Result<(), WatchError> {
        let is_response_lost = Cell::new(false);
        let request = |watcher: &Self| {
            let outcome = watcher.api.trigger(&watcher.saved_state.run, &watcher.args.conf);
            is_response_lost.set(is_response_lost.get() || outcome.as_ref().is_err_and(may_have_succeeded));
            outcome
        };
        let outcome = self.with_retries(request, false)?;
        // If an attempt's response was lost, a run that exists now was created by that attempt.
        self.is_attached = outcome == TriggerOutcome::AlreadyExists && !is_response_lost.get();
        Ok(())
    }

    /// Retries a request with exponential backoff until it succeeds, fails permanently, or a limit is
    /// reached.
    fn with_retries<T>(
        &mut self,
        request: impl Fn(&Self) -> http_client::Result<T>,
        is_run_request: bool,
    ) -> Result<T, WatchError> {
        let min_delay = Duration::from_millis(500);
        let mut retry = Retry::new(min_delay, (*self.args.every).clamp(min_delay, Duration::from_secs(30)));
        loop {
            self.polls += 1;
            let error = match request(self) {
                Ok(response) => {
                    self.consecutive_failures = 0;
                    self.has_responded = true;
                    return Ok(response);
                }
                Err(http_client::Error::Stopped(_)) => return Err(WatchError::GaveUp("interrupted")),
                Err(error) => error,
            };

            // An authentication error after an earlier success may be due to a token that is being renewed.
            let may_be_renewing =
                self.has_responded && permanent_error_code(&error, is_run_request) == Some("auth");
            if permanent_error_code(&error, is_run_request).is_some() && !may_be_renewing {
                return Err(permanent_error(&self.saved_state.dag, &error, is_run_request).into());
            }

            self.record_failed_poll(&error);
            // A request that the deadline cut short does not show that Airflow is unavailable.
            let is_before_deadline = Instant::now() < self.api.deadline;
            if is_before_deadline
                && self.args.fail_after.is_some_and(|limit| self.consecutive_failures >= limit)
            {
                return Err(WatchError::GaveUp("network"));
            }

            self.wait(
                retry.next_delay(None).unwrap_or(min_delay).max(error.retry_after().unwrap_or_default()),
            )?;
        }
    }

    fn record_failed_poll(&mut self, error: &http_client::Error) {
        self.failed_polls += 1;
        self.consecutive_failures += 1;
        self.max_consecutive_failures = self.max_consecutive_failures.max(self.consecutive_failures);
        let message = format!("no answer, {} in a row: {error}", self.consecutive_failures);
        // The user may not know that a proxy from the environment is in the way.
        if self.consecutive_failures == 1 && error.involves_proxy() {
            cli::warn(message);
        } else {
            cli::verbose(message);
        }
    }

    fn wait(&self, duration: Duration) -> Result<(), WatchError> {
        let remaining = self.api.deadline.saturating_duration_since(Instant::now());
        if self.stop.sleep(duration.min(remaining)) {
            return Err(WatchError::GaveUp("interrupted"));
        }
        if duration >= remaining { Err(WatchError::GaveUp("deadline")) } else { Ok(()) }
    }

    fn save_state(&self) -> cli::Result<()> {
        if let Some(file) = &self.state_file {
            file.write(&self.saved_state)?;
        }
        Ok(())
    }

    fn report_task_changes(&mut self, tasks: &[TaskInstance], out: &mut Out) -> cli::Result<()> {
        for task in tasks {
            let current_state = (task.state.clone(), task.try_number);
            let task_key = (task.id.clone(), task.map_index);
            let previous_state = self.reported_tasks.insert(task_key, current_state.clone());

            let has_changed = previous_state.as_ref() != Some(&current_state);
            let is_new_without_state = previous_state.is_none() && task.state.is_none();
            if has_changed && !is_new_without_state {
                // A task that is not mapped has the index -1.
                let id = if task.map_index < 0 {
                    task.id.clone()
                } else {
                    format!("{}[{}]", task.id, task.map_index)
                };
                let (state, try_number) = current_state;
                let try_number = (try_number > 0).then_some(try_number);
                self.emit_state(Some(id), state, try_number, task.times.clone(), out)?;
            }
        }

        Ok(())
    }

    fn emit_state(
        &self,
        task: Option<String>,
        state: Option<String>,
        try_number: Option<u32>,
        times: Times,
        out: &mut Out,
    ) -> cli::Result<()> {
        out.emit(&DagState {
            at: cli::rfc3339(SystemTime::now()).to_string(),
            dag: self.saved_state.dag.clone(),
            run: self.saved_state.run.clone(),
            task,
            state,
            try_number,
            started_at: times.start_date,
            ended_at: times.end_date,
        })?;
        out.flush()
    }
}

#[cfg(test)]
mod tests {
    use std::io::{BufRead, BufReader, Read, Write};
    use std::net::TcpListener;
    use std::sync::Arc;

    use clap::Parser;

    use super::*;

    fn api(airflow: &TcpListener, stop: &Arc<StopSignal>) -> AirflowClient {
        AirflowClient {
            http: http_client::Client::new(&http_client::Options::default()).unwrap().with_stop(stop),
            base_url: format!("http://{}", airflow.local_addr().unwrap()),
            dag: "shop".into(),
            request_timeout: Duration::from_secs(20),
            deadline: Instant::now() + Duration::from_secs(20),
        }
    }

    fn args(extra: &[&str]) -> Args {
        Args::parse_from(["dag-watch", "--url", "http://a", "--dag", "shop"].iter().chain(extra))
    }

    fn saved_state() -> RunState {
        RunState { dag: "shop".into(), run: "r".into(), ..RunState::default() }
    }

    #[test]
    fn a_stop_request_interrupts_a_pending_request() {
        // The listener accepts the connection, but never responds.
        let silent_listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let started_at = Instant::now();
        let stop = StopSignal::on_signals()
            .unwrap()
            .with_deadline(Some(started_at + Duration::from_millis(50)))
            .unwrap();
        let stop = Arc::new(stop);
        let api = api(&silent_listener, &stop);

        let args = args(&["--run", "r"]);
        let mut watcher = Watcher::new(&api, saved_state(), None, &stop, &args);
        let poll_result = watcher.with_retries(|watcher| watcher.api.get_run("r"), true);
        assert!(matches!(poll_result, Err(WatchError::GaveUp("interrupted"))));
        assert_eq!(watcher.failed_polls, 0);
    }

    #[test]
    fn a_conflict_after_a_lost_response_is_not_an_existing_run() {
        const CONFLICT: &[u8] = b"HTTP/1.1 409 Conflict\r\ncontent-length: 0\r\n\r\n";

        for (responses, attached) in [(vec![CONFLICT], true), (vec![&CONFLICT[..0], CONFLICT], false)] {
            let airflow = TcpListener::bind("127.0.0.1:0").unwrap();
            let stop = Arc::new(StopSignal::on_signals().unwrap());
            let api = api(&airflow, &stop);
            let args = args(&["--trigger"]);
            let server = std::thread::spawn(move || {
                for response in responses {
                    let (mut stream, _) = airflow.accept().unwrap();
                    BufReader::new(&stream).read_until(b'}', &mut Vec::new()).unwrap();
                    stream.write_all(response).unwrap();
                }
            });

            let mut watcher = Watcher::new(&api, saved_state(), None, &stop, &args);
            assert!(watcher.trigger().is_ok());
            assert_eq!(watcher.is_attached, attached);
            server.join().unwrap();
        }
    }

    #[test]
    fn the_hint_names_a_paused_dag_and_how_to_resume() {
        let airflow = TcpListener::bind("127.0.0.1:0").unwrap();
        let stop = Arc::new(StopSignal::on_signals().unwrap());
        let api = api(&airflow, &stop);
        let server = std::thread::spawn(move || {
            let (mut stream, _) = airflow.accept().unwrap();
            let mut request = [0; 1024];
            let length = stream.read(&mut request).unwrap();
            stream.write_all(b"HTTP/1.1 200 OK\r\ncontent-length: 18\r\n\r\n{\"is_paused\":true}").unwrap();
            String::from_utf8_lossy(&request[..length]).into_owned()
        });

        let (args, trigger_args) = (args(&["--run", "r"]), args(&["--trigger"]));
        let mut watcher = Watcher::new(&api, saved_state(), None, &stop, &args);
        watcher.check_paused(true);
        assert!(server.join().unwrap().starts_with("GET /dags/shop HTTP/1.1"));
        assert!(watcher.resume_hint().starts_with("airflow dags unpause shop; "));
        watcher.check_paused(false);
        assert_eq!(watcher.resume_hint(), "the state of the run is not known; run this again to continue");
        watcher.run_state = Some("queued".into());

        watcher.consecutive_failures = 2;
        assert!(watcher.resume_hint().starts_with("the run was queued when Airflow last answered; "));
        watcher.consecutive_failures = 0;
        assert_eq!(watcher.resume_hint(), "the run is still going on; run this again to continue");
        watcher.args = &trigger_args;
        assert_eq!(
            watcher.resume_hint(),
            "the run is still going on; to follow this run, use --run r instead of --trigger"
        );
    }
}
