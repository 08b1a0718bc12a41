//! Collects the `part_health` values that are derived from sensor readings.

use std::collections::{BTreeMap, BTreeSet};

use zabbix::Value;

/// The derived values of one scrape. Several readings may share an item: it gets the worst health, and none if the
/// part has a `part_health` metric of its own.
#[derive(Debug, Default)]
pub(crate) struct SensorHealths {
    worst_by_item: BTreeMap<(String, String), Value>,
    rated_items: BTreeSet<(String, String)>,
}

impl SensorHealths {
    pub(crate) fn add_derived(&mut self, value: Value) {
        let item = (value.host.clone(), value.key.clone());
        // The values are single digits.
        if self.worst_by_item.get(&item).is_none_or(|worst| worst.value < value.value) {
            self.worst_by_item.insert(item, value);
        }
    }

    pub(crate) fn add_rated(&mut self, value: &Value) {
        self.rated_items.insert((value.host.clone(), value.key.clone()));
    }

    pub(crate) fn into_values(self) -> impl Iterator<Item = Value> {
        let derived = self.worst_by_item.into_iter();
        derived.filter(move |(item, _)| !self.rated_items.contains(item)).map(|(_, value)| value)
    }
}
