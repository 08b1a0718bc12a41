//! Tells the migrations that leave existing rows alone from all others.

use crate::mysql::statement::{Token, tokenize};

/// The words with which an ALTER TABLE can give existing rows other values, move columns, change the key, or make
/// later changes bypass the log. A column that has such a name only causes a needless snapshot.
const RISKY_WORDS: &str = "AFTER AS AUTO_INCREMENT CHANGE CONVERT ENGINE FIRST IGNORE MODIFY PARTITION PRIMARY REFERENCES RENAME \
                           SERIAL TABLESPACE VERSIONING";

/// Whether a statement at most appends columns that are null, and changes indexes.
pub(super) fn keeps_rows(statement: &str) -> bool {
    let tokens = tokenize(statement);
    let is_at = |index: usize, words: &str| {
        tokens.get(index).is_some_and(|token: &Token| words.split(' ').any(|word| token.is_keyword(word)))
    };
    let is_risky = |index: usize| {
        is_at(index, RISKY_WORDS)
            || is_at(index, "DEFAULT") && !is_at(index + 1, "NULL")
            || is_at(index, "NOT") && is_at(index + 1, "NULL")
            // Without explicit_defaults_for_timestamp, such a column is NOT NULL.
            || is_at(index, "TIMESTAMP") && !is_at(index + 1, "NULL")
            || is_at(index, "DROP") && !is_at(index + 1, "INDEX KEY FOREIGN CONSTRAINT CHECK")
    };
    (is_at(0, "ALTER") || is_at(1, "INDEX") || is_at(2, "INDEX")) && !(0..tokens.len()).any(is_risky)
}

/// Whether a statement may make a table part of a MERGE table.
pub(super) fn merges(statement: &str, table: &str) -> bool {
    let tokens = tokenize(statement);
    let is_definition = tokens.iter().take(5).any(|token| token.is_keyword("TABLE"));
    is_definition && tokens.iter().any(|token| token.is_keyword("UNION")) && statement.contains(table)
}

/// Whether an ALTER TABLE that edits no column deletes rows, or makes later changes bypass the log.
pub(super) fn bypasses_log(statement: &str) -> bool {
    let tokens = tokenize(statement);
    let has = |words: &[&str]| {
        tokens
            .windows(words.len())
            .any(|part| part.iter().zip(words).all(|(token, word)| token.is_keyword(word)))
    };
    let has_action = has(&["CASCADE"]) || has(&["SET", "NULL"]) || has(&["SET", "DEFAULT"]);
    has(&["IGNORE", "TABLE"]) || has(&["REFERENCES"]) && has_action || has(&["ENGINE"]) && !has(&["InnoDB"])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_null_columns_and_indexes_keep_the_rows() {
        for action in [
            "ADD c int",
            "ADD IF NOT EXISTS `first` text DEFAULT NULL",
            "DROP INDEX i, ADD KEY (a)",
            "ADD c timestamp NULL",
        ] {
            assert!(keeps_rows(&format!("ALTER TABLE t {action}")), "{action}");
        }

        for action in [
            "ADD c int default 5",
            "ADD c int NOT NULL",
            "ADD c int AS (a)",
            "DROP c, ADD c int",
            "MODIFY c int",
            "ADD c timestamp",
        ] {
            assert!(!keeps_rows(&format!("ALTER TABLE t {action}")), "{action}");
        }

        assert!(!keeps_rows("CREATE OR REPLACE TABLE t (a int)"));
    }
}
