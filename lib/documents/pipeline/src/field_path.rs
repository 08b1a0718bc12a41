//! Where a field stands in a row.

use std::cmp::Ordering;
use std::fmt;
use std::str::FromStr;

use serde::{Serialize, Serializer};
use units::excerpt;

/// A field: `country` at the top of a row, `meta.country` in an object there, or
/// either as RFC 6901 has it, `/meta/country`, for names that hold a dot.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct FieldPath(#[cfg_attr(feature = "schema", schemars(with = "String"))] Names);

/// The first apart from the rest, so that a row finds its field at once.
#[derive(Clone, Debug)]
struct Names {
    first: String,
    below: Vec<String>,
    /// Whether it was written with a slash: it is called so, however few rows have it.
    insists: bool,
}

impl Ord for Names {
    fn cmp(&self, other: &Self) -> Ordering {
        (&self.first, &self.below).cmp(&(&other.first, &other.below))
    }
}

impl PartialOrd for Names {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl PartialEq for Names {
    fn eq(&self, other: &Self) -> bool {
        self.cmp(other).is_eq()
    }
}

impl Eq for Names {}

impl FieldPath {
    /// The name at the top of the row.
    #[inline]
    pub fn first(&self) -> &str {
        &self.0.first
    }

    /// The names below it; none for a field at the top.
    #[inline]
    pub fn below(&self) -> &[String] {
        &self.0.below
    }

    /// As [`ndjson::FieldNameChecker`] looks for it.
    pub fn wanted(&self) -> String {
        if self.0.insists { self.pointer() } else { self.to_string() }
    }

    /// Whether it was written with a slash, which says that few rows may have it.
    pub fn is_rare(&self) -> bool {
        self.0.insists
    }

    /// Returns all names, outermost first.
    pub fn names(&self) -> impl Iterator<Item = &str> {
        std::iter::once(&self.0.first).chain(&self.0.below).map(String::as_str)
    }

    /// Returns the field at the top of the row that contains it.
    #[must_use]
    pub fn top(&self) -> Self {
        Self(Names { below: Vec::new(), ..self.0.clone() })
    }

    /// Returns the path without its first names; `None` if none is left.
    pub fn skip(&self, count: usize) -> Option<Self> {
        let mut names = self.names().skip(count).map(str::to_owned);
        Some(Self(Names { first: names.next()?, below: names.collect(), insists: self.0.insists }))
    }

    /// Returns it as RFC 6901 writes it.
    pub fn pointer(&self) -> String {
        self.names().map(|name| format!("/{}", name.replace('~', "~0").replace('/', "~1"))).collect()
    }

    /// Whether it is this one or lies in it.
    pub fn is_within(&self, other: &Self) -> bool {
        self.first() == other.first() && self.below().starts_with(other.below())
    }
}

impl FromStr for FieldPath {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let mut names = ndjson::path_segments(text).map_err(|error| error.to_string())?;
        if !names.iter().all(|name| crate::rules::is_field(name)) {
            let shown = excerpt(text);
            return Err(format!("`{shown}`: a field's name is 1 to 256 bytes without control characters"));
        }
        let below = names.split_off(1);
        Ok(Self(Names { first: names.swap_remove(0), below, insists: text.starts_with('/') }))
    }
}

impl fmt::Display for FieldPath {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.names().any(|name| name.contains('.')) || self.first().starts_with('/') {
            return f.write_str(&self.pointer());
        }
        f.write_str(self.first())?;
        self.below().iter().try_for_each(|name| write!(f, ".{name}"))
    }
}

impl Serialize for FieldPath {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn both_forms_say_the_same_and_the_shorter_is_written() {
        for (text, written) in [
            ("country", "country"),
            ("/country", "country"),
            ("/meta/country", "meta.country"),
            ("/a.b/c", "/a.b/c"),
            ("/a~1b/c~0d", "a/b.c~d"),
            ("/~1a", "/~1a"),
        ] {
            let path: FieldPath = text.parse().unwrap();
            assert_eq!(path.to_string(), written);
            assert_eq!(written.parse(), Ok(path));
        }
        for bad in ["", "/", "a..b", "/a~2", "a\n", "a."] {
            assert!(bad.parse::<FieldPath>().is_err(), "{bad}");
        }
    }
}
