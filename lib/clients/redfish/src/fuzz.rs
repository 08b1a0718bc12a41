//! A machine that answers anything at all.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicUsize, Ordering};

use fault::FaultKind;
use serde_json::Value;

use crate::collect::read;
use crate::error::{Error, Result};
use crate::source::Source;
use crate::tree;
use crate::walk::{Group, Wanted};

/// One resource, whatever is asked for; the connection ends after many questions.
#[derive(Debug)]
struct Anything {
    answer: Value,
    left: AtomicUsize,
}

impl Source for Anything {
    fn get(&self, _: &str) -> Result<Value> {
        if self.left.fetch_sub(1, Ordering::Relaxed) <= 1 {
            self.left.store(1, Ordering::Relaxed);
            return Err(Error::new("deadline", FaultKind::Unavailable, "enough"));
        }
        Ok(self.answer.clone())
    }
}

/// Reads a machine that answers each question with these bytes.
///
/// # Panics
/// Panics if two values have one name and one id.
pub fn fuzz(bytes: &[u8]) {
    let Ok(answer) = tree::parse(bytes) else { return };
    let machine = Anything { answer, left: AtomicUsize::new(300) };
    let groups = Group::ALL.map(|(_, group)| group).into();
    let wanted = Wanted { groups, expand: true, parallel: 1, known: BTreeMap::new() };
    let told = read(&machine, &wanted);
    let mut seen = BTreeSet::new();
    for metric in &told.metrics {
        assert!(seen.insert((&metric.name, &metric.labels["id"])), "{metric:?} occurs twice");
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use proptest::test_runner::{Config, RngSeed, TestRunner};
    use serde_json::json;

    const WORDS: [&str; 9] =
        ["Enabled", "Absent", "OK", "Cel", "/redfish/v1/a", "/redfish/v1/a/", "RPM", "12", ""];
    const NAMES: [&str; 28] = [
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

    /// What machines write, in places where they do not.
    fn json() -> impl Strategy<Value = Value> {
        let leaf = prop_oneof![
            Just(Value::Null),
            any::<i16>().prop_map(Value::from),
            prop::sample::select(&WORDS[..]).prop_map(Value::from),
        ];
        leaf.prop_recursive(5, 60, 6, move |inner| {
            prop_oneof![
                prop::collection::vec(inner.clone(), 0..4).prop_map(Value::from),
                prop::collection::vec((prop::sample::select(&NAMES[..]), inner), 0..6).prop_map(|fields| {
                    Value::Object(fields.into_iter().map(|(name, of)| (name.to_owned(), of)).collect())
                }),
            ]
        })
    }

    use super::*;

    #[test]
    fn whatever_a_machine_answers_is_read_or_left() {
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
