//! Builds readable item names. Many machines give several parts, such as power supplies, the same name.

use std::collections::BTreeMap;

use monitoring_records::Metric;

use crate::discovery::Row;

/// Appends the shortest distinguishing suffix of the ID to the names of rows that share a metric and a name.
pub(crate) fn disambiguate(rows: &mut [Row]) {
    let mut groups: BTreeMap<(String, String), Vec<usize>> = BTreeMap::new();
    for (index, row) in rows.iter().enumerate() {
        groups.entry((row["{#METRIC}"].clone(), row["{#NAME}"].clone())).or_default().push(index);
    }
    for ((_, name), indices) in groups.into_iter().filter(|(_, indices)| indices.len() > 1) {
        let ids: Vec<_> = indices.iter().map(|index| rows[*index]["{#ID}"].clone()).collect();
        for (index, suffix) in indices.into_iter().zip(unique_suffixes(&ids)) {
            rows[index].insert("{#NAME}".to_owned(), format!("{name} ({suffix})"));
        }
    }
}

/// Returns a readable name for the quantity that a metric measures, without the unit suffix and the
/// `interface_` prefix.
pub(crate) fn quantity_name(name: &str, unit: &str) -> String {
    let unit = match unit {
        "s" => "seconds",
        "bits/s" => "bits_per_second",
        other => other,
    };
    let short_name = name.strip_suffix(unit).and_then(|name| name.strip_suffix('_')).unwrap_or(name);
    short_name.trim_prefix("interface_").replace('_', " ")
}

/// Describes a `part_info` metric by its labels, since its value is always 1.
pub(crate) fn inventory(metric: &Metric) -> String {
    let labels = ["model", "serial_number", "firmware"].into_iter();
    let details: Vec<_> = labels
        .filter_map(|name| Some(format!("{} {}", name.replace('_', " "), metric.labels.get(name)?)))
        .collect();
    if details.is_empty() { "inventory".to_owned() } else { details.join(", ").replace("{$", "{ $") }
}

/// Returns the shortest suffixes of `ids`, in path segments, that are all distinct, minus the trailing
/// segments that they share.
fn unique_suffixes(ids: &[String]) -> Vec<&str> {
    let suffix_start = |id: &str, segments: usize| {
        id.rmatch_indices('/').nth(segments - 1).map_or(0, |(index, _)| index + 1)
    };
    let last_segments = |segments| ids.iter().map(|id| &id[suffix_start(id, segments)..]).collect::<Vec<_>>();
    let are_distinct = |suffixes: &Vec<&str>| {
        suffixes.iter().collect::<std::collections::BTreeSet<_>>().len() == suffixes.len()
    };
    let mut suffixes = (1..=8)
        .map(last_segments)
        .find(are_distinct)
        .unwrap_or_else(|| ids.iter().map(String::as_str).collect());

    while let Some(last_segment) = suffixes[0].rfind('/').map(|index| &suffixes[0][index..]) {
        let Some(shorter_suffixes) =
            suffixes.iter().map(|suffix| suffix.strip_suffix(last_segment)).collect()
        else {
            break;
        };
        suffixes = shorter_suffixes;
    }
    suffixes
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn disambiguates_equal_names_by_id_suffix() {
        let row = |name: &str, id: &str| {
            let macros = [("{#METRIC}", "power_watts"), ("{#NAME}", name), ("{#ID}", id)];
            macros.map(|(name, text)| (name.to_owned(), text.to_owned())).into()
        };
        let mut rows = [row("PSU", "/1/Power#/0"), row("PSU", "/2/Power#/0"), row("Board", "/1/Board")];
        disambiguate(&mut rows);
        let names: Vec<_> = rows.iter().map(|row: &Row| row["{#NAME}"].as_str()).collect();
        assert_eq!(names, ["PSU (1)", "PSU (2)", "Board"]);
    }

    #[test]
    fn quantity_name_drops_the_unit_and_interface_prefix() {
        for (name, unit, expected) in [
            ("fan_speed_rpm", "rpm", "fan speed"),
            ("battery_runtime_seconds", "s", "battery runtime"),
            ("interface_speed_bits_per_second", "bits/s", "speed"),
            ("link_up", "", "link up"),
            ("watts", "watts", "watts"),
        ] {
            assert_eq!(quantity_name(name, unit), expected);
        }
    }
}
