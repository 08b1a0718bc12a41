//! Recognizes comment lines. A line that has a separator, or a table with one column, may have a value that starts with `#`.

/// Returns whether a line starts as only comments usually do: `# text`, `##` or `#` alone.
pub(crate) fn has_mark(line: &[u8], separator: u8) -> bool {
    matches!(line, [b'#'] | [b'#', b' ' | b'\t' | b'#', ..]) && line.get(1) != Some(&separator)
}

/// The comments that were left out.
#[derive(Debug, Default)]
pub(crate) struct Comments {
    count: usize,
    first_line: usize,
}

impl Comments {
    pub(crate) fn add(&mut self, line: usize) {
        if self.count == 0 {
            self.first_line = line;
        }
        self.count += 1;
    }

    /// Returns the note about the lines that were left out, if there are any.
    pub(crate) fn note(&self) -> Option<String> {
        let Self { count, first_line } = self;
        match count {
            0 => None,
            1 => Some(format!("line {first_line} is left out: it is a comment")),
            _ => Some(format!("{count} comments are left out, the first on line {first_line}")),
        }
    }
}
