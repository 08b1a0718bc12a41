//! A parsed stream of documents, with access to its lines and comments.

use std::ops::Range;

use crate::syntax::{Document, Tree, line_at};

use crate::edit::Error;

/// The maximum size of a stream: 16 MiB. The manifests of a whole release take less than 1 MiB.
pub const MAX_BYTES: usize = 16 << 20;

/// A parsed stream of YAML documents, with the byte range of every value.
#[derive(Debug)]
pub struct Stream<'t> {
    /// The YAML text that all byte ranges of the nodes refer to.
    pub text: &'t str,
    /// The documents, including empty ones.
    pub documents: Vec<Document>,
    /// The byte offset at which each line starts.
    line_starts: Vec<usize>,
    /// The ranges of block and multi-line scalars, in which `#` does not start a comment.
    multiline_scalars: Vec<Range<usize>>,
}

impl<'t> Stream<'t> {
    /// Parses a stream of documents.
    ///
    /// # Errors
    /// Fails if the text is invalid YAML, too long or too deeply nested.
    pub fn parse(text: &'t str) -> Result<Self, Error> {
        if text.len() > MAX_BYTES {
            return Err(Error::TooLong);
        }
        let Tree { documents, line_starts, multiline_scalars, error } = Tree::parse(text);
        error.map_or(Ok(Self { text, documents, line_starts, multiline_scalars }), |error| Err(error.into()))
    }

    /// Returns the number of lines.
    pub fn line_count(&self) -> u32 {
        let unterminated_lines = usize::from(!self.text.is_empty() && !self.text.ends_with('\n'));
        u32::try_from(self.line_starts.len() - 1 + unterminated_lines).unwrap_or(u32::MAX)
    }

    /// Returns the 1-based line that contains a byte offset.
    pub fn line_at(&self, offset: usize) -> u32 {
        line_at(&self.line_starts, offset)
    }

    /// Returns the byte range of a line (1-based) without its line ending. The range is empty past the last
    /// line.
    pub fn line_range(&self, number: u32) -> Range<usize> {
        let line_start = |n: usize| self.line_starts.get(n).copied().unwrap_or(self.text.len());
        let start = line_start(number as usize - 1);
        let end = line_start(number as usize);
        let line = &self.text[start..end];
        start..start + line.trim_end_matches('\n').trim_end_matches('\r').len()
    }

    /// Returns the text of a line (1-based) without its line ending.
    pub fn line_text(&self, number: u32) -> &'t str {
        &self.text[self.line_range(number)]
    }

    /// Returns the text after the `#` of a comment line (1-based). Returns `None` for other lines, including
    /// those inside a multi-line scalar.
    pub fn comment(&self, number: u32) -> Option<&'t str> {
        let line = self.line_range(number);
        let comment_text = self.text[line.clone()].trim_start().strip_prefix('#')?;
        let is_in_scalar =
            self.multiline_scalars.iter().any(|block| block.start < line.end && line.start < block.end);
        if is_in_scalar { None } else { Some(comment_text) }
    }

    /// Returns the line ending of the first line: CRLF or, by default, LF.
    pub fn line_ending(&self) -> &'static str {
        match self.text.find('\n') {
            Some(end) if self.text[..end].ends_with('\r') => "\r\n",
            _ => "\n",
        }
    }
}
