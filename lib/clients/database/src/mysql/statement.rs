//! Classifies the SQL statements in the binlog, which the server logs verbatim, by their effect on one table.

use super::alter::{self, Alteration};

/// The effect of a statement on the transaction or on the target table.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Statement {
    Begin,
    Commit,
    /// Rolls the transaction back. The server logs such a transaction only if part of it cannot be undone.
    Rollback,
    Savepoint(String),
    /// Rolls back to the named savepoint.
    RollbackTo(String),
    /// Removes all rows of the table.
    Truncate,
    /// Drops the table, or gives it another name.
    Drop,
    /// Changes the columns of the table.
    Alter(Alteration),
    /// Removes all rows of the named partitions.
    TruncatePartitions(Vec<String>),
    /// Replaces the table, or some of its rows, with those of another table.
    ReplaceTable,
    /// Modifies rows of the table, and the binlog does not record which ones.
    ModifyRows,
    Other,
}

/// The table being captured, and the default database of the statement.
#[derive(Clone, Copy, Debug)]
pub(crate) struct TargetTable<'a> {
    pub(crate) schema: &'a str,
    pub(crate) table: &'a str,
    pub(crate) default_schema: &'a str,
    /// Whether the server converts names of tables and databases to lower case.
    pub(crate) ignores_case: bool,
}

impl TargetTable<'_> {
    /// Whether the statement is an ALTER TABLE or a DROP INDEX of this table.
    pub(super) fn is_altered_by(self, text: &str) -> bool {
        let tokens = tokenize(text);
        let keyword = match &tokens[..] {
            [first, ..] if first.is_keyword("ALTER") => "TABLE",
            [first, second, ..] if first.is_keyword("DROP") && second.is_keyword("INDEX") => "ON",
            _ => return false,
        };
        let start =
            tokens.iter().position(|token| token.is_keyword(keyword)).map_or(tokens.len(), |index| index + 1);
        let mut parser = Parser { tokens: &tokens[start..], target: self };
        parser.eat(&["IF", "EXISTS"]);
        parser.eat_table_name()
    }

    fn is_same_name(&self, name: Option<&str>, expected: &str) -> bool {
        name.is_some_and(|name| name == expected || self.ignores_case && name.to_lowercase() == expected)
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Token {
    /// A keyword or an unquoted identifier.
    Word(String),
    Quoted(String),
    Symbol(char),
}

impl Token {
    pub(super) fn is_keyword(&self, keyword: &str) -> bool {
        matches!(self, Self::Word(text) if text.eq_ignore_ascii_case(keyword))
    }

    pub(super) fn name(&self) -> Option<&str> {
        match self {
            Self::Word(name) | Self::Quoted(name) => Some(name),
            Self::Symbol(_) => None,
        }
    }
}

impl Statement {
    pub(crate) fn classify(text: &str, target: TargetTable) -> Self {
        let tokens = tokenize(text);
        let mut parser = Parser { tokens: &tokens, target };
        // SET STATEMENT max_statement_time=1 FOR TRUNCATE t
        if parser.eat(&["SET", "STATEMENT"]) {
            while !parser.tokens.is_empty() && !parser.eat(&["FOR"]) {
                parser.skip();
            }
        }
        parser.parse_statement()
    }

    /// Returns the effect on the table's columns, if there is one.
    pub(crate) fn alteration(&self) -> Option<Alteration> {
        match self {
            Self::Alter(alteration) => Some(alteration.clone()),
            Self::Drop | Self::ReplaceTable => Some(Alteration::Unknown),
            _ => None,
        }
    }
}

struct Parser<'a> {
    tokens: &'a [Token],
    target: TargetTable<'a>,
}

impl Parser<'_> {
    fn skip(&mut self) {
        self.tokens = self.tokens.get(1..).unwrap_or_default();
    }

    /// Consumes the sequence `keywords` if it comes next, and returns whether it did.
    fn eat(&mut self, keywords: &[&str]) -> bool {
        let next_tokens = self.tokens.get(..keywords.len());
        let is_match = next_tokens.is_some_and(|next_tokens| {
            next_tokens.iter().zip(keywords).all(|(token, keyword)| token.is_keyword(keyword))
        });
        if is_match {
            self.tokens = &self.tokens[keywords.len()..];
        }
        is_match
    }

    /// Consumes one of `keywords` if it comes next, and returns whether it did.
    fn eat_any(&mut self, keywords: &[&str]) -> bool {
        keywords.iter().any(|keyword| self.eat(&[keyword]))
    }

    fn take_name(&mut self) -> String {
        let name = self.tokens.first().and_then(Token::name).unwrap_or_default().to_owned();
        self.skip();
        name
    }

    /// Consumes a table name and returns whether it names the target table.
    fn eat_table_name(&mut self) -> bool {
        let mut schema = self.target.default_schema.to_owned();
        let mut table = self.take_name();
        if self.tokens.first() == Some(&Token::Symbol('.')) {
            self.skip();
            schema = std::mem::replace(&mut table, self.take_name());
        }
        self.target.is_same_name(Some(&schema), self.target.schema)
            && self.target.is_same_name(Some(&table), self.target.table)
    }

    /// Returns whether any remaining token names the target table.
    fn mentions_target(&self) -> bool {
        let target @ TargetTable { schema, table, default_schema, .. } = self.target;
        let is_in_schema = |index: usize| match index.checked_sub(1).map(|before| &self.tokens[before]) {
            Some(Token::Symbol('.')) => {
                index > 1 && target.is_same_name(self.tokens[index - 2].name(), schema)
            }
            _ => default_schema == schema,
        };
        self.tokens
            .iter()
            .enumerate()
            .any(|(index, token)| target.is_same_name(token.name(), table) && is_in_schema(index))
    }

    fn parse_statement(&mut self) -> Statement {
        if self.eat_any(&["BEGIN"]) || self.eat(&["START", "TRANSACTION"]) || self.eat(&["XA", "START"]) {
            return Statement::Begin;
        }
        if self.eat_any(&["COMMIT"]) {
            return Statement::Commit;
        }
        if self.eat_any(&["SAVEPOINT"]) {
            return Statement::Savepoint(self.take_name());
        }

        if self.eat_any(&["ROLLBACK"]) {
            self.eat_any(&["WORK"]);
            if !self.eat_any(&["TO"]) {
                return Statement::Rollback;
            }
            self.eat_any(&["SAVEPOINT"]);
            return Statement::RollbackTo(self.take_name());
        }

        if self.eat_any(&["TRUNCATE"]) {
            self.eat_any(&["TABLE"]);
            self.eat(&["IF", "EXISTS"]);
            return if self.eat_table_name() { Statement::Truncate } else { Statement::Other };
        }
        if self.eat(&["CREATE", "OR", "REPLACE"]) || self.eat_any(&["DROP"]) {
            return self.parse_drop();
        }

        if self.eat_any(&["RENAME"]) && self.eat_any(&["TABLE", "TABLES"]) {
            return self.parse_rename();
        }
        if self.eat_any(&["ALTER"]) {
            self.eat_any(&["ONLINE"]);
            self.eat_any(&["IGNORE"]);
            return if self.eat_any(&["TABLE"]) { self.parse_alter() } else { Statement::Other };
        }

        if self.eat_any(&["INSERT", "UPDATE", "DELETE", "REPLACE", "LOAD", "WITH"]) {
            // The server logs an unconditional DELETE for a MEMORY table that a restart emptied.
            let saved_tokens = self.tokens;
            if self.eat_any(&["FROM"])
                && self.eat_table_name()
                && self.tokens.iter().all(|t| *t == Token::Symbol(';'))
            {
                return Statement::Truncate;
            }
            self.tokens = saved_tokens;
            return if self.mentions_target() { Statement::ModifyRows } else { Statement::Other };
        }

        Statement::Other
    }

    /// Parses the rest of `DROP …`, or of `CREATE OR REPLACE …`, which drops first.
    fn parse_drop(&mut self) -> Statement {
        let mut is_target = false;
        if self.eat_any(&["DATABASE", "SCHEMA"]) {
            self.eat(&["IF", "EXISTS"]);
            let name = self.take_name();
            is_target = self.target.is_same_name(Some(&name), self.target.schema);
        } else if self.eat_any(&["TABLE", "TABLES"]) {
            self.eat(&["IF", "EXISTS"]);
            is_target = self.eat_table_name();
            while self.tokens.first() == Some(&Token::Symbol(',')) {
                self.skip();
                is_target |= self.eat_table_name();
            }
        }

        if is_target { Statement::Drop } else { Statement::Other }
    }

    fn parse_rename(&mut self) -> Statement {
        self.eat(&["IF", "EXISTS"]);
        let mut is_old_name = false;
        let mut is_new_name = false;
        loop {
            is_old_name |= self.eat_table_name();
            while !self.tokens.is_empty() && !self.eat_any(&["TO"]) {
                self.skip();
            }
            is_new_name |= self.eat_table_name();
            while !self.tokens.is_empty() && self.tokens[0] != Token::Symbol(',') {
                self.skip();
            }
            if self.tokens.is_empty() {
                break;
            }
            self.skip();
        }

        match (is_old_name, is_new_name) {
            (_, true) => Statement::ReplaceTable,
            (true, false) => Statement::Drop,
            (false, false) => Statement::Other,
        }
    }

    fn parse_alter(&mut self) -> Statement {
        self.eat(&["IF", "EXISTS"]);
        let is_target = self.eat_table_name();
        let clauses = self.tokens;
        while !self.tokens.is_empty() {
            let removes_partition = self.eat(&["DROP", "PARTITION"]) || self.eat(&["TRUNCATE", "PARTITION"]);
            if removes_partition || self.eat(&["CONVERT", "PARTITION"]) {
                self.eat(&["IF", "EXISTS"]);
                let mut partitions = vec![self.take_name()];
                while self.tokens.first() == Some(&Token::Symbol(',')) {
                    self.skip();
                    partitions.push(self.take_name());
                }

                let is_all = partitions[0].eq_ignore_ascii_case("ALL");
                return match () {
                    () if is_target && is_all => Statement::Truncate,
                    () if is_target => Statement::TruncatePartitions(partitions),
                    () if self.mentions_target() => Statement::ReplaceTable,
                    () => Statement::Other,
                };
            }

            let exchanges_rows = self.eat(&["EXCHANGE", "PARTITION"]) || self.eat(&["CONVERT", "TABLE"]);
            let swaps_tablespace = ["IMPORT", "DISCARD"]
                .iter()
                .any(|keyword| self.eat(&[keyword, "TABLESPACE"]) || self.eat(&[keyword, "PARTITION"]));
            if is_target && (exchanges_rows || swaps_tablespace) || exchanges_rows && self.mentions_target() {
                return Statement::ReplaceTable;
            }

            if self.eat_any(&["RENAME"]) && !self.eat_any(&["COLUMN", "INDEX", "KEY"]) {
                self.eat_any(&["TO", "AS"]);
                match (is_target, self.eat_table_name()) {
                    (false, true) => return Statement::ReplaceTable,
                    (true, false) => return Statement::Drop,
                    _ => {}
                }
            }
            self.skip();
        }

        alter::parse(clauses).filter(|_| is_target).map_or(Statement::Other, Statement::Alter)
    }
}

/// Splits a statement into tokens, dropping comments and string literals. The server executes the contents of
/// `/*! … */`, so those are kept.
pub(super) fn tokenize(text: &str) -> Vec<Token> {
    let mut tokens = Vec::new();
    let mut remaining_sql = text;
    while let Some(first) = remaining_sql.chars().next() {
        let skip_past =
            |end: &str| remaining_sql.find(end).map_or("", |index| &remaining_sql[index + end.len()..]);
        let is_word = |c: char| c.is_alphanumeric() || matches!(c, '_' | '$') || !c.is_ascii();

        remaining_sql = if let Some(inner) =
            ["/*!", "/*M!"].iter().find_map(|opener| remaining_sql.strip_prefix(opener))
        {
            inner.trim_start_matches(|c: char| c.is_ascii_digit())
        } else if let Some(after) = remaining_sql.strip_prefix("*/") {
            after
        } else if remaining_sql.starts_with("/*") {
            skip_past("*/")
        } else if first == '#'
            || remaining_sql.starts_with("--") && !remaining_sql[2..].starts_with(|c: char| c > ' ')
        {
            skip_past("\n")
        } else if matches!(first, '`' | '"' | '\'') {
            let (inner, after) = split_quoted(&remaining_sql[1..], first);
            if first != '\'' {
                tokens.push(Token::Quoted(inner));
            }
            after
        } else if is_word(first) {
            let end = remaining_sql.find(|c| !is_word(c)).unwrap_or(remaining_sql.len());
            tokens.push(Token::Word(remaining_sql[..end].to_owned()));
            &remaining_sql[end..]
        } else {
            if !first.is_whitespace() {
                tokens.push(Token::Symbol(first));
            }
            &remaining_sql[first.len_utf8()..]
        };
    }

    tokens
}

/// Splits `text` at the closing `quote` into the unescaped contents and the remainder.
fn split_quoted(text: &str, quote: char) -> (String, &str) {
    let mut contents = String::new();
    let mut chars = text.char_indices().peekable();
    while let Some((index, c)) = chars.next() {
        if c == '\\' && quote != '`' {
            contents.extend(chars.next().map(|(_, c)| c));
        } else if c != quote || chars.next_if(|(_, next)| *next == quote).is_some() {
            contents.push(c);
        } else {
            return (contents, &text[index + 1..]);
        }
    }

    (contents, "")
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn classify(text: &str, default_schema: &str) -> Statement {
        Statement::classify(
            text,
            TargetTable { schema: "shop", table: "t", default_schema, ignores_case: false },
        )
    }

    #[test]
    fn classifies_statements() {
        use Statement::{Begin, Commit, Drop, ModifyRows, Other, ReplaceTable, Rollback, Truncate};

        let partitions =
            |names: &[&str]| Statement::TruncatePartitions(names.iter().map(|n| (*n).to_owned()).collect());
        for (text, expected) in [
            ("BEGIN", Begin),
            ("COMMIT", Commit),
            ("ROLLBACK", Rollback),
            ("ROLLBACK TO `a`", Statement::RollbackTo("a".into())),
            ("SAVEPOINT `a b`", Statement::Savepoint("a b".into())),
            ("XA START X'61',X'',1", Begin),
            ("XA END X'61',X'',1", Other),
            ("XA ROLLBACK X'61',X'',1", Other),
            ("TRUNCATE TABLE `shop`.`t`", Truncate),
            ("truncate t;", Truncate),
            ("/* nightly */ TRUNCATE t", Truncate),
            ("-- nightly\n# job 7\nTRUNCATE /* the */ TABLE t", Truncate),
            ("/*!40000 TRUNCATE t */", Truncate),
            ("SET STATEMENT max_statement_time=10 FOR TRUNCATE t", Truncate),
            ("TRUNCATE u", Other),
            ("/* TRUNCATE t */ TRUNCATE u", Other),
            ("TRUNCATE bookshop.t", Other),
            ("TRUNCATE stock.t", Other),
            ("DROP TABLE IF EXISTS `u`,`t` /* generated by server */", Drop),
            ("DROP TEMPORARY TABLE IF EXISTS `t`", Other),
            ("DROP /*!40005 TEMPORARY */ TABLE IF EXISTS `t`", Other),
            ("DROP DATABASE shop", Drop),
            ("DROP VIEW t", Other),
            ("CREATE TABLE t(id int)", Other),
            ("CREATE OR REPLACE TABLE `t` (id int)", Drop),
            ("RENAME TABLE t TO old, new TO t", ReplaceTable),
            ("RENAME TABLE t TO old", Drop),
            ("RENAME TABLE u TO v", Other),
            ("ALTER TABLE new RENAME TO t", ReplaceTable),
            ("ALTER TABLE t CONVERT TO CHARSET latin1", Statement::Alter(Alteration::Unknown)),
            ("ALTER TABLE u ADD COLUMN t int", Other),
            ("ALTER TABLE t DROP PARTITION p1, p2", partitions(&["p1", "p2"])),
            ("ALTER TABLE t TRUNCATE PARTITION ALL", Truncate),
            ("ALTER TABLE u DROP PARTITION p1", Other),
            ("ALTER TABLE u EXCHANGE PARTITION p1 WITH TABLE t", ReplaceTable),
            ("ALTER TABLE t IMPORT TABLESPACE", ReplaceTable),
            ("DELETE FROM `shop`.`t`", Truncate),
            ("DELETE FROM t WHERE id = 1", ModifyRows),
            ("insert into t(id) values(1)", ModifyRows),
            ("/* x */ UPDATE u JOIN t USING (id) SET u.a = 1", ModifyRows),
            ("INSERT INTO u VALUES('t')", Other),
            ("", Other),
        ] {
            assert_eq!(classify(text, "shop"), expected, "{text}");
        }

        assert_eq!(classify("TRUNCATE shop.t", "stock"), Truncate);
        assert_eq!(classify("TRUNCATE t", "stock"), Other);
        assert_eq!(classify("DELETE FROM t WHERE id = 1", "stock"), Other);
        let target = TargetTable { schema: "shop", table: "t", default_schema: "", ignores_case: true };
        assert_eq!(Statement::classify("TRUNCATE Shop.T", target), Truncate);
    }

    proptest! {
        #[test]
        fn arbitrary_text_does_not_panic(text in "[ -~ä\n]{0,60}") {
            let _ = classify(&text, "shop");
            let _ = classify(&format!("ALTER TABLE t {text}"), "shop");
        }
    }
}
