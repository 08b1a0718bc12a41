//! Renders `-h`: one screen, with the options that most users need.

use clap::builder::PossibleValue;
use clap::{Arg, Command};

use crate::args::COMMON_OPTIONS_HEADING;
use crate::operands::Invocation;
use crate::{header, man, wrap_text};

const COLUMNS: usize = 80;
/// A screen has 24 lines, and the prompt takes one.
const LINES: usize = 23;
/// The column at which descriptions begin.
const INDENT: usize = 26;

/// Renders the help of the invoked subcommand. Its options are chosen in this order: required ones, those of the
/// examples in `source`, and the command's own as they are declared.
pub(crate) fn render(name: &str, invocation: &Invocation, source: &str) -> String {
    let command = invocation.command;
    let name = [&[name.to_owned()], &invocation.subcommands[..]].concat().join(" ");
    let usage = command.clone().bin_name(&name).render_usage().to_string();
    let mut text = wrap_text("", &command.get_about().map_or_default(ToString::to_string), COLUMNS);
    for line in usage.lines() {
        // clap indents the later lines by the width of the first one's label.
        let (label, synopsis) = line.split_at("Usage: ".len());
        text += &wrap_text(label, synopsis, COLUMNS);
    }

    text += "\n";
    let verbs = command.get_subcommands().filter(|verb| !verb.is_hide_set() && verb.get_name() != "help");
    let verbs: Vec<&Command> = verbs.collect();
    let about = |verb: &Command| verb.get_about().map_or_default(ToString::to_string);
    let described: String = verbs.iter().map(|verb| row(verb.get_name(), &about(verb), "")).collect();
    let examples = header::examples(source);
    let example = first_example(&examples, &name).map_or_default(|call| wrap_command(&call));
    let footer = format!("\n{example}Records as a table: --format text. All options and examples: --help\n");
    let fits = |text: &str, more: &str| [text, more, &footer].concat().lines().count() <= LINES;

    if fits(&text, &described) {
        text += &described;
    } else {
        let names: Vec<_> = verbs.iter().map(|verb| verb.get_name()).collect();
        text += &wrap_text("Commands: ", &names.join(", "), COLUMNS);
    }

    let words: Vec<&str> =
        examples.split([' ', '\n', '=']).filter_map(|word| word.strip_prefix("--")).collect();
    let mut args: Vec<&Arg> = command.get_arguments().filter(|arg| !arg.is_hide_set()).collect();
    args.retain(|arg| arg.get_help_heading() != Some(COMMON_OPTIONS_HEADING) && arg.get_id() != "help");
    args.sort_by_key(|arg| {
        let uses = words.iter().filter(|word| arg.get_long() == Some(word)).count();
        // `--ca-file` ranks as if an example used it.
        let uses = uses.max(usize::from(arg.get_long() == Some("ca-file")));
        // `twin` is the second form of the input argument, which `operands::document` adds.
        let is_minor = matches!(arg.get_id().as_str(), "twin" | "version");
        (
            !arg.is_positional(),
            !arg.is_required_set(),
            std::cmp::Reverse(uses),
            is_minor,
            arg.get_help_heading().is_some(),
        )
    });

    for arg in args {
        let value = if arg.get_action().takes_values() { man::value_name(arg) } else { String::new() };
        let label = arg.get_long().map_or_else(|| value.clone(), |long| format!("--{long} {value}"));
        let entry = row(label.trim_end(), &arg.get_help().map_or_default(ToString::to_string), &choices(arg));
        if !fits(&text, &entry) {
            break;
        }
        text += &entry;
    }
    text + &footer
}

/// Returns the first short example that runs `name`, without what follows that command.
pub(crate) fn first_example(examples: &str, name: &str) -> Option<String> {
    let examples = examples.replace("\\\n", " ").replace("|\n", "| ");
    let lines = examples.lines().filter_map(|line| line.trim().strip_prefix("$ "));
    let calls = lines.filter_map(|line| {
        let words = shell_words(line);
        let name: Vec<_> = name.split(' ').collect();
        let at = words.windows(name.len()).position(|window| window == name)?;
        let start = words[..at].iter().rposition(|word| *word == "&&").map_or(0, |index| index + 1);
        let length = words[at..].iter().position(|word| ["|", "||", "&&"].contains(word));
        Some(words[start..length.map_or(words.len(), |length| at + length)].join(" "))
    });
    let is_narrow = |call: &String| wrap_command(call).lines().all(|line| line.chars().count() <= COLUMNS);
    // Examples of one and of two lines count as equally short, so the first of them wins.
    calls.filter(is_narrow).min_by_key(|call| wrap_command(call).lines().count().max(2))
}

/// Splits a command line at the spaces outside quotes.
fn shell_words(line: &str) -> Vec<&str> {
    let mut quote = None;
    let is_separator = |c: char| {
        if quote == Some(c) {
            quote = None;
        } else if quote.is_none() && matches!(c, '\'' | '"') {
            quote = Some(c);
        }
        c == ' ' && quote.is_none()
    };
    line.split(is_separator).filter(|word| !word.is_empty()).collect()
}

/// Wraps a command line so that it can still be pasted.
fn wrap_command(line: &str) -> String {
    let mut text = "Example:".to_owned();
    for word in shell_words(line) {
        let used = text.lines().next_back().unwrap_or_default().chars().count();
        text += if used + word.chars().count() + 3 > COLUMNS { " \\\n  " } else { " " };
        text += word;
    }
    text + "\n"
}

pub(crate) fn choices(arg: &Arg) -> String {
    let values = arg.get_possible_values();
    let names: Vec<_> =
        values.iter().filter(|value| !value.is_hide_set()).map(PossibleValue::get_name).collect();
    if names.is_empty() || !arg.get_action().takes_values() {
        String::new()
    } else {
        format!(" [{}]", names.join(", "))
    }
}

/// Renders a label, the first clause of its description, and its choices.
fn row(label: &str, description: &str, choices: &str) -> String {
    // The description is not cut inside brackets, such as those around a default.
    let clause = ["; ", ". "].iter().fold(description, |text, end| {
        text.split(end)
            .next()
            .filter(|clause| clause.matches('[').count() == clause.matches(']').count())
            .unwrap_or(text)
    });

    let label = format!("  {label}  ");
    let clause = &format!("{clause}{choices}");
    if label.chars().count() > INDENT + 12 {
        return format!("{}\n{}", label.trim_end(), wrap_text(&" ".repeat(INDENT), clause, COLUMNS));
    }
    wrap_text(&format!("{label:INDENT$}"), clause, COLUMNS)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_example_is_that_of_the_subcommand_with_its_input() {
        let examples = "  $ t plan f\n  $ mkdir d && cat f | t apply --into 'a | b' | jq .\n  output\n";
        assert_eq!(first_example(examples, "t apply").unwrap(), "cat f | t apply --into 'a | b'");
        assert_eq!(first_example(examples, "t undo"), None);
    }
}
