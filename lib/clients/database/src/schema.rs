//! Compares the columns and the key of a table with the stored ones.

use streaming_records::Checkpoint;

/// Describes how two column lists differ, or returns `None` if they are equal.
pub fn describe_schema_change(before: &[String], after: &[String]) -> Option<String> {
    let missing_columns = |columns: &[String], other: &[String]| {
        columns.iter().filter(|column| !other.contains(column)).cloned().collect::<Vec<_>>().join(", ")
    };
    let removed_columns = missing_columns(before, after);
    let added_columns = missing_columns(after, before);
    if before == after {
        return None;
    }

    match (removed_columns.is_empty(), added_columns.is_empty()) {
        (true, true) => Some("the columns are in another order".to_owned()),
        (false, true) => Some(format!("gone: {removed_columns}")),
        (true, false) => Some(format!("new: {added_columns}")),
        (false, false) => Some(format!("was: {removed_columns}; is: {added_columns}")),
    }
}

/// Returns whether two keys have the same columns, in any order.
pub fn is_same_key(left: &[String], right: &[String]) -> bool {
    left.len() == right.len() && left.iter().all(|name| right.contains(name))
}

/// Describes how a key differs from a stored one. Returns `None` if it does not, or if there was no key: no copy relies on
/// one then.
pub fn describe_key_change(before: Option<&[String]>, after: &[String]) -> Option<String> {
    let list =
        |key: &[String]| if key.is_empty() { "none".to_owned() } else { format!("({})", key.join(", ")) };
    let before = before.filter(|before| !before.is_empty() && !is_same_key(before, after))?;
    Some(format!("the key was {}, and is {}", list(before), list(after)))
}

/// Adds the checkpoint's key to the former ones, unless it is `new_key`.
pub fn remember_key(checkpoint: &mut Checkpoint, new_key: &[String]) {
    let Some(key) = &checkpoint.key else { return };
    if !key.is_empty() && !is_same_key(key, new_key) && !checkpoint.former_keys.contains(key) {
        checkpoint.former_keys.push(key.clone());
    }
}
