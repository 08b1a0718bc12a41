//! The level of a log line, in one lower-case vocabulary: that of syslog.

use std::str::FromStr;

/// The number of words of a header in which a level is looked for.
const MAX_HEADER_WORDS: usize = 10;
/// The number of bytes of a header in which a level is looked for.
const MAX_HEADER_BYTES: usize = 160;

/// The severity of an event. A greater one is worse.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[expect(missing_docs, reason = "the levels of syslog")]
pub enum Level {
    Debug,
    Info,
    Notice,
    Warning,
    Error,
    Critical,
    Alert,
    Emergency,
}

impl FromStr for Level {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        Self::from_word(text)
            .ok_or("not one of debug, info, notice, warning, error, critical, alert, emergency")
    }
}

impl Level {
    pub(crate) fn name(self) -> &'static str {
        ["debug", "info", "notice", "warning", "error", "critical", "alert", "emergency"][self as usize]
    }

    /// Reads a level in any spelling that logging libraries use.
    #[inline]
    pub(crate) fn from_word(word: &str) -> Option<Self> {
        let mut lowercase = (word.len() <= 16).then(|| ndjson::load_short(word.as_bytes()))?.to_le_bytes();
        lowercase.make_ascii_lowercase();
        Some(match &lowercase[..word.len()] {
            b"info" | b"inf" | b"information" | b"informational" => Self::Info,
            b"debug" | b"dbg" | b"dbug" | b"debu" | b"trace" | b"trc" | b"trce" | b"trac" | b"verbose"
            | b"vrb" | b"fine" | b"finer" | b"finest" | b"silly" => Self::Debug,
            [b'd', b'e', b'b', b'u', b'g', b'1'..=b'5'] | [b't', b'r', b'a', b'c', b'e', b'1'..=b'8'] => {
                Self::Debug
            }
            b"notice" => Self::Notice,
            b"warn" | b"warning" | b"wrn" => Self::Warning,
            b"err" | b"error" | b"erro" | b"eror" | b"severe" => Self::Error,
            b"crit" | b"critical" | b"fatal" | b"fata" | b"ftl" | b"panic" | b"pani" | b"dpanic" => {
                Self::Critical
            }
            b"alert" => Self::Alert,
            b"emerg" | b"emergency" => Self::Emergency,
            _ => return None,
        })
    }

    /// Reads the value of a field that is known to hold a level: a word, a letter or a number.
    #[inline]
    pub(crate) fn from_field(value: &str) -> Option<Self> {
        Self::from_word(value).or_else(|| {
            Some(match value.trim() {
                // 0 to 7 as in syslog, 10 to 60 as in pino and Bunyan.
                "0" => Self::Emergency,
                "1" => Self::Alert,
                "2" | "60" => Self::Critical,
                "3" | "50" | "fail" | "exception" => Self::Error,
                "4" | "40" => Self::Warning,
                "5" => Self::Notice,
                "6" | "30" | "LOG" | "Note" => Self::Info,
                "7" | "10" | "20" => Self::Debug,
                letter if letter.len() == 1 => Self::from_letter(letter.as_bytes()[0])?,
                // Go's slog writes levels between the named ones as `ERROR+4`.
                word => Self::from_word(word.split(['+', '-']).next()?)?,
            })
        })
    }

    /// Reads the initial of a level, as klog, etcd, Android and `MongoDB` write it.
    pub(crate) fn from_letter(letter: u8) -> Option<Self> {
        Some(match letter {
            b'D' | b'V' | b'T' => Self::Debug,
            b'I' => Self::Info,
            b'N' => Self::Notice,
            b'W' => Self::Warning,
            b'E' => Self::Error,
            b'F' | b'C' => Self::Critical,
            _ => return None,
        })
    }

    pub(crate) fn from_priority(priority: u8) -> Self {
        use Level::{Alert, Critical, Debug, Emergency, Error, Info, Notice, Warning};
        [Emergency, Alert, Critical, Error, Warning, Notice, Info, Debug][usize::from(priority & 7)]
    }

    pub(crate) fn from_http_status(status: &str) -> Self {
        match status.as_bytes().first() {
            Some(b'5') => Self::Error,
            Some(b'4') => Self::Warning,
            _ => Self::Info,
        }
    }
}

/// Finds the level in the header of a line. `header` starts after the line's time, if `has_time`.
///
/// Only numbers, bracketed words and names may precede the level, and it must stand out by capitals or
/// punctuation. So a word in a sentence never counts.
pub(crate) fn in_header(header: &str, has_time: bool) -> Option<Level> {
    let bytes = &header.as_bytes()[..header.len().min(MAX_HEADER_BYTES)];
    let is_delimiter =
        |byte: &u8| matches!(byte, b' ' | b'\t' | b'[' | b']' | b'{' | b'}' | b'<' | b'>' | b'|');
    let mut end = 0;
    // The number of brackets that are open.
    let mut depth = 0_u32;
    let mut numbers = 0;
    let mut is_header = has_time;

    for _ in 0..MAX_HEADER_WORDS {
        let start = end + bytes[end..].iter().position(|byte| !is_delimiter(byte))?;
        let before = &bytes[end..start];
        depth = before.iter().fold(depth, |depth, byte| match byte {
            b'[' | b'{' | b'<' => depth + 1,
            b']' | b'}' | b'>' => depth.saturating_sub(1),
            _ => depth,
        });
        end = bytes[start..].iter().position(is_delimiter).map_or(bytes.len(), |length| start + length);

        let word = header.get(start..end)?;
        let after = &header.as_bytes()[end..];
        let first = bytes[start];
        // Numbers and short runs of punctuation are skipped.
        if first.is_ascii_digit() || !first.is_ascii_alphabetic() && word.len() <= 3 {
            numbers += usize::from(first.is_ascii_digit());
            // A time of day shows that this is a header, even without a date.
            is_header |= word.contains(':');
            continue;
        }

        if let Some(value) = word.strip_prefix("level=").or_else(|| word.strip_prefix("lvl=")) {
            return Level::from_word(value.trim_matches('"'));
        }

        // `I NETWORK [thread]`, as `MongoDB` wrote until 4.2.
        let is_before_name = || {
            let mut words = header[end..].split_whitespace();
            start <= 1
                && words.next().is_some_and(is_capitals)
                && words.next().is_some_and(|word| word.starts_with('['))
        };
        // A single letter is a level only before ` |`, after exactly two numbers (Android's process and thread), or in
        // that old format.
        if word.len() == 1
            && has_time
            && (after.starts_with(b" |") || numbers == 2 && depth == 0 || is_before_name())
        {
            return Level::from_letter(first);
        }

        if word == "PHP" {
            return php_level(header[end..].trim_start());
        }

        // The word is set off by `[…]` or `<…>`, or by a column separator after it.
        let is_set_off = before.last() == Some(&b'[') && after.trim_ascii_start().starts_with(b"]")
            || has_time && before.last() == Some(&b'<') && after.starts_with(b">")
            || is_header && [&b"\t"[..], b"  ", b"|", b" |", b" - "].iter().any(|gap| after.starts_with(gap));
        let name = word.split([':', '/', ',']).next().unwrap_or_default();
        let is_label = word.len() == name.len() + 1 && word.ends_with(':') && (has_time || start == 0);

        // A Go panic gets its level as a stack trace.
        if let Some(level) = Level::from_word(name)
            && word != "panic:"
        {
            if is_capitals(name) || is_label || is_set_off && name == word {
                return Some(level);
            }
        } else if word == "fail:" && is_label || word == "Note" && is_set_off || word == "LOG" && has_time {
            return Level::from_field(name);
        }

        // `production.ERROR:`, `root:ERROR:text`
        let inner = || word.split(['.', ':']).nth(1).filter(|part| is_capitals(part) && word.contains(':'));
        if has_time && let Some(level) = inner().and_then(Level::from_word) {
            return Some(level);
        }

        let is_name = is_header && (is_set_off || word.trim_end_matches('.').contains(['.', '_', '/', '(']));
        // Python's root logger, and any name before `ERROR:`.
        let is_logger = || {
            let label = header[end..].trim_start().split_once(':').map_or("", |(label, _)| label);
            has_time && (word == "root" || is_capitals(label) && Level::from_word(label).is_some())
        };
        // Any other word outside brackets starts the message, so no level follows.
        if depth == 0 && !is_name && !is_logger() && !word.contains('=') {
            break;
        }
    }

    None
}

/// Reads what follows `PHP` in a line such as `PHP Fatal error:  Uncaught …`.
fn php_level(text: &str) -> Option<Level> {
    match text.split_once(':')?.0 {
        "Fatal error" | "Parse error" | "Recoverable fatal error" => Some(Level::Critical),
        "Deprecated" | "Strict Standards" => Some(Level::Notice),
        word => Level::from_word(word),
    }
}

fn is_capitals(word: &str) -> bool {
    !word.bytes().any(|byte| byte.is_ascii_lowercase())
}
