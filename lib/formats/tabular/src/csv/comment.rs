//! Tells comment lines from rows whose first value starts with `#`, such as an order number or a colour.

use super::sample::Row;

/// Returns whether a line starts as only comments usually do: `# text`, `##` or `#` alone.
pub(crate) fn has_mark(line: &[u8], separator: u8) -> bool {
    matches!(line, [b'#'] | [b'#', b' ' | b'\t' | b'#', ..]) && line.get(1) != Some(&separator)
}

/// The kinds of lines with a leading `#` that are comments in a file, and those that were left out.
#[derive(Debug)]
pub(crate) struct Comments {
    /// Whether a line with the mark of [`has_mark`] is a comment: always, or only if it is not a valid row.
    marked: Rule,
    /// The same for other lines that start with `#`.
    unmarked: Rule,
    count: usize,
    first_line: usize,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Rule {
    Always,
    IfInvalid,
    IfRagged,
    Never,
}

impl Comments {
    /// Derives the rules from the rows below a header of `width` columns, and removes the rows that must not decide
    /// the types of the columns.
    pub(crate) fn take_from(rows: &mut Vec<Row>, width: usize, has_leading_comment: bool) -> Self {
        let has_hash_values =
            rows.iter().any(|row| row.starts_with_hash && !row.has_comment_mark && row.cells.len() == width);
        let are_all_marked = !rows.is_empty() && rows.iter().all(|row| row.has_comment_mark);
        let marked = match () {
            () if has_leading_comment => Rule::Always,
            () if are_all_marked => Rule::IfRagged,
            () => Rule::IfInvalid,
        };
        rows.retain(|row| !row.has_comment_mark || marked == Rule::IfRagged);
        Self {
            marked,
            unmarked: if has_hash_values { Rule::Never } else { Rule::IfRagged },
            count: 0,
            first_line: 0,
        }
    }

    /// Returns whether the record on `line`, which starts with `#`, is a comment, and counts it if so. It is ragged if
    /// it has another number of fields than the header.
    pub(crate) fn observe(&mut self, line: usize, has_mark: bool, is_valid: bool, is_ragged: bool) -> bool {
        let is_comment = match if has_mark { self.marked } else { self.unmarked } {
            Rule::Always => true,
            Rule::IfInvalid => !is_valid || is_ragged,
            Rule::IfRagged => !is_valid && is_ragged,
            Rule::Never => false,
        };
        if is_comment {
            self.first_line = if self.count == 0 { line } else { self.first_line };
            self.count += 1;
        }
        is_comment
    }

    /// Returns the note about the lines that were left out, if there are any.
    pub(crate) fn note(&self) -> Option<String> {
        let Self { count, first_line, .. } = self;
        match count {
            0 => None,
            1 => Some(format!("line {first_line} is left out: it is a comment")),
            _ => Some(format!("{count} comments are left out, the first on line {first_line}")),
        }
    }
}
