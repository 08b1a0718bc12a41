//! Input files, and the concatenation of files that haproxy reads as one configuration.

use super::Format;

/// A configuration file, script or systemd unit to lint.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SourceFile {
    /// The name that findings show.
    pub name: String,
    /// The text to lint, with any included files already expanded by the caller.
    pub text: String,
    /// The original file name and line number of each line of `text`. Empty if all lines are the file's own.
    pub line_origins: Vec<(String, u32)>,
}

impl SourceFile {
    /// Creates a file that includes no other files.
    pub fn new(name: &str, text: &str) -> Self {
        Self { name: name.to_owned(), text: text.to_owned(), line_origins: Vec::new() }
    }

    /// Returns whether this is a keepalived configuration, whose `include` statements the caller must
    /// resolve.
    pub fn is_keepalived(&self) -> bool {
        Format::detect(self) == Some(Format::Keepalived)
    }

    /// Returns the original file name and line number of a line of `text`.
    pub(super) fn origin(&self, line: u32) -> (&str, u32) {
        let index = usize::try_from(line).unwrap_or(usize::MAX).wrapping_sub(1);
        self.line_origins.get(index).map_or((&self.name, line), |(name, line)| (name, *line))
    }

    /// Appends a file that the same haproxy process reads next.
    fn append(&mut self, next: &Self) {
        if !self.text.ends_with('\n') {
            self.text.push('\n');
        }
        let origins = |file: &Self| {
            let lines = (1..).zip(file.text.lines());
            lines.map(|(line, _)| (file.origin(line).0.to_owned(), file.origin(line).1)).collect::<Vec<_>>()
        };
        self.line_origins = [origins(self), origins(next)].concat();
        self.text.push_str(&next.text);
    }
}

/// Concatenates consecutive haproxy files as haproxy does, so that the defaults of one apply to the next. A
/// file with its own `global` or `defaults` section starts the configuration of another node.
pub(super) fn concatenate_haproxy_files(files: &[SourceFile]) -> Vec<SourceFile> {
    let mut merged_files: Vec<SourceFile> = Vec::new();
    for file in files {
        let is_haproxy = |file: &SourceFile| Format::detect(file) == Some(Format::Haproxy);
        let has_section =
            |keyword: &str| file.text.lines().any(|line| line.split_whitespace().next() == Some(keyword));

        match merged_files.last_mut() {
            Some(previous)
                if is_haproxy(previous)
                    && is_haproxy(file)
                    && !has_section("global")
                    && !has_section("defaults") =>
            {
                previous.append(file);
            }
            _ => merged_files.push(file.clone()),
        }
    }

    merged_files
}
