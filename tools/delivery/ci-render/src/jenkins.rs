//! Renders a declarative Jenkinsfile (<https://www.jenkins.io/doc/book/pipeline/syntax/>).

use std::time::Duration;

use values::quoting::shell_word;

use crate::groovy::{self, BlockWriter};
use crate::jenkins_order::Order;
use crate::pipeline::{self, Pipeline, Secret, SecretKind, Stage, Variable, Workspace};
use crate::{pattern, script};

/// Jenkins runs a script with `sh -xe`, whose trace would show the contents of secret files. GitLab's runner prefers
/// bash, so the script restarts itself in bash; the argument marks the restart.
const SWITCH_TO_BASH: &str =
    r#"set +x; [ $# = 1 ] || ! command -v bash >/dev/null || exec bash -e "$0" bash; set --"#;
const OPTIONAL_PIPEFAIL: &str = "! (set -o pipefail) 2>/dev/null || set -o pipefail";

/// The image has no account for Jenkins' user, and without a home directory npm and others write to `/`.
const CONTAINER_OPTIONS: &str = "--entrypoint= -e HOME=/tmp";
/// Git refuses a workspace that belongs to another user.
const TRUST_WORKSPACE: &str =
    "-e GIT_CONFIG_COUNT=1 -e GIT_CONFIG_KEY_0=safe.directory -e GIT_CONFIG_VALUE_0=*";
/// The agent could not remove root's files before the next build.
const RETURN_WORKSPACE: &str = r#"chown -hR "$(stat -c %u:%g .)" ."#;

/// GitLab's predefined variables, as Groovy expressions. `BRANCH_NAME` is also set for tags and merge requests.
const BUILD_VARIABLES: [(&str, &str); 4] = [
    ("CI_COMMIT_BRANCH", "(env.TAG_NAME || env.CHANGE_ID) ? '' : (env.BRANCH_NAME ?: '')"),
    ("CI_COMMIT_TAG", "env.TAG_NAME ?: ''"),
    ("CI_COMMIT_REF_NAME", "env.CHANGE_BRANCH ?: env.BRANCH_NAME ?: ''"),
    ("CI_PIPELINE_URL", "env.BUILD_URL ?: ''"),
];
/// The predefined variables that need an agent: its default checkout sets `GIT_COMMIT`.
const CHECKOUT_VARIABLES: [(&str, &str); 2] =
    [("CI_COMMIT_SHA", "env.GIT_COMMIT"), ("CI_COMMIT_SHORT_SHA", "env.GIT_COMMIT.take(8)")];

pub(crate) fn render(pipeline: &Pipeline) -> String {
    let renderer = Renderer {
        pipeline,
        is_fresh: pipeline.workspace == Workspace::Fresh,
        clean_step: clean_step(pipeline),
        order: Order::new(pipeline),
    };
    let mut writer = BlockWriter::default();
    writer.line("// Rendered by ci-render: change its document, not this file.");
    writer.block("pipeline", |writer| renderer.write_pipeline(writer));
    writer.output
}

/// Lists what the Jenkinsfile needs beyond a default Jenkins.
pub(crate) fn warnings(pipeline: &Pipeline) -> Vec<String> {
    let order = Order::new(pipeline);
    let warnings = pipeline.stages().flat_map(|stage| {
        let lock = order
            .lock(stage)
            .map(|_| "its deployments wait for each other with the plugin Lockable Resources");
        let user = stage.user.as_ref().filter(|_| !stage.runs_as_root());
        let user = user.map(|_| "its user must be able to write the agent's workspace");
        lock.into_iter().chain(user).map(|warning| format!("stage {}: {warning}", stage.name))
    });
    warnings.collect()
}

struct Renderer<'a> {
    pipeline: &'a Pipeline,
    /// Whether each stage has its own agent and checkout.
    is_fresh: bool,
    clean_step: String,
    order: Order<'a>,
}

impl Renderer<'_> {
    fn write_pipeline(&self, writer: &mut BlockWriter) {
        writer.line(&if self.is_fresh { "agent none".to_owned() } else { self.agent_directive() });
        writer.block("options", |writer| {
            if !self.order.builds_overlap {
                writer.line("disableConcurrentBuilds()");
            }
            if self.is_fresh {
                writer.line("preserveStashes()");
            }
            writer.line("timestamps()");
        });

        let checkout_variables: &[_] = if self.is_fresh { &[] } else { &CHECKOUT_VARIABLES };
        self.write_environment(
            writer,
            &[&BUILD_VARIABLES, checkout_variables].concat(),
            &self.pipeline.environment,
        );

        writer.block("stages", |writer| {
            if !self.is_fresh {
                writer.block("stage('checkout')", |writer| {
                    writer.block("steps", |writer| writer.line(&self.clean_step));
                });
            }

            let mut producers = Vec::new();
            for group in &self.pipeline.groups {
                let openers =
                    group.name.iter().flat_map(|name| [stage_opener(name), "parallel {".to_owned()]);
                writer.nested(&openers.collect::<Vec<_>>(), |writer| {
                    for stage in &group.stages {
                        self.write_stage(writer, stage, &producers);
                    }
                });
                producers.extend(group.stages.iter().filter(|stage| !stage.artifacts.is_empty()));
            }
        });
    }

    fn agent_directive(&self) -> String {
        match &self.pipeline.agent {
            Some(label) => format!("agent {{ label {} }}", groovy::quote(label)),
            None => "agent any".to_owned(),
        }
    }

    /// Writes a stage; `producers` are the earlier stages that have artifacts.
    fn write_stage(&self, writer: &mut BlockWriter, stage: &Stage, producers: &[&Stage]) {
        if !stage.needs_approval {
            return self.write_locked_stage(writer, stage, producers, true);
        }
        // In a single stage, the timeout would include the wait, and a retry would repeat the question.
        writer.nested(&[stage_opener(&format!("approve {}", stage.name))], |writer| {
            write_when(writer, stage, "beforeInput");
            writer.line(&format!("input {{ message {} }}", groovy::quote(&format!("Run {}?", stage.name))));
            writer.block("stages", |writer| self.write_locked_stage(writer, stage, producers, false));
        });
    }

    /// Writes a stage, inside the lock of its environment if it needs one. `has_when` is false if an enclosing
    /// stage already has the `when` block.
    fn write_locked_stage(
        &self,
        writer: &mut BlockWriter,
        stage: &Stage,
        producers: &[&Stage],
        has_when: bool,
    ) {
        let write_stage = |writer: &mut BlockWriter, has_when: bool| {
            writer.nested(&[stage_opener(&stage.name)], |writer| {
                if has_when {
                    write_when(writer, stage, "beforeAgent");
                }
                self.write_stage_body(writer, stage, producers);
            });
        };

        let Some(lock) = self.order.lock(stage) else { return write_stage(writer, has_when) };
        writer.nested(&[stage_opener(&format!("lock {}", stage.name))], |writer| {
            if has_when {
                write_when(writer, stage, "beforeOptions");
            }
            writer.line(&format!("options {{ {lock} }}"));
            writer.block("stages", |writer| {
                // In a stage of its own, because a retry must not pass it again.
                if let Some(milestone) = self.order.milestone(stage) {
                    let opener = stage_opener(&format!("supersede {}", stage.name));
                    writer.nested(&[opener], |writer| writer.line(&format!("steps {{ {milestone} }}")));
                }
                write_stage(writer, false);
            });
        });
    }

    fn write_stage_body(&self, writer: &mut BlockWriter, stage: &Stage, producers: &[&Stage]) {
        // A `docker` agent starts its container before any step, such as cleaning or starting services.
        let pulls = self.pull_steps(stage);
        let has_steps_around =
            self.is_fresh || !stage.services.is_empty() || !pulls.is_empty() || stage.runs_as_root();
        let agent_image = if has_steps_around { None } else { stage.image.as_ref() };
        if let Some(image) = agent_image {
            writer.nested(&["agent {".to_owned(), "docker {".to_owned()], |writer| {
                writer.line(&format!("image {}", groovy::quote(image)));
                writer.line(&format!("args {}", groovy::quote(&container_options(stage))));
                writer.line("reuseNode true");
            });
        } else if self.is_fresh {
            writer.line(&self.agent_directive());
        }

        // The first option is the outer one: each try gets the full timeout, as in GitLab.
        writer.block("options", |writer| {
            if stage.tries > 1 {
                writer.line(&format!("retry({})", stage.tries));
            }
            writer.line(&timeout_option(stage.timeout));
        });
        self.write_environment(
            writer,
            if self.is_fresh { &CHECKOUT_VARIABLES } else { &[] },
            &stage.environment,
        );

        writer.block("steps", |writer| {
            if self.is_fresh {
                writer.line(&self.clean_step);
                for producer in producers {
                    writer.line(&unstash_step(producer, stage));
                }
            }
            for step in &pulls {
                writer.line(step);
            }

            let mut openers = if agent_image.is_none() { self.container_openers(stage) } else { Vec::new() };
            if !stage.secrets.is_empty() {
                let bindings: Vec<_> = stage.secrets.iter().map(credential_binding).collect();
                openers.push(format!("withCredentials([{}]) {{", bindings.join(", ")));
            }

            writer.nested(&openers, |writer| {
                let step = format!("sh {}", groovy::quote_script(&self.shell_script(stage)));
                if stage.runs_as_root() {
                    writer.block("try", |writer| writer.line(&step));
                    writer.block("finally", |writer| {
                        writer.line(&format!("sh {}", groovy::quote(RETURN_WORKSPACE)));
                    });
                } else {
                    writer.line(&step);
                }
            });

            if self.is_fresh && !stage.artifacts.is_empty() {
                writer.line(&format!(
                    "stash name: {}, includes: {}, allowEmpty: true, useDefaultExcludes: false",
                    groovy::quote(&stage.name),
                    ant_includes(&stage.artifacts)
                ));
            }
        });
        write_post(writer, stage);
    }

    /// Returns the steps that pull the images which need a login. Each login ends with its pull, so the stage's
    /// commands cannot use it.
    fn pull_steps(&self, stage: &Stage) -> Vec<String> {
        let images = stage.image.iter().chain(stage.services.iter().map(|service| &service.image));
        let steps = images.filter_map(|image| {
            let host = image.parse::<oci::Reference>().ok()?.registry;
            let id = groovy::quote(self.pipeline.pull_credentials.get(&host)?);
            let url = if host == "docker.io" { "index.docker.io/v1/" } else { &host };
            let url = groovy::quote(&format!("https://{url}"));
            let image = groovy::quote(image);
            Some(format!("withDockerRegistry(url: {url}, credentialsId: {id}) {{ script {{ docker.image({image}).pull() }} }}"))
        });
        steps.collect()
    }

    /// Returns the lines that start the stage's services and enter its image.
    fn container_openers(&self, stage: &Stage) -> Vec<String> {
        let Some(image) = &stage.image else { return Vec::new() };
        let mut openers = vec!["script {".to_owned()];
        let mut links = String::new();
        for (index, service) in stage.services.iter().enumerate() {
            // As in GitLab, a service also gets the variables of the stage. A shell parses these options.
            let variables = pipeline::merge(&[&self.pipeline.variables_of(stage), &service.environment]);
            let options: Vec<_> = variables
                .iter()
                .map(|(name, value)| format!("-e {}", shell_word(&format!("{name}={value}"))))
                .collect();
            let image = groovy::quote(&service.image);
            let options = groovy::quote(&options.join(" "));
            openers.push(format!("docker.image({image}).withRun({options}) {{ service{index} ->"));
            links += &format!(" --link ${{service{index}.id}}:{}", service.host);
        }

        let links = if links.is_empty() { links } else { format!(" + \"{links}\"") };
        let image = groovy::quote(image);
        let options = groovy::quote(&container_options(stage));
        openers.push(format!("docker.image({image}).inside({options}{links}) {{"));
        openers
    }

    fn shell_script(&self, stage: &Stage) -> String {
        let pipefail = if stage.script.has_pipe { "set -o pipefail" } else { OPTIONAL_PIPEFAIL };
        let mut lines = vec![SWITCH_TO_BASH.to_owned(), pipefail.to_owned()];
        lines.extend(script::export(
            self.pipeline.variables_of(stage).iter().filter(|variable| needs_export(variable)),
        ));

        for command in &stage.script.commands {
            if stage.script.commands.len() > 1 {
                let first_line = command.lines().next().unwrap_or_default();
                lines.push(format!("printf '$ %s\\n' {}", shell_word(first_line)));
            }
            lines.push(command.clone());
        }
        lines.join("\n")
    }

    fn write_environment(
        &self,
        writer: &mut BlockWriter,
        predefined: &[(&str, &str)],
        variables: &[Variable],
    ) {
        let is_overridden =
            |name: &str| variables.iter().chain(&self.pipeline.environment).any(|(other, _)| other == name);
        let predefined = predefined.iter().filter(|(name, _)| !is_overridden(name));
        let literals = variables.iter().filter(|variable| !needs_export(variable));
        let lines: Vec<_> = predefined
            .map(|(name, expression)| format!("{name} = \"${{{expression}}}\""))
            .chain(literals.map(|(name, value)| format!("{name} = {}", groovy::quote(value))))
            .collect();
        if !lines.is_empty() {
            writer.block("environment", |writer| lines.iter().for_each(|line| writer.line(line)));
        }
    }
}

/// Returns the options of `docker run`. They follow the plugin's own `-u`, and the last one counts.
fn container_options(stage: &Stage) -> String {
    let user = stage.user.iter().map(|user| format!("-u {user} {TRUST_WORKSPACE}"));
    let options =
        [CONTAINER_OPTIONS.to_owned()].into_iter().chain(user).chain(stage.container_options.clone());
    options.collect::<Vec<_>>().join(" ")
}

fn stage_opener(name: &str) -> String {
    format!("stage({}) {{", groovy::quote(name))
}

/// Whether the `environment` directive would lose a variable. Jenkins unsets empty variables, ignores the
/// case of names (`http_proxy`, `HTTP_PROXY`), and does not pass `PATH` to a container.
fn needs_export((name, value): &Variable) -> bool {
    value.is_empty() || name == "PATH" || name.contains(|c: char| c.is_ascii_lowercase())
}

/// Returns the step that removes the files of earlier builds, except caches.
fn clean_step(pipeline: &Pipeline) -> String {
    let caches: std::collections::BTreeSet<_> = pipeline.stages().flat_map(|stage| &stage.cache).collect();
    let exclusions: String = caches
        .iter()
        .map(|path| format!(" -e {}", shell_word(&format!("/{}", if *path == "." { "*" } else { path }))))
        .collect();
    format!("sh {}", groovy::quote(&format!("git clean -ffdxq{exclusions}")))
}

/// Returns the step that restores the artifacts of `producer`. `unstash` fails if that stage was skipped.
fn unstash_step(producer: &Stage, consumer: &Stage) -> String {
    let step = format!("unstash {}", groovy::quote(&producer.name));
    if producer.is_unconditional()
        || (&producer.branches, &producer.tags) == (&consumer.branches, &consumer.tags)
    {
        return step;
    }

    let subjects = [
        ("!env.TAG_NAME && !env.CHANGE_ID && env.BRANCH_NAME", &producer.branches),
        ("env.TAG_NAME", &producer.tags),
    ];
    let conditions =
        subjects.iter().filter(|(_, patterns)| !patterns.is_empty()).map(|(subject, patterns)| {
            let regexes: Vec<_> = patterns.iter().map(|pattern| pattern::to_regex(pattern)).collect();
            format!("{subject} ==~ {}", groovy::quote(&regexes.join("|")))
        });
    format!("script {{ if ({}) {{ {step} }} }}", conditions.collect::<Vec<_>>().join(" || "))
}

/// Writes the `when` block; `order` is the option that has Jenkins evaluate it before the agent, lock or input.
fn write_when(writer: &mut BlockWriter, stage: &Stage, order: &str) {
    if stage.is_unconditional() {
        return;
    }

    writer.block("when", |writer| {
        writer.line(&format!("{order} true"));
        writer.block("anyOf", |writer| {
            if !stage.branches.is_empty() {
                // `branch` compares BRANCH_NAME, which tags and merge requests have too.
                writer.block("allOf", |writer| {
                    writer.line("not { buildingTag() }");
                    writer.line("not { changeRequest() }");
                    writer.block("anyOf", |writer| {
                        for pattern in &stage.branches {
                            writer.line(&ref_condition("branch", pattern));
                        }
                    });
                });
            }

            for pattern in &stage.tags {
                writer.line(&ref_condition("tag", pattern));
            }
        });
    });
}

/// Jenkins' default comparator ignores case, so an unprotected branch `Main` would pass for `main`.
fn ref_condition(kind: &str, pattern: &str) -> String {
    let (pattern, comparator) = if pattern.contains('*') {
        (pattern::to_regex(pattern), "REGEXP")
    } else {
        (pattern.to_owned(), "EQUALS")
    };
    format!("{kind} pattern: {}, comparator: '{comparator}'", groovy::quote(&pattern))
}

/// Keeps reports and artifacts. As in GitLab, only the commands decide whether the stage fails: neither a
/// missing file nor a failed test does.
fn write_post(writer: &mut BlockWriter, stage: &Stage) {
    if stage.junit.is_empty() && stage.artifacts.is_empty() {
        return;
    }

    let condition = if stage.junit.is_empty() { "success {" } else { "always {" };
    writer.nested(&["post {".to_owned(), condition.to_owned()], |writer| {
        if !stage.junit.is_empty() {
            writer.line(&format!(
                "junit testResults: {}, allowEmptyResults: true, skipMarkingBuildUnstable: true",
                groovy::quote(&stage.junit.join(","))
            ));
        }
        if !stage.artifacts.is_empty() {
            writer.line(&format!(
                "archiveArtifacts artifacts: {}, allowEmptyArchive: true, defaultExcludes: false",
                ant_includes(&stage.artifacts)
            ));
        }
    });
}

/// Translates paths into Ant patterns. These match only files, while GitLab keeps a matching directory with
/// its contents.
fn ant_includes(paths: &[String]) -> String {
    let patterns = paths.iter().map(|path| match path.as_str() {
        "." => "**".to_owned(),
        _ if path.rsplit('/').next() == Some("**") => path.clone(),
        _ => format!("{path},{path}/**"),
    });
    groovy::quote(&patterns.collect::<Vec<_>>().join(","))
}

fn credential_binding(secret: &Secret) -> String {
    let id = groovy::quote(&secret.id);
    let name = &secret.name;
    match secret.kind {
        SecretKind::Text => format!("string(credentialsId: {id}, variable: '{name}')"),
        SecretKind::File => format!("file(credentialsId: {id}, variable: '{name}')"),
        SecretKind::Login => format!(
            "usernamePassword(credentialsId: {id}, usernameVariable: '{name}_USER', passwordVariable: '{name}_PASSWORD')"
        ),
    }
}

fn timeout_option(time: Duration) -> String {
    match time.as_secs() {
        seconds if seconds % 60 == 0 => format!("timeout(time: {}, unit: 'MINUTES')", seconds / 60),
        seconds => format!("timeout(time: {seconds}, unit: 'SECONDS')"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_artifact_may_be_a_directory() {
        let document = "stages: [{name: a, run: make, artifacts: [./dist/, '*/target', docs/**]}]";
        let rendered = render(&crate::document::parse(document).unwrap());
        assert!(rendered.contains("artifacts: 'dist,dist/**,*/target,*/target/**,docs/**',"), "{rendered}");
    }
}
