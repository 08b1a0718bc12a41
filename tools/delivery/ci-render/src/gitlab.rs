//! Renders a `.gitlab-ci.yml` (<https://docs.gitlab.com/ci/yaml/>).

use std::time::Duration;

use values::quoting::yaml_string;

use crate::gitlab_secrets::ProjectVariables;
use crate::pattern;
use crate::pipeline::{Pipeline, Stage, Variable};
use crate::script;

/// Top-level keywords, which cannot be job names.
const RESERVED_KEYWORDS: [&str; 16] = [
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
    "true",
    "false",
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

/// Renders the pipeline. Fails with the reason if two secrets would need the same project variable.
pub(crate) fn render(pipeline: &Pipeline) -> Result<String, String> {
    let project_variables = ProjectVariables::new(pipeline)?;
    let mut gitlab_yaml = FILE_HEADER.to_owned();
    let stage_names: Vec<_> = pipeline.groups.iter().map(|group| name_scalar(group.name())).collect();
    gitlab_yaml += &format!("stages: [{}]\n", stage_names.join(", "));
    if let Some(label) = &pipeline.agent {
        gitlab_yaml += &format!("default:\n  tags: [{}]\n", yaml_string(label));
    }

    // Jenkins clones all commits, which SonarQube needs; GitLab only the last 20.
    let full_clone = [("GIT_DEPTH".to_owned(), "0".to_owned())];
    let variables = crate::pipeline::merge(&[&full_clone, &pipeline.environment]);
    gitlab_yaml +=
        &render_variables("", variables.iter().filter(|(name, _)| !project_variables.contains(name)));

    for group in &pipeline.groups {
        for stage in &group.stages {
            gitlab_yaml += &render_job(pipeline, group.name(), stage, &project_variables);
        }
    }
    Ok(gitlab_yaml)
}

/// Lists the settings that GitLab takes only from the runner.
pub(crate) fn warnings(pipeline: &Pipeline) -> Vec<String> {
    let stages = pipeline.stages().filter(|stage| stage.container_options.is_some());
    let reason = "GitLab takes no container_options from a job: set them in the runner's config.toml";
    stages.map(|stage| format!("stage {}: {reason}", stage.name)).collect()
}

fn render_job(
    pipeline: &Pipeline,
    group: &str,
    stage: &Stage,
    project_variables: &ProjectVariables,
) -> String {
    let job = if RESERVED_KEYWORDS.contains(&stage.name.as_str()) {
        format!("{}:job", stage.name)
    } else {
        name_scalar(&stage.name)
    };
    let mut job_yaml = format!("\n{job}:\n  stage: {}\n", name_scalar(group));
    if let Some(image) = &stage.image {
        job_yaml += &format!("  image:\n    name: {}\n    entrypoint: [\"\"]\n", yaml_string(image));
    }

    if let Some(user) = &stage.user {
        job_yaml += &format!("    docker:\n      user: {}\n", yaml_string(user));
    }

    job_yaml += &render_services(stage);
    // GitLab ignores `timeout` below `default`.
    job_yaml += &format!("  timeout: {}\n", format_duration(stage.timeout));
    if stage.tries > 1 {
        job_yaml += &format!("  retry: {}\n", stage.tries - 1);
    }
    if let Some(name) = &stage.deployment {
        job_yaml += &format!("  environment: {0}\n  resource_group: {0}\n", yaml_string(name));
    }

    if let Some(name) = &stage.secret_scope {
        // With this action, the job gets the environment's variables and counts as no deployment.
        job_yaml += &format!("  environment:\n    name: {}\n    action: prepare\n", yaml_string(name));
    }

    job_yaml += &render_conditions(stage);
    job_yaml += &render_cache(&stage.cache);
    job_yaml += &render_variables(
        "  ",
        stage.environment.iter().filter(|(name, _)| !project_variables.contains(name)),
    );

    let mut setup = project_variables.import_commands(stage);
    // A project variable overrides `variables`, also in a job that does not name it as a secret.
    setup.extend(script::export(
        pipeline.variables_of(stage).iter().filter(|(name, _)| project_variables.contains(name)),
    ));

    // The runner sets this option only if the shell has it, and would let a failure pass otherwise.
    if stage.script.has_pipe {
        setup.push("set -o pipefail".to_owned());
    }

    let scalars =
        |commands: &[String]| commands.iter().map(|command| command_scalar(command)).collect::<Vec<_>>();
    job_yaml += &render_list("  ", "before_script", &scalars(&setup));
    job_yaml += &render_list("  ", "script", &scalars(&stage.script.commands));
    job_yaml + &render_artifacts(stage)
}

fn render_services(stage: &Stage) -> String {
    let services = stage.services.iter().map(|service| {
        let variables = render_variables("      ", service.environment.iter());
        let item = format!(
            "name: {}\n      alias: {}\n{variables}",
            yaml_string(&service.image),
            name_scalar(&service.host)
        );
        item.trim_end().to_owned()
    });
    render_list("  ", "services", &services.collect::<Vec<_>>())
}

fn render_conditions(stage: &Stage) -> String {
    let when = if stage.needs_approval { "\n      when: manual" } else { "" };
    let ref_patterns = [("BRANCH", &stage.branches), ("TAG", &stage.tags)];
    let rules: Vec<_> = ref_patterns
        .iter()
        .flat_map(|(kind, patterns)| patterns.iter().map(|pattern| render_rule(kind, pattern) + when))
        .collect();
    let mut conditions = render_list("  ", "rules", &rules);

    if stage.needs_approval {
        if rules.is_empty() {
            conditions += "  when: manual\n";
        }
        // Later stages do not wait for a manual job that may fail.
        conditions += "  allow_failure: false\n";
    }
    conditions
}

/// Renders a cache for each branch, which the jobs with the same paths share.
fn render_cache(paths: &[String]) -> String {
    if paths.is_empty() {
        return String::new();
    }
    let key = format!("$CI_COMMIT_REF_SLUG-{}", &files::sha256_hex(paths.join("\n").as_bytes())[..8]);
    let paths: Vec<_> = paths.iter().map(|path| yaml_string(path)).collect();
    format!("  cache:\n    key: {key}\n    when: always\n{}", render_list("    ", "paths", &paths))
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

fn render_variables<'a>(indent: &str, variables: impl Iterator<Item = &'a Variable>) -> String {
    let lines =
        variables.map(|(key, value)| format!("{indent}  {}: {}\n", name_scalar(key), yaml_string(value)));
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_secret_scope_is_an_environment_without_a_deployment() {
        let rendered =
            render(&crate::document::parse("stages: [{name: a, run: x, secret_scope: signing}]").unwrap())
                .unwrap();
        assert!(
            rendered.contains("  environment:\n    name: \"signing\"\n    action: prepare\n"),
            "{rendered}"
        );
        assert!(!rendered.contains("resource_group"), "{rendered}");
    }

    #[test]
    fn every_job_has_its_own_timeout() {
        let document = "{timeout: 3h, stages: [{name: a, run: make}, {name: b, run: make, timeout: 90s}]}";
        let rendered = render(&crate::document::parse(document).unwrap()).unwrap();
        assert!(rendered.contains("stage: a\n  timeout: 180 minutes\n"), "{rendered}");
        assert!(rendered.contains("stage: b\n  timeout: 90 seconds\n"), "{rendered}");
    }
}
