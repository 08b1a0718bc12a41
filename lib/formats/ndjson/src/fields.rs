//! Selects fields by path. The paths are stored as a tree that the scanner follows.

use crate::scan::{ScanError, Scanner};
use crate::shape::ShapeCache;
use crate::value::{Value, unescape};

/// The reason why a field path is invalid.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum PathError {
    /// A segment of the path is empty.
    #[error("`{0}` has an empty name; write a.b, or /a/b where a name holds a dot")]
    EmptySegment(String),
    /// A JSON Pointer has a `~` that is neither `~0` (a tilde) nor `~1` (a slash).
    #[error("`{0}` has a ~ that is neither ~0 nor ~1")]
    InvalidEscape(String),
}

/// A set of field paths to extract from JSON lines.
#[derive(Clone, Debug, Default)]
pub struct FieldSelector {
    root: PathNode,
    slot_count: usize,
}

/// A path segment in the tree of selected fields.
#[derive(Clone, Debug, Default)]
pub(crate) struct PathNode {
    pub(crate) name: String,
    /// The index of this field's value in the output, if the field itself is selected.
    pub(crate) slot: Option<usize>,
    pub(crate) children: Vec<PathNode>,
    /// A bitmask of the children's name lengths, which rejects most other names without comparing them.
    child_name_lengths: u64,
}

impl FieldSelector {
    /// Creates a selector without paths. It still validates lines.
    pub fn new() -> Self {
        Self::default()
    }

    /// Selects a field and returns its slot: the index of its value in the output. The same path always gets
    /// the same slot. `meta.country` and `/meta/country` are equivalent; the second form (JSON Pointer,
    /// RFC 6901) also allows names that contain a dot. Paths do not descend into arrays.
    ///
    /// # Errors
    /// Fails if the path is invalid.
    pub fn select(&mut self, path: &str) -> Result<usize, PathError> {
        let mut node = &mut self.root;
        for name in path_segments(path)? {
            node = node.get_or_insert_child(&name);
        }
        let slot = *node.slot.get_or_insert(self.slot_count);
        self.slot_count = self.slot_count.max(slot + 1);
        Ok(slot)
    }

    /// Allocates the output buffer for [`FieldSelector::extract`], with every slot set to [`Value::Missing`].
    pub fn empty_slots<'a>(&self) -> Vec<Value<'a>> {
        vec![Value::Missing; self.slot_count]
    }

    /// Validates the entire line and stores the selected values in `slots`, which comes from
    /// [`FieldSelector::empty_slots`].
    ///
    /// # Errors
    /// Fails if the line is not exactly one JSON object. The content of `slots` is then unspecified.
    pub fn extract<'a>(&self, line: &'a [u8], slots: &mut [Value<'a>]) -> Result<(), ScanError> {
        slots.fill(Value::Missing);
        Scanner::new(line)?.scan_line(&self.root, slots)
    }

    /// Extracts from the first line of `text` like [`FieldSelector::extract`], and returns the length of that
    /// line too. This is much faster if its keys follow each other as in earlier lines.
    ///
    /// # Errors
    /// Fails if the line is not exactly one JSON object. The content of `slots` is then unspecified.
    #[inline]
    pub fn extract_first_line<'a>(
        &self,
        text: &'a str,
        cache: &mut ShapeCache,
        slots: &mut [Value<'a>],
    ) -> (usize, Result<(), ScanError>) {
        slots.fill(Value::Missing);
        if let Some(length) = Scanner::match_shapes(text, &self.root, cache, slots) {
            return (length, Ok(()));
        }
        slots.fill(Value::Missing);
        let length = memchr::memchr(b'\n', text.as_bytes()).unwrap_or(text.len());
        (length, Scanner::from_text(&text[..length]).scan_line(&self.root, slots))
    }
}

impl PathNode {
    fn get_or_insert_child(&mut self, name: &str) -> &mut PathNode {
        let index = self.children.iter().position(|child| child.name == name).unwrap_or_else(|| {
            self.children.push(PathNode { name: name.into(), ..PathNode::default() });
            self.child_name_lengths |= length_bit(name.len());
            self.children.len() - 1
        });
        &mut self.children[index]
    }

    /// Returns the child for a key as written in the line, without its quotes.
    pub(crate) fn child(&self, raw: &str, has_escapes: bool) -> Option<&PathNode> {
        if has_escapes {
            let name = unescape(raw);
            return self.children.iter().find(|child| child.name == *name);
        }
        if self.child_name_lengths & length_bit(raw.len()) == 0 {
            return None;
        }
        self.children.iter().find(|child| child.name == *raw)
    }

    /// Visits the slots of this node and its descendants.
    pub(crate) fn for_each_slot(&self, visit: &mut impl FnMut(usize)) {
        self.slot.into_iter().for_each(&mut *visit);
        for child in &self.children {
            child.for_each_slot(visit);
        }
    }
}

fn length_bit(length: usize) -> u64 {
    1 << length.min(63)
}

/// Splits a field path into its segments. `meta.country` and `/meta/country` give the same result.
///
/// # Errors
/// Fails if the path is invalid.
pub fn path_segments(path: &str) -> Result<Vec<String>, PathError> {
    let Some(pointer) = path.strip_prefix('/') else {
        let segments: Vec<_> = path.split('.').map(str::to_owned).collect();
        let has_empty_segment = segments.iter().any(String::is_empty);
        return if has_empty_segment { Err(PathError::EmptySegment(path.to_owned())) } else { Ok(segments) };
    };

    let unescape_segment = |name: &str| {
        let has_invalid_escape = name.split('~').skip(1).any(|after| !after.starts_with(['0', '1']));
        if has_invalid_escape {
            Err(PathError::InvalidEscape(path.to_owned()))
        } else {
            Ok(name.replace("~1", "/").replace("~0", "~"))
        }
    };
    pointer.split('/').map(unescape_segment).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn dotted_paths_and_json_pointers_share_a_slot() {
        let mut selector = FieldSelector::new();
        assert_eq!(selector.select("meta.country"), Ok(0));
        assert_eq!(selector.select("/meta/country"), Ok(0));
        assert_eq!(selector.select("/a.b/c~1d"), Ok(1));
        let mut slots = selector.empty_slots();
        selector.extract(br#"{"a.b":{"c/d":7}}"#, &mut slots).unwrap();
        assert_eq!(slots, [Value::Missing, Value::Number("7")]);
    }

    #[test]
    fn rejects_invalid_paths() {
        for path in ["", "a..b", ".a", "a."] {
            assert!(matches!(FieldSelector::new().select(path), Err(PathError::EmptySegment(_))), "{path}");
        }
        assert!(matches!(FieldSelector::new().select("/a~2"), Err(PathError::InvalidEscape(_))));
    }

    #[test]
    fn extracts_an_object_and_a_field_inside_it() {
        let mut selector = FieldSelector::new();
        let object_slot = selector.select("m").unwrap();
        let nested_slot = selector.select("m.x").unwrap();
        let mut slots = selector.empty_slots();
        selector.extract(br#"{"m": {"x": "1"} }"#, &mut slots).unwrap();
        assert_eq!(slots[object_slot], Value::Object(r#"{"x": "1"}"#));
        assert_eq!(slots[nested_slot].text().as_deref(), Some("1"));
    }

    #[test]
    fn the_last_duplicate_key_replaces_the_value_and_its_nested_fields() {
        let mut selector = FieldSelector::new();
        let x = selector.select("m.x").unwrap();
        let y = selector.select("y").unwrap();
        let mut slots = selector.empty_slots();
        selector.extract(br#"{"y":1,"m":{"x":1},"\u0079":2,"m":{"z":3}}"#, &mut slots).unwrap();
        assert_eq!((slots[x], slots[y]), (Value::Missing, Value::Number("2")));
    }
}
