//! Which item a metric belongs to.

use monitoring_records::{Metric, Scrape};

/// What a metric is one of, under the names that keys (`{id}`) and discoveries (`{#ID}`) know.
#[derive(Clone, Copy, Debug)]
pub struct Part<'a>(pub &'a Metric);

impl Part<'_> {
    /// What tells it from the target's others of this metric: its label `id`, or else all labels.
    pub fn id(self) -> String {
        let labels = &self.0.labels;
        let all = || labels.iter().map(|(name, text)| format!("{name}={text}")).collect::<Vec<_>>().join(" ");
        labels.get("id").cloned().unwrap_or_else(all)
    }

    /// What stands under a name; empty if nothing does.
    pub fn field(self, name: &str) -> String {
        match name {
            "metric" => self.0.name.clone(),
            "target" => self.0.target.clone(),
            "unit" => self.0.unit.clone().unwrap_or_default(),
            "id" => self.id(),
            label => self.0.labels.get(label).cloned().unwrap_or_default(),
        }
    }

    /// Whether there is nothing to measure: absent, or switched off.
    pub fn is_away(self) -> bool {
        self.0.value.is_none() && self.0.state.as_deref().is_some_and(|state| state != "enabled")
    }

    /// The metric that says how a machine was read: 1 if all of it was.
    pub fn of_scrape(scrape: &Scrape) -> Metric {
        let labels = [("id", scrape.source.clone()), ("name", scrape.source.clone())];
        let metric = Metric::new("scrape_complete", Some(f64::from(u8::from(scrape.complete))), "", labels);
        Metric { target: scrape.target.clone(), time: scrape.time.clone(), ..metric }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_has_no_id_is_known_by_all_its_labels() {
        let labels = [("server", "cp1".to_owned()), ("backend", "api".to_owned())];
        let metric = Metric::new("up", Some(1.0), "", labels);
        assert_eq!(Part(&metric).id(), "backend=api server=cp1");
        assert_eq!(Part(&metric).field("server"), "cp1");
    }

    #[test]
    fn what_is_switched_off_is_away_and_what_cannot_be_read_is_not() {
        let metric = |state: Option<&str>| Metric { state: state.map(str::to_owned), ..Metric::default() };
        assert!(Part(&metric(Some("absent"))).is_away());
        assert!(!Part(&metric(Some("enabled"))).is_away() && !Part(&metric(None)).is_away());
    }
}
