//! Converts our man pages to Markdown. It knows the man(7) macros that they use, and rejects any other.

use std::fmt::Write;

use crate::Result;

/// Maps a page's name and section to the path of its Markdown version, if it has one.
pub(crate) type Linker<'a> = &'a dyn Fn(&str, &str) -> Option<String>;

/// Words of headings whose spelling is lost in a man page's upper case.
const PROPER_NAMES: &str =
    "API Avro CSV DynamoDB IDs MongoDB NiFi OIDC Parquet PostgreSQL Protobuf QuickSight SELinux SNMP";

const CHARACTER_ESCAPES: [(&str, &str); 16] = [
    ("-", "-"),
    ("e", "\\"),
    ("&", ""),
    ("(aq", "'"),
    ("(dq", "\""),
    ("(ga", "`"),
    ("(ha", "^"),
    ("(ti", "~"),
    ("(bu", "•"),
    ("(->", "→"),
    ("(>=", "≥"),
    ("(<=", "≤"),
    ("(mu", "×"),
    ("(de", "°"),
    ("(+-", "±"),
    ("(en", "–"),
];

/// A run of text in one font. Bold and italic both mark user input, so both become code.
struct Span {
    is_code: bool,
    text: String,
}

struct Converter<'a> {
    markdown: String,
    /// Source text of the current paragraph.
    paragraph: String,
    /// The start of the list item that the current paragraph opens.
    bullet: Option<String>,
    link: Linker<'a>,
}

pub(crate) fn to_markdown(source: &str, link: Linker) -> Result<String> {
    let mut converter = Converter { markdown: String::new(), paragraph: String::new(), bullet: None, link };
    let mut lines = source.lines();
    while let Some(line) = lines.next() {
        let (request, argument) = line.split_once(' ').unwrap_or((line, ""));
        if matches!(request, ".SH" | ".SS" | ".PP" | ".br" | ".IP" | ".TP" | ".nf") {
            converter.end_paragraph()?;
        }

        match request {
            ".TH" | ".\\\"" | ".RS" | ".RE" | ".PP" | ".br" => {}
            ".SH" if argument == "NAME" => {
                let (name, summary) =
                    lines.next().and_then(|line| line.split_once(" \\- ")).ok_or("NAME has no summary")?;
                converter.push_block(&format!("# {}", plain_text(name)?));
                converter.paragraph = format!("{}.", capitalize(summary));
            }
            ".SH" => {
                converter.push_block(&format!("## {}", heading(&plain_text(argument.trim_matches('"'))?)));
            }
            ".SS" => converter.push_block(&format!("### {}", plain_text(argument.trim_matches('"'))?)),
            ".IP" => converter.bullet = Some("- ".to_owned()),
            ".TP" => {
                let term = expand_font_macro(lines.next().ok_or(".TP has no term")?)?;
                converter.bullet = Some(format!("- {}: ", inline_markdown(&term, link)?));
            }
            ".nf" => {
                let code: Result<Vec<_>> =
                    lines.by_ref().take_while(|line| *line != ".fi").map(plain_text).collect();
                converter.push_block(&format!("```\n{}\n```", code?.join("\n")));
            }
            _ => {
                let separator = if converter.paragraph.is_empty() { "" } else { " " };
                converter.paragraph.extend([separator, &expand_font_macro(line)?]);
            }
        }
    }

    converter.end_paragraph()?;
    Ok(converter.markdown)
}

impl Converter<'_> {
    fn end_paragraph(&mut self) -> Result<()> {
        let paragraph_markdown = inline_markdown(&std::mem::take(&mut self.paragraph), self.link)?;
        match self.bullet.take() {
            Some(bullet) => {
                self.push_block(format!("{bullet}{paragraph_markdown}").trim_end_matches([' ', ':']));
            }
            None if paragraph_markdown.is_empty() => {}
            None => self.push_block(&paragraph_markdown),
        }
        Ok(())
    }

    fn push_block(&mut self, text: &str) {
        let continues_list = |last: &str| last.starts_with("- ") && text.starts_with("- ");
        if self.markdown.lines().next_back().is_some_and(|last| !continues_list(last)) {
            self.markdown.push('\n');
        }
        let _ = writeln!(self.markdown, "{text}");
    }
}

/// Converts a heading from upper case to sentence case.
fn heading(text: &str) -> String {
    let spell = |word: &str| {
        let name = PROPER_NAMES.split(' ').find(|name| name.eq_ignore_ascii_case(word));
        name.map_or_else(|| word.to_lowercase(), str::to_owned)
    };

    capitalize(
        &text
            .split_inclusive([' ', ','])
            .map(|part| {
                let word = part.trim_end_matches([' ', ',']);
                spell(word) + &part[word.len()..]
            })
            .collect::<String>(),
    )
}

fn capitalize(text: &str) -> String {
    let mut characters = text.chars();
    characters.next().into_iter().flat_map(char::to_uppercase).chain(characters).collect()
}

/// Rewrites `.B`, `.I` and `.BR` with font escapes; returns a text line unchanged.
fn expand_font_macro(line: &str) -> Result<String> {
    if !line.starts_with('.') {
        return Ok(line.to_owned());
    }

    match line.split_once(' ') {
        Some((".B" | ".I", text)) => Ok(format!("\\fB{}\\fR", split_macro_arguments(text).join(" "))),
        Some((".BR", text)) => {
            let fonts = ["\\fB", "\\fR"].into_iter().cycle();
            Ok(fonts.zip(split_macro_arguments(text)).flat_map(<[&str; 2]>::from).chain(["\\fR"]).collect())
        }
        _ => Err(format!("unsupported request: {line}")),
    }
}

/// Splits a macro's arguments at spaces outside double quotes.
fn split_macro_arguments(text: &str) -> Vec<&str> {
    let segments = text.split('"').enumerate();
    segments
        .flat_map(
            |(index, segment)| {
                if index % 2 == 1 { vec![segment] } else { segment.split_whitespace().collect() }
            },
        )
        .collect()
}

fn parse_spans(source: &str) -> Result<Vec<Span>> {
    let mut spans = Vec::new();
    let mut current_span = Span { is_code: false, text: String::new() };
    let mut unparsed_text = source;
    while let Some((text, escape)) = unparsed_text.split_once('\\') {
        current_span.text.push_str(text);
        if let Some(font @ ("fB" | "fI" | "fR")) = escape.get(..2) {
            spans.push(std::mem::replace(
                &mut current_span,
                Span { is_code: font != "fR", text: String::new() },
            ));
            unparsed_text = &escape[2..];
        } else {
            let entry = CHARACTER_ESCAPES.iter().find(|(name, _)| escape.starts_with(name));
            let (name, character) = entry.ok_or_else(|| format!("unsupported escape: \\{escape}"))?;
            current_span.text.push_str(character);
            unparsed_text = &escape[name.len()..];
        }
    }

    current_span.text.push_str(unparsed_text);
    spans.push(current_span);
    Ok(merge_spans(spans))
}

/// Joins spans of one font, and code spans that only a space separates: roff sources set each word alone.
fn merge_spans(spans: Vec<Span>) -> Vec<Span> {
    let mut merged_spans: Vec<Span> = Vec::new();
    for span in spans.into_iter().filter(|span| !span.text.is_empty()) {
        if span.is_code && matches!(&merged_spans[..], [.., code, gap] if code.is_code && gap.text == " ") {
            merged_spans.pop();
            if let Some(code) = merged_spans.iter_mut().next_back() {
                code.text.push(' ');
            }
        }
        match merged_spans.last_mut() {
            Some(last) if last.is_code == span.is_code => last.text.push_str(&span.text),
            _ => merged_spans.push(span),
        }
    }

    merged_spans
}

fn plain_text(source: &str) -> Result<String> {
    Ok(parse_spans(source)?.into_iter().map(|span| span.text).collect())
}

fn inline_markdown(source: &str, link: Linker) -> Result<String> {
    let mut markdown = String::new();
    let mut spans = parse_spans(source)?.into_iter().peekable();
    while let Some(Span { is_code, text }) = spans.next() {
        if !is_code {
            for character in text.chars() {
                if matches!(character, '\\' | '*' | '<' | '`') {
                    markdown.push('\\');
                }
                markdown.push(character);
            }
            continue;
        }

        let section =
            spans.peek().and_then(|next| next.text.strip_prefix('(')?.split_once(')')).map(|parts| parts.0);
        let _ = match section.and_then(|section| link(&text, section)) {
            Some(path) => write!(markdown, "[{text}]({path})"),
            None if text.contains('`') => write!(markdown, "`` {text} ``"),
            None => write!(markdown, "`{text}`"),
        };
    }

    Ok(markdown)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn convert(source: &str) -> Result<String> {
        to_markdown(source, &|name, section| {
            if name == "retry" && section == "1" { Some("retry.md".to_owned()) } else { None }
        })
    }

    #[test]
    fn sections_lists_and_code_keep_their_structure() {
        let source = ".TH A 1\n.SH NAME\na\\-b \\- does it\n.SH EXIT STATUS\n.TP\n\\fB\\-\\-at\\fR \\fITIME\\fR\nWhen.\n\
                      .IP \\(bu 2\nOne\nitem.\n.PP\n.RS 4\n.nf\n\\&./run \\e\n  *.json\n.fi\n.RE\n";
        let markdown = "# a-b\n\nDoes it.\n\n## Exit status\n\n- `--at TIME`: When.\n- One item.\n\n```\n./run \\\n  *.json\n```\n";
        assert_eq!(convert(source).unwrap(), markdown);
    }

    #[test]
    fn headings_keep_the_spelling_of_names() {
        assert_eq!(heading("CSV, PARQUET AND ALL API SERVERS"), "CSV, Parquet and all API servers");
    }

    #[test]
    fn references_to_our_pages_become_links() {
        let source = "See\n.BR retry (1),\n.BR ssh (1)\nand\n.BR a \", \" b .\n";
        assert_eq!(convert(source).unwrap(), "See [retry](retry.md)(1), `ssh`(1) and `a`, `b`.\n");
    }

    #[test]
    fn text_does_not_become_markup() {
        assert_eq!(convert("127.* or <name>\n").unwrap(), "127.\\* or \\<name>\n");
    }

    #[test]
    fn unknown_markup_is_an_error() {
        assert!(convert(".TS\n").is_err() && convert("a \\(zz\n").is_err());
    }
}
