//! The headers of a table's messages.

use serde::{Deserialize, Serialize};
use streaming_records::SourceColumns;

pub(crate) const POSITION_HEADER: &[u8] = b"bareplane.position";

/// The place of a message among those of its table.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Position {
    /// The ID of the last snapshot: the time of its start, in milliseconds since 1970.
    pub snapshot: u64,
    /// The number of messages since the truncate record with which that started.
    pub number: u64,
}

impl Position {
    /// Returns the position of the next message, unless that starts a snapshot.
    #[must_use]
    pub fn next(self) -> Self {
        Self { number: self.number.saturating_add(1), ..self }
    }
}

/// What the headers of a message say.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Marks {
    /// The message's position.
    pub position: Position,
    /// Whether it is the last one of a snapshot.
    pub ends_snapshot: bool,
    /// The columns and the key, at the start of a snapshot and when columns are added.
    pub columns: Option<SourceColumns>,
}

impl Marks {
    pub(crate) fn position_header(&self, stream: &str) -> String {
        let Position { snapshot, number } = self.position;
        format!("{stream} {snapshot} {number}{}", if self.ends_snapshot { " end" } else { "" })
    }

    /// Returns `None` for a message that the capture `stream` has not written.
    pub(crate) fn read<'a>(
        stream: &str,
        headers: impl Iterator<Item = (&'a [u8], Option<&'a [u8]>)>,
    ) -> Option<Self> {
        let (mut position, mut columns) = (None, None);
        for (name, value) in headers {
            match name {
                POSITION_HEADER => position = value,
                SourceColumns::HEADER => columns = Some(serde_json::from_slice(value?).ok()?),
                _ => {}
            }
        }
        let mut words = str::from_utf8(position?).ok()?.split(' ');
        words.next().filter(|name| *name == stream)?;
        let position =
            Position { snapshot: words.next()?.parse().ok()?, number: words.next()?.parse().ok()? };
        Some(Self { position, ends_snapshot: words.any(|word| word == "end"), columns })
    }
}
