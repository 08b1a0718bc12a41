//! Finds the time and the level in a line of no particular format. The whole line is its message.

use ndjson::ShapeCache;

use super::json::JsonParser;
use super::{Entry, Format, balancers, split_at_byte};
use crate::level::{self, Level};
use crate::row::EventLevel;
use crate::time::{Clock, LineTime, Stamp, scan};

/// The number of words or bracketed groups that may precede the time in a header.
const MAX_FIELDS_BEFORE_TIME: usize = 3;
const MAX_BYTES_BEFORE_TIME: usize = 120;

/// Parses a line that starts with a time. `rest` follows the time.
#[inline]
pub(super) fn after_time<'a>(line: &'a str, stamp: Stamp, rest: &str) -> Entry<'a> {
    let level =
        level::in_header(rest, true).or_else(|| balancers::level(rest.trim_start_matches([':', ' '])));
    Entry::new(Format::Text, LineTime::Given(stamp), level, line)
}

pub(super) fn without_leading_time<'a>(line: &'a str, clock: &Clock) -> Entry<'a> {
    let own_level = level::in_header(line, false);
    let timed = time_in_header(line, own_level, clock)
        .or_else(|| unix_time_and_date(split_at_byte(line, b' ')?.1))
        .or_else(|| time_in_json_start(line, clock));
    let (time, level) = match timed {
        Some((stamp, level)) => (LineTime::Given(stamp), level),
        None if scan::resembles_time(line.trim_prefix('[')) => (LineTime::Unreadable, own_level),
        None => (LineTime::Absent, own_level.or_else(|| balancers::level(line))),
    };
    Entry::new(Format::Text, time, level, line)
}

/// Reads a time that follows other fields of a header, such as a level and a thread. A sentence may mention a time
/// too, so only the first field may be a plain word, and the header must have a level or start with a bracket.
fn time_in_header(line: &str, own_level: Option<Level>, clock: &Clock) -> Option<(Stamp, Option<Level>)> {
    let mut depth = 0_u32;
    let mut field_count = 0;
    let mut field_start = 0;
    for (index, byte) in line.bytes().enumerate().take(MAX_BYTES_BEFORE_TIME) {
        match byte {
            b'[' | b'{' | b'(' => depth += 1,
            b']' | b'}' | b')' => depth = depth.saturating_sub(1),
            b' ' | b'\t' if depth == 0 && index > field_start => {
                let field = &line[field_start..index];
                let is_word =
                    field.bytes().all(|byte| byte.is_ascii_alphabetic()) && Level::from_word(field).is_none();
                field_count += 1;
                if field_count > MAX_FIELDS_BEFORE_TIME || field_count > 1 && is_word {
                    return None;
                }
            }
            b' ' | b'\t' | b',' | b'|' => {}
            _ => continue,
        }

        if depth == 0 && matches!(byte, b' ' | b'\t') {
            field_start = index + 1;
        }
        if let Some((stamp, rest)) = clock.leading(&line[index + 1..]) {
            let before = &line[..index];
            let level = own_level.or_else(|| level_around_time(before, rest));
            let is_header =
                level.is_some() || depth == 0 && before.starts_with('[') && before.trim_end().ends_with(']');
            return if is_header { Some((stamp, level)) } else { None };
        }
    }

    None
}

fn level_around_time(before: &str, after: &str) -> Option<Level> {
    // Redis writes `PID:ROLE TIME SIGN message`, where the sign is the level.
    let is_redis = before
        .trim_matches(['[', ']'])
        .split_once(':')
        .is_some_and(|(pid, role)| super::is_digits(pid) && role.len() == 1);
    let is_bracketed = before.starts_with('[');

    match after.as_bytes() {
        [b' ', b'.' | b'-', b' ', ..] if is_redis => Some(Level::Debug),
        [b' ', b'*', b' ', ..] if is_redis => Some(Level::Notice),
        [b' ', b'#', b' ', ..] if is_redis => Some(Level::Warning),
        // `[logger:level,TIME,…]`
        [b',', ..] if is_bracketed => Level::from_word(before.rsplit([':', '[', ',']).next()?),
        // `[thread] TIME e component`, where `a` would be an article.
        [b' ', letter, b' ', ..] if is_bracketed && b"diwef".contains(&letter.to_ascii_lowercase()) => {
            Level::from_letter(letter.to_ascii_uppercase())
        }
        _ => level::in_header(after.strip_prefix(" #").or(after.strip_prefix(']')).unwrap_or(after), true),
    }
}

/// Reads the first line of a JSON object that goes on in the next, as Elasticsearch writes those with a stack trace.
fn time_in_json_start(line: &str, clock: &Clock) -> Option<(Stamp, Option<Level>)> {
    let start = line.trim_end().strip_suffix(',').filter(|start| start.starts_with("{\""))?;
    let entry = JsonParser::shared().parse(
        &format!("{start}}}"),
        &mut ShapeCache::with_max_edges(0),
        Some(clock),
        &mut Vec::new(),
    )?;
    let level = if let EventLevel::Known(level) = entry.level { Some(level) } else { None };
    if let LineTime::Given(stamp) = entry.time { Some((stamp, level)) } else { None }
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
