//! The entry point of every command: parses arguments, runs the command and sets the exit status.

use std::ffi::OsString;
use std::process::ExitCode;

use clap::error::{ContextKind, ContextValue, ErrorKind};
use clap::{Arg, ArgAction, Command, Parser, value_parser};

use crate::args::COMMON_OPTIONS_HEADING;
use crate::message::{self, LogSettings};
use crate::{Error, Format, Out, Result, empty, header, man};

/// The metadata of a command, built by [`tool!`](crate::tool).
#[derive(Clone, Copy, Debug)]
pub struct Tool {
    /// The name of the executable.
    pub name: &'static str,
    /// The one-line summary, from the crate's description.
    pub about: &'static str,
    /// The release version that `--version` prints.
    pub version: &'static str,
    /// The source text of `main.rs`, whose header provides the man page and examples.
    pub source: &'static str,
    /// The JSON Schema of the command's input, printed by `--schema in`.
    pub input_schema: &'static str,
    /// The JSON Schema of the command's output, printed by `--schema out`.
    pub output_schema: &'static str,
}

impl Tool {
    /// Creates metadata without a header and schemas, for tests and examples.
    pub const fn bare(name: &'static str) -> Self {
        Self { name, about: "", version: "0", source: "", input_schema: "true\n", output_schema: "true\n" }
    }
}

const EXIT_STATUS_HELP: &str = "Exit status:\n  0 yes   1 no   2 invalid: fix it   3 unavailable: try again";

/// Replaces spaces at which clap must not wrap the help.
const NO_BREAK_SPACE: &str = "\u{a0}";

/// Parses the arguments, calls `run`, prints any error, and returns the exit status.
pub fn main<A: Parser>(tool: &Tool, run: impl FnOnce(&A, &mut Out) -> Result) -> ExitCode {
    let argv: Vec<OsString> = std::env::args_os().collect();
    message::init(LogSettings { tool: tool.name, ..scan_log_settings(&argv) });
    match parse_and_run(tool, argv, run) {
        Ok(status) => ExitCode::from(status),
        Err(error) => {
            let mut hint = error.hint_text();
            let messages: Vec<_> = error.messages().collect();
            for (index, line) in messages.iter().enumerate() {
                let is_last = index + 1 == messages.len();
                message::error(line, if is_last { hint.take() } else { None });
            }
            ExitCode::from(error.status())
        }
    }
}

fn parse_and_run<A: Parser>(
    tool: &Tool,
    argv: Vec<OsString>,
    run: impl FnOnce(&A, &mut Out) -> Result,
) -> Result<u8> {
    let mut command = build_command::<A>(tool, &argv);
    if let Some(generated_text) = schema_or_generated_text(tool, &mut command, &argv)? {
        return print_text(&generated_text);
    }
    let argv = restore_hyphens(&command, argv);
    let matches = match command.try_get_matches_from_mut(argv) {
        Ok(matches) => matches,
        Err(error) if matches!(error.kind(), ErrorKind::DisplayHelp | ErrorKind::DisplayVersion) => {
            // Programs that parse the help get one label, however many aliases an option has.
            return print_text(
                &error.render().to_string().replace("[alias: ", "[aliases: ").replace(NO_BREAK_SPACE, " "),
            );
        }
        Err(error) => return Err(usage_error(tool, &error)),
    };
    empty::reject_empty_values(&command, &matches)?;
    let args = A::from_arg_matches(&matches).map_err(|error| usage_error(tool, &error))?;
    let is_text = matches.get_raw("format").is_some_and(|mut values| values.next() == Some("text".as_ref()));
    let mut out = Out::new(if is_text { Format::Text } else { Format::Json });
    let run_result = run(&args, &mut out);
    // Flush first, so that records printed before a failure precede its message.
    let flush_result = out.flush();
    let answer = run_result?;
    flush_result?;
    Ok(answer.status())
}

/// Builds the clap command, including the options that all commands share.
fn build_command<A: Parser>(tool: &Tool, argv: &[OsString]) -> Command {
    // Parse the header only if help is requested: keepalived starts some commands every second.
    let wants_help = argv.iter().any(|arg| arg == "--help" || arg == "help");
    let examples = if wants_help { header::examples(tool.source) } else { String::new() };
    let footer = match examples.as_str() {
        "" => EXIT_STATUS_HELP.to_owned(),
        // Examples must not be wrapped, so that a user can copy them whole.
        text => format!("Examples:\n{}\n{EXIT_STATUS_HELP}", text.replace(' ', NO_BREAK_SPACE)),
    };
    let command = A::command()
        .name(tool.name)
        .bin_name(tool.name)
        .about(tool.about)
        .version(tool.version)
        .after_long_help(footer);
    // A command may define a common option itself, such as a --format with more formats than `json` and
    // `text`.
    let defined_ids: Vec<_> = command.get_arguments().map(|arg| arg.get_id().clone()).collect();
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
        .filter(|arg| !defined_ids.contains(arg.get_id()))
        .map(|arg| {
            let is_standalone = matches!(arg.get_id().as_str(), "schema" | "generate");
            arg.help_heading(COMMON_OPTIONS_HEADING).global(!is_standalone).exclusive(is_standalone)
        }),
    )
}

/// Restores the hyphens of options that a mail or chat program has turned into typographic dashes.
fn restore_hyphens(command: &Command, argv: Vec<OsString>) -> Vec<OsString> {
    fn has_option(command: &Command, name: &str) -> bool {
        let has_name = |arg: &Arg| {
            arg.get_long() == Some(name)
                || arg.get_short().is_some_and(|short| name.strip_prefix(short) == Some(""))
        };
        command.get_arguments().any(has_name)
            || command.get_subcommands().any(|subcommand| has_option(subcommand, name))
    }
    typography::normalize_args(argv, |name| has_option(command, name))
}

/// Returns the output of `--schema SIDE` or `--generate WHAT`, which need no other argument; `None` if
/// neither is given.
fn schema_or_generated_text(tool: &Tool, command: &mut Command, argv: &[OsString]) -> Result<Option<String>> {
    let arg = |n: usize| argv.get(n).and_then(|arg| arg.to_str()).unwrap_or_default();
    let (option, value) = arg(1).split_once('=').unwrap_or((arg(1), arg(2)));
    let shell = match (option, value) {
        ("--schema", "in") => return Ok(Some(tool.input_schema.to_owned())),
        ("--schema", "out") => return Ok(Some(tool.output_schema.to_owned())),
        ("--generate", "man") => {
            command.build();
            return Ok(Some(man::render_page(command, tool.source)));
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

fn print_text(text: &str) -> Result<u8> {
    let mut out = Out::new(Format::Json);
    out.write(text.as_bytes())?;
    out.flush()?;
    Ok(0)
}

/// Scans the raw arguments for the logging options, which are needed before parsing in order to report a
/// usage error.
fn scan_log_settings(argv: &[OsString]) -> LogSettings {
    let mut settings = LogSettings::default();
    let mut previous_arg = "";
    for arg in argv.iter().filter_map(|arg| arg.to_str()).take_while(|arg| *arg != "--") {
        settings.is_json |= arg == "--log=json" || (previous_arg == "--log" && arg == "json");
        settings.is_verbose |= arg == "--verbose" || arg == "-v";
        settings.is_quiet |= arg == "--quiet" || arg == "-q";
        previous_arg = arg;
    }
    settings
}

/// Converts clap's multi-paragraph error into a one-line error with a hint.
fn usage_error(tool: &Tool, error: &clap::Error) -> Error {
    let error_text = redact_secret(error, &error.render().to_string());
    let mut paragraphs = error_text.split("\n\n").map(|paragraph| {
        paragraph.lines().map(str::trim).filter(|line| !line.is_empty()).collect::<Vec<_>>().join(" ")
    });
    let message = paragraphs.next().unwrap_or_default();
    let message = simplify_message(message.strip_prefix("error: ").unwrap_or(&message));
    let tip = paragraphs.find_map(|paragraph| paragraph.strip_prefix("tip: ").map(str::to_owned));
    let typography_hint = typography::hint(&message).map(str::to_owned);
    let hint =
        typography_hint.or(tip).unwrap_or_else(|| format!("`{} --help` shows how it is used", tool.name));
    Error::invalid("reading arguments", message).hint(hint)
}

/// Error texts of clap and Rust's number parsers, and their plain replacements.
const MESSAGE_REPLACEMENTS: [(&str, &str); 6] = [
    ("cannot parse integer from empty string", "not a whole number"),
    ("invalid digit found in string", "not a whole number"),
    ("number too large to fit in target type", "too large"),
    ("number too small to fit in target type", "too small"),
    ("invalid float literal", "not a number"),
    ("cannot parse float from empty string", "not a number"),
];

fn simplify_message(message: &str) -> String {
    // In `lb-render file.yaml check`, clap rejects the subcommand after the file; report it as an unexpected
    // argument.
    if let Some((name, _)) = message
        .strip_prefix("the subcommand '")
        .and_then(|rest| rest.split_once("' cannot be used with '[FILE]'"))
    {
        return format!("unexpected argument '{name}' after a file");
    }
    let simplified_message = MESSAGE_REPLACEMENTS.iter().find_map(|(original, replacement)| {
        Some(format!("{}{replacement}", message.strip_suffix(original)?))
    });
    simplified_message.unwrap_or_else(|| message.to_owned())
}

/// Removes the invalid value from an error text if it may be a secret that the user gave instead of a
/// reference to it.
fn redact_secret(error: &clap::Error, text: &str) -> String {
    let context_value = |kind| match error.get(kind) {
        Some(ContextValue::String(text)) => text.as_str(),
        _ => "",
    };
    let (argument, invalid_value) =
        (context_value(ContextKind::InvalidArg), context_value(ContextKind::InvalidValue));
    let secret_options = [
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
    let is_secret =
        secret_options.iter().any(|name| argument.starts_with(name)) || has_password(invalid_value);
    if !invalid_value.is_empty() && is_secret {
        return text.replacen(&format!(" '{invalid_value}'"), "", 1);
    }
    text.to_owned()
}

/// Whether the text is a URL that contains a password.
fn has_password(text: &str) -> bool {
    let authority = text.split_once("://").and_then(|(_, rest)| rest.split(['/', '?', '#']).next());
    authority
        .and_then(|authority| authority.rsplit_once('@'))
        .is_some_and(|(userinfo, _)| userinfo.contains(':'))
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
    fn usage_error_does_not_echo_secrets() {
        let message = |option, value| {
            usage_error(&Tool::bare("t"), &Args::try_parse_from(["t", option, value]).unwrap_err())
                .to_string()
        };
        assert!(message("--number", "hunter 2").contains("'hunter 2'"));
        for secret in ["hunter 2", "hunter\n2", "hunter\n\n  2\n"] {
            assert_eq!(
                message("--password", secret),
                "reading arguments: invalid value for '--password <env:NAME>': not a whole number"
            );
        }
        assert!(!message("--number", "https://ci:hunter2@host.lan/x").contains("hunter2"));
    }
}
