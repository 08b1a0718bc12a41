//! Validates configuration files with `haproxy -c` and `keepalived -t`.

use std::path::Path;
use std::process::Command;
use std::time::Duration;

use process::{ProcessExit, RunOptions, RunOutput};

/// A daemon whose configuration file lb-apply recognizes by name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Daemon {
    Haproxy,
    Keepalived,
}

impl Daemon {
    /// The daemon that reads `path`; `None` for other files, which need no reload.
    pub(crate) fn for_config(path: &Path) -> Option<Self> {
        let name = path.file_name()?.to_str()?;
        [Self::Haproxy, Self::Keepalived].into_iter().find(|daemon| daemon.config_file_name() == name)
    }

    /// Returns the name of the daemon's configuration file.
    pub(crate) fn config_file_name(self) -> &'static str {
        match self {
            Self::Haproxy => "haproxy.cfg",
            Self::Keepalived => "keepalived.conf",
        }
    }

    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Haproxy => "haproxy",
            Self::Keepalived => "keepalived",
        }
    }
}

/// Timeout for the validation command.
const VALIDATION_TIMEOUT: Duration = Duration::from_secs(30);

/// Reason why a file did not pass validation.
pub(crate) enum ValidationError {
    /// The file is invalid. Holds one message per problem.
    Rejected(Vec<String>),
    /// The validation command could not be run.
    CannotRun(process::Error),
}

/// Validates the file at `path` with `daemon`'s own configuration check.
pub(crate) fn validate_config(daemon: Daemon, path: &Path) -> Result<(), ValidationError> {
    let reject = |reason: &str| Err(ValidationError::Rejected(vec![reason.to_owned()]));
    // `keepalived -t` exits with 0 for a missing file and for /dev/null.
    let config_bytes = match files::read(path, 16 << 20) {
        Ok(config_bytes) if path.is_file() => config_bytes,
        Ok(_) => return reject("not a regular file"),
        Err(error) => return reject(&error.to_string()),
    };
    if config_bytes.trim_ascii().is_empty() {
        return reject("empty");
    }

    let mut command = Command::new(daemon.name());
    match daemon {
        Daemon::Haproxy => command.arg("-c").arg("-f").arg(path),
        Daemon::Keepalived => {
            if !has_script_security(&config_bytes) {
                return reject(
                    "enable_script_security is missing: without it `keepalived -t` answers 6 and hides other errors",
                );
            }
            command.arg("-t").arg("-f").arg(path)
        }
    };

    let output = process::run(&mut command, &RunOptions::with_timeout(VALIDATION_TIMEOUT))
        .map_err(ValidationError::CannotRun)?;

    // A warning gives exit status 5, so accept only 0.
    if output.exit.success() { Ok(()) } else { Err(ValidationError::Rejected(error_messages(&output))) }
}

/// Returns a keepalived.conf for validation, with those track files in `directory` whose own directory below
/// /run does not exist yet. The units create it when they start, but `keepalived -t` of 2.3 requires it.
pub(crate) fn with_track_files_in(directory: &Path, config: &[u8]) -> Vec<u8> {
    let lines = config.split_inclusive(|byte| *byte == b'\n').map(|line| {
        let text = String::from_utf8_lossy(line);
        let mut words = text.split_whitespace();
        let file = words.next().filter(|keyword| *keyword == "file").and(words.next());
        match file.and_then(|file| file.trim_matches('"').rsplit_once('/')) {
            Some((parent, _)) if parent.starts_with("/run/") && !Path::new(parent).exists() => {
                text.replacen(parent, &directory.to_string_lossy(), 1).into_bytes()
            }
            _ => line.to_vec(),
        }
    });
    lines.flatten().collect()
}

/// Returns whether a keepalived.conf has `enable_script_security` outside a comment.
fn has_script_security(text: &[u8]) -> bool {
    text.split(|byte| *byte == b'\n').any(|line| {
        let line = line.split(|byte| matches!(byte, b'#' | b'!')).next().unwrap_or_default();
        line.split(u8::is_ascii_whitespace).any(|token| token == b"enable_script_security")
    })
}

/// Returns up to ten of the daemon's error messages without their log prefixes, or else its exit status.
fn error_messages(output: &RunOutput) -> Vec<String> {
    let mut lines: Vec<String> = [&output.stderr, &output.stdout]
        .into_iter()
        .flat_map(|stream| {
            String::from_utf8_lossy(stream).lines().filter_map(strip_log_prefix).collect::<Vec<_>>()
        })
        .collect();
    lines.dedup();
    lines.truncate(10);

    if lines.is_empty() {
        lines.push(match output.exit {
            ProcessExit::Code(code) => format!("status {code}"),
            ProcessExit::Signal(signal) => format!("ended by signal {signal}"),
            ProcessExit::TimedOut => format!("no answer within {} s", VALIDATION_TIMEOUT.as_secs()),
        });
    }
    lines
}

/// Strips haproxy's `[ALERT]    (123) : ` prefix; keepalived's lines have none. Returns `None` for notices,
/// summaries and empty lines.
fn strip_log_prefix(line: &str) -> Option<String> {
    if line.starts_with("[NOTICE]") || line.contains("Fatal errors found in configuration") {
        return None;
    }
    let message =
        line.strip_prefix('[').and_then(|rest| rest.split_once(") : ")).map_or(line, |(_, text)| text);
    let message = message.trim_prefix("config : ").trim();
    if message.is_empty() { None } else { Some(message.to_owned()) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn detects_the_daemon_from_the_file_name() {
        assert_eq!(Daemon::for_config(Path::new("/lab/lb1/haproxy.cfg")), Some(Daemon::Haproxy));
        assert_eq!(
            Daemon::for_config(Path::new("/etc/keepalived/keepalived.conf")),
            Some(Daemon::Keepalived)
        );
        assert_eq!(Daemon::for_config(Path::new("/etc/sysctl.d/90-lb.conf")), None);
    }

    #[test]
    fn a_comment_does_not_turn_script_security_on() {
        assert!(has_script_security(b"global_defs {\n    enable_script_security\n}\n"));
        assert!(!has_script_security(b"# enable_script_security\n! enable_script_security\n"));
    }

    #[test]
    fn only_a_missing_runtime_directory_of_a_track_file_is_replaced() {
        let config = |file| format!("track_file a {{\n  file \"{file}\"\n}}\nscript \"/run/absent/a\"\n");
        let staged =
            |file| String::from_utf8(with_track_files_in(Path::new("/s"), config(file).as_bytes())).unwrap();
        assert_eq!(staged("/run/absent/vip.track"), config("/s/vip.track"));
        for kept in ["/run/vip.track", "/absent/vip.track"] {
            assert_eq!(staged(kept), config(kept));
        }
    }

    #[test]
    fn strips_log_prefixes_and_drops_notices() {
        assert_eq!(strip_log_prefix("[ALERT]    (123) : config : bad").as_deref(), Some("bad"));
        assert_eq!(
            strip_log_prefix("(Line 3) Unknown keyword 'x'").as_deref(),
            Some("(Line 3) Unknown keyword 'x'")
        );
        assert_eq!(strip_log_prefix("[NOTICE]   (123) : haproxy version is 2.6.12"), None);
    }
}
