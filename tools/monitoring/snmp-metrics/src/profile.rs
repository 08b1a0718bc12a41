//! Parses profiles, which map the OIDs of one kind of device to metrics.

use std::path::Path;

use cli::{Error, Input, Result};
use monitoring_records::{Health, PART_HEALTH, Thresholds};
use snmp::Oid;
use yaml::{Field, MappingReader, Problem, Problems, Value};

/// The OIDs to read from one kind of device, and their metrics.
#[derive(Clone, Debug)]
pub(crate) struct Profile {
    pub(crate) name: String,
    /// The profile applies only to agents that have a value under this OID (`below`).
    pub(crate) root: Oid,
    /// Agents with a value under this OID skip the profile, because that subtree has the same data and more.
    pub(crate) superseded_by: Option<Oid>,
    pub(crate) groups: Vec<Group>,
}

/// A table whose rows become metrics, or a set of scalars that is treated as one row.
#[derive(Clone, Debug)]
pub(crate) struct Group {
    /// Group name; part of each metric's `id` label.
    pub(crate) name: String,
    /// The OID of the table's entry; `None` for scalars.
    pub(crate) table: Option<Oid>,
    /// Kind of hardware in each row; becomes the `part` label of `part_health`.
    pub(crate) part: Option<String>,
    pub(crate) labels: Vec<(String, Column)>,
    /// The labels of the row's `part_info`.
    pub(crate) info_labels: Vec<(String, Column)>,
    /// Name of the label whose value replaces the row index in the `id` label.
    pub(crate) key_label: Option<String>,
    /// Column that shows whether a row is enabled.
    pub(crate) state_column: Option<Column>,
    /// Filter that selects the rows to report (`only`).
    pub(crate) filter: Option<RowFilter>,
    pub(crate) metrics: Vec<MetricSpec>,
}

/// Selects the rows whose value in column `oid` matches a pattern of `include` and none of `exclude`.
#[derive(Clone, Debug)]
pub(crate) struct RowFilter {
    pub(crate) oid: Oid,
    pub(crate) include: Vec<String>,
    pub(crate) exclude: Vec<String>,
}

/// A table column or a scalar.
#[derive(Clone, Debug)]
pub(crate) struct Column {
    pub(crate) oid: Oid,
    /// Meaning of each value of an enumerated column.
    pub(crate) enum_values: Vec<(String, MappedValue)>,
    /// Whether the column may be missing without making the scrape incomplete.
    pub(crate) is_optional: bool,
}

/// Interpretation of one value of an enumerated column.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum MappedValue {
    Number(f64),
    Health(Health),
    Text(String),
}

#[derive(Clone, Debug)]
pub(crate) struct MetricSpec {
    pub(crate) name: String,
    pub(crate) unit: String,
    pub(crate) column: Column,
    pub(crate) scale: f64,
    /// Column whose value multiplies the reading (`times`).
    pub(crate) multiplier: Option<Oid>,
    /// Column with the number of decimal places.
    pub(crate) decimals: Option<Oid>,
    /// Column with an SI prefix, numbered as in `EntitySensorDataScale` (RFC 3433).
    pub(crate) si_prefix: Option<Oid>,
    /// Column that is used, unscaled, where `column` is missing or 0.
    pub(crate) fallback: Option<Oid>,
    /// Selects the rows that have this metric (`only`).
    pub(crate) filter: Option<RowFilter>,
    /// Selects the rows whose reading is in degrees Fahrenheit.
    pub(crate) fahrenheit: Option<RowFilter>,
    /// Sentinel values that mean "no reading" (`none`).
    pub(crate) null_values: Vec<f64>,
    /// Columns with the device's own thresholds, from `lower_fatal` to `upper_fatal`.
    pub(crate) limits: [Option<Oid>; 6],
}

impl Profile {
    /// Loads the bundled profile `name`, or a file if `name` contains `.` or `/`.
    pub(crate) fn open(name: &str) -> Result<Self> {
        if !name.contains(['.', '/']) {
            return Self::parse(name, crate::bundled::profile_yaml(name)?);
        }
        let stem = Path::new(name).file_stem().map_or_else(|| name.into(), |stem| stem.to_string_lossy());
        Input::File(name.into()).parse_document(|text| parse_profile(&stem, text))
    }

    pub(crate) fn parse(name: &str, text: &str) -> Result<Self> {
        parse_profile(name, text)
            .map_err(|problems| Error::invalid_all(format!("reading the profile {name}"), problems))
    }
}

fn parse_profile(name: &str, text: &str) -> std::result::Result<Profile, Vec<Problem>> {
    let tree = yaml::parse(text)?;
    let problems = Problems::default();
    let profile = Field::root(&tree, &problems).mapping().and_then(|mut keys| {
        keys.required("version", |field| field.integer(1..=1_u32));
        let root = keys.required("below", |field| parse_oid(field, None));
        let superseded_by = keys.optional("unless", |field| parse_oid(field, None));
        let groups = keys.required("groups", |field| {
            Some(field.entries()?.into_iter().filter_map(|(name, field)| parse_group(name, &field)).collect())
        });
        keys.finish();
        Some(Profile { name: name.to_owned(), root: root?, superseded_by, groups: groups? })
    });

    let errors = problems.into_sorted();
    match profile {
        Some(profile) if errors.is_empty() => Ok(profile),
        _ => Err(errors),
    }
}

fn parse_group(name: &str, field: &Field) -> Option<Group> {
    let mut keys = field.mapping()?;
    let table = keys.get("table");
    let scalars = keys.get("at");
    if table.is_some() == scalars.is_some() {
        field.report("`table` or `at` is missing: one of them gives the place of its values");
    }

    let is_table = table.is_some();
    let base = BaseOid { oid: parse_oid(&table.or(scalars)?, None)?, is_table };
    let is_optional = keys.optional_or("optional", false, Field::boolean);
    let labels = keys.optional_or("labels", Vec::new(), |field| parse_labels(field, &base));
    let info_labels = keys.optional_or("info", Vec::new(), |field| parse_labels(field, &base));
    let key_label = keys.optional("key", |field| {
        let names: Vec<_> = labels.iter().map(|(name, _)| (name.as_str(), name.clone())).collect();
        field.one_of(&names)
    });

    let filter = keys.optional("only", |field| parse_filter(field, &base));
    let part = keys.optional("part", Field::text);
    let state_column = keys.optional("state", |field| {
        let mut column = parse_column(field, &base)?;
        for (_, meaning) in &mut column.enum_values {
            let MappedValue::Text(state) = meaning else { continue };
            state.make_ascii_lowercase();
            if Health::from_word(state).is_some() {
                field.report(format!(
                    "`{state}` would switch the row off: use `enabled`, or map it in `part_health`"
                ));
            }
        }
        Some(Column { is_optional: column.is_optional || is_optional, ..column })
    });

    let parse_metrics = |field: &Field| {
        let entries = field.entries()?.into_iter();
        Some(entries.filter_map(|(name, field)| parse_metric(name, &field, &base, is_optional)).collect())
    };
    let metrics = if info_labels.is_empty() {
        keys.required("metrics", parse_metrics)
    } else {
        Some(keys.optional_or("metrics", Vec::new(), parse_metrics))
    };

    keys.finish();
    Some(Group {
        name: name.to_owned(),
        table: if is_table { Some(base.oid) } else { None },
        part,
        labels,
        info_labels,
        key_label,
        state_column,
        filter,
        metrics: metrics?,
    })
}

fn parse_labels(field: &Field, base: &BaseOid) -> Option<Vec<(String, Column)>> {
    let columns = field.entries()?.into_iter().filter_map(|(label, field)| {
        // A row without a label value still yields its metrics.
        Some((label.to_owned(), Column { is_optional: true, ..parse_column(&field, base)? }))
    });
    Some(columns.collect())
}

fn parse_filter(field: &Field, base: &BaseOid) -> Option<RowFilter> {
    let mut keys = field.mapping()?;
    let column = keys.required("oid", |field| parse_oid(field, Some(base)));
    let include = keys.required("is", |field| field.list(scalar_text));
    let exclude = keys.optional_or("not", Vec::new(), |field| field.list(scalar_text));
    keys.finish();
    Some(RowFilter { oid: column?, include: include?, exclude })
}

fn parse_metric(name: &str, field: &Field, base: &BaseOid, is_optional: bool) -> Option<MetricSpec> {
    let has_valid_chars = name.bytes().all(|byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'_'));
    if !has_valid_chars || !name.starts_with(|first: char| first.is_ascii_lowercase()) {
        field.report(format!("`{name}` is not a valid metric name: use lower-case letters, digits and `_`"));
    }

    let mut keys = field.mapping()?;
    for (_, field) in field.entries()?.iter().filter(|(_, field)| *field.value() == Value::Null) {
        field.report("has no value");
    }

    let mut column = parse_column_keys(&mut keys, base);
    for (_, meaning) in column.iter_mut().flat_map(|column| &mut column.enum_values) {
        let health = match &*meaning {
            MappedValue::Text(word) => Health::from_word(word),
            MappedValue::Number(number) if name == PART_HEALTH => Health::from_value(*number),
            _ => None,
        };
        if let Some(health) = health {
            *meaning = MappedValue::Health(health);
        }
    }

    let scale = keys.optional_or("scale", 1.0, |field| {
        let scale = scalar_text(field)?.parse().ok().filter(|scale: &f64| scale.is_normal());
        scale.ok_or_else(|| field.report("expected a number other than 0")).ok()
    });
    let null_values = keys.optional_or("none", Vec::new(), |field| {
        field.list(|item| scalar_text(item)?.parse().map_err(|_| item.report("not a number")).ok())
    });
    let limits = keys.optional("limits", |field| {
        let mut keys = field.mapping()?;
        let oids = Thresholds::NAMES.map(|limit| keys.optional(limit, |field| parse_oid(field, Some(base))));
        keys.finish();
        Some(oids)
    });

    let unit = keys.optional_or("unit", String::new(), Field::text);
    let [multiplier, decimals, si_prefix, fallback] = ["times", "decimals", "si_prefix", "fallback"]
        .map(|key| keys.optional(key, |field| parse_oid(field, Some(base))));
    let [filter, fahrenheit] =
        ["only", "fahrenheit"].map(|key| keys.optional(key, |field| parse_filter(field, base)));
    keys.finish();

    let column = column.map(|column| Column { is_optional: column.is_optional || is_optional, ..column })?;
    Some(MetricSpec {
        name: name.to_owned(),
        unit,
        column,
        scale,
        multiplier,
        decimals,
        si_prefix,
        fallback,
        filter,
        fahrenheit,
        null_values,
        limits: limits.unwrap_or_default(),
    })
}

/// The OID to which a group's relative OIDs are appended.
struct BaseOid {
    oid: Oid,
    is_table: bool,
}

/// Parses a column, given as an OID such as `3` or as a mapping such as `{oid: 3, enum_values: {1: ok}}`.
fn parse_column(field: &Field, base: &BaseOid) -> Option<Column> {
    if !matches!(field.value(), Value::Map(_)) {
        return Some(Column {
            oid: parse_oid(field, Some(base))?,
            enum_values: Vec::new(),
            is_optional: false,
        });
    }

    let mut keys = field.mapping()?;
    let column = parse_column_keys(&mut keys, base);
    keys.finish();
    column
}

fn parse_column_keys(keys: &mut MappingReader, base: &BaseOid) -> Option<Column> {
    let enum_values = keys.optional_with_alias("enum_values", "means", |field| {
        let entries = field.entries()?.into_iter();
        Some(
            entries
                .filter_map(|(number, field)| {
                    Some((number.to_owned(), parse_mapped_value(&scalar_text(&field)?)))
                })
                .collect(),
        )
    });

    let is_optional = keys.optional_or("optional", false, Field::boolean);
    let oid = keys.required("oid", |field| parse_oid(field, Some(base)));
    Some(Column { oid: oid?, enum_values: enum_values.unwrap_or_default(), is_optional })
}

fn parse_mapped_value(text: &str) -> MappedValue {
    let number = text.parse().ok().filter(|number: &f64| number.is_finite());
    number.map_or_else(|| MappedValue::Text(text.to_owned()), MappedValue::Number)
}

/// Returns a YAML number or string as its source text.
fn scalar_text(field: &Field) -> Option<String> {
    match field.value() {
        Value::Number(text) => Some(text.clone()),
        _ => field.text(),
    }
}

/// Parses an OID. It is absolute if it starts with `1.3.6.` or a dot. Any other is appended to `base`, and for a
/// scalar gets the instance `.0`.
fn parse_oid(field: &Field, base: Option<&BaseOid>) -> Option<Oid> {
    let oid_text = scalar_text(field)?;
    let is_absolute = oid_text.starts_with("1.3.6.") || oid_text.starts_with('.');
    let oid_text = oid_text.trim_start_matches('.').to_owned();
    let oid_text = match base {
        Some(base) if !is_absolute => {
            format!("{}.{oid_text}{}", base.oid, if base.is_table { "" } else { ".0" })
        }
        _ => oid_text,
    };
    oid_text.parse().map_err(|error: String| field.report(error)).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    const VALID_PROFILE: &str = "version: 1
below: 1.3.6.1.4.1.9
groups:
  fan:
    table: 1.3.6.1.4.1.9.1
    labels: {name: 2}
    metrics:
      fan_speed_rpm: {oid: 3.10, times: .1.3.6.1.4.1.9.7, unit: rpm, limits: {lower_critical: 4}}
  system:
    at: 1.3.6.1.4.1.9.2
    metrics:
      part_health: {oid: 1, enum_values: {1: ok, 2: absent, 3: 1, 4: Failed}}
";

    #[test]
    fn resolves_table_columns_and_appends_zero_to_scalars() {
        let profile = parse_profile("x", VALID_PROFILE).unwrap();
        let [fan, system] = &profile.groups[..] else { panic!("two groups") };
        assert_eq!(fan.metrics[0].column.oid.to_string(), "1.3.6.1.4.1.9.1.3.10");
        assert_eq!(fan.metrics[0].multiplier.as_ref().unwrap().to_string(), "1.3.6.1.4.1.9.7");
        assert_eq!(system.metrics[0].column.oid.to_string(), "1.3.6.1.4.1.9.2.1.0");

        let mapped_values: Vec<_> =
            system.metrics[0].column.enum_values.iter().map(|(_, meaning)| meaning.clone()).collect();
        let expected = [
            MappedValue::Health(Health::Ok),
            MappedValue::Text("absent".into()),
            MappedValue::Health(Health::Warning),
            MappedValue::Health(Health::Critical),
        ];
        assert_eq!(mapped_values, expected);
    }

    #[test]
    fn reports_all_problems_at_once() {
        let invalid_profile = VALID_PROFILE
            .replace("unit: rpm", "units: rpm")
            .replace("at: 1", "table: x1")
            .replace("below: 1.", "below: y");
        let problems: Vec<_> =
            parse_profile("x", &invalid_profile).unwrap_err().iter().map(ToString::to_string).collect();
        assert_eq!(problems.len(), 3, "{problems:#?}");
    }
}
