//! Splits a shell pipeline before its last command.

use std::str::FromStr;

use crate::shell::Variables;

/// The commands that write only to the standard output that they inherit. Others might open `/dev/stdout` again,
/// which truncates a file but not a pipe.
const PLAIN_WRITERS: [&str; 2] = ["log-parse", "kube-enrich"];

/// A shell pipeline: commands separated by `|`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Pipeline {
    /// The commands before the last one; `None` if there is only one command.
    pub(crate) upstream: Option<String>,
    /// The last command.
    pub(crate) last: String,
    /// The environment variables that it gets with every batch.
    pub(crate) variables: Variables,
}

impl Pipeline {
    /// Sets an environment variable for this run, also for the batches of earlier ones.
    pub fn set_variable(&mut self, name: &str, value: &str) {
        self.variables.insert(name.to_owned(), value.to_owned());
    }

    /// Whether the command before the last one can be given a file as its standard output.
    pub(crate) fn can_write_to_file(&self) -> bool {
        let Some(Ok(Self { last: writer, .. })) = self.upstream.as_deref().map(str::parse) else {
            return false;
        };
        let program = writer.split_whitespace().next().and_then(|path| path.rsplit('/').next());
        program.is_some_and(|name| PLAIN_WRITERS.contains(&name))
            && !writer.contains('>')
            && !writer.contains("/dev/")
    }

    /// Whether the last command is efk-ship, which stores an event once however often it gets a part of a batch.
    pub(crate) fn ends_with_shipper(&self) -> bool {
        self.name().rsplit('/').next() == Some("efk-ship")
    }

    /// Returns the program name of the last command, without its arguments, which may hold secrets.
    pub fn name(&self) -> &str {
        let mut tokens = self.last.split(|c: char| c.is_whitespace() || "({;".contains(c));
        tokens.find(|word| !word.is_empty() && !word.contains('=')).unwrap_or("the command")
    }
}

impl FromStr for Pipeline {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let text = text.trim();
        let (upstream, last) = match find_last_pipe(text)? {
            Some(pipe_index) => (Some(text[..pipe_index].trim()), text[pipe_index + 1..].trim()),
            None => (None, text),
        };
        if last.is_empty() || upstream.is_some_and(str::is_empty) {
            return Err("a command is missing".to_owned());
        }
        Ok(Self { upstream: upstream.map(str::to_owned), last: last.to_owned(), variables: Variables::new() })
    }
}

/// Finds the last `|` outside quotes and brackets. Rejects command lists such as `a; b` unless they are in
/// brackets, where they count as one command.
#[expect(
    clippy::match_same_arms,
    reason = "arms are in the shell's order of precedence: quoting comes first"
)]
fn find_last_pipe(text: &str) -> Result<Option<usize>, String> {
    let mut pipe_index = None;
    // The closing characters of the open quotes and brackets, innermost last.
    let mut closers: Vec<char> = Vec::new();
    let mut previous_char = ' ';
    let mut chars = text.char_indices().peekable();
    while let Some((index, c)) = chars.next() {
        let next_char = chars.peek().map_or(' ', |(_, next_char)| *next_char);
        match (closers.last(), c) {
            (Some(closer), c) if *closer == c => drop(closers.pop()),
            (Some('\''), _) => {}
            (_, '\\') => drop(chars.next()),
            (_, '`') => closers.push('`'),
            (innermost, '(' | '{') if innermost != Some(&'"') || previous_char == '$' => {
                closers.push(if c == '(' { ')' } else { '}' });
            }
            (innermost, '\'' | '"') if innermost != Some(&'"') => closers.push(c),
            (Some(_), _) => {}
            // `>|`, `2>&1`, `&>`: redirections.
            (None, '|') if previous_char == '>' => {}
            (None, '&') if previous_char == '>' || previous_char == '<' || next_char == '>' => {}
            (None, '|') if next_char != '|' && next_char != '&' => pipe_index = Some(index),
            (None, '\n')
                if pipe_index.is_some_and(|pipe_index| text[pipe_index + 1..index].trim().is_empty()) => {}
            (None, '|' | '&' | ';' | '\n') => {
                return Err("more than one pipeline: put ( ) around it".to_owned());
            }
            (None, '#') if previous_char.is_whitespace() => {
                return Err("a comment is not a command".to_owned());
            }
            (None, _) => {}
        }

        previous_char = c;
    }

    match closers.last() {
        Some(closer) => Err(format!("a {closer} is missing")),
        None => Ok(pipe_index),
    }
}

#[cfg(test)]
mod tests {
    use std::process::Command;

    use super::*;

    fn split_pipeline(text: &str) -> Result<(Option<String>, String), String> {
        text.parse::<Pipeline>().map(|pipeline| (pipeline.upstream, pipeline.last))
    }

    #[test]
    fn splits_at_the_last_top_level_pipe() {
        for (text, upstream, last) in [
            ("lake-sink --lake file:lake", None, "lake-sink --lake file:lake"),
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
            let expected = (upstream.map(str::to_owned), last.to_owned());
            assert_eq!(split_pipeline(text), Ok(expected), "{text}");
        }
    }

    #[test]
    fn only_a_known_command_writes_to_a_file() {
        let can_write = |text: &str| text.parse::<Pipeline>().unwrap().can_write_to_file();
        assert!(
            can_write("/bin/log-parse --checkpoint p | x") && can_write("a | kube-enrich --node 'b | c' | x")
        );
        for text in ["log-parse", "log-parse | jq . | x", "(log-parse; a) | x", "log-parse >/dev/stdout | x"]
        {
            assert!(!can_write(text), "{text}");
        }
    }

    #[test]
    fn rejects_anything_but_a_single_pipeline() {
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
            assert!(split_pipeline(text).is_err(), "{text}");
        }
    }

    /// If bash accepts a generated pipeline, it must also accept both halves of the split.
    #[test]
    fn bash_accepts_both_halves() {
        let fragments = [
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

        let bash_accepts = |text: &str| {
            Command::new("bash").args(["-n", "-c", text]).output().is_ok_and(|output| output.status.success())
        };
        let mut seed = 7_u64;
        let mut split_count = 0;

        while split_count < 200 {
            let mut pipeline_text = String::from("a ");
            for _ in 0..8 {
                seed = seed.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
                pipeline_text += fragments[usize::try_from(seed >> 33).unwrap() % fragments.len()];
            }

            if let Ok((Some(upstream), last)) = split_pipeline(&pipeline_text)
                && bash_accepts(&pipeline_text)
            {
                split_count += 1;
                assert!(
                    bash_accepts(&upstream) && bash_accepts(&last),
                    "{pipeline_text:?} is {upstream:?} and {last:?}"
                );
            }
        }
    }

    #[test]
    fn name_omits_arguments_and_variable_assignments() {
        let name = |text: &str| text.parse::<Pipeline>().unwrap().name().to_owned();
        assert_eq!(name("a | TOKEN=x curl -H secret"), "curl");
        assert_eq!(name("( lake-sink --lake x )"), "lake-sink");
    }
}
