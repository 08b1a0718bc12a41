//! Converts scrapes to Prometheus samples, and keeps the latest samples of each target.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{SystemTime, UNIX_EPOCH};

use cli::exposition::{Format, MetricsPage};
use monitoring_records::{Metric, PART_HEALTH, PART_INFO, Scrape, Thresholds};

/// The help texts of the families that all collectors write.
const COMMON_HELP: [(&str, &str); 7] = [
    (PART_HEALTH, "State of a part or sensor: 0 ok, 1 warning, 2 critical."),
    (PART_INFO, "Model, serial number and firmware of a part."),
    ("sensor_limit", "The machine's own limit for a metric."),
    ("sensor_state", "1 for the state of a metric that has no value."),
    ("scrape_complete", "1 if everything was read, else 0."),
    ("scrape_seconds", "How long the reading took."),
    ("scrape_timestamp_seconds", "When the reading ended."),
];

type Labels = Vec<(String, String)>;

/// One target's part of a metric family, as text.
#[derive(Debug)]
struct Family {
    /// The `HELP` and `TYPE` lines.
    header: String,
    samples: String,
}

/// The latest metric families of each target, by name. Text needs far less memory than records.
#[derive(Debug)]
pub(crate) struct PageCache {
    pub(crate) format: Format,
    targets: Mutex<BTreeMap<String, Arc<BTreeMap<String, Family>>>>,
}

impl PageCache {
    pub(crate) fn new(format: Format) -> Self {
        Self { format, targets: Mutex::default() }
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<String, Arc<BTreeMap<String, Family>>>> {
        self.targets.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn has_target(&self, target: &str) -> bool {
        self.lock().contains_key(target)
    }

    /// Replaces the samples of the scrape's target.
    pub(crate) fn update(&self, help: &[(&str, &str)], metrics: &[Metric], scrape: &Scrape) {
        let families = samples(metrics, scrape).into_iter().map(|(name, series)| {
            let help_entry = COMMON_HELP.iter().chain(help).find(|(metric_name, _)| *metric_name == name);
            let help_text = help_entry.map_or("What the machine itself measures.", |(_, text)| text);
            let mut page = MetricsPage::new(self.format);
            page.add_family(&format!("bareplane_{name}"), help_text, series);
            let text = page.finish();
            let mut lines = text.split_inclusive('\n');
            let header = lines.by_ref().take(2).collect();
            let mut samples: String = lines.filter(|line| !line.starts_with('#')).collect();
            samples.shrink_to_fit();
            (name, Family { header, samples })
        });
        let families = Arc::new(families.collect());
        self.lock().insert(scrape.target.clone(), families);
    }

    pub(crate) fn render(&self, only_target: Option<&str>) -> String {
        let is_selected = |name: &str| only_target.is_none_or(|target| target == name);
        let targets: Vec<_> = self
            .lock()
            .iter()
            .filter(|(name, _)| is_selected(name))
            .map(|(_, page)| Arc::clone(page))
            .collect();

        let mut chunks = BTreeMap::<&str, Vec<&str>>::new();
        for (name, family) in targets.iter().flat_map(|families| families.iter()) {
            chunks.entry(name).or_insert_with(|| vec![&family.header]).push(&family.samples);
        }

        let trailer = MetricsPage::new(self.format).finish();
        chunks.into_values().flatten().chain([trailer.as_str()]).collect::<Vec<_>>().concat()
    }
}

fn samples(metrics: &[Metric], scrape: &Scrape) -> BTreeMap<String, Vec<(Labels, f64)>> {
    let mut families = BTreeMap::<String, Vec<_>>::new();
    let mut add =
        |name: &str, labels, value| families.entry(valid_name(name)).or_default().push((labels, value));

    // Several readings may share a part, and the part may have a metric of its own.
    let mut healths = BTreeMap::<_, Metric>::new();
    for metric in metrics {
        let name = ("metric", metric.name.as_str());
        if let Some(value) = metric.value {
            add(&metric.name, labels(metric, &[]), value);
            for (limit, value) in metric.limits.into_iter().flat_map(Thresholds::named) {
                add("sensor_limit", labels(metric, &[name, ("limit", limit)]), value);
            }
        } else {
            let reason = if metric.not_measured { "not_measured" } else { "unreadable" };
            let state = metric.state.as_deref().filter(|state| *state != "enabled").unwrap_or(reason);
            add("sensor_state", labels(metric, &[name, ("state", state)]), 1.0);
        }

        if let Some(health) = metric.sensor_health() {
            let worst = healths.entry(metric.labels.get("id")).or_insert_with(|| health.clone());
            if health.value > worst.value {
                worst.value = health.value;
            }
        }
    }

    for part in metrics.iter().filter(|metric| metric.name == PART_HEALTH && metric.value.is_some()) {
        healths.remove(&part.labels.get("id"));
    }
    for health in healths.values() {
        add(PART_HEALTH, labels(health, &[]), health.value.unwrap_or_default());
    }

    let scrape_labels =
        vec![("target".to_owned(), scrape.target.clone()), ("source".to_owned(), scrape.source.clone())];
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    let duration = std::time::Duration::from_millis(scrape.elapsed_ms);
    add("scrape_complete", scrape_labels.clone(), u8::from(scrape.complete).into());
    add("scrape_seconds", scrape_labels.clone(), duration.as_secs_f64());
    add("scrape_timestamp_seconds", scrape_labels, now.as_secs_f64().floor());
    families
}

/// Returns `target`, the metric's labels and `extra`. A label whose name is taken gets the prefix `exported_`, as
/// in Prometheus.
fn labels(metric: &Metric, extra: &[(&str, &str)]) -> Labels {
    let mut labels = vec![("target".to_owned(), metric.target.clone())];
    for (name, value) in &metric.labels {
        let mut name = valid_name(name);
        while labels.iter().any(|(taken, _)| *taken == name) || extra.iter().any(|(taken, _)| *taken == name)
        {
            name.insert_str(0, "exported_");
        }
        labels.push((name, value.clone()));
    }

    labels.extend(extra.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())));
    labels
}

/// Makes a name match `[a-zA-Z][a-zA-Z0-9_]*`. One invalid name makes Prometheus drop the whole page.
fn valid_name(name: &str) -> String {
    let prefix = if name.starts_with(|first: char| first.is_ascii_alphabetic()) { "" } else { "x" };
    prefix.chars().chain(name.chars().map(|c| if c.is_ascii_alphanumeric() { c } else { '_' })).collect()
}

#[cfg(test)]
mod tests {
    use monitoring_records::Health;

    use super::*;

    fn page(metrics: &[Metric]) -> Vec<String> {
        let cache = PageCache::new(Format::Prometheus);
        cache.update(&[], metrics, &Scrape::default());
        let text = cache.render(None);
        text.lines()
            .filter(|line| !line.starts_with('#') && !line.contains("scrape_"))
            .map(str::to_owned)
            .collect()
    }

    #[test]
    fn a_sensor_has_its_health_limits_and_state() {
        let fan = |id: &str, value, state: &str| Metric {
            state: Some(state.to_owned()),
            health: Some(Health::Critical),
            limits: Some(Thresholds { lower_critical: Some(720.0), ..Thresholds::default() }),
            ..Metric::new("fan_speed_rpm", value, "rpm", [("id", id.to_owned())])
        };

        let expected = [
            r#"bareplane_fan_speed_rpm{target="",id="1"} 600"#,
            r#"bareplane_part_health{target="",id="1",part="sensor"} 2"#,
            r#"bareplane_sensor_limit{target="",id="1",metric="fan_speed_rpm",limit="lower_critical"} 720"#,
            r#"bareplane_sensor_state{target="",id="2",metric="fan_speed_rpm",state="absent"} 1"#,
        ];
        assert_eq!(page(&[fan("1", Some(600.0), "enabled"), fan("2", None, "absent")]), expected);
    }

    #[test]
    fn label_names_are_valid_and_unique() {
        let labels = ["rack-row", "rack_row", "target", "__name__"].map(|name| (name, "v".to_owned()));
        let expected = r#"bareplane_w_rme{target="",x__name__="v",rack_row="v",exported_rack_row="v",exported_target="v"} 1"#;
        assert_eq!(page(&[Metric::new("wärme", Some(1.0), "", labels)]), [expected]);
    }

    #[test]
    fn targets_share_one_header_and_a_new_scrape_replaces_the_old() {
        let cache = PageCache::new(Format::OpenMetrics);
        for (target, complete) in [("b", false), ("a", true), ("b", true)] {
            cache.update(&[], &[], &Scrape { target: target.into(), complete, ..Scrape::default() });
        }

        let text = cache.render(None);
        let lines: Vec<_> = text.lines().filter(|line| line.contains("scrape_complete")).collect();
        assert_eq!(
            lines[2..],
            ["a", "b"].map(|name| format!(r#"bareplane_scrape_complete{{target="{name}",source=""}} 1"#))
        );
        assert_eq!(text.find("# EOF\n"), Some(text.len() - 6));
        assert!(!cache.render(Some("a")).contains(r#""b""#));
    }
}
