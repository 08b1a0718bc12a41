//! Detects continuation lines: stack traces of Java, Python and Go, and any indented line.

use serde::{Deserialize, Serialize};

/// The kind of stack trace that the current event is in.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Trace {
    #[default]
    None,
    /// A Python traceback, whose last line is not indented, as in `ValueError: no number`.
    Python,
    /// A Go panic, in which function names are not indented and blank lines separate goroutines.
    Go,
}

impl Trace {
    /// Returns the kind of trace that starts with this line.
    pub(crate) fn detect(line: &str) -> Self {
        if starts_with_any(line, &["panic: ", "fatal error: ", "goroutine ", "SIGQUIT: "]) {
            Self::Go
        } else if line.starts_with("Traceback (") {
            Self::Python
        } else {
            Self::None
        }
    }

    /// Returns whether the line continues the current event, and updates the state.
    #[inline]
    pub(crate) fn continues_with(&mut self, line: &str) -> bool {
        match line.as_bytes().first() {
            None | Some(b' ' | b'\t') => true,
            Some(b'}' | b']' | b')') => line.bytes().all(|byte| b"}]);, ".contains(&byte)),
            Some(first)
                if *self == Self::None && (first.is_ascii_digit() || *first == b'{' || *first == b'[') =>
            {
                false
            }
            Some(_) => self.continues_with_unindented(line),
        }
    }

    fn continues_with_unindented(&mut self, line: &str) -> bool {
        if line.starts_with("Traceback (") {
            *self = Self::Python;
            return true;
        }
        match self {
            Self::Go => {
                let is_function_call =
                    line.ends_with(')') && line.split('(').next().is_some_and(|name| !name.contains(' '));
                is_function_call
                    || starts_with_any(
                        line,
                        &["goroutine ", "created by ", "[signal ", "panic: ", "exit status "],
                    )
            }
            Self::Python => {
                let is_chained_exception =
                    starts_with_any(line, &["During handling of ", "The above exception "]);
                if !is_chained_exception {
                    *self = Self::None;
                }
                true
            }
            Self::None => {
                starts_with_any(
                    line,
                    &["Caused by: ", "Suppressed: ", "... ", "During handling of ", "The above exception "],
                ) || is_exception(line)
            }
        }
    }
}

fn starts_with_any(line: &str, prefixes: &[&str]) -> bool {
    prefixes.iter().any(|prefix| line.starts_with(prefix))
}

/// Whether the line is a Java exception header, such as `java.lang.IllegalStateException: closed`, which
/// follows the logger's message.
fn is_exception(line: &str) -> bool {
    let end = line.bytes().position(|byte| matches!(byte, b':' | b' ')).unwrap_or(line.len());
    let class_name = &line[..end];
    !line[end..].starts_with(' ')
        && class_name.contains('.')
        && ["Exception", "Error", "Throwable"].iter().any(|kind| class_name.ends_with(kind))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the first line of each event in the text.
    fn events(text: &str) -> Vec<&str> {
        let (mut first_lines, mut trace) = (Vec::new(), None::<Trace>);
        for line in text.lines() {
            if !trace.as_mut().is_some_and(|trace| trace.continues_with(line)) {
                first_lines.push(line);
                trace = Some(Trace::detect(line));
            }
        }
        first_lines
    }

    #[test]
    fn joins_a_stack_trace_into_one_event() {
        let java_log = "12:00 ERROR no order\njava.lang.IllegalStateException: closed\n\tat a.B.c(B.java:1)\n\
            Caused by: java.io.IOException\n\tat a.B.d(B.java:2)\n\t... 17 more\n12:01 INFO on";
        assert_eq!(events(java_log), ["12:00 ERROR no order", "12:01 INFO on"]);
        let python_log = "ERROR:root:no\nTraceback (most recent call last):\n  File \"a.py\", line 1, in f\n    g()\n\
            KeyError: 'x'\n\nDuring handling of the above exception, another exception occurred:\n\n\
            Traceback (most recent call last):\n  File \"a.py\", line 2\nValueError: y\nINFO:root:on";
        assert_eq!(events(python_log), ["ERROR:root:no", "INFO:root:on"]);
        let go_log = "starting\npanic: no\n\ngoroutine 1 [running]:\nmain.f(0x1, {0x2, 0x3})\n\t/a/b.go:7 +0x1d\n\
            created by main.main in goroutine 1\n\t/a/b.go:9\nexit status 2\nstarting";
        assert_eq!(events(go_log), ["starting", "panic: no", "starting"]);
    }

    #[test]
    fn does_not_join_lines_that_only_resemble_a_trace() {
        let log_text =
            "listening on :80\nlistening on :81\norg.example.Error happened today\n[2026] x\n{\"a\":1}";
        assert_eq!(events(log_text).len(), 5);
        assert_eq!(events("{\n  \"a\": 1\n}\n{").len(), 2);
    }
}
