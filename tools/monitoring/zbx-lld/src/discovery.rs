//! Builds the low-level discovery data of each target whose metrics are complete.

use std::collections::BTreeMap;

use monitoring_records::{Metric, PART_INFO, Scrape, Thresholds};
use zabbix::MetricItem;

use crate::display_name;

/// One discovered entity, as a map from Zabbix LLD macros to their values.
pub(crate) type Row = BTreeMap<String, String>;

/// The collected metrics and scrapes, by target name.
#[derive(Debug, Default)]
pub(crate) struct Targets(BTreeMap<String, Target>);

#[derive(Debug, Default)]
struct Target {
    /// Rows by metric name and ID, which together form the item key.
    rows: BTreeMap<(String, String), Row>,
    /// Rows for the health of sensors. A `part_health` metric with the same ID takes precedence.
    sensor_health_rows: BTreeMap<(String, String), Row>,
    scrape_count: usize,
    /// Set if the target's metrics are incomplete or ambiguous.
    skip_reason: Option<SkipReason>,
}

/// Reason why a target gets no discovery, with a hint.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct SkipReason {
    pub(crate) message: String,
    pub(crate) hint: &'static str,
}

impl Targets {
    pub(crate) fn len(&self) -> usize {
        self.0.len()
    }

    pub(crate) fn add_metric(&mut self, metric: &Metric) {
        let target = self.0.entry(metric.target.clone()).or_default();
        let metric_item = MetricItem(metric);
        if metric_item.is_inactive() {
            return;
        }
        if let Some(health) = metric_item.sensor_health() {
            // One ID may have several readings: the choice among them must not depend on their order.
            let row = metric_row(&health);
            let known_row = target
                .sensor_health_rows
                .entry((health.name, metric_item.id()))
                .or_insert_with(|| row.clone());
            *known_row = row.min(known_row.clone());
        }
        if target.rows.insert((metric.name.clone(), metric_item.id()), metric_row(metric)).is_some() {
            target.skip_reason = Some(SkipReason {
                message: format!("two values of {} have the id `{}`", metric.name, metric_item.id()),
                hint: "use one reading of each target at a time; tell similar parts apart by a label `id`",
            });
        }
    }

    pub(crate) fn add_scrape(&mut self, scrape: &Scrape) {
        self.add_metric(&MetricItem::scrape_metric(scrape));
        let target = self.0.entry(scrape.target.clone()).or_default();
        target.scrape_count += 1;
        if !scrape.complete {
            let reason = scrape
                .why
                .clone()
                .or_else(|| scrape.missed.first().map(|missed| format!("{}: {}", missed.id, missed.why)));
            target.skip_reason = Some(SkipReason {
                message: format!("{} gave a partial reading: {}", scrape.source, reason.unwrap_or_default()),
                hint: "nothing is removed in Zabbix; the next complete reading updates it",
            });
        }
    }

    /// Returns each target's discovery JSON, or the reason why it has none. A target without a `scrape`
    /// record counts as incomplete unless `assume_complete` is set.
    pub(crate) fn into_discoveries(
        self,
        assume_complete: bool,
    ) -> impl Iterator<Item = (String, Result<String, SkipReason>)> {
        self.0.into_iter().map(move |(name, target)| {
            let unconfirmed_reason = (target.scrape_count == 0 && !assume_complete).then(|| SkipReason {
                message: "no `scrape` record confirms that its metrics are complete".to_owned(),
                hint: "use --no-scrape for metrics that never have one",
            });
            let empty_reason = (target.rows.len() == target.scrape_count).then(|| SkipReason {
                message: "it has no values".to_owned(),
                hint: "an empty discovery would remove all its items",
            });
            match target.skip_reason.or(unconfirmed_reason).or(empty_reason) {
                Some(reason) => (name, Err(reason)),
                None => (
                    name,
                    Ok(rows_to_json(target.sensor_health_rows.into_iter().chain(target.rows).collect())),
                ),
            }
        })
    }
}

fn rows_to_json(rows: BTreeMap<(String, String), Row>) -> String {
    let mut rows: Vec<_> = rows.into_values().collect();
    display_name::disambiguate(&mut rows);
    serde_json::to_string(&rows).unwrap_or_default()
}

fn metric_row(metric: &Metric) -> Row {
    let metric_item = MetricItem(metric);
    let mut row: Row = metric.labels.iter().map(|(label, text)| (lld_macro(label), text.clone())).collect();
    row.insert(lld_macro("metric"), metric.name.clone());
    row.insert(lld_macro("id"), metric_item.id());
    let name = row.entry(lld_macro("name")).or_default();
    if name.is_empty() {
        *name = Some(metric_item.id()).filter(|id| !id.is_empty()).unwrap_or_else(|| metric.target.clone());
    }
    // Zabbix would expand a user macro in an item's name.
    *name = name.replace("{$", "{ $");
    let metric_unit = metric.unit.as_deref().unwrap_or_default();
    let measure = if metric.name == PART_INFO {
        display_name::inventory(metric)
    } else {
        display_name::quantity_name(&metric.name, metric_unit)
    };
    // Strip the part's name from the measure, to avoid "Event log: event log entries".
    let name_prefix = format!("{} ", row["{#NAME}"].to_lowercase());
    row.insert(lld_macro("measure"), measure.strip_prefix(&name_prefix).unwrap_or(&measure).to_owned());
    // Zabbix displays boolean metrics differently from other numbers.
    if matches!(metric.name.as_str(), "power_on" | "link_up") {
        row.insert(lld_macro("yes_no"), metric.name.clone());
    }
    let is_cumulative = is_counter(&metric.name);
    if is_cumulative {
        row.insert(lld_macro("counter"), metric.name.clone());
    }
    let unit = if is_cumulative { rate_unit(metric_unit) } else { zabbix_unit(metric_unit) };
    row.insert(lld_macro("unit_sign"), unit.trim_start_matches('!').to_owned());
    row.insert(lld_macro("unit"), unit);
    row.extend(metric.limits.iter().flat_map(limit_macros));
    row
}

/// Converts a label to an LLD macro such as `{#UPPER_CRITICAL}`. Macros allow only capitals, digits, dots and
/// underscores.
fn lld_macro(label: &str) -> String {
    let name = label
        .chars()
        .map(|c| if c.is_ascii_alphanumeric() || c == '.' { c.to_ascii_uppercase() } else { '_' });
    format!("{{#{}}}", name.collect::<String>())
}

/// Returns the macros of the thresholds. A fatal one also serves as the critical one if there is no other, so
/// that it gets a trigger.
fn limit_macros(thresholds: &Thresholds) -> impl Iterator<Item = (String, String)> + use<> {
    let thresholds = Thresholds {
        lower_critical: thresholds.lower_critical.or(thresholds.lower_fatal),
        upper_critical: thresholds.upper_critical.or(thresholds.upper_fatal),
        ..*thresholds
    };
    thresholds.named().map(|(name, limit)| (lld_macro(name), limit.to_string()))
}

/// Returns whether the metric is a monotonic counter, which is shown as a rate.
fn is_counter(name: &str) -> bool {
    name.starts_with("interface_") && ["_bytes", "_errors", "_discards"].iter().any(|end| name.ends_with(end))
}

/// Returns the Zabbix unit for a counter's rate.
fn rate_unit(metric_unit: &str) -> String {
    if metric_unit == "bytes" { "Bps" } else { "!/s" }.to_owned()
}

/// Converts a unit to Zabbix's notation. A leading `!` stops Zabbix from showing 4200 as 4.2 K.
fn zabbix_unit(metric_unit: &str) -> String {
    let units = [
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
    let unit = units.iter().find(|(name, _)| *name == metric_unit);
    unit.map_or_else(|| format!("!{metric_unit}"), |(_, zabbix)| (*zabbix).to_owned())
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

    fn discovery(metrics: &[Metric], scrapes: &[Scrape]) -> Result<String, SkipReason> {
        let mut targets = Targets::default();
        metrics.iter().for_each(|metric| targets.add_metric(metric));
        scrapes.iter().for_each(|scrape| targets.add_scrape(scrape));
        targets.into_discoveries(false).next().unwrap().1
    }

    #[test]
    fn discovery_is_independent_of_order_and_values() {
        let (a, b) = (metric("a", Some(1.0), "enabled"), metric("b", Some(2.0), "enabled"));
        let changed_metric = Metric { value: Some(3.0), ..a.clone() };
        let json = discovery(&[a, b.clone()], &[scrape(true)]).unwrap();
        assert_eq!(json, discovery(&[b, changed_metric], &[scrape(true)]).unwrap());
        assert!(json.contains(r#""{#RACK_ROW}":"7""#), "{json}");
    }

    #[test]
    fn incomplete_target_has_no_discovery() {
        let reading = metric("a", Some(1.0), "enabled");
        assert!(discovery(std::slice::from_ref(&reading), &[scrape(false)]).is_err());
        assert!(discovery(std::slice::from_ref(&reading), &[]).is_err(), "no scrape confirms completeness");
        assert!(discovery(&[reading.clone(), reading], &[scrape(true)]).is_err(), "duplicate item key");
        assert!(discovery(&[], &[scrape(true)]).is_err());
    }

    #[test]
    fn omits_absent_parts_but_keeps_unreadable_ones() {
        let metrics =
            [metric("a", Some(1.0), "enabled"), metric("b", None, "absent"), metric("c", None, "enabled")];
        let rows = discovery(&metrics, &[scrape(true)]).unwrap();
        let rows: Vec<Row> = serde_json::from_str(&rows).unwrap();
        let ids: Vec<_> = rows.iter().map(|row| row["{#ID}"].as_str()).collect();
        assert_eq!(ids, ["redfish", "a", "c"]);
    }

    #[test]
    fn marks_counters_and_boolean_metrics() {
        let row_for = |name: &str, unit| metric_row(&Metric::new(name, Some(1.0), unit, []));
        let counter_row = row_for("interface_received_bytes", "bytes");
        assert_eq!(
            (&*counter_row["{#COUNTER}"], &*counter_row["{#UNIT}"]),
            ("interface_received_bytes", "Bps")
        );
        assert_eq!(row_for("link_up", "")["{#YES_NO}"], "link_up");
        let log = Metric::new("event_log_entries", Some(1.0), "", [("name", "Event log".to_owned())]);
        assert_eq!(metric_row(&log)["{#MEASURE}"], "entries");
        let size_row = row_for("storage_size_bytes", "bytes");
        assert!(
            !size_row.contains_key("{#COUNTER}")
                && !size_row.contains_key("{#YES_NO}")
                && size_row["{#UNIT}"] == "B"
        );
    }

    #[test]
    fn a_limit_that_does_not_exist_has_no_macro() {
        let limits = Thresholds { upper_critical: Some(47.0), ..Thresholds::default() };
        let row = metric_row(&Metric { limits: Some(limits), ..metric("a", Some(1.0), "enabled") });
        assert_eq!(row["{#UPPER_CRITICAL}"], "47");
        assert!(!row.contains_key("{#LOWER_CRITICAL}"));
    }
}
