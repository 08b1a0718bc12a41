//! Finds the steps that drop rows or have stopped a table, from the metadata of their offsets.

use std::collections::BTreeMap;

use records::{Finding, Rule, Severity, Status};
use streaming_records::RecentRows;

const LATE: Rule = Rule::new("kafka-lag", "rows-late", Severity::High, "the step finds most rows late")
    .fix("check the clocks and the order of the topic's writers, or use a longer watermark");
const REJECTED: Rule = Rule::new("kafka-lag", "rows-rejected", Severity::High, "the step rejects most rows")
    .fix("read the header `error` in TOPIC.reject; a time that is a number needs time.unit");

const LOST: Rule = Rule::new(
    "kafka-lag",
    "rows-lost",
    Severity::High,
    "the query's results may lack rows that were late or too large",
)
.fix("see TOPIC.reject; use a longer watermark or a larger max.message.bytes, and then kafka-topics rebuild");

/// Fewer rows than these say nothing about a step.
const MIN_ROWS: u32 = 10;

/// What a group has reported about a topic.
#[derive(Debug, Default)]
pub(crate) struct Outcome {
    recent: RecentRows,
    problem: Option<String>,
}

impl Outcome {
    pub(crate) fn add(&mut self, metadata: &str) {
        self.recent.add(RecentRows::from_metadata(metadata));
        let metadata: serde_json::Value = serde_json::from_str(metadata).unwrap_or_default();
        self.problem = self.problem.take().or(metadata["problem"].as_str().map(str::to_owned));
    }
}

/// The outcome of each group and topic.
pub(crate) type Outcomes = BTreeMap<(String, String), Outcome>;

pub(crate) fn findings(outcomes: &Outcomes) -> impl Iterator<Item = Finding> {
    outcomes.iter().filter_map(|((group, topic), Outcome { recent, problem })| {
        if let Some(problem) = problem {
            return Some(
                crate::captures::STUCK
                    .finding(&format!("{group}/{topic}"), Status::Fail)
                    .with_current(problem.clone()),
            );
        }
        let RecentRows { rows, late, rejected, .. } = *recent;
        let rule = if late > rejected { LATE } else { REJECTED };
        (rows >= MIN_ROWS && late.saturating_add(rejected) > rows / 2).then(|| {
            rule.finding(&format!("{group}/{topic}"), Status::Fail)
                .with_current(format!("{late} late and {rejected} rejected of {rows} recent rows"))
        })
    })
}

/// Names the queries that have lost rows. Without a limit, that is a warning.
pub(crate) fn losses(outcomes: &Outcomes, limit: Option<u32>) -> impl Iterator<Item = Finding> {
    outcomes.iter().filter(|(_, outcome)| outcome.recent.lost > 0).map(
        move |((group, topic), Outcome { recent, .. })| {
            let status =
                if limit.is_some_and(|limit| recent.lost > limit) { Status::Fail } else { Status::Warn };
            LOST.finding(&format!("{group}/{topic}"), status).with_current(format!("{} rows", recent.lost))
        },
    )
}
