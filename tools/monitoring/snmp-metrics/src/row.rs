//! Converts one table row to metrics.

use std::collections::BTreeMap;

use monitoring_records::{Metric, Thresholds};
use snmp::{Oid, Value};

use crate::profile::{Column, Group, MappedValue, MetricSpec};

/// The values of a row, by column.
pub(crate) type Cells<'a> = BTreeMap<&'a Oid, Value>;

/// A column whose value is not in the profile's `enum_values`, with a message.
pub(crate) type UnknownValue = (Oid, String);

/// Returns the metrics of a row. Their `id` label is only the row index, which the caller completes.
pub(crate) fn metrics(
    group: &Group,
    index: &str,
    cells: &Cells,
    unknown_values: &mut Vec<UnknownValue>,
) -> Vec<Metric> {
    let column_text = |column: &Column| {
        let raw_text = value_text(cells.get(&column.oid)?)?;
        let mapping = column.enum_values.iter().find(|(number, _)| *number == raw_text);
        Some(match mapping {
            Some((_, MappedValue::Text(mapped))) => mapped.clone(),
            _ => raw_text,
        })
    };
    if let Some(filter) = &group.filter {
        let cell_text = cells.get(&filter.oid).and_then(value_text).unwrap_or_default();
        let matches_any =
            |patterns: &[String]| patterns.iter().any(|pattern| matches_pattern(&cell_text, pattern));
        if !matches_any(&filter.include) || matches_any(&filter.exclude) {
            return Vec::new();
        }
    }
    let mut labels: BTreeMap<_, _> = group
        .labels
        .iter()
        .filter_map(|(label, column)| {
            Some((label.clone(), column_text(column).filter(|column_text| !column_text.is_empty())?))
        })
        .collect();
    let default_name = format!("{} {index}", group.name.replace('_', " ")).trim_end().to_owned();
    labels.entry("name".to_owned()).or_insert(default_name);
    labels.insert("id".to_owned(), index.to_owned());
    let state = group.state_column.as_ref().and_then(column_text);
    let is_off = state.as_ref().is_some_and(|state| state != "enabled");
    let mut metrics = Vec::new();
    for spec in &group.metrics {
        let Some(cell) = cells.get(&spec.column.oid) else { continue };
        let mut metric = cell_to_metric(spec, cell, cells, unknown_values);
        metric.labels.clone_from(&labels);
        if is_off {
            (metric.value, metric.health, metric.state) = (None, None, None);
        }
        metric.state = metric.state.or_else(|| state.clone());
        metrics.push(metric);
    }
    // The row's `part_health` applies to all its metrics.
    let row_health = metrics.iter().find(|metric| metric.name == "part_health");
    if let Some((health, state)) = row_health.map(|metric| (metric.health, metric.state.clone())) {
        for metric in &mut metrics {
            if metric.name == "part_health" {
                metric.labels.extend(group.part.iter().map(|part| ("part".to_owned(), part.clone())));
            }
            metric.health = health;
            // An absent part has no reading, whatever number the device reports.
            if state.as_deref() == Some("absent") {
                (metric.value, metric.state) = (None, state.clone());
            }
        }
    }
    metrics
}

fn cell_to_metric(
    spec: &MetricSpec,
    cell: &Value,
    cells: &Cells,
    unknown_values: &mut Vec<UnknownValue>,
) -> Metric {
    let mut metric = Metric::new(&spec.name, None, &spec.unit, []);
    if is_absent(spec, cell, cells) {
        metric.state = Some("absent".to_owned());
        return metric;
    }
    if spec.column.enum_values.is_empty() {
        let multiplier = match &spec.multiplier {
            Some(column) => cells.get(column).and_then(Value::to_f64),
            None => Some(1.0),
        };
        let number = cell.to_f64().filter(|number| !spec.null_values.contains(number));
        metric.value =
            number.zip(multiplier).map(|(number, multiplier)| apply_scale(number * multiplier, spec.scale));
        // A size that overflowed 31 bits is negative, and its real value is unknown.
        metric.value = metric.value.filter(|value| spec.unit != "bytes" || *value >= 0.0);
    } else {
        let raw_text = value_text(cell).unwrap_or_default();
        match spec
            .column
            .enum_values
            .iter()
            .find(|(number, _)| *number == raw_text)
            .map(|(_, meaning)| meaning)
        {
            Some(MappedValue::Number(number)) => metric.value = Some(*number),
            Some(MappedValue::Health(health)) => {
                (metric.value, metric.health) = (Some(health.value()), Some(*health));
            }
            Some(MappedValue::Text(state)) => metric.state = Some(state.clone()),
            None => {
                let message = format!("{} is `{raw_text}`, which the profile does not list", spec.name);
                unknown_values.push((spec.column.oid.clone(), message));
            }
        }
    }
    let limit = |index: usize| {
        let limit = spec.limits[index].as_ref().and_then(|column| cells.get(column)?.to_f64());
        // Devices report 0 for a threshold that is not set.
        limit
            .filter(|limit| *limit != 0.0 && !spec.null_values.contains(limit))
            .map(|raw_limit| apply_scale(raw_limit, spec.scale))
    };
    let limits = Thresholds {
        lower_fatal: limit(0),
        lower_critical: limit(1),
        lower_caution: limit(2),
        upper_caution: limit(3),
        upper_critical: limit(4),
        upper_fatal: limit(5),
    };
    metric.limits = (limits != Thresholds::default()).then_some(limits);
    metric
}

/// Returns whether the reading equals all its thresholds, which is how some devices report a missing sensor.
fn is_absent(spec: &MetricSpec, cell: &Value, cells: &Cells) -> bool {
    let limits: Vec<_> = spec.limits.iter().flatten().filter_map(|column| cells.get(column)).collect();
    limits.len() > 1 && limits.iter().all(|limit| limit.to_f64() == cell.to_f64())
}

/// Applies `scale`. For a scale such as 0.1 it divides by 10, which avoids rounding error: 235 gives exactly
/// 23.5.
fn apply_scale(number: f64, scale: f64) -> f64 {
    let divisor = (1.0 / scale).round();
    if scale < 1.0 && (1.0 / scale - divisor).abs() < 1e-6 { number / divisor } else { number * scale }
}

/// Formats an SNMP value as text.
fn value_text(value: &Value) -> Option<String> {
    match value {
        Value::Integer(number) => Some(number.to_string()),
        Value::OctetString(_) => value.as_text().map(|text| text.trim().to_owned()),
        Value::Oid(oid) => Some(oid.to_string()),
        Value::IpAddress(address) => Some(address.to_string()),
        other => other.to_f64().map(|number| number.to_string()),
    }
}

/// Returns whether `text` matches `pattern`, in which a leading or trailing `*` matches any text.
fn matches_pattern(text: &str, pattern: &str) -> bool {
    let (has_leading_star, rest) = pattern.strip_prefix('*').map_or((false, pattern), |rest| (true, rest));
    match (has_leading_star, rest.strip_suffix('*')) {
        (true, Some(middle)) => text.contains(middle),
        (true, None) => text.ends_with(rest),
        (false, Some(prefix)) => text.starts_with(prefix),
        (false, None) => text == rest,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::profile::Profile;

    const TABLE_PROFILE: &str = "version: 1
below: 1.3.6.1.4.1.9
groups:
  probe:
    table: 1.3.6.1.4.1.9.1
    labels: {name: 2}
    part: probe
    only: {oid: 2, is: [\"*Temp*\"], not: [\"VRM*\"]}
    metrics:
      temperature_celsius: {oid: 3, unit: celsius, scale: 0.1, none: [-1], limits: {upper_critical: 5}}
      part_health: {oid: 4, enum_values: {1: ok, 3: critical, 4: absent}}
";

    fn convert_row(cells: [i64; 3], name: &str) -> (Vec<Metric>, usize) {
        let profile = Profile::parse("x", TABLE_PROFILE).unwrap();
        let column = |number: u32| "1.3.6.1.4.1.9.1".parse::<Oid>().unwrap().join(&[number]);
        let columns = [column(3), column(4), column(5), column(2)];
        let values = cells.map(Value::Integer).into_iter().chain([Value::OctetString(name.into())]);
        let mut unknown_values = Vec::new();
        let row_metrics =
            metrics(&profile.groups[0], "7", &columns.iter().zip(values).collect(), &mut unknown_values);
        (row_metrics, unknown_values.len())
    }

    #[test]
    fn applies_scale_limits_and_row_health() {
        let (metrics, unknown_count) = convert_row([235, 3, 470], "Inlet Temp");
        let [temperature, health] = &metrics[..] else { panic!("two metrics") };
        assert_eq!(
            (temperature.value, temperature.health),
            (Some(23.5), Some(monitoring_records::Health::Critical))
        );
        assert_eq!(temperature.limits.unwrap().upper_critical, Some(47.0));
        assert_eq!((health.value, health.labels["part"].as_str(), unknown_count), (Some(2.0), "probe", 0));
    }

    #[test]
    fn absent_part_and_null_sentinel_have_no_value() {
        let (metrics, _) = convert_row([0, 4, 0], "CPU2 Temp");
        assert!(
            metrics.iter().all(|metric| metric.value.is_none() && metric.state.as_deref() == Some("absent"))
        );
        assert_eq!(convert_row([-1, 1, 0], "CPU2 Temp").0[0].value, None);
    }

    #[test]
    fn reading_equal_to_all_its_limits_is_absent() {
        let table = TABLE_PROFILE.replace("{upper_critical: 5}", "{lower_critical: 4, upper_critical: 5}");
        let profile = Profile::parse("x", &table).unwrap();
        let column = |number: u32| "1.3.6.1.4.1.9.1".parse::<Oid>().unwrap().join(&[number]);
        let columns = [2, 3, 4, 5].map(column);
        let convert = |reading: &str, lower: &str, upper: &str| {
            let values = ["Temp", reading, lower, upper].map(|text| Value::OctetString(text.into()));
            let row_metrics =
                metrics(&profile.groups[0], "7", &columns.iter().zip(values).collect(), &mut Vec::new());
            (row_metrics[0].value, row_metrics[0].state.clone())
        };
        assert_eq!(convert("0.144", "0.144", "0.144"), (None, Some("absent".to_owned())));
        assert_eq!(convert("0.000", "300.000", "25300.000"), (Some(0.0), None), "a fan that stands still");
    }

    #[test]
    fn unmapped_value_is_reported_and_has_no_health() {
        let (metrics, unknown_count) = convert_row([1, 9, 0], "CPU Temp");
        assert_eq!((metrics[1].value, metrics[1].health, unknown_count), (None, None, 1));
    }

    #[test]
    fn filtered_rows_yield_no_metrics() {
        assert!(convert_row([1, 9, 0], "FAN1").0.is_empty());
        assert!(convert_row([1, 9, 0], "VRM Temp").0.is_empty(), "`not` takes precedence over `is`");
        let is_match = |pattern| matches_pattern("CPU Temp", pattern);
        assert_eq!(
            (is_match("CPU*"), is_match("*Temp"), is_match("*CPU"), is_match("CPU Temp"), is_match("CPU")),
            (true, true, false, true, false)
        );
    }
}
