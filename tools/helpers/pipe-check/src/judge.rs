//! What is wrong between the commands of a script.

use std::collections::BTreeSet;

use records::{Finding, Rule, Severity, Status};
use shell_script::{Pipefail, Pipeline, Stage, UNKNOWN};

use crate::catalog::{Catalog, Tool};

const TOOL: &str = "pipe-check";
const RECORDS: Rule =
    Rule::new(TOOL, "records", Severity::High, "the next command does not read what this one writes");
const OPTION: Rule =
    Rule::new(TOOL, "option", Severity::High, "there is no such option: the command will refuse to run");
const PIPEFAIL: Rule = Rule::new(
    TOOL,
    "pipefail",
    Severity::Medium,
    "the pipeline has the status of its last command: a failure before it is lost",
)
.fix("set -o pipefail");
const SYNTAX: Rule = Rule::new(TOOL, "syntax", Severity::High, "from this line on nothing could be judged");
const NOT_JUDGED: Rule =
    Rule::new(TOOL, "not-judged", Severity::Info, "what this command reads and writes is not known");

/// These print lines they have read, as they were.
const PASSING: [&str; 7] = ["cat", "grep", "head", "sort", "tail", "tee", "uniq"];
/// These start the command that follows, after options of their own.
const STARTERS: [&str; 10] =
    ["builtin", "command", "env", "exec", "nice", "nohup", "setsid", "sudo", "time", "timeout"];

/// What goes through a pipe.
#[derive(Clone, Debug, PartialEq)]
enum Flow {
    /// Nobody can tell.
    Unknown,
    /// These records, of this command.
    Records(String, Vec<&'static str>),
}

struct Judge<'a> {
    catalog: &'a Catalog,
    target: &'a str,
    lines: Vec<&'a str>,
    findings: Vec<Finding>,
    /// Foreign commands are named once.
    named: BTreeSet<String>,
}

/// All findings about a script, in the order of its lines.
pub(crate) fn script(catalog: &Catalog, target: &str, text: &str) -> Vec<Finding> {
    let script = shell_script::parse(text);
    let lines = text.lines().collect();
    let mut judge = Judge { catalog, target, lines, findings: Vec::new(), named: BTreeSet::new() };
    for pipeline in &script.pipelines {
        judge.pipeline(pipeline, Flow::Unknown);
    }
    if let Some((line, why)) = &script.syntax_error {
        judge.add(SYNTAX, Status::Unknown, *line).current(why.clone());
    }
    judge.findings.sort_by_key(|finding| finding.line);
    judge.findings
}

impl Judge<'_> {
    fn add(&mut self, rule: Rule, status: Status, line: u32) -> &mut Finding {
        let mut finding = rule.finding(self.target, status);
        finding.line(line);
        self.findings.push(finding);
        let last = self.findings.len() - 1;
        &mut self.findings[last]
    }

    /// Judges it and all inside; returns what it prints.
    fn pipeline(&mut self, pipeline: &Pipeline, input: Flow) -> Flow {
        let mut flow = input;
        let ours = |stage: &Stage| {
            self.catalog.tool(started(&stage.words).first().map_or("", String::as_str)).is_some()
        };
        let is_ours: Vec<bool> = pipeline.stages.iter().map(ours).collect();
        let before_last = is_ours.len().saturating_sub(1);
        if pipeline.pipefail == Pipefail::Off
            && !pipeline.is_status_ignored
            && is_ours[..before_last].contains(&true)
            && !self.asks_for_each(pipeline)
        {
            self.add(PIPEFAIL, Status::Warn, pipeline.line);
        }
        for (at, stage) in pipeline.stages.iter().enumerate() {
            if stage.is_stdin_redirected {
                flow = Flow::Unknown;
            }
            let has_ours_beside = is_ours.get(at + 1) == Some(&true) || at > 0 && is_ours[at - 1];
            flow = self.stage(stage, flow, has_ours_beside);
            if stage.is_stdout_redirected {
                flow = Flow::Unknown;
            }
        }
        flow
    }

    /// `PIPESTATUS` right behind it has the status of every command.
    fn asks_for_each(&self, pipeline: &Pipeline) -> bool {
        let last = pipeline.stages.last().map_or(pipeline.line, |stage| stage.line) as usize;
        let mut behind = self.lines.iter().take(last + 1).skip(pipeline.line as usize - 1);
        behind.any(|line| line.contains("PIPESTATUS"))
    }

    fn stage(&mut self, stage: &Stage, input: Flow, has_ours_beside: bool) -> Flow {
        let mut printed: Vec<Flow> = Vec::new();
        for inner in &stage.nested {
            printed.push(self.pipeline(inner, Flow::Unknown));
        }
        let words = started(&stage.words);
        let Some((name, words)) = words.split_first() else {
            // What a group prints is known if all of it is the same.
            let first = printed.first().cloned().unwrap_or(Flow::Unknown);
            return if printed.iter().all(|flow| *flow == first) { first } else { Flow::Unknown };
        };
        match self.catalog.tool(name) {
            Some(tool) => self.ours(name, tool, words, stage.line, input),
            None if PASSING.contains(&name.as_str())
                && words.iter().all(|word| word.starts_with('-') || name != "cat") =>
            {
                input
            }
            None => {
                if has_ours_beside && !name.contains(UNKNOWN) && self.named.insert(name.clone()) {
                    self.add(NOT_JUDGED, Status::NotApplicable, stage.line).current(name.clone());
                }
                Flow::Unknown
            }
        }
    }

    fn ours(&mut self, name: &str, tool: &Tool, words: &[String], line: u32, input: Flow) -> Flow {
        let (mut prints_text, mut into, mut behind) = (false, None, None);
        let verb = tool.verb(words);
        let mut rest = words.iter().enumerate();
        while let Some((at, word)) = rest.next() {
            if word == "--" {
                behind = words.get(at + 1..);
                break;
            }
            if !word.starts_with('-') || word.len() == 1 || !tool.has_options() {
                continue;
            }
            let (option, value) =
                word.split_once('=').map_or((word.as_str(), None), |(option, value)| (option, Some(value)));
            if option.contains(UNKNOWN) {
                continue;
            }
            // `-qv` is `-q -v`, and `-oFILE` is `-o FILE`.
            let short = word.chars().take(2).collect::<String>();
            let (option, is_short) =
                if option.starts_with("--") { (option, false) } else { (short.as_str(), true) };
            let Some(takes_value) = tool.takes_value(verb, option) else {
                let what = verb.map_or_else(|| name.to_owned(), |verb| format!("{name} {verb}"));
                let finding = self.add(OPTION, Status::Fail, line);
                finding.current(option).fix(format!("`{what} --help` lists its options"));
                continue;
            };
            prints_text |= matches!(option, "--schema" | "--generate" | "--help" | "-h" | "--version" | "-V");
            let is_apart = takes_value && value.is_none() && (!is_short || word.len() == 2);
            let value = if is_apart { rest.next().map(|(_, word)| word.as_str()) } else { value };
            prints_text |= option == "--format" && value != Some("json");
            if option == "--into" {
                into = value;
            }
        }
        // What retry runs has its input and output.
        if let Some(inner) = behind.filter(|_| name.ends_with("retry")) {
            let stage = Stage { line, words: inner.to_vec(), ..Stage::default() };
            return self.stage(&stage, input, false);
        }
        if let Flow::Records(writer, writes) = &input
            && !writes.iter().any(|record| *record == "any" || tool.reads.contains(record))
            && !tool.reads.iter().any(|record| matches!(*record, "any" | "text"))
        {
            let reads = if tool.reads.is_empty() { "nothing".to_owned() } else { tool.reads.join(", ") };
            let written = format!("{writer} writes {}", writes.join(", "));
            self.add(RECORDS, Status::Fail, line).current(written).want(reads);
        }
        let written = if prints_text { vec!["text"] } else { tool.writes.clone() };
        let printed =
            if written.is_empty() { Flow::Unknown } else { Flow::Records(name.to_owned(), written) };
        match into {
            // It takes care of every command's status itself.
            Some(text) => {
                let script = shell_script::parse(&format!("set -o pipefail; {text}"));
                let known = self.findings.len();
                if let Some((_, why)) = script.syntax_error {
                    self.add(SYNTAX, Status::Unknown, line).current(format!("--into: {why}"));
                }
                let mut flow = printed;
                for pipeline in script.pipelines.iter().skip(1) {
                    flow = self.pipeline(pipeline, flow);
                }
                for finding in &mut self.findings[known..] {
                    finding.line(line);
                }
                flow
            }
            None => printed,
        }
    }
}

/// The words from the command on that others, such as `exec`, start.
fn started(mut words: &[String]) -> &[String] {
    while let Some((name, rest)) = words.split_first()
        && STARTERS.contains(&name.as_str())
    {
        let is_own = |word: &String| {
            word.starts_with('-')
                || word.contains('=')
                || word.starts_with(|first: char| first.is_ascii_digit())
        };
        words = &rest[rest.iter().take_while(|word| is_own(word)).count()..];
    }
    words
}

#[cfg(test)]
mod tests {
    use super::*;

    fn found(text: &str) -> Vec<String> {
        let findings = script(&Catalog::new(), "job", text);
        findings.iter().map(|f| format!("{}:{}", f.line.unwrap_or(0), f.check)).collect()
    }

    const WELL: [&str; 0] = [];

    #[test]
    fn what_fits_gets_no_word() {
        let text = "set -euo pipefail\nlb-render --node lb1 platform.yaml | lb-apply plan\n";
        assert_eq!(found(text), WELL);
    }

    #[test]
    fn records_nobody_reads_are_found_wherever_the_pipe_stands() {
        for text in [
            "inventory nodes p.yaml | lb-apply plan",
            "inventory nodes p.yaml |\n  lb-apply plan",
            "x=$(inventory nodes p.yaml | lb-apply plan)",
            "if inventory nodes p.yaml | lb-apply plan; then :; fi",
            "f() { inventory nodes p.yaml | sort -u | lb-apply plan; }",
            "(inventory nodes p.yaml; inventory nodes q.yaml) | exec /usr/bin/lb-apply plan",
            "case $1 in a) inventory nodes p.yaml | retry -- lb-apply plan ;; esac",
            "cat <<END\n`inventory nodes p.yaml | lb-apply plan`\nEND",
        ] {
            let findings = found(&format!("set -o pipefail\n{text}\n"));
            assert!(findings.len() == 1 && findings[0].ends_with("records"), "{text}: {findings:?}");
        }
    }

    #[test]
    fn what_into_runs_is_judged_with_what_it_is_given() {
        let text =
            "db-extract --url sqlite:a --table t --into 'lake-sink --url file:x --topic t | lb-apply plan'";
        assert_eq!(found(text), ["1:records"]);
    }

    #[test]
    fn an_option_belongs_to_its_verb() {
        assert_eq!(found("lb-apply plan --confirm-within 1m f"), ["1:option"]);
        assert_eq!(found("lb-apply apply --confirm-within 1m f"), WELL);
        assert_eq!(found("lb-apply \"$verb\" --confirm-within 1m -qv \"${more[@]}\" f"), WELL);
    }

    #[test]
    fn a_status_that_is_lost_is_a_warning_unless_somebody_asks_for_it() {
        let pipe = "img-scan --db d --sbom s | scan-gate policy.yaml";
        assert_eq!(found(pipe), ["1:pipefail"]);
        assert_eq!(found(&format!("{pipe} || true")), WELL);
        assert_eq!(found(&format!("{pipe}\necho ${{PIPESTATUS[0]}}")), WELL);
        assert_eq!(found(&format!("set +o pipefail\n{pipe}")), ["2:pipefail"]);
    }

    #[test]
    fn what_is_foreign_or_unreadable_is_named() {
        assert_eq!(found("set -o pipefail\nlb-render p.yaml | jq . | jq ."), ["2:not-judged"]);
        assert_eq!(found("echo 'no end"), ["1:syntax"]);
    }
}
