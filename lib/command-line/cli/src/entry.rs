//! From the command line to an exit status.

use std::ffi::OsString;
use std::process::ExitCode;

use clap::error::{ContextKind, ContextValue, ErrorKind};
use clap::{Arg, ArgAction, Command, Parser, value_parser};

use crate::args::COMMON;
use crate::message::{self, Voice};
use crate::{Error, Format, Out, Result, empty, header, man};

/// Who the command is; made by [`tool!`](crate::tool).
#[derive(Clone, Copy, Debug)]
pub struct Tool {
    /// Its name, as typed.
    pub name: &'static str,
    /// What it is for, in a line: its crate's description.
    pub about: &'static str,
    /// Its version.
    pub version: &'static str,
    /// The source of its `main.rs`, for the header.
    pub source: &'static str,
    /// JSON Schema of what it reads.
    pub reads: &'static str,
    /// JSON Schema of what it writes.
    pub writes: &'static str,
}

impl Tool {
    /// A command without header and schemas, for tests and examples.
    pub const fn bare(name: &'static str) -> Self {
        Self { name, about: "", version: "0", source: "", reads: "true\n", writes: "true\n" }
    }
}

const STATUSES: &str = "Exit status:\n  0 yes   1 no   2 invalid: fix it   3 unavailable: try again";

/// Stands for a blank at which help is not broken into lines.
const UNBROKEN: &str = "\u{a0}";

/// Runs a command and turns its answer into a status.
pub fn main<A: Parser>(tool: &Tool, run: impl FnOnce(&A, &mut Out) -> Result) -> ExitCode {
    let words: Vec<OsString> = std::env::args_os().collect();
    message::set(Voice { tool: tool.name, ..voice(&words) });
    match answer(tool, words, run) {
        Ok(status) => ExitCode::from(status),
        Err(error) => {
            let mut hint = error.known_hint();
            let messages: Vec<_> = error.messages().collect();
            for (number, line) in messages.iter().enumerate() {
                let last = number + 1 == messages.len();
                message::error(line, if last { hint.take() } else { None });
            }
            ExitCode::from(error.status())
        }
    }
}

fn answer<A: Parser>(
    tool: &Tool,
    words: Vec<OsString>,
    run: impl FnOnce(&A, &mut Out) -> Result,
) -> Result<u8> {
    let mut command = command::<A>(tool, &words);
    if let Some(text) = asked_for_itself(tool, &mut command, &words)? {
        return print(&text);
    }
    let words = as_typed(&command, words);
    let matches = match command.try_get_matches_from_mut(words) {
        Ok(matches) => matches,
        Err(error) if matches!(error.kind(), ErrorKind::DisplayHelp | ErrorKind::DisplayVersion) => {
            return print(&error.render().to_string().replace(UNBROKEN, " "));
        }
        Err(error) => return Err(usage(tool, &error)),
    };
    empty::refuse(&command, &matches)?;
    let args = A::from_arg_matches(&matches).map_err(|error| usage(tool, &error))?;
    let text = matches.get_raw("format").is_some_and(|mut given| given.next() == Some("text".as_ref()));
    let mut out = Out::new(if text { Format::Text } else { Format::Json });
    let answered = run(&args, &mut out);
    // Records made before a failure go out before its message.
    let flushed = out.flush();
    let answer = answered?;
    flushed?;
    Ok(answer.status())
}

/// The command with the options all commands share.
fn command<A: Parser>(tool: &Tool, words: &[OsString]) -> Command {
    // Only who asks pays for it: keepalived starts some commands every second.
    let asked = words.iter().any(|word| word == "--help" || word == "help");
    let examples = if asked { header::examples(tool.source) } else { String::new() };
    let tail = match examples.as_str() {
        "" => STATUSES.to_owned(),
        // Whoever copies an example gets all of it.
        shown => format!("Examples:\n{}\n{STATUSES}", shown.replace(' ', UNBROKEN)),
    };
    let command = A::command()
        .name(tool.name)
        .bin_name(tool.name)
        .about(tool.about)
        .version(tool.version)
        .after_long_help(tail);
    // Some bring one of their own: who prints in further forms has `text` among those of --format.
    let own: Vec<_> = command.get_arguments().map(|arg| arg.get_id().clone()).collect();
    command.args(
        [
            Arg::new("format")
                .long("format")
                .value_parser(value_parser!(Format))
                .default_value("json")
                .help("Print records as JSON lines or as a table"),
            Arg::new("log")
                .long("log")
                .value_name("FORM")
                .value_parser(["text", "json"])
                .default_value("text")
                .help("Print messages as text or as JSON lines"),
            Arg::new("verbose")
                .short('v')
                .long("verbose")
                .action(ArgAction::SetTrue)
                .help("Print more on standard error"),
            Arg::new("quiet")
                .short('q')
                .long("quiet")
                .action(ArgAction::SetTrue)
                .conflicts_with("verbose")
                .help("Print problems only, no closing counts (for cron)"),
            Arg::new("schema")
                .long("schema")
                .value_name("SIDE")
                .value_parser(["in", "out"])
                .help("Print the JSON Schema of the input or output (must be the first argument)"),
            Arg::new("generate")
                .long("generate")
                .value_name("WHAT")
                .value_parser(["man", "bash", "zsh", "fish"])
                .help("Print the man page or shell completions (must be the first argument)"),
        ]
        .into_iter()
        .filter(|arg| !own.contains(arg.get_id()))
        .map(|arg| {
            let first = matches!(arg.get_id().as_str(), "schema" | "generate");
            arg.help_heading(COMMON).global(!first).exclusive(first)
        }),
    )
}

/// The words with hyphens where a mail or a chat made dashes of those of an option.
fn as_typed(command: &Command, words: Vec<OsString>) -> Vec<OsString> {
    fn has(command: &Command, name: &str) -> bool {
        let is_it = |arg: &Arg| {
            arg.get_long() == Some(name)
                || arg.get_short().is_some_and(|short| name.strip_prefix(short) == Some(""))
        };
        command.get_arguments().any(is_it) || command.get_subcommands().any(|below| has(below, name))
    }
    typography::normalize_args(words, |name| has(command, name))
}

/// `--schema SIDE` and `--generate WHAT`, which need no other argument.
fn asked_for_itself(tool: &Tool, command: &mut Command, words: &[OsString]) -> Result<Option<String>> {
    let word = |n: usize| words.get(n).and_then(|word| word.to_str()).unwrap_or_default();
    let (option, value) = word(1).split_once('=').unwrap_or((word(1), word(2)));
    let shell = match (option, value) {
        ("--schema", "in") => return Ok(Some(tool.reads.to_owned())),
        ("--schema", "out") => return Ok(Some(tool.writes.to_owned())),
        ("--generate", "man") => {
            command.build();
            return Ok(Some(man::page(command, tool.source)));
        }
        ("--generate", "bash") => clap_complete::Shell::Bash,
        ("--generate", "zsh") => clap_complete::Shell::Zsh,
        ("--generate", "fish") => clap_complete::Shell::Fish,
        ("--schema", _) => return Err(Error::invalid("reading arguments", "--schema takes `in` or `out`")),
        ("--generate", _) => {
            return Err(Error::invalid(
                "reading arguments",
                "--generate takes `man`, `bash`, `zsh` or `fish`",
            ));
        }
        _ => return Ok(None),
    };
    let mut script = Vec::new();
    clap_complete::generate(shell, command, tool.name, &mut script);
    Ok(Some(String::from_utf8_lossy(&script).into_owned()))
}

fn print(text: &str) -> Result<u8> {
    let mut out = Out::new(Format::Json);
    out.write(text.as_bytes())?;
    out.flush()?;
    Ok(0)
}

/// How to speak must be known before the arguments are parsed: they may be wrong.
fn voice(words: &[OsString]) -> Voice {
    let mut voice = Voice::default();
    let mut before = "";
    for word in words.iter().filter_map(|word| word.to_str()).take_while(|word| *word != "--") {
        voice.json |= word == "--log=json" || (before == "--log" && word == "json");
        voice.verbose |= word == "--verbose" || word == "-v";
        voice.quiet |= word == "--quiet" || word == "-q";
        before = word;
    }
    voice
}

/// clap's paragraph as one line and a hint.
fn usage(tool: &Tool, error: &clap::Error) -> Error {
    let text = without_secret(error, &error.render().to_string());
    let mut paragraphs = text.split("\n\n").map(|paragraph| {
        paragraph.lines().map(str::trim).filter(|line| !line.is_empty()).collect::<Vec<_>>().join(" ")
    });
    let why = paragraphs.next().unwrap_or_default();
    let why = in_plain_words(why.strip_prefix("error: ").unwrap_or(&why));
    let tip = paragraphs.find_map(|paragraph| paragraph.strip_prefix("tip: ").map(str::to_owned));
    let odd = typography::hint(&why).map(str::to_owned);
    let hint = odd.or(tip).unwrap_or_else(|| format!("`{} --help` shows how it is used", tool.name));
    Error::invalid("reading arguments", why).hint(hint)
}

/// How clap and Rust's own parsers name faults, and how we do.
const PLAIN: [(&str, &str); 6] = [
    ("cannot parse integer from empty string", "not a whole number"),
    ("invalid digit found in string", "not a whole number"),
    ("number too large to fit in target type", "too large"),
    ("number too small to fit in target type", "too small"),
    ("invalid float literal", "not a number"),
    ("cannot parse float from empty string", "not a number"),
];

fn in_plain_words(why: &str) -> String {
    // `lb-render file.yaml check`: no subcommand follows a file, and no file is one.
    if let Some((name, _)) = why
        .strip_prefix("the subcommand '")
        .and_then(|rest| rest.split_once("' cannot be used with '[FILE]'"))
    {
        return format!("unexpected argument '{name}' after a file");
    }
    let found = PLAIN.iter().find_map(|(theirs, ours)| Some(format!("{}{ours}", why.strip_suffix(theirs)?)));
    found.unwrap_or_else(|| why.to_owned())
}

/// What somebody wrote where a secret's place belongs may be the secret: it is not repeated.
fn without_secret(error: &clap::Error, text: &str) -> String {
    let said = |kind| match error.get(kind) {
        Some(ContextValue::String(text)) => text.as_str(),
        _ => "",
    };
    let (argument, value) = (said(ContextKind::InvalidArg), said(ContextKind::InvalidValue));
    let is_secret = [
        "--password",
        "--login",
        "--secret",
        "--token",
        "--security",
        "--community",
        "--privacy-password",
        "--psk",
        "--shared-key",
    ];
    let is_secret = is_secret.iter().any(|name| argument.starts_with(name)) || has_password(value);
    if !value.is_empty() && is_secret {
        return text.replacen(&format!(" '{value}'"), "", 1);
    }
    text.to_owned()
}

/// Whether this is a URL with a password in it, as many paste them.
fn has_password(text: &str) -> bool {
    let authority = text.split_once("://").and_then(|(_, rest)| rest.split(['/', '?', '#']).next());
    authority.and_then(|authority| authority.rsplit_once('@')).is_some_and(|(who, _)| who.contains(':'))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[derive(Debug, Parser)]
    struct Args {
        #[arg(long, value_name = "env:NAME")]
        password: Option<u8>,
        #[arg(long)]
        number: Option<u8>,
    }

    #[test]
    fn what_stands_where_a_secrets_place_belongs_is_not_repeated() {
        let told = |word, value| {
            usage(&Tool::bare("t"), &Args::try_parse_from(["t", word, value]).unwrap_err()).to_string()
        };
        assert!(told("--number", "hunter 2").contains("'hunter 2'"));
        for secret in ["hunter 2", "hunter\n2", "hunter\n\n  2\n"] {
            assert_eq!(
                told("--password", secret),
                "reading arguments: invalid value for '--password <env:NAME>': not a whole number"
            );
        }
        assert!(!told("--number", "https://ci:hunter2@host.lan/x").contains("hunter2"));
    }
}
