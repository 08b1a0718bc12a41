//! Profiles: what machines of a kind tell, and what it means.

use std::path::Path;

use cli::{Error, Input, Result};
use monitoring_records::Health;
use snmp::Oid;
use yaml::{Field, MappingReader, Problem, Problems, Value};

/// What machines of a kind tell.
#[derive(Clone, Debug)]
pub(crate) struct Profile {
    /// Its name.
    pub(crate) name: String,
    /// A machine that has nothing below it has nothing of this profile.
    pub(crate) below: Oid,
    /// A machine that has something below it tells the same there, and more.
    pub(crate) unless: Option<Oid>,
    pub(crate) groups: Vec<Group>,
}

/// Values about one thing, or about each row of a table.
#[derive(Clone, Debug)]
pub(crate) struct Group {
    /// What its ids begin with.
    pub(crate) name: String,
    pub(crate) is_table: bool,
    /// What kind of part each row is.
    pub(crate) part: Option<String>,
    pub(crate) labels: Vec<(String, Column)>,
    /// The label that ids are made of, in the place of the index.
    pub(crate) key: Option<String>,
    /// Says whether a row is in use.
    pub(crate) state: Option<Column>,
    /// Which rows count.
    pub(crate) only: Option<Only>,
    pub(crate) measures: Vec<Measure>,
}

/// Rows whose column has one of these values, and none of those.
#[derive(Clone, Debug)]
pub(crate) struct Only {
    pub(crate) oid: Oid,
    pub(crate) is: Vec<String>,
    pub(crate) not: Vec<String>,
}

/// A column, or a value that is there once.
#[derive(Clone, Debug)]
pub(crate) struct Column {
    pub(crate) oid: Oid,
    /// What its numbers stand for.
    pub(crate) means: Vec<(String, Meaning)>,
    /// Whether machines need not have it.
    pub(crate) is_optional: bool,
}

/// What a number of a list stands for.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Meaning {
    Number(f64),
    Health(Health),
    Word(String),
}

/// A metric.
#[derive(Clone, Debug)]
pub(crate) struct Measure {
    pub(crate) name: String,
    pub(crate) unit: String,
    pub(crate) column: Column,
    pub(crate) scale: f64,
    /// A column to multiply with.
    pub(crate) times: Option<Oid>,
    /// Numbers that stand for nothing known.
    pub(crate) none: Vec<f64>,
    /// Where the machine's own limits are, lowest first.
    pub(crate) limits: [Option<Oid>; 6],
}

impl Profile {
    /// A bundled profile, or the one of a file.
    pub(crate) fn open(name: &str) -> Result<Self> {
        if !name.contains(['.', '/']) {
            return Self::parse(name, crate::bundled::text(name)?);
        }
        let stem = Path::new(name).file_stem().map_or_else(|| name.into(), |stem| stem.to_string_lossy());
        Input::File(name.into()).parse_document(|text| read(&stem, text))
    }

    pub(crate) fn parse(name: &str, text: &str) -> Result<Self> {
        read(name, text)
            .map_err(|problems| Error::invalid_all(format!("reading the profile {name}"), problems))
    }
}

fn read(name: &str, text: &str) -> std::result::Result<Profile, Vec<Problem>> {
    let tree = yaml::parse(text)?;
    let problems = Problems::default();
    let profile = Field::root(&tree, &problems).mapping().and_then(|mut keys| {
        keys.required("version", |field| field.integer(1..=1_u32));
        let below = keys.required("below", |field| oid(field, None));
        let unless = keys.optional("unless", |field| oid(field, None));
        let groups = keys.required("groups", |field| {
            Some(field.entries()?.into_iter().filter_map(|(name, field)| group(name, &field)).collect())
        });
        keys.finish();
        Some(Profile { name: name.to_owned(), below: below?, unless, groups: groups? })
    });
    let found = problems.into_sorted();
    match profile {
        Some(profile) if found.is_empty() => Ok(profile),
        _ => Err(found),
    }
}

fn group(name: &str, field: &Field) -> Option<Group> {
    let mut keys = field.mapping()?;
    let (table, at) = (keys.get("table"), keys.get("at"));
    if table.is_some() == at.is_some() {
        field.report("`table` or `at` is missing: one of them gives the place of its values");
    }
    let is_table = table.is_some();
    let base = Base { oid: oid(&table.or(at)?, None)?, is_table };
    let is_optional = keys.optional_or("optional", false, Field::boolean);
    let labels = keys.optional("labels", |field| {
        let each = field.entries()?.into_iter().filter_map(|(label, field)| {
            // A machine that names nothing is measured all the same.
            Some((label.to_owned(), Column { is_optional: true, ..column(&field, &base)? }))
        });
        Some(each.collect::<Vec<_>>())
    });
    let labels = labels.unwrap_or_default();
    let key = keys.optional("key", |field| {
        let names: Vec<_> = labels.iter().map(|(name, _)| (name.as_str(), name.clone())).collect();
        field.one_of(&names)
    });
    let only = keys.optional("only", |field| {
        let mut keys = field.mapping()?;
        let column = keys.required("oid", |field| oid(field, Some(&base)));
        let is = keys.required("is", |field| field.list(plain));
        let not = keys.optional_or("not", Vec::new(), |field| field.list(plain));
        keys.finish();
        Some(Only { oid: column?, is: is?, not })
    });
    let part = keys.optional("part", Field::text);
    let state = keys.optional("state", |field| {
        let column = column(field, &base)?;
        Some(Column { is_optional: column.is_optional || is_optional, ..column })
    });
    let measures = keys.required("metrics", |field| {
        let entries = field.entries()?.into_iter();
        Some(entries.filter_map(|(name, field)| measure(name, &field, &base, is_optional)).collect())
    });
    keys.finish();
    Some(Group { name: name.to_owned(), is_table, part, labels, key, state, only, measures: measures? })
}

fn measure(name: &str, field: &Field, base: &Base, is_optional: bool) -> Option<Measure> {
    let well = name.bytes().all(|byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'_'));
    if !well || !name.starts_with(|first: char| first.is_ascii_lowercase()) {
        field.report(format!("`{name}` is not a valid metric name: use lower-case letters, digits and `_`"));
    }
    let mut keys = field.mapping()?;
    let column = inner(&mut keys, base);
    let scale = keys.optional_or("scale", 1.0, |field| {
        plain(field)?.parse().map_err(|_| field.report("not a number")).ok()
    });
    let none = keys.optional_or("none", Vec::new(), |field| {
        field.list(|one| plain(one)?.parse().map_err(|_| one.report("not a number")).ok())
    });
    let limits = keys.optional("limits", |field| {
        let mut keys = field.mapping()?;
        let found = [
            "lower_fatal",
            "lower_critical",
            "lower_caution",
            "upper_caution",
            "upper_critical",
            "upper_fatal",
        ]
        .map(|limit| keys.optional(limit, |field| oid(field, Some(base))));
        keys.finish();
        Some(found)
    });
    let unit = keys.optional_or("unit", String::new(), Field::text);
    let times = keys.optional("times", |field| oid(field, Some(base)));
    keys.finish();
    let column = column.map(|column| Column { is_optional: column.is_optional || is_optional, ..column })?;
    Some(Measure {
        name: name.to_owned(),
        unit,
        column,
        scale,
        times,
        none,
        limits: limits.unwrap_or_default(),
    })
}

/// Where the OIDs of a group go on from.
struct Base {
    oid: Oid,
    is_table: bool,
}

/// `3`, or `{oid: 3, enum_values: {1: ok}}`.
fn column(field: &Field, base: &Base) -> Option<Column> {
    if !matches!(field.value(), Value::Map(_)) {
        return Some(Column { oid: oid(field, Some(base))?, means: Vec::new(), is_optional: false });
    }
    let mut keys = field.mapping()?;
    let column = inner(&mut keys, base);
    keys.finish();
    column
}

fn inner(keys: &mut MappingReader, base: &Base) -> Option<Column> {
    let means = keys.optional_with_alias("enum_values", "means", |field| {
        let each = field.entries()?.into_iter();
        Some(each.filter_map(|(number, field)| Some((number.to_owned(), meaning(&plain(&field)?)))).collect())
    });
    let is_optional = keys.optional_or("optional", false, Field::boolean);
    let oid = keys.required("oid", |field| oid(field, Some(base)));
    Some(Column { oid: oid?, means: means.unwrap_or_default(), is_optional })
}

fn meaning(text: &str) -> Meaning {
    match text {
        "ok" => Meaning::Health(Health::Ok),
        "warning" => Meaning::Health(Health::Warning),
        "critical" => Meaning::Health(Health::Critical),
        other => other.parse().map_or_else(|_| Meaning::Word(other.to_owned()), Meaning::Number),
    }
}

/// A number or a word, as it is written.
fn plain(field: &Field) -> Option<String> {
    match field.value() {
        Value::Number(written) => Some(written.clone()),
        _ => field.text(),
    }
}

fn oid(field: &Field, base: Option<&Base>) -> Option<Oid> {
    let text = plain(field)?;
    let whole = text.starts_with("1.3.6.");
    let text = match base {
        Some(base) if !whole => format!("{}.{text}{}", base.oid, if base.is_table { "" } else { ".0" }),
        _ => text,
    };
    text.parse().map_err(|why: String| field.report(why)).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    const GOOD: &str = "version: 1
below: 1.3.6.1.4.1.9
groups:
  fan:
    table: 1.3.6.1.4.1.9.1
    labels: {name: 2}
    metrics:
      fan_speed_rpm: {oid: 3.10, unit: rpm, limits: {lower_critical: 4}}
  system:
    at: 1.3.6.1.4.1.9.2
    metrics:
      part_health: {oid: 1, enum_values: {1: ok, 2: absent, 3: 1}}
";

    #[test]
    fn columns_stand_below_their_table_and_single_values_end_in_zero() {
        let profile = read("x", GOOD).unwrap();
        let [fan, system] = &profile.groups[..] else { panic!("two groups") };
        assert_eq!(fan.measures[0].column.oid.to_string(), "1.3.6.1.4.1.9.1.3.10");
        assert_eq!(system.measures[0].column.oid.to_string(), "1.3.6.1.4.1.9.2.1.0");
        let means: Vec<_> =
            system.measures[0].column.means.iter().map(|(_, meaning)| meaning.clone()).collect();
        let wanted = [Meaning::Health(Health::Ok), Meaning::Word("absent".into()), Meaning::Number(1.0)];
        assert_eq!(means, wanted);
    }

    #[test]
    fn all_that_is_wrong_is_told_at_once() {
        let bad = GOOD
            .replace("unit: rpm", "units: rpm")
            .replace("at: 1", "table: x1")
            .replace("below: 1.", "below: y");
        let problems: Vec<_> = read("x", &bad).unwrap_err().iter().map(ToString::to_string).collect();
        assert_eq!(problems.len(), 3, "{problems:#?}");
    }
}
