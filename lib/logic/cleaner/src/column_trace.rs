//! Follows the columns of a table through its cleaning rules: which are published, and which rules match none.

use fault::Error;
use ndjson::is_similar_name;
use pipeline::TableRules;
use pipeline::clean::{FieldPath, Rule};
use streaming_records::SourceColumns;

use crate::warning::Warning;

/// The shortest name that is not part of a longer one by chance.
const MIN_PART_CHARS: usize = 4;
const CONTEXT: &str = "applying its rules";

/// A column after the rules.
#[derive(Clone, Debug)]
struct Column<'a> {
    name: &'a str,
    /// The table's column that it comes from.
    origin: Option<&'a str>,
    /// What hides it or a field in it, in the words of the summary.
    treatment: Option<&'static str>,
}

/// The effect of cleaning rules on the columns of a table. A jq expression is taken to keep them.
#[derive(Debug)]
pub struct ColumnTrace<'a> {
    table: &'a SourceColumns,
    columns: Vec<Column<'a>>,
    /// The fields of rules that are no column, with their column names.
    unmatched: Vec<(&'a Rule, &'a FieldPath, &'a str)>,
    has_jq: bool,
}

impl<'a> ColumnTrace<'a> {
    /// Follows the columns of `table`.
    pub fn new(rules: &'a [Rule], table: &'a SourceColumns) -> Self {
        let columns =
            table.names().map(|name| Column { name, origin: Some(name), treatment: None }).collect();
        let mut trace = Self { table, columns, unmatched: Vec::new(), has_jq: false };
        for rule in rules {
            trace.apply(rule);
        }
        trace
    }

    /// Returns a warning for each field of the rules that is no column. `former` has the columns of the last snapshot.
    ///
    /// # Errors
    /// Fails if such a rule was to hide something that would now be published, or if a column of the key is masked.
    pub fn check(
        rules: &TableRules,
        table: &SourceColumns,
        former: &SourceColumns,
    ) -> fault::Result<Vec<Warning>> {
        let trace = ColumnTrace::new(&rules.clean, table);
        let is_key = |column: &&Column| {
            table.key.iter().any(|name| name == column.name && column.origin == Some(name))
        };
        if let Some(column) =
            trace.columns.iter().filter(is_key).find(|column| column.treatment == Some("masked"))
        {
            let message = format!("after `mask`, {} no longer identifies a row", column.name);
            return Err(
                Error::invalid(CONTEXT, message).hint("keep the columns of the key, or use `hash` for them")
            );
        }

        let mut warnings = Vec::new();
        for (rule, path, name) in &trace.unmatched {
            let is_meant = |column: &&str| {
                let is_renamed = former.type_of(name).is_some() && former.type_of(column).is_none();
                let is_related = is_part(name, column) && !column.ends_with("id");
                // A field that is written as a JSON Pointer may be rare, so only a similar name casts doubt on it.
                is_similar_name(name, column) || !path.is_rare() && (is_related || is_renamed)
            };

            let plain_columns = trace.columns.iter().filter(|column| column.treatment.is_none());
            let meant = plain_columns.map(|column| column.name).find(is_meant);
            let question = meant.map_or_default(|column| format!("did you mean {column}? "));
            let message =
                format!("`{}` names {name}, which is none of the columns that are read", rule.name());
            let hint = format!("{question}correct or remove that name");

            let is_hiding = matches!(
                rule,
                Rule::Drop(_) | Rule::Mask(_) | Rule::Hash(_) | Rule::Discard(_) | Rule::Purge(_)
            );
            let may_expose = is_hiding && (meant.is_some() || !path.is_rare());
            if may_expose {
                return Err(Error::invalid(CONTEXT, message).hint(hint));
            }

            warnings.push(Warning::with_hint(message, hint));
        }

        Ok(warnings)
    }

    /// Lists the columns by what happens to them. `all` also has those that are not read.
    pub fn summary(&self, all: &SourceColumns) -> String {
        let treatments = [None, Some("masked"), Some("hashed"), Some("partly hidden")];
        let published = treatments.map(|treatment| {
            let columns = self.columns.iter().filter(|column| column.treatment == treatment);
            (treatment.unwrap_or("published"), columns.map(|column| column.name).collect::<Vec<_>>())
        });
        let left_out =
            all.names().map(String::as_str).filter(|name| self.derived_from(name).next().is_none());
        let groups = published
            .into_iter()
            .chain([("left out", left_out.collect())])
            .filter(|(_, names)| !names.is_empty());

        let jq = if self.has_jq { Some("what `jq` changes is not shown".to_owned()) } else { None };
        groups
            .map(|(label, names)| format!("{label}: {}", names.join(", ")))
            .chain(jq)
            .collect::<Vec<_>>()
            .join("; ")
    }

    /// Returns the table's columns that may be published with all their content.
    pub fn public_columns(&self) -> Vec<&'a str> {
        let is_public = |name: &&String| self.derived_from(name).any(|column| column.treatment.is_none());
        self.table.names().filter(is_public).map(String::as_str).collect()
    }

    /// Returns the table's columns of which no rule hides anything. Since jq may hide any, it leaves only the key.
    pub(crate) fn safe_columns(&self) -> Vec<&'a str> {
        let mut columns = self.public_columns();
        columns.retain(|name| !self.has_jq || self.table.key.iter().any(|key| key == name));
        columns
    }

    fn derived_from(&self, name: &str) -> impl Iterator<Item = &Column<'a>> {
        self.columns.iter().filter(move |column| column.origin == Some(name))
    }

    fn find(&self, name: &str) -> Option<&Column<'a>> {
        self.columns.iter().find(|column| column.name == name)
    }

    /// Returns the column that a path is or leads into, and whether it is the whole column. `None` for a field of the
    /// change record itself.
    fn column_of(&self, path: &'a FieldPath) -> Option<(&'a str, bool)> {
        let name = path.top_level_name();
        let nested = path.nested_names();
        if self.find(name).is_some() {
            return Some((name, nested.is_empty()));
        }
        match name {
            "after" => Some((nested.first()?, nested.len() == 1)),
            "record" | "op" | "before" | "unchanged" | "json_nulls" | "src" => None,
            _ => Some((name, nested.is_empty())),
        }
    }

    fn set(&mut self, path: &'a FieldPath, source: Option<Column<'a>>) {
        let Some((name, is_whole)) = self.column_of(path) else { return };
        if is_whole {
            self.columns.retain(|column| column.name != name);
        }
        let column = source.unwrap_or(Column { name, origin: None, treatment: None });
        if self.find(name).is_none() {
            self.columns.push(Column { name, ..column });
        }
    }

    fn apply(&mut self, rule: &'a Rule) {
        let fields: Vec<_> =
            rule.fields().into_iter().filter_map(|path| Some((path, self.column_of(path)?))).collect();
        for (path, (name, _)) in &fields {
            if !self.has_jq && self.find(name).is_none() {
                self.unmatched.push((rule, path, name));
            }
        }

        // Whether the rule names all of a column, or only fields in it.
        let reach = |column: &Column| {
            fields
                .iter()
                .filter(|(_, (name, _))| *name == column.name)
                .map(|(_, (_, is_whole))| *is_whole)
                .max()
        };
        let mut mark = |whole: Option<&'static str>| {
            for column in &mut self.columns {
                let treatment =
                    reach(column).and_then(|is_whole| if is_whole { whole } else { Some("partly hidden") });
                column.treatment = treatment.or(column.treatment);
            }
        };

        match rule {
            Rule::Mask(_) => mark(Some("masked")),
            Rule::Hash(_) => mark(Some("hashed")),
            Rule::Drop(_) => {
                mark(None);
                self.columns.retain(|column| reach(column) != Some(true));
            }
            Rule::Keep(paths) if !paths.iter().any(|path| path.to_string() == "after") => {
                mark(None);
                self.columns.retain(|column| reach(column).is_some());
            }
            Rule::Rename(pairs) | Rule::Copy(pairs) => {
                let is_copy = matches!(rule, Rule::Copy(_));
                let pairs =
                    pairs.iter().map(|(left, right)| if is_copy { (right, left) } else { (left, right) });
                let moved = |(from, to)| {
                    let (name, is_whole) = self.column_of(from)?;
                    let column = self.find(name)?;
                    Some((to, Column { origin: if is_whole { column.origin } else { None }, ..*column }))
                };

                let moved: Vec<_> = pairs.filter_map(moved).collect();
                self.columns.retain(|column| is_copy || reach(column) != Some(true));
                for (to, column) in moved {
                    self.set(to, Some(column));
                }
            }
            Rule::Format(templates) => templates.keys().for_each(|path| self.set(path, None)),
            Rule::Default(values) => {
                for path in values.keys() {
                    if self.column_of(path).is_some_and(|(name, _)| self.find(name).is_none()) {
                        self.set(path, None);
                    }
                }
            }
            Rule::Jq(_) => self.has_jq = true,
            _ => {}
        }
    }
}

/// Whether one column name is a part of the other, such as `email` of `email_address`.
fn is_part(left: &str, right: &str) -> bool {
    let [left, right] = [left, right].map(|name| name.to_lowercase().replace(['_', '-', ' '], ""));
    left.len().min(right.len()) >= MIN_PART_CHARS && (left.contains(&right) || right.contains(&left))
}
