//! Prepares a stage's commands so that they stop at the first failure in both CI systems.
//!
//! Both run them with `set -e`, which ignores a failure after `!` or to the left of `&&`. A status check
//! follows each such command. `[ … ] && COMMAND` remains a condition, as in any shell.

use app_files::shell_script::{Pipeline, Separator};

use crate::pipeline::Variable;

/// Turns a failure into one that `set -e` sees. It keeps `$?`, and does nothing after `set +e`.
const STATUS_CHECK: &str = "(exit $?)";

/// The commands of a stage.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Script {
    /// Complete shell commands, with status checks. Both systems print each before it runs.
    pub(crate) commands: Vec<String>,
    pub(crate) has_pipe: bool,
    /// Whether a command has a shell print commands with their values.
    pub(crate) has_trace: bool,
    pub(crate) warnings: Vec<String>,
}

impl Script {
    /// Prepares the items of `run`. Items that depend on each other are joined.
    pub(crate) fn new(items: &[String]) -> Self {
        let source = items.join("\n") + "\n";
        let parsed = app_files::shell_script::parse(&source);
        let has_pipe = has_pipe(&parsed.pipelines);
        let has_trace = has_trace(&parsed.pipelines);
        let mut script = Self { commands: Vec::new(), has_pipe, has_trace, warnings: Vec::new() };
        let mut separators = parsed.separators.iter().peekable();
        let mut command = String::new();
        let mut offset = 0;

        // The items are copied character by character, because the parser reports offsets in characters. Each
        // separator ends a list such as `A && B`, after which a status check is inserted if the list needs one.
        // If the list starts with tests, its other commands and the check are put in braces.
        for (index, item) in items.iter().enumerate() {
            let mut is_complete = false;
            for character in item.chars().chain(['\n']) {
                command.push(character);
                offset += 1;
                let group_start =
                    separators.peek().and_then(|next| conditional_start(next, &parsed.pipelines));
                if group_start == Some(offset) {
                    command += " {";
                }

                let separator = separators.next_if(|separator| separator.end == offset);
                is_complete = separator.is_some();
                let Some(separator) = separator else { continue };
                script.warnings.extend(condition_warning(separator, &parsed.pipelines));

                if needs_check(separator, &parsed.pipelines) {
                    for closing in [STATUS_CHECK].into_iter().chain(group_start.map(|_| "}")) {
                        command += &match separator.symbol {
                            ';' => format!(" {closing};"),
                            _ => format!("{closing}\n"),
                        };
                    }
                }
            }

            // An item is joined with the next one if it is incomplete, or if the next one reads its status: the
            // `echo` that a CI system puts between two commands would overwrite that.
            let reads_status =
                |next: &String| ["$?", "${?", "PIPESTATUS"].iter().any(|name| next.contains(name));
            if items.get(index + 1).is_none_or(|next| is_complete && !reads_status(next)) {
                command.pop();
                script.commands.push(std::mem::take(&mut command));
            }
        }

        if let Some((line, message)) = parsed.syntax_error {
            script.warnings.push(format!(
                "line {line} of `run`: {message}; from there on, a failure to the left of && may be ignored"
            ));
        }
        script
    }
}

/// Whether a status check must follow the list that ends at `separator`.
fn needs_check(separator: &Separator, pipelines: &[Pipeline]) -> bool {
    let list = &pipelines[separator.pipelines.clone()];
    let is_last = separator.pipelines.end == pipelines.len();
    // With a check after `COMMAND && exit 1`, the commands that follow could never run.
    let is_guard_clause = list.len() > 1 && ends_with_exit(list);
    separator.bypasses_errexit && (is_last || !is_guard_clause && hides_failure(list))
}

/// Whether a pipeline only tests a condition. The parser keeps no words of `[[ … ]]`.
fn is_test(pipeline: &Pipeline) -> bool {
    let [command] = &pipeline.stages[..] else { return false };
    command.words.first().map_or(command.nested.is_empty(), |name| name == "[" || name == "test")
}

/// Whether `set -e` would ignore the failure of a command other than a test before `&&`.
fn hides_failure(list: &[Pipeline]) -> bool {
    list.iter().enumerate().any(|(index, pipeline)| {
        if list.get(index + 1).is_some_and(|next| next.and_end.is_some()) {
            return !is_test(pipeline);
        }
        pipeline.is_negated || pipeline.stages.iter().any(|stage| hides_failure(&stage.nested))
    })
}

/// Returns the offset of `A && B` in `TEST && A && B`, if that part is put in braces together with its status check.
/// The check then runs only if the test was true, so that a false test does not fail the stage.
fn conditional_start(separator: &Separator, pipelines: &[Pipeline]) -> Option<usize> {
    let list = &pipelines[separator.pipelines.clone()];
    let commands = &list[list.iter().position(|pipeline| !is_test(pipeline))?..];
    let is_chain = commands.iter().all(|pipeline| pipeline.and_end.is_some());
    let is_last = separator.pipelines.end == pipelines.len();
    if is_chain && !is_last && needs_check(separator, pipelines) { commands[0].and_end } else { None }
}

fn ends_with_exit(list: &[Pipeline]) -> bool {
    list.last().and_then(|pipeline| pipeline.stages.last()).is_some_and(|command| {
        command.words.first().map_or_else(|| ends_with_exit(&command.nested), |name| name == "exit")
    })
}

/// Warns about `TEST && COMMAND`, which may be meant as a condition or as an assertion.
fn condition_warning(separator: &Separator, pipelines: &[Pipeline]) -> Option<String> {
    let list = &pipelines[separator.pipelines.clone()];
    let [first, _, ..] = list else { return None };
    let is_lookup =
        matches!(first.stages.first()?.words.first().map(String::as_str), Some("command" | "which" | "type"));
    let effect = if needs_check(separator, pipelines) && conditional_start(separator, pipelines).is_none() {
        if !is_test(first) && !is_lookup {
            return None;
        }
        "fails the stage; use `if` for a condition"
    } else {
        let is_condition = separator.bypasses_errexit && is_test(first) && !ends_with_exit(list);
        if !is_condition {
            return None;
        }
        "does not fail the stage; use `if` for a condition, or the test alone to fail"
    };
    Some(format!("line {} of `run`: a false test before && {effect}", first.line))
}

fn has_pipe(pipelines: &[Pipeline]) -> bool {
    pipelines.iter().any(|pipeline| {
        pipeline.stages.len() > 1 || pipeline.stages.iter().any(|stage| has_pipe(&stage.nested))
    })
}

fn has_trace(pipelines: &[Pipeline]) -> bool {
    pipelines.iter().flat_map(|pipeline| &pipeline.stages).any(|command| match &command.words[..] {
        [name, arguments @ ..] if ["set", "sh", "bash"].contains(&name.as_str()) => {
            let is_flags = |word: &&String| word.starts_with('-') && !word.starts_with("--");
            arguments.iter().take_while(is_flags).any(|flags| flags.contains('x'))
                || arguments.array_windows().any(|[flag, value]| flag.starts_with('-') && value == "xtrace")
        }
        _ => has_trace(&command.nested),
    })
}

/// Returns the command that exports the variables, if there are any.
pub(crate) fn export<'a>(variables: impl Iterator<Item = &'a Variable>) -> Option<String> {
    let assignments: String =
        variables.map(|(name, value)| format!(" {name}={}", values::quoting::shell_word(value))).collect();
    if assignments.is_empty() { None } else { Some(format!("export{assignments}")) }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn script(items: &[&str]) -> Script {
        Script::new(&items.iter().map(ToString::to_string).collect::<Vec<_>>())
    }

    #[test]
    fn checks_each_command_that_errexit_ignores() {
        for (command, expected) in [
            ("a && b", "a && b\n(exit $?)"),
            ("! grep ü x # no\nc", "! grep ü x # no\n(exit $?)\nc"),
            ("a &&\n  b; c", "a &&\n  b; (exit $?); c"),
            ("a && cat <<E\nx && y\nE\nc", "a && cat <<E\nx && y\nE\n(exit $?)\nc"),
            ("if t; then\n  a && b\nfi", "if t; then\n  a && b\nfi\n(exit $?)"),
            ("a && exit 0", "a && exit 0\n(exit $?)"),
        ] {
            assert_eq!(script(&[command]).commands, [expected]);
        }
    }

    #[test]
    fn leaves_other_commands_as_they_are() {
        for command in [
            "a | b",
            "echo 'a && b'",
            "a && b || true",
            "a && b &",
            "x=$(a && b)",
            "if a && ! b; then c; fi",
            "[ -z \"$A\" ] && { echo missing; exit 1; }\nb",
        ] {
            let script = script(&[command]);
            assert_eq!((script.commands, script.warnings), (vec![command.to_owned()], Vec::new()));
        }
    }

    #[test]
    fn a_false_test_is_a_condition_and_any_other_failure_stops_the_shell() {
        for (command, should_continue) in [
            ("[ -f /none ] && . /none", true),
            ("test -d /none && cd /none && false # never", true),
            ("! [ -d / ] && false; :", true),
            ("[ -f /none ] && false && true; :", true),
            ("[ -f /none ] || [ -d /none ] &&\n  ! true", true),
            ("for f in a b; do [ -f /$f.none ] && false; done", true),
            ("[ -d / ] && false", false),
            ("[ -d / ] && false && true", false),
            ("[ -d / ] && ! true", false),
            ("false && [ -d / ] && true", false),
            ("[ -f /none ]", false),
        ] {
            let text = script(&[command, "echo continued"]).commands.join("\n");
            let output = std::process::Command::new("sh").args(["-ec", &text]).output().unwrap();
            assert_eq!(
                (output.stdout == b"continued\n", output.stderr),
                (should_continue, Vec::new()),
                "{text}"
            );
        }

        assert!(script(&["[ -f x ] && a", "b"]).warnings[0].contains("does not fail"));
    }

    #[test]
    fn detects_tracing() {
        let has_trace = |command| script(&[command]).has_trace;
        assert!(["set -eux", "if a; then set -o xtrace; fi", "bash -x deploy"].into_iter().all(has_trace));
        assert!(!["set +x", "set +o xtrace", "sh deploy -x", "tar -x"].into_iter().any(has_trace));
    }

    #[test]
    fn joins_items_that_depend_on_each_other() {
        assert_eq!(script(&["if a; then", "b", "fi", "c"]).commands, ["if a; then\nb\nfi", "c"]);
        assert_eq!(script(&["set +e", "a", "echo $?"]).commands, ["set +e", "a\necho $?"]);
    }

    #[test]
    fn warns_about_a_condition_and_a_syntax_error() {
        assert!(script(&["a", "[ -f x ] && b"]).warnings[0].starts_with("line 2 "));
        assert!(script(&["[[ -f x ]] && b"]).warnings[0].contains("use `if`"));
        let unparsed = script(&["a", "echo 'b", "c"]);
        assert_eq!(unparsed.commands, ["a", "echo 'b\nc"]);
        assert!(unparsed.warnings[0].contains("has no end"));
    }
}
