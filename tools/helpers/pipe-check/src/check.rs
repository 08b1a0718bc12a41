//! Checks the records, options and `pipefail` setting of a script's pipelines.

use std::collections::BTreeSet;

use app_files::shell_script::{Pipefail, Pipeline, Stage, UNKNOWN};
use records::{Finding, Rule, Severity, Status};

use crate::catalog::{Catalog, Tool};

const TOOL: &str = "pipe-check";
const RECORDS_RULE: Rule =
    Rule::new(TOOL, "records", Severity::High, "the next command does not read what this one writes");
const OPTION_RULE: Rule =
    Rule::new(TOOL, "option", Severity::High, "there is no such option: the command will refuse to run");
const USAGE_RULE: Rule = Rule::new(
    TOOL,
    "usage",
    Severity::High,
    "a subcommand or an option is missing: the command will refuse to run",
);
const PIPEFAIL_RULE: Rule = Rule::new(
    TOOL,
    "pipefail",
    Severity::Medium,
    "the pipeline has the status of its last command: a failure before it is lost",
)
.fix("set -o pipefail");
const SYNTAX_RULE: Rule =
    Rule::new(TOOL, "syntax", Severity::High, "from this line on nothing could be judged");
const EXTERNAL_COMMAND_RULE: Rule =
    Rule::new(TOOL, "not-judged", Severity::Info, "what this command reads and writes is not known");

/// Options that print a text and need no other argument.
const STANDALONE_OPTIONS: [&str; 6] = ["--schema", "--generate", "--help", "-h", "--version", "-V"];
/// Commands that print input lines unchanged.
const PASS_THROUGH_COMMANDS: [&str; 7] = ["cat", "grep", "head", "sort", "tail", "tee", "uniq"];
/// Commands that run another command, which follows their own options.
const WRAPPER_COMMANDS: [&str; 10] =
    ["builtin", "command", "env", "exec", "nice", "nohup", "setsid", "sudo", "time", "timeout"];

/// The record types that flow through a pipe between two commands, if they are known.
#[derive(Clone, Debug, PartialEq)]
enum PipeContent {
    /// The content cannot be determined.
    Unknown,
    /// The name of the writing command, and the record types that it writes.
    Records(String, Vec<&'static str>),
}

struct ScriptChecker<'a> {
    catalog: &'a Catalog,
    target: &'a str,
    lines: Vec<&'a str>,
    findings: Vec<Finding>,
    /// External commands that already have a finding. Each is reported once.
    reported_external: BTreeSet<String>,
}

/// Checks a script and returns its findings in line order.
pub(crate) fn script(catalog: &Catalog, target: &str, text: &str) -> Vec<Finding> {
    let script = app_files::shell_script::parse(text);
    let lines = text.lines().collect();
    let mut checker =
        ScriptChecker { catalog, target, lines, findings: Vec::new(), reported_external: BTreeSet::new() };
    for pipeline in &script.pipelines {
        checker.check_pipeline(pipeline, PipeContent::Unknown);
    }
    if let Some((line, reason)) = &script.syntax_error {
        checker.add_finding(SYNTAX_RULE, Status::Unknown, *line).current(reason.clone());
    }

    checker.findings.sort_by_key(|finding| finding.line);
    checker.findings
}

impl ScriptChecker<'_> {
    fn add_finding(&mut self, rule: Rule, status: Status, line: u32) -> &mut Finding {
        let mut finding = rule.finding(self.target, status);
        finding.line(line);
        self.findings.push(finding);
        let last_index = self.findings.len() - 1;
        &mut self.findings[last_index]
    }

    /// Checks a pipeline and the pipelines nested in it, and returns its output.
    fn check_pipeline(&mut self, pipeline: &Pipeline, input: PipeContent) -> PipeContent {
        let mut content = input;
        let is_known_stage = |stage: &Stage| {
            self.catalog.tool(strip_wrappers(&stage.words).first().map_or("", String::as_str)).is_some()
        };
        let is_known: Vec<bool> = pipeline.stages.iter().map(is_known_stage).collect();
        let last_stage_index = is_known.len().saturating_sub(1);
        if pipeline.pipefail == Pipefail::Off
            && !pipeline.is_status_ignored
            && is_known[..last_stage_index].contains(&true)
            && !self.reads_pipestatus(pipeline)
        {
            self.add_finding(PIPEFAIL_RULE, Status::Warn, pipeline.line);
        }

        for (i, stage) in pipeline.stages.iter().enumerate() {
            if stage.is_stdin_redirected {
                content = PipeContent::Unknown;
            }
            let has_known_neighbor = is_known.get(i + 1) == Some(&true) || i > 0 && is_known[i - 1];
            content = self.check_stage(stage, content, has_known_neighbor);
            if stage.is_stdout_redirected {
                content = PipeContent::Unknown;
            }
        }

        content
    }

    /// Returns whether the pipeline's lines or the next one use `PIPESTATUS`, which has the status of every
    /// command.
    fn reads_pipestatus(&self, pipeline: &Pipeline) -> bool {
        let last_line = pipeline.stages.last().map_or(pipeline.line, |stage| stage.line) as usize;
        let mut nearby_lines = self.lines.iter().take(last_line + 1).skip(pipeline.line as usize - 1);
        nearby_lines.any(|line| line.contains("PIPESTATUS"))
    }

    fn check_stage(&mut self, stage: &Stage, input: PipeContent, has_known_neighbor: bool) -> PipeContent {
        let mut outputs: Vec<PipeContent> = Vec::new();
        for nested_pipeline in &stage.nested {
            outputs.push(self.check_pipeline(nested_pipeline, PipeContent::Unknown));
        }

        let argv = strip_wrappers(&stage.words);
        let Some((name, args)) = argv.split_first() else {
            // The output of a group is known only if all its pipelines write the same.
            let first_output = outputs.first().cloned().unwrap_or(PipeContent::Unknown);
            return if outputs.iter().all(|output| *output == first_output) {
                first_output
            } else {
                PipeContent::Unknown
            };
        };

        match self.catalog.tool(name) {
            Some(tool) => self.check_known_command(name, tool, args, stage.line, input),
            None if passes_input_through(name, args) => input,
            None => {
                if has_known_neighbor
                    && !name.contains(UNKNOWN)
                    && self.reported_external.insert(name.clone())
                {
                    self.add_finding(EXTERNAL_COMMAND_RULE, Status::NotApplicable, stage.line)
                        .current(name.clone());
                }
                PipeContent::Unknown
            }
        }
    }

    /// Reports a missing subcommand or required option, unless a variable could supply it.
    fn check_usage(&mut self, tool: &Tool, args: &[String], given_options: &[String], line: u32) {
        let mut given: Vec<_> = given_options.iter().map(String::as_str).collect();
        let subcommand = tool.subcommand(args);
        let is_value = |previous: &String| tool.takes_value(subcommand, previous) == Some(true);
        let may_expand = |(index, arg): (usize, &String)| {
            arg.starts_with(UNKNOWN) && !args[..index].last().is_some_and(is_value)
        };
        if given.iter().any(|option| STANDALONE_OPTIONS.contains(option))
            || args.iter().enumerate().any(may_expand)
        {
            return;
        }

        let is_operand = |(index, arg): (usize, &String)| {
            (arg == "-" || !arg.starts_with('-'))
                && Some(arg.as_str()) != subcommand
                && !args[..index].last().is_some_and(is_value)
        };

        // An operand can stand for this option.
        if args.iter().enumerate().any(is_operand) {
            given.push("--pipeline");
        }

        let missing = match tool.missing_subcommand(args) {
            Some(names) => vec![names.join(" or ")],
            None => tool.missing_options(subcommand, &given).into_iter().map(str::to_owned).collect(),
        };
        if !missing.is_empty() {
            self.add_finding(USAGE_RULE, Status::Fail, line).want(missing.join(", "));
        }
    }

    fn check_known_command(
        &mut self,
        name: &str,
        tool: &Tool,
        args: &[String],
        line: u32,
        input: PipeContent,
    ) -> PipeContent {
        let mut prints_text = false;
        let mut into_pipeline = None;
        let mut trailing_args = None;
        let subcommand = tool.subcommand(args);
        let mut given_options = Vec::new();
        let mut remaining_args = args.iter().enumerate();
        while let Some((i, arg)) = remaining_args.next() {
            if arg == "--" {
                trailing_args = args.get(i + 1..);
                break;
            }
            if !arg.starts_with('-') || arg.len() == 1 || !tool.has_options() {
                continue;
            }

            let (option, option_value) = arg
                .split_once('=')
                .map_or((arg.as_str(), None), |(option, option_value)| (option, Some(option_value)));
            if option.contains(UNKNOWN) {
                continue;
            }

            // `-qv` is `-q -v`, and `-oFILE` is `-o FILE`.
            let short_option = arg.chars().take(2).collect::<String>();
            let (option, is_short) =
                if option.starts_with("--") { (option, false) } else { (short_option.as_str(), true) };
            let Some(takes_value) = tool.takes_value(subcommand, option) else {
                let command =
                    subcommand.map_or_else(|| name.to_owned(), |subcommand| format!("{name} {subcommand}"));
                let finding = self.add_finding(OPTION_RULE, Status::Fail, line);
                finding.current(option).fix(format!("`{command} --help` lists its options"));
                continue;
            };

            given_options.push(option.to_owned());
            prints_text |= STANDALONE_OPTIONS.contains(&option) || tool.prints_text_with(option);
            let has_separate_value = takes_value && option_value.is_none() && (!is_short || arg.len() == 2);
            let option_value = if has_separate_value {
                remaining_args.next().map(|(_, arg)| arg.as_str())
            } else {
                option_value
            };
            prints_text |= option == "--format" && option_value != Some("json");
            if option == "--into" {
                into_pipeline = option_value;
            }
        }

        prints_text |= subcommand.is_some_and(|subcommand| tool.prints_text_with(subcommand));
        self.check_usage(tool, args, &given_options, line);

        // The command that `retry` runs inherits its input and output.
        if name.ends_with("retry")
            && let Some(retried_argv) = trailing_args
        {
            let stage = Stage { line, words: retried_argv.to_vec(), ..Stage::default() };
            return self.check_stage(&stage, input, false);
        }

        if let PipeContent::Records(writer, writes) = &input
            && !writes.iter().any(|record| *record == "any" || tool.input_records.contains(record))
            && !tool.input_records.iter().any(|record| matches!(*record, "any" | "text"))
        {
            let accepted_records = if tool.input_records.is_empty() {
                "nothing".to_owned()
            } else {
                tool.input_records.join(", ")
            };
            let writer_description = format!("{writer} writes {}", writes.join(", "));
            self.add_finding(RECORDS_RULE, Status::Fail, line)
                .current(writer_description)
                .want(accepted_records);
        }

        let output_records = if prints_text { vec!["text"] } else { tool.output_records.clone() };
        let output = if output_records.is_empty() {
            PipeContent::Unknown
        } else {
            PipeContent::Records(name.to_owned(), output_records)
        };
        match into_pipeline {
            // `--into` checks the status of every command itself, as `pipefail` would.
            Some(text) => {
                let script = app_files::shell_script::parse(&format!("set -o pipefail; {text}"));
                let first_new_index = self.findings.len();
                if let Some((_, reason)) = script.syntax_error {
                    self.add_finding(SYNTAX_RULE, Status::Unknown, line).current(format!("--into: {reason}"));
                }

                let mut content = output;
                // The first pipeline is the added `set -o pipefail`.
                for pipeline in script.pipelines.iter().skip(1) {
                    content = self.check_pipeline(pipeline, content);
                }
                for finding in &mut self.findings[first_new_index..] {
                    finding.line(line);
                }
                content
            }
            None => output,
        }
    }
}

/// Whether a command prints lines of its input unchanged. `cat FILE` prints that file instead.
fn passes_input_through(name: &str, args: &[String]) -> bool {
    let prints_file = name == "cat" && args.iter().any(|arg| !arg.starts_with('-'));
    PASS_THROUGH_COMMANDS.contains(&name) && !prints_file
}

/// Strips leading wrapper commands, such as `exec` or `sudo`, and their options.
fn strip_wrappers(mut argv: &[String]) -> &[String] {
    while let Some((name, wrapper_args)) = argv.split_first()
        && WRAPPER_COMMANDS.contains(&name.as_str())
    {
        let is_wrapper_arg = |arg: &String| {
            arg.starts_with('-') || arg.contains('=') || arg.starts_with(|first: char| first.is_ascii_digit())
        };
        argv = &wrapper_args[wrapper_args.iter().take_while(|arg| is_wrapper_arg(arg)).count()..];
    }
    argv
}

#[cfg(test)]
mod tests {
    use super::*;

    fn findings_for(text: &str) -> Vec<String> {
        let findings = script(&Catalog::new(), "job", text);
        findings.iter().map(|f| format!("{}:{}", f.line.unwrap_or(0), f.check)).collect()
    }

    const NO_FINDINGS: [&str; 0] = [];

    #[test]
    fn compatible_pipeline_has_no_findings() {
        let script_text = "set -euo pipefail\nlb-render --node lb1 platform.yaml | lb-apply plan\n";
        assert_eq!(findings_for(script_text), NO_FINDINGS);
    }

    #[test]
    fn finds_incompatible_records_in_any_shell_construct() {
        for script_text in [
            "inventory nodes p.yaml | lb-apply plan",
            "inventory nodes p.yaml |\n  lb-apply plan",
            "x=$(inventory nodes p.yaml | lb-apply plan)",
            "if inventory nodes p.yaml | lb-apply plan; then :; fi",
            "f() { inventory nodes p.yaml | sort -u | lb-apply plan; }",
            "(inventory nodes p.yaml; inventory nodes q.yaml) | exec /usr/bin/lb-apply plan",
            "case $1 in a) inventory nodes p.yaml | retry -- lb-apply plan ;; esac",
            "cat <<END\n`inventory nodes p.yaml | lb-apply plan`\nEND",
        ] {
            let findings = findings_for(&format!("set -o pipefail\n{script_text}\n"));
            assert!(findings.len() == 1 && findings[0].ends_with("records"), "{script_text}: {findings:?}");
        }
    }

    #[test]
    fn checks_the_pipeline_of_into() {
        let script_text =
            "db-extract --url sqlite:a --table t --into 'lake-sink --lake file:x --topic t | lb-apply plan'";
        assert_eq!(findings_for(script_text), ["1:records"]);
    }

    #[test]
    fn options_are_checked_per_subcommand() {
        assert_eq!(findings_for("lb-apply plan --confirm-within 1m f"), ["1:option"]);
        assert_eq!(findings_for("lb-apply apply --confirm-within 1m f"), NO_FINDINGS);
        assert_eq!(findings_for("lb-apply \"$verb\" --confirm-within 1m -qv \"${more[@]}\" f"), NO_FINDINGS);
    }

    #[test]
    fn plain_file_is_no_stream_of_records() {
        for pipe in [
            "inventory ssh-config p.yaml | ssh-fan run -- true",
            "lb-render --node a --file keepalived p.yaml | lb-apply apply",
        ] {
            assert_eq!(findings_for(&format!("set -o pipefail\n{pipe}")), ["2:records"], "{pipe}");
        }
    }

    #[test]
    fn finds_missing_subcommands_and_options_unless_a_variable_may_have_them() {
        for command in ["cluster-verify p.yaml", "img-sign sign a:1", "img-build --file \"$f\""] {
            assert_eq!(findings_for(command), ["1:usage"], "{command}");
        }
        for command in
            ["img-build \"$@\"", "img-build --help", "es-query --index logs", "cluster-up plan p.yaml"]
        {
            assert_eq!(findings_for(command), NO_FINDINGS, "{command}");
        }

        assert_eq!(findings_for("cluster-up --dry-run p.yaml"), ["1:option"]);
        assert_eq!(findings_for("kafka-topics plan --brokers k:9092"), ["1:usage"]);
        assert_eq!(findings_for("kafka-topics plan pipeline.yaml"), NO_FINDINGS);
    }

    #[test]
    fn warns_without_pipefail_unless_the_status_is_handled() {
        let pipe = "img-scan --db d --sbom s | scan-gate policy.yaml";
        assert_eq!(findings_for(pipe), ["1:pipefail"]);
        assert_eq!(findings_for(&format!("{pipe} || true")), NO_FINDINGS);
        assert_eq!(findings_for(&format!("{pipe}\necho ${{PIPESTATUS[0]}}")), NO_FINDINGS);
        assert_eq!(findings_for(&format!("set +o pipefail\n{pipe}")), ["2:pipefail"]);
    }

    #[test]
    fn reports_external_commands_and_syntax_errors() {
        assert_eq!(findings_for("set -o pipefail\nlb-render p.yaml | jq . | jq ."), ["2:not-judged"]);
        assert_eq!(findings_for("echo 'no end"), ["1:syntax"]);
    }
}
