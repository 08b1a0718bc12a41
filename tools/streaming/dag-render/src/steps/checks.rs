//! The tasks after the sinks: comparisons, the health check, the page, and the maintenance of lakes.

use std::collections::BTreeSet;

use pipeline::{Capture, Lake, Sink, Span};

use super::{
    Cadence, DBT_ID, LAG_CHECK_ID, MINUTE, PAGE_ID, Planner, Step, argv, new_step, shell_line, shell_pipe,
};

const PAGE_INTERVAL: Span = Span::from_millis(300_000);

/// Whether a lake is on a volume, which a task can mount only if it belongs to that lake.
fn is_local(lake: &Lake) -> bool {
    lake.url.starts_with("file:")
}

fn has_expiry(lake: &Lake) -> bool {
    lake.retain.is_some() || lake.expire_rows.is_some()
}

/// Returns the start of the command that a lake runs daily.
fn compaction_words(lake: &Lake) -> &'static str {
    if has_expiry(lake) { "lake-sink --compact --expire" } else { "lake-sink --compact" }
}

/// Returns the IDs of the tasks that meet a condition.
fn ids_where(steps: &[Step], condition: impl Fn(&Step) -> bool) -> Vec<String> {
    steps.iter().filter(|step| condition(step)).map(|step| step.id.clone()).collect()
}

impl Planner<'_> {
    /// Returns the task that compares the copies. It belongs to a lake if there is one, whose volume it may need.
    pub(super) fn verifier_step(&self, capture: &Capture) -> Option<Step> {
        let sinks: Vec<_> = self.pipeline.sinks_of(capture).collect();
        let local_lake = sinks.iter().find(|sink| matches!(sink, Sink::Lake(lake) if is_local(lake)));
        let owner = local_lake.or(sinks.first())?;

        let mut command = self.step_command("copy-diff --follow", &capture.name);
        command.extend(self.in_dag(argv("--until end", [])));

        let upstream = sinks.iter().map(|sink| sink.name().to_owned()).collect();
        Some(new_step(&capture.verifier_name(), owner.name(), command, upstream))
    }

    /// Returns a task for each sink that compares its results with their topics.
    pub(super) fn result_verifier_steps(&self, steps: &[Step]) -> Vec<Step> {
        let mut verifiers = Vec::new();
        for sink in &self.pipeline.sinks {
            if self.pipeline.compared_results(sink).is_empty() {
                continue;
            }

            let name = sink.name();
            let command = self.step_command("copy-diff", name);
            let upstream = ids_where(steps, |step| step.owner == name);
            let step = new_step(&format!("verify.{name}.results"), name, command, upstream);
            verifiers.push(Step { cadence: Cadence::Daily, ..step });
        }

        verifiers
    }

    /// Returns the health check, which follows all other tasks.
    pub(super) fn lag_step(&self, steps: &[Step]) -> Step {
        let upstream_ids: BTreeSet<_> = steps.iter().flat_map(|step| &step.upstream).collect();
        let is_last = |step: &Step| !upstream_ids.contains(&step.id);
        let step = new_step(LAG_CHECK_ID, "", self.command("kafka-lag"), ids_where(steps, is_last));
        Step { cadence: Cadence::Every(MINUTE), outlasts_failures: true, ..step }
    }

    /// Returns the task that refreshes the page. It belongs to a lake, whose volume it may need.
    pub(super) fn page_step(&self, steps: &[Step]) -> Option<Step> {
        let page = self.pipeline.page.as_ref()?;
        let mut lakes = page.charts.iter().filter_map(|chart| self.pipeline.chart_lake(chart));
        let local_lake = lakes.find(|lake| is_local(lake));
        let owner = local_lake.map_or("", |lake| &lake.name);

        // The page shows what kafka-lag finds, so its status does not count.
        let mut health = self.command("kafka-lag");
        health.extend(argv("--for 0s", []));
        let script = shell_pipe(&[health, self.command("lake-query page")]);

        let belongs_to_sink = |step: &Step| self.pipeline.sinks.iter().any(|sink| sink.name() == step.owner);
        let upstream = ids_where(steps, |step| step.id == DBT_ID || belongs_to_sink(step));
        let step = new_step(PAGE_ID, owner, argv("sh -c", [&script]), upstream);
        Some(Step { cadence: Cadence::Every(PAGE_INTERVAL), outlasts_failures: true, ..step })
    }

    /// Adds a lake's check, expiry and compaction. In a DAG, no row expires before the warehouses have it.
    pub(super) fn add_maintenance(&self, lake: &Lake, steps: &mut Vec<Step>) {
        if self.is_continuous && lake.capture.is_some() {
            steps.push(self.copy_maintenance_service(lake));
            return;
        }

        steps.push(self.lake_check_step(lake));

        // The lake's readers are its warehouses and the check that was just added.
        let is_report = |step: &Step| step.id == LAG_CHECK_ID || step.id == PAGE_ID;
        let mut upstream = ids_where(steps, |step| step.upstream.contains(&lake.name) && !is_report(step));
        if has_expiry(lake) && lake.capture.is_none() && !self.is_continuous {
            let expiry = self.lake_task(lake, "expire", "lake-sink --expire", upstream);
            upstream = vec![expiry.id.clone()];
            steps.push(expiry);
        }

        let compaction = self.lake_task(lake, "compact", compaction_words(lake), upstream);
        steps.push(Step { cadence: Cadence::Daily, ..compaction });
    }

    /// Returns the one service that compacts and then checks the copy of a capture.
    fn copy_maintenance_service(&self, lake: &Lake) -> Step {
        let name = &lake.name;
        let compact = self.step_command(compaction_words(lake), name);
        let check = self.step_command("lake-sink --check", name);
        let script = format!("{} && {}", shell_line(&compact), shell_line(&check));

        let step = new_step(&format!("maintain.{name}"), name, argv("sh -c", [&script]), Vec::new());
        Step { cadence: Cadence::Daily, ..step }
    }

    fn lake_check_step(&self, lake: &Lake) -> Step {
        let mut check = self.lake_task(lake, "check", "lake-sink --check", vec![lake.name.clone()]);
        if self.is_continuous {
            check.cadence = Cadence::Daily;
        }

        // The check reports on the comparison too, whose heartbeat is old after a pause until it has run again.
        if let Some(name) = &lake.capture
            && let Some(capture) = self.pipeline.capture(name)
        {
            check.upstream.push(capture.verifier_name());
            check.outlasts_failures = true;
        }

        check
    }

    /// Returns the task `ACTION.LAKE`.
    fn lake_task(&self, lake: &Lake, action: &str, words: &str, upstream: Vec<String>) -> Step {
        let name = &lake.name;
        new_step(&format!("{action}.{name}"), name, self.step_command(words, name), upstream)
    }
}
