//! Builds the low-level discovery data of each target.

use std::collections::{BTreeMap, BTreeSet};

use monitoring_records::{Metric, PART_HEALTH, PART_INFO, Scrape, Thresholds};
use zabbix::MetricItem;

use crate::display_name;

/// One discovered entity, as a map from Zabbix LLD macros to their values.
pub(crate) type Row = BTreeMap<String, String>;

/// The metric name and ID of a row, which together form the item key.
type ItemKey = (String, String);

/// The metrics and scrapes of one target.
#[derive(Debug, Default)]
pub(crate) struct Target {
    rows: BTreeMap<ItemKey, Row>,
    /// Rows for the health of sensors and the presence of parts. A metric with the same key takes precedence.
    derived_rows: BTreeMap<ItemKey, Row>,
    /// The parts that were reported as absent or off.
    inactive_items: BTreeSet<ItemKey>,
    scrape_count: usize,
    /// The cause, if a scrape is incomplete.
    pub(crate) partial_reason: Option<String>,
    /// Set if the target's metrics are ambiguous.
    skip_reason: Option<SkipReason>,
}

/// Reason why a target gets no discovery, with a hint.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct SkipReason {
    pub(crate) message: String,
    pub(crate) hint: &'static str,
}

impl Target {
    pub(crate) fn add_metric(&mut self, metric: &Metric) {
        let metric_item = MetricItem(metric);
        if metric_item.is_inactive() {
            self.inactive_items
                .extend([&metric.name, PART_HEALTH].map(|name| (name.to_owned(), metric_item.id())));
            return;
        }
        if let Some(health) = metric_item.sensor_health() {
            self.add_derived(&health);
        }

        if self.rows.insert((metric.name.clone(), metric_item.id()), metric_row(metric)).is_some() {
            self.skip_reason = Some(SkipReason {
                message: format!("two values of {} have the id `{}`", metric.name, metric_item.id()),
                hint: "use one reading of each target at a time; tell similar parts apart by a label `id`",
            });
        }
    }

    pub(crate) fn add_derived(&mut self, metric: &Metric) {
        // One ID may have several readings: the choice among them must not depend on their order.
        let row = metric_row(metric);
        let key = (metric.name.clone(), MetricItem(metric).id());
        let known_row = self.derived_rows.entry(key).or_insert_with(|| row.clone());
        *known_row = row.min(known_row.clone());
    }

    pub(crate) fn add_scrape(&mut self, scrape: &Scrape) {
        self.add_metric(&MetricItem::scrape_metric(scrape));
        self.scrape_count += 1;
        if !scrape.complete {
            let missed = || scrape.missed.first().map(|missed| format!("{}: {}", missed.id, missed.why));
            let reason = scrape.why.clone().or_else(missed).unwrap_or_default();
            self.partial_reason = Some(format!("{} gave a partial reading: {reason}", scrape.source));
        }
    }

    /// Returns the rows to discover, or the reason why there are none. After a partial reading they include the
    /// `earlier_rows` that it did not cover. A target without a `scrape` record has none unless `assume_complete`.
    pub(crate) fn into_rows(
        self,
        earlier_rows: &[Row],
        assume_complete: bool,
    ) -> Result<Vec<Row>, SkipReason> {
        let unconfirmed_reason = if self.scrape_count == 0 && !assume_complete {
            Some(SkipReason {
                message: "no `scrape` record confirms that its metrics are complete".to_owned(),
                hint: "use --no-scrape for metrics that never have one",
            })
        } else {
            None
        };

        // Each scrape adds one row of its own, so equal counts mean that there are no other values.
        let empty_reason = if self.rows.len() == self.scrape_count {
            Some(SkipReason {
                message: self.partial_reason.clone().unwrap_or_else(|| "it has no values".to_owned()),
                hint: "an empty discovery would remove all its items",
            })
        } else {
            None
        };

        if let Some(reason) = self.skip_reason.or(unconfirmed_reason).or(empty_reason) {
            return Err(reason);
        }

        let kept_rows = earlier_rows.iter().filter(|_| self.partial_reason.is_some()).filter_map(|row| {
            let key = (row.get("{#METRIC}")?.clone(), row.get("{#ID}")?.clone());
            if row.contains_key("{#NAME}") && !self.inactive_items.contains(&key) {
                Some((key, row.clone()))
            } else {
                None
            }
        });
        // Of several rows with the same key, the last one stays.
        let rows: BTreeMap<_, _> = kept_rows.chain(self.derived_rows).chain(self.rows).collect();
        Ok(rows.into_values().collect())
    }
}

pub(crate) fn to_json(mut rows: Vec<Row>) -> String {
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
    row.insert(lld_macro("measure"), measure.trim_prefix(&name_prefix).to_owned());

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

    fn rows(metrics: &[Metric], scrapes: &[Scrape], earlier_rows: &[Row]) -> Result<Vec<Row>, SkipReason> {
        let mut target = Target::default();
        for metric in metrics {
            target.add_metric(metric);
        }
        for scrape in scrapes {
            target.add_scrape(scrape);
        }
        target.into_rows(earlier_rows, false)
    }

    fn discovery(metrics: &[Metric], scrapes: &[Scrape]) -> Result<String, SkipReason> {
        rows(metrics, scrapes, &[]).map(to_json)
    }

    #[test]
    fn a_partial_reading_adds_what_it_read_and_keeps_what_it_missed() {
        let enabled = |id| metric(id, Some(1.0), "enabled");
        let earlier_rows = rows(&["a", "b"].map(enabled), &[scrape(true)], &[]).unwrap();
        let ids = |complete| {
            let rows = rows(&[metric("a", None, "absent"), enabled("c")], &[scrape(complete)], &earlier_rows);
            rows.unwrap().iter().map(|row| row["{#ID}"].clone()).collect::<Vec<_>>()
        };
        assert_eq!(ids(false), ["redfish", "b", "c"]);
        assert_eq!(ids(true), ["redfish", "c"]);
    }

    #[test]
    fn discovery_is_independent_of_order_and_values() {
        let a = metric("a", Some(1.0), "enabled");
        let b = metric("b", Some(2.0), "enabled");
        let changed_metric = Metric { value: Some(3.0), ..a.clone() };
        let json = discovery(&[a, b.clone()], &[scrape(true)]).unwrap();
        assert_eq!(json, discovery(&[b, changed_metric], &[scrape(true)]).unwrap());
        assert!(json.contains(r#""{#RACK_ROW}":"7""#), "{json}");
    }

    #[test]
    fn empty_or_ambiguous_target_has_no_discovery() {
        let reading = metric("a", Some(1.0), "enabled");
        assert!(discovery(&[], &[scrape(false)]).is_err());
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
