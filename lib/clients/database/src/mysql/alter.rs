//! Parses what an `ALTER TABLE` does to the names and the order of columns. Types are not parsed: they depend on
//! the server's version and defaults, so they come from the catalog or the table map.

use super::definition::is_same_name;
use super::statement::Token;

/// The effect of a statement on a table's columns.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Alteration {
    Columns(Vec<ColumnEdit>),
    /// Any column may have changed.
    Unknown,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum ColumnEdit {
    Add {
        name: String,
        placement: Option<Placement>,
        if_not_exists: bool,
    },
    Drop {
        name: String,
        if_exists: bool,
    },
    Change {
        old_name: String,
        name: String,
        placement: Option<Placement>,
        keeps_type: bool,
    },
    /// The primary key is added or dropped.
    PrimaryKey,
}

impl Alteration {
    pub(super) fn has_key_edit(&self) -> bool {
        matches!(self, Self::Columns(edits) if edits.contains(&ColumnEdit::PrimaryKey))
    }

    /// Whether it adds, drops or changes one of these columns, or any column if the list is empty.
    pub(super) fn edits_any(&self, columns: &[String]) -> bool {
        let Self::Columns(edits) = self else { return true };
        let is_listed =
            |name: &str| columns.is_empty() || columns.iter().any(|column| is_same_name(column, name));
        edits.iter().any(|edit| match edit {
            ColumnEdit::Add { name, .. } | ColumnEdit::Drop { name, .. } => is_listed(name),
            ColumnEdit::Change { old_name, name, .. } => is_listed(old_name) || is_listed(name),
            ColumnEdit::PrimaryKey => false,
        })
    }

    pub(super) fn may_change_key(&self) -> bool {
        *self == Self::Unknown || self.has_key_edit()
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Placement {
    First,
    After(String),
}

/// The reserved words after `ADD` or `DROP` that start something other than a column.
const OTHER_OBJECTS: [&str; 10] = [
    "INDEX",
    "KEY",
    "PRIMARY",
    "UNIQUE",
    "FULLTEXT",
    "SPATIAL",
    "FOREIGN",
    "CONSTRAINT",
    "CHECK",
    "PARTITION",
];

/// Parses the tokens after the table's name. Returns `None` if the columns and the primary key stay as they are.
pub(super) fn parse(tokens: &[Token]) -> Option<Alteration> {
    let mut tokens = Clause(tokens.trim_suffix(&[Token::Symbol(';')]));
    if tokens.eat(&["WAIT"]) {
        tokens.name();
    }

    tokens.eat(&["NOWAIT"]);
    let mut edits = Vec::new();
    for clause in split_list(tokens.0) {
        if Clause(clause).parse(&mut edits).is_none() {
            return Some(Alteration::Unknown);
        }
    }
    if tokens.0.iter().any(|token| token.is_keyword("PRIMARY")) {
        edits.push(ColumnEdit::PrimaryKey);
    }

    if edits.is_empty() { None } else { Some(Alteration::Columns(edits)) }
}

/// Splits at the commas outside parentheses.
fn split_list(tokens: &[Token]) -> impl Iterator<Item = &[Token]> {
    let mut depth = 0_i32;
    tokens.split(move |token| {
        match token {
            Token::Symbol('(') => depth += 1,
            Token::Symbol(')') => depth -= 1,
            _ => {}
        }
        depth == 0 && *token == Token::Symbol(',')
    })
}

struct Clause<'a>(&'a [Token]);

impl Clause<'_> {
    fn starts_with(&self, keywords: &[&str]) -> bool {
        self.0.len() >= keywords.len()
            && self.0.iter().zip(keywords).all(|(token, word)| token.is_keyword(word))
    }

    fn eat(&mut self, keywords: &[&str]) -> bool {
        let is_match = self.starts_with(keywords);
        if is_match {
            self.0 = &self.0[keywords.len()..];
        }
        is_match
    }

    /// Consumes a column name. Returns `None` if it is qualified, or was not written in UTF-8.
    fn name(&mut self) -> Option<String> {
        let (token, rest) = self.0.split_first()?;
        self.0 = rest;
        let is_qualified = rest.first() == Some(&Token::Symbol('.'));
        token
            .name()
            .filter(|name| !is_qualified && !name.contains(char::REPLACEMENT_CHARACTER))
            .map(str::to_owned)
    }

    fn is_other_object(&self) -> bool {
        let pairs = [["PERIOD", "FOR"], ["PERIOD", "IF"], ["VECTOR", "INDEX"], ["VECTOR", "KEY"]];
        OTHER_OBJECTS.iter().any(|word| self.starts_with(&[word]))
            || pairs.iter().any(|pair| self.starts_with(pair))
    }

    /// Returns the `FIRST` or `AFTER` that ends a column definition. Partition options follow without a comma.
    fn placement(&self) -> Option<Placement> {
        let is_partitioning =
            |[first, second]: &[Token; 2]| first.is_keyword("PARTITION") || second.is_keyword("PARTITIONING");
        match &self.0[..self.0.array_windows().position(is_partitioning).unwrap_or(self.0.len())] {
            [.., after, name] if after.is_keyword("AFTER") => Some(Placement::After(name.name()?.to_owned())),
            [.., first] if first.is_keyword("FIRST") => Some(Placement::First),
            _ => None,
        }
    }

    /// Appends the clause's edits. Returns `None` if its effect on the columns is not known.
    fn parse(mut self, edits: &mut Vec<ColumnEdit>) -> Option<()> {
        let changes_all = [["CONVERT", "TO"], ["ADD", "SYSTEM"], ["DROP", "SYSTEM"]];
        if changes_all.iter().any(|keywords| self.starts_with(keywords)) {
            return None;
        }

        if self.eat(&["ADD"]) {
            self.eat(&["COLUMN"]);
            let if_not_exists = self.eat(&["IF", "NOT", "EXISTS"]);
            let definitions = match self.0 {
                [Token::Symbol('('), list @ .., Token::Symbol(')')] => list,
                definition => definition,
            };
            for mut definition in split_list(definitions).map(Clause).filter(|item| !item.is_other_object()) {
                let name = definition.name()?;
                edits.push(ColumnEdit::Add { name, placement: definition.placement(), if_not_exists });
            }
        } else if self.eat(&["DROP"]) {
            if self.eat(&["COLUMN"]) || !self.is_other_object() {
                let if_exists = self.eat(&["IF", "EXISTS"]);
                edits.push(ColumnEdit::Drop { name: self.name()?, if_exists });
            }
        } else if self.eat(&["RENAME", "COLUMN"]) {
            self.eat(&["IF", "EXISTS"]);
            let old_name = self.name()?;
            self.eat(&["TO"]);
            edits.push(ColumnEdit::Change {
                old_name,
                name: self.name()?,
                placement: None,
                keeps_type: true,
            });
        } else if self.starts_with(&["CHANGE"]) || self.starts_with(&["MODIFY"]) {
            let has_new_name = self.eat(&["CHANGE"]);
            if !has_new_name {
                self.eat(&["MODIFY"]);
            }
            self.eat(&["COLUMN"]);
            self.eat(&["IF", "EXISTS"]);
            let old_name = self.name()?;
            let name = if has_new_name { self.name()? } else { old_name.clone() };
            edits.push(ColumnEdit::Change { old_name, name, placement: self.placement(), keeps_type: false });
        }

        Some(())
    }
}
