//! A .gitlab-ci.yml (<https://docs.gitlab.com/ci/yaml/>).

use std::time::Duration;

use quoting::yaml_string;

use crate::document::{Pipeline, Secret, Stage};
use crate::pattern;

/// Names that mean something else at the top of the file.
const RESERVED: [&str; 14] = [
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

/// A push to a branch and a new tag start a pipeline. A merge request shows that of its branch, and starts no second one.
const HEAD: &str = "\
# Rendered by ci-render: change its document, not this file.
workflow:
  rules:
    - if: $CI_COMMIT_BRANCH
    - if: $CI_COMMIT_TAG
";

pub(crate) fn render(pipeline: &Pipeline) -> String {
    let mut text = HEAD.to_owned();
    let names: Vec<_> = pipeline.stages.iter().map(|stage| name(&stage.name)).collect();
    text += &format!("stages: [{}]\n", names.join(", "));
    text += &format!("default:\n  timeout: {}\n", time(pipeline.timeout));
    if let Some(label) = &pipeline.agent {
        text += &format!("  tags: [{}]\n", yaml_string(label));
    }
    text += &variables("", &pipeline.environment);
    pipeline.stages.iter().for_each(|each| text += &stage(each));
    text
}

fn stage(stage: &Stage) -> String {
    let job = if RESERVED.contains(&stage.name.as_str()) {
        format!("{}:job", stage.name)
    } else {
        name(&stage.name)
    };
    let mut text = format!("\n{job}:\n  stage: {}\n", name(&stage.name));
    if let Some(image) = &stage.image {
        text += &format!("  image:\n    name: {}\n    entrypoint: [\"\"]\n", yaml_string(image));
    }
    if let Some(limit) = stage.timeout {
        text += &format!("  timeout: {}\n", time(limit));
    }
    if stage.tries > 1 {
        text += &format!("  retry: {}\n", stage.tries - 1);
    }
    let places = [("BRANCH", &stage.branches), ("TAG", &stage.tags)];
    let rules: Vec<_> =
        places.iter().flat_map(|(kind, patterns)| patterns.iter().map(|one| rule(kind, one))).collect();
    text += &list("  ", "rules", &rules);
    text += &variables("  ", &stage.environment);
    // The shell says which one it is, and never what is in it.
    let there =
        |name: &String| format!("test \"${{{name}:?is no variable of this project, or a protected one}}\"");
    let secrets: Vec<_> = stage.secrets.iter().flat_map(Secret::variables).collect();
    text += &list("  ", "before_script", &secrets.iter().map(there).collect::<Vec<_>>());
    text += &list("  ", "script", &stage.run.iter().map(|run| command(run)).collect::<Vec<_>>());
    text + &artifacts(stage)
}

fn rule(kind: &str, pattern: &str) -> String {
    let condition = if pattern.contains('*') {
        // GitLab matches an unset variable as an empty text, so `*` alone would match refs of the other kind.
        let is_set =
            if pattern.chars().all(|c| c == '*') { format!("$CI_COMMIT_{kind} && ") } else { String::new() };
        format!("{is_set}$CI_COMMIT_{kind} =~ /{}/", pattern::expression(pattern))
    } else {
        format!("$CI_COMMIT_{kind} == \"{pattern}\"")
    };
    format!("if: {}", command(&condition))
}

fn artifacts(stage: &Stage) -> String {
    let paths = |paths: &[String]| paths.iter().map(|path| yaml_string(path)).collect::<Vec<_>>();
    if stage.artifacts.is_empty() && stage.junit.is_empty() {
        return String::new();
    }
    let mut text = "  artifacts:\n".to_owned();
    if !stage.junit.is_empty() {
        text += "    when: always\n";
    }
    text += &list("    ", "paths", &paths(&stage.artifacts));
    if !stage.junit.is_empty() {
        text += "    reports:\n";
        text += &list("      ", "junit", &paths(&stage.junit));
    }
    text
}

fn variables(indent: &str, variables: &[(String, String)]) -> String {
    let lines =
        variables.iter().map(|(key, value)| format!("{indent}  {}: {}\n", name(key), yaml_string(value)));
    let lines: String = lines.collect();
    if lines.is_empty() { lines } else { format!("{indent}variables:\n{lines}") }
}

/// A list, an item a line; nothing if there is none.
fn list(indent: &str, key: &str, items: &[String]) -> String {
    let lines: String = items.iter().map(|item| format!("{indent}  - {item}\n")).collect();
    if lines.is_empty() { lines } else { format!("{indent}{key}:\n{lines}") }
}

/// A command as people write it, where YAML leaves it as it is.
fn command(text: &str) -> String {
    let is_odd = |c: char| c.is_control() || !c.is_ascii();
    let lines: Vec<_> = text.split('\n').collect();
    if text.starts_with(' ') || lines.iter().any(|line| line.contains(is_odd) || line.ends_with(' ')) {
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
    let indented = |line: &&str| if line.is_empty() { "\n".to_owned() } else { format!("\n      {line}") };
    format!("|-{}", lines.iter().map(indented).collect::<String>())
}

/// A name: in quotes where Ruby's YAML would take it for a boolean.
fn name(name: &str) -> String {
    if ["true", "false", "null", "yes", "no", "on", "off", "y", "n"].contains(&&*name.to_ascii_lowercase()) {
        yaml_string(name)
    } else {
        name.to_owned()
    }
}

fn time(time: Duration) -> String {
    match time.as_secs() {
        seconds if seconds % 60 == 0 => format!("{} minutes", seconds / 60),
        seconds => format!("{seconds} seconds"),
    }
}
