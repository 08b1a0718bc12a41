//! Finds the steps that keep up with their topics, but drop most rows.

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

/// The recent rows of each group and topic.
pub(crate) type Outcomes = BTreeMap<(String, String), RecentRows>;

pub(crate) fn findings(outcomes: &Outcomes) -> impl Iterator<Item = Finding> {
    outcomes.iter().filter_map(|((group, topic), &RecentRows { rows, late, rejected, .. })| {
        let rule = if late > rejected { LATE } else { REJECTED };
        (rows >= MIN_ROWS && late.saturating_add(rejected) > rows / 2).then(|| {
            rule.finding(&format!("{group}/{topic}"), Status::Fail)
                .with_current(format!("{late} late and {rejected} rejected of {rows} recent rows"))
        })
    })
}

/// Names the queries that have lost rows. Without a limit, that is a warning.
pub(crate) fn losses(outcomes: &Outcomes, limit: Option<u32>) -> impl Iterator<Item = Finding> {
    outcomes.iter().filter(|(_, recent)| recent.lost > 0).map(move |((group, topic), recent)| {
        let status = if limit.is_some_and(|limit| recent.lost > limit) { Status::Fail } else { Status::Warn };
        LOST.finding(&format!("{group}/{topic}"), status).with_current(format!("{} rows", recent.lost))
    })
}
