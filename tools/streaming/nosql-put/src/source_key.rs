//! Finds stored rows by the key of their source, where that is not the key of the store.

use std::collections::{HashMap, HashSet};

use change_merge::{KeyError, row_identity};
use cli::Error;

use crate::item::{Item, ItemParser, RowKey};
use crate::store::{ScanCursor, Store};

fn read_rows(store: &mut dyn Store, keys: &[RowKey]) -> cli::Result<Vec<(RowKey, String)>> {
    let mut rows = Vec::new();
    for keys in keys.chunks(store.batch_size()) {
        let found = keys.iter().zip(store.fetch(keys, true)?);
        rows.extend(
            found.filter_map(|(key, found)| Some((key.clone(), found.filter(|item| !item.is_deleted)?.row?))),
        );
    }
    Ok(rows)
}

pub(crate) fn any_row(store: &mut dyn Store, parser: &ItemParser) -> cli::Result<Option<String>> {
    let mut cursor = ScanCursor::default();
    while let Some(keys) = store.scan(&mut cursor, parser.has_sk())? {
        if let Some((_, row)) = read_rows(store, &keys)?.pop() {
            return Ok(Some(row));
        }
    }
    Ok(None)
}

/// Implements [`change_merge::KeyLookup::find_keys`]. Reads the whole table if a row is not under its probable key.
pub(crate) fn find_keys(
    store: &mut dyn Store,
    parser: &ItemParser,
    columns: &[String],
    identities: &[(&str, Option<&RowKey>)],
) -> cli::Result<Vec<(String, RowKey)>> {
    let mut wanted: HashSet<_> = identities.iter().map(|(identity, _)| *identity).collect();
    let probable_keys: HashSet<_> = identities.iter().filter_map(|(_, key)| key.cloned()).collect();
    let identify = |rows: Vec<(RowKey, String)>, wanted: &HashSet<&str>| {
        let identify_row = |(key, row): (RowKey, String)| {
            let identity = row_identity(&row, columns).filter(|identity| wanted.contains(&**identity))?;
            // A scan of Redis does not tell whether a key is a number.
            Some((identity, parser.parse_change_key([Some(&row), None]).unwrap_or(key)))
        };
        rows.into_iter().filter_map(identify_row).collect::<HashSet<_>>()
    };

    let mut found = identify(read_rows(store, &Vec::from_iter(probable_keys))?, &wanted);
    for (identity, _) in &found {
        wanted.remove(&**identity);
    }

    let mut cursor = ScanCursor::default();
    while !wanted.is_empty()
        && let Some(keys) = store.scan(&mut cursor, parser.has_sk())?
    {
        found.extend(identify(read_rows(store, &keys)?, &wanted));
    }
    Ok(found.into_iter().collect())
}

/// Returns the first item that has the key of another row, stored or among the items, with another `source_key`.
pub(crate) fn find_collision<'a>(
    store: &mut dyn Store,
    source_key: &[String],
    items: &'a [Item],
) -> cli::Result<Option<&'a Item>> {
    let keys: HashSet<_> = items.iter().map(Item::key).collect();
    let identify = |(key, row): (RowKey, String)| Some((key, row_identity(&row, source_key)?));
    let mut owners: HashMap<_, _> =
        read_rows(store, &Vec::from_iter(keys))?.into_iter().filter_map(identify).collect();
    Ok(items.iter().find(|item| {
        let identity =
            item.row.as_deref().and_then(|row| row_identity(str::from_utf8(row).ok()?, source_key));
        identity
            .is_some_and(|identity| *owners.entry(item.key()).or_insert_with(|| identity.clone()) != identity)
    }))
}

/// Converts the error for rows that the store's key cannot tell apart.
pub(crate) fn key_error(context: String, error: &KeyError) -> Error {
    let resnapshot = "write to a new --table, and fill it with db-extract --resnapshot";
    Error::invalid(context, error).hint(match &error.source_key[..] {
        [] => "make these columns unique at the source; then db-extract --resnapshot".to_owned(),
        [pk] => format!("with --pk {pk}, {resnapshot}"),
        [pk, sk] => format!("with --pk {pk} --sk {sk}, {resnapshot}"),
        _ => format!("let record-clean join these columns into one field; with that as --pk, {resnapshot}"),
    })
}
