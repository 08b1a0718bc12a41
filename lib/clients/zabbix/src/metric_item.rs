//! Maps a metric to the fields that identify its Zabbix item.

use monitoring_records::{Metric, Scrape, UNRATED};

/// A view of a metric that provides the fields used in keys (`{id}`) and discovery macros (`{#ID}`).
#[derive(Clone, Copy, Debug)]
pub struct MetricItem<'a>(pub &'a Metric);

impl MetricItem<'_> {
    /// Returns the ID that distinguishes this series from the target's others with the same name: the `id`
    /// label, or else all labels.
    pub fn id(self) -> String {
        let labels = &self.0.labels;
        let all_labels =
            || labels.iter().map(|(name, text)| format!("{name}={text}")).collect::<Vec<_>>().join(" ");
        labels.get("id").cloned().unwrap_or_else(all_labels)
    }

    /// Returns a field or label by name, or an empty string if there is none.
    pub fn field(self, name: &str) -> String {
        match name {
            "metric" => self.0.name.clone(),
            "target" => self.0.target.clone(),
            "unit" => self.0.unit.clone().unwrap_or_default(),
            "id" => self.id(),
            label => self.0.labels.get(label).cloned().unwrap_or_default(),
        }
    }

    /// Whether the metric has no item, because its component is absent, disabled or does not measure it. A
    /// component that reports no health keeps its item, and with it its history and its problems.
    pub fn is_inactive(self) -> bool {
        self.0.is_inactive() && self.0.state.as_deref() != Some(UNRATED)
    }

    /// Returns the `part_health` metric that carries a sensor's own health. It has the sensor's ID.
    pub fn sensor_health(self) -> Option<Metric> {
        let mut health = self.0.sensor_health()?;
        health.labels.insert("id".to_owned(), self.id());
        Some(health)
    }

    /// Builds the `scrape_complete` metric, which is 1 if the whole target was read.
    pub fn scrape_metric(scrape: &Scrape) -> Metric {
        let labels = [("id", scrape.source.clone()), ("name", scrape.source.clone())];
        let metric = Metric::new("scrape_complete", Some(f64::from(u8::from(scrape.complete))), "", labels);
        Metric { target: scrape.target.clone(), time: scrape.time.clone(), ..metric }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_metric_without_an_id_is_identified_by_its_labels() {
        let labels = [("server", "cp1".to_owned()), ("backend", "api".to_owned())];
        let metric = Metric::new("up", Some(1.0), "", labels);
        assert_eq!(MetricItem(&metric).id(), "backend=api server=cp1");
        assert_eq!(MetricItem(&metric).field("server"), "cp1");
    }

    #[test]
    fn an_absent_component_is_inactive_but_an_unreadable_one_is_not() {
        let metric = |state: Option<&str>| Metric { state: state.map(str::to_owned), ..Metric::default() };
        assert!(MetricItem(&metric(Some("absent"))).is_inactive());
        assert!(
            !MetricItem(&metric(Some("enabled"))).is_inactive() && !MetricItem(&metric(None)).is_inactive()
        );
    }
}
