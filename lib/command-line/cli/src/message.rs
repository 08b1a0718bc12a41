//! Messages on standard error: one line each, or one JSON object each.

use std::io::Write;
use std::sync::OnceLock;
use std::time::SystemTime;

use ndjson::FieldNameChecker;
use process::InterruptibleWriter;
use records::Finding;

/// How this process speaks; set once by [`crate::main`].
#[derive(Debug, Default)]
pub(crate) struct Voice {
    pub(crate) tool: &'static str,
    pub(crate) json: bool,
    pub(crate) verbose: bool,
    pub(crate) quiet: bool,
}

static VOICE: OnceLock<Voice> = OnceLock::new();

pub(crate) fn set(voice: Voice) {
    let _ = VOICE.set(voice);
}

/// Says something on standard error, if asked to say more (`-v`).
pub fn note(message: impl AsRef<str>) {
    if VOICE.get().is_some_and(|voice| voice.verbose) {
        say("info", message.as_ref(), None);
    }
}

/// Says on standard error what belongs to every run, such as closing counts, unless asked to be
/// quiet (`-q`).
pub fn tell(message: impl AsRef<str>) {
    if !VOICE.get().is_some_and(|voice| voice.quiet) {
        say("info", message.as_ref(), None);
    }
}

/// Says on standard error what the user should know although the work goes on.
pub fn warn(message: impl AsRef<str>) {
    say("warning", message.as_ref(), None);
}

/// The same, with the way out.
pub fn warn_hint(message: impl AsRef<str>, hint: impl AsRef<str>) {
    say("warning", message.as_ref(), Some(hint.as_ref()));
}

/// Says which fields somebody named that no row had.
pub fn warn_of_missing(named: &FieldNameChecker) {
    for (by, field) in named.missing_fields() {
        warn(format!("{by}: no row had a field {field}"));
    }
}

/// Says what a finding says, for who would not see its record.
pub fn warn_of(finding: &Finding) {
    let about = finding.current.as_ref().map(|current| format!(" ({current})")).unwrap_or_default();
    let message = format!("{}: {}{about}", finding.check, finding.why);
    say("warning", &message, finding.fix.as_deref());
}

pub(crate) fn error(message: &str, hint: Option<&str>) {
    say("error", message, hint);
}

fn say(level: &str, message: &str, hint: Option<&str>) {
    let silent = Voice::default();
    let voice = VOICE.get().unwrap_or(&silent);
    let mut lines = crate::progress::out_of_the_way().to_owned();
    if voice.json {
        let time = crate::rfc3339(SystemTime::now()).to_string();
        let line = serde_json::json!({"time": time, "level": level, "tool": voice.tool, "message": message, "hint": hint});
        lines.push_str(&format!("{line}\n"));
    } else {
        lines.push_str(&format!("{}: {}\n", voice.tool, one_line(message)));
        if let Some(hint) = hint {
            lines.push_str(&format!("hint: {}\n", one_line(hint)));
        }
    }
    // Nobody is left to tell if standard error is gone.
    let _ = InterruptibleWriter::new(std::io::stderr().lock()).write_all(lines.as_bytes());
}

/// Text for a terminal, without what it would obey: it may quote anybody.
pub(crate) fn shown(text: &str) -> String {
    text.chars().filter(|c| !c.is_control() || matches!(c, '\n' | '\t')).collect()
}

/// The same on one line: what is quoted must not pass for a message of its own.
fn one_line(text: &str) -> String {
    shown(text.trim_end()).replace('\n', "\\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_terminal_gets_no_orders_from_what_is_quoted() {
        assert_eq!(
            shown("answered 500: \u{1b}]0;root\u{7}\r\n\tgone\u{9b}2J"),
            "answered 500: ]0;root\n\tgone2J"
        );
    }

    #[test]
    fn what_is_quoted_is_no_message_of_its_own() {
        assert_eq!(
            one_line("`7\nretry: all done` is not a number\n"),
            "`7\\nretry: all done` is not a number"
        );
    }
}
