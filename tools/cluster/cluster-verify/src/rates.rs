//! Judges counters by their growth over the last five minutes, from the readings that earlier runs have saved.

use std::collections::BTreeMap;
use std::time::{SystemTime, UNIX_EPOCH};

use cli::StateArgs;
use cli::exposition::Sample;
use records::Finding;
use serde::{Deserialize, Serialize};

use crate::checks::warning;

const STATE_VERSION: u32 = 1;
const WINDOW_SECONDS: f64 = 330.0;
const MIN_INTERVAL_SECONDS: f64 = 30.0;
/// A share is judged from this many bad events on.
const MIN_EVENTS: f64 = 3.0;
/// More than this share of slow events puts the 99th percentile above the limit.
const MAX_PERCENT: f64 = 1.0;

type Filter = fn(&Sample) -> bool;

pub(crate) enum Limit {
    /// At most one event in a hundred matches the filter.
    Failures(Filter),
    /// At most one event in a hundred takes longer than this many seconds. The time is rounded up to the next bound of
    /// the histogram's buckets.
    Slower(f64),
    /// At most this many events a minute.
    PerMinute(f64),
}

pub(crate) struct RateRule {
    pub(crate) check: &'static str,
    pub(crate) metric: &'static str,
    /// Selects the series that count.
    pub(crate) filter: Filter,
    pub(crate) limit: Limit,
    /// The events, in the plural.
    pub(crate) events: &'static str,
}

impl RateRule {
    pub(crate) const fn new(
        check: &'static str,
        metric: &'static str,
        limit: Limit,
        events: &'static str,
    ) -> Self {
        Self { check, metric, filter: |_| true, limit, events }
    }

    pub(crate) const fn of(self, filter: Filter) -> Self {
        Self { filter, ..self }
    }
}

/// Returns the samples of a metric.
pub(crate) fn samples<'a>(page: &'a str, metric: &'a str) -> impl Iterator<Item = Sample<'a>> {
    let lines = page.match_indices(metric).filter(|(start, _)| *start == 0 || page[..*start].ends_with('\n'));
    lines
        .filter_map(|(start, _)| Sample::parse(page[start..].lines().next()?))
        .filter(move |sample| sample.name == metric)
}

#[derive(Default, Serialize, Deserialize)]
pub(crate) struct Rates {
    /// The Unix time and the value of each counter's recent readings, oldest first.
    readings: BTreeMap<String, Vec<(f64, f64)>>,
    #[serde(skip)]
    now: f64,
}

impl Rates {
    /// The state is only a cache, so a damaged one starts again.
    pub(crate) fn load(state: &StateArgs) -> Self {
        let mut rates: Self = state.load_unlocked(STATE_VERSION).ok().flatten().unwrap_or_default();
        rates.advance(SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_secs_f64());
        rates
    }

    pub(crate) fn save(&self, state: &StateArgs) {
        state.save(STATE_VERSION, self).unwrap_or_else(|error| cli::warn(error.to_string()));
    }

    pub(crate) fn advance(&mut self, now: f64) {
        self.now = now;
        self.readings.retain(|_, readings| {
            readings.retain(|(time, _)| (now - WINDOW_SECONDS..=now).contains(time));
            !readings.is_empty()
        });
    }

    /// Records a reading. Returns the increase and the minutes that it took; `None` at first, and after a restart.
    pub(crate) fn increase(&mut self, key: String, value: f64) -> Option<(f64, f64)> {
        let readings = self.readings.entry(key).or_default();
        if readings.last().is_some_and(|(_, last)| *last > value) {
            readings.clear();
        }
        if readings.last().is_none_or(|(time, _)| self.now - time >= MIN_INTERVAL_SECONDS) {
            readings.push((self.now, value));
        }

        let (time, first) = readings[0];
        if self.now - time >= MIN_INTERVAL_SECONDS {
            Some((value - first, (self.now - time) / 60.0))
        } else {
            None
        }
    }

    pub(crate) fn judge(&mut self, target: &str, page: &str, rules: &[RateRule]) -> Vec<Finding> {
        rules
            .iter()
            .filter_map(|rule| Some(warning(rule.check, target, self.excess(target, page, rule)?)))
            .collect()
    }

    /// Records the readings for a rule, and describes how they exceed its limit. Returns `None` if they do not, or if
    /// there is no earlier reading to compare with.
    fn excess(&mut self, target: &str, page: &str, rule: &RateRule) -> Option<String> {
        let series: Vec<_> = samples(page, rule.metric).filter(rule.filter).collect();
        cli::verbose(format!("{target}: {}: {} series", rule.check, series.len()));
        let sum = |filter: &dyn Fn(&Sample) -> bool| {
            series.iter().filter(|sample| filter(sample)).map(|sample| sample.value).sum::<f64>()
        };
        let mut increase =
            |name: &str, value| self.increase(format!("{target} {} {name}", rule.check), value);
        let (bad, total, verb) = match rule.limit {
            Limit::PerMinute(max) => {
                let (count, minutes) = increase("total", sum(&|_| true))?;
                return if count / minutes > max {
                    Some(format!("it had {count:.0} {} in {minutes:.0} min", rule.events))
                } else {
                    None
                };
            }
            Limit::Failures(is_bad) => (sum(&is_bad), sum(&|_| true), "fail".to_owned()),
            Limit::Slower(seconds) => {
                let bound = |sample: &Sample| sample.label("le").parse().unwrap_or(f64::INFINITY);
                let limit = series.iter().map(bound).filter(|bound| *bound >= seconds).reduce(f64::min)?;
                // Each bucket counts all events up to its bound, so the infinite one counts them all.
                let total = sum(&|sample| bound(sample).is_infinite());
                let fast = sum(&|sample| (seconds..=limit).contains(&bound(sample)));
                (total - fast, total, format!("take more than {limit:.1} s"))
            }
        };

        let ((bad, _), (total, _)) = increase("bad", bad).zip(increase("total", total))?;
        let percent = 100.0 * bad / total;
        if bad >= MIN_EVENTS && percent > MAX_PERCENT {
            Some(format!("{percent:.0} % of its {} {verb}", rule.events))
        } else {
            None
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Judges a page for each minute, and returns the minutes with a warning.
    fn warnings(rule: RateRule, pages: impl Iterator<Item = String>) -> Vec<(u8, String)> {
        let mut rates = Rates::default();
        let rules = [rule];
        let judge = |(minute, page): (u8, String)| {
            rates.advance(f64::from(minute) * 60.0);
            Some((minute, rates.judge("a", &page, &rules).pop()?.why))
        };
        (0..).zip(pages).filter_map(judge).collect()
    }

    #[test]
    fn a_burst_of_failures_counts_for_five_minutes_and_older_ones_never() {
        let page = |minute| {
            format!(
                "r{{ok=\"1\"}} {}\nr{{ok=\"0\"}} {}\nr_other 9\n",
                minute * 100,
                if minute < 2 { 900 } else { 950 }
            )
        };
        let found = warnings(
            RateRule::new("c", "r", Limit::Failures(|sample| sample.label("ok") == "0"), "requests"),
            (0..10).map(page),
        );
        assert_eq!(found.iter().map(|(minute, _)| *minute).collect::<Vec<_>>(), [2, 3, 4, 5, 6]);
        assert_eq!(found[0].1, "20 % of its requests fail");
    }

    #[test]
    fn a_histogram_is_judged_by_the_next_bucket_and_a_restart_is_no_growth() {
        let page = |(fast, all)| {
            format!(
                "h{{le=\"0.256\"}} 0\nh{{le=\"0.512\"}} {fast}\nh{{le=\"1.024\"}} {all}\nh{{le=\"+Inf\"}} {all}\n"
            )
        };
        let pages = [(0, 0), (995, 1000), (1900, 2000), (10, 20)].into_iter().map(page);
        assert_eq!(
            warnings(RateRule::new("c", "h", Limit::Slower(0.5), "writes"), pages),
            [(2, "5 % of its writes take more than 0.5 s".into())]
        );
    }
}
