//! Reads and writes the file.

use std::collections::{BTreeMap, HashMap};
use std::fmt;

use fault::{Fault, FaultKind};

use crate::release_log::{Action, Event};

const VERSION: u32 = 1;
/// The start of the line after the events of an image.
const END_OF_IMAGE: &str = "# end of ";
const HEADER: &str = "# Releases of the file beside this one; see helm-bump(1). In a merge conflict, keep the lines of both sides.";

/// The events of one environment.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Log {
    /// The events of each image, the oldest first.
    events: BTreeMap<String, Vec<Event>>,
    /// The text that people have added after an event.
    notes: HashMap<Event, String>,
    /// The comment lines that people have added.
    comments: Vec<String>,
}

/// The reason why a log cannot be read.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// A newer release has written it.
    #[error("written by a newer release (version {0}; this one supports up to {VERSION})")]
    Version(u32),
    /// It has the marks of a merge conflict.
    #[error("line {0}: an unresolved merge conflict")]
    Conflict(usize),
    /// A line is no event.
    #[error("line {0}: {1}")]
    Line(usize, &'static str),
}

impl Fault for Error {
    fn kind(&self) -> FaultKind {
        FaultKind::Invalid
    }

    fn hint(&self) -> Option<String> {
        let hint = match self {
            Self::Version(_) => "use the newer release",
            Self::Conflict(_) => "keep the lines of both sides, and remove the marks",
            Self::Line(..) => {
                "a line is TIME ACTION IMAGE:TAG[@DIGEST], such as: unknown withdrawn registry.lan/shop/api:1.5.0"
            }
        };
        Some(hint.to_owned())
    }
}

impl Log {
    /// Parses the text of a log.
    ///
    /// # Errors
    /// Fails at the first line that is not understood: skipping it could lose a withdrawal.
    pub fn parse(text: &str) -> Result<Self, Error> {
        let mut log = Self::default();
        let text = text.replace("\r\n", "\n").replace('\r', "\n");
        for (number, line) in (1..).zip(text.trim_start_matches('\u{feff}').lines().map(str::trim)) {
            if line.is_empty() || line == HEADER || line.starts_with(END_OF_IMAGE) {
                continue;
            }

            if line.starts_with('#') {
                log.comments.push(line.to_owned());
            } else if let Some(version) = line.strip_prefix("version") {
                let version =
                    version.trim().parse().map_err(|_| Error::Line(number, "expected `version 1`"))?;
                if version > VERSION {
                    return Err(Error::Version(version));
                }
            } else if ["<<<<<<<", "=======", ">>>>>>>"].iter().any(|mark| line.starts_with(mark)) {
                return Err(Error::Conflict(number));
            } else {
                let (event, note) = Event::parse(line).map_err(|reason| Error::Line(number, reason))?;
                if !note.is_empty() {
                    log.notes.insert(event.clone(), note.to_owned());
                }
                log.events.entry(event.image.clone()).or_default().push(event);
            }
        }

        Ok(log)
    }

    /// Parses only the lines that may withdraw or allow a release, which are few.
    pub(crate) fn parse_withdrawals(text: &str) -> Result<Self, Error> {
        let withdrawn = Action::Withdrawn.word();
        let allowed = Action::Allowed.word();
        let lines = text.lines().filter(|line| line.contains(withdrawn) || line.contains(allowed));
        Self::parse(&lines.collect::<Vec<_>>().join("\n"))
    }

    /// Returns the names of the images that have events.
    pub fn images(&self) -> impl Iterator<Item = &str> {
        self.events.keys().map(String::as_str)
    }

    /// Returns the events of an image, the oldest first.
    pub fn events(&self, image: &str) -> &[Event] {
        self.events.get(image).map_or(&[], Vec::as_slice)
    }

    /// Returns the names that an image has had: those that differ from it in the registry at most.
    pub fn names_of_repository(&self, image: &str) -> impl Iterator<Item = &str> {
        fn path_of(name: &str) -> &str {
            name.split_once('/').map_or(name, |(_, path)| path)
        }
        self.images().filter(move |other| path_of(other) == path_of(image))
    }

    /// Returns the events of an image under all of its names; those of the given name come last.
    pub fn events_of_repository(&self, image: &str) -> Vec<Event> {
        let former = self.names_of_repository(image).filter(|name| *name != image);
        former.flat_map(|name| self.events(name)).chain(self.events(image)).cloned().collect()
    }

    /// Adds events after those of their image.
    pub fn append(&mut self, events: &[Event]) {
        for event in events {
            self.events.entry(event.image.clone()).or_default().push(event.clone());
        }
    }
}

impl fmt::Display for Log {
    /// The line after each image's events never changes. That lets Git merge and revert the changes of two images independently.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "{HEADER}")?;
        for comment in &self.comments {
            writeln!(f, "{comment}")?;
        }

        writeln!(f, "version {VERSION}")?;
        for (image, events) in &self.events {
            writeln!(f)?;
            for event in events {
                match self.notes.get(event) {
                    Some(note) => writeln!(f, "{event} {note}")?,
                    None => writeln!(f, "{event}")?,
                }
            }
            writeln!(f, "{END_OF_IMAGE}{image}")?;
        }

        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TEXT: &str = "# team shop\r\n2026-01-31T12:00:00Z  released\tr.lan:5000/a:1@sha256:0a\r\n\r\nunknown withdrawn r.lan:5000/a:1 # leaks memory\r\n";

    #[test]
    fn keeps_comments_and_notes_when_it_is_written_again() {
        let log = Log::parse(&format!("\u{feff}{TEXT}")).unwrap();
        let releases: Vec<_> =
            log.events("r.lan:5000/a").iter().map(|event| event.release.to_string()).collect();
        assert_eq!(releases, ["1@sha256:0a", "1"]);
        let written = log.to_string();
        assert!(written.contains("\n# team shop\n") && written.contains(":1 # leaks memory\n"), "{written}");
        assert_eq!(Log::parse(&written).unwrap(), log);
    }

    #[test]
    fn refuses_what_it_does_not_understand() {
        let error = |line: &str| Log::parse(&format!("{TEXT}{line}")).unwrap_err();
        assert!(matches!(error("version 2"), Error::Version(2)));
        assert!(matches!(error("<<<<<<< HEAD"), Error::Conflict(5)));

        for line in [
            "today withdrawn a:1",
            "unknown withdraw a:1",
            "unknown withdrawn r.lan:5000/a",
            "unknown set a:",
        ] {
            assert!(matches!(error(line), Error::Line(5, _)), "{line}");
        }
    }
}
