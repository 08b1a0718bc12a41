//! Lets every command take its document or input file both as an operand and by the usual option.
//!
//! A command declares one of the two. If the command line has the other, the declaration or the command line is
//! converted before parsing, so that requirements and conflicts hold for both.

use std::ffi::OsString;
use std::path::Path;

use clap::{Arg, ArgAction, Command};

/// The value names of operands that are input files.
const FILE_OPERANDS: [&str; 7] = ["FILE", "FILES", "LOG", "METRICS", "POLICY", "REPORT", "SCAN"];

/// The words of a command line up to `--`, by their role.
pub(crate) struct Invocation<'a> {
    /// The innermost subcommand that is named.
    pub(crate) command: &'a Command,
    pub(crate) subcommands: Vec<String>,
    /// The options, with their hyphens and without values.
    pub(crate) options: Vec<String>,
    /// The positions of the operands.
    operands: Vec<usize>,
}

impl<'a> Invocation<'a> {
    pub(crate) fn scan(root: &'a Command, argv: &[OsString]) -> Self {
        let mut found = Self { command: root, subcommands: vec![], options: vec![], operands: vec![] };
        let mut is_value = false;
        for (position, word) in argv.iter().enumerate().skip(1).take_while(|(_, word)| *word != "--") {
            let word = word.to_string_lossy();
            let follows_option = std::mem::take(&mut is_value);
            if word.starts_with('-') && word != "-" {
                let name = word.split('=').next().unwrap_or_default();
                let option = find_option(found.command, name).or_else(|| find_option(root, name));
                // Some commands add --platform later.
                let takes_value = option.map_or(name == "--platform", |arg| arg.get_action().takes_values());
                is_value = takes_value && name == word;
                found.options.push(name.to_owned());
            } else if !follows_option {
                match found.command.find_subcommand(&*word).filter(|_| found.operands.is_empty()) {
                    Some(subcommand) => {
                        found.command = subcommand;
                        found.subcommands.push(subcommand.get_name().to_owned());
                    }
                    None => found.operands.push(position),
                }
            }
        }

        found
    }

    fn has_option(&self, long: &str) -> bool {
        self.options.iter().any(|option| option.strip_prefix("--") == Some(long))
    }
}

/// Converts the command or its arguments, if these use the form that it does not declare.
pub(crate) fn convert(command: Command, mut argv: Vec<OsString>) -> (Command, Vec<OsString>) {
    let invocation = Invocation::scan(&command, &argv);

    // The command declares an option, but is given an operand: rewrite that to `--LONG=OPERAND`.
    if let (Some((option, long)), Some(&position)) = (option_for_operand(invocation.command), invocation.operands.first())
        // Where the document is optional, any other word is more likely a mistyped subcommand or value.
        && (long == "in" || option.is_required_set() || Path::new(&argv[position]).is_file())
        && !invocation.has_option(long)
    {
        let operand = std::mem::replace(&mut argv[position], format!("--{long}=").into());
        argv[position].push(operand);
    }

    // The command declares an operand, but is given an option: redeclare the operand as that option.
    let given = operand_for_option(invocation.command).filter(|(_, long)| invocation.has_option(long));
    let Some((id, long)) = given.map(|(operand, long)| (operand.get_id().clone(), long)) else {
        return (command, argv);
    };

    let subcommands = invocation.subcommands;
    (
        change_subcommand(command, &subcommands, |command| command.mut_arg(id, |operand| operand.long(long))),
        argv,
    )
}

/// Adds the undeclared form to all subcommands, for the help, the man page and the completions.
pub(crate) fn document(command: Command) -> Command {
    let command = command.mut_subcommands(document);
    let twin = if let Some((operand, long)) = operand_for_option(&command) {
        let help = format!("The same as the operand {}", crate::man::value_name(operand));
        Arg::new("twin").long(long).help(help).display_order(0)
    } else if let Some((_, long)) = option_for_operand(&command) {
        Arg::new("twin").help(format!("The same as --{long}"))
    } else {
        return command;
    };
    command.arg(twin.value_name("FILE").action(ArgAction::Set).help_heading(None))
}

/// Returns the operand that names the command's document or input, and the option that may stand for it.
fn operand_for_option(command: &Command) -> Option<(&Arg, &'static str)> {
    let files: Vec<_> = command
        .get_positionals()
        .filter(|arg| !arg.is_last_set() && FILE_OPERANDS.contains(&crate::man::value_name(arg).as_str()))
        .collect();
    let operand = *files.last()?;
    let help = operand.get_help()?.to_string().to_lowercase();
    let document =
        ["platform", "pipeline"].into_iter().find(|name| help.contains(&format!("{name} document")));
    let long = document.unwrap_or("in");
    if find_option(command, &format!("--{long}")).is_some() {
        return None;
    }

    Some((operand, long))
}

/// Returns the option `--in` or `--pipeline` and its name, if the command has no operands, so that one may stand for
/// the option.
fn option_for_operand(command: &Command) -> Option<(&Arg, &'static str)> {
    let mut candidates =
        ["in", "pipeline"].into_iter().filter(|_| command.get_positionals().next().is_none());
    candidates.find_map(|long| Some((find_option(command, &format!("--{long}"))?, long)))
}

/// Finds an option by `--long`, an alias or `-s`.
pub(crate) fn find_option<'a>(command: &'a Command, name: &str) -> Option<&'a Arg> {
    command.get_arguments().find(|arg| match name.strip_prefix("--") {
        Some(long) => {
            arg.get_long() == Some(long) || arg.get_all_aliases().is_some_and(|all| all.contains(&long))
        }
        None => arg.get_short().is_some_and(|short| name.strip_suffix(short) == Some("-")),
    })
}

fn change_subcommand(command: Command, path: &[String], change: impl FnOnce(Command) -> Command) -> Command {
    match path.split_first() {
        Some((name, rest)) => command.mut_subcommand(name, |inner| change_subcommand(inner, rest, change)),
        None => change(command),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Parses a command line, and returns the values of the subcommand's argument `file`.
    fn files(line: &str) -> Option<String> {
        let file = || Arg::new("file").value_name("FILE");
        let others =
            || [Arg::new("node").long("node"), Arg::new("all").long("all").action(ArgAction::SetTrue)];
        let command = Command::new("t").subcommands([
            Command::new("render")
                .args(others())
                .arg(file().help("The platform document").default_value("-")),
            Command::new("lint")
                .args(others())
                .arg(file().help("Files").num_args(1..).action(ArgAction::Append)),
            Command::new("plan").args(others()).arg(file().long("pipeline").required(true)),
            Command::new("lag").args(others()).arg(file().long("pipeline")),
            Command::new("load").args(others()).arg(file().long("in")),
        ]);
        let (command, argv) = convert(command, line.split(' ').map(OsString::from).collect());
        let matches = command.try_get_matches_from(argv).ok()?;
        Some(matches.subcommand()?.1.get_many::<String>("file")?.cloned().collect::<Vec<_>>().join(" "))
    }

    #[test]
    fn both_forms_name_the_same_file() {
        for line in [
            "t render a",
            "t render --node plan --platform a",
            "t render --platform=a --all",
            "t plan --node n a",
            "t plan --all a --node=n",
            "t plan --pipeline a",
            "t load a",
        ] {
            assert_eq!(files(line).as_deref(), Some("a"), "{line}");
        }

        assert_eq!(files("t lint --in a --in b").as_deref(), Some("a b"));
        assert_eq!(files("t load -").as_deref(), Some("-"));
    }

    #[test]
    fn second_file_and_stray_word_are_refused() {
        for line in ["t render a --platform b", "t plan a --pipeline b", "t load a b", "t lag no-such-file"] {
            assert_eq!(files(line), None, "{line}");
        }
    }
}
