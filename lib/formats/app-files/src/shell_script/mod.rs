//! Parses a shell script into its [`Pipeline`]s and their commands ([`Stage`]), for static checks.
//!
//! Supports POSIX sh and bash syntax: quoting, here-documents, `$(…)`, groups, conditionals, loops and
//! functions. Nothing is executed or expanded: each expansion in a word is replaced by [`UNKNOWN`]. Parsing
//! stops at the first syntax error, which is reported in [`Script::syntax_error`].
//!
//! ```
//! let script = app_files::shell_script::parse("set -o pipefail\nmake 'a b' | (tee log; sort) # all\n");
//! let pipeline = &script.pipelines[1];
//! assert_eq!(pipeline.stages[0].words, ["make", "a b"]);
//! assert_eq!(pipeline.stages[1].nested.len(), 2);
//! assert!(pipeline.pipefail == app_files::shell_script::Pipefail::On && script.syntax_error.is_none());
//! ```

mod parser;

/// The placeholder for a part of a word whose value is known only at run time.
pub const UNKNOWN: char = '\0';

/// A parsed shell script.
#[derive(Debug, Default)]
pub struct Script {
    /// The top-level pipelines in source order. Nested pipelines are in [`Stage::nested`].
    pub pipelines: Vec<Pipeline>,
    /// The top-level separators in source order.
    pub separators: Vec<Separator>,
    /// The names of the functions that the script defines.
    pub functions: Vec<String>,
    /// The line and message of the syntax error at which parsing stopped, if any.
    pub syntax_error: Option<(u32, String)>,
}

/// A newline, `;` or `&` at the top level. It ends an AND-OR list, such as `a && b | c`, which may be empty.
#[derive(Debug, PartialEq, Eq)]
pub struct Separator {
    /// The separator itself.
    pub symbol: char,
    /// The offset, in characters, after the separator and the here-documents that follow it.
    pub end: usize,
    /// The indices of the list's pipelines in [`Script::pipelines`].
    pub pipelines: std::ops::Range<usize>,
    /// Whether the list can fail without triggering `set -e`, which ignores `!` and the left side of `&&`.
    pub bypasses_errexit: bool,
}

/// One or more commands connected by pipes.
#[derive(Debug)]
pub struct Pipeline {
    /// The 1-based line on which the pipeline starts.
    pub line: u32,
    /// The commands, from left to right.
    pub stages: Vec<Stage>,
    /// The state of the `pipefail` option when the pipeline runs.
    pub pipefail: Pipefail,
    /// Whether `|| true` or `|| :` discards the exit status.
    pub is_status_ignored: bool,
    /// Whether `!` inverts the exit status.
    pub is_negated: bool,
    /// The offset, in characters, after the `&&` that precedes the pipeline, if one does.
    pub and_end: Option<usize>,
}

/// The state of the shell's `pipefail` option.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Pipefail {
    /// Only the last command determines a pipeline's exit status.
    Off,
    /// A failure of any command fails the pipeline.
    On,
    /// The script sourced another file, which may have set the option.
    Unknown,
}

/// One command of a pipeline.
#[derive(Debug, Default)]
pub struct Stage {
    /// The 1-based line on which the command starts.
    pub line: u32,
    /// The command name and arguments, with quotes removed. Empty for a group, conditional or loop.
    pub words: Vec<String>,
    /// The pipelines nested in this command: the body of a compound command or function, and `$(…)`
    /// substitutions.
    pub nested: Vec<Pipeline>,
    /// Whether stdin is redirected from a file or here-document.
    pub is_stdin_redirected: bool,
    /// Whether stdout is redirected away from the pipe.
    pub is_stdout_redirected: bool,
}

/// Parses a script. A syntax error is reported in the result, with the pipelines before it.
pub fn parse(text: &str) -> Script {
    parser::parse_script(text)
}
