//! Names the options that lead on from an error of the database.

use cli::Context;

pub(crate) const ACCEPT_SCHEMA: &str = "--accept-schema continues with the current columns; --resnapshot also brings the earlier rows of a copy up to date";
pub(crate) const ACCEPT_KEY: &str =
    "--accept-schema continues; first give each copy the new key, or make it again and use --resnapshot";
pub(crate) const RESNAPSHOT: &str = "--resnapshot reads all rows again";

/// Adds `context` to a database error, and keeps its hint or gives it one.
pub(crate) fn with_hint<T>(context: &str, result: database::Result<T>) -> cli::Result<T> {
    let hint = result.as_ref().err().and_then(hint_for);
    result.context(context).map_err(|error| if let Some(hint) = hint { error.hint(hint) } else { error })
}

fn hint_for(error: &database::Error) -> Option<String> {
    if error.hint.is_some() {
        return error.hint.clone();
    }

    let hint = match error.code? {
        "schema_changed" => ACCEPT_SCHEMA,
        "table_replaced" => "--resnapshot reads all rows again; --accept-gaps continues without them",
        "no_order" => "leave out --state, or give a --cursor of unique columns",
        "cursor_unsafe" => {
            "remove that cause; or give --overlap a time longer than any transaction, or --overlap 0s if rows are committed in the cursor's order"
        }
        _ => return None,
    };
    Some(hint.to_owned())
}

/// Names the keys of a source in place of the options in a hint.
pub(crate) fn with_document_keys(error: cli::Error) -> cli::Error {
    let keys = [
        ("--accept-schema", "`accept_schema: true`"),
        ("--accept-gaps", "`accept_gaps: true`"),
        ("--resnapshot", "a new value of `resnapshot`"),
        ("--overlap 0s", "`safe_because`"),
        ("--overlap", "`overlap`"),
    ];
    let Some(hint) = error.hint_text().map(str::to_owned) else { return error };
    error.hint(keys.iter().fold(hint, |hint, (option, key)| hint.replace(option, key)))
}
