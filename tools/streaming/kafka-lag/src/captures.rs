//! Checks the captures of a pipeline, and their sinks.

use capture_stream::Stream;
use kafka::Connection;
use pipeline::{Pipeline, Sink};
use records::{Finding, Rule, Severity, Status};
use streaming_records::Lag;

pub(crate) const STUCK: Rule =
    Rule::new("kafka-lag", "sink-stuck", Severity::High, "the sink does not keep up").fix("read its log");

pub(crate) struct Captures {
    pub(crate) pipeline: Pipeline,
    /// The document's path.
    pub(crate) path: String,
    /// The only step to check.
    pub(crate) step: Option<String>,
}

impl Captures {
    pub(crate) fn findings(&self, connection: &Connection, lags: &[Lag]) -> cli::Result<Vec<Finding>> {
        let is_selected = |name: &str| self.step.as_ref().is_none_or(|step| step == name);
        let mut findings = Vec::new();
        for capture in &self.pipeline.all_captures() {
            let sinks: Vec<&Sink> =
                self.pipeline.sinks_of(capture).filter(|sink| is_selected(sink.name())).collect();
            if sinks.is_empty() && !is_selected(&capture.name) {
                continue;
            }

            let stream = Stream::new(&self.pipeline, capture, connection.clone())?;
            let state = stream.read_state()?;
            findings.extend(stream.findings(&state, sinks.iter().copied(), &self.path));

            // Between two scheduled runs, messages are expected to wait.
            for sink in sinks
                .iter()
                .filter(|sink| state.sinks.get(sink.name()).is_some_and(|sink| !sink.heartbeat.is_finished))
            {
                let group = self.pipeline.sink_group(sink);
                let is_flowing = |topic| {
                    state.sinks[sink.name()].copies.get(topic).is_some_and(|copy| copy.problem.is_none())
                };
                let waiting = lags
                    .iter()
                    .filter(|lag| lag.group == group && lag.partition == 0 && is_flowing(&lag.topic));
                let oldest = waiting.filter_map(|lag| Some((lag.age_ms?, &lag.topic))).max();

                if let Some((age_ms, topic)) =
                    oldest.filter(|(age_ms, _)| *age_ms > stream.patience_ms() + sink.commit_interval().ms)
                {
                    findings.push(
                        STUCK
                            .finding(sink.name(), Status::Fail)
                            .with_current(format!("a message of {topic} has waited {} s", age_ms / 1000)),
                    );
                }
            }
        }

        if self.step.is_none() {
            findings.extend(capture_stream::find_left_over_slots(&self.pipeline, connection, &self.path)?);
            findings.extend(crate::dbt::findings(&self.pipeline, connection)?);
        }
        Ok(findings)
    }
}

/// Describes a finding in one line, with its remedy.
pub(crate) fn summary(Finding { target, why, current, fix, .. }: &Finding) -> String {
    format!(
        "{target}: {why}: {}; {}",
        current.as_deref().unwrap_or_default(),
        fix.as_deref().unwrap_or_default()
    )
}
