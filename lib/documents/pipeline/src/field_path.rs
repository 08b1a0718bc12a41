//! Paths to the fields of a row, in dotted or JSON Pointer notation.

use std::cmp::Ordering;
use std::fmt;
use std::str::FromStr;

use serde::{Serialize, Serializer};
use values::units::excerpt;

/// The path of a field: top-level (`country`), nested (`meta.country`), or an RFC 6901 JSON Pointer
/// (`/meta/country`), which allows names that contain a dot.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct FieldPath(#[cfg_attr(feature = "schema", schemars(with = "String"))] Segments);

/// The segments of a path. The first is stored separately for fast lookup in a row.
#[derive(Clone, Debug)]
struct Segments {
    top_level_name: String,
    nested_names: Vec<String>,
    /// Whether the path was written as a JSON Pointer, which confirms the name even if few rows have the
    /// field.
    is_pointer: bool,
}

impl Ord for Segments {
    fn cmp(&self, other: &Self) -> Ordering {
        (&self.top_level_name, &self.nested_names).cmp(&(&other.top_level_name, &other.nested_names))
    }
}

impl PartialOrd for Segments {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl PartialEq for Segments {
    fn eq(&self, other: &Self) -> bool {
        self.cmp(other).is_eq()
    }
}

impl Eq for Segments {}

impl FieldPath {
    /// Returns the name of the top-level field.
    #[inline]
    pub fn top_level_name(&self) -> &str {
        &self.0.top_level_name
    }

    /// Returns the names after the first; empty for a top-level field.
    #[inline]
    pub fn nested_names(&self) -> &[String] {
        &self.0.nested_names
    }

    /// Formats the path for [`ndjson::FieldNameChecker`], keeping pointer notation if it was written that way.
    pub fn lookup_path(&self) -> String {
        if self.0.is_pointer { self.pointer() } else { self.to_string() }
    }

    /// Whether the path was written as a JSON Pointer, which declares that the field may be rare.
    pub fn is_rare(&self) -> bool {
        self.0.is_pointer
    }

    /// Returns all names, outermost first.
    pub fn names(&self) -> impl Iterator<Item = &str> {
        std::iter::once(&self.0.top_level_name).chain(&self.0.nested_names).map(String::as_str)
    }

    /// Returns the path of the top-level field that contains this one.
    #[must_use]
    pub fn top_level_path(&self) -> Self {
        Self(Segments { nested_names: Vec::new(), ..self.0.clone() })
    }

    /// Returns the path without its first `count` names, or `None` if none is left.
    pub fn skip(&self, count: usize) -> Option<Self> {
        let mut names = self.names().skip(count).map(str::to_owned);
        Some(Self(Segments {
            top_level_name: names.next()?,
            nested_names: names.collect(),
            is_pointer: self.0.is_pointer,
        }))
    }

    /// Formats the path as an RFC 6901 JSON Pointer.
    pub fn pointer(&self) -> String {
        self.names().map(|name| format!("/{}", name.replace('~', "~0").replace('/', "~1"))).collect()
    }

    /// Whether this path equals `other` or is nested in it.
    pub fn is_within(&self, other: &Self) -> bool {
        self.top_level_name() == other.top_level_name()
            && self.nested_names().starts_with(other.nested_names())
    }
}

impl FromStr for FieldPath {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let mut names = ndjson::path_segments(text).map_err(|error| error.to_string())?;
        if !names.iter().all(|name| crate::validators::is_field_name(name)) {
            let path_excerpt = excerpt(text);
            return Err(format!(
                "`{path_excerpt}`: a field's name is 1 to 256 bytes without control characters"
            ));
        }

        let nested_names = names.split_off(1);
        Ok(Self(Segments {
            top_level_name: names.swap_remove(0),
            nested_names,
            is_pointer: text.starts_with('/'),
        }))
    }
}

impl fmt::Display for FieldPath {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.names().any(|name| name.contains('.')) || self.top_level_name().starts_with('/') {
            return f.write_str(&self.pointer());
        }
        f.write_str(self.top_level_name())?;
        for name in self.nested_names() {
            write!(f, ".{name}")?;
        }
        Ok(())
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
    fn parses_both_notations_and_prefers_the_dotted_one() {
        for (text, canonical_text) in [
            ("country", "country"),
            ("/country", "country"),
            ("/meta/country", "meta.country"),
            ("/a.b/c", "/a.b/c"),
            ("/a~1b/c~0d", "a/b.c~d"),
            ("/~1a", "/~1a"),
        ] {
            let path: FieldPath = text.parse().unwrap();
            assert_eq!(path.to_string(), canonical_text);
            assert_eq!(canonical_text.parse(), Ok(path));
        }

        for bad in ["", "/", "a..b", "/a~2", "a\n", "a."] {
            assert!(bad.parse::<FieldPath>().is_err(), "{bad}");
        }
    }
}
