//! What the targets have, and whether that is all.

use std::collections::BTreeMap;

use monitoring_records::{Metric, Scrape, Thresholds};
use zabbix::MetricItem;

use crate::title;

/// A value that can be measured, as Zabbix's macros.
pub(crate) type Row = BTreeMap<String, String>;

/// Everything that was read, by target.
#[derive(Debug, Default)]
pub(crate) struct Targets(BTreeMap<String, Target>);

#[derive(Debug, Default)]
struct Target {
    /// By metric and id, which make the key.
    rows: BTreeMap<(String, String), Row>,
    scrapes: usize,
    /// Why this is not all, if it is not.
    lacks: Option<Why>,
}

/// Why a target has no discovery.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Why {
    pub(crate) text: String,
    pub(crate) hint: &'static str,
}

impl Targets {
    pub(crate) fn len(&self) -> usize {
        self.0.len()
    }

    pub(crate) fn metric(&mut self, metric: &Metric) {
        let target = self.0.entry(metric.target.clone()).or_default();
        let part = MetricItem(metric);
        if part.is_inactive() {
            return;
        }
        if target.rows.insert((metric.name.clone(), part.id()), row(metric)).is_some() {
            target.lacks = Some(Why {
                text: format!("two values of {} have the id `{}`", metric.name, part.id()),
                hint: "use one reading of each target at a time; tell similar parts apart by a label `id`",
            });
        }
    }

    pub(crate) fn scrape(&mut self, scrape: &Scrape) {
        self.metric(&MetricItem::scrape_metric(scrape));
        let target = self.0.entry(scrape.target.clone()).or_default();
        target.scrapes += 1;
        if !scrape.complete {
            let why = scrape
                .why
                .clone()
                .or_else(|| scrape.missed.first().map(|one| format!("{}: {}", one.id, one.why)));
            target.lacks = Some(Why {
                text: format!("{} gave a partial reading: {}", scrape.source, why.unwrap_or_default()),
                hint: "nothing is removed in Zabbix; the next complete reading updates it",
            });
        }
    }

    /// Each target with its discovery, or why it has none. Without `scrape` records nobody says
    /// that the metrics are all, unless the caller does.
    pub(crate) fn judged(self, believed: bool) -> impl Iterator<Item = (String, Result<String, Why>)> {
        self.0.into_iter().map(move |(name, target)| {
            let silent = (target.scrapes == 0 && !believed).then(|| Why {
                text: "no `scrape` record confirms that its metrics are complete".to_owned(),
                hint: "use --no-scrape for metrics that never have one",
            });
            let empty = (target.rows.len() == target.scrapes).then(|| Why {
                text: "it has no values".to_owned(),
                hint: "an empty discovery would remove all its items",
            });
            match target.lacks.or(silent).or(empty) {
                Some(why) => (name, Err(why)),
                None => (name, Ok(written(target.rows))),
            }
        })
    }
}

fn written(rows: BTreeMap<(String, String), Row>) -> String {
    let mut rows: Vec<_> = rows.into_values().collect();
    title::tell_apart(&mut rows);
    serde_json::to_string(&rows).unwrap_or_default()
}

fn row(metric: &Metric) -> Row {
    let part = MetricItem(metric);
    let mut row: Row = metric.labels.iter().map(|(label, text)| (macro_of(label), text.clone())).collect();
    row.insert(macro_of("metric"), metric.name.clone());
    row.insert(macro_of("id"), part.id());
    let name = row.entry(macro_of("name")).or_default();
    if name.is_empty() {
        *name = Some(part.id()).filter(|id| !id.is_empty()).unwrap_or_else(|| metric.target.clone());
    }
    let word = metric.unit.as_deref().unwrap_or_default();
    let measure = title::measure(&metric.name, word);
    // An event log has entries, not event log entries.
    let own = format!("{} ", row["{#NAME}"].to_lowercase());
    row.insert(macro_of("measure"), measure.strip_prefix(&own).unwrap_or(&measure).to_owned());
    // Zabbix shows them in another way than other numbers.
    if matches!(metric.name.as_str(), "power_on" | "link_up") {
        row.insert(macro_of("yes_no"), metric.name.clone());
    }
    let counts = is_counter(&metric.name);
    if counts {
        row.insert(macro_of("counter"), metric.name.clone());
    }
    let unit = if counts { rate(word) } else { unit(word) };
    row.insert(macro_of("unit_sign"), unit.trim_start_matches('!').to_owned());
    row.insert(macro_of("unit"), unit);
    row.extend(metric.limits.iter().flat_map(limits));
    row
}

/// `{#UPPER_CRITICAL}`: a macro has capitals, digits, dots and underscores.
fn macro_of(label: &str) -> String {
    let name = label
        .chars()
        .map(|c| if c.is_ascii_alphanumeric() || c == '.' { c.to_ascii_uppercase() } else { '_' });
    format!("{{#{}}}", name.collect::<String>())
}

fn limits(limits: &Thresholds) -> impl Iterator<Item = (String, String)> {
    let all = [
        ("lower_fatal", limits.lower_fatal),
        ("lower_critical", limits.lower_critical),
        ("lower_caution", limits.lower_caution),
        ("upper_caution", limits.upper_caution),
        ("upper_critical", limits.upper_critical),
        ("upper_fatal", limits.upper_fatal),
    ];
    all.into_iter().filter_map(|(name, limit)| Some((macro_of(name), limit?.to_string())))
}

/// Whether it only ever grows, so that people want to know how fast.
fn is_counter(name: &str) -> bool {
    name.starts_with("interface_") && ["_bytes", "_errors", "_discards"].iter().any(|end| name.ends_with(end))
}

/// The unit of what it grows by.
fn rate(word: &str) -> String {
    if word == "bytes" { "Bps" } else { "!/s" }.to_owned()
}

/// As Zabbix writes it behind a value. It makes 4.2 K of 4200, unless a unit begins with `!`.
fn unit(word: &str) -> String {
    let known = [
        ("celsius", "!°C"),
        ("percent", "%"),
        ("volts", "V"),
        ("amperes", "A"),
        ("watts", "W"),
        ("hertz", "Hz"),
        ("bytes", "B"),
        ("bits/s", "bps"),
        ("s", "s"),
        ("kilowatt_hours", "!kWh"),
        ("", ""),
    ];
    let unit = known.iter().find(|(ours, _)| *ours == word);
    unit.map_or_else(|| format!("!{word}"), |(_, zabbix)| (*zabbix).to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn metric(id: &str, value: Option<f64>, state: &str) -> Metric {
        let labels = [("id", id.to_owned()), ("rack-row", "7".to_owned())];
        let metric = Metric::new("temperature_celsius", value, "celsius", labels);
        Metric { target: "cp1".to_owned(), state: Some(state.to_owned()), ..metric }
    }

    fn scrape(complete: bool) -> Scrape {
        Scrape { target: "cp1".to_owned(), source: "redfish".to_owned(), complete, ..Scrape::default() }
    }

    fn discovery(metrics: &[Metric], scrapes: &[Scrape]) -> Result<String, Why> {
        let mut targets = Targets::default();
        metrics.iter().for_each(|metric| targets.metric(metric));
        scrapes.iter().for_each(|scrape| targets.scrape(scrape));
        targets.judged(false).next().unwrap().1
    }

    #[test]
    fn the_order_of_parts_does_not_matter_and_neither_do_their_values() {
        let (a, b) = (metric("a", Some(1.0), "enabled"), metric("b", Some(2.0), "enabled"));
        let changed = Metric { value: Some(3.0), ..a.clone() };
        let one = discovery(&[a, b.clone()], &[scrape(true)]).unwrap();
        assert_eq!(one, discovery(&[b, changed], &[scrape(true)]).unwrap());
        assert!(one.contains(r#""{#RACK_ROW}":"7""#), "{one}");
    }

    #[test]
    fn what_was_not_read_whole_has_no_discovery() {
        let one = metric("a", Some(1.0), "enabled");
        assert!(discovery(std::slice::from_ref(&one), &[scrape(false)]).is_err());
        assert!(discovery(std::slice::from_ref(&one), &[]).is_err(), "nobody says that this is all");
        assert!(discovery(&[one.clone(), one], &[scrape(true)]).is_err(), "two have one key");
        assert!(discovery(&[], &[scrape(true)]).is_err());
    }

    #[test]
    fn what_is_absent_is_left_out_and_what_cannot_be_read_is_not() {
        let metrics =
            [metric("a", Some(1.0), "enabled"), metric("b", None, "absent"), metric("c", None, "enabled")];
        let rows = discovery(&metrics, &[scrape(true)]).unwrap();
        let rows: Vec<Row> = serde_json::from_str(&rows).unwrap();
        let ids: Vec<_> = rows.iter().map(|row| row["{#ID}"].as_str()).collect();
        assert_eq!(ids, ["redfish", "a", "c"]);
    }

    #[test]
    fn what_counts_and_what_is_true_or_not_say_so() {
        let of = |name: &str, unit| row(&Metric::new(name, Some(1.0), unit, []));
        let received = of("interface_received_bytes", "bytes");
        assert_eq!((&*received["{#COUNTER}"], &*received["{#UNIT}"]), ("interface_received_bytes", "Bps"));
        assert_eq!(of("link_up", "")["{#YES_NO}"], "link_up");
        let log = Metric::new("event_log_entries", Some(1.0), "", [("name", "Event log".to_owned())]);
        assert_eq!(row(&log)["{#MEASURE}"], "entries");
        let size = of("storage_size_bytes", "bytes");
        assert!(
            !size.contains_key("{#COUNTER}") && !size.contains_key("{#YES_NO}") && size["{#UNIT}"] == "B"
        );
    }

    #[test]
    fn a_limit_that_does_not_exist_has_no_macro() {
        let limits = Thresholds { upper_critical: Some(47.0), ..Thresholds::default() };
        let row = row(&Metric { limits: Some(limits), ..metric("a", Some(1.0), "enabled") });
        assert_eq!(row["{#UPPER_CRITICAL}"], "47");
        assert!(!row.contains_key("{#LOWER_CRITICAL}"));
    }
}
