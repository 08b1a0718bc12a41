//! The fuzzing entry point: a collection from a BMC that returns arbitrary JSON.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicUsize, Ordering};

use fault::FaultKind;
use serde_json::Value;

use crate::collect::collect;
use crate::error::{Error, Result};
use crate::source::Source;
use crate::tree;
use crate::walk::{CollectOptions, Group};

/// A source that returns the same resource for every path, and fails after a fixed number of requests.
#[derive(Debug)]
struct ConstantSource {
    response: Value,
    requests_left: AtomicUsize,
}

impl Source for ConstantSource {
    fn get(&self, _: &str) -> Result<Value> {
        if self.requests_left.fetch_sub(1, Ordering::Relaxed) <= 1 {
            self.requests_left.store(1, Ordering::Relaxed);
            return Err(Error::new("deadline", FaultKind::Unavailable, "enough"));
        }
        Ok(self.response.clone())
    }
}

/// Collects from a BMC that responds to every request with these bytes.
///
/// # Panics
/// Panics if two metrics have the same name and ID.
pub fn fuzz(bytes: &[u8]) {
    let Ok(response) = tree::parse_body(bytes) else { return };
    let source = ConstantSource { response, requests_left: AtomicUsize::new(300) };
    let groups = Group::ALL.map(|(_, group)| group).into();
    let options = CollectOptions { groups, expand: true, concurrency: 1, seen_entries: BTreeMap::new() };
    let report = collect(&source, &options);
    let mut seen_metrics = BTreeSet::new();
    for metric in &report.metrics {
        assert!(seen_metrics.insert((&metric.name, &metric.labels["id"])), "{metric:?} occurs twice");
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use proptest::test_runner::{Config, RngSeed, TestRunner};
    use serde_json::json;

    const STRING_VALUES: [&str; 9] =
        ["Enabled", "Absent", "OK", "Cel", "/redfish/v1/a", "/redfish/v1/a/", "RPM", "12", ""];
    const FIELD_NAMES: [&str; 28] = [
        "@odata.id",
        "Members",
        "Members@odata.nextLink",
        "Chassis",
        "Systems",
        "Sensors",
        "Thermal",
        "Fans",
        "Reading",
        "ThermalSubsystem",
        "Temperatures",
        "ReadingCelsius",
        "Power",
        "PowerSupplies",
        "Status",
        "State",
        "Storage",
        "Drives",
        "LogServices",
        "Entries",
        "Id",
        "Created",
        "SpeedPercent",
        "DataSourceUri",
        "TelemetryService",
        "MetricReports",
        "MetricValues",
        "MetricValue",
    ];

    /// Generates JSON from real Redfish field names and values, in arbitrary positions.
    fn json() -> impl Strategy<Value = Value> {
        let leaf = prop_oneof![
            Just(Value::Null),
            any::<i16>().prop_map(Value::from),
            prop::sample::select(&STRING_VALUES[..]).prop_map(Value::from),
        ];
        leaf.prop_recursive(5, 60, 6, move |inner| {
            prop_oneof![
                prop::collection::vec(inner.clone(), 0..4).prop_map(Value::from),
                prop::collection::vec((prop::sample::select(&FIELD_NAMES[..]), inner), 0..6).prop_map(
                    |fields| {
                        Value::Object(
                            fields.into_iter().map(|(name, value)| (name.to_owned(), value)).collect(),
                        )
                    }
                ),
            ]
        })
    }

    use super::*;

    #[test]
    fn arbitrary_responses_never_cause_a_panic() {
        let config = Config {
            cases: 300,
            failure_persistence: None,
            rng_seed: RngSeed::Fixed(7),
            ..Config::default()
        };
        let outcome = TestRunner::new(config).run(&json(), |value| {
            fuzz(json!({"Chassis": value, "Systems": value}).to_string().as_bytes());
            fuzz(value.to_string().as_bytes());
            Ok(())
        });
        outcome.unwrap_or_else(|error| panic!("{error}"));
    }
}
