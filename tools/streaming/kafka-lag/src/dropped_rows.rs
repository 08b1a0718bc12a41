//! Finds the steps that keep up with their topics, but drop most rows.

use std::collections::BTreeMap;

use records::{Finding, Rule, Severity, Status};
use streaming_records::RecentRows;

const LATE: Rule = Rule::new("kafka-lag", "rows-late", Severity::High, "the step finds most rows late")
    .fix("check the clocks and the order of the topic's writers, or use a longer watermark");
const REJECTED: Rule = Rule::new("kafka-lag", "rows-rejected", Severity::High, "the step rejects most rows")
    .fix("read the header `error` in TOPIC.reject; a time that is a number needs time.unit");

/// Fewer rows than these say nothing about a step.
const MIN_ROWS: u32 = 10;

/// The recent rows of each group and topic.
pub(crate) type Outcomes = BTreeMap<(String, String), RecentRows>;

pub(crate) fn findings(outcomes: &Outcomes) -> impl Iterator<Item = Finding> {
    outcomes.iter().filter_map(|((group, topic), &RecentRows { rows, late, rejected })| {
        let rule = if late > rejected { LATE } else { REJECTED };
        (rows >= MIN_ROWS && late.saturating_add(rejected) > rows / 2).then(|| {
            rule.finding(&format!("{group}/{topic}"), Status::Fail)
                .with_current(format!("{late} late and {rejected} rejected of {rows} recent rows"))
        })
    })
}
