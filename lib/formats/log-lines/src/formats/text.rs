//! Finds the time and the level in a line of no particular format. The whole line is its message.

use super::{Entry, Format, balancers, split_at_byte};
use crate::level::{self, Level};
use crate::time::{Clock, LineTime, Stamp, scan};

/// Parses a line that starts with a time. `rest` follows the time.
#[inline]
pub(super) fn after_time<'a>(line: &'a str, stamp: Stamp, rest: &str) -> Entry<'a> {
    let level =
        level::in_header(rest, true).or_else(|| balancers::level(rest.trim_start_matches([':', ' '])));
    Entry::new(Format::Text, LineTime::Given(stamp), level, line)
}

pub(super) fn without_leading_time<'a>(line: &'a str, clock: &Clock) -> Entry<'a> {
    let own_level = level::in_header(line, false);
    let timed = split_at_byte(line, b' ').and_then(|(first_word, rest)| {
        time_after_word(first_word, rest.trim_start(), own_level, clock).or_else(|| unix_time_and_date(rest))
    });
    let (time, level) = match timed {
        Some((stamp, level)) => (LineTime::Given(stamp), level),
        None if scan::resembles_time(line.strip_prefix('[').unwrap_or(line)) => {
            (LineTime::Unreadable, own_level)
        }
        None => (LineTime::Absent, own_level.or_else(|| balancers::level(line))),
    };
    Entry::new(Format::Text, time, level, line)
}

/// Reads a time that is the second word, as Cassandra, Ruby and Redis write it. The header must also have a
/// level, since a sentence may mention a time too.
fn time_after_word(
    first_word: &str,
    rest: &str,
    own_level: Option<Level>,
    clock: &Clock,
) -> Option<(Stamp, Option<Level>)> {
    let (stamp, rest) = clock.leading(rest.strip_prefix('[').unwrap_or(rest))?;
    let is_redis =
        first_word.split_once(':').is_some_and(|(pid, role)| super::is_digits(pid) && role.len() == 1);
    let redis_level = || match rest.get(..3)? {
        " . " | " - " => Some(Level::Debug),
        " * " => Some(Level::Notice),
        " # " => Some(Level::Warning),
        _ => None,
    };
    let later_level = || level::in_header(rest.strip_prefix(']').unwrap_or(rest), true);
    let after_pid = || level::in_header(rest.strip_prefix(" #")?, true);
    let level = if is_redis { redis_level() } else { own_level.or_else(after_pid).or_else(later_level) };
    level.map(|level| (stamp, Some(level)))
}

/// Reads a Unix time that the date after it confirms, as the logs of supercomputers have them. Those of Blue Gene
/// go on with `RAS COMPONENT LEVEL`.
fn unix_time_and_date(text: &str) -> Option<(Stamp, Option<Level>)> {
    let (seconds, rest) = split_at_byte(text, b' ').filter(|(seconds, _)| seconds.len() == 10)?;
    let (date, rest) = split_at_byte(rest, b' ')?;
    let stamp = scan::unix(seconds).filter(|stamp| stamp.is_near(date))?;
    let mut words = rest.split(' ').skip(3);
    let level = words.next().filter(|kind| ["RAS", "NULL"].contains(kind)).and_then(|_| words.nth(1));
    Some((
        stamp,
        level.and_then(|word| Level::from_word(word).or((word == "FAILURE").then_some(Level::Error))),
    ))
}

/// Removes the escape sequences that colour text on a terminal.
pub(super) fn without_colours(line: &str) -> String {
    let mut pieces = line.split("\x1b[");
    let first = pieces.next().unwrap_or_default();
    let plain = pieces.map(|piece| {
        piece.trim_start_matches(|c: char| c.is_ascii_digit() || c == ';').strip_prefix('m').unwrap_or(piece)
    });
    std::iter::once(first).chain(plain).collect()
}
