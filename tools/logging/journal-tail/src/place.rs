//! How far reading came, and whether that is still there.

use std::time::{SystemTime, UNIX_EPOCH};

use serde::{Deserialize, Serialize};

/// The form of the state that is written now.
pub(crate) const VERSION: u32 = 1;

/// Where an entry is, as journalctl tells it: `s=FILE'S ID;i=NUMBER;b=BOOT;m=TIME SINCE BOOT;t=TIME;x=SUM`.
///
/// Files of one machine that follow one another have one id, and their entries one row of numbers.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Cursor(pub(crate) String);

impl Cursor {
    fn part(&self, name: &str) -> &str {
        let mut parts = self.0.split(';').filter_map(|part| part.split_once('='));
        parts.find(|(other, _)| *other == name).map_or("", |(_, value)| value)
    }

    fn number(&self) -> u64 {
        u64::from_str_radix(self.part("i"), 16).unwrap_or_default()
    }

    /// When the journal took the entry, in microseconds since 1970.
    pub(crate) fn time_us(&self) -> i64 {
        i64::from_str_radix(self.part("t"), 16).unwrap_or_default()
    }

    fn is_of_file(&self, other: &Self) -> bool {
        self.part("s") == other.part("s")
    }

    /// Whether both say the same of the same moment. journald gives what it had in memory new numbers
    /// when it writes it to the disk.
    fn is_copy_of(&self, other: &Self) -> bool {
        ["b", "m", "t", "x"].into_iter().all(|name| self.part(name) == other.part(name))
    }
}

/// The last entry that was given.
///
/// journald reads its clock once for all that waits, so many entries may be of one microsecond, in several
/// files: then the order of the files is not that in which they were given.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Place {
    pub(crate) cursor: Option<Cursor>,
    /// The last ones of other files in the same microsecond.
    beside: Vec<Cursor>,
    /// The first one in this microsecond.
    first: Option<Cursor>,
    /// How many there were in it.
    count: u64,
    /// The `--since` of the first run, in microseconds since 1970, until there is a cursor.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) since_us: Option<u64>,
}

impl Place {
    /// Records where reading starts while there is no cursor; true if that changed. A later time is ignored,
    /// since a scheduled `--since "$(date …)"` would skip the entries between two runs.
    pub(crate) fn start_at(&mut self, since: SystemTime) -> bool {
        let since_us = since.duration_since(UNIX_EPOCH).unwrap_or_default().as_micros();
        let since_us = u64::try_from(since_us).unwrap_or(u64::MAX);
        let is_changed = self.cursor.is_none() && self.since_us.is_none_or(|saved| since_us < saved);
        if is_changed {
            self.since_us = Some(since_us);
        }
        is_changed
    }

    /// Another entry was given.
    pub(crate) fn pass(&mut self, cursor: Cursor) {
        match self.cursor.take() {
            Some(last) if last.time_us() == cursor.time_us() => {
                self.beside.push(last);
                self.beside.retain(|other| !other.is_of_file(&cursor));
                self.count += 1;
            }
            _ => {
                self.beside.clear();
                (self.first, self.count) = (Some(cursor.clone()), 1);
            }
        }
        self.cursor = Some(cursor);
        self.since_us = None;
    }
}

/// Reading goes on from a place: what comes first tells whether it is still there.
#[derive(Debug)]
pub(crate) struct Resumed {
    from: Place,
    /// So many entries that came from memory to the disk are yet to be passed over; none if that is not
    /// known yet.
    copies: Option<u64>,
    is_settled: bool,
}

/// What an entry is to who goes on.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Met {
    /// It was given before.
    Old,
    /// It comes next.
    New,
    /// It is new, and so many before it are gone; none if nobody can count them.
    Behind(Option<u64>),
}

impl Resumed {
    pub(crate) fn new(from: &Place) -> Self {
        Self { is_settled: from.cursor.is_none(), from: from.clone(), copies: None }
    }

    pub(crate) fn meet(&mut self, cursor: &Cursor) -> Met {
        let Some(last) = &self.from.cursor else { return Met::New };
        if cursor.time_us() == last.time_us() {
            let known = self.from.beside.iter().chain([last]).find(|other| other.is_of_file(cursor));
            let was_given = match known {
                Some(other) => cursor.number() <= other.number(),
                None => self.is_copy(cursor),
            };
            self.is_settled |= was_given;
            return if was_given { Met::Old } else { Met::New };
        }
        if std::mem::replace(&mut self.is_settled, true) {
            return Met::New;
        }
        // Whichever of its files journald writes to, it counts on.
        match cursor.number().checked_sub(last.number()) {
            Some(1) => Met::New,
            Some(steps) if cursor.is_of_file(last) && steps > 1 => Met::Behind(Some(steps - 1)),
            _ => Met::Behind(None),
        }
    }

    /// Whether an entry of a file that was not there before is one of those that were.
    fn is_copy(&mut self, cursor: &Cursor) -> bool {
        let is_first = self.from.first.as_ref().is_some_and(|first| first.is_copy_of(cursor));
        let copies = self.copies.get_or_insert(if is_first { self.from.count } else { 0 });
        let is_copy = *copies > 0;
        *copies = copies.saturating_sub(1);
        is_copy
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn cursor(file: char, number: u64, time: u64, sum: u64) -> Cursor {
        Cursor(format!("s={file};i={number:x};b=b;m={time:x};t={time:x};x={sum:x}"))
    }

    /// Passes these, stops, and tells what comes then.
    fn resumed(given: &[Cursor], then: &[Cursor]) -> Vec<Met> {
        let mut place = Place::default();
        given.iter().for_each(|cursor| place.pass(cursor.clone()));
        let mut resumed = Resumed::new(&place);
        then.iter().map(|cursor| resumed.meet(cursor)).collect()
    }

    #[test]
    fn who_goes_on_knows_what_was_given_in_the_same_microsecond() {
        let (a1, a2, a3) = (cursor('a', 1, 7, 1), cursor('a', 2, 7, 1), cursor('a', 3, 7, 1));
        let (b4, b5) = (cursor('b', 4, 7, 1), cursor('b', 5, 7, 2));
        assert_eq!(
            resumed(&[a1.clone(), b4.clone(), a2.clone()], &[b4, a2, b5, a3]),
            [Met::Old, Met::Old, Met::New, Met::New]
        );
        assert_eq!(resumed(&[], &[a1]), [Met::New]);
    }

    #[test]
    fn entries_that_are_gone_are_counted_where_they_had_numbers() {
        let last = cursor('a', 0xa, 7, 1);
        let first = |cursor: Cursor| resumed(std::slice::from_ref(&last), &[cursor]).remove(0);
        assert_eq!(first(cursor('a', 0xb, 9, 2)), Met::New, "its file is gone, and nothing was in between");
        assert_eq!(first(cursor('b', 0xb, 9, 2)), Met::New, "a user's journal goes on with the numbers");
        assert_eq!(first(cursor('a', 0x10, 9, 2)), Met::Behind(Some(5)));
        assert_eq!(first(cursor('c', 1, 9, 2)), Met::Behind(None));
    }

    #[test]
    fn what_came_from_memory_to_the_disk_is_not_new() {
        let given = [cursor('a', 8, 7, 1), cursor('a', 9, 7, 1)];
        let copies = [cursor('c', 1, 7, 1), cursor('c', 2, 7, 1), cursor('c', 3, 7, 1), cursor('c', 4, 8, 1)];
        assert_eq!(resumed(&given, &copies), [Met::Old, Met::Old, Met::New, Met::New]);
        let other = [cursor('c', 1, 7, 5), cursor('a', 9, 7, 1), cursor('a', 10, 8, 1)];
        assert_eq!(resumed(&given, &other), [Met::New, Met::Old, Met::New], "it is another's");
    }
}
