//! Turns the errors of the argument parser into one line and a hint.

use std::ffi::OsString;

use clap::error::{ContextKind, ContextValue, ErrorKind};
use clap::{Arg, Command};

use crate::operands::Invocation;
use crate::suggestion::{alternatives, option_hint, verb_hint};
use crate::{Error, header, short_help};

/// Converts clap's multi-paragraph error into a one-line error with a hint. `source` has the command's examples.
pub(crate) fn usage_error(command: &Command, source: &str, argv: &[OsString], error: &clap::Error) -> Error {
    let error_text = redact_secret(error, &error.render().to_string());
    let mut paragraphs = error_text.split("\n\n").map(|paragraph| {
        paragraph.lines().map(str::trim).filter(|line| !line.is_empty()).collect::<Vec<_>>().join(" ")
    });
    let message = paragraphs.next().unwrap_or_default();
    let message = simplify_message(message.trim_prefix("error: "));
    let tip = paragraphs.find_map(|paragraph| paragraph.strip_prefix("tip: ").map(str::to_owned));

    // For unknown words, clap's tips go by resemblance.
    let tip = if matches!(error.kind(), ErrorKind::UnknownArgument | ErrorKind::InvalidSubcommand) {
        None
    } else {
        tip
    };

    let typography_hint = values::typography::hint(&message).map(str::to_owned);
    let invocation = Invocation::scan(command, argv);
    let example = || {
        let name = [&[command.get_name().to_owned()], &invocation.subcommands[..]].concat().join(" ");
        let call = short_help::first_example(&header::examples(source), &name)?;
        let choices =
            alternatives(invocation.command).unwrap_or_else(|| format!("`{name} -h` lists the options"));
        if error.kind() == ErrorKind::UnknownArgument {
            Some(format!("{choices}; for example: {call}"))
        } else {
            None
        }
    };

    let hint = typography_hint
        .or(tip)
        .or_else(|| specific_hint(command, invocation.command, error))
        .or_else(example);
    let hint = hint.unwrap_or_else(|| format!("`{} --help` shows how it is used", command.get_name()));
    Error::invalid("reading arguments", message).hint(hint)
}

/// Returns a hint for an unknown word, a missing `--` or a missing option.
fn specific_hint(root: &Command, command: &Command, error: &clap::Error) -> Option<String> {
    match (error.kind(), error.get(ContextKind::InvalidArg)) {
        (ErrorKind::InvalidSubcommand, _) => {
            Some(verb_hint(command, &error.get(ContextKind::InvalidSubcommand)?.to_string()))
        }
        (ErrorKind::UnknownArgument, Some(ContextValue::String(arg))) => option_hint(root, command, arg)
            .or_else(|| {
                let may_be_passed_on = !arg.starts_with('-') && command.get_arguments().any(Arg::is_last_set);
                if may_be_passed_on { Some("put `--` before it".to_owned()) } else { None }
            }),
        (ErrorKind::MissingRequiredArgument, Some(ContextValue::Strings(missing))) if missing.len() == 1 => {
            let Some(option) = missing[0].strip_prefix("--") else {
                let operand = command.get_positionals().find(|arg| arg.to_string() == missing[0])?;
                return Some(format!("add {}: {}", crate::man::value_name(operand), operand.get_help()?));
            };
            let name = option.split(' ').next()?;
            let arg = command.get_arguments().find(|arg| arg.get_long() == Some(name))?;
            Some(format!("--{name}: {}{}", arg.get_help()?, short_help::choices(arg)))
        }
        _ => None,
    }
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
    let argument = context_value(ContextKind::InvalidArg);
    let invalid_value = context_value(ContextKind::InvalidValue);

    // The argument has the form `--password <env:NAME|file:PATH>`.
    let is_secret = ["env:NAME", "SECRET", "--secret"].iter().any(|part| argument.contains(part))
        || has_password(invalid_value);
    if !invalid_value.is_empty() && is_secret {
        return text.replacen(&format!(" '{invalid_value}'"), "", 1);
    }
    text.to_owned()
}

fn has_password(text: &str) -> bool {
    let authority = text.split_once("://").and_then(|(_, rest)| rest.split(['/', '?', '#']).next());
    authority
        .and_then(|authority| authority.rsplit_once('@'))
        .is_some_and(|(userinfo, _)| userinfo.contains(':'))
}

#[cfg(test)]
mod tests {
    use clap::{CommandFactory, Parser};

    use super::*;

    #[derive(Debug, Parser)]
    struct Args {
        #[arg(long, value_name = "env:NAME")]
        password: Option<u8>,
        #[arg(long)]
        number: Option<u8>,
    }

    #[test]
    fn hint_says_what_the_command_line_lacks() {
        let run = Command::new("run").arg(Arg::new("db").long("db").required(true).help("Made by x"));
        let command = Command::new("t").subcommand(run.arg(Arg::new("words").last(true)));
        let hint = |args: &[&str]| {
            let argv: Vec<OsString> = ["t"].iter().chain(args).map(Into::into).collect();
            let error = command.clone().try_get_matches_from(&argv).unwrap_err();
            usage_error(&command, "", &argv, &error).hint_text().unwrap().to_owned()
        };
        assert_eq!(hint(&["platform.yaml"]), "put `run` before it");
        assert_eq!(hint(&["run", "--db", "d", "uptime"]), "put `--` before it");
        assert_eq!(hint(&["run"]), "--db: Made by x");
    }

    #[test]
    fn usage_error_does_not_echo_secrets() {
        let message = |option, value| {
            usage_error(&Args::command(), "", &[], &Args::try_parse_from(["t", option, value]).unwrap_err())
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
