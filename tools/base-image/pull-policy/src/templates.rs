//! Finds the uses of a value in the templates of a chart. Templates are searched line by line, not rendered.

use std::fs;
use std::path::Path;

/// Limit for following a value through variables and named templates.
const MAX_DEPTH: usize = 4;

#[derive(Debug)]
pub(crate) struct Line {
    pub(crate) file: String,
    pub(crate) number: usize,
    text: String,
    /// The named template (`define`) that contains the line.
    define: Option<String>,
    /// The subchart that contains the line. Its values are below the key of this name.
    subchart: Option<String>,
}

/// A reference by which a template prints or evaluates a value.
#[derive(Debug)]
pub(crate) struct ValueUse<'t> {
    pub(crate) line: &'t Line,
    /// The offset of the reference in the line.
    offset: usize,
}

impl ValueUse<'_> {
    /// Returns the line's text before the action that contains the reference.
    fn prefix(&self) -> &str {
        let preceding_text = &self.line.text[..self.offset];
        preceding_text.rfind("{{").map_or("", |start| &preceding_text[..start])
    }

    /// Returns whether `TAG@DIGEST` works instead of a tag: the value follows a colon in an image name, or
    /// the template strips the digest.
    pub(crate) fn accepts_digest(&self) -> bool {
        let line_text = &self.line.text;
        let strips_digest = ["split", "regex"].iter().any(|function| line_text.contains(function))
            && line_text.contains("\"@");
        let is_formatted = [":%s", ":%v", "%s%s", "\":\""].iter().any(|format| line_text.contains(format));
        strips_digest || self.prefix().ends_with(':') || (is_formatted && !line_text.contains("replace"))
    }

    pub(crate) fn appends_tag(&self) -> bool {
        self.line.text[self.offset..].split_once("}}").is_some_and(|(_, rest)| rest.starts_with(':'))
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

/// The lines of a chart's templates that contain actions.
#[derive(Debug, Default)]
pub(crate) struct Templates(Vec<Line>);

impl Templates {
    /// Reads the templates of the chart that has this values file, and of its unpacked subcharts.
    pub(crate) fn for_values_file(values_file: &Path) -> Self {
        let mut templates = Self::default();
        let mut directories = values_file.ancestors().skip(1).take(2);
        let Some(chart) = directories.find(|directory| directory.join("Chart.yaml").exists()) else {
            return templates;
        };
        templates.read_directory(&chart.join("templates"), None);
        for subchart in fs::read_dir(chart.join("charts")).into_iter().flatten().flatten() {
            templates.read_directory(&subchart.path().join("templates"), subchart.file_name().to_str());
        }
        templates
    }

    fn read_directory(&mut self, directory: &Path, subchart: Option<&str>) {
        let mut entries: Vec<_> = fs::read_dir(directory).into_iter().flatten().flatten().collect();
        entries.sort_by_key(fs::DirEntry::file_name);
        for entry in entries.iter().filter(|entry| entry.file_name() != "NOTES.txt") {
            if entry.file_type().is_ok_and(|kind| kind.is_dir()) {
                self.read_directory(&entry.path(), subchart);
            } else if let Ok(template_text) = fs::read_to_string(entry.path()) {
                self.add(&entry.path().display().to_string(), &template_text, subchart);
            }
        }
    }

    /// Adds a template. A values file counts as one, since charts pass values through `tpl`.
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
    pub(crate) fn uses(&self, field: &str, key: &str) -> Vec<ValueUse<'_>> {
        let path: Vec<&str> = field.split('.').filter(|part| !part.is_empty()).chain([key]).collect();
        let mut pending_uses =
            self.find_tokens(|line, token| refers_to(token, &path, line.subchart.as_deref()));
        let mut uses = Vec::new();
        for _ in 0..MAX_DEPTH {
            let mut indirect_uses = Vec::new();
            for usage in pending_uses {
                let line = usage.line;
                let action =
                    line.text[usage.prefix().len()..usage.offset].trim_start_matches(['{', '-', ' ']);
                let tokens: Vec<_> = action.split_whitespace().collect();
                let is_neighbour = |other: &Line| other.file == line.file && other.define == line.define;

                match tokens[..] {
                    // A comparison of versions is a use, even in a condition.
                    _ if action.contains("semver") => uses.push(usage),
                    // Any other condition only tests the value.
                    ["if" | "else", ..] => {}
                    // Inside `with`, the value is `.`. Only this line and the next are searched.
                    ["with", ..] => {
                        let is_body = |other: &Line| (line.number..=line.number + 1).contains(&other.number);
                        indirect_uses.extend(self.find_tokens(|other, token| {
                            token == "." && is_neighbour(other) && is_body(other)
                        }));
                    }
                    // The value is assigned to a variable: follow the later uses of that.
                    [variable, ":=" | "=", ..] if !usage.accepts_digest() => {
                        let is_later = |other: &Line| is_neighbour(other) && other.number > line.number;
                        indirect_uses
                            .extend(self.find_tokens(|other, token| token == variable && is_later(other)));
                    }
                    // A named template prints the bare value: follow the calls of that template.
                    _ if line.define.is_some()
                        && usage.prefix().trim().is_empty()
                        && !usage.accepts_digest()
                        && !usage.is_digest() =>
                    {
                        let name = format!("\"{}\"", line.define.as_deref().unwrap_or_default());
                        let is_call =
                            |other: &Line| other.define != line.define && other.text.contains(&name);
                        indirect_uses.extend(self.find_tokens(|other, token| {
                            ["include", "template"].contains(&token) && is_call(other)
                        }));
                    }
                    _ => uses.push(usage),
                }
            }

            indirect_uses.sort_by_key(|usage| (&usage.line.file, usage.line.number, usage.offset));
            indirect_uses.dedup_by_key(|usage| (&usage.line.file, usage.line.number, usage.offset));
            pending_uses = indirect_uses;
        }

        uses
    }

    /// Returns the tokens inside actions that satisfy `predicate`, except the targets of assignments.
    fn find_tokens(&self, predicate: impl Fn(&Line, &str) -> bool) -> Vec<ValueUse<'_>> {
        let is_separator = |character: char| !character.is_ascii_alphanumeric() && !"._$".contains(character);
        let mut uses = Vec::new();
        for line in &self.0 {
            let mut offset = 0;
            for chunk in line.text.split_inclusive(is_separator) {
                let token = chunk.trim_end_matches(is_separator);
                if !token.is_empty() && predicate(line, token) {
                    let before = &line.text[..offset];
                    let after = line.text[offset + token.len()..].trim_start();
                    let is_assigned = after.starts_with(":=") || after.starts_with('=');
                    let is_in_action = before.rfind("{{") > before.rfind("}}");
                    if is_in_action && !is_assigned {
                        uses.push(ValueUse { line, offset });
                    }
                }
                offset += chunk.len();
            }
        }

        uses
    }
}

/// Returns whether a token such as `.Values.image.tag`, or `.tag` inside `with`, may refer to the value at
/// `path`.
fn refers_to(token: &str, path: &[&str], subchart: Option<&str>) -> bool {
    let path = match (subchart, path) {
        (None, _) => path,
        (Some(subchart), [first, rest @ ..]) if subchart == *first => rest,
        _ => return false,
    };
    let parts: Vec<&str> = token.split('.').skip(1).collect();
    match parts.iter().position(|part| *part == "Values") {
        Some(root) => parts[root + 1..] == *path,
        None => !parts.is_empty() && path.ends_with(&parts),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const IMAGE_TEMPLATE: &str =
        "image: \"{{ .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}\"\n";

    /// Returns the numbers of the lines that break if the tag includes a digest.
    fn lines_broken_by_digest(template: &str) -> Vec<usize> {
        let mut templates = Templates::default();
        templates.add("t", template, None);
        let uses = templates.uses("image", "tag");
        assert!(!uses.is_empty(), "{template}");
        uses.iter().filter(|usage| !usage.accepts_digest()).map(|usage| usage.line.number).collect()
    }

    #[test]
    fn tag_in_an_image_name_accepts_a_digest() {
        for template in [
            IMAGE_TEMPLATE,
            "{{- with .Values.image }}\nimage: {{ .repository }}:{{ .tag }}\n{{- end }}",
            "{{- if .Values.image.tag }}\nimage: {{ printf \"%s:%s\" .Values.image.repository .Values.image.tag }}",
            "{{- $tag := .Values.image.tag }}\nimage: r:{{ $tag }}",
            "{{- define \"tag\" -}}\n{{ .Values.image.tag }}\n{{- end }}\n{{- define \"b\" }}\nimage: r:{{ include \"tag\" . }}",
            "version: {{ .Values.image.tag | splitList \"@\" | first }}",
            &format!(
                "{IMAGE_TEMPLATE}version: {{{{ .Values.proxy.image.tag }}}}\n# {{{{ .Values.image.tag }}}}"
            ),
        ] {
            assert_eq!(lines_broken_by_digest(template), [0; 0], "{template}");
        }
    }

    #[test]
    fn tag_in_a_label_name_or_comparison_does_not_accept_a_digest() {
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
            assert_eq!(lines_broken_by_digest(&format!("{IMAGE_TEMPLATE}{template}")), [line], "{template}");
        }
    }
}
