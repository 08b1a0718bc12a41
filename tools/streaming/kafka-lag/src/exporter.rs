//! Serves the result of the latest check to Prometheus.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, PoisonError};

use cli::exposition::{Format, MetricsPage};
use records::Finding;
use streaming_records::Lag;

use crate::query::Measurement;

pub(crate) struct Exporter(Arc<Mutex<String>>);

impl Exporter {
    pub(crate) fn listen(address: SocketAddr) -> cli::Result<Self> {
        let page = Arc::new(Mutex::new(render(None, false)));
        let served = Arc::clone(&page);
        metrics_server::spawn(address, Format::Prometheus, move |_| Some(served.lock().ok()?.clone()))?;
        Ok(Self(page))
    }

    /// Replaces the page. `measurement` is `None` after a failed check.
    pub(crate) fn publish(&self, measurement: Option<(&Measurement, &[Finding])>, is_alarm: bool) {
        *self.0.lock().unwrap_or_else(PoisonError::into_inner) = render(measurement, is_alarm);
    }
}

#[expect(clippy::cast_precision_loss, reason = "Prometheus counts in doubles")]
fn render(measurement: Option<(&Measurement, &[Finding])>, is_alarm: bool) -> String {
    let mut page = MetricsPage::new(Format::Prometheus);
    let flag = |is_set: bool| [(Vec::<(&str, &str)>::new(), f64::from(is_set))];
    page.add_family("kafka_lag_up", "Whether the last check succeeded.", flag(measurement.is_some()));

    let Some((Measurement { records, newest_ages, .. }, findings)) = measurement else {
        return page.finish();
    };

    page.add_family("kafka_lag_alarm", "Whether a limit is exceeded, or messages were lost.", flag(is_alarm));
    let mut problems = BTreeMap::new();
    for finding in findings {
        problems.insert(
            [("check", finding.check.clone()), ("target", finding.target.clone())],
            f64::from(finding.is_failing()),
        );
    }

    page.add_family("kafka_lag_finding", "1 if a check of a capture fails, 0 if it warns.", problems);
    let series = |value: fn(&Lag) -> f64| {
        records.iter().map(move |lag| {
            (
                [
                    ("group", lag.group.clone()),
                    ("topic", lag.topic.clone()),
                    ("partition", lag.partition.to_string()),
                ],
                value(lag),
            )
        })
    };

    page.add_family(
        "kafka_lag_messages",
        "Offsets that the group has yet to read.",
        series(|lag| lag.lag.unwrap_or(lag.end - lag.begin) as f64),
    );
    page.add_family(
        "kafka_lag_age_seconds",
        "Age of the oldest unread message.",
        series(|lag| lag.age_ms.unwrap_or_default() as f64 / 1000.0),
    );

    let ends: BTreeMap<_, _> = records
        .iter()
        .map(|lag| ([("topic", lag.topic.clone()), ("partition", lag.partition.to_string())], lag.end as f64))
        .collect();
    page.add_family("kafka_lag_offsets_total", "The end offset of the partition.", ends);

    let ages = newest_ages
        .iter()
        .filter_map(|(topic, age)| Some(([("topic", topic.clone())], (*age)? as f64 / 1000.0)));
    page.add_family("kafka_lag_freshness_seconds", "Age of the topic's newest message.", ages);
    page.finish()
}
