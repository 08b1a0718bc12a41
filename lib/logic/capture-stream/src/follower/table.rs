//! Takes the messages of one table that continue its copy without a gap.

use message::change::{self, Decoder, Event};
use records::{Reject, RowError};

use super::{Change, Copies, CopyState, Rejected};
use crate::{Marks, Position};

/// Makes rejected rows durable.
pub(super) type KeepRejects<'a> = &'a mut dyn FnMut(&str, Vec<Reject>) -> fault::Result<()>;

#[derive(Default)]
pub(super) struct Table {
    topic: String,
    /// The state that the copy has committed.
    pub(super) stored: Option<CopyState>,
    /// The state that it will have once all messages that were taken are committed.
    taken: Option<CopyState>,
    pub(super) is_in_snapshot: bool,
    /// The offsets and values of the messages that the copy has not got yet.
    pending: Vec<(i64, Vec<u8>)>,
    pending_rejects: Vec<Reject>,
    pub(super) pending_bytes: usize,
}

fn reject(offset: i64, value: &[u8], error: RowError) -> Reject {
    error.into_reject(offset.cast_unsigned(), value, value.len() as u64)
}

impl Table {
    pub(super) fn new(topic: &str, stored: Option<CopyState>) -> Self {
        Self { topic: topic.to_owned(), taken: stored.clone(), stored, ..Self::default() }
    }

    pub(super) fn position(&self) -> Position {
        self.taken.as_ref().map_or_default(|state| state.position)
    }

    /// Returns the offset of the first change that waits for a commit.
    pub(super) fn first_waiting_offset(&self) -> Option<i64> {
        if self.is_in_snapshot { None } else { self.pending.first().map(|(offset, _)| *offset) }
    }

    /// Takes a message if it is the next one, or starts a snapshot that is not older than `latest_snapshot`.
    pub(super) fn push(
        &mut self,
        (offset, value, marks): (i64, &[u8], Option<Marks>),
        latest_snapshot: u64,
        copies: &mut dyn Copies,
        keep: KeepRejects,
    ) -> fault::Result<()> {
        let current = self.position();
        let Some(Marks { position, ends_snapshot, columns }) = marks else {
            if let Some(taken) = &mut self.taken {
                taken.offset = offset + 1;
                self.pending_bytes += value.len() + size_of::<Reject>();
                self.pending_rejects.push(reject(
                    offset,
                    value,
                    RowError::whole_row("the capture has not written this message"),
                ));
            }
            return Ok(());
        };

        match (&mut self.taken, columns) {
            (_, Some(columns))
                if position.number == 0 && position > current && position.snapshot >= latest_snapshot =>
            {
                self.flush(copies, keep)?;
                copies.abort(&self.topic);
                copies.begin_snapshot(&self.topic, &columns)?;
                self.taken =
                    Some(CopyState { position, offset: offset + 1, columns, ..CopyState::default() });
                self.is_in_snapshot = true;
            }
            (Some(taken), columns) if position == current.next() => {
                taken.position = position;
                taken.offset = offset + 1;
                if let Some(columns) = columns {
                    taken.columns = columns;
                }
                self.pending_bytes += value.len();
                self.pending.push((offset, value.to_vec()));
            }
            _ => return Ok(()),
        }

        if ends_snapshot {
            self.flush(copies, keep)?;
            self.commit(copies)?;
        }
        Ok(())
    }

    /// Passes the pending messages to the copy, and commits them unless they belong to a snapshot.
    pub(super) fn flush(&mut self, copies: &mut dyn Copies, keep: KeepRejects) -> fault::Result<()> {
        if self.pending_bytes == 0 {
            return Ok(());
        }

        let Some(taken) = self.taken.as_mut() else { return Ok(()) };
        let pending = std::mem::take(&mut self.pending);
        let mut rejects = std::mem::take(&mut self.pending_rejects);
        self.pending_bytes = 0;

        let mut decoder = Decoder::default();
        rejects.extend(match self.stored.as_ref().filter(|_| !self.is_in_snapshot) {
            None => {
                let decode = |value| change::read(value)?.snapshot_row();
                write(&pending, decode, |rows| copies.append_rows(&self.topic, rows))?
            }
            Some(base) => {
                let decode = |value| match decoder.decode(value).ok()?? {
                    Event::Row(row) => Some(Change::Row(Box::new(row))),
                    Event::Truncate(_) => Some(Change::Truncate),
                    _ => None,
                };
                write(&pending, decode, |changes| copies.apply(&self.topic, base, &taken.columns, changes))?
            }
        });

        taken.rejected += rejects.len() as u64;
        if !rejects.is_empty() {
            keep(&self.topic, rejects)?;
        }
        if self.is_in_snapshot { Ok(()) } else { self.commit(copies) }
    }

    /// Like [`Self::flush`], but the changes after `cut` go on waiting.
    pub(super) fn flush_until(
        &mut self,
        cut: Position,
        copies: &mut dyn Copies,
        keep: KeepRejects,
    ) -> fault::Result<()> {
        let Some(taken) = &mut self.taken else { return Ok(()) };
        if self.is_in_snapshot || taken.position.snapshot != cut.snapshot || taken.position <= cut {
            return self.flush(copies, keep);
        }

        let later_count = usize::try_from(taken.position.number - cut.number).unwrap_or(usize::MAX);
        if later_count >= self.pending.len() {
            return Ok(());
        }

        // `flush` commits `taken`, so that is set back to the cut, and restored afterwards.
        let later = self.pending.split_off(self.pending.len() - later_count);
        let last_position = std::mem::replace(&mut taken.position, cut);
        let next_offset = std::mem::replace(&mut taken.offset, later[0].0);
        self.flush(copies, keep)?;

        if let Some(taken) = &mut self.taken {
            taken.position = last_position;
            taken.offset = next_offset;
        }

        self.pending_bytes = later.iter().map(|(_, value)| value.len()).sum();
        self.pending = later;
        Ok(())
    }

    fn commit(&mut self, copies: &mut dyn Copies) -> fault::Result<()> {
        if let Some(state) = &self.taken {
            copies.commit(&self.topic, state)?;
        }
        self.stored = self.taken.clone();
        self.is_in_snapshot = false;
        Ok(())
    }
}

/// Decodes messages and stores them. Returns those that fail either step.
fn write<'a, T>(
    messages: &'a [(i64, Vec<u8>)],
    mut decode: impl FnMut(&'a [u8]) -> Option<T>,
    store: impl FnOnce(&[T]) -> fault::Result<Rejected>,
) -> fault::Result<Vec<Reject>> {
    let mut items = Vec::new();
    let mut origins = Vec::new();
    let mut rejects = Vec::new();
    for (offset, value) in messages {
        if let Some(item) = decode(value) {
            items.push(item);
            origins.push((*offset, value));
        } else {
            rejects.push(reject(*offset, value, RowError::whole_row("not a change record")));
        }
    }

    rejects.extend(
        store(&items)?.into_iter().map(|(index, error)| reject(origins[index].0, origins[index].1, error)),
    );
    Ok(rejects)
}
