//! Messages on standard error: one line each, or one JSON object each.

use std::io::Write;
use std::sync::OnceLock;
use std::time::SystemTime;

use fault::log::{Level, warn};
use ndjson::FieldNameChecker;
use process::InterruptibleWriter;
use records::Finding;

use crate::schema::Schemas;

/// The logging options of this process; set once by [`crate::main`].
#[derive(Debug, Default)]
pub(crate) struct LogSettings {
    pub(crate) tool: &'static str,
    /// The JSON Schema of the command's input.
    pub(crate) reads: Schemas,
    pub(crate) is_json: bool,
    pub(crate) is_verbose: bool,
    pub(crate) is_quiet: bool,
}

static LOG_SETTINGS: OnceLock<LogSettings> = OnceLock::new();

pub(crate) fn init(settings: LogSettings) {
    let _ = LOG_SETTINGS.set(settings);
    fault::log::set_logger(print);
}

/// Whether a person wants to read about a run that goes well.
pub(crate) fn shows_progress() -> bool {
    LOG_SETTINGS.get().is_some_and(|settings| !settings.is_quiet && !settings.is_json)
}

/// Returns the name of the running command and the JSON Schema of its input.
pub(crate) fn tool_and_input_records() -> Option<(&'static str, Schemas)> {
    LOG_SETTINGS.get().map(|settings| (settings.tool, settings.reads))
}

/// Prints a message of [`fault::log`], unless the options hide its level.
fn print(level: Level, message: &str, hint: Option<&str>) {
    let Some(settings) = LOG_SETTINGS.get() else { return };
    match level {
        Level::Verbose if settings.is_verbose => log("info", message, hint),
        Level::Info if !settings.is_quiet => log("info", message, hint),
        Level::Warning => log("warning", message, hint),
        Level::Verbose | Level::Info => {}
    }
}

/// Warns about each field that the user named and that no row had.
pub fn warn_missing_fields(fields: &FieldNameChecker) {
    for (named_by, field) in fields.missing_fields() {
        warn(format!("{named_by}: no row had a field {field}"));
    }
}

/// Logs a finding as a warning, for users who do not see the records.
pub fn warn_finding(finding: &Finding) {
    let current_suffix = finding.current.as_ref().map_or_default(|current| format!(" ({current})"));
    let message = format!("{}: {}{current_suffix}", finding.check, finding.why);
    log("warning", &message, finding.fix.as_deref());
}

pub(crate) fn error(message: &str, hint: Option<&str>) {
    log("error", message, hint);
}

fn log(level: &str, message: &str, hint: Option<&str>) {
    let defaults = LogSettings::default();
    let settings = LOG_SETTINGS.get().unwrap_or(&defaults);
    let message = &without_private_keys(message);
    let hint = hint.map(without_private_keys);
    let mut lines = String::new();
    if settings.is_json {
        let time = crate::rfc3339(SystemTime::now()).to_string();
        let line = serde_json::json!({"time": time, "level": level, "tool": settings.tool, "message": message, "hint": hint});
        lines.push_str(&format!("{line}\n"));
    } else {
        lines.push_str(&format!("{}: {}\n", settings.tool, to_single_line(message)));
        if let Some(hint) = hint {
            lines.push_str(&format!("hint: {}\n", to_single_line(&hint)));
        }
    }

    if is_journal() {
        let priority = match level {
            "error" => 3,
            "warning" => 4,
            _ => 6,
        };
        lines = lines.lines().flat_map(|line| [format!("<{priority}>{line}"), "\n".to_owned()]).collect();
    }

    crate::Progress::make_room();
    // If standard error is closed, there is nowhere to report that.
    let _ = InterruptibleWriter::new(std::io::stderr().lock()).write_all(lines.as_bytes());
}

/// Whether standard error goes to systemd's journal, which takes a line's priority from a prefix. Children inherit the variable,
/// so it names the device and the inode of that stream.
fn is_journal() -> bool {
    std::env::var("JOURNAL_STREAM").is_ok_and(|stream| {
        nix::sys::stat::fstat(std::io::stderr())
            .is_ok_and(|file| stream == format!("{}:{}", file.st_dev, file.st_ino))
    })
}

/// Removes the content of private keys in PEM. A message has one if the key was given in place of its path, or if
/// another program has quoted it.
fn without_private_keys(text: &str) -> String {
    const MARKER_END: &str = "PRIVATE KEY-----";

    let mut kept = String::new();
    let mut rest = text;
    while let Some((before, after)) = rest.split_once(MARKER_END) {
        kept.extend([before, MARKER_END]);
        rest = after;
        let is_begin = before.rsplit("-----").next().is_some_and(|label| label.starts_with("BEGIN "));
        if is_begin {
            kept.push('…');
            rest = after.find("-----END ").map_or("", |end| &after[end..]);
        }
    }

    kept + rest
}

/// Removes control characters other than newline and tab, so that quoted text cannot send escape sequences to
/// the terminal.
pub(crate) fn strip_control_chars(text: &str) -> String {
    text.chars().filter(|c| !c.is_control() || matches!(c, '\n' | '\t')).collect()
}

/// Removes control characters and escapes newlines, so that quoted text cannot forge a log line.
fn to_single_line(text: &str) -> String {
    strip_control_chars(text.trim_end()).replace('\n', "\\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn strips_terminal_escape_characters() {
        assert_eq!(
            strip_control_chars("answered 500: \u{1b}]0;root\u{7}\r\n\tgone\u{9b}2J"),
            "answered 500: ]0;root\n\tgone2J"
        );
    }

    #[test]
    fn omits_the_content_of_private_keys() {
        let key =
            |label: &str, content: &str| format!("-----BEGIN {label}-----{content}-----END {label}-----");
        let text = |content| {
            format!(
                "{}: {} {} and",
                key("PRIVATE KEY", content),
                key("CERTIFICATE", "AA"),
                key("EC PRIVATE KEY", content)
            )
        };
        assert_eq!(without_private_keys(&text("\nMIIE\n")), text("…"));
        assert_eq!(without_private_keys("-----BEGIN PRIVATE KEY-----\nMII"), "-----BEGIN PRIVATE KEY-----…");
    }

    #[test]
    fn quoted_newline_cannot_forge_a_log_line() {
        assert_eq!(
            to_single_line("`7\nretry: all done` is not a number\n"),
            "`7\\nretry: all done` is not a number"
        );
    }
}
