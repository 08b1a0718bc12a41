//! Following a run.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::time::{Duration, Instant, SystemTime};

use cli::{Answer, Out};
use process::StopSignal;
use streaming_records::{DagRun, DagState};

use crate::api::{Api, Asked, Task, Times, final_word, may_be_done};
use crate::kept::{Kept, Place};
use crate::{Args, refused};

/// A run that is followed.
pub(crate) struct Watch<'a> {
    api: &'a Api,
    kept: Kept,
    place: Option<Place>,
    stop: &'a StopSignal,
    since: Instant,
    args: &'a Args,
    state: Option<String>,
    /// The tasks as they were told: state and try.
    told: BTreeMap<(String, i64), (Option<String>, u32)>,
    attached: bool,
    polls: u64,
    failed: u64,
    in_a_row: u64,
    worst_row: u64,
    /// Whether Airflow has ever answered.
    heard: bool,
    /// Whether the run waits because its DAG is paused.
    paused: bool,
}

/// Why the watch ends before the run does.
enum Ended {
    /// With a word, status 3.
    Given(&'static str),
    Failed(cli::Error),
}

impl From<cli::Error> for Ended {
    fn from(error: cli::Error) -> Self {
        Self::Failed(error)
    }
}

impl<'a> Watch<'a> {
    pub(crate) fn new(
        api: &'a Api,
        kept: Kept,
        place: Option<Place>,
        stop: &'a StopSignal,
        args: &'a Args,
    ) -> Self {
        Self {
            api,
            kept,
            place,
            stop,
            since: Instant::now(),
            args,
            state: None,
            told: BTreeMap::new(),
            attached: !args.trigger,
            polls: 0,
            failed: 0,
            in_a_row: 0,
            worst_row: 0,
            heard: false,
            paused: false,
        }
    }

    /// Asks for the run, and follows it to its end.
    pub(crate) fn follow(&mut self, out: &mut Out) -> cli::Result {
        let error = match self.end(out) {
            Ok(true) => None,
            Ok(false) => Some("dag_failed"),
            Err(Ended::Given(word)) => Some(word),
            Err(Ended::Failed(error)) => return Err(error),
        };
        out.emit(&DagRun {
            dag: self.kept.dag.clone(),
            run: self.kept.run.clone(),
            state: self.state.clone(),
            error: error.map(str::to_owned),
            attached: self.attached,
            cleared: self.kept.cleared,
            polls: self.polls,
            polls_failed: self.failed,
            polls_failed_in_a_row: self.worst_row,
            elapsed_ms: u64::try_from(self.since.elapsed().as_millis()).unwrap_or(u64::MAX),
        })?;
        // A result that no reader has taken is reported again by the next call.
        if matches!(error, None | Some("dag_failed")) && self.place.is_some() && out.wait_until_consumed()? {
            self.kept.done = true;
            self.keep()?;
        }
        match error {
            None => Ok(Answer::Yes),
            Some("dag_failed") => Ok(Answer::No),
            Some(word) => {
                let doing = format!("following {} of {}", self.kept.run, self.kept.dag);
                Err(cli::Error::unavailable(doing, word).hint(self.way_out()))
            }
        }
    }

    /// What to do about a run that is followed no longer.
    fn way_out(&self) -> String {
        let first = if self.paused { self.unpause() } else { "the run is still going on".to_owned() };
        // Without a key or a file the same command would ask for another run.
        if self.args.trigger && self.args.key.is_none() && self.place.is_none() {
            return format!("{first}; to follow this run, use --run {} instead of --trigger", self.kept.run);
        }
        format!("{first}; run this again to continue")
    }

    fn unpause(&self) -> String {
        format!("airflow dags unpause {}", self.kept.dag)
    }

    /// Says why nothing moves, if that is because the DAG is paused.
    fn look_for_pause(&mut self, stands_still: bool) {
        // Who may not see the DAG may still follow the run.
        let paused = stands_still && self.api.is_paused().unwrap_or(self.paused);
        if paused && !self.paused {
            let Kept { run, dag, .. } = &self.kept;
            cli::warn_with_hint(
                format!("following {run} of {dag}: the DAG is paused, so it waits"),
                self.unpause(),
            );
        }
        self.paused = paused;
    }

    /// Whether the run succeeded, in the end.
    fn end(&mut self, out: &mut Out) -> Result<bool, Ended> {
        // First it is written down which run it is: whoever comes after a crash asks for the same.
        self.keep()?;
        if self.args.trigger {
            self.trigger()?;
        }
        loop {
            let run = self.ask(|watch| watch.api.run(&watch.kept.run), true)?;
            let mut stands_still = run.state == self.state;
            if !stands_still {
                self.record(None, run.state.clone(), None, run.times, out)?;
            }
            // Tasks are told as far as they can be seen: the run alone decides.
            self.polls += 1;
            match self.api.tasks(&self.kept.run) {
                Ok(tasks) => {
                    self.tell_tasks(&tasks, out)?;
                    stands_still &= !tasks.iter().any(|task| task.state.as_deref() == Some("running"));
                }
                Err(error) => self.unanswered(&error),
            }
            let over = matches!(run.state.as_deref(), Some("success" | "failed"));
            self.state = run.state;
            if over {
                let succeeded = self.state.as_deref() == Some("success");
                if succeeded || self.kept.cleared >= self.args.retry_failed {
                    return Ok(succeeded);
                }
                self.kept.cleared += 1;
                self.keep()?;
                self.ask(|watch| watch.api.clear(&watch.kept.run), true)?;
            } else {
                self.look_for_pause(stands_still);
            }
            self.wait(*self.args.every)?;
        }
    }

    /// Asks for the run, and tells whether it was there before.
    fn trigger(&mut self) -> Result<(), Ended> {
        let lost = Cell::new(false);
        let question = |watch: &Self| {
            let asked = watch.api.trigger(&watch.kept.run, &watch.args.conf);
            lost.set(lost.get() || asked.as_ref().is_err_and(may_be_done));
            asked
        };
        let asked = self.ask(question, false)?;
        // What is there after a try whose answer was lost is what that try began.
        self.attached = asked == Asked::Known && !lost.get();
        Ok(())
    }

    /// Asks until there is an answer, or no reason to expect one.
    fn ask<T>(
        &mut self,
        question: impl Fn(&Self) -> http_client::Result<T>,
        about_run: bool,
    ) -> Result<T, Ended> {
        let mut pause = Duration::from_millis(500);
        loop {
            self.polls += 1;
            let error = match question(self) {
                Ok(answer) => {
                    (self.in_a_row, self.heard) = (0, true);
                    return Ok(answer);
                }
                Err(http_client::Error::Stopped(_)) => return Err(Ended::Given("interrupted")),
                Err(error) => error,
            };
            // What is refused once we were let in may be a token that is being renewed.
            let renewed = self.heard && final_word(&error, about_run) == Some("auth");
            if final_word(&error, about_run).is_some() && !renewed {
                return Err(refused(&self.kept.dag, error, about_run).into());
            }
            self.unanswered(&error);
            // A question the deadline has cut short says nothing about Airflow.
            let in_time = Instant::now() < self.api.end;
            if in_time && self.args.fail_after.is_some_and(|most| self.in_a_row >= most) {
                return Err(Ended::Given("network"));
            }
            self.wait(error.retry_after().unwrap_or(pause).max(pause))?;
            pause = (pause * 2).min(Duration::from_secs(30)).min(*self.args.every.max(pause.into()));
        }
    }

    fn unanswered(&mut self, error: &http_client::Error) {
        self.failed += 1;
        self.in_a_row += 1;
        self.worst_row = self.worst_row.max(self.in_a_row);
        cli::verbose(format!("no answer, {} in a row: {error}", self.in_a_row));
    }

    fn wait(&self, time: Duration) -> Result<(), Ended> {
        let left = self.api.end.saturating_duration_since(Instant::now());
        if self.stop.sleep(time.min(left)) {
            return Err(Ended::Given("interrupted"));
        }
        if time >= left { Err(Ended::Given("deadline")) } else { Ok(()) }
    }

    fn keep(&self) -> cli::Result<()> {
        self.place.as_ref().map_or(Ok(()), |place| place.write(&self.kept))
    }

    fn tell_tasks(&mut self, tasks: &[Task], out: &mut Out) -> cli::Result<()> {
        for task in tasks {
            let now = (task.state.clone(), task.try_number);
            let place = (task.id.clone(), task.map_index);
            let before = self.told.insert(place, now.clone());
            if before.as_ref() != Some(&now) && (before.is_some() || now.0.is_some()) {
                let id = if task.map_index < 0 {
                    task.id.clone()
                } else {
                    format!("{}[{}]", task.id, task.map_index)
                };
                self.record(Some(id), now.0, (now.1 > 0).then_some(now.1), task.times.clone(), out)?;
            }
        }
        Ok(())
    }

    fn record(
        &self,
        task: Option<String>,
        state: Option<String>,
        try_number: Option<u32>,
        times: Times,
        out: &mut Out,
    ) -> cli::Result<()> {
        out.emit(&DagState {
            at: cli::rfc3339(SystemTime::now()).to_string(),
            dag: self.kept.dag.clone(),
            run: self.kept.run.clone(),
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

    fn api(airflow: &TcpListener, stop: &Arc<StopSignal>) -> Api {
        Api {
            http: http_client::Client::new(&http_client::Options::default()).unwrap().with_stop(stop),
            base: format!("http://{}", airflow.local_addr().unwrap()),
            dag: "shop".into(),
            attempt: Duration::from_secs(20),
            end: Instant::now() + Duration::from_secs(20),
        }
    }

    fn args(more: &[&str]) -> Args {
        Args::parse_from(["dag-watch", "--url", "http://a", "--dag", "shop"].iter().chain(more))
    }

    fn kept() -> Kept {
        Kept { dag: "shop".into(), run: "r".into(), ..Kept::default() }
    }

    #[test]
    fn a_question_is_waited_for_no_longer_when_the_end_is_asked_for() {
        // It takes the call, and never says a word.
        let silent = TcpListener::bind("127.0.0.1:0").unwrap();
        let begun = Instant::now();
        let stop =
            StopSignal::on_signals().unwrap().with_deadline(Some(begun + Duration::from_millis(50))).unwrap();
        let stop = Arc::new(stop);
        let (api, args) = (api(&silent, &stop), args(&["--run", "r"]));
        let mut watch = Watch::new(&api, kept(), None, &stop, &args);
        let ended = watch.ask(|watch| watch.api.run("r"), true);
        assert!(matches!(ended, Err(Ended::Given("interrupted"))));
        assert_eq!(watch.failed, 0);
    }

    #[test]
    fn a_run_whose_begin_nobody_confirmed_was_not_there_before() {
        const KNOWN: &[u8] = b"HTTP/1.1 409 Conflict\r\ncontent-length: 0\r\n\r\n";
        for (answers, attached) in [(vec![KNOWN], true), (vec![&KNOWN[..0], KNOWN], false)] {
            let airflow = TcpListener::bind("127.0.0.1:0").unwrap();
            let stop = Arc::new(StopSignal::on_signals().unwrap());
            let (api, args) = (api(&airflow, &stop), args(&["--trigger"]));
            let answering = std::thread::spawn(move || {
                for answer in answers {
                    let (mut call, _) = airflow.accept().unwrap();
                    BufReader::new(&call).read_until(b'}', &mut Vec::new()).unwrap();
                    call.write_all(answer).unwrap();
                }
            });
            let mut watch = Watch::new(&api, kept(), None, &stop, &args);
            assert!(watch.trigger().is_ok());
            assert_eq!(watch.attached, attached);
            answering.join().unwrap();
        }
    }

    #[test]
    fn a_run_that_waits_for_a_paused_dag_says_so_and_what_to_do() {
        let airflow = TcpListener::bind("127.0.0.1:0").unwrap();
        let stop = Arc::new(StopSignal::on_signals().unwrap());
        let api = api(&airflow, &stop);
        let answering = std::thread::spawn(move || {
            let (mut call, _) = airflow.accept().unwrap();
            let mut asked = [0; 1024];
            let length = call.read(&mut asked).unwrap();
            call.write_all(b"HTTP/1.1 200 OK\r\ncontent-length: 18\r\n\r\n{\"is_paused\":true}").unwrap();
            String::from_utf8_lossy(&asked[..length]).into_owned()
        });
        let (args, anew) = (args(&["--run", "r"]), args(&["--trigger"]));
        let mut watch = Watch::new(&api, kept(), None, &stop, &args);
        watch.look_for_pause(true);
        assert!(answering.join().unwrap().starts_with("GET /dags/shop HTTP/1.1"));
        assert!(watch.way_out().starts_with("airflow dags unpause shop; "));
        watch.look_for_pause(false);
        assert_eq!(watch.way_out(), "the run is still going on; run this again to continue");
        watch.args = &anew;
        assert_eq!(
            watch.way_out(),
            "the run is still going on; to follow this run, use --run r instead of --trigger"
        );
    }
}
