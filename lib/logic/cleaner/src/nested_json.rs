//! Reads and edits nested fields directly in JSON text, so that untouched parts keep their exact bytes. The
//! text must already be valid JSON.

use std::ops::Range;

use crate::json_text::{quoted, unquote};

/// The reason why a path cannot be followed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum TraversalError {
    /// A name on the path occurs twice in its object.
    DuplicateName,
    NotAnObject,
}

impl TraversalError {
    pub(crate) fn message(self) -> &'static str {
        match self {
            Self::DuplicateName => "a name in its path occurs twice",
            Self::NotAnObject => "its parent is not an object",
        }
    }
}

/// Returns the byte range of the value at the path `names`, if there is one.
pub(crate) fn find(json: &str, names: &[String]) -> Result<Option<Range<usize>>, TraversalError> {
    let mut range = 0..json.len();
    for name in names {
        match find_member(&json[range.clone()], name)? {
            Some(member) => range = range.start + member.value.start..range.start + member.value.end,
            None => return Ok(None),
        }
    }
    Ok(Some(range))
}

/// Returns the object with `value` at the path `names`. Missing parent objects are created.
pub(crate) fn set(json: &str, names: &[String], value: &str) -> Result<String, TraversalError> {
    let Some((name, subpath)) = names.split_first() else { return Ok(value.to_owned()) };
    if json == "null" {
        return Ok(nest(names, value));
    }
    if !json.starts_with('{') {
        return Err(TraversalError::NotAnObject);
    }
    if let Some(Member { value: range, .. }) = find_member(json, name)? {
        let updated_child = set(&json[range.clone()], subpath, value)?;
        return Ok(format!("{}{updated_child}{}", &json[..range.start], &json[range.end..]));
    }

    let unclosed_object = json[..json.len() - 1].trim_end();
    let comma = if unclosed_object.len() > 1 { "," } else { "" };
    Ok(format!("{unclosed_object}{comma}{}:{}}}", quoted(name), nest(subpath, value)))
}

/// Wraps `value` in one object for each of `names`.
pub(crate) fn nest(names: &[String], value: &str) -> String {
    names.iter().rev().fold(value.to_owned(), |inner, name| format!("{{{}:{inner}}}", quoted(name)))
}

/// Returns the object without the value at the path `names`, or `None` if there is no such value.
pub(crate) fn remove(json: &str, names: &[String]) -> Result<Option<String>, TraversalError> {
    let Some((name, subpath)) = names.split_first() else { return Ok(None) };
    let Some(Member { name: start, value, comma_before }) = find_member(json, name)? else { return Ok(None) };
    if !subpath.is_empty() {
        let updated_child = remove(&json[value.clone()], subpath)?;
        return Ok(updated_child
            .map(|updated_child| format!("{}{updated_child}{}", &json[..value.start], &json[value.end..])));
    }

    // Also remove the preceding comma or, for the first member, the following one.
    let (cut_start, cut_end) = match (comma_before, json[value.end..].trim_start().strip_prefix(',')) {
        (Some(comma), _) => (comma, value.end),
        (None, Some(rest)) => (start.start, json.len() - rest.trim_start().len()),
        (None, None) => (start.start, value.end),
    };
    Ok(Some(format!("{}{}", &json[..cut_start], &json[cut_end..])))
}

/// Returns the object with only the values at `paths`, or `None` if nothing remains. An empty path keeps
/// everything.
pub(crate) fn retain(json: &str, paths: &[&[String]]) -> Option<String> {
    if paths.iter().any(|names| names.is_empty()) {
        return Some(json.to_owned());
    }
    if !json.starts_with('{') {
        return None;
    }

    let mut out = String::from("{");
    for Member { name, value, .. } in members(json) {
        let member_name = unquote(&json[name.clone()]).unwrap_or_default();
        let subpaths = paths.iter().filter(|names| names[0] == *member_name).map(|names| &names[1..]);
        let subpaths: Vec<_> = subpaths.collect();
        if subpaths.is_empty() {
            continue;
        }

        if let Some(retained_child) = retain(&json[value], &subpaths) {
            if out.len() > 1 {
                out.push(',');
            }
            out.push_str(&json[name]);
            out.push(':');
            out.push_str(&retained_child);
        }
    }

    out.push('}');
    if out.len() > 2 { Some(out) } else { None }
}

/// The byte ranges of one member of a JSON object.
struct Member {
    /// The name, including its quotes.
    name: Range<usize>,
    value: Range<usize>,
    /// The position of the preceding comma; `None` for the first member.
    comma_before: Option<usize>,
}

/// Finds the member with this name. Fails if there are several.
fn find_member(json: &str, name: &str) -> Result<Option<Member>, TraversalError> {
    let mut matching_members = members(json).filter(|member| {
        let raw_name = &json[member.name.start + 1..member.name.end - 1];
        if raw_name.contains('\\') {
            unquote(&json[member.name.clone()]).is_some_and(|text| text == name)
        } else {
            raw_name == name
        }
    });

    let first_match = matching_members.next();
    if first_match.is_some() && matching_members.next().is_some() {
        Err(TraversalError::DuplicateName)
    } else {
        Ok(first_match)
    }
}

/// Iterates over the members of an object. Any other value has none.
fn members(json: &str) -> impl Iterator<Item = Member> {
    let bytes = json.as_bytes();
    let mut pos = if bytes.first() == Some(&b'{') { skip_whitespace(bytes, 1) } else { bytes.len() };
    let mut comma_before = None;

    std::iter::from_fn(move || {
        if bytes.get(pos) != Some(&b'"') {
            return None;
        }
        let name = pos..string_end(bytes, pos);
        let start = skip_whitespace(bytes, skip_whitespace(bytes, name.end) + 1);
        let member = Member { name, value: start..value_end(bytes, start), comma_before };
        let separator_pos = skip_whitespace(bytes, member.value.end);
        comma_before = Some(separator_pos);
        pos = skip_whitespace(bytes, separator_pos + 1);
        Some(member)
    })
}

fn skip_whitespace(bytes: &[u8], pos: usize) -> usize {
    let remaining_bytes = bytes.get(pos..).unwrap_or_default();
    pos + remaining_bytes.iter().take_while(|byte| byte.is_ascii_whitespace()).count()
}

fn string_end(bytes: &[u8], pos: usize) -> usize {
    let mut end = pos + 1;
    while let Some(byte) = bytes.get(end) {
        match byte {
            b'"' => return end + 1,
            b'\\' => end += 2,
            _ => end += 1,
        }
    }
    bytes.len()
}

fn value_end(bytes: &[u8], pos: usize) -> usize {
    let mut end = pos;
    let mut depth = 0_usize;
    while let Some(byte) = bytes.get(end) {
        match byte {
            b'"' => {
                end = string_end(bytes, end);
                if depth == 0 {
                    return end;
                }
                continue;
            }
            b'{' | b'[' => depth += 1,
            b'}' | b']' | b',' if depth == 0 => return end,
            b'}' | b']' => {
                depth -= 1;
                if depth == 0 {
                    return end + 1;
                }
            }
            byte if depth == 0 && byte.is_ascii_whitespace() => return end,
            _ => {}
        }

        end += 1;
    }

    bytes.len()
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;
    use serde_json::{Value, json};

    fn names(path: &[&str]) -> Vec<String> {
        path.iter().map(|&name| name.to_owned()).collect()
    }

    /// Generates nested objects from a few names, so that random paths often match.
    fn tree() -> impl Strategy<Value = Value> {
        let leaf = prop::sample::select(vec![
            json!(1),
            json!("a,}\"\\é"),
            json!(null),
            json!([{"a": 1}, "]"]),
            json!(-0.5),
        ]);
        leaf.prop_recursive(4, 24, 4, |inner| {
            let name = prop::sample::select(vec!["a", "b", "ü\"", "c d"]);
            prop::collection::btree_map(name, inner, 0..4).prop_map(|fields| json!(fields))
        })
    }

    fn path() -> impl Strategy<Value = Vec<String>> {
        let name = prop::sample::select(vec!["a", "b", "ü\"", "c d"]).prop_map(str::to_owned);
        prop::collection::vec(name, 1..4)
    }

    fn serialize(value: &Value, pretty: bool) -> String {
        if pretty { serde_json::to_string_pretty(value).unwrap() } else { value.to_string() }
    }

    fn pointer(names: &[String]) -> String {
        names.iter().map(|name| format!("/{name}")).collect()
    }

    fn take(value: &mut Value, names: &[String]) -> Option<Value> {
        let (last, parents) = names.split_last()?;
        value.pointer_mut(&pointer(parents))?.as_object_mut()?.remove(last)
    }

    proptest! {
        #[test]
        fn find_set_and_remove_agree_with_serde_json(mut tree in tree(), path in path(), pretty: bool) {
            prop_assume!(tree.is_object());
            let json = serialize(&tree, pretty);
            let found = find(&json, &path).unwrap();
            let found: Option<Value> = found.map(|range| serde_json::from_str(&json[range]).unwrap());
            let expected = path.iter().try_fold(&tree, |value, name| value.as_object()?.get(name));
            prop_assert_eq!(found.as_ref(), expected);
            if let Ok(json) = set(&json, &path, "[7]") {
                let mut tree: Value = serde_json::from_str(&json).unwrap();
                prop_assert_eq!(take(&mut tree, &path), Some(json!([7])));
            } else {
                prop_assert!(expected.is_none());
            }
            let remaining = remove(&json, &path).unwrap();
            prop_assert_eq!(take(&mut tree, &path).is_some(), remaining.is_some());
            if let Some(remaining) = remaining {
                prop_assert_eq!(serde_json::from_str::<Value>(&remaining).unwrap(), tree);
            }
        }

        #[test]
        fn retain_agrees_with_a_filter_over_the_tree(tree in tree(), paths in prop::collection::vec(path(), 1..4)) {
            let retained: Vec<&[String]> = paths.iter().map(Vec::as_slice).collect();
            let remaining = retain(&tree.to_string(), &retained);
            let remaining: Option<Value> = remaining.map(|remaining| serde_json::from_str(&remaining).unwrap());
            prop_assert_eq!(remaining, retain_in_tree(&tree, &retained));
        }
    }

    fn retain_in_tree(value: &Value, retained: &[&[String]]) -> Option<Value> {
        if retained.iter().any(|names| names.is_empty()) {
            return Some(value.clone());
        }

        let mut fields = serde_json::Map::new();
        for (name, value) in value.as_object()? {
            let subpaths: Vec<_> =
                retained.iter().filter(|names| names[0] == *name).map(|names| &names[1..]).collect();
            if !subpaths.is_empty()
                && let Some(value) = retain_in_tree(value, &subpaths)
            {
                fields.insert(name.clone(), value);
            }
        }

        if fields.is_empty() { None } else { Some(Value::Object(fields)) }
    }

    #[test]
    fn preserves_the_surrounding_text() {
        let json = r#"{ "a" : 1.50 , "b":{"x": "\u0041","y":[1, 2] } }"#;
        let x = names(&["b", "x"]);
        assert_eq!(&json[find(json, &x).unwrap().unwrap()], r#""\u0041""#);
        assert_eq!(set(json, &x, "9").unwrap(), r#"{ "a" : 1.50 , "b":{"x": 9,"y":[1, 2] } }"#);
        assert_eq!(remove(json, &x).unwrap().unwrap(), r#"{ "a" : 1.50 , "b":{"y":[1, 2] } }"#);
        assert_eq!(remove(json, &names(&["b"])).unwrap().unwrap(), r#"{ "a" : 1.50  }"#);
        assert_eq!(set("{}", &names(&["p", "q"]), "1").unwrap(), r#"{"p":{"q":1}}"#);
        assert_eq!(set("null", &names(&["p"]), "1").unwrap(), r#"{"p":1}"#);
        assert_eq!(set("[]", &names(&["p"]), "1"), Err(TraversalError::NotAnObject));
        assert_eq!(find("[1]", &names(&["p"])), Ok(None));
    }

    #[test]
    fn a_duplicate_name_on_the_path_is_an_error() {
        assert_eq!(find(r#"{"a":1,"\u0061":2}"#, &names(&["a"])), Err(TraversalError::DuplicateName));
        assert_eq!(find(r#"{"a":1,"b":2,"b":3}"#, &names(&["a"])), Ok(Some(5..6)));
    }
}
