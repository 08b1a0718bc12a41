//! Parts of a page for eyes.

use records::Status;
use serde::{Deserialize, Serialize};

/// Begins a part of a page: the rows after it are its own, up to the next part.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(tag = "record", rename = "page-part")]
pub struct PagePart {
    /// What it is about.
    pub title: String,
    /// A sentence below the title; null if there is none.
    #[serde(default)]
    pub text: Option<String>,
    /// How things are, as a colour; null if it does not say.
    #[serde(default)]
    pub status: Option<Status>,
    /// How its rows are drawn, above their table; null if they are not.
    #[serde(default)]
    pub draw: Option<Drawing>,
}

/// How rows are drawn.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum Drawing {
    /// Lines over times or numbers.
    Line,
    /// Bars.
    Bar,
    /// A colour for each pair of the first two fields.
    Heat,
    /// From one time to another.
    Span,
}
