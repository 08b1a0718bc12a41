//! The entry point of every command: parses arguments, runs the command and sets the exit status.

use std::ffi::OsString;
use std::io::IsTerminal;
use std::process::ExitCode;

use clap::error::ErrorKind;
use clap::parser::ValueSource;
use clap::{Arg, ArgAction, Command, Parser, value_parser};

use crate::args::COMMON_OPTIONS_HEADING;
use crate::message::{self, LogSettings};
use crate::operands::{self, Invocation};
use crate::schema::{self, Schemas};
use crate::usage_error::usage_error;
use crate::{Context, Error, Format, Out, Result, empty, header, man, short_help, suggestion};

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
    /// The records of the command's input, which `--schema in` describes.
    pub reads: Schemas,
    /// The records of the command's output, which `--schema out` describes.
    pub writes: Schemas,
    /// Whether a terminal gets text instead of JSON, unless `--format` is given.
    pub has_text_on_terminal: bool,
}

impl Tool {
    /// Creates metadata without a header and schemas, for tests and examples.
    pub const fn bare(name: &'static str) -> Self {
        Self {
            name,
            about: "",
            version: "0",
            source: "",
            reads: &[],
            writes: &[],
            has_text_on_terminal: false,
        }
    }

    /// Makes text the default format on a terminal, for a command that people run by hand.
    #[must_use]
    pub const fn for_people(self) -> Self {
        Self { has_text_on_terminal: true, ..self }
    }
}

const EXIT_STATUS_HELP: &str = "Exit status:\n  0 yes   1 no   2 invalid: fix it   3 unavailable: try again";

/// Replaces spaces at which clap must not wrap the help.
const NO_BREAK_SPACE: &str = "\u{a0}";

/// Parses the arguments, calls `run`, prints any error, and returns the exit status.
pub fn main<A: Parser>(tool: &Tool, run: impl FnOnce(&A, &mut Out) -> Result) -> ExitCode {
    main_with(tool, |command, _| Ok(command), run)
}

/// Like [`main`], but `adapt` may change the options before the arguments, which it also gets, are parsed.
pub fn main_with<A: Parser>(
    tool: &Tool,
    adapt: impl FnOnce(Command, &[OsString]) -> Result<Command>,
    run: impl FnOnce(&A, &mut Out) -> Result,
) -> ExitCode {
    let argv: Vec<OsString> = std::env::args_os().collect();
    message::init(LogSettings { tool: tool.name, reads: tool.reads, ..scan_log_settings(&argv) });
    process::limit_shutdown(|| message::error("interrupted: the current step did not end in time", None));

    match parse_and_run(tool, argv.clone(), adapt, run) {
        Ok(status) => ExitCode::from(status),
        Err(error) => {
            let file_hint = suggestion::missing_file_hint(&error.to_string(), &argv);
            let mut hint = error.hint_text().or(file_hint.as_deref());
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
    adapt: impl FnOnce(Command, &[OsString]) -> Result<Command>,
    run: impl FnOnce(&A, &mut Out) -> Result,
) -> Result<u8> {
    let command = build_command::<A>(tool, &argv);
    refuse_pasted_options(&argv)?;
    let (command, argv) = operands::convert(command, argv);
    let mut command = adapt(command, &argv)?;
    if let Some(generated_text) = schema_or_generated_text(tool, &command, &argv)? {
        return print_text(&generated_text);
    }

    // The help needs a copy to which it adds arguments, and clap allows that only before a command has parsed anything.
    let unbuilt = if argv.iter().any(|arg| arg == "-h" || arg == "--help" || arg == "help") {
        Some(command.clone())
    } else {
        None
    };
    let matches = match command.try_get_matches_from_mut(&argv) {
        Ok(matches) => matches,
        Err(error) if error.kind() == ErrorKind::DisplayVersion => {
            return print_text(&error.render().to_string());
        }
        Err(error) if error.kind() == ErrorKind::DisplayHelp => {
            let documented = unbuilt.map(operands::document);
            return print_text(&help(tool, documented, &argv, error));
        }
        Err(error) => return Err(usage_error(&command, tool.source, &argv, &error)),
    };

    empty::reject_empty_values(&command, &matches)?;
    let args =
        A::from_arg_matches(&matches).map_err(|error| usage_error(&command, tool.source, &argv, &error))?;
    let is_text =
        if tool.has_text_on_terminal && matches.value_source("format") == Some(ValueSource::DefaultValue) {
            std::io::stdout().is_terminal()
        } else {
            matches.get_raw("format").is_some_and(|mut values| values.next() == Some("text".as_ref()))
        };

    if message::shows_progress() {
        crate::progress::start(tool.name);
    }

    let mut out = Out::new(if is_text { Format::Text } else { Format::Json });
    let run_result = run(&args, &mut out);
    crate::Progress::stop();

    // Flush first, so that records printed before a failure precede its message.
    let flush_result = out.flush();
    let answer = run_result?;
    flush_result?;
    Ok(answer.status())
}

/// Renders `-h` or `--help`, which the parser has answered with `answer`.
fn help(tool: &Tool, documented: Option<Command>, argv: &[OsString], answer: clap::Error) -> String {
    let invocation = documented.as_ref().map(|command| Invocation::scan(command, argv));
    if let Some(invocation) = invocation.filter(|found| found.options.iter().any(|option| option == "-h")) {
        return short_help::render(tool.name, &invocation, tool.source);
    }
    let text =
        documented.and_then(|command| command.try_get_matches_from(argv).err()).unwrap_or(answer).render();
    // Programs that parse the help get one label, however many aliases an option has.
    text.to_string().replace("[alias: ", "[aliases: ").replace(NO_BREAK_SPACE, " ")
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

/// An option whose hyphens a mail or chat program has turned into a dash would be taken for an operand.
fn refuse_pasted_options(argv: &[OsString]) -> Result<()> {
    let arguments = argv.iter().take_while(|argument| *argument != "--");
    let pasted = arguments
        .filter_map(|argument| argument.to_str())
        .find(|text| values::typography::is_pasted_option(text));
    let Some(argument) = pasted else { return Ok(()) };

    // The value may be a secret.
    let option = argument.split(|c: char| c == '=' || c.is_whitespace()).next().unwrap_or_default();
    let hint = values::typography::hint(argument).unwrap_or_default();
    Err(Error::invalid("reading arguments", format!("`{option}` has a typographic character")).hint(hint))
}

/// Returns the output of `--schema SIDE` or `--generate WHAT`, which need no other argument; `None` if
/// neither is given.
fn schema_or_generated_text(tool: &Tool, command: &Command, argv: &[OsString]) -> Result<Option<String>> {
    let arg = |n: usize| argv.get(n).and_then(|arg| arg.to_str()).unwrap_or_default();
    let (option, value) = arg(1).split_once('=').unwrap_or((arg(1), arg(2)));
    let shell = match (option, value) {
        ("--schema", "in" | "out") => {
            let records = if value == "in" { tool.reads } else { tool.writes };
            let schema =
                schema::union(&format!("{} {value}", tool.name), records).invalid("reading a schema")?;
            return Ok(Some(format!("{schema:#}\n")));
        }
        ("--generate", "man") => {
            let mut command = operands::document(command.clone());
            command.build();
            return Ok(Some(man::render_page(&command, tool.source)));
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
    clap_complete::generate(shell, &mut operands::document(command.clone()), tool.name, &mut script);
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
