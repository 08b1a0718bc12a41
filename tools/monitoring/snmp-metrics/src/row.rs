//! What the values of one row mean.

use std::collections::BTreeMap;

use monitoring_records::{Metric, Thresholds};
use snmp::{Oid, Value};

use crate::profile::{Column, Group, Meaning, Measure};

/// The values of a row, by column.
pub(crate) type Cells<'a> = BTreeMap<&'a Oid, Value>;

/// Something a row says that the profile does not know the meaning of.
pub(crate) type Odd = (Oid, String);

/// The metrics of a row; the id is only its index so far.
pub(crate) fn metrics(group: &Group, index: &str, cells: &Cells, odd: &mut Vec<Odd>) -> Vec<Metric> {
    let text = |column: &Column| {
        let word = plain(cells.get(&column.oid)?)?;
        let known = column.means.iter().find(|(number, _)| *number == word);
        Some(match known {
            Some((_, Meaning::Word(word))) => word.clone(),
            _ => word,
        })
    };
    if let Some(only) = &group.only {
        let there = cells.get(&only.oid).and_then(plain).unwrap_or_default();
        let is_one_of = |words: &[String]| words.iter().any(|word| is_like(&there, word));
        if !is_one_of(&only.is) || is_one_of(&only.not) {
            return Vec::new();
        }
    }
    let mut labels: BTreeMap<_, _> = group
        .labels
        .iter()
        .filter_map(|(label, column)| Some((label.clone(), text(column).filter(|text| !text.is_empty())?)))
        .collect();
    let called = format!("{} {index}", group.name.replace('_', " ")).trim_end().to_owned();
    labels.entry("name".to_owned()).or_insert(called);
    labels.insert("id".to_owned(), index.to_owned());
    let state = group.state.as_ref().and_then(text);
    let is_off = state.as_ref().is_some_and(|state| state != "enabled");
    let mut metrics = Vec::new();
    for measure in &group.measures {
        let Some(cell) = cells.get(&measure.column.oid) else { continue };
        let mut metric = value(measure, cell, cells, odd);
        metric.labels.clone_from(&labels);
        if is_off {
            (metric.value, metric.health, metric.state) = (None, None, None);
        }
        metric.state = metric.state.or_else(|| state.clone());
        metrics.push(metric);
    }
    // How a row is says something of all its values.
    let whole = metrics.iter().find(|metric| metric.name == "part_health");
    if let Some((health, state)) = whole.map(|metric| (metric.health, metric.state.clone())) {
        for metric in &mut metrics {
            if metric.name == "part_health" {
                metric.labels.extend(group.part.iter().map(|part| ("part".to_owned(), part.clone())));
            }
            metric.health = health;
            // What is not there measures nothing, whatever number the machine writes.
            if state.as_deref() == Some("absent") {
                (metric.value, metric.state) = (None, state.clone());
            }
        }
    }
    metrics
}

fn value(measure: &Measure, cell: &Value, cells: &Cells, odd: &mut Vec<Odd>) -> Metric {
    let mut metric = Metric::new(&measure.name, None, &measure.unit, []);
    if is_absent(measure, cell, cells) {
        metric.state = Some("absent".to_owned());
        return metric;
    }
    if measure.column.means.is_empty() {
        let times = match &measure.times {
            Some(column) => cells.get(column).and_then(Value::to_f64),
            None => Some(1.0),
        };
        let number = cell.to_f64().filter(|number| !measure.none.contains(number));
        metric.value = number.zip(times).map(|(number, times)| scaled(number * times, measure.scale));
        // Sizes that outgrew 31 bits come out below zero: nobody knows what they were.
        metric.value = metric.value.filter(|value| measure.unit != "bytes" || *value >= 0.0);
    } else {
        let word = plain(cell).unwrap_or_default();
        match measure.column.means.iter().find(|(number, _)| *number == word).map(|(_, meaning)| meaning) {
            Some(Meaning::Number(number)) => metric.value = Some(*number),
            Some(Meaning::Health(health)) => {
                (metric.value, metric.health) = (Some(health.value()), Some(*health));
            }
            Some(Meaning::Word(word)) => metric.state = Some(word.clone()),
            None => {
                let why = format!("{} is `{word}`, which the profile does not list", measure.name);
                odd.push((measure.column.oid.clone(), why));
            }
        }
    }
    let limit = |at: usize| {
        let limit = measure.limits[at].as_ref().and_then(|column| cells.get(column)?.to_f64());
        // Machines write 0 where they have no limit.
        limit
            .filter(|limit| *limit != 0.0 && !measure.none.contains(limit))
            .map(|it| scaled(it, measure.scale))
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

/// What is not there reads the same as all its limits, which is what the machine makes of nothing.
fn is_absent(measure: &Measure, cell: &Value, cells: &Cells) -> bool {
    let limits: Vec<_> = measure.limits.iter().flatten().filter_map(|column| cells.get(column)).collect();
    limits.len() > 1 && limits.iter().all(|limit| limit.to_f64() == cell.to_f64())
}

/// Tenths are divided by ten, not multiplied by what is nearly a tenth: 235 is 23.5.
fn scaled(number: f64, scale: f64) -> f64 {
    let whole = (1.0 / scale).round();
    if scale < 1.0 && (1.0 / scale - whole).abs() < 1e-6 { number / whole } else { number * scale }
}

/// A value as people write it.
fn plain(value: &Value) -> Option<String> {
    match value {
        Value::Integer(number) => Some(number.to_string()),
        Value::OctetString(_) => value.as_text().map(|text| text.trim().to_owned()),
        Value::Oid(oid) => Some(oid.to_string()),
        Value::IpAddress(address) => Some(address.to_string()),
        other => other.to_f64().map(|number| number.to_string()),
    }
}

/// Whether it is this text, whose `*` at either end stand for anything.
fn is_like(text: &str, wanted: &str) -> bool {
    let (open, rest) = wanted.strip_prefix('*').map_or((false, wanted), |rest| (true, rest));
    match (open, rest.strip_suffix('*')) {
        (true, Some(middle)) => text.contains(middle),
        (true, None) => text.ends_with(rest),
        (false, Some(begin)) => text.starts_with(begin),
        (false, None) => text == rest,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::profile::Profile;

    const TABLE: &str = "version: 1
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

    fn told(cells: [i64; 3], name: &str) -> (Vec<Metric>, usize) {
        let profile = Profile::parse("x", TABLE).unwrap();
        let column = |number: u32| "1.3.6.1.4.1.9.1".parse::<Oid>().unwrap().join(&[number]);
        let columns = [column(3), column(4), column(5), column(2)];
        let values = cells.map(Value::Integer).into_iter().chain([Value::OctetString(name.into())]);
        let mut odd = Vec::new();
        let found = metrics(&profile.groups[0], "7", &columns.iter().zip(values).collect(), &mut odd);
        (found, odd.len())
    }

    #[test]
    fn a_value_has_its_scale_its_limits_and_the_health_of_its_row() {
        let (metrics, odd) = told([235, 3, 470], "Inlet Temp");
        let [temperature, health] = &metrics[..] else { panic!("two metrics") };
        assert_eq!(
            (temperature.value, temperature.health),
            (Some(23.5), Some(monitoring_records::Health::Critical))
        );
        assert_eq!(temperature.limits.unwrap().upper_critical, Some(47.0));
        assert_eq!((health.value, health.labels["part"].as_str(), odd), (Some(2.0), "probe", 0));
    }

    #[test]
    fn what_is_absent_or_unknown_has_no_value() {
        let (metrics, _) = told([0, 4, 0], "CPU2 Temp");
        assert!(
            metrics.iter().all(|metric| metric.value.is_none() && metric.state.as_deref() == Some("absent"))
        );
        assert_eq!(told([-1, 1, 0], "CPU2 Temp").0[0].value, None);
    }

    #[test]
    fn what_reads_the_same_as_its_limits_is_absent() {
        let table = TABLE.replace("{upper_critical: 5}", "{lower_critical: 4, upper_critical: 5}");
        let profile = Profile::parse("x", &table).unwrap();
        let column = |number: u32| "1.3.6.1.4.1.9.1".parse::<Oid>().unwrap().join(&[number]);
        let columns = [2, 3, 4, 5].map(column);
        let of = |reading: &str, lower: &str, upper: &str| {
            let values = ["Temp", reading, lower, upper].map(|text| Value::OctetString(text.into()));
            let found =
                metrics(&profile.groups[0], "7", &columns.iter().zip(values).collect(), &mut Vec::new());
            (found[0].value, found[0].state.clone())
        };
        assert_eq!(of("0.144", "0.144", "0.144"), (None, Some("absent".to_owned())));
        assert_eq!(of("0.000", "300.000", "25300.000"), (Some(0.0), None), "a fan that stands still");
    }

    #[test]
    fn a_word_the_profile_does_not_know_is_told_and_never_well() {
        let (metrics, odd) = told([1, 9, 0], "CPU Temp");
        assert_eq!((metrics[1].value, metrics[1].health, odd), (None, None, 1));
    }

    #[test]
    fn rows_that_are_not_wanted_tell_nothing() {
        assert!(told([1, 9, 0], "FAN1").0.is_empty());
        assert!(told([1, 9, 0], "VRM Temp").0.is_empty(), "what is not wanted beats what is");
        let like = |wanted| is_like("CPU Temp", wanted);
        assert_eq!(
            (like("CPU*"), like("*Temp"), like("*CPU"), like("CPU Temp"), like("CPU")),
            (true, true, false, true, false)
        );
    }
}
