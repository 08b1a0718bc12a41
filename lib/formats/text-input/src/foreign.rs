//! What an input is that is not what was expected, and how to make it so.

use std::fmt;

/// A format other than JSON.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Foreign {
    /// Values between commas.
    Csv,
    /// Values between semicolons, as spreadsheets write them where the comma is in numbers.
    SemicolonCsv,
    /// Values between tabs.
    Tsv,
    /// XML.
    Xml,
    /// A page for eyes.
    Html,
    /// YAML.
    Yaml,
    /// Text with the fence around it that chats and READMEs have.
    Markdown,
    /// Compressed by bzip2.
    Bzip2,
    /// Compressed by xz.
    Xz,
    /// Compressed by lz4.
    Lz4,
    /// A ZIP archive, or a workbook, which is one.
    Zip,
    /// Parquet.
    Parquet,
    /// A database of `SQLite`.
    Sqlite,
}

impl Foreign {
    /// As many bytes tell all that are known by them.
    pub(crate) const SIGN_BYTES: usize = 16;

    /// By the first bytes.
    pub(crate) fn of_bytes(start: &[u8]) -> Option<Self> {
        Some(match start {
            [0xfd, b'7', b'z', b'X', b'Z', 0, ..] => Self::Xz,
            [0x04, 0x22, 0x4d, 0x18, ..] => Self::Lz4,
            [b'B', b'Z', b'h', b'1'..=b'9', b'1', b'A', b'Y', ..] => Self::Bzip2,
            [b'P', b'K', 3, 4, ..] => Self::Zip,
            [b'P', b'A', b'R', b'1', ..] => Self::Parquet,
            start if start.starts_with(b"SQLite format 3\0") => Self::Sqlite,
            _ => return None,
        })
    }

    /// By the first lines of text that does not begin as JSON does. One line is enough only where it
    /// can be nothing else: it may be a broken record before good ones.
    pub fn of_text(text: &str) -> Option<Self> {
        let mut lines = text.lines().map(str::trim).filter(|line| !line.is_empty());
        let (first, rest) = (lines.next()?, lines.collect::<Vec<_>>());
        let lower = first.to_ascii_lowercase();
        if lower.starts_with("<!doctype html") || lower.starts_with("<html") {
            return Some(Self::Html);
        }
        if first
            .strip_prefix('<')
            .is_some_and(|name| name.starts_with(|c: char| "?!_".contains(c) || c.is_alphabetic()))
        {
            return Some(Self::Xml);
        }
        if first.starts_with("```") {
            return Some(Self::Markdown);
        }
        if rest.is_empty() || rest.iter().any(|line| line.starts_with('{')) {
            return None;
        }
        let tables = [(',', Self::Csv), (';', Self::SemicolonCsv), ('\t', Self::Tsv)];
        let table = tables.into_iter().find(|(between, _)| {
            let cells = cells(first, *between);
            cells > 1 && cells == self::cells(rest[0], *between)
        });
        let is_key = |line: &&str| {
            let (name, value) = line.strip_prefix("- ").unwrap_or(line).split_once(':').unwrap_or_default();
            !name.is_empty() && !name.contains([' ', '"']) && (value.is_empty() || value.starts_with(' '))
        };
        let is_yaml =
            || first == "---" || (is_key(&first) && (is_key(&rest[0]) || rest[0].starts_with("- ")));
        table.map(|(_, table)| table).or_else(|| is_yaml().then_some(Self::Yaml))
    }

    /// What makes JSON of it.
    pub fn way_out(self) -> &'static str {
        match self {
            Self::Csv => "mlr --icsv --ojsonl cat FILE",
            Self::SemicolonCsv => "mlr --icsv --ifs ';' --ojsonl cat FILE",
            Self::Tsv => "mlr --itsv --ojsonl cat FILE",
            Self::Xml => "yq -p xml -o json FILE",
            Self::Html => "it may be a login or an error page: check the URL",
            Self::Yaml => "yq -o json FILE",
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

/// How many values a line has, if such characters stand between them.
fn cells(line: &str, between: char) -> usize {
    let mut quoted = false;
    let ends = line.chars().filter(|c| {
        quoted ^= *c == '"';
        !quoted && *c == between
    });
    1 + ends.count()
}

impl fmt::Display for Foreign {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Csv => "CSV",
            Self::SemicolonCsv => "CSV with semicolons",
            Self::Tsv => "values between tabs",
            Self::Xml => "XML",
            Self::Html => "an HTML page",
            Self::Yaml => "YAML",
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
