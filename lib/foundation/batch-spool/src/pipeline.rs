//! A pipeline of the shell, and where its last command begins.

use std::str::FromStr;

/// Commands with `|` between them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Pipeline {
    /// What stands before the last command; `None` if there is but one.
    pub(crate) before: Option<String>,
    /// The last command.
    pub(crate) last: String,
}

impl Pipeline {
    /// What the last command is called; what follows may be nobody's business.
    pub fn name(&self) -> &str {
        let mut words = self.last.split(|c: char| c.is_whitespace() || "({;".contains(c));
        words.find(|word| !word.is_empty() && !word.contains('=')).unwrap_or("the command")
    }
}

impl FromStr for Pipeline {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let text = text.trim();
        let (before, last) = match last_bar(text)? {
            Some(bar) => (Some(text[..bar].trim()), text[bar + 1..].trim()),
            None => (None, text),
        };
        if last.is_empty() || before.is_some_and(str::is_empty) {
            return Err("a command is missing".to_owned());
        }
        Ok(Self { before: before.map(str::to_owned), last: last.to_owned() })
    }
}

/// The last `|` in no quotes and no brackets. What is more than a pipeline is refused: in
/// brackets it is one command.
#[expect(clippy::match_same_arms, reason = "the order is the shell's: what is inside something comes first")]
fn last_bar(text: &str) -> Result<Option<usize>, String> {
    let mut bar = None;
    // What ends the quotes and brackets we are in.
    let mut open: Vec<char> = Vec::new();
    let (mut last, mut chars) = (' ', text.char_indices().peekable());
    while let Some((at, c)) = chars.next() {
        let next = chars.peek().map_or(' ', |(_, next)| *next);
        match (open.last(), c) {
            (Some(end), c) if *end == c => drop(open.pop()),
            (Some('\''), _) => {}
            (_, '\\') => drop(chars.next()),
            (_, '`') => open.push('`'),
            (quoted, '(' | '{') if quoted != Some(&'"') || last == '$' => {
                open.push(if c == '(' { ')' } else { '}' });
            }
            (inside, '\'' | '"') if inside != Some(&'"') => open.push(c),
            (Some(_), _) => {}
            // `>|`, `2>&1`, `&>`: redirections.
            (None, '|') if last == '>' => {}
            (None, '&') if last == '>' || last == '<' || next == '>' => {}
            (None, '|') if next != '|' && next != '&' => bar = Some(at),
            (None, '\n') if bar.is_some_and(|bar| text[bar + 1..at].trim().is_empty()) => {}
            (None, '|' | '&' | ';' | '\n') => {
                return Err("more than one pipeline: put ( ) around it".to_owned());
            }
            (None, '#') if last.is_whitespace() => return Err("a comment is not a command".to_owned()),
            (None, _) => {}
        }
        last = c;
    }
    match open.last() {
        Some(end) => Err(format!("a {end} is missing")),
        None => Ok(bar),
    }
}

#[cfg(test)]
mod tests {
    use std::process::Command;

    use super::*;

    fn parts(text: &str) -> Result<(Option<String>, String), String> {
        text.parse::<Pipeline>().map(|pipeline| (pipeline.before, pipeline.last))
    }

    #[test]
    fn the_last_command_begins_behind_the_last_bar_of_the_pipeline_itself() {
        for (text, before, last) in [
            ("lake-sink --url file:lake", None, "lake-sink --url file:lake"),
            ("a | b 'x | y' | c", Some("a | b 'x | y'"), "c"),
            (r#"jq -c ".a | .b" | c"#, Some(r#"jq -c ".a | .b""#), "c"),
            (r#"a "$(b "c | d")" | e"#, Some(r#"a "$(b "c | d")""#), "e"),
            (r#"a "it's" | b "${x:-|}""#, Some(r#"a "it's""#), r#"b "${x:-|}""#),
            (r"a \| b \' | c", Some(r"a \| b \'"), "c"),
            ("a 2>&1 >|f | b &>g", Some("a 2>&1 >|f"), "b &>g"),
            ("a | ( b; c | d )", Some("a"), "( b; c | d )"),
            ("a |\n  b\n", Some("a"), "b"),
            ("a \\\n | b", Some("a \\"), "b"),
            ("a `b | c` | d#e", Some("a `b | c`"), "d#e"),
        ] {
            let wanted = (before.map(str::to_owned), last.to_owned());
            assert_eq!(parts(text), Ok(wanted), "{text}");
        }
    }

    #[test]
    fn what_is_no_single_pipeline_is_refused() {
        for text in [
            "",
            " ",
            "a |",
            "| a",
            "a; b",
            "a && b",
            "a || b",
            "a & b",
            "a |& b",
            "a\nb",
            "a 'b",
            "a # b | c",
        ] {
            assert!(parts(text).is_err(), "{text}");
        }
    }

    /// Whatever bash takes for a pipeline, both halves are commands to it.
    #[test]
    fn bash_reads_both_halves() {
        let pieces = [
            "b ",
            "| c ",
            "'x | y' ",
            "\"$(d | e)\" ",
            "( f; g | h ) ",
            "2>&1 ",
            "x=1 ",
            "{ i; } ",
            "\\| ",
            "`j | k` ",
            "'",
            "\"",
            "$(",
            ")",
            "}",
            "\\",
            "`",
            ">",
            "&",
            "\n",
            "# ",
            "${l:-|} ",
            "<(m | n) ",
            "$'o' ",
        ];
        let takes = |text: &str| {
            Command::new("bash").args(["-n", "-c", text]).output().is_ok_and(|said| said.status.success())
        };
        let (mut seed, mut split) = (7_u64, 0);
        while split < 200 {
            let mut text = String::from("a ");
            for _ in 0..8 {
                seed = seed.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
                text += pieces[usize::try_from(seed >> 33).unwrap() % pieces.len()];
            }
            if let Ok((Some(before), last)) = parts(&text)
                && takes(&text)
            {
                split += 1;
                assert!(takes(&before) && takes(&last), "{text:?} is {before:?} and {last:?}");
            }
        }
    }

    #[test]
    fn a_command_is_called_by_its_name_alone() {
        let name = |text: &str| text.parse::<Pipeline>().unwrap().name().to_owned();
        assert_eq!(name("a | TOKEN=x curl -H secret"), "curl");
        assert_eq!(name("( lake-sink --url x )"), "lake-sink");
    }
}
