//! Finds the level of a log line, and names it in one lower-case vocabulary: that of syslog.

/// The number of leading words in which a level is looked for: enough for a date, a time, a zone and a thread.
const MAX_HEADER_WORDS: usize = 5;
/// The number of leading bytes in which a level is looked for.
const MAX_HEADER_BYTES: usize = 80;

/// Returns the syslog name of a level, in any spelling that logging libraries use.
pub(crate) fn normalize(word: &str) -> Option<&'static str> {
    let mut buffer = [0; 13];
    let word = buffer.get_mut(..word.len()).map(|lowercase| {
        lowercase.copy_from_slice(word.as_bytes());
        lowercase.make_ascii_lowercase();
        &*lowercase
    });
    Some(match word? {
        b"info" | b"information" | b"informational" => "info",
        b"debug" | b"trace" | b"verbose" | b"fine" | b"finer" | b"finest" => "debug",
        b"notice" => "notice",
        b"warn" | b"warning" => "warning",
        b"err" | b"error" | b"severe" => "error",
        b"crit" | b"critical" | b"fatal" | b"panic" | b"dpanic" => "critical",
        b"alert" => "alert",
        b"emerg" | b"emergency" => "emergency",
        _ => return None,
    })
}

/// Returns the name of a numeric level: 0 to 7 as in syslog, or 10 to 60 as in pino and Bunyan.
pub(crate) fn from_number(number: &str) -> Option<&'static str> {
    Some(match number {
        "0" => "emergency",
        "1" => "alert",
        "2" | "60" => "critical",
        "3" | "50" => "error",
        "4" | "40" => "warning",
        "5" => "notice",
        "6" | "30" => "info",
        "7" | "10" | "20" => "debug",
        _ => return None,
    })
}

/// Returns the level in the header of a line of text: klog's letter, logfmt's `level=`, or a word in capitals
/// or brackets. Only a time and bracketed names may precede it, so a word in a sentence never counts.
pub(crate) fn detect(line: &str) -> Option<&'static str> {
    if let [letter @ (b'I' | b'W' | b'E' | b'F'), date @ .., b' ', _, _, b':'] =
        line.as_bytes().get(..9).unwrap_or_default()
        && date.iter().all(u8::is_ascii_digit)
    {
        return Some(match letter {
            b'I' => "info",
            b'W' => "warning",
            b'E' => "error",
            _ => "critical",
        });
    }
    let header = &line[..line.floor_char_boundary(MAX_HEADER_BYTES)];
    for word in header.split_ascii_whitespace().take(MAX_HEADER_WORDS) {
        if word.starts_with(|c: char| c.is_ascii_digit()) {
            continue;
        }
        if let Some(value) = word.strip_prefix("level=").or_else(|| word.strip_prefix("lvl=")) {
            return normalize(value.trim_matches('"'));
        }
        let bracketed = word.trim_end_matches(':').strip_prefix('[').and_then(|word| word.strip_suffix(']'));
        let capitals =
            word.split(':').next().filter(|word| word.bytes().all(|byte| byte.is_ascii_uppercase()));
        if let Some(level) = bracketed.or(capitals).and_then(normalize) {
            return Some(level);
        }
        if !(word.starts_with('[') || word.contains('=') || ["-", "|", "UTC"].contains(&word)) {
            break;
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn finds_the_level_in_usual_headers() {
        for (line, level) in [
            ("2026/03/01 08:15:02 [emerg] 1#1: bind() failed", "emergency"),
            ("2026-03-01T08:15:02.001+01:00  WARN 77 --- [main] a.B : slow", "warning"),
            ("08:15:02.001 [pool-1] ERROR a.B - closed", "error"),
            ("E0301 08:15:02.000001       1 leaderelection.go:332] lost", "error"),
            ("time=\"2026-03-01T08:15:02Z\" level=fatal msg=\"no socket\"", "critical"),
            ("[ERROR] plugin/errors: 2 a.lan. A: timeout", "error"),
            ("WARNING:root:disk is 91 % full", "warning"),
            ("2026-03-01 08:15:02.001 UTC [41] FATAL:  role does not exist", "critical"),
        ] {
            assert_eq!(detect(line), Some(level), "{line}");
        }
    }

    #[test]
    fn a_word_in_a_sentence_is_no_level() {
        for line in [
            "no ERROR was found",
            "Error handling is on",
            "2026-03-01 retrying after ERROR",
            "E0301",
            "",
            "é",
        ] {
            assert_eq!(detect(line), None, "{line}");
        }
    }
}
