//! Edits YAML text in place, preserving comments and formatting.
//!
//! [`Stream::parse`] finds the byte range of every value in a stream of documents, and [`Edits`] replaces
//! values and lines. All other bytes are preserved, including comments, quotes, indentation and line endings.
//! The tree is never serialized.
//!
//! Input is limited to [`MAX_BYTES`] and [`MAX_DEPTH`] levels, and aliases are never expanded. The edited
//! text is parsed again before it is returned, to verify that documents without edits are unchanged.
//!
//! ```
//! use yaml::edit::{Edits, Stream};
//! let text = "spec:\n  cidr: \"10.0.0.0/8\"   # pods\n";
//! let stream = Stream::parse(text)?;
//! let cidr = stream.documents[0].root.get_path(&["spec", "cidr"]).unwrap();
//! let mut edits = Edits::new(&stream);
//! edits.set(cidr, "10.244.0.0/16")?;
//! assert_eq!(edits.apply()?, "spec:\n  cidr: \"10.244.0.0/16\"   # pods\n");
//! # Ok::<(), yaml::edit::Error>(())
//! ```

mod change;
mod sops;
mod stream;

pub use crate::syntax::{Document, MAX_DEPTH, Node, Style, Value, check_aliases};
pub use change::{Edits, double_quote, format_scalar};
pub use sops::is_sops_encrypted;
pub use stream::{MAX_BYTES, Stream};

use crate::syntax::ErrorKind;
use fault::{Fault, FaultKind};

/// An error from parsing or editing a YAML stream.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// The input exceeds [`MAX_BYTES`].
    #[error("longer than {MAX_BYTES} bytes")]
    TooLong,
    /// The nesting exceeds [`MAX_DEPTH`].
    #[error("line {line}: nested deeper than {MAX_DEPTH} levels")]
    TooDeep {
        /// The 1-based line.
        line: u32,
    },
    /// The input is not valid YAML.
    #[error("line {line} column {column}: invalid YAML: {message}")]
    Syntax {
        /// The 1-based line.
        line: u32,
        /// The 1-based column, in characters.
        column: u32,
        /// The scanner's error message.
        message: String,
    },
    /// An alias is one that kubectl and Helm refuse to expand.
    #[error("line {line}: {reason}")]
    Alias {
        /// The 1-based line.
        line: u32,
        /// The reason that the alias cannot be expanded.
        reason: &'static str,
    },
    /// The value is written in a style that cannot be edited.
    #[error("line {line}: {reason}")]
    NotEditable {
        /// The 1-based line.
        line: u32,
        /// The reason that the value cannot be edited.
        reason: &'static str,
    },
    /// The edits overlap, break the syntax or change an unrelated document, so they were discarded.
    #[error("the edit would change more than it should ({0}): left alone")]
    UnintendedChange(String),
}

impl From<crate::syntax::Error> for Error {
    fn from(crate::syntax::Error { line, column, kind, .. }: crate::syntax::Error) -> Self {
        match kind {
            ErrorKind::Syntax(message) => Self::Syntax { line, column, message },
            ErrorKind::TooDeep => Self::TooDeep { line },
            ErrorKind::Alias(reason) => Self::Alias { line, reason },
        }
    }
}

impl Fault for Error {
    fn kind(&self) -> FaultKind {
        FaultKind::Invalid
    }
}
