//! Generates a command's man page from its clap definition and its source header.

use std::fmt::Write;

use clap::{Arg, Command};

use crate::args::COMMON_OPTIONS_HEADING;
use crate::header::{Block, parse_blocks};

/// The release date that the man pages show.
const RELEASE_DATE: &str = "2026-11-22";

/// Renders the section 1 man page of a command in `man(7)` macros.
pub(crate) fn render_page(command: &Command, source: &str) -> String {
    let name = command.get_name();
    let about = command.get_about().map_or_default(ToString::to_string);
    let mut page = format!(
        ".TH {} 1 {RELEASE_DATE} \"bareplane {}\" \"Bareplane\"\n.SH NAME\n{} \\- {}\n.SH SYNOPSIS\n",
        escape_roff(&name.to_uppercase()),
        command.get_version().unwrap_or_default(),
        escape_roff(name),
        escape_roff(&about),
    );

    let subcommands = collect_subcommands(name, command);
    if subcommands.is_empty() || !command.is_subcommand_required_set() {
        write_synopsis(&mut page, name, command);
    }
    for (invocation, subcommand) in &subcommands {
        write_synopsis(&mut page, invocation, subcommand);
    }

    page.push_str(".SH DESCRIPTION\n");
    let blocks = parse_blocks(source);
    let first_section =
        blocks.iter().position(|block| matches!(block, Block::Section(_))).unwrap_or(blocks.len());
    let (description, sections) = blocks.split_at(first_section);
    let (examples, prose) = split_examples(description);
    for block in prose {
        write_block(&mut page, block);
    }

    page.push_str(".SH OPTIONS\n");
    write_options(&mut page, command, false);
    for (invocation, subcommand) in &subcommands {
        let about = subcommand.get_about().map_or_default(ToString::to_string);
        let _ = write!(page, ".TP\n\\fB{}\\fR\n{}\n", escape_roff(invocation), render_sentence(&about));
    }

    let all_invocations: Vec<&str> = subcommands.iter().map(|(invocation, _)| invocation.as_str()).collect();
    for (invocations, options_roff) in group_options(&subcommands) {
        let invocations = if invocations == all_invocations && all_invocations.len() > 1 {
            "All of them".to_owned()
        } else {
            invocations.join(", ")
        };
        let _ = write!(page, ".SS \"{}\"\n{options_roff}", escape_roff(&invocations));
    }

    page.push_str(".SS \"Common options\"\n");
    write_options(&mut page, command, true);
    for block in sections {
        write_block(&mut page, block);
    }
    if !sections.iter().any(|block| matches!(block, Block::Section("Exit status"))) {
        page.push_str(
            ".SH EXIT STATUS\n0 yes; 1 no; 2 invalid arguments or input; 3 unavailable: try again.\nSee\n.BR bareplane (7).\n",
        );
    }

    if !examples.is_empty() {
        page.push_str(".SH EXAMPLES\n");
        for block in examples {
            write_block(&mut page, block);
        }
    }

    page.push_str(".SH SEE ALSO\n.BR bareplane (7)\n");
    page
}

/// Returns all visible subcommands, including nested ones, each with the words that invoke it.
fn collect_subcommands<'a>(invocation: &str, command: &'a Command) -> Vec<(String, &'a Command)> {
    let mut subcommands = Vec::new();
    for subcommand in command
        .get_subcommands()
        .filter(|subcommand| subcommand.get_name() != "help" && !subcommand.is_hide_set())
    {
        let invocation = format!("{invocation} {}", subcommand.get_name());
        let nested_subcommands = collect_subcommands(&invocation, subcommand);
        if nested_subcommands.is_empty() || !subcommand.is_subcommand_required_set() {
            subcommands.push((invocation, subcommand));
        }
        subcommands.extend(nested_subcommands);
    }

    subcommands
}

fn write_synopsis(page: &mut String, name: &str, command: &Command) {
    let mut line = format!("\\fB{}\\fR", escape_roff(name));
    for arg in specific_args(command).filter(|arg| arg.is_required_set()) {
        if let Some(name) = arg.get_long() {
            let _ = write!(
                line,
                " \\fB\\-\\-{}\\fR \\fI{}\\fR",
                escape_roff(name),
                escape_roff(&value_name(arg))
            );
        }
    }

    if specific_args(command).any(|arg| !arg.is_positional()) {
        line.push_str(" [\\fIOPTIONS\\fR]");
    }

    for arg in specific_args(command).filter(|arg| arg.is_positional()) {
        let operand = format!("\\fI{}\\fR", escape_roff(&value_name(arg)));
        let ellipsis = if arg.get_num_args().is_some_and(|n| n.max_values() > 1) { "..." } else { "" };
        let is_required = arg.is_required_set();
        let operand = if arg.is_last_set() { format!("\\-\\- {operand}") } else { operand };
        let _ = if is_required {
            write!(line, " {operand}{ellipsis}")
        } else {
            write!(line, " [{operand}]{ellipsis}")
        };
    }

    if !page.ends_with(".SH SYNOPSIS\n") {
        page.push_str(".br\n");
    }
    let _ = writeln!(page, "{line}");
}

fn specific_args(command: &Command) -> impl Iterator<Item = &Arg> {
    command.get_arguments().filter(|arg| !arg.is_hide_set() && !is_common(arg))
}

fn is_common(arg: &Arg) -> bool {
    arg.get_help_heading() == Some(COMMON_OPTIONS_HEADING)
        || matches!(arg.get_id().as_str(), "help" | "version")
}

/// Splits blocks into the examples, each with the paragraph that introduces it, and the remaining prose.
fn split_examples<'a>(description: &'a [Block<'a>]) -> (Vec<&'a Block<'a>>, Vec<&'a Block<'a>>) {
    let is_example = |block: Option<&Block>| matches!(block, Some(Block::Verbatim(_)));
    let is_lead_in = |block: &Block| matches!(block, Block::Paragraph(lines) if lines.last().is_some_and(|line| line.ends_with(':')));
    let (examples, prose): (Vec<_>, Vec<_>) = description.iter().enumerate().partition(|(index, block)| {
        is_example(Some(block)) || is_lead_in(block) && is_example(description.get(index + 1))
    });
    let without_indexes =
        |indexed: Vec<(usize, &'a Block<'a>)>| indexed.into_iter().map(|(_, block)| block).collect();
    (without_indexes(examples), without_indexes(prose))
}

/// Groups options by the subcommands that have them, so that each option is described once. Returns the
/// subcommands and the rendered options of each group.
fn group_options<'v>(subcommands: &'v [(String, &Command)]) -> Vec<(Vec<&'v str>, String)> {
    let mut options: Vec<(String, Vec<&str>)> = Vec::new();
    for (invocation, subcommand) in subcommands {
        for option_roff in specific_args(subcommand).map(render_option) {
            match options.iter_mut().find(|(existing, _)| *existing == option_roff) {
                Some((_, invocations)) => invocations.push(invocation),
                None => options.push((option_roff, vec![invocation])),
            }
        }
    }

    let mut groups: Vec<(Vec<&str>, String)> = Vec::new();
    for (option_roff, invocations) in options {
        match groups.iter_mut().find(|(existing, _)| *existing == invocations) {
            Some((_, texts)) => texts.push_str(&option_roff),
            None => groups.push((invocations, option_roff)),
        }
    }

    // The options that the most subcommands share come first.
    groups.sort_by_key(|(invocations, _)| std::cmp::Reverse(invocations.len()));
    groups
}

fn write_options(page: &mut String, command: &Command, want_common: bool) {
    let selected_args =
        command.get_arguments().filter(|arg| !arg.is_hide_set() && is_common(arg) == want_common);
    page.extend(selected_args.map(render_option));
}

/// Renders the entry of one option or operand: its syntax and its help.
fn render_option(arg: &Arg) -> String {
    let mut names = Vec::new();
    if let Some(short) = arg.get_short() {
        names.push(format!("\\fB\\-{}\\fR", escape_roff(&short.to_string())));
    }
    if let Some(long) = arg.get_long() {
        names.push(format!("\\fB\\-\\-{}\\fR", escape_roff(long)));
    }

    let aliases = arg.get_visible_aliases().unwrap_or_default();
    names.extend(aliases.iter().map(|name| format!("\\fB\\-\\-{}\\fR", escape_roff(name))));
    let takes_value = arg.get_action().takes_values();
    let value_placeholder = format!("\\fI{}\\fR", escape_roff(&value_name(arg)));
    let option_syntax = match (names.is_empty(), takes_value) {
        (true, _) => value_placeholder,
        (false, true) => format!("{} {value_placeholder}", names.join(", ")),
        (false, false) => names.join(", "),
    };

    let help = arg.get_long_help().or(arg.get_help()).map_or_default(ToString::to_string);
    let mut entry = format!(".TP\n{option_syntax}\n{}\n", render_sentence(&help));
    let defaults: Vec<_> = arg.get_default_values().iter().map(|v| v.to_string_lossy()).collect();
    if takes_value && !defaults.is_empty() && !arg.is_hide_default_value_set() {
        let _ = writeln!(entry, "{}", markdown_to_roff(&format!("Default: `{}`.", defaults.join(" "))));
    }

    let possible_values: Vec<_> = arg.get_possible_values().iter().map(|v| v.get_name().to_owned()).collect();
    if takes_value && !possible_values.is_empty() {
        let _ = writeln!(entry, "{}", markdown_to_roff(&format!("One of: {}.", possible_values.join(", "))));
    }
    entry
}

pub(crate) fn value_name(arg: &Arg) -> String {
    match arg.get_value_names() {
        Some(names) => names.join(" "),
        None => arg.get_id().as_str().to_uppercase().replace('_', "-"),
    }
}

fn write_block(page: &mut String, block: &Block) {
    let _ = match block {
        Block::Section(name) => writeln!(page, ".SH {}", escape_roff(&name.replace('`', "").to_uppercase())),
        Block::Paragraph(lines) => {
            // mandoc objects to a paragraph macro right after a heading.
            let follows_heading = page.lines().last().is_some_and(|line| line.starts_with(".SH"));
            let macros = if follows_heading { "" } else { ".PP\n" };
            writeln!(page, "{macros}{}", markdown_to_roff(&lines.join("\n")))
        }
        Block::Item(lines) => writeln!(page, ".IP \\(bu 2\n{}", markdown_to_roff(&lines.join("\n"))),
        Block::Verbatim(lines) => {
            let follows_heading = page.lines().last().is_some_and(|line| line.starts_with(".SH"));
            let lines =
                lines.iter().map(|line| escape_line_start(&escape_roff(line))).collect::<Vec<_>>().join("\n");
            let macros = if follows_heading { "" } else { ".PP\n" };
            writeln!(page, "{macros}.RS 4\n.nf\n{lines}\n.fi\n.RE")
        }
    };
}

/// Removes the brackets around linked code spans. Those inside a span are its text.
fn without_links(markdown: &str) -> String {
    let mut parts: Vec<_> = markdown.split('`').collect();
    for span in (1..parts.len() - 1).step_by(2) {
        if let Some(neighbours) = parts[span - 1].strip_suffix('[').zip(parts[span + 1].strip_prefix(']')) {
            (parts[span - 1], parts[span + 1]) = neighbours;
        }
    }
    parts.join("`")
}

/// Converts Markdown text to roff: code spans and links become bold, and lines break after each sentence and
/// before column 80, as is usual in man(7) sources.
fn markdown_to_roff(markdown: &str) -> String {
    let unlinked_text = without_links(markdown);
    let mut lines = vec![String::new()];
    let mut is_bold = false;
    for word in unlinked_text.split_whitespace() {
        let mut rendered_word = String::new();
        // Font changes do not span lines, so a word opens and closes its own.
        for (index, part) in word.split('`').enumerate() {
            is_bold ^= index > 0;
            let part = escape_roff(part);
            match (is_bold, part.is_empty()) {
                (_, true) => {}
                (true, false) => rendered_word.push_str(&format!("\\fB{part}\\fR")),
                (false, false) => rendered_word.push_str(&part),
            }
        }

        let line = lines.last_mut().expect("there is always a line");
        let ends_sentence = line.ends_with(['.', '?', '!', ':']) && !line.ends_with("e.g.");
        if line.is_empty() {
            line.push_str(&rendered_word);
        } else if ends_sentence || line.len() + rendered_word.len() > 76 {
            lines.push(rendered_word);
        } else {
            line.push(' ');
            line.push_str(&rendered_word);
        }
    }

    lines.iter().map(|line| escape_line_start(line)).collect::<Vec<_>>().join("\n")
}

/// Renders a help text as a sentence, adding a full stop if necessary.
fn render_sentence(help: &str) -> String {
    let full_stop =
        if help.is_empty() || help.ends_with(['.', ':']) || help.ends_with(".)") { "" } else { "." };
    markdown_to_roff(&format!("{help}{full_stop}"))
}

fn escape_roff(text: &str) -> String {
    text.replace('\\', "\\e")
        .replace('-', "\\-")
        .replace('…', "...")
        .replace(['→'], "\\(->")
        .replace('≥', "\\(>=")
        .replace('≤', "\\(<=")
        .replace('×', "\\(mu")
        .replace('°', "\\(de")
        .replace('±', "\\(+-")
        .replace('–', "\\(en")
}

/// Escapes a leading `.` or `'`, which roff would read as a request.
fn escape_line_start(line: &str) -> String {
    if line.starts_with(['.', '\'']) { format!("\\&{line}") } else { line.to_owned() }
}

#[cfg(test)]
mod tests {
    #[test]
    fn brackets_inside_code_spans_stay() {
        assert_eq!(
            super::without_links("a false `[`, `[[` or [`test`]; `]]`"),
            "a false `[`, `[[` or `test`; `]]`"
        );
    }
}
