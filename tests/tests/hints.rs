//! Every command line that a message or hint recommends is accepted by its command's parser.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use crate::common;

/// Words that are subcommands, not prose, when they follow a command's name outside backticks.
const VERBS: [&str; 9] = ["apply", "check", "plan", "render", "run", "set", "status", "undo", "verify"];

/// What the parsers of commands and flows say about a word that they do not know.
const REFUSALS: [&str; 4] = ["unexpected argument", "unrecognized subcommand", "no such option", "too many"];

/// Returns the text of all sources below a directory, without comments and tests.
fn sources(directory: &Path) -> Vec<String> {
    let mut texts = Vec::new();
    for path in fs::read_dir(directory).expect("a directory").flatten().map(|entry| entry.path()) {
        if path.is_symlink() || path.file_stem().is_some_and(|name| name == "tests") {
        } else if path.is_dir() {
            texts.extend(sources(&path));
        } else if let Ok(text) = fs::read_to_string(&path) {
            let lines = text.lines().map(str::trim_start).take_while(|line| *line != "mod tests {");
            let is_rust = path.extension().is_some_and(|extension| extension == "rs");
            let is_message =
                |line: &str| ["die ", "say ", "usage_error "].iter().any(|call| line.contains(call));
            let lines = lines.filter(|line| if is_rust { !line.starts_with("//") } else { is_message(line) });
            texts.push(lines.collect::<Vec<_>>().join("\n").replace("\\\n", "").replace("\\`", "`"));
        }
    }

    texts
}

/// Returns the arguments of each mention of a command: all up to a closing backtick, or else up to the first word
/// of prose.
fn recommendations(text: &str, name: &str) -> Vec<Vec<String>> {
    let mut found = Vec::new();
    for (start, _) in text.match_indices(&format!("{name} ")) {
        let before = &text[..start];
        let rest = &text[start + name.len()..];
        let is_quoted = before.ends_with('`');
        let rest = rest.split(['`', '"', '\n', '|', ';', '<', '>', '\\', '…']).next().unwrap_or_default();
        let mut words = Vec::new();
        for word in rest.split_whitespace().take_while(|word| *word != "--") {
            let bare = word
                .split('{')
                .next()
                .filter(|bare| !bare.is_empty())
                .unwrap_or(word)
                .trim_end_matches([',', '.', ':', ')']);
            let is_verb = words.is_empty() && VERBS.contains(&bare);
            let is_value = !words.is_empty() && !bare.chars().all(char::is_lowercase);
            if !(is_quoted || is_verb || is_value || bare.starts_with("--")) {
                break;
            }

            words.push(bare.to_owned());
            if !is_quoted && word.ends_with([',', '.', ':', ')']) {
                break;
            }
        }

        if !words.is_empty() && before.ends_with(['`', '"', ' ', '(']) {
            found.push(words);
        }
    }

    found
}

/// Runs the parser alone: it reads from left to right, and ends at `--help`. An option may take the first as its value.
fn refusal(program: &Path, args: &[String]) -> Option<String> {
    let mut command = Command::new(program);
    command.args(args).args(["--help", "--help"]).env_remove("BAREPLANE_PLATFORM").stdin(Stdio::null());
    let message = String::from_utf8_lossy(&command.output().expect("the program starts").stderr).into_owned();

    // A value in capitals or braces is a placeholder.
    let value = message.split_once("invalid value '").and_then(|(_, rest)| rest.split('\'').next());
    let is_literal =
        |value: &str| value.starts_with(char::is_lowercase) && message.contains("possible values");
    if value.is_some_and(is_literal) || REFUSALS.iter().any(|text| message.contains(text)) {
        Some(format!("{}: {message}", args.join(" ")))
    } else {
        None
    }
}

fn programs() -> Vec<(String, PathBuf)> {
    let flows = common::flows().into_iter().map(|name| (common::root().join("scripts").join(&name), name));
    let tools = common::tools().into_iter().map(|tool| (common::binary(&tool.name), tool.name));
    flows.chain(tools).map(|(path, name)| (name, path)).collect()
}

#[test]
fn recommended_command_lines_are_accepted() {
    let texts = ["lib", "tools", "scripts"].map(|name| sources(&common::root().join(name))).concat();
    let mut count = 0;
    let mut refusals = BTreeSet::new();

    // `retry` is also an ordinary word, and `bareplane` starts other commands.
    for (name, program) in programs().iter().filter(|(name, _)| name != "retry") {
        let lines: BTreeSet<_> = texts.iter().flat_map(|text| recommendations(text, name)).collect();
        for words in
            lines.iter().filter(|words| name != "bareplane" || words[0].chars().all(char::is_lowercase))
        {
            count += 1;
            // A placeholder for a number ends the parser early, so each option is also tried alone.
            let verbs: Vec<_> = words.iter().take_while(|word| !word.starts_with('-')).cloned().collect();
            let options = words.iter().filter(|word| word.starts_with("--"));
            let variants = options
                .map(|option| [&verbs[..], std::slice::from_ref(option)].concat())
                .chain([words.clone()]);
            refusals.extend(variants.filter_map(|args| refusal(program, &args)));
        }
    }

    assert!(count > 0 && refusals.is_empty(), "{}", refusals.into_iter().collect::<String>());
}

#[test]
fn next_command_of_init_is_accepted() {
    common::build(["bareplane", "kafka-topics", "ci-render"].into_iter());
    for document in ["pipeline", "ci"] {
        let directory = tempfile::tempdir().unwrap();
        let output = Command::new(common::binary("bareplane"))
            .args(["init", document])
            .current_dir(&directory)
            .output()
            .unwrap();
        let messages = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
        let line = messages
            .lines()
            .find_map(|line| line.split_once("run: "))
            .expect("init names the next command")
            .1;
        let words: Vec<_> = line.split(' ').map(str::to_owned).collect();
        assert_eq!(refusal(&common::binary(&words[0]), &words[1..]), None);
    }
}

#[test]
fn finds_command_lines_in_prose_and_notices_a_wrong_one() {
    let text = r#"hint("run net-plan check --routes again, or `net-plan size --bits {n}`; net-plan knows")"#;
    let found = recommendations(text, "net-plan");
    assert_eq!(found, [vec!["check", "--routes"], vec!["size", "--bits", "{n}"]]);
    common::build(["net-plan"].into_iter());
    assert!(refusal(&common::binary("net-plan"), &found[1]).is_some());
    assert!(
        refusal(&common::binary("net-plan"), &["check", "--format", "table"].map(str::to_owned)).is_some()
    );
}
