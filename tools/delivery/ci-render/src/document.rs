//! Parses and validates the pipeline document.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use yaml::{Field, MappingReader, Problem, Problems, Protection, Value};

use crate::pattern;
use crate::pipeline::{Group, Pipeline, Secret, SecretKind, Service, Stage, Variables, Workspace};
use crate::script::Script;

/// Parses a document, and reports all of its problems at once.
pub(crate) fn parse(text: &str) -> Result<Pipeline, Vec<Problem>> {
    let yaml_tree = yaml::parse(text)?;
    let problems = Problems::default();
    let pipeline = parse_pipeline(&Field::root(&yaml_tree, &problems));
    yaml::refuse_empty_protections(text, &yaml_tree, &PROTECTIONS, &problems);
    match pipeline {
        Some(pipeline) if problems.is_empty() => Ok(pipeline),
        _ => Err(yaml::DocumentKind { key: "stages", file_name: "ci.yaml", examples: "" }
            .explain(&yaml_tree, problems.into_sorted())),
    }
}

const PROTECTIONS: [Protection; 4] = [
    Protection::new("stages.**.approval", "true", "the stage runs without an approval"),
    Protection::new("stages.**.branches", "[main]", "it does not limit the stage to any branches"),
    Protection::new("stages.**.tags", "[\"v*\"]", "it does not limit the stage to any tags"),
    Protection::new("stages.**.user", "\"1000\"", "the container keeps its default user"),
];

fn parse_pipeline(root: &Field) -> Option<Pipeline> {
    let mut keys = root.mapping()?;
    let agent = keys.optional("agent", parse_name);
    let workspace = keys.optional_or("workspace", Workspace::Shared, |field| {
        field.one_of(&[("shared", Workspace::Shared), ("fresh", Workspace::Fresh)])
    });
    let environment = keys.optional_or("environment", Vec::new(), parse_environment);
    let pull_credentials = keys.optional_or("pull_credentials", BTreeMap::new(), parse_pull_credentials);
    let parser = StageParser {
        default_timeout: keys.optional_or("timeout", Duration::from_hours(1), parse_duration),
        default_cache: keys.optional_or("cache", Vec::new(), parse_paths),
        names: RefCell::default(),
    };
    let groups = keys.required("stages", |list| parse_stages(list, |field| parser.parse_group(field)));
    keys.finish();
    Some(Pipeline { agent, workspace, environment, pull_credentials, groups: groups? })
}

fn parse_stages<T>(list: &Field, parse_item: impl Fn(&Field) -> Option<T>) -> Option<Vec<T>> {
    let stages = list.list(parse_item)?;
    if stages.is_empty() {
        list.report("no stage");
    }
    Some(stages)
}

/// Parses stages with the pipeline's defaults, and checks that their names are unique.
struct StageParser {
    default_timeout: Duration,
    default_cache: Vec<String>,
    names: RefCell<BTreeSet<String>>,
}

impl StageParser {
    fn parse_group(&self, field: &Field) -> Option<Group> {
        let mut keys = field.mapping()?;
        let Some(members) = keys.get("parallel") else {
            return self.parse_stage(field, keys).map(|stage| Group { name: None, stages: vec![stage] });
        };
        let name = self.parse_unique_name(field, &mut keys);
        keys.finish();
        let stages = parse_stages(&members, |member| self.parse_stage(member, member.mapping()?));
        Some(Group { name: Some(name?), stages: stages? })
    }

    fn parse_unique_name(&self, field: &Field, keys: &mut MappingReader) -> Option<String> {
        let name = keys.required("name", parse_stage_name)?;
        if !self.names.borrow_mut().insert(name.clone()) {
            field.report(format!("two stages are named {name}"));
        }
        Some(name)
    }

    fn parse_stage(&self, field: &Field, mut keys: MappingReader) -> Option<Stage> {
        let name = self.parse_unique_name(field, &mut keys);
        let commands = keys.required("run", parse_commands);
        let image = keys.optional("image", parse_image);
        let environment = keys.optional_or("environment", Vec::new(), parse_environment);
        let secrets = keys.optional_or("secrets", Vec::new(), parse_secrets);
        let mut secret_names = BTreeSet::new();
        for name in secrets.iter().flat_map(Secret::variables) {
            if environment.iter().any(|(other, _)| *other == name) {
                field.report(format!("{name} is in environment and in secrets"));
            }
            if !secret_names.insert(name.clone()) {
                field.report(format!("two secrets set {name}"));
            }
        }

        let require_image = |field: &Field, reason: &str| {
            if image.is_none() {
                field.report_with_hint(format!("only a container {reason}"), "give the stage an `image`");
            }
        };
        let services = keys.optional_or("services", Vec::new(), |field| {
            require_image(field, "can reach services");
            parse_services(field)
        });

        let user = keys.optional("user", |field| {
            require_image(field, "can have another user");
            parse_user(field)
        });
        let container_options = keys.optional("container_options", |field| {
            require_image(field, "has options");
            Some(parse_strings(field)?.join(" "))
        });

        let artifacts = keys.optional_or("artifacts", Vec::new(), parse_paths);
        let junit = keys.optional_or("junit", Vec::new(), parse_report_paths);
        let cache = keys.optional_or("cache", self.default_cache.clone(), parse_paths);
        let timeout = keys.optional_or("timeout", self.default_timeout, parse_duration);
        let tries = keys.optional_or("tries", 1, |field| field.integer(1..=3));
        let branches = keys.optional_or("branches", Vec::new(), parse_ref_patterns);
        let tags = keys.optional_or("tags", Vec::new(), parse_ref_patterns);
        let needs_approval = keys.optional_or("approval", false, Field::boolean);

        let deployment = keys.optional("deployment", |field| {
            let name = parse_deployment(field)?;
            if branches.is_empty() && tags.is_empty() {
                field.report_with_hint(
                    "every branch would be deployed",
                    "add `branches: main`, or `branches: \"**\"` if you mean that",
                );
            }
            Some(name)
        });

        let secret_scope = keys.optional("secret_scope", |field| {
            if deployment.is_some() {
                field.report("the scope of a deployment's secrets is its `deployment`");
            }
            parse_deployment(field)
        });

        // Without a scope, GitLab could give a stage's secrets only to every job.
        let has_own_scope = deployment.is_none() && !secrets.is_empty();
        let secret_scope = if secret_scope.is_none() && has_own_scope { name.clone() } else { secret_scope };
        keys.finish();

        Some(Stage {
            name: name?,
            script: Script::new(&commands?),
            image,
            user,
            container_options,
            environment,
            secrets,
            services,
            artifacts,
            junit,
            cache,
            timeout,
            tries,
            branches,
            tags,
            needs_approval,
            deployment,
            secret_scope,
        })
    }
}

fn parse_image(field: &Field) -> Option<String> {
    field.parse::<oci::Reference>()?;
    field.text()
}

fn parse_user(field: &Field) -> Option<String> {
    let user = field.text()?;
    let is_allowed = |c: char| c.is_ascii_alphanumeric() || "-_.".contains(c);
    if !user.splitn(2, ':').all(|part| part.starts_with(|c| c != '-') && part.chars().all(is_allowed)) {
        field.report("expected USER or USER:GROUP, as names or numbers");
    }
    Some(user)
}

fn parse_pull_credentials(field: &Field) -> Option<BTreeMap<String, String>> {
    let logins = field.entries()?.into_iter().filter_map(|(host, field)| {
        let image = format!("{host}/name").parse::<oci::Reference>().ok();
        let image = image.filter(|image| image.registry == host || image.repository == "library/name");
        if image.is_none() {
            field.report("expected the host of a registry, such as registry.lan:5000 or docker.io");
        }
        Some((image?.registry, parse_name(&field)?))
    });
    Some(logins.collect())
}

fn parse_services(field: &Field) -> Option<Vec<Service>> {
    let services = field.entries()?.into_iter().filter_map(|(host, field)| {
        if !is_label(host) || host.ends_with('-') || host.len() > 63 {
            field.report("a service's name is its host name: lower-case letters, digits and hyphens");
        }

        let (image, environment) = if let Value::Map(_) = field.value() {
            let mut keys = field.mapping()?;
            let image = keys.required("image", parse_image);
            let environment = keys.optional_or("environment", Vec::new(), parse_environment);
            keys.finish();
            (image, environment)
        } else {
            (parse_image(&field), Vec::new())
        };
        Some(Service { host: host.to_owned(), image: image?, environment })
    });
    Some(services.collect())
}

fn parse_deployment(field: &Field) -> Option<String> {
    let name = field.text()?;
    let is_allowed = |c: char| c.is_ascii_alphanumeric() || "-_.".contains(c);
    if name.len() > 255 || !name.split('/').all(|part| !part.is_empty() && part.chars().all(is_allowed)) {
        field.report("expected the name of an environment, such as staging or production/eu");
    }
    Some(name)
}

fn is_label(name: &str) -> bool {
    let is_allowed = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '-';
    name.chars().all(is_allowed) && name.starts_with(|c: char| c.is_ascii_lowercase())
}

fn parse_stage_name(field: &Field) -> Option<String> {
    let name = field.text()?;
    if !is_label(&name) {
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

fn parse_environment(field: &Field) -> Option<Variables> {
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
                let file = keys.optional("file", parse_name);
                let login = keys.optional("login", parse_name);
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

fn parse_raw_paths(field: &Field) -> Option<Vec<String>> {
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

fn parse_paths(field: &Field) -> Option<Vec<String>> {
    Some(parse_raw_paths(field)?.iter().map(|path| normalize_path(path)).collect())
}

/// Parses the paths of test reports. `DIR/` stands for the reports in it, since GitLab accepts no directory.
fn parse_report_paths(field: &Field) -> Option<Vec<String>> {
    let expand = |path: &String| if path.ends_with('/') { format!("{path}**/*.xml") } else { path.clone() };
    Some(parse_raw_paths(field)?.iter().map(|path| normalize_path(&expand(path))).collect())
}

/// Removes `./` and empty components, which GitLab ignores and Jenkins compares literally.
fn normalize_path(path: &str) -> String {
    let components: Vec<_> = path.split('/').filter(|part| !matches!(*part, "" | ".")).collect();
    if components.is_empty() { ".".to_owned() } else { components.join("/") }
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

    #[test]
    fn rejects_invalid_groups_services_and_deployments() {
        for (stages, expected) in [
            ("{name: a, parallel: []}", "no stage"),
            ("{name: a, parallel: [{name: a, run: x}]}", "two stages are named a"),
            ("{name: a, run: x, parallel: [{name: b, run: x}]}", "run: unknown key"),
            ("{name: a, parallel: [{name: b, run: x, parallel: []}]}", "parallel: unknown key"),
            ("{name: a, run: x, services: {db: redis}}", "only a container"),
            ("{name: a, run: x, user: root}", "only a container"),
            ("{name: a, run: x, image: alpine, user: 0 --privileged}", "expected USER"),
            ("{name: a, run: x, image: alpine, services: {my_db: redis}}", "host name"),
            ("{name: a, run: x, deployment: $X, branches: main}", "name of an environment"),
            ("{name: a, run: x, deployment: live}", "every branch"),
            ("{name: a, run: x, deployment: live, branches: main, secret_scope: b}", "is its `deployment`"),
            ("{name: a, run: x, secrets: {A: {login: a}, A_USER: b}}", "two secrets set A_USER"),
        ] {
            let messages = errors(&format!("stages: [{stages}]"));
            assert!(messages.len() == 1 && messages[0].contains(expected), "{messages:?}");
        }
    }
}
