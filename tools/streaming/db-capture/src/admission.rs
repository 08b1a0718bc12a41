//! Decides whether a table may be published, and under which name.

use capture_stream::{Decision, Problem, Selection, copy_name};
use cli::Error;
use database::Warning;
use pipeline::clean::Rule;
use pipeline::{Capture, TableRules};
use streaming_records::SourceColumns;

/// With a hyphen and a hash of eight digits, a name of this length reaches PostgreSQL's limit of 63 bytes.
const MAX_PLAIN_NAME_BYTES: usize = 54;

/// Returns the topic for a table, beside those that others have `taken`.
pub(crate) fn topic_name<'a>(
    capture: &Capture,
    table: &str,
    mut taken: impl Iterator<Item = &'a String>,
) -> String {
    let wanted = format!("{}{table}", capture.prefix.as_deref().unwrap_or_default());
    let legal = wanted.replace(|c: char| !c.is_ascii_alphanumeric() && !"._-".contains(c), "_");
    // Kafka and lakes hide the names that start with these characters.
    let name: String = legal.trim_start_matches(['_', '.', '-']).chars().take(MAX_PLAIN_NAME_BYTES).collect();
    let copy = copy_name(&name);
    let is_reserved = copy.ends_with("_reject") || copy.starts_with("bareplane_");
    if name == wanted && !is_reserved && !taken.any(|other| copy_name(other) == copy) {
        return name;
    }
    format!("{}-{}", if name.is_empty() { "table" } else { &name }, &files::sha256_hex(table.as_bytes())[..8])
}

/// Fails if a table has no rules, and may be a copy of one with masks.
pub(crate) fn check_not_a_twin(
    selection: &Selection,
    table: &str,
    columns: &SourceColumns,
) -> cli::Result<()> {
    let has_column = |name: &str| columns.names().any(|own| own.eq_ignore_ascii_case(name));
    let is_twin = |(entry, rules): &(&String, &TableRules)| {
        let shared = rules.columns.iter().filter(|name| has_column(name)).count();
        let mut masked = rules
            .clean
            .iter()
            .filter(|rule| matches!(rule, Rule::Mask(_) | Rule::Hash(_)))
            .flat_map(Rule::fields);
        // An entry with a wrong table name may have a wrong column too.
        let is_missing = matches!(selection.tables.get(*entry), Some(Decision::Missing(_)));
        let has_all_columns = shared == rules.columns.len();
        let has_most_columns = shared * 2 > rules.columns.len();
        rules.has_masks() && has_all_columns
            || is_missing && has_most_columns && masked.any(|path| has_column(path.top_level_name()))
    };

    match selection.capture.rules.iter().find(is_twin) {
        Some((twin, _)) if !selection.has_rules(table) => Err(Error::invalid(
            "taking its snapshot",
            format!("it has the columns of {twin}, some of which are masked"),
        )
        .hint("give it an entry in `rules`, which may be empty, or exclude it from `tables`")),
        _ => Ok(()),
    }
}

/// Converts a warning of the database, without the advice that names options of db-extract.
pub(crate) fn note(Warning { message, hint }: Warning) -> Problem {
    let advice = hint
        .split_once(" --")
        .map_or(&*hint, |(start, _)| start.rsplit_once([',', ';']).map_or(start, |(first, _)| first));
    Problem { message, fix: Some(advice.to_owned()), transient_since_ms: None }
}

/// Describes the change of a table that could break the readers of its copies, if there is one.
pub(crate) fn find_breaking_change(before: &SourceColumns, after: &SourceColumns) -> Option<String> {
    let only_in = |one: &SourceColumns, other: &SourceColumns| {
        one.names().find(|name| other.type_of(name).is_none()).cloned()
    };
    let renamed = only_in(before, after)
        .zip(only_in(after, before))
        .map(|(old, new)| format!("the column {old} is gone, and {new} is new"));
    let retyped = before.columns.iter().find_map(|(name, old)| {
        let new = after.type_of(name)?;
        let [old_detail, new_detail] =
            [before, after].map(|table| table.logical_types.get(name).map(ToString::to_string));
        let gets_zone = old_detail.as_deref() == Some(r#""local-timestamp""#)
            && new == "timestamp"
            && new_detail.is_none();
        let is_breaking = !gets_zone && (!can_hold(new, old) || old_detail != new_detail);

        if is_breaking {
            Some(format!(
                "the column {name} was {}, and is {}",
                old_detail.as_ref().unwrap_or(old),
                new_detail.as_deref().unwrap_or(new)
            ))
        } else {
            None
        }
    });

    // A dropped column is followed, also if other columns take its place as the key.
    let has_dropped_key =
        !after.key.is_empty() && before.key.iter().any(|name| after.type_of(name).is_none());
    renamed.or(retyped).or_else(|| {
        if has_dropped_key { None } else { database::describe_key_change(Some(&before.key), &after.key) }
    })
}

/// Whether a type is of the same kind as an `old` one, and at least as wide.
fn can_hold(new: &str, old: &str) -> bool {
    // The digits before and after the point.
    let digits = |name: &str| {
        let (precision, scale) = name.strip_circumfix("decimal(", ')')?.split_once(',')?;
        let precision = precision.parse::<i32>().ok()?;
        let scale = scale.parse::<i32>().ok()?;
        Some((precision - scale, scale))
    };
    match (digits(new), digits(old)) {
        (Some(new), Some(old)) => new.0 >= old.0 && new.1 >= old.1,
        (None, Some(_)) => new == "decimal",
        _ => new == old || old == "int" && new.starts_with("decimal"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_added_dropped_and_widened_columns_are_compatible() {
        let table = |columns: &str, key: &str| {
            SourceColumns::parse(&format!(r#"{{"columns":{{"id":"int"{columns}}},"key":["{key}"]}}"#))
                .unwrap()
        };
        let before = table(r#","n":"decimal(8,2)""#, "id");
        for columns in ["", r#","n":"decimal(9,3)""#, r#","n":"decimal","m":"date""#] {
            assert_eq!(find_breaking_change(&before, &table(columns, "id")), None);
        }

        for (columns, key) in [
            (r#","m":"decimal(8,2)""#, "id"),
            (r#","n":"decimal(8,3)""#, "id"),
            (r#","n":"string""#, "id"),
            (r#","n":"decimal""#, "n"),
        ] {
            assert!(find_breaking_change(&before, &table(columns, key)).is_some(), "{columns}");
        }
    }

    #[test]
    fn no_two_tables_share_a_copy() {
        let mut topics = Vec::new();
        for table in ["a_b", "A_b", "a.b", "a b", "_a_b", "表", "图", &"x".repeat(63), &"x".repeat(64)] {
            topics.push(topic_name(&Capture::default(), table, topics.iter()));
        }
        assert_eq!(topics[0], "a_b");
        let copies: std::collections::BTreeSet<_> = topics.iter().map(|topic| copy_name(topic)).collect();
        assert!(
            copies.len() == topics.len()
                && copies.iter().all(|name| name.len() <= 63 && !name.starts_with('_'))
        );
    }
}
