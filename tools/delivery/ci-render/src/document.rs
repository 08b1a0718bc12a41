//! Parses and validates the pipeline document.

use std::collections::BTreeSet;
use std::time::Duration;

use yaml::{Field, Problem, Problems, Value};

use crate::pattern;

/// A CI pipeline, independent of the system that runs it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Pipeline {
    pub(crate) agent: Option<String>,
    pub(crate) timeout: Duration,
    pub(crate) environment: Vec<(String, String)>,
    pub(crate) stages: Vec<Stage>,
}

/// A named group of commands, rendered as one Jenkins stage or one GitLab job.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Stage {
    pub(crate) name: String,
    pub(crate) commands: Vec<String>,
    pub(crate) image: Option<String>,
    pub(crate) environment: Vec<(String, String)>,
    pub(crate) secrets: Vec<Secret>,
    pub(crate) artifacts: Vec<String>,
    pub(crate) junit: Vec<String>,
    pub(crate) timeout: Option<Duration>,
    pub(crate) tries: u8,
    pub(crate) branches: Vec<String>,
    pub(crate) tags: Vec<String>,
}

/// A secret that a stage needs: the name of its variable, and its ID in the credential store.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Secret {
    pub(crate) name: String,
    pub(crate) id: String,
    pub(crate) kind: SecretKind,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum SecretKind {
    Text,
    File,
    Login,
}

impl Secret {
    /// Returns the names of the environment variables that hold the secret.
    pub(crate) fn variables(&self) -> Vec<String> {
        match self.kind {
            SecretKind::Login => {
                ["USER", "PASSWORD"].iter().map(|suffix| format!("{}_{suffix}", self.name)).collect()
            }
            SecretKind::Text | SecretKind::File => vec![self.name.clone()],
        }
    }
}

/// Parses a document, and reports all of its problems at once.
pub(crate) fn parse(text: &str) -> Result<Pipeline, Vec<Problem>> {
    let yaml_tree = yaml::parse(text)?;
    let problems = Problems::default();
    let pipeline = parse_pipeline(&Field::root(&yaml_tree, &problems));
    match pipeline {
        Some(pipeline) if problems.is_empty() => Ok(pipeline),
        _ => Err(problems.into_sorted()),
    }
}

fn parse_pipeline(root: &Field) -> Option<Pipeline> {
    let mut keys = root.mapping()?;
    let agent = keys.optional("agent", parse_name);
    let timeout = keys.optional_or("timeout", Duration::from_hours(1), parse_duration);
    let environment = keys.optional_or("environment", Vec::new(), parse_environment);
    let stage_names = std::cell::RefCell::new(BTreeSet::new());
    let stages = keys.required("stages", |list| {
        let stages = list.list(|field| {
            let stage = parse_stage(field)?;
            if !stage_names.borrow_mut().insert(stage.name.clone()) {
                field.report(format!("two stages are named {}", stage.name));
            }
            Some(stage)
        })?;
        if stages.is_empty() {
            list.report("no stage");
        }
        Some(stages)
    });
    keys.finish();
    Some(Pipeline { agent, timeout, environment, stages: stages? })
}

fn parse_stage(field: &Field) -> Option<Stage> {
    let mut keys = field.mapping()?;
    let name = keys.required("name", parse_stage_name);
    let commands = keys.required("run", parse_commands);
    let image = keys.optional("image", |field| {
        field.parse::<oci::Reference>()?;
        field.text()
    });
    let environment = keys.optional_or("environment", Vec::new(), parse_environment);
    let secrets = keys.optional_or("secrets", Vec::new(), parse_secrets);
    for secret in &secrets {
        if let Some((name, _)) = environment.iter().find(|(name, _)| secret.variables().contains(name)) {
            field.report(format!("{name} is in environment and in secrets"));
        }
    }
    let artifacts = keys.optional_or("artifacts", Vec::new(), parse_paths);
    let junit = keys.optional_or("junit", Vec::new(), parse_paths);
    let timeout = keys.optional("timeout", parse_duration);
    let tries = keys.optional_or("tries", 1, |field| field.integer(1..=3));
    let branches = keys.optional_or("branches", Vec::new(), parse_ref_patterns);
    let tags = keys.optional_or("tags", Vec::new(), parse_ref_patterns);
    keys.finish();
    Some(Stage {
        name: name?,
        commands: commands?,
        image,
        environment,
        secrets,
        artifacts,
        junit,
        timeout,
        tries,
        branches,
        tags,
    })
}

fn parse_stage_name(field: &Field) -> Option<String> {
    let name = field.text()?;
    let is_allowed = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '-';
    if !name.chars().all(is_allowed) || !name.starts_with(|c: char| c.is_ascii_lowercase()) {
        field.report("a stage's name has lower-case letters, digits and hyphens");
        return None;
    }
    if name == "checkout" {
        field.report("every pipeline begins with a checkout: leave it out");
        return None;
    }
    Some(name)
}

/// Parses a string or a list of strings; none may be empty.
fn parse_strings(field: &Field) -> Option<Vec<String>> {
    let parse_item = |field: &Field| {
        let item_text = field.text()?;
        if item_text.trim().is_empty() {
            field.report("it is empty");
        }
        Some(item_text)
    };
    match field.value() {
        Value::List(_) => field.list(parse_item),
        _ => Some(vec![parse_item(field)?]),
    }
}

fn parse_commands(field: &Field) -> Option<Vec<String>> {
    let commands = parse_strings(field)?;
    match commands.first() {
        None => field.report("no command: the stage would do nothing"),
        Some(first) if first.starts_with("#!") => {
            field.report("the shell comes from the image: start another one with a command");
        }
        Some(_) => {}
    }
    Some(commands.iter().map(|command| command.trim_end().to_owned()).collect())
}

fn parse_environment(field: &Field) -> Option<Vec<(String, String)>> {
    let entries = field.entries()?.into_iter().filter_map(|(name, field)| {
        let variable_value = field.text()?;
        check_variable_name(name, &field);
        if variable_value.contains('$') {
            field.report_with_hint("Jenkins and GitLab treat $ differently here", "set it in `run`");
        }
        Some((name.to_owned(), variable_value))
    });
    Some(entries.collect())
}

fn check_variable_name(name: &str, field: &Field) {
    let is_allowed = |c: char| c.is_ascii_alphanumeric() || c == '_';
    if !name.chars().all(is_allowed) || name.starts_with(|c: char| c.is_ascii_digit()) {
        field.report("not a valid name for a shell variable");
    }
}

fn parse_secrets(field: &Field) -> Option<Vec<Secret>> {
    let entries = field.entries()?.into_iter().filter_map(|(name, field)| {
        check_variable_name(name, &field);
        let (kind, id) = match field.value() {
            Value::Map(_) => {
                let mut keys = field.mapping()?;
                let (file, login) = (keys.optional("file", parse_name), keys.optional("login", parse_name));
                keys.finish();
                match (file, login) {
                    (Some(id), None) => (SecretKind::File, id),
                    (None, Some(id)) => (SecretKind::Login, id),
                    _ => {
                        field.report("use ID, {file: ID} or {login: ID}");
                        return None;
                    }
                }
            }
            _ => (SecretKind::Text, parse_name(&field)?),
        };
        Some(Secret { name: name.to_owned(), id, kind })
    });
    Some(entries.collect())
}

/// Parses a non-empty name without whitespace.
fn parse_name(field: &Field) -> Option<String> {
    let name = field.text()?;
    if name.is_empty() || name.contains(char::is_whitespace) {
        field.report("expected a name without blanks");
        return None;
    }
    Some(name)
}

fn parse_duration(field: &Field) -> Option<Duration> {
    let duration = values::parse_duration(&field.text()?).filter(|duration| duration.as_secs() > 0);
    if duration.is_none() {
        field.report("not a duration such as 90s or 20m");
    }
    duration
}

fn parse_paths(field: &Field) -> Option<Vec<String>> {
    let paths = parse_strings(field)?;
    for path in &paths {
        if path.contains([',', '$', '\\']) || path.contains(char::is_whitespace) {
            field.report(format!("`{path}`: Jenkins accepts no path with blanks, commas, $ or backslashes"));
        } else if path.starts_with('/') || path.split('/').any(|part| part == "..") {
            field.report(format!("`{path}` is outside the working folder, where no files are kept"));
        }
    }
    Some(paths)
}

fn parse_ref_patterns(field: &Field) -> Option<Vec<String>> {
    let patterns = parse_strings(field)?;
    if patterns.is_empty() {
        field.report_with_hint("the stage would never run", "leave the key out to run everywhere");
    }
    for pattern in &patterns {
        if let Err(reason) = pattern::check(pattern) {
            field.report(format!("`{pattern}` {reason}: the stage would never run"));
        }
    }
    Some(patterns)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn errors(text: &str) -> Vec<String> {
        parse(text).unwrap_err().iter().map(ToString::to_string).collect()
    }

    #[test]
    fn run_accepts_a_string_or_a_list() {
        let from_string = parse("stages: [{name: a, run: make}]").unwrap();
        assert_eq!(parse("stages: [{name: a, run: [make]}]").unwrap(), from_string);
    }

    #[test]
    fn rejects_a_stage_that_never_runs_at_its_line() {
        for (stage_option, expected) in [
            ("branches: []", "never run"),
            ("branches: refs/heads/main", "never run"),
            ("tags: 'v 1'", "never run"),
            ("tries: 0", "from 1 to 3"),
            ("timeout: 0s", "not a duration"),
        ] {
            let messages = errors(&format!("stages:\n  - name: a\n    run: make\n    {stage_option}\n"));
            assert!(
                messages.len() == 1 && messages[0].starts_with("line 4 ") && messages[0].contains(expected),
                "{messages:?}"
            );
        }
        assert!(errors("stages: [{name: a, run: []}]")[0].contains("no command"));
        assert!(errors("stages: []")[0].contains("no stage"));
    }

    #[test]
    fn reports_misspelt_keys_duplicates_and_invalid_variables() {
        assert!(
            errors("stages: [{name: a, run: make, artefacts: x}]")[0].contains("did you mean `artifacts`?")
        );
        assert!(
            errors("stages: [{name: a, run: x}, {name: a, run: y}]")[0].contains("two stages are named a")
        );
        assert!(errors("stages: [{name: a, run: x, environment: {A: $B}}]")[0].contains("set it in `run`"));
        assert!(
            errors("stages: [{name: a, run: x, environment: {A: b}, secrets: {A: c}}]")[0]
                .contains("in secrets")
        );
    }
}
