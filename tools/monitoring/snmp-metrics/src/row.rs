//! Converts one table row to metrics.

use std::collections::BTreeMap;

use monitoring_records::{Health, Metric, PART_HEALTH, PART_INFO, Thresholds, is_placeholder};
use snmp::{Oid, Value};

use crate::profile::{Column, Group, MappedValue, MetricSpec, RowFilter};

/// The values of a row, by column.
pub(crate) type Cells<'a> = BTreeMap<&'a Oid, Value>;

/// A column whose value the profile does not explain, with a message.
pub(crate) type UnknownValue = (Oid, String);

/// The words that `part_health` may have instead of a health. Any other may be a misspelled fault.
const HARMLESS_STATES: [&str; 9] =
    ["absent", "disabled", "not_ready", "off", "other", "standby", "testing", "unavailable", "unknown"];

/// Returns the metrics of a row. Their `id` label is only the row index, which the caller completes.
pub(crate) fn metrics(
    group: &Group,
    index: &str,
    cells: &Cells,
    unknown_values: &mut Vec<UnknownValue>,
) -> Vec<Metric> {
    let is_selected =
        |filter: &Option<RowFilter>| filter.as_ref().is_none_or(|filter| matches_filter(filter, cells));
    if !is_selected(&group.filter) {
        return Vec::new();
    }

    let mut labels = label_values(&group.labels, cells);
    let default_name = format!("{} {index}", group.name.replace('_', " ")).trim_end().to_owned();
    labels.entry("name".to_owned()).or_insert(default_name);
    labels.insert("id".to_owned(), index.to_owned());

    let state = group.state_column.as_ref().and_then(|column| row_state(column, cells));
    let is_off = state.as_ref().is_some_and(|state| state != "enabled");
    let mut metrics = Vec::new();
    for spec in group.metrics.iter().filter(|spec| is_selected(&spec.filter)) {
        let Some(mut metric) = cell_to_metric(spec, cells, unknown_values) else { continue };
        metric.labels.clone_from(&labels);
        // A part that has failed may also be offline.
        let is_faulty = metric.health > Some(Health::Ok) && state.as_deref() != Some("absent");
        if is_off && !is_faulty {
            metric.value = None;
            metric.health = None;
            metric.state = None;
        }
        metric.state = metric.state.or_else(|| state.clone());
        metrics.push(metric);
    }

    let part_label = || group.part.iter().map(|part| ("part".to_owned(), part.clone()));
    // The row's `part_health` applies to all its metrics.
    let row_health = metrics.iter().find(|metric| metric.name == PART_HEALTH);
    if let Some((health, state)) = row_health.map(|metric| (metric.health, metric.state.clone())) {
        for metric in &mut metrics {
            if metric.name == PART_HEALTH {
                metric.labels.extend(part_label());
            }
            metric.health = health;
            // Such a part has no reading, whatever number the device reports.
            if matches!(state.as_deref(), Some("absent" | "unavailable")) && health.is_none() {
                metric.value = None;
                metric.state.clone_from(&state);
            }
        }
    }

    let info_labels = label_values(&group.info_labels, cells);
    if !info_labels.is_empty() && state.as_deref() != Some("absent") {
        labels.extend(info_labels.into_iter().chain(part_label()));
        metrics.push(Metric { labels, ..Metric::new(PART_INFO, Some(1.0), "", []) });
    }
    metrics
}

fn meaning<'a>(column: &'a Column, text: &str) -> Option<&'a MappedValue> {
    column.enum_values.iter().find(|(value, _)| value.eq_ignore_ascii_case(text)).map(|(_, meaning)| meaning)
}

fn label_values(columns: &[(String, Column)], cells: &Cells) -> BTreeMap<String, String> {
    let label_value = |column: &Column| {
        let text = value_text(cells.get(&column.oid)?).filter(|text| !text.is_empty())?;
        Some(if let Some(MappedValue::Text(mapped)) = meaning(column, &text) { mapped.clone() } else { text })
    };
    columns.iter().filter_map(|(label, column)| Some((label.clone(), label_value(column)?))).collect()
}

/// Returns a row's state. A value that the profile does not list must not switch the row off.
fn row_state(column: &Column, cells: &Cells) -> Option<String> {
    let text = value_text(cells.get(&column.oid)?)?;
    match meaning(column, &text) {
        Some(MappedValue::Text(state)) => Some(state.clone()),
        _ => {
            if column.enum_values.is_empty() {
                Some(text.to_ascii_lowercase())
            } else {
                None
            }
        }
    }
}

fn matches_filter(filter: &RowFilter, cells: &Cells) -> bool {
    let text = cells.get(&filter.oid).and_then(value_text).unwrap_or_default();
    let matches_any =
        |patterns: &[String]| patterns.iter().any(|pattern| values::wildcard::matches(pattern, &text));
    matches_any(&filter.include) && !matches_any(&filter.exclude)
}

/// Converts a metric's cell. Returns `None` if the row has none.
fn cell_to_metric(
    spec: &MetricSpec,
    cells: &Cells,
    unknown_values: &mut Vec<UnknownValue>,
) -> Option<Metric> {
    let mut metric = Metric::new(&spec.name, None, &spec.unit, []);
    let cell = cells.get(&spec.column.oid);
    let fallback = spec.fallback.as_ref().and_then(|column| cells.get(column));
    if cell.and_then(Value::to_f64).is_none_or(|number| number == 0.0)
        && let Some(fallback) = fallback
    {
        set_number(&mut metric, fallback, |number| {
            if spec.null_values.contains(&number) { None } else { Some(number) }
        });
        return Some(metric);
    }

    let cell = cell?;
    if is_absent(spec, cell, cells) {
        metric.state = Some("absent".to_owned());
        return Some(metric);
    }

    let convert = |number| convert(spec, cells, number);
    if spec.column.enum_values.is_empty() && (spec.name != PART_HEALTH || cell.to_f64().is_some()) {
        set_number(&mut metric, cell, convert);
    } else if let Err(message) = set_meaning(&mut metric, &spec.column, &value_text(cell).unwrap_or_default())
    {
        unknown_values.push((spec.column.oid.clone(), message));
    }

    let limit =
        |column: &Option<Oid>| convert(cells.get(column.as_ref()?)?.to_f64().filter(|limit| *limit != 0.0)?);
    metric.limits = Thresholds::from_device(&spec.name, spec.limits.each_ref().map(limit));
    Some(metric)
}

/// Sets a metric's value from a number, or from text that starts with one, such as `26% of maximum`.
fn set_number(metric: &mut Metric, cell: &Value, convert: impl Fn(f64) -> Option<f64>) {
    let leading_number = || {
        let text = cell.as_text()?.trim_start();
        text[..text.find(|c: char| !c.is_ascii_digit() && !".-".contains(c))?].parse().ok()
    };
    metric.value = cell.to_f64().or_else(leading_number).and_then(convert);
    // Only a value that does not fit its type is unreadable. Text such as `N/A` stands for none.
    metric.not_measured = metric.value.is_none() && !matches!(cell, Value::Opaque(_));
}

/// Sets a metric from an enumerated value. A health may also be a word that the profile does not list.
fn set_meaning(metric: &mut Metric, column: &Column, text: &str) -> Result<(), String> {
    let is_health = metric.name == PART_HEALTH;
    let health_word = if is_health { Health::from_word(text).map(MappedValue::Health) } else { None };
    match meaning(column, text).or(health_word.as_ref()) {
        Some(MappedValue::Number(number)) => metric.value = Some(*number),
        Some(MappedValue::Health(health)) => {
            metric.value = Some(health.value());
            metric.health = Some(*health);
        }
        Some(MappedValue::Text(word)) => {
            let state = word.to_ascii_lowercase();
            if is_health && !HARMLESS_STATES.contains(&state.as_str()) {
                return Err(format!(
                    "`{word}` is neither ok, warning or critical, nor one of {}",
                    HARMLESS_STATES.join(", ")
                ));
            }
            metric.state = Some(state);
        }
        None => return Err(format!("{} is `{text}`, which the profile does not list", metric.name)),
    }

    Ok(())
}

/// Converts a device's number to the metric's unit. Returns `None` if the number means "no reading", or the row
/// lacks a column that the conversion needs.
fn convert(spec: &MetricSpec, cells: &Cells, number: f64) -> Option<f64> {
    // `units` in `EntitySensorDataScale` (RFC 3433). Each step from there is a factor of 1000.
    const UNITS_PREFIX: f64 = 9.0;

    let factor = |column: &Option<Oid>, default| {
        column.as_ref().map_or(Some(default), |column| cells.get(column)?.to_f64())
    };

    // Only physical readings have placeholders such as -1, since counters and sizes use their whole range. A scaled
    // number is checked without the metric's name, which leaves out the placeholders of its unit: 255 can be 25.5 °C.
    let is_physical =
        ["celsius", "percent", "rpm", "volts", "amperes", "watts"].contains(&spec.unit.as_str());
    let is_scaled = spec.scale.total_cmp(&1.0).is_ne() || spec.decimals.is_some();
    if spec.null_values.contains(&number)
        || is_physical && is_placeholder(if is_scaled { "" } else { &spec.name }, number)
    {
        return None;
    }

    let exponent =
        3.0 * (factor(&spec.si_prefix, UNITS_PREFIX)? - UNITS_PREFIX) - factor(&spec.decimals, 0.0)?.max(0.0);
    let value = apply_scale(number * factor(&spec.multiplier, 1.0)?, spec.scale * 10_f64.powf(exponent));
    let is_fahrenheit = spec.fahrenheit.as_ref().is_some_and(|filter| matches_filter(filter, cells));
    // Degrees Celsius, rounded to two decimals.
    let value = if is_fahrenheit { ((value - 32.0) * 500.0 / 9.0).round() / 100.0 } else { value };

    // A size that overflowed 31 bits is negative, and its real value is unknown.
    if value.is_finite() && (spec.unit != "bytes" || value >= 0.0) { Some(value) } else { None }
}

/// Returns whether the reading equals all its thresholds, which is how some devices report a missing sensor.
fn is_absent(spec: &MetricSpec, cell: &Value, cells: &Cells) -> bool {
    let limits: Vec<_> = spec.limits.iter().flatten().filter_map(|column| cells.get(column)).collect();
    limits.len() > 1 && cell.to_f64().is_some() && limits.iter().all(|limit| limit.to_f64() == cell.to_f64())
}

/// Applies `scale`. For a scale such as 0.1 it divides by 10, which avoids rounding error: 235 gives exactly
/// 23.5.
fn apply_scale(number: f64, scale: f64) -> f64 {
    let divisor = (1.0 / scale).round();
    if scale < 1.0 && (1.0 / scale - divisor).abs() < 1e-6 { number / divisor } else { number * scale }
}

fn value_text(value: &Value) -> Option<String> {
    match value {
        Value::Integer(number) => Some(number.to_string()),
        Value::OctetString(_) => value.as_text().map(|text| text.trim().to_owned()),
        Value::Oid(oid) => Some(oid.to_string()),
        Value::IpAddress(address) => Some(address.to_string()),
        other => other.to_f64().map(|number| number.to_string()),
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

    /// Converts a row of a table with one metric. `values` are those of columns 1, 2 and so on.
    fn convert_metric(definition: &str, values: &[Option<Value>]) -> (Metric, usize) {
        let text = format!(
            "version: 1\nbelow: 1.3.6.1\ngroups: {{g: {{table: 1.3.6.1, metrics: {{{definition}}}}}}}"
        );
        let profile = Profile::parse("x", &text).unwrap();
        let columns = [1, 2, 3].map(|number| profile.root.join(&[number]));
        let cells =
            columns.iter().zip(values).filter_map(|(column, value)| Some((column, value.clone()?))).collect();
        let mut unknown_values = Vec::new();
        (metrics(&profile.groups[0], "1", &cells, &mut unknown_values).remove(0), unknown_values.len())
    }

    #[test]
    fn converts_prefixes_decimals_fahrenheit_text_and_narrow_counters() {
        let number = |number| Some(Value::Integer(number));
        let text = |text: &str| Some(Value::OctetString(text.into()));
        for (definition, values, expected) in [
            (
                "current_amperes: {oid: 1, si_prefix: 2, decimals: 3}",
                vec![number(713), number(8), number(2)],
                0.007_13,
            ),
            (
                "temperature_celsius: {oid: 1, scale: 0.1, fahrenheit: {oid: 2, is: [1]}}",
                vec![number(770), number(1)],
                25.0,
            ),
            ("fan_speed_percent: {oid: 1}", vec![text(" 26% of maximum")], 26.0),
            ("part_health: {oid: 1}", vec![text("NonRecoverable")], 2.0),
            ("sent_bytes: {oid: 1, fallback: 2}", vec![None, number(7)], 7.0),
            ("sent_bytes: {oid: 1, fallback: 2}", vec![number(9), number(7)], 9.0),
        ] {
            assert_eq!(convert_metric(definition, &values).0.value, Some(expected), "{definition}");
        }
    }

    #[test]
    fn a_placeholder_is_harmless_but_a_misspelled_health_is_not() {
        let (metric, _) = convert_metric("power_watts: {oid: 1, unit: watts}", &[Some(Value::Integer(-1))]);
        assert!(metric.is_inactive());
        let (metric, unknown_count) =
            convert_metric("part_health: {oid: 1, means: {3: critcal}}", &[Some(Value::Integer(3))]);
        assert!(!metric.is_inactive() && unknown_count == 1);
    }

    #[test]
    fn filtered_rows_yield_no_metrics() {
        assert!(convert_row([1, 9, 0], "FAN1").0.is_empty());
        assert!(convert_row([1, 9, 0], "VRM Temp").0.is_empty(), "`not` takes precedence over `is`");
    }
}
