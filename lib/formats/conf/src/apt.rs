//! Parser and in-place editor for apt sources in the one-line (`.list`) and deb822 (`.sources`) formats.
//!
//! Parsing follows sources.list(5). In the one-line format, `#` starts a comment except inside brackets. In
//! deb822, lines that start with `#` are ignored, field names are case-insensitive, and a stanza can be
//! disabled.
//!
//! ```
//! use conf::apt::{Format, SourcesFile};
//! let mut list = SourcesFile::new(Format::List, "deb https://example.org/v1/ /  # ours\n");
//! let source = list.sources().remove(0);
//! list.set_uri(&source, "https://example.org/v2/");
//! list.set_option(&source, "signed-by", Some("/etc/apt/keyrings/a.asc"));
//! assert_eq!(list.as_str(), "deb [signed-by=/etc/apt/keyrings/a.asc] https://example.org/v2/ /  # ours\n");
//! ```

use std::ops::Range;

/// The format of an apt sources file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Format {
    /// `sources.list` and `*.list`: one source per line.
    List,
    /// `*.sources`: one source per stanza.
    Deb822,
}

impl Format {
    /// Returns the format for a file name, or `None` if apt ignores such a file.
    pub fn from_file_name(name: &str) -> Option<Self> {
        match name.rsplit_once('.')?.1 {
            "list" => Some(Self::List),
            "sources" => Some(Self::Deb822),
            _ => None,
        }
    }
}

/// An editable apt sources file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SourcesFile {
    format: Format,
    contents: String,
}

/// A one-line entry or a deb822 stanza. A stanza can combine several types, URIs and suites.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Source {
    /// The 1-based line number.
    pub line: u32,
    /// Whether apt uses the source. Commented-out one-line entries are not parsed, so only a stanza can be
    /// disabled.
    pub enabled: bool,
    /// `deb`, `deb-src` or both.
    pub types: Vec<String>,
    /// The repository URIs.
    pub uris: Vec<String>,
    /// The distribution names, or an exact path that ends in `/`.
    pub suites: Vec<String>,
    /// The components; empty if the suite is an exact path.
    pub components: Vec<String>,
    /// All other options, by lowercase deb822 name, such as `signed-by` and `trusted`.
    pub options: Vec<(String, String)>,
    /// The 0-based index of the line or stanza in the file.
    index: usize,
}

impl Source {
    /// Returns the value of an option. If it is repeated, the last value wins.
    pub fn option(&self, name: &str) -> Option<&str> {
        self.options.iter().rfind(|(key, _)| key == name).map(|(_, value)| value.as_str())
    }
}

impl SourcesFile {
    /// Wraps the text of a file without validating it. Malformed entries are skipped when sources are listed.
    pub fn new(format: Format, text: impl Into<String>) -> Self {
        Self { format, contents: text.into() }
    }

    /// Returns the current text of the file.
    pub fn as_str(&self) -> &str {
        &self.contents
    }

    /// Returns the format of the file.
    pub fn format(&self) -> Format {
        self.format
    }

    /// Returns the sources in file order. Editing one source does not invalidate the others.
    pub fn sources(&self) -> Vec<Source> {
        match self.format {
            Format::List => {
                let lines = self.line_ranges().into_iter().enumerate();
                lines
                    .filter_map(|(index, range)| self.parse_line(index, &range).map(|entry| entry.source))
                    .collect()
            }
            Format::Deb822 => {
                let stanzas = self.stanzas().into_iter().enumerate();
                stanzas.filter_map(|(index, fields)| self.parse_stanza(index, &fields)).collect()
            }
        }
    }

    /// Returns the line numbers of malformed entries. One such entry makes apt reject all sources files.
    pub fn malformed_lines(&self) -> Vec<u32> {
        match self.format {
            Format::List => {
                let lines = self.line_ranges().into_iter().enumerate().filter(|(index, line)| {
                    let content = &self.contents
                        [line.start..line.start + uncommented_len(&self.contents[line.clone()])];
                    // An exact path takes no components, and any other suite needs at least one.
                    let has_valid_components =
                        |source: &Source| source.suites[0].ends_with('/') == source.components.is_empty();
                    !content.trim().is_empty()
                        && !self
                            .parse_line(*index, line)
                            .is_some_and(|entry| has_valid_components(&entry.source))
                });
                lines.map(|(index, _)| line_number(index)).collect()
            }
            Format::Deb822 => {
                let stanzas = self.stanzas();
                let lacks_required_field = |fields: &&Vec<Field>| {
                    let has_field = |name: &str| fields.iter().any(|field| field.name == name);
                    !(has_field("types") && has_field("uris") && has_field("suites"))
                };
                stanzas
                    .iter()
                    .filter(lacks_required_field)
                    .filter_map(|fields| Some(fields.first()?.line))
                    .collect()
            }
        }
    }

    /// Disables a source by commenting out its line or setting `Enabled: no` in its stanza.
    pub fn disable(&mut self, source: &Source) {
        match self.format {
            Format::List => {
                if let Some(line) = self.line_ranges().get(source.index) {
                    self.contents.insert_str(line.start, "# ");
                }
            }
            Format::Deb822 => self.set_field(source.index, "Enabled", Some("no")),
        }
    }

    /// Sets `Enabled: yes` in a stanza. Has no effect in the one-line format.
    pub fn enable(&mut self, source: &Source) {
        if self.format == Format::Deb822 {
            self.set_field(source.index, "Enabled", Some("yes"));
        }
    }

    /// Replaces the URI of a source. In a stanza, this replaces the entire `URIs` field.
    pub fn set_uri(&mut self, source: &Source, uri: &str) {
        match self.format {
            Format::List => {
                if let Some(entry) = self.entry_at(source.index) {
                    self.contents.replace_range(entry.uri, uri);
                }
            }
            Format::Deb822 => self.set_field(source.index, "URIs", Some(uri)),
        }
    }

    /// Replaces the suites and components of a source.
    pub fn set_suites(&mut self, source: &Source, suites: &str, components: &str) {
        match self.format {
            Format::List => {
                if let Some(entry) = self.entry_at(source.index) {
                    let suites_and_components = if components.is_empty() {
                        suites.to_owned()
                    } else {
                        format!("{suites} {components}")
                    };
                    self.contents.replace_range(entry.suites, &suites_and_components);
                }
            }
            Format::Deb822 => {
                self.set_field(source.index, "Suites", Some(suites));
                self.set_field(
                    source.index,
                    "Components",
                    Some(components).filter(|components| !components.is_empty()),
                );
            }
        }
    }

    /// Sets an option, or removes it if `value` is `None`.
    pub fn set_option(&mut self, source: &Source, name: &str, value: Option<&str>) {
        match self.format {
            Format::List => self.set_bracket_option(source.index, name, value),
            Format::Deb822 => self.set_field(source.index, name, value),
        }
    }

    /// Appends a stanza or a one-line entry to the file.
    pub fn push(&mut self, text: &str) {
        if !self.contents.is_empty() && !self.contents.ends_with('\n') {
            self.contents.push('\n');
        }
        if self.format == Format::Deb822 && !self.contents.is_empty() && !self.contents.ends_with("\n\n") {
            self.contents.push('\n');
        }
        self.contents.push_str(text);
    }

    /// Returns the byte range of each line, excluding the line ending.
    fn line_ranges(&self) -> Vec<Range<usize>> {
        let mut offset = 0;
        let lines = self.contents.split_inclusive('\n').map(|line| {
            let start = offset;
            offset += line.len();
            start..start + line.trim_end_matches(['\n', '\r']).len()
        });
        lines.collect()
    }

    fn entry_at(&self, index: usize) -> Option<ListEntry> {
        self.parse_line(index, self.line_ranges().get(index)?)
    }

    fn parse_line(&self, index: usize, line: &Range<usize>) -> Option<ListEntry> {
        let end = line.start + uncommented_len(&self.contents[line.clone()]);
        let mut position = line.start;
        let mut next_word = || {
            let remaining_line = &self.contents[position..end];
            let start = position + remaining_line.find(|c: char| !c.is_whitespace())?;
            let remaining_line = &self.contents[start..end];
            let length = if remaining_line.starts_with('[') {
                remaining_line.find(']')? + 1
            } else {
                word_len(remaining_line)
            };
            position = start + length;
            Some(start..position)
        };

        let type_span = next_word()?;
        if !matches!(&self.contents[type_span.clone()], "deb" | "deb-src") {
            return None;
        }

        let mut uri = next_word()?;
        let mut brackets = None;
        if self.contents[uri.clone()].starts_with('[') {
            brackets = Some(uri.clone());
            uri = next_word()?;
        }

        let suite = next_word()?;
        let mut suites_end = suite.end;
        let mut components = Vec::new();
        while let Some(component) = next_word() {
            suites_end = component.end;
            components.push(self.contents[component].to_owned());
        }

        let source = Source {
            line: line_number(index),
            enabled: true,
            types: vec![self.contents[type_span.clone()].to_owned()],
            uris: vec![self.contents[uri.clone()].to_owned()],
            suites: vec![self.contents[suite.clone()].to_owned()],
            components,
            options: brackets.clone().map_or_default(|brackets| self.parse_options(brackets)),
            index,
        };
        Some(ListEntry { source, type_span, brackets, uri, suites: suite.start..suites_end })
    }

    /// Parses the `name=value` options between brackets.
    fn parse_options(&self, brackets: Range<usize>) -> Vec<(String, String)> {
        let options_text = self.contents[brackets].trim_matches(['[', ']']);
        let option_pairs = options_text.split_whitespace().filter_map(|option| option.split_once('='));
        option_pairs.map(|(name, value)| (name.to_lowercase(), value.to_owned())).collect()
    }

    fn set_bracket_option(&mut self, index: usize, name: &str, value: Option<&str>) {
        let Some(entry) = self.entry_at(index) else { return };
        let Some(brackets) = entry.brackets else {
            if let Some(value) = value {
                self.contents.insert_str(entry.uri.start, &format!("[{name}={value}] "));
            }
            return;
        };

        let options_text = self.contents[brackets.clone()].trim_matches(['[', ']']).to_owned();
        let has_name =
            |option: &&str| option.split('=').next().is_some_and(|key| key.eq_ignore_ascii_case(name));
        let mut options: Vec<String> = options_text.split_whitespace().map(str::to_owned).collect();
        let existing_position = options.iter().rposition(|option| has_name(&option.as_str()));
        match (existing_position, value) {
            (Some(position), Some(value)) => options[position] = format!("{name}={value}"),
            (Some(_), None) => options.retain(|option| !has_name(&option.as_str())),
            (None, Some(value)) => options.push(format!("{name}={value}")),
            (None, None) => return,
        }

        if options.is_empty() {
            self.contents.replace_range(entry.type_span.end..entry.uri.start, " ");
        } else {
            let (open, close) = if options_text.starts_with(' ') { ("[ ", " ]") } else { ("[", "]") };
            self.contents.replace_range(brackets, &format!("{open}{}{close}", options.join(" ")));
        }
    }

    /// Splits a deb822 file into stanzas and their fields.
    fn stanzas(&self) -> Vec<Vec<Field>> {
        let mut stanzas: Vec<Vec<Field>> = Vec::new();
        let mut is_in_stanza = false;
        for (index, range) in self.line_ranges().into_iter().enumerate() {
            let line = &self.contents[range.clone()];
            if line.trim().is_empty() {
                is_in_stanza = false;
            } else if line.starts_with('#') {
                // A comment neither belongs to a stanza nor ends it.
            } else if line.starts_with([' ', '\t']) {
                if let Some(field) =
                    stanzas.last_mut().filter(|_| is_in_stanza).and_then(|stanza| stanza.last_mut())
                {
                    field.span.end = range.end;
                }
            } else if let Some((name, _)) = line.split_once(':') {
                let field = Field { name: name.trim().to_lowercase(), line: line_number(index), span: range };
                match stanzas.last_mut().filter(|_| is_in_stanza) {
                    Some(stanza) => stanza.push(field),
                    None => stanzas.push(vec![field]),
                }
                is_in_stanza = true;
            }
        }

        stanzas
    }

    /// Returns the value of a field, with continuation lines joined by newlines.
    fn field_value(&self, field: &Field) -> String {
        let field_text = &self.contents[field.span.clone()];
        let lines = field_text.lines().filter(|line| !line.starts_with('#')).map(str::trim);
        let joined_lines = lines.collect::<Vec<_>>().join("\n");
        joined_lines.split_once(':').map_or_default(|(_, joined_lines)| joined_lines.trim().to_owned())
    }

    fn parse_stanza(&self, index: usize, fields: &[Field]) -> Option<Source> {
        let mut source = Source { line: fields.first()?.line, enabled: true, index, ..Source::default() };
        for field in fields {
            let field_value = self.field_value(field);
            let split_values = || field_value.split_whitespace().map(str::to_owned).collect();
            match field.name.as_str() {
                "types" => source.types = split_values(),
                "uris" => source.uris = split_values(),
                "suites" => source.suites = split_values(),
                "components" => source.components = split_values(),
                "enabled" => source.enabled = !is_false(&field_value),
                name => source.options.push((name.to_owned(), field_value)),
            }
        }

        if source.types.is_empty() { None } else { Some(source) }
    }

    fn set_field(&mut self, index: usize, name: &str, value: Option<&str>) {
        let stanzas = self.stanzas();
        let Some(fields) = stanzas.get(index) else { return };

        // If a field is repeated, apt uses the last one.
        let existing_field = fields.iter().rfind(|field| field.name.eq_ignore_ascii_case(name));
        match (existing_field, value) {
            (Some(field), Some(value)) => {
                let original_name =
                    self.contents[field.span.clone()].split(':').next().unwrap_or(name).to_owned();
                self.contents.replace_range(field.span.clone(), &format!("{original_name}: {value}"));
            }
            (Some(field), None) => {
                let end = field.span.end;
                let end =
                    self.contents[end..].find('\n').map_or(self.contents.len(), |newline| end + newline + 1);
                self.contents.replace_range(field.span.start..end, "");
                // The field may be repeated.
                self.set_field(index, name, None);
            }
            (None, Some(value)) => {
                let Some(last_field) = fields.last() else { return };
                let line_ending = if self.contents.contains("\r\n") { "\r\n" } else { "\n" };
                let name = if name == "signed-by" { "Signed-By" } else { name };
                self.contents.insert_str(last_field.span.end, &format!("{line_ending}{name}: {value}"));
            }
            (None, None) => {}
        }
    }
}

/// A one-line entry with the byte ranges of its parts.
struct ListEntry {
    source: Source,
    type_span: Range<usize>,
    brackets: Option<Range<usize>>,
    uri: Range<usize>,
    /// The byte range of the suite and the components.
    suites: Range<usize>,
}

/// A field of a deb822 stanza.
struct Field {
    /// The field name in lowercase.
    name: String,
    line: u32,
    /// The byte range of the field and its continuation lines, excluding the final line ending.
    span: Range<usize>,
}

fn line_number(index: usize) -> u32 {
    u32::try_from(index + 1).unwrap_or(u32::MAX)
}

/// Returns the length of a line without its comment. A `#` inside brackets does not start one.
fn uncommented_len(line: &str) -> usize {
    let mut search_from = 0;
    while let Some(distance) = line[search_from..].find(['#', '[']) {
        let position = search_from + distance;
        if line[position..].starts_with('#') {
            return position;
        }
        search_from = line[position..].find(']').map_or(position + 1, |close| position + close + 1);
    }
    line.len()
}

/// Returns the length of the text up to the first whitespace.
fn word_len(text: &str) -> usize {
    text.find(char::is_whitespace).unwrap_or(text.len())
}

/// Whether apt reads the value as boolean false.
fn is_false(value: &str) -> bool {
    ["no", "false", "without", "off", "disable", "0"]
        .iter()
        .any(|spelling| value.eq_ignore_ascii_case(spelling))
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn list(text: &str) -> SourcesFile {
        SourcesFile::new(Format::List, text)
    }

    fn deb822(text: &str) -> SourcesFile {
        SourcesFile::new(Format::Deb822, text)
    }

    #[test]
    fn parses_the_one_line_format_like_apt() {
        let sources_text = "# deb http://a/ b c\n\tdeb [ arch=amd64 Signed-By=/k#1.gpg ]\thttp://a/x /  # why\r\ndeb-src http://a b c d\nrpm x\ndeb x\n";
        let sources = list(sources_text).sources();
        assert_eq!(sources.len(), 2);
        assert_eq!(
            (sources[0].line, sources[0].uris[0].as_str(), sources[0].suites[0].as_str()),
            (2, "http://a/x", "/")
        );
        assert_eq!(sources[0].option("signed-by"), Some("/k#1.gpg"));

        assert_eq!(
            (sources[1].types[0].as_str(), sources[1].components.join(" ")),
            ("deb-src", "c d".into())
        );
    }

    #[test]
    fn parses_deb822_stanzas_like_apt() {
        let sources_text = "# ours\nTypes: deb deb-src\nuris:\n https://a\n# not this\n https://b\nSuites: x\nSigned-By:\n -----BEGIN\n .\n x\n\n\
                    Enabled: off\nTypes: deb\nURIs: c\n\nX-Foo: bar\n";
        let sources = deb822(sources_text).sources();
        assert_eq!(sources.len(), 2);
        assert_eq!(
            (sources[0].line, sources[0].uris.join(" "), sources[0].enabled),
            (2, "https://a https://b".into(), true)
        );
        assert_eq!(sources[0].option("signed-by"), Some("-----BEGIN\n.\nx"));
        assert_eq!((sources[1].line, sources[1].enabled), (13, false));
    }

    #[test]
    fn reports_malformed_lines() {
        let sources_text = "# x\n\ndeb http://a b c\ndeb http://a b\nrpm http://a b c\ndeb http://a / c\ndeb http://a /\ndeb [a http://a b c\n";
        assert_eq!(list(sources_text).malformed_lines(), [4, 5, 6, 8]);
        assert_eq!(
            deb822("# x\n\nTypes: deb\nURIs: a\n\nTypes: deb\nURIs: a\nSuites: b\n").malformed_lines(),
            [3]
        );
    }

    #[test]
    fn edits_a_line_in_place() {
        let apply_edit = |text: &str, edit: &dyn Fn(&mut SourcesFile, &Source)| {
            let mut sources_file = list(text);
            let source = sources_file.sources().remove(0);
            edit(&mut sources_file, &source);
            sources_file.contents
        };

        let sources_text = "a\n deb [ trusted=yes arch=amd64 ] http://a/ b  c # x\r\n";
        assert_eq!(
            apply_edit(sources_text, &|l, s| l.set_uri(s, "http://z")),
            sources_text.replace("http://a/", "http://z")
        );
        assert_eq!(
            apply_edit(sources_text, &|l, s| l.set_suites(s, "/", "")),
            sources_text.replace("b  c", "/")
        );

        assert_eq!(apply_edit(sources_text, &|l, s| l.disable(s)), sources_text.replace(" deb", "#  deb"));
        assert_eq!(
            apply_edit(sources_text, &|l, s| l.set_option(s, "trusted", None)),
            sources_text.replace("trusted=yes ", "")
        );
        assert_eq!(
            apply_edit(sources_text, &|l, s| l.set_option(s, "signed-by", Some("/k"))),
            sources_text.replace("amd64", "amd64 signed-by=/k")
        );
        assert_eq!(apply_edit("deb [trusted=yes] u s", &|l, s| l.set_option(s, "trusted", None)), "deb u s");
        assert_eq!(apply_edit("deb u s", &|l, s| l.set_option(s, "trusted", None)), "deb u s");
    }

    #[test]
    fn edits_a_stanza_in_place() {
        let mut sources = deb822("Types: deb\nuRIs:\n a\n b\nTrusted: yes\n# end\n\nTypes: deb\nURIs: c");
        let stanzas = sources.sources();
        sources.set_uri(&stanzas[0], "z");
        sources.set_option(&stanzas[0], "trusted", None);
        sources.disable(&stanzas[1]);
        sources.set_option(&stanzas[1], "signed-by", Some("/k"));

        let expected_text = "Types: deb\nuRIs: z\n# end\n\nTypes: deb\nURIs: c\nEnabled: no\nSigned-By: /k";
        assert_eq!(sources.as_str(), expected_text);
        sources.enable(&stanzas[1]);
        sources.push("Types: deb\n");
        assert_eq!(
            sources.as_str(),
            format!("{}\n\nTypes: deb\n", expected_text.replace("Enabled: no", "Enabled: yes"))
        );
    }

    #[test]
    fn last_repeated_field_wins() {
        let mut sources = deb822("Types: deb\nTrusted: no\nEnabled: no\nTrusted: yes\nEnabled: yes\n");
        let source = sources.sources().remove(0);
        assert!(source.enabled && source.option("trusted") == Some("yes"));
        sources.disable(&source);
        sources.set_option(&source, "trusted", None);
        assert_eq!(sources.as_str(), "Types: deb\nEnabled: no\nEnabled: no\n");
        assert!(!sources.sources()[0].enabled);
    }

    proptest! {
        #[test]
        fn disabling_a_source_leaves_the_others_unchanged(
            lines in proptest::collection::vec("([ \t]?(#|deb|deb-src|Types: deb|URIs: http://a|Suites: b|Enabled: no| more)([ \t]{1,2}(\\[a=b( c=d)?\\]|http://a/|/|b|#x)){0,4})?(\r\n|\n)", 0..9),
            is_deb822 in any::<bool>(),
        ) {
            let format = if is_deb822 { Format::Deb822 } else { Format::List };
            let mut sources = SourcesFile::new(format, lines.concat());
            let sources_before = sources.sources();
            let Some(first_enabled) = sources_before.iter().find(|source| source.enabled) else { return Ok(()) };
            sources.disable(first_enabled);
            let sources_after: Vec<_> = sources.sources().into_iter().filter(|source| source.enabled).collect();
            let expected: Vec<_> = sources_before.iter().filter(|source| source.enabled && source.index != first_enabled.index).collect();
            prop_assert_eq!(sources_after.len(), expected.len());
            for (sources_after, expected) in sources_after.iter().zip(expected) {
                prop_assert_eq!((&sources_after.uris, &sources_after.suites, &sources_after.options), (&expected.uris, &expected.suites, &expected.options));
            }
        }

        #[test]
        fn editing_arbitrary_text_never_panics(text in "\\PC{0,200}", is_deb822 in any::<bool>()) {
            let format = if is_deb822 { Format::Deb822 } else { Format::List };
            let mut sources = SourcesFile::new(format, text.clone());
            prop_assert_eq!(sources.as_str(), &text);
            for source in sources.sources() {
                sources.set_uri(&source, "u");
                sources.set_option(&source, "signed-by", Some("/k"));
                sources.disable(&source);
            }
        }
    }
}
