//! How the templates of a chart use a value. They are searched line by line, not rendered.

use std::fs;
use std::path::Path;

/// Rounds of following a value through variables and named templates.
const MAX_DEPTH: usize = 4;

/// A line of a template.
#[derive(Debug)]
pub(crate) struct Line {
    pub(crate) file: String,
    pub(crate) number: usize,
    text: String,
    /// The named template that it is part of.
    define: Option<String>,
    /// The subchart, whose values are below this key.
    subchart: Option<String>,
}

/// A place at which a template prints or evaluates a value.
#[derive(Debug)]
pub(crate) struct Use<'t> {
    pub(crate) line: &'t Line,
    /// The offset of the reference in the line.
    at: usize,
}

impl Use<'_> {
    /// The text before the action that has the reference.
    fn prefix(&self) -> &str {
        let before = &self.line.text[..self.at];
        before.rfind("{{").map_or("", |start| &before[..start])
    }

    /// Whether `TAG@DIGEST` works in place of a tag: it follows a colon in an image's name, or the
    /// template cuts the digest off.
    pub(crate) fn accepts_digest(&self) -> bool {
        let text = &self.line.text;
        let is_cut =
            ["split", "regex"].iter().any(|function| text.contains(function)) && text.contains("\"@");
        let is_formatted = [":%s", ":%v", "%s%s", "\":\""].iter().any(|format| text.contains(format));
        is_cut || self.prefix().ends_with(':') || (is_formatted && !text.contains("replace"))
    }

    /// Whether the template appends a tag to the value.
    pub(crate) fn appends_tag(&self) -> bool {
        self.line.text[self.at..].split_once("}}").is_some_and(|(_, rest)| rest.starts_with(':'))
    }

    /// Whether the template may append a digest to the value.
    pub(crate) fn appends_digest(&self) -> bool {
        ["}}@", "%s@", "%v@"].iter().any(|text| self.line.text.contains(text))
    }

    /// Whether the template writes `sha256:` before the value.
    pub(crate) fn adds_algorithm(&self) -> bool {
        self.line.text.contains("@sha256:")
    }

    /// Whether the line has the `@` of a digest.
    pub(crate) fn is_digest(&self) -> bool {
        self.line.text.contains('@')
    }
}

/// The lines of a chart's templates that have actions.
#[derive(Debug, Default)]
pub(crate) struct Templates(Vec<Line>);

impl Templates {
    /// Reads the templates of the chart that has this values file, and of its unpacked subcharts.
    pub(crate) fn beside(values: &Path) -> Self {
        let mut templates = Self::default();
        let mut directories = values.ancestors().skip(1).take(2);
        let Some(chart) = directories.find(|directory| directory.join("Chart.yaml").exists()) else {
            return templates;
        };
        templates.read(&chart.join("templates"), None);
        for subchart in fs::read_dir(chart.join("charts")).into_iter().flatten().flatten() {
            templates.read(&subchart.path().join("templates"), subchart.file_name().to_str());
        }
        templates
    }

    fn read(&mut self, directory: &Path, subchart: Option<&str>) {
        let mut entries: Vec<_> = fs::read_dir(directory).into_iter().flatten().flatten().collect();
        entries.sort_by_key(fs::DirEntry::file_name);
        for entry in entries.iter().filter(|entry| entry.file_name() != "NOTES.txt") {
            if entry.file_type().is_ok_and(|kind| kind.is_dir()) {
                self.read(&entry.path(), subchart);
            } else if let Ok(text) = fs::read_to_string(entry.path()) {
                self.add(&entry.path().display().to_string(), &text, subchart);
            }
        }
    }

    /// Adds a template. Values are one too, since charts pass them through `tpl`.
    pub(crate) fn add(&mut self, file: &str, text: &str, subchart: Option<&str>) {
        let mut define = None;
        for (index, text) in text.lines().enumerate() {
            let start = text.trim_start_matches([' ', '\t', '{', '-']);
            if !text.contains("{{") || start.starts_with('#') || start.starts_with("/*") {
                continue;
            }
            if start.starts_with("define ") {
                define = start.split('"').nth(1).map(str::to_owned);
            }
            self.0.push(Line {
                file: file.to_owned(),
                number: index + 1,
                text: text.to_owned(),
                define: define.clone(),
                subchart: subchart.map(str::to_owned),
            });
        }
    }

    /// Returns the uses of a key of the mapping at `field`, followed through variables and named templates.
    pub(crate) fn uses(&self, field: &str, key: &str) -> Vec<Use<'_>> {
        let path: Vec<&str> = field.split('.').filter(|part| !part.is_empty()).chain([key]).collect();
        let mut found = self.find(|line, word| refers_to(word, &path, line.subchart.as_deref()));
        let mut uses = Vec::new();
        for _ in 0..MAX_DEPTH {
            let mut followed = Vec::new();
            for one in found {
                let line = one.line;
                let action = line.text[one.prefix().len()..one.at].trim_start_matches(['{', '-', ' ']);
                let words: Vec<_> = action.split_whitespace().collect();
                let is_neighbour = |other: &Line| other.file == line.file && other.define == line.define;
                match words[..] {
                    _ if action.contains("semver") => uses.push(one),
                    ["if" | "else", ..] => {}
                    ["with", ..] => {
                        let is_body = |other: &Line| (line.number..=line.number + 1).contains(&other.number);
                        followed.extend(
                            self.find(|other, word| word == "." && is_neighbour(other) && is_body(other)),
                        );
                    }
                    [variable, ":=" | "=", ..] if !one.accepts_digest() => {
                        let is_later = |other: &Line| is_neighbour(other) && other.number > line.number;
                        followed.extend(self.find(|other, word| word == variable && is_later(other)));
                    }
                    _ if line.define.is_some()
                        && one.prefix().trim().is_empty()
                        && !one.accepts_digest()
                        && !one.is_digest() =>
                    {
                        let name = format!("\"{}\"", line.define.as_deref().unwrap_or_default());
                        let is_call =
                            |other: &Line| other.define != line.define && other.text.contains(&name);
                        followed.extend(
                            self.find(|other, word| {
                                ["include", "template"].contains(&word) && is_call(other)
                            }),
                        );
                    }
                    _ => uses.push(one),
                }
            }
            followed.sort_by_key(|one| (&one.line.file, one.line.number, one.at));
            followed.dedup_by_key(|one| (&one.line.file, one.line.number, one.at));
            found = followed;
        }
        uses
    }

    /// Returns the words inside actions for which `is_wanted` holds, except the targets of assignments.
    fn find(&self, is_wanted: impl Fn(&Line, &str) -> bool) -> Vec<Use<'_>> {
        let is_separator = |character: char| !character.is_ascii_alphanumeric() && !"._$".contains(character);
        let mut found = Vec::new();
        for line in &self.0 {
            let mut at = 0;
            for piece in line.text.split_inclusive(is_separator) {
                let word = piece.trim_end_matches(is_separator);
                if !word.is_empty() && is_wanted(line, word) {
                    let (before, after) = (&line.text[..at], line.text[at + word.len()..].trim_start());
                    let is_assigned = after.starts_with(":=") || after.starts_with('=');
                    if before.rfind("{{") > before.rfind("}}") && !is_assigned {
                        found.push(Use { line, at });
                    }
                }
                at += piece.len();
            }
        }
        found
    }
}

/// Whether a word such as `.Values.image.tag`, or `.tag` inside `with`, may mean the value at this path.
fn refers_to(word: &str, path: &[&str], subchart: Option<&str>) -> bool {
    let path = match (subchart, path) {
        (None, _) => path,
        (Some(subchart), [first, rest @ ..]) if subchart == *first => rest,
        _ => return false,
    };
    let parts: Vec<&str> = word.split('.').skip(1).collect();
    match parts.iter().position(|part| *part == "Values") {
        Some(root) => parts[root + 1..] == *path,
        None => !parts.is_empty() && path.ends_with(&parts),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const IMAGE: &str =
        "image: \"{{ .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}\"\n";

    /// The lines that break if the tag has a digest.
    fn broken(template: &str) -> Vec<usize> {
        let mut templates = Templates::default();
        templates.add("t", template, None);
        let uses = templates.uses("image", "tag");
        assert!(!uses.is_empty(), "{template}");
        uses.iter().filter(|one| !one.accepts_digest()).map(|one| one.line.number).collect()
    }

    #[test]
    fn a_tag_in_the_name_of_an_image_takes_a_digest() {
        for template in [
            IMAGE,
            "{{- with .Values.image }}\nimage: {{ .repository }}:{{ .tag }}\n{{- end }}",
            "{{- if .Values.image.tag }}\nimage: {{ printf \"%s:%s\" .Values.image.repository .Values.image.tag }}",
            "{{- $tag := .Values.image.tag }}\nimage: r:{{ $tag }}",
            "{{- define \"tag\" -}}\n{{ .Values.image.tag }}\n{{- end }}\n{{- define \"b\" }}\nimage: r:{{ include \"tag\" . }}",
            "version: {{ .Values.image.tag | splitList \"@\" | first }}",
            &format!("{IMAGE}version: {{{{ .Values.proxy.image.tag }}}}\n# {{{{ .Values.image.tag }}}}"),
        ] {
            assert_eq!(broken(template), [0; 0], "{template}");
        }
    }

    #[test]
    fn a_tag_in_a_label_a_name_or_a_comparison_does_not() {
        for (template, line) in [
            ("version: {{ .Values.image.tag | quote }}", 2),
            ("name: migrate-{{ $.Values.image.tag }}", 2),
            ("{{- if semverCompare \">=2\" .Values.image.tag }}", 2),
            ("{{- $version := .Values.image.tag }}\nversion: {{ $version }}", 3),
            ("{{- with .Values.image.tag }}\nversion: {{ . }}", 3),
            (
                "{{- define \"v\" -}}\n{{ .Values.image.tag }}\n{{- end }}\n{{- define \"l\" }}\nversion: {{ include \"v\" . }}",
                6,
            ),
        ] {
            assert_eq!(broken(&format!("{IMAGE}{template}")), [line], "{template}");
        }
    }
}
