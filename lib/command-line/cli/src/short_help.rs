//! Renders `-h`: one screen, with the options that most users need.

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
    let mut text = wrap_text("", &command.get_about().map(ToString::to_string).unwrap_or_default(), COLUMNS);
    for line in usage.lines() {
        text += &wrap_text(&line[..7], &line[7..], COLUMNS);
    }
    text += "\n";
    let verbs = command.get_subcommands().filter(|verb| !verb.is_hide_set() && verb.get_name() != "help");
    let verbs: Vec<&Command> = verbs.collect();
    let about = |verb: &Command| verb.get_about().map(ToString::to_string).unwrap_or_default();
    let described: String = verbs.iter().map(|verb| row(verb.get_name(), &about(verb))).collect();
    let footer = format!("\nAll options, and examples: {name} --help\n");
    let fits = |text: &str, more: &str| [text, more, &footer].concat().lines().count() <= LINES;
    if fits(&text, &described) {
        text += &described;
    } else {
        let names: Vec<_> = verbs.iter().map(|verb| verb.get_name()).collect();
        text += &wrap_text("Commands: ", &names.join(", "), COLUMNS);
    }
    let examples = header::examples(source);
    let words: Vec<&str> =
        examples.split([' ', '\n', '=']).filter_map(|word| word.strip_prefix("--")).collect();
    let mut args: Vec<&Arg> = command.get_arguments().filter(|arg| !arg.is_hide_set()).collect();
    args.retain(|arg| arg.get_help_heading() != Some(COMMON_OPTIONS_HEADING) && arg.get_id() != "help");
    args.sort_by_key(|arg| {
        let uses = words.iter().filter(|word| arg.get_long() == Some(word)).count();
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
        let entry = row(label.trim_end(), &arg.get_help().map(ToString::to_string).unwrap_or_default());
        if !fits(&text, &entry) {
            break;
        }
        text += &entry;
    }
    text + &footer
}

/// Renders a label, and the first clause of its description.
fn row(label: &str, description: &str) -> String {
    let clause = ["; ", ". "].iter().fold(description, |text, end| {
        text.split(end)
            .next()
            .filter(|clause| clause.matches('[').count() == clause.matches(']').count())
            .unwrap_or(text)
    });
    let label = format!("  {label}  ");
    if label.chars().count() > INDENT + 12 {
        return format!("{}\n{}", label.trim_end(), wrap_text(&" ".repeat(INDENT), clause, COLUMNS));
    }
    wrap_text(&format!("{label:INDENT$}"), clause, COLUMNS)
}
