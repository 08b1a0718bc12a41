//! Renders records as one HTML page, without scripts or outside resources.
//!
//! [`Page::read`] groups lines of JSON into sections with typed columns, and [`Page::render`] gives each a table and
//! perhaps a chart. All text of the records is escaped.
//!
//! [`plot`] draws the charts, as SVG or as text.

mod cards;
mod cell_format;
mod labels;
mod nested;
mod page;
mod part;
pub mod plot;
mod summary;

/// The sections of a page.
#[derive(Debug, Default)]
pub struct Page(Vec<part::Part>);

impl Page {
    /// Reads records, one a line.
    ///
    /// # Errors
    /// Fails if a line is not a JSON object, or a table would be too large.
    pub fn read(lines: &[u8]) -> Result<Self, String> {
        part::read_parts(lines).map(Self)
    }

    /// Reads a user's rows, one a line, as one section. No field is a record's type, and only `time_columns` have times.
    ///
    /// # Errors
    /// As [`Page::read`].
    pub fn of_rows(
        heading: streaming_records::PagePart,
        lines: &[u8],
        time_columns: &[String],
    ) -> Result<Self, String> {
        part::read_rows(heading, lines, time_columns).map(|part| Self(vec![part]))
    }

    /// Whether there were no records.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Adds the sections of another page.
    pub fn append(&mut self, other: Self) {
        self.0.extend(other.0);
    }

    /// Returns the HTML.
    ///
    /// # Errors
    /// Fails if a chart does not fit its rows.
    pub fn render(&self, title: &str) -> Result<String, String> {
        page::render(title, &self.0)
    }
}
