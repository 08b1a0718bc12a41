//! Judges the state of a capture and its sinks.

use pipeline::{Capture, Sink, Size, Span};
use records::{Finding, Rule, Severity, Status};

use crate::{Heartbeat, Phase, Problem, State, Stream, TableState, now_ms, remove_command};

const TOOL: &str = "db-capture";
const SILENT: Rule = Rule::new(TOOL, "step-silent", Severity::High, "the step makes no progress")
    .fix("start it, and read its log");
const SLOT: Rule =
    Rule::new(TOOL, "slot-size", Severity::High, "the slot's log may fill the database's disk")
        .fix("end the long transactions in pg_stat_activity, or raise watch.slot_max");
const STOPPED: Rule = Rule::new(TOOL, "table-stopped", Severity::High, "the table is stopped");
const REJECTS: Rule = Rule::new(TOOL, "table-rejects", Severity::Medium, "rows were rejected");
const INCOMPLETE: Rule = Rule::new(TOOL, "copy-incomplete", Severity::High, "the copy lacks rows");
const COPYING: Rule =
    Rule::new(TOOL, "table-copying", Severity::Low, "the table is being copied").fix("wait");
const LIMITED: Rule = Rule::new(TOOL, "table-limit", Severity::Low, "the table's copies have a limit");
const LEFT_OVER: Rule = Rule::new(
    TOOL,
    "table-left-over",
    Severity::Medium,
    "the copies of a table keep rows, and get no deletes",
);
const STALLED: Rule =
    Rule::new(TOOL, "source-stalled", Severity::High, "the copies stand still with their source")
        .fix("start its replication, or name the primary in the URL");
const DIFFERS: Rule = Rule::new(TOOL, "copy-differs", Severity::High, "the copy had other rows than its table")
    .fix("these rows are copied again, and the next comparison ends the alarm; find what bypasses the log, or writes to the copy");
const PROVEN: Rule =
    Rule::new(TOOL, "copy-proven", Severity::Low, "a comparison must find the copy equal to its table");

/// The age at which a proof is overdue, unless the document's pause is longer.
const MAX_PROOF_AGE_MS: u64 = 7 * 86_400_000;
const DEFAULT_SLOT_MAX: Size = Size { bytes: 10 << 30 };
/// The least time without a heartbeat that counts: three of them.
const MIN_SILENCE_MS: u64 = 30_000;

/// Returns the command that copies a table again. `document` is the pipeline's path.
pub fn resnapshot_command(capture: &Capture, table: &str, document: &str) -> String {
    let [table, document] = [table, document].map(values::quoting::shell_word);
    format!("db-capture resnapshot --pipeline {document} --step {} --table {table}", capture.name)
}

impl Stream<'_> {
    /// Returns what is wrong with the source and with these sinks. `document` is the pipeline's path, for the remedies.
    pub fn findings<'s>(
        &self,
        state: &State,
        sinks: impl Iterator<Item = &'s Sink>,
        document: &str,
    ) -> Vec<Finding> {
        let mut report = Report { stream: self, state, document, findings: Vec::new() };
        report.check_source();
        if let Some((since_ms, reason)) = &state.source.standstill {
            let is_long = now_ms().saturating_sub(*since_ms) > self.patience_ms();
            report.add(
                &STALLED,
                if is_long { Status::Fail } else { Status::Warn },
                &self.capture.name,
                reason,
            );
        }

        let max = self.pipeline.watch.slot_max.unwrap_or(DEFAULT_SLOT_MAX);
        if let Some(bytes) = state.source.retained_bytes.filter(|bytes| *bytes > max.bytes) {
            report
                .add(&SLOT, Status::Fail, &self.capture.name, format!("{} MiB", bytes >> 20))
                .want(format!("at most {max}"));
        }
        for (name, table) in &state.tables {
            report.check_table(name, table);
        }

        let sinks: Vec<_> = sinks.map(Sink::name).collect();
        for sink in &sinks {
            report.check_sink(sink);
        }
        if !sinks.is_empty() {
            let two_pauses_ms = self.capture.verify.every.ms.saturating_mul(2);
            report.check_comparisons(&sinks, MAX_PROOF_AGE_MS.max(two_pauses_ms));
        }
        report.findings
    }

    /// Returns the finding for a sink that lacks rows of a table.
    pub fn incomplete_copy(&self, sink: &str, table: &str, reason: &str, document: &str) -> Finding {
        let fix = format!(
            "the steps repair this by themselves; if it lasts: {}",
            resnapshot_command(self.capture, table, document)
        );
        Finding {
            fix: Some(fix),
            ..INCOMPLETE.finding(&format!("{sink}/{table}"), Status::Fail).with_current(reason)
        }
    }

    /// Returns the time for which a step may make no progress, in milliseconds.
    pub fn patience_ms(&self) -> u64 {
        self.pipeline.watch.lag_for.ms.max(MIN_SILENCE_MS)
    }
}

struct Report<'a> {
    stream: &'a Stream<'a>,
    state: &'a State,
    document: &'a str,
    findings: Vec<Finding>,
}

impl Report<'_> {
    fn add(&mut self, rule: &Rule, status: Status, target: &str, current: impl ToString) -> &mut Finding {
        let index = self.findings.len();
        self.findings.push(rule.finding(target, status).with_current(current));
        &mut self.findings[index]
    }

    /// The step of one table ends when that table is stopped, so its failure stands for the table's.
    fn check_source(&mut self) {
        let capture = self.stream.capture;
        let heartbeat = self.state.source.heartbeat;
        let has_one_table = self.stream.pipeline.capture(&capture.name).is_none();

        if has_one_table && let Some(problem) = self.state.lasting_failure(&capture.name) {
            let table = &capture.tables[0];
            self.add_problem(&format!("{}/{table}", capture.name), table, problem);
        } else {
            self.check_heartbeat(&capture.name, heartbeat);
        }
    }

    fn check_heartbeat(&mut self, step: &str, Heartbeat { at_ms, is_finished }: Heartbeat) {
        let pipeline = self.stream.pipeline;
        let pause_ms = pipeline.max_pause().ms;
        let failure = self.state.failures.get(step).filter(|(failed_at_ms, _)| *failed_at_ms > at_ms);
        let max_ms =
            self.stream.patience_ms().max(if is_finished && failure.is_none() { pause_ms } else { 0 });
        let age_ms = now_ms().saturating_sub(at_ms);
        let status = if age_ms > max_ms { Status::Fail } else { Status::Warn };

        match failure {
            Some((_, problem)) => {
                self.add(&SILENT, status, step, &problem.message).fix.clone_from(&problem.fix);
            }
            None if at_ms == 0 => {
                // Without db-capture, db-extract may read the table of a source.
                let is_source = pipeline.sources.iter().any(|source| source.name == step);
                self.add(&SILENT, if is_source { Status::Warn } else { status }, step, "it has never run");
            }
            None if age_ms > max_ms => {
                _ = self.add(
                    &SILENT,
                    status,
                    step,
                    format!("no heartbeat for {}", Span::from_millis(age_ms / 1000 * 1000)),
                );
            }
            None => {}
        }
    }

    fn check_table(&mut self, name: &str, table: &TableState) {
        let target = format!("{}/{name}", self.stream.capture.name);
        if table.is_left_over {
            let command = remove_command(&target, self.document);
            self.add(&LEFT_OVER, Status::Warn, &target, "the document no longer selects it").fix(command);
            return;
        }

        if matches!(table.phase, Phase::Dropped { problem: None, .. }) {
            self.add(
                &LIMITED,
                Status::Warn,
                &target,
                "it was dropped or renamed; its copies keep their rows",
            )
            .fix("drop them if nobody needs them");
            return;
        }

        let is_requested = self.state.requests.get(name).is_some_and(|id| *id != table.request);
        if let Some(problem) = table.phase.problem() {
            self.add_problem(&target, name, problem);
        } else if let Some(reason) = table.phase.snapshot_reason().or(is_requested.then_some("on request")) {
            self.add(&COPYING, Status::Warn, &target, reason);
        } else if table.phase.bookmark().is_some_and(|bookmark| bookmark.lacks_cascades) {
            self.add(
                &COPYING,
                Status::Warn,
                &target,
                "the actions of its foreign keys wait for its next snapshot",
            );
        }

        self.add_rejects(&target, name, &table.topic, table.rejected);
        for note in &table.notes {
            self.add(&LIMITED, Status::Warn, &target, &note.message).fix.clone_from(&note.fix);
        }
    }

    fn check_sink(&mut self, sink: &str) {
        let Some(reported) = self.state.sinks.get(sink) else {
            return self.check_heartbeat(sink, Heartbeat::default());
        };
        self.check_heartbeat(sink, reported.heartbeat);

        for (name, table) in self.state.tables.iter().filter(|(_, table)| !table.phase.is_dropped()) {
            let target = format!("{sink}/{name}");
            let copy = reported.copies.get(&table.topic).cloned().unwrap_or_default();
            if let Some(problem) = &copy.problem {
                self.add_problem(&target, name, problem);
            } else if copy.gap.is_some() {
                let reason = "messages were deleted before the sink read them";
                self.findings.push(self.stream.incomplete_copy(sink, name, reason, self.document));
            } else if copy.snapshot != table.snapshot {
                self.add(&COPYING, Status::Warn, &target, "the last snapshot is not loaded yet");
            }
            self.add_rejects(&target, name, &table.topic, copy.rejected);
        }
    }

    fn check_comparisons(&mut self, sinks: &[&str], max_age_ms: u64) {
        let state = self.state;
        let step = self.stream.capture.verifier_name();
        if state.verifier.heartbeat.at_ms == 0 && !state.failures.contains_key(&step) {
            self.add(&PROVEN, Status::Warn, &step, "the comparison has never run")
                .fix("start this step: copy-diff --follow");
            return;
        }

        self.check_heartbeat(&step, state.verifier.heartbeat);
        for (name, table) in state.tables.iter().filter(|(_, table)| !table.phase.is_dropped()) {
            for sink in sinks {
                let target = format!("{sink}/{name}");
                let comparison =
                    state.comparisons.get(&((*sink).to_owned(), name.clone())).cloned().unwrap_or_default();
                let difference = table.verdicts.get(*sink).and_then(|verdict| verdict.difference.as_ref());

                if let Some((_, keys)) =
                    difference.filter(|(found_at_ms, _)| Some(*found_at_ms) > comparison.proven_at_ms)
                {
                    self.add(&DIFFERS, Status::Fail, &target, keys);
                } else if let Some(problem) = &comparison.problem {
                    self.add(&PROVEN, Status::Warn, &target, &problem.message).fix.clone_from(&problem.fix);
                } else if let Some(proven_at_ms) = comparison.proven_at_ms {
                    let mut text = "last proven at ".to_owned();
                    values::time::write_rfc3339((proven_at_ms / 1000 * 1_000_000).cast_signed(), &mut text);
                    if now_ms().saturating_sub(proven_at_ms) > max_age_ms {
                        self.add(&PROVEN, Status::Warn, &target, text).fix("raise verify.load_percent");
                    } else {
                        self.add(&PROVEN, Status::Pass, &target, text);
                    }
                } else if table.phase.bookmark().is_some() {
                    self.add(&PROVEN, Status::Warn, &target, "not proven yet").fix("wait");
                }
            }
        }
    }

    fn add_problem(&mut self, target: &str, table: &str, problem: &Problem) {
        let may_pass = problem
            .transient_since_ms
            .is_some_and(|since| now_ms().saturating_sub(since) <= self.stream.patience_ms());
        let fix = problem
            .fix
            .clone()
            .unwrap_or_else(|| resnapshot_command(self.stream.capture, table, self.document));
        self.add(&STOPPED, if may_pass { Status::Warn } else { Status::Fail }, target, &problem.message)
            .fix(fix);
    }

    fn add_rejects(&mut self, target: &str, table: &str, topic: &str, count: u64) {
        if count > 0 {
            let fix = format!(
                "remove the cause, then: {}",
                resnapshot_command(self.stream.capture, table, self.document)
            );
            let is_allowed = count <= u64::from(self.stream.pipeline.watch.lost_max);
            let status = if is_allowed { Status::Warn } else { Status::Fail };
            self.add(&REJECTS, status, target, format!("{count} in topic {topic}.reject")).fix(fix);
        }
    }
}
