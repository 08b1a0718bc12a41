//! Input records of page-render, which divide a page into sections.
//!
//! The serialized form of [`PagePart`] is a public format, and its doc comments are the descriptions in the
//! JSON Schemas.

use records::Status;
use serde::{Deserialize, Serialize};

/// Starts a section of a page. The rows that follow belong to it, up to the next section.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(tag = "record", rename = "page-part")]
pub struct PagePart {
    /// The heading of the page section.
    pub title: String,
    /// A sentence below the title; null if there is none.
    #[serde(default)]
    pub text: Option<String>,
    /// The section's status, shown as a colour; null if it has none.
    #[serde(default)]
    pub status: Option<Status>,
    /// The chart to draw above the table of rows; null for no chart.
    #[serde(default)]
    pub draw: Option<ChartKind>,
}

/// A type of chart.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
#[cfg_attr(feature = "schema", schemars(rename = "Drawing"))]
pub enum ChartKind {
    /// A line chart over times or numbers.
    Line,
    /// A bar chart.
    Bar,
    /// A heat map, with a colour for each pair of values of the first two fields.
    Heat,
    /// A timeline of spans, each from a start time to an end time.
    Span,
    /// A box for each row, coloured by its `status` or `state`.
    Tiles,
    /// Such boxes in columns: a row follows those whose `writes` it `reads`.
    Flow,
}
