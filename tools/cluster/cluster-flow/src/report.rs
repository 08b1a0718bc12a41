//! A run's output: records, messages and progress, as JSON lines or as text for people.

use std::fmt::Display;
use std::rc::Rc;

use cli::{Error, Format};
use serde::Serialize;

use crate::options::Options;
use crate::pipe::Stream;
use crate::reply::{Hosted, Outline};
use crate::system::{System, Terminal};
use crate::text::{Renderer, plural};

pub(crate) type Lines = Vec<(Stream, String)>;

pub(crate) struct Report {
    system: Rc<dyn System>,
    flow: String,
    terminal: Terminal,
    /// `None` without `--format` and without a terminal on standard output. The records are then printed as JSON.
    format: Option<Format>,
    renderer: Renderer,
    step_number: usize,
    step_count: usize,
    /// The output of an attempt that may be repeated, which is not printed yet.
    pub(crate) held: Option<Lines>,
    /// The number of changes and steps that have been printed.
    pub(crate) change_count: usize,
    pub(crate) closing_line: Option<String>,
}

impl Report {
    pub(crate) fn new(flow: &str, options: &Options, system: Rc<dyn System>) -> Self {
        let terminal = system.terminal();
        Self {
            system,
            flow: flow.to_owned(),
            terminal,
            format: options.format.or(terminal.has_stdout.then_some(Format::Text)),
            renderer: Renderer::new(flow, options.is_plan, terminal.columns),
            step_number: 0,
            step_count: 0,
            held: None,
            change_count: 0,
            closing_line: None,
        }
    }

    pub(crate) fn is_text(&self) -> bool {
        self.format == Some(Format::Text)
    }

    /// Prints a record or a message. Messages that go to the same place as the text are rendered too, which keeps the
    /// order.
    pub(crate) fn line(&mut self, stream: Stream, line: &str) {
        self.change_count += usize::from(matches!(Outline::parse(line).record.as_str(), "change" | "step"));
        if let Some(held) = &mut self.held {
            held.push((stream, line.to_owned()));
        } else if self.is_text() && (stream == Stream::Stdout || self.terminal.is_shared) {
            for text in &self.renderer.push(line) {
                self.system.print(Stream::Stdout, text);
            }
        } else {
            if stream == Stream::Stdout && self.has_total_message() {
                // The renderer only counts the record, for the total at the end.
                self.renderer.push(line);
            }
            self.system.print(stream, line);
        }
    }

    pub(crate) fn replay(&mut self, lines: &Lines) {
        for (stream, line) in lines {
            self.line(*stream, line);
        }
    }

    /// Passes on records that a command has printed.
    pub(crate) fn lines(&mut self, lines: impl IntoIterator<Item = impl AsRef<str>>) {
        for line in lines {
            self.line(Stream::Stdout, line.as_ref());
        }
    }

    /// Passes on a command's standard error.
    pub(crate) fn messages(&mut self, text: &str) {
        for line in text.lines() {
            self.line(Stream::Stderr, line);
        }
    }

    pub(crate) fn records<T: Serialize>(&mut self, records: &[Hosted<T>]) {
        self.lines(records.iter().map(Hosted::to_line));
    }

    pub(crate) fn message(&mut self, message: impl Display) {
        self.messages(&format!("{}: {message}", self.flow));
    }

    pub(crate) fn error(&mut self, error: &Error) {
        for message in error.messages() {
            self.message(message);
        }
        if let Some(hint) = error.hint_text() {
            self.messages(&format!("hint: {hint}"));
        }
    }

    pub(crate) fn set_remaining_steps(&mut self, count: usize) {
        self.step_count = self.step_number + count;
    }

    /// Announces the next step, on a terminal or with `--format text`.
    pub(crate) fn progress(&mut self, name: &str, host_count: usize) {
        self.step_number += 1;
        let line =
            format!("[{}/{}] {name}: {}", self.step_number, self.step_count, plural(host_count, "host"));
        if self.is_text() {
            self.line(Stream::Stdout, &line);
        } else if self.terminal.has_stderr {
            self.line(Stream::Stderr, &line);
        }
    }

    /// Whether the records are redirected, while a person watches the progress.
    fn has_total_message(&self) -> bool {
        self.format.is_none() && self.terminal.has_stderr && self.step_number > 0
    }

    /// Prints the total and the closing line. `is_complete` tells whether the flow has reached its end.
    pub(crate) fn finish(&mut self, status: u8, is_complete: bool) {
        let total = self.renderer.total(status, is_complete);
        if self.is_text() {
            for text in self.renderer.flush().iter().chain(&total) {
                self.system.print(Stream::Stdout, text);
            }
        } else if self.has_total_message()
            && let Some(total) = total
        {
            self.system.print(Stream::Stderr, &total);
        }

        if let Some(line) = &self.closing_line {
            self.system.print(Stream::Stderr, &format!("{}: {line}", self.flow));
        }
    }
}
