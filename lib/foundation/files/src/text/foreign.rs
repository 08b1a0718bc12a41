//! Recognizes unsupported input formats and suggests how to convert them to JSON.

use std::fmt;

/// An input format that is recognized but not supported.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ForeignFormat {
    /// Comma-separated values.
    Csv,
    /// Semicolon-separated values, as spreadsheets write them in locales with a decimal comma.
    SemicolonCsv,
    /// Tab-separated values.
    Tsv,
    /// An XML document other than an HTML page.
    Xml,
    /// An HTML page.
    Html,
    /// A YAML document, recognized by `---` or by leading `key: value` lines.
    Yaml,
    /// A platform document, recognized by its top-level keys.
    Platform,
    /// Text in a Markdown code fence, as copied from a chat or README.
    Markdown,
    /// bzip2-compressed data.
    Bzip2,
    /// xz-compressed data.
    Xz,
    /// lz4-compressed data.
    Lz4,
    /// A ZIP archive, which includes spreadsheet workbooks.
    Zip,
    /// An Apache Parquet file, recognized by its `PAR1` magic number.
    Parquet,
    /// An `SQLite` database.
    Sqlite,
}

impl ForeignFormat {
    /// The number of bytes that suffices to recognize every magic number.
    pub(crate) const MAGIC_BYTES: usize = 16;

    /// Detects a binary format by its magic number.
    pub(crate) fn detect_binary(head: &[u8]) -> Option<Self> {
        Some(match head {
            [0xfd, b'7', b'z', b'X', b'Z', 0, ..] => Self::Xz,
            [0x04, 0x22, 0x4d, 0x18, ..] => Self::Lz4,
            [b'B', b'Z', b'h', b'1'..=b'9', b'1', b'A', b'Y', ..] => Self::Bzip2,
            [b'P', b'K', 3, 4, ..] => Self::Zip,
            [b'P', b'A', b'R', b'1', ..] => Self::Parquet,
            head if head.starts_with(b"SQLite format 3\0") => Self::Sqlite,
            _ => return None,
        })
    }

    /// Detects a text format from the first lines of input that does not start like JSON.
    ///
    /// A single line decides only if it is unambiguous, because it might be a malformed record followed by
    /// valid ones.
    pub fn detect_text(text: &str) -> Option<Self> {
        let mut lines = text.lines().map(str::trim).filter(|line| !line.is_empty());
        let first_line = lines.next()?;
        let later_lines = lines.collect::<Vec<_>>();
        let lowercase_line = first_line.to_ascii_lowercase();
        if lowercase_line.starts_with("<!doctype html") || lowercase_line.starts_with("<html") {
            return Some(Self::Html);
        }
        if first_line
            .strip_prefix('<')
            .is_some_and(|name| name.starts_with(|c: char| "?!_".contains(c) || c.is_alphabetic()))
        {
            return Some(Self::Xml);
        }

        if first_line.starts_with("```") {
            return Some(Self::Markdown);
        }
        if ["cluster:", "network:", "hosts:"].iter().all(|key| text.lines().any(|line| line.starts_with(key)))
        {
            return Some(Self::Platform);
        }
        if later_lines.is_empty() || later_lines.iter().any(|line| line.starts_with('{')) {
            return None;
        }

        let tables = [(',', Self::Csv), (';', Self::SemicolonCsv), ('\t', Self::Tsv)];
        let table = tables.into_iter().find(|(delimiter, _)| {
            let cells = count_fields(first_line, *delimiter);
            cells > 1 && cells == self::count_fields(later_lines[0], *delimiter)
        });
        let is_key = |line: &&str| {
            let (name, value) = line.trim_prefix("- ").split_once(':').unwrap_or_default();
            !name.is_empty() && !name.contains([' ', '"']) && (value.is_empty() || value.starts_with(' '))
        };
        let is_yaml = || {
            let mut lines =
                std::iter::once(&first_line).chain(&later_lines).filter(|line| !line.starts_with('#'));
            match (lines.next(), lines.next()) {
                (Some(&"---"), _) => true,
                (Some(first), Some(second)) => is_key(first) && (is_key(second) || second.starts_with("- ")),
                _ => false,
            }
        };
        table.map(|(_, table)| table).or_else(|| if is_yaml() { Some(Self::Yaml) } else { None })
    }

    /// Returns a hint for the user, usually a command that converts the input to JSON.
    pub fn conversion_hint(self) -> &'static str {
        match self {
            Self::Csv => "mlr --icsv --ojsonl cat FILE",
            Self::SemicolonCsv => "mlr --icsv --ifs ';' --ojsonl cat FILE",
            Self::Tsv => "mlr --itsv --ojsonl cat FILE",
            Self::Xml => "yq -p xml -o json FILE",
            Self::Html => "it may be a login or an error page: check the URL",
            Self::Yaml => "yq -o json FILE",
            Self::Platform => {
                "`inventory nodes FILE` prints its hosts, and `lb-render FILE` the balancers' files"
            }
            Self::Markdown => "remove the lines that begin with ```",
            Self::Bzip2 => "bzcat FILE",
            Self::Xz => "xzcat FILE",
            Self::Lz4 => "lz4cat FILE",
            Self::Zip => "unzip -p FILE; of a workbook: in2csv FILE | mlr --icsv --ojsonl cat",
            Self::Parquet => "duckdb -json -c \"FROM 'FILE'\"",
            Self::Sqlite => "db-extract --url sqlite:FILE --table TABLE",
        }
    }
}

/// Counts the fields of a line, ignoring delimiters inside double quotes.
fn count_fields(line: &str, delimiter: char) -> usize {
    let mut in_quotes = false;
    let delimiters = line.chars().filter(|c| {
        in_quotes ^= *c == '"';
        !in_quotes && *c == delimiter
    });
    1 + delimiters.count()
}

impl fmt::Display for ForeignFormat {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Csv => "CSV",
            Self::SemicolonCsv => "CSV with semicolons",
            Self::Tsv => "values between tabs",
            Self::Xml => "XML",
            Self::Html => "an HTML page",
            Self::Yaml => "YAML",
            Self::Platform => "a platform document",
            Self::Markdown => "text in a Markdown fence",
            Self::Bzip2 => "compressed by bzip2",
            Self::Xz => "compressed by xz",
            Self::Lz4 => "compressed by lz4",
            Self::Zip => "a ZIP archive or a workbook",
            Self::Parquet => "Parquet",
            Self::Sqlite => "a database of SQLite",
        })
    }
}

/// Returns `gzip` or `zstd` if `head` starts with that format's magic number.
pub fn detect_compression(head: &[u8]) -> Option<&'static str> {
    match head {
        [0x1f, 0x8b, ..] => Some("gzip"),
        // A zstd frame or a skippable frame.
        [0x28, 0xb5, 0x2f, 0xfd, ..] | [0x50..=0x5f, 0x2a, 0x4d, 0x18, ..] => Some("zstd"),
        _ => None,
    }
}
