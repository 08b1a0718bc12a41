//! Refuses empty arguments, which are nearly always unset shell variables.
//!
//! An argument accepts the empty string only if that is its default, if its help explains `''`, or if
//! it is passed on to another program.

use std::ffi::OsStr;

use clap::parser::ValueSource;
use clap::{Arg, ArgMatches, Command};

use crate::{Error, Result};

pub(crate) fn reject_empty_values(command: &Command, matches: &ArgMatches) -> Result<()> {
    for arg in command.get_arguments().filter(|arg| !accepts_empty(arg)) {
        let id = arg.get_id().as_str();
        let Ok(Some(mut occurrences)) = matches.try_get_raw_occurrences(id) else { continue };

        // A list such as `a,b,` has an empty item and is not empty; each positional value is an argument.
        let is_list = arg.get_value_delimiter().is_some();
        let has_empty = occurrences.any(|mut values| {
            if is_list {
                values.len() > 0 && values.all(OsStr::is_empty)
            } else {
                values.any(OsStr::is_empty)
            }
        });

        if has_empty && matches.value_source(id) == Some(ValueSource::CommandLine) {
            let name = arg.get_long().map_or_else(|| arg.to_string(), |long| format!("--{long}"));
            return Err(Error::invalid("reading arguments", format!("{name} is empty"))
                .hint("check that the variable is set, or leave the argument out"));
        }
    }

    match matches.subcommand().and_then(|(name, matches)| Some((command.find_subcommand(name)?, matches))) {
        Some((subcommand, matches)) => reject_empty_values(subcommand, matches),
        None => Ok(()),
    }
}

fn accepts_empty(arg: &Arg) -> bool {
    arg.is_last_set()
        || arg.is_trailing_var_arg_set()
        || arg.get_default_values().iter().any(|value| value.is_empty())
        || arg.get_help().is_some_and(|help| help.to_string().contains("''"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(args: &[&str]) -> std::result::Result<(), String> {
        let apply = Command::new("apply").args([
            Arg::new("region").long("region"),
            Arg::new("only").long("only").value_delimiter(',').num_args(0..=1),
            Arg::new("title").long("title").default_value(""),
            Arg::new("user").long("user").help("User name; '' is the anonymous user"),
            Arg::new("images").value_name("IMAGE").num_args(0..),
            Arg::new("rest").num_args(0..).last(true),
        ]);
        let mut command = Command::new("t").subcommand(apply);
        let matches = command.try_get_matches_from_mut(["t", "apply"].iter().chain(args)).unwrap();
        reject_empty_values(&command, &matches).map_err(|error| error.to_string())
    }

    #[test]
    fn error_names_the_empty_option_or_operand() {
        for args in [&["--region", ""][..], &["--region="]] {
            assert_eq!(check(args).unwrap_err(), "reading arguments: --region is empty");
        }
        assert!(check(&["--only", ""]).unwrap_err().contains("--only"));
        assert!(check(&["a", ""]).unwrap_err().contains("IMAGE"));
    }

    #[test]
    fn accepts_empty_values_that_have_a_meaning() {
        for args in
            [&[][..], &["--title", ""], &["--user", ""], &["--only", "a,"], &["--only"], &["--", "echo", ""]]
        {
            assert_eq!(check(args), Ok(()), "{args:?}");
        }
    }
}
