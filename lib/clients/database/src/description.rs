//! Describes how a table is read. A checkpoint stores this text, and is continued only by the same kind of read.

use std::fmt;

use crate::{ReadOptions, Url};

/// The way in which rows are found.
#[derive(Clone, Copy, Debug)]
pub enum ReadKind<'a> {
    /// All of them are read.
    Snapshot,
    /// They follow a cursor.
    Incremental,
    /// They come from the log, in PostgreSQL through this slot.
    Changes(&'a str),
}

/// The text of [`streaming_records::Checkpoint::of`].
#[derive(Debug)]
pub struct Description {
    before_url: String,
    url: Url,
    after_url: String,
}

impl Description {
    /// Describes a read of the table, the columns and the cursor in `options`.
    pub fn new(kind: ReadKind, url: &Url, options: &ReadOptions) -> Self {
        let kind = match (kind, url) {
            (ReadKind::Snapshot, _) => "snapshot".to_owned(),
            (ReadKind::Incremental, _) => "incremental".to_owned(),
            (ReadKind::Changes(slot), Url::Postgres(_)) => format!("cdc by {slot}"),
            (ReadKind::Changes(_), _) => "cdc by binlog".to_owned(),
        };

        let list = |name: &str, items: &[String]| match items {
            [] => String::new(),
            items => format!(" {name} {}", items.join(",")),
        };

        Self {
            before_url: format!("{kind} of {} in ", options.table),
            url: url.clone(),
            after_url: list("columns", &options.columns) + &list("cursor", &options.cursor),
        }
    }

    /// Whether a stored text describes the same read. Hosts may have joined or left the URL.
    pub fn matches(&self, stored: &str) -> bool {
        let stored_url = stored.strip_circumfix(&self.before_url, &self.after_url);
        let is_same_database = |text: &str| text.parse().is_ok_and(|url| self.url.is_same_database(&url));
        stored == self.to_string() || stored_url.is_some_and(is_same_database)
    }
}

impl fmt::Display for Description {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}{}{}", self.before_url, self.url, self.after_url)
    }
}
