//! Parses YAML into a tree with positions, accepting the syntax that kubectl and Helm accept.
//!
//! [`Tree::parse`] keeps scalars as text, and aliases and tags as they are written. A dialect gives them their
//! meaning, after [`expand_aliases`] if it has aliases. Nesting is limited to [`MAX_DEPTH`] levels.
//!
//! `saphyr_parser` follows YAML 1.2 strictly. Most YAML is written for parsers derived from `LibYAML`, which
//! also accept:
//!
//! - any indentation, or none, on the later lines of `[ ]`, `{ }` and quoted scalars
//! - a comment directly after a quote or bracket, a tab after `:`, and `|` or `>` under its key
//! - `-` as an item of `[ ]`, `\'` in double quotes, and an alias directly before `:`
//!
//! JSON's surrogate pairs, such as `"\ud83d\ude80"`, and control characters are accepted too. Valid YAML 1.2 is
//! never reinterpreted, and positions refer to the original text.
//!
//! ```
//! let tree = yaml::syntax::Tree::parse("pod:\n  args: [\n  a\n]\n");
//! let args = tree.documents[0].root.get_path(&["pod", "args"]).unwrap();
//! assert_eq!((args.items()[0].line, tree.error), (3, None));
//! ```

mod aliases;
mod events;
mod node;
mod normalized;
mod scanner;
mod tree;
mod unprintable;

pub use aliases::{check_aliases, expand_aliases};
pub use node::{Node, Style, Value};
pub use saphyr_parser::Tag;
pub use tree::{Document, Tree, line_at};

/// The maximum nesting depth of sequences and mappings.
pub const MAX_DEPTH: usize = 64;

/// An error that ends the reading of a text.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Error {
    /// The 1-based line.
    pub line: u32,
    /// The 1-based column, in characters.
    pub column: u32,
    /// The nesting depth of the value that was being read; 0 for the root.
    pub depth: usize,
    /// The cause.
    pub kind: ErrorKind,
}

/// The cause of an [`Error`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ErrorKind {
    /// The text is not valid YAML. Holds the parser's message, and the likely fix if there is one.
    Syntax(String),
    /// The nesting exceeds [`MAX_DEPTH`].
    TooDeep,
    /// An alias cannot be expanded, for this reason.
    Alias(&'static str),
}
