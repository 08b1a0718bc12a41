//! Detects continuation lines: stack traces of Java, Python, Go, .NET, Ruby, PHP and Node, and any indented line.

use serde::{Deserialize, Serialize};

/// Where the current event is in a stack trace.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Trace {
    #[default]
    None,
    /// A Python traceback, whose last line is not indented, as in `ValueError: no number`.
    Python,
    /// A Go trace, in which function names are not indented and blank lines separate goroutines.
    Go,
    /// After the header of an exception, whose message may have more lines before the first frame.
    Message,
    /// After `file.js:3`, which Node follows with that line of source, a caret and the error.
    Source,
    /// After Node's caret, or its unindented line of source.
    Thrown,
    Ruby,
    /// A PHP trace, whose frames are numbered and not indented.
    Php,
    /// Among the frames of any other trace, or after its end.
    Frames,
}

/// Whether a line belongs to the event before it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Continuation {
    No,
    /// The line is indented or empty, and nothing more.
    Layout,
    /// The line belongs to the event unless it has a header of its own.
    UnlessHeader,
    Trace,
}

/// The starts of lines that occur only within a trace.
const INNER_PREFIXES: [&str; 13] = [
    "Caused by: ",
    "Suppressed: ",
    "Wrapped by: ",
    "... ",
    "--- End of ",
    "---> ",
    "During handling of ",
    "The above exception ",
    "Did you mean?",
    "Require stack:",
    "Node.js v",
    "[SQL: ",
    "(Background on this error",
];
const GO_PREFIXES: [&str; 9] = [
    "created by ",
    "[signal ",
    "panic: ",
    "fatal error: ",
    "exit status ",
    "runtime stack:",
    "runtime: ",
    "...",
    "PC=0x",
];

impl Trace {
    /// Returns the state after the first line of an event.
    #[inline]
    pub(crate) fn at_start(line: &str) -> Self {
        match Self::detect(line) {
            Self::Frames => Self::Message,
            Self::None if line.starts_with("Error: ") => Self::Message,
            trace => trace,
        }
    }

    /// Returns the kind of trace that starts with this line.
    #[inline]
    fn detect(line: &str) -> Self {
        if !line.starts_with(|first: char| first.is_ascii_alphabetic() || "/.-".contains(first)) {
            Self::None
        } else if starts_with_any(line, &["panic: ", "fatal error: ", "SIGQUIT: "]) || is_goroutine(line) {
            Self::Go
        } else if line.starts_with("Traceback (") {
            Self::Python
        } else if starts_with_any(
            line,
            &["Exception in thread ", "Unhandled exception", "Unhandled Exception"],
        ) {
            Self::Message
        } else {
            Self::detect_by_first_word(line)
        }
    }

    fn detect_by_first_word(line: &str) -> Self {
        let first_word = &line[..memchr::memchr(b' ', line.as_bytes()).unwrap_or(line.len())];
        if first_word.ends_with(":in") && is_ruby_location(line) {
            return Self::Ruby;
        }
        if first_word.len() == line.len() && is_script_location(line) {
            return Self::Source;
        }

        let name = first_word.trim_end_matches(':');
        let after = &line[first_word.len()..];

        // Node and .NET put a code after the name, and Rails the message, in brackets.
        let is_header =
            name.len() < first_word.len() || after.is_empty() || starts_with_any(after, &[" [", " ("]);
        let is_class = ["Exception", "Error", "Throwable"].iter().any(|kind| name.ends_with(kind))
            && name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"._$:".contains(&byte));
        let is_rails_class = name.contains("::") && line.ends_with("):");
        // A name with a dot, such as `java.io.IOException`, may be followed by more lines of its message.
        match (is_header && (is_class || is_rails_class), name.contains('.')) {
            (true, true) => Self::Message,
            (true, false) if name != "Error" => Self::Frames,
            _ => Self::None,
        }
    }

    /// Whether the event has a stack trace of an error.
    pub(crate) fn is_error(self) -> bool {
        !matches!(self, Self::None | Self::Source)
    }

    /// Returns whether the line continues the current event, and the state after it. `is_routine` says that the
    /// event has a level at which traces are not logged, and `is_severe` that it is a warning or worse.
    #[inline]
    pub(crate) fn next(self, line: &str, is_routine: bool, is_severe: bool) -> (Continuation, Self) {
        match line.as_bytes().first() {
            None => (Continuation::Layout, self),
            Some(b' ' | b'\t') => self.next_indented(line.trim_start()),
            Some(_) if self == Self::Source => (Continuation::UnlessHeader, Self::Thrown),
            Some(b'}' | b']' | b')') if line.bytes().all(|byte| b"}]);, ".contains(&byte)) => {
                (Continuation::Layout, self)
            }
            Some(b'0'..=b'9' | b'{' | b'[' | b'<') if self == Self::None && line != "[stacktrace]" => {
                (Continuation::No, self)
            }
            Some(_) => self.next_unindented(line, is_routine, is_severe),
        }
    }

    #[inline]
    fn next_indented(self, text: &str) -> (Continuation, Self) {
        let is_frame = text.starts_with("at ") && (text.ends_with(')') || text.contains([':', '(']))
            || text.ends_with('\'') && is_ruby_location(text);
        match self {
            Self::Source => (Continuation::Trace, Self::Thrown),
            Self::Python | Self::Go | Self::Ruby | Self::Php => (Continuation::Trace, self),
            _ if is_frame => (Continuation::Trace, Self::Frames),
            Self::None if text.starts_with("+ Exception Group Traceback") => {
                (Continuation::Trace, Self::Frames)
            }
            Self::None => (Continuation::Layout, self),
            _ => (Continuation::Trace, self),
        }
    }

    /// Like [`Self::next`], for a line that is not indented. The match is on the current state and on the kind of trace
    /// that this line would start. An arm that yields a state means that the line continues the trace.
    #[expect(clippy::match_same_arms, reason = "the first arm that matches decides")]
    fn next_unindented(self, line: &str, is_routine: bool, is_severe: bool) -> (Continuation, Self) {
        let started = Self::detect(line);
        let is_inner = starts_with_any(line, &INNER_PREFIXES);
        let continued = match (self, started) {
            (_, _) if ["Stack trace:", "[stacktrace]"].contains(&line.trim_end()) => Self::Php,
            (Self::Php, _) if is_php_line(line) => self,
            (Self::Php, _) => return (Continuation::No, self),
            (Self::Go, _) if starts_with_any(line, &GO_PREFIXES) || is_go_function(line) => self,
            (_, Self::Go) if is_goroutine(line) => started,
            (Self::Thrown, _) if line.bytes().all(|byte| byte == b'^') => self,
            (Self::Thrown, _) => Self::Frames,
            // An uncaught exception is not part of the last line that the program logged.
            (_, Self::Go | Self::Source) => return (Continuation::No, self),
            (_, Self::Message) if starts_with_any(line, &["Exception in thread ", "Unhandled "]) => {
                return (Continuation::No, self);
            }
            (Self::None, Self::Python | Self::Ruby | Self::Frames) if is_routine => {
                return (Continuation::No, self);
            }
            // Only a line such as `During handling of …` chains two tracebacks.
            (Self::Frames | Self::Go, Self::Python) => return (Continuation::No, self),
            (_, Self::Python) => started,
            (Self::Python, _) if is_inner => self,
            (Self::Python, _) if line.split([':', ' ']).next().is_some_and(is_python_name) => Self::Frames,
            (_, _) if starts_with_any(line, &["During handling of ", "The above exception "]) => Self::Python,
            (_, _) if starts_with_any(line, &["Caused by: ", "Require stack:"]) => Self::Message,
            (_, _) if is_inner => self,
            (Self::Message, _) if !is_ruby_location(line) => return (Continuation::UnlessHeader, self),
            // After the frames of one exception, the header of another starts a new event.
            (Self::Frames, Self::Message | Self::Frames) => return (Continuation::No, self),
            (_, Self::Message | Self::Ruby | Self::Frames) => started,
            (_, _) if line.ends_with('\'') && is_ruby_location(line) => Self::Ruby,
            (Self::None, _) if is_severe && line.starts_with("Error: ") => Self::Message,
            // zap writes the frames without a header and without arguments.
            (Self::None, _) if is_severe && is_go_function(line) => Self::Go,
            _ => return (Continuation::No, self),
        };
        (Continuation::Trace, continued)
    }
}

/// Whether a line is certainly part of the trace before it, so that the decision need not wait for a frame.
pub(crate) fn is_inner_line(line: &str) -> bool {
    line.is_empty() || line.starts_with([' ', '\t']) || starts_with_any(line, &INNER_PREFIXES)
}

#[inline]
fn starts_with_any(line: &str, prefixes: &[&str]) -> bool {
    prefixes
        .iter()
        .any(|prefix| line.as_bytes().first() == prefix.as_bytes().first() && line.starts_with(prefix))
}

/// `#0 /app/index.php(3): pay()`, the header of a chained exception, or the end of Monolog's context.
fn is_php_line(line: &str) -> bool {
    line.strip_prefix('#').is_some_and(|rest| rest.starts_with(|first: char| first.is_ascii_digit()))
        || starts_with_any(line, &["Next ", "[previous exception] ", "\"}"])
}

/// `goroutine 1 [running]:`
fn is_goroutine(line: &str) -> bool {
    line.starts_with("goroutine ") && line.ends_with("]:")
}

/// `main.(*Server).serve(0x1, {0x2, 0x3})`, or the same without arguments.
fn is_go_function(line: &str) -> bool {
    let name = line.rsplit_once('(').filter(|_| line.ends_with(')')).map_or(line, |(name, _)| name);
    let is_name_byte = |byte: u8| byte.is_ascii_alphanumeric() || b"._/-()*[]%".contains(&byte);
    let is_qualified = name.rsplit('/').next().is_some_and(|last| last.trim_end_matches('.').contains('.'));
    let has_package =
        name.len() < line.len() || name.contains('/') || starts_with_any(name, &["main.", "runtime."]);
    name.starts_with(|first: char| first.is_ascii_alphabetic())
        && name.bytes().all(is_name_byte)
        && (is_qualified && has_package || name == "panic")
}

/// The name of an exception class, whose last part starts with a capital, such as `KeyError` or `db.Timeout`.
fn is_python_name(word: &str) -> bool {
    let is_name = word.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"._<>".contains(&byte));
    is_name && word.starts_with(|first: char| !first.is_ascii_digit()) && word.contains(char::is_lowercase)
}

/// Whether the line has `file.rb:3:in 'method'`.
fn is_ruby_location(line: &str) -> bool {
    line.split_once(":in ").is_some_and(|(location, method)| {
        location.ends_with(|last: char| last.is_ascii_digit()) && method.starts_with(['`', '\''])
    })
}

/// `/app/index.js:3` or `node:internal/modules/cjs/loader:1148`.
fn is_script_location(line: &str) -> bool {
    line.rsplit_once(':').is_some_and(|(file, number)| {
        let extension = file.rsplit_once('.').map_or("", |(_, extension)| extension);
        number.parse::<u32>().is_ok()
            && (file.starts_with("node:") || ["js", "mjs", "cjs", "ts"].contains(&extension))
    })
}

#[cfg(test)]
mod tests;
