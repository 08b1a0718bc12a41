//! Parses Dockerfiles and `.dockerignore` files (<https://docs.docker.com/reference/dockerfile/>).
//!
//! [`Dockerfile::parse`] splits a file into stages of [`Instruction`]s, whose arguments are expanded later, with
//! the [`Variables`] in effect. Every instruction is kept, also an unknown one, and syntax that is not supported
//! is an error. [`Ignore`] decides which paths of the build context are excluded.

mod ignore;
mod instruction;
mod words;

use std::collections::BTreeMap;

pub use ignore::Ignore;
pub use instruction::Instruction;

/// The values of build arguments and environment variables, by name.
pub type Variables = BTreeMap<String, String>;

/// Invalid or unsupported syntax.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("line {line}: {reason}")]
pub struct Error {
    /// The first line of the instruction, from 1.
    pub line: usize,
    /// What is wrong.
    pub reason: String,
}

/// A build file, with its variables expanded in `FROM` only.
#[derive(Clone, Debug)]
pub struct Dockerfile {
    /// The image that the directive `# syntax=` names.
    pub frontend: Option<String>,
    /// The arguments before the first `FROM`.
    pub globals: Variables,
    /// At least one stage.
    pub stages: Vec<Stage>,
}

/// A `FROM` with the instructions that follow it.
#[derive(Clone, Debug)]
pub struct Stage {
    /// The `FROM` instruction.
    pub from: Instruction,
    /// The name after `AS`, in lower case.
    pub name: Option<String>,
    /// What the stage starts from.
    pub base: Base,
    /// The other instructions.
    pub instructions: Vec<Instruction>,
}

/// The start of a stage, or the source of `COPY --from`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Base {
    /// An empty image.
    Scratch,
    /// The earlier stage with this index.
    Stage(usize),
    /// The image with this name.
    Image(String),
}

impl Dockerfile {
    /// Parses a file. `predefined` are the global arguments that need no `ARG`, such as `TARGETARCH`.
    ///
    /// # Errors
    /// Fails if there is no stage, or a `FROM` or a global `ARG` is invalid.
    pub fn parse(text: &str, predefined: Variables, build_args: &Variables) -> Result<Self, Error> {
        let text = text.trim_start_matches('\u{feff}');
        let escape = if directive(text, "escape") == Some("`") { '`' } else { '\\' };
        let frontend = directive(text, "syntax").map(str::to_owned);
        let mut file = Self { frontend, globals: predefined, stages: Vec::new() };
        let mut indexes = BTreeMap::new();
        for instruction in instruction::split(text, escape) {
            match (instruction.keyword.as_str(), file.stages.last_mut()) {
                ("FROM", _) => {
                    let (base, name) = match &instruction.words(&file.globals)?[..] {
                        [base] => (base.clone(), None),
                        [base, word, name] if word.eq_ignore_ascii_case("as") => {
                            (base.clone(), Some(name.to_lowercase()))
                        }
                        _ => return Err(instruction.error("expected FROM IMAGE [AS NAME]")),
                    };
                    let base = match indexes.get(&base.to_lowercase()) {
                        Some(index) => Base::Stage(*index),
                        None if base == "scratch" => Base::Scratch,
                        None => Base::Image(base),
                    };
                    indexes.extend(name.clone().map(|name| (name, file.stages.len())));
                    file.stages.push(Stage { from: instruction, name, base, instructions: Vec::new() });
                }
                (_, Some(stage)) => stage.instructions.push(instruction),
                ("ARG", None) => {
                    for (name, default) in instruction.arguments(&file.globals)? {
                        let value = build_args.get(&name).cloned().or(default);
                        file.globals.extend(value.map(|value| (name, value)));
                    }
                }
                (keyword, None) => return Err(instruction.error(format!("{keyword} before the first FROM"))),
            }
        }

        if file.stages.is_empty() { Err(Error { line: 1, reason: "no FROM".to_owned() }) } else { Ok(file) }
    }

    /// Returns the index of the stage with this name or number; without either, that of the last one.
    pub fn find_stage(&self, name: Option<&str>) -> Option<usize> {
        let Some(name) = name.map(str::to_lowercase) else { return self.stages.len().checked_sub(1) };
        let by_name = self.stages.iter().rposition(|stage| stage.name.as_ref() == Some(&name));
        by_name.or_else(|| name.parse().ok().filter(|index| *index < self.stages.len()))
    }

    /// Returns the image that a stage is built on, also through earlier stages; `None` for `scratch`.
    pub fn base_image(&self, mut index: usize) -> Option<&str> {
        loop {
            match &self.stages.get(index)?.base {
                Base::Scratch => return None,
                Base::Stage(parent) => index = *parent,
                Base::Image(name) => return Some(name),
            }
        }
    }
}

/// Returns the value of a parser directive. Directives end at the first line that is none.
fn directive<'a>(text: &'a str, name: &str) -> Option<&'a str> {
    let is_known =
        |key: &str| ["syntax", "escape", "check"].iter().any(|known| key.eq_ignore_ascii_case(known));
    let pairs = text.lines().map_while(|line| line.trim_start().strip_prefix('#')?.split_once('='));
    let mut pairs = pairs.map(|(key, value)| (key.trim(), value.trim())).take_while(|(key, _)| is_known(key));
    pairs.find(|(key, _)| key.eq_ignore_ascii_case(name)).map(|(_, value)| value)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn base(text: &str, target: Option<&str>, build_args: &[(&str, &str)]) -> Option<String> {
        let build_args = build_args.iter().map(|(name, value)| ((*name).into(), (*value).into())).collect();
        let file = Dockerfile::parse(text, Variables::new(), &build_args).unwrap();
        file.base_image(file.find_stage(target)?).map(str::to_owned)
    }

    #[test]
    fn finds_the_base_through_stages_and_build_args() {
        let text = "# syntax=docker/dockerfile:1\nARG V=12\nARG FROM_HERE=\"debian:${V}\"\nFROM --platform=linux/amd64 $FROM_HERE AS Base\n\
            RUN psql <<END\nSELECT a\nFROM users\nEND\nfrom base as tools\nRUN a \\\n  FROM b\nFROM golang:1 AS go\nFROM tools\nARG V=9\n";
        assert_eq!(base(text, None, &[]).as_deref(), Some("debian:12"));
        assert_eq!(base(text, None, &[("V", "13")]).as_deref(), Some("debian:13"));
        assert_eq!(base(text, Some("GO"), &[]).as_deref(), Some("golang:1"));
        assert_eq!(base(text, Some("2"), &[]).as_deref(), Some("golang:1"));
        assert_eq!(base(text, Some("4"), &[]), None);
        assert_eq!(base("FROM scratch\n", None, &[]), None);
    }

    #[test]
    fn reads_directives_of_a_file_from_windows() {
        let text = "\u{feff}# escape=`\r\nFROM a:1 `\r\n  AS b\r\nWORKDIR c:\\\r\nCMD d\r\n";
        let file = Dockerfile::parse(text, Variables::new(), &Variables::new()).unwrap();
        assert_eq!((file.stages[0].name.as_deref(), file.stages[0].instructions.len()), (Some("b"), 2));
        assert_eq!(directive("# a comment\n# escape=`\n", "escape"), None);
    }

    #[test]
    fn names_the_line_of_an_invalid_stage() {
        for (text, expected) in [
            ("", "line 1: no FROM"),
            ("\nRUN x\n", "line 2: RUN before the first FROM"),
            ("FROM a b\n", "line 1: expected FROM IMAGE [AS NAME]"),
        ] {
            let error = Dockerfile::parse(text, Variables::new(), &Variables::new()).unwrap_err();
            assert_eq!(error.to_string(), expected);
        }
    }
}
