//! Renders a `.gitlab-ci.yml` (<https://docs.gitlab.com/ci/yaml/>).

use std::time::Duration;

use quoting::yaml_string;

use crate::document::{Pipeline, Secret, Stage};
use crate::pattern;

/// Top-level keywords, which cannot be job names.
const RESERVED_KEYWORDS: [&str; 14] = [
    "image",
    "services",
    "stages",
    "types",
    "before_script",
    "after_script",
    "variables",
    "cache",
    "include",
    "default",
    "workflow",
    "pages",
    "spec",
    "nil",
];

/// The start of every file. Branch pushes and new tags start a pipeline; a merge request shows the pipeline
/// of its branch, and starts no second one.
const FILE_HEADER: &str = "\
# Rendered by ci-render: change its document, not this file.
workflow:
  rules:
    - if: $CI_COMMIT_BRANCH
    - if: $CI_COMMIT_TAG
";

pub(crate) fn render(pipeline: &Pipeline) -> String {
    let mut gitlab_yaml = FILE_HEADER.to_owned();
    let stage_names: Vec<_> = pipeline.stages.iter().map(|stage| name_scalar(&stage.name)).collect();
    gitlab_yaml += &format!("stages: [{}]\n", stage_names.join(", "));
    gitlab_yaml += &format!("default:\n  timeout: {}\n", format_duration(pipeline.timeout));
    if let Some(label) = &pipeline.agent {
        gitlab_yaml += &format!("  tags: [{}]\n", yaml_string(label));
    }
    gitlab_yaml += &render_variables("", &pipeline.environment);
    pipeline.stages.iter().for_each(|stage| gitlab_yaml += &render_stage(stage));
    gitlab_yaml
}

fn render_stage(stage: &Stage) -> String {
    let job = if RESERVED_KEYWORDS.contains(&stage.name.as_str()) {
        format!("{}:job", stage.name)
    } else {
        name_scalar(&stage.name)
    };
    let mut job_yaml = format!("\n{job}:\n  stage: {}\n", name_scalar(&stage.name));
    if let Some(image) = &stage.image {
        job_yaml += &format!("  image:\n    name: {}\n    entrypoint: [\"\"]\n", yaml_string(image));
    }
    if let Some(limit) = stage.timeout {
        job_yaml += &format!("  timeout: {}\n", format_duration(limit));
    }
    if stage.tries > 1 {
        job_yaml += &format!("  retry: {}\n", stage.tries - 1);
    }
    let ref_patterns = [("BRANCH", &stage.branches), ("TAG", &stage.tags)];
    let rules: Vec<_> = ref_patterns
        .iter()
        .flat_map(|(kind, patterns)| patterns.iter().map(|pattern| render_rule(kind, pattern)))
        .collect();
    job_yaml += &render_list("  ", "rules", &rules);
    job_yaml += &render_variables("  ", &stage.environment);
    // The shell's error names the missing variable, and never prints a secret's value.
    let require_variable =
        |name: &String| format!("test \"${{{name}:?is no variable of this project, or a protected one}}\"");
    let secrets: Vec<_> = stage.secrets.iter().flat_map(Secret::variables).collect();
    job_yaml +=
        &render_list("  ", "before_script", &secrets.iter().map(require_variable).collect::<Vec<_>>());
    job_yaml += &render_list(
        "  ",
        "script",
        &stage.commands.iter().map(|run| command_scalar(run)).collect::<Vec<_>>(),
    );
    job_yaml + &render_artifacts(stage)
}

fn render_rule(kind: &str, pattern: &str) -> String {
    let condition = if pattern.contains('*') {
        // GitLab matches an unset variable as an empty text, so `*` alone would match refs of the other kind.
        let is_set =
            if pattern.chars().all(|c| c == '*') { format!("$CI_COMMIT_{kind} && ") } else { String::new() };
        format!("{is_set}$CI_COMMIT_{kind} =~ /{}/", pattern::to_regex(pattern))
    } else {
        format!("$CI_COMMIT_{kind} == \"{pattern}\"")
    };
    format!("if: {}", command_scalar(&condition))
}

fn render_artifacts(stage: &Stage) -> String {
    let paths = |paths: &[String]| paths.iter().map(|path| yaml_string(path)).collect::<Vec<_>>();
    if stage.artifacts.is_empty() && stage.junit.is_empty() {
        return String::new();
    }
    let mut artifacts_yaml = "  artifacts:\n".to_owned();
    if !stage.junit.is_empty() {
        artifacts_yaml += "    when: always\n";
    }
    artifacts_yaml += &render_list("    ", "paths", &paths(&stage.artifacts));
    if !stage.junit.is_empty() {
        artifacts_yaml += "    reports:\n";
        artifacts_yaml += &render_list("      ", "junit", &paths(&stage.junit));
    }
    artifacts_yaml
}

fn render_variables(indent: &str, variables: &[(String, String)]) -> String {
    let lines = variables
        .iter()
        .map(|(key, value)| format!("{indent}  {}: {}\n", name_scalar(key), yaml_string(value)));
    let lines: String = lines.collect();
    if lines.is_empty() { lines } else { format!("{indent}variables:\n{lines}") }
}

/// Renders a YAML list with one item per line, or nothing if it is empty.
fn render_list(indent: &str, key: &str, items: &[String]) -> String {
    let lines: String = items.iter().map(|item| format!("{indent}  - {item}\n")).collect();
    if lines.is_empty() { lines } else { format!("{indent}{key}:\n{lines}") }
}

/// Renders a command as a plain or block scalar if YAML preserves it that way, otherwise in quotes.
fn command_scalar(text: &str) -> String {
    let needs_escape = |c: char| c.is_control() || !c.is_ascii();
    let lines: Vec<_> = text.split('\n').collect();
    if text.starts_with(' ') || lines.iter().any(|line| line.contains(needs_escape) || line.ends_with(' ')) {
        return yaml_string(text);
    }
    if let [line] = lines[..] {
        let is_plain = line.starts_with(|c: char| c.is_ascii_alphabetic() || "$./".contains(c))
            && line.contains(' ')
            && !line.contains(": ")
            && !line.contains(" #")
            && !line.ends_with(':');
        return if is_plain { line.to_owned() } else { yaml_string(line) };
    }
    let indent_line = |line: &&str| if line.is_empty() { "\n".to_owned() } else { format!("\n      {line}") };
    format!("|-{}", lines.iter().map(indent_line).collect::<String>())
}

/// Quotes a name if Ruby's YAML parser would read it as a boolean or null.
fn name_scalar(name: &str) -> String {
    if ["true", "false", "null", "yes", "no", "on", "off", "y", "n"].contains(&&*name.to_ascii_lowercase()) {
        yaml_string(name)
    } else {
        name.to_owned()
    }
}

fn format_duration(time: Duration) -> String {
    match time.as_secs() {
        seconds if seconds % 60 == 0 => format!("{} minutes", seconds / 60),
        seconds => format!("{seconds} seconds"),
    }
}
