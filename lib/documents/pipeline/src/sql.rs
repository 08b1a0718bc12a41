//! Reads what the document needs of a query's SQL: its words, and the tables that it names.

use std::collections::BTreeSet;
use std::sync::LazyLock;

use regex::Regex;

use crate::query::regex;

static TOKEN: LazyLock<Regex> = LazyLock::new(|| {
    regex(r#"(?s)--[^\n]*|/\*.*?\*/|('(?:[^'\\]|\\.)*'|"(?:[^"\\]|\\.)*"|`[^`]*`|\w+|[^\s;])"#)
});

/// The words that end a list of tables.
const CLAUSES: [&str; 16] = [
    "where",
    "group",
    "having",
    "window",
    "qualify",
    "order",
    "sort",
    "cluster",
    "distribute",
    "limit",
    "union",
    "intersect",
    "except",
    "minus",
    "view",
    "values",
];

/// Returns the words, literals and signs, without comments.
pub(crate) fn tokens(sql: &str) -> Vec<&str> {
    TOKEN.captures_iter(sql).filter_map(|token| Some(token.get(1)?.as_str())).collect()
}

/// The state of the reader inside one pair of parentheses.
#[derive(Clone, Copy, Default)]
struct Level {
    /// Whether `FROM` starts a list of tables here, unlike in `extract(year FROM day)`.
    is_query: bool,
    is_in_list: bool,
}

/// Returns the names after `FROM` and `JOIN`, without those that `WITH` defines.
pub(crate) fn table_names(sql: &str) -> BTreeSet<String> {
    let tokens = tokens(sql);
    let words: Vec<_> = tokens.iter().map(|token| token.to_ascii_lowercase()).collect();
    let mut names = BTreeSet::new();
    let mut outer_levels = Vec::new();
    let mut level = Level::default();
    let mut expects_table = false;

    for (index, word) in words.iter().enumerate() {
        let is_table_place = std::mem::take(&mut expects_table);
        match word.as_str() {
            "(" => {
                outer_levels.push(level);
                level = Level { is_query: false, is_in_list: is_table_place };
                expects_table = is_table_place;
            }
            ")" => level = outer_levels.pop().unwrap_or_default(),
            "select" | "with" => level = Level { is_query: true, is_in_list: false },
            "from" if level.is_query && words[index - 1] != "distinct" => {
                level.is_in_list = true;
                expects_table = true;
            }
            "join" | "," => expects_table = level.is_in_list,
            "lateral" => expects_table = is_table_place,
            clause if CLAUSES.contains(&clause) => level.is_in_list = false,
            _ => {
                let is_function = words.get(index + 1).is_some_and(|next| next == "(");
                if is_table_place && !is_function {
                    names.insert(tokens[index].trim_matches('`').to_owned());
                }
            }
        }
    }

    let defined = defined_names(&words);
    names.retain(|name| !defined.contains(&*name.to_ascii_lowercase()));
    names
}

/// Returns each name before `AS (`, or before `(COLUMN, …) AS (`.
fn defined_names(words: &[String]) -> BTreeSet<&str> {
    let mut names = BTreeSet::new();
    for index in 1..words.len() {
        if words[index] != "as" || words.get(index + 1).is_none_or(|next| next != "(") {
            continue;
        }

        let mut before = &words[..index];
        if words[index - 1] == ")" {
            before = &before[..before.iter().rposition(|word| word == "(").unwrap_or_default()];
        }
        names.extend(before.last().map(|name| name.trim_matches('`')));
    }

    names
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn finds_the_tables_of_a_statement() {
        let cases = [
            (
                "SELECT a, b FROM orders o, `Items` AS i JOIN shops ON f(a, b) WHERE x IN (1, y) ORDER BY a, b",
                "Items orders shops",
            ),
            ("SELECT extract(year FROM day), a IS DISTINCT FROM b, 'from x' FROM t -- join y", "t"),
            ("WITH a AS (SELECT * FROM t), B(x, y) AS (SELECT 1, 2 FROM u) SELECT * FROM a, b", "t u"),
            (
                "SELECT (SELECT max(n) FROM t), k FROM (SELECT k, n FROM u GROUP BY k, n) s, (v JOIN w USING (i, j))",
                "t u v w",
            ),
            (
                "SELECT k FROM t LATERAL VIEW explode(m) e AS k, v UNION SELECT id FROM range(3), VALUES (1), (2)",
                "t",
            ),
            ("FROM ) , (", ""),
        ];
        for (sql, expected) in cases {
            assert_eq!(Vec::from_iter(table_names(sql)).join(" "), expected, "{sql}");
        }
    }
}
