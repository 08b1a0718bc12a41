//! What a pipeline does, as its document says it.

use std::collections::BTreeSet;
use std::time::Duration;

use yaml::{Field, Problem, Problems, Value};

use crate::pattern;

/// A pipeline.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Pipeline {
    pub(crate) agent: Option<String>,
    pub(crate) timeout: Duration,
    pub(crate) environment: Vec<(String, String)>,
    pub(crate) stages: Vec<Stage>,
}

/// One of its stages.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Stage {
    pub(crate) name: String,
    pub(crate) run: Vec<String>,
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

/// A secret that a stage needs: its variable, and what it is called where secrets are kept.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Secret {
    pub(crate) name: String,
    pub(crate) id: String,
    pub(crate) kind: Kind,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    Text,
    File,
    Login,
}

impl Secret {
    /// The variables it comes in.
    pub(crate) fn variables(&self) -> Vec<String> {
        match self.kind {
            Kind::Login => ["USER", "PASSWORD"].iter().map(|part| format!("{}_{part}", self.name)).collect(),
            Kind::Text | Kind::File => vec![self.name.clone()],
        }
    }
}

/// Reads a document; tells everything that is wrong with it.
pub(crate) fn parse(text: &str) -> Result<Pipeline, Vec<Problem>> {
    let tree = yaml::parse(text)?;
    let problems = Problems::default();
    let pipeline = pipeline(&Field::root(&tree, &problems));
    match pipeline {
        Some(pipeline) if problems.is_empty() => Ok(pipeline),
        _ => Err(problems.into_sorted()),
    }
}

fn pipeline(root: &Field) -> Option<Pipeline> {
    let mut keys = root.mapping()?;
    let agent = keys.optional("agent", word);
    let timeout = keys.optional_or("timeout", Duration::from_hours(1), duration);
    let environment = keys.optional_or("environment", Vec::new(), environment);
    let names = std::cell::RefCell::new(BTreeSet::new());
    let stages = keys.required("stages", |list| {
        let stages = list.list(|field| {
            let stage = stage(field)?;
            if !names.borrow_mut().insert(stage.name.clone()) {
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

fn stage(field: &Field) -> Option<Stage> {
    let mut keys = field.mapping()?;
    let name = keys.required("name", stage_name);
    let run = keys.required("run", commands);
    let image = keys.optional("image", |field| {
        field.parse::<oci::Reference>()?;
        field.text()
    });
    let environment = keys.optional_or("environment", Vec::new(), environment);
    let secrets = keys.optional_or("secrets", Vec::new(), secrets);
    for secret in &secrets {
        if let Some((name, _)) = environment.iter().find(|(name, _)| secret.variables().contains(name)) {
            field.report(format!("{name} is in environment and in secrets"));
        }
    }
    let artifacts = keys.optional_or("artifacts", Vec::new(), paths);
    let junit = keys.optional_or("junit", Vec::new(), paths);
    let timeout = keys.optional("timeout", duration);
    let tries = keys.optional_or("tries", 1, |field| field.integer(1..=3));
    let branches = keys.optional_or("branches", Vec::new(), references);
    let tags = keys.optional_or("tags", Vec::new(), references);
    keys.finish();
    Some(Stage {
        name: name?,
        run: run?,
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

fn stage_name(field: &Field) -> Option<String> {
    let name = field.text()?;
    let fits = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '-';
    if !name.chars().all(fits) || !name.starts_with(|c: char| c.is_ascii_lowercase()) {
        field.report("a stage's name has lower-case letters, digits and hyphens");
        return None;
    }
    if name == "checkout" {
        field.report("every pipeline begins with a checkout: leave it out");
        return None;
    }
    Some(name)
}

/// One text, or a list of them; none of them empty.
fn texts(field: &Field) -> Option<Vec<String>> {
    let one = |field: &Field| {
        let text = field.text()?;
        if text.trim().is_empty() {
            field.report("it is empty");
        }
        Some(text)
    };
    match field.value() {
        Value::List(_) => field.list(one),
        _ => Some(vec![one(field)?]),
    }
}

fn commands(field: &Field) -> Option<Vec<String>> {
    let commands = texts(field)?;
    match commands.first() {
        None => field.report("no command: the stage would do nothing"),
        Some(first) if first.starts_with("#!") => {
            field.report("the shell comes from the image: start another one with a command");
        }
        Some(_) => {}
    }
    Some(commands.iter().map(|command| command.trim_end().to_owned()).collect())
}

fn environment(field: &Field) -> Option<Vec<(String, String)>> {
    let entries = field.entries()?.into_iter().filter_map(|(name, field)| {
        let value = field.text()?;
        variable(name, &field);
        if value.contains('$') {
            field.report_with_hint("Jenkins and GitLab treat $ differently here", "set it in `run`");
        }
        Some((name.to_owned(), value))
    });
    Some(entries.collect())
}

fn variable(name: &str, field: &Field) {
    let fits = |c: char| c.is_ascii_alphanumeric() || c == '_';
    if !name.chars().all(fits) || name.starts_with(|c: char| c.is_ascii_digit()) {
        field.report("not a valid name for a shell variable");
    }
}

fn secrets(field: &Field) -> Option<Vec<Secret>> {
    let entries = field.entries()?.into_iter().filter_map(|(name, field)| {
        variable(name, &field);
        let (kind, id) = match field.value() {
            Value::Map(_) => {
                let mut keys = field.mapping()?;
                let (file, login) = (keys.optional("file", word), keys.optional("login", word));
                keys.finish();
                match (file, login) {
                    (Some(id), None) => (Kind::File, id),
                    (None, Some(id)) => (Kind::Login, id),
                    _ => {
                        field.report("use ID, {file: ID} or {login: ID}");
                        return None;
                    }
                }
            }
            _ => (Kind::Text, word(&field)?),
        };
        Some(Secret { name: name.to_owned(), id, kind })
    });
    Some(entries.collect())
}

/// A name without blanks.
fn word(field: &Field) -> Option<String> {
    let text = field.text()?;
    if text.is_empty() || text.contains(char::is_whitespace) {
        field.report("expected a name without blanks");
        return None;
    }
    Some(text)
}

fn duration(field: &Field) -> Option<Duration> {
    let time = values::parse_duration(&field.text()?).filter(|time| time.as_secs() > 0);
    if time.is_none() {
        field.report("not a duration such as 90s or 20m");
    }
    time
}

fn paths(field: &Field) -> Option<Vec<String>> {
    let paths = texts(field)?;
    for path in &paths {
        if path.contains([',', '$', '\\']) || path.contains(char::is_whitespace) {
            field.report(format!("`{path}`: Jenkins accepts no path with blanks, commas, $ or backslashes"));
        } else if path.starts_with('/') || path.split('/').any(|part| part == "..") {
            field.report(format!("`{path}` is outside the working folder, where no files are kept"));
        }
    }
    Some(paths)
}

fn references(field: &Field) -> Option<Vec<String>> {
    let patterns = texts(field)?;
    if patterns.is_empty() {
        field.report_with_hint("the stage would never run", "leave the key out to run everywhere");
    }
    for pattern in &patterns {
        if let Err(why) = pattern::check(pattern) {
            field.report(format!("`{pattern}` {why}: the stage would never run"));
        }
    }
    Some(patterns)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn told(text: &str) -> Vec<String> {
        parse(text).unwrap_err().iter().map(ToString::to_string).collect()
    }

    #[test]
    fn a_command_may_stand_alone_or_in_a_list() {
        let one = parse("stages: [{name: a, run: make}]").unwrap();
        assert_eq!(parse("stages: [{name: a, run: [make]}]").unwrap(), one);
    }

    #[test]
    fn a_stage_that_never_runs_is_refused_where_it_stands() {
        for (rest, why) in [
            ("branches: []", "never run"),
            ("branches: refs/heads/main", "never run"),
            ("tags: 'v 1'", "never run"),
            ("tries: 0", "from 1 to 3"),
            ("timeout: 0s", "not a duration"),
        ] {
            let told = told(&format!("stages:\n  - name: a\n    run: make\n    {rest}\n"));
            assert!(told.len() == 1 && told[0].starts_with("line 4 ") && told[0].contains(why), "{told:?}");
        }
        assert!(told("stages: [{name: a, run: []}]")[0].contains("no command"));
        assert!(told("stages: []")[0].contains("no stage"));
    }

    #[test]
    fn what_is_misspelt_is_told_with_what_was_meant() {
        assert!(
            told("stages: [{name: a, run: make, artefacts: x}]")[0].contains("did you mean `artifacts`?")
        );
        assert!(told("stages: [{name: a, run: x}, {name: a, run: y}]")[0].contains("two stages are named a"));
        assert!(told("stages: [{name: a, run: x, environment: {A: $B}}]")[0].contains("set it in `run`"));
        assert!(
            told("stages: [{name: a, run: x, environment: {A: b}, secrets: {A: c}}]")[0]
                .contains("in secrets")
        );
    }
}
