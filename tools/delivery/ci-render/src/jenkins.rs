//! Renders a declarative Jenkinsfile (<https://www.jenkins.io/doc/book/pipeline/syntax/>).

use std::time::Duration;

use crate::document::{Pipeline, Secret, SecretKind, Stage};
use crate::{groovy, pattern};

/// The first line of a script with a pipe.
const PIPEFAIL_PRELUDE: &str =
    "(set -o pipefail) 2>/dev/null && set -o pipefail || exec bash -xeo pipefail \"$0\"\n";

/// Writes nested, indented blocks.
#[derive(Default)]
struct BlockWriter {
    output: String,
    depth: usize,
}

impl BlockWriter {
    fn line(&mut self, line: &str) {
        self.output += &format!("{:1$}{line}\n", "", self.depth * 4);
    }

    fn block(&mut self, head: &str, inner: impl FnOnce(&mut Self)) {
        self.line(&format!("{head} {{"));
        self.depth += 1;
        inner(self);
        self.depth -= 1;
        self.line("}");
    }
}

pub(crate) fn render(pipeline: &Pipeline) -> String {
    let mut writer = BlockWriter::default();
    writer.line("// Rendered by ci-render: change its document, not this file.");
    writer.block("pipeline", |writer| {
        match &pipeline.agent {
            Some(label) => writer.line(&format!("agent {{ label {} }}", groovy::quote(label))),
            None => writer.line("agent any"),
        }
        writer.block("options", |writer| {
            writer.line(&timeout_option(pipeline.timeout));
            writer.line("disableConcurrentBuilds()");
            writer.line("timestamps()");
            writer.line("skipDefaultCheckout()");
        });
        write_environment(writer, &pipeline.environment);
        writer.block("stages", |writer| {
            writer.block("stage('checkout')", |writer| {
                writer.block("steps", |writer| writer.line("checkout scm"));
            });
            pipeline.stages.iter().for_each(|stage| write_stage(writer, stage));
        });
    });
    writer.output
}

fn write_stage(writer: &mut BlockWriter, stage: &Stage) {
    writer.block(&format!("stage({})", groovy::quote(&stage.name)), |writer| {
        if let Some(image) = &stage.image {
            writer.block("agent", |writer| {
                writer.block("docker", |writer| {
                    writer.line(&format!("image {}", groovy::quote(image)));
                    // The image has no account for Jenkins' user, and without a home directory npm and others
                    // write to `/`.
                    writer.line("args '--entrypoint= -e HOME=/tmp'");
                    writer.line("reuseNode true");
                });
            });
        }
        write_when(writer, stage);
        if stage.timeout.is_some() || stage.tries > 1 {
            writer.block("options", |writer| {
                if let Some(time) = stage.timeout {
                    writer.line(&timeout_option(time));
                }
                if stage.tries > 1 {
                    writer.line(&format!("retry({})", stage.tries));
                }
            });
        }
        write_environment(writer, &stage.environment);
        writer.block("steps", |writer| {
            let sh_step = format!("sh {}", groovy::quote_script(&stage_script(stage)));
            if stage.secrets.is_empty() {
                writer.line(&sh_step);
            } else {
                let secrets: Vec<_> = stage.secrets.iter().map(credential_binding).collect();
                writer.block(&format!("withCredentials([{}])", secrets.join(", ")), |writer| {
                    writer.line(&sh_step);
                });
            }
        });
        write_post(writer, stage);
    });
}

/// Returns the stage's shell script. GitLab's shell fails if any command in a pipe fails; Jenkins' needs
/// `pipefail` for that. Debian's `sh` lacks the option, so the script then switches to bash.
fn stage_script(stage: &Stage) -> String {
    let commands = stage.commands.join("\n");
    let has_pipe = commands.replace("||", "").contains('|');
    let prelude = if has_pipe { PIPEFAIL_PRELUDE } else { "" };
    format!("{prelude}{commands}")
}

/// Writes the `when` block, which Jenkins evaluates before it pulls the image.
fn write_when(writer: &mut BlockWriter, stage: &Stage) {
    if stage.branches.is_empty() && stage.tags.is_empty() {
        return;
    }
    writer.block("when", |writer| {
        writer.line("beforeAgent true");
        writer.block("anyOf", |writer| {
            if !stage.branches.is_empty() {
                // `branch` compares BRANCH_NAME, which tags and merge requests have too.
                writer.block("allOf", |writer| {
                    writer.line("not { buildingTag() }");
                    writer.line("not { changeRequest() }");
                    writer.block("anyOf", |writer| {
                        stage
                            .branches
                            .iter()
                            .for_each(|pattern| writer.line(&ref_condition("branch", pattern)));
                    });
                });
            }
            stage.tags.iter().for_each(|pattern| writer.line(&ref_condition("tag", pattern)));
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

fn write_post(writer: &mut BlockWriter, stage: &Stage) {
    if stage.junit.is_empty() && stage.artifacts.is_empty() {
        return;
    }
    writer.block("post", |writer| {
        if !stage.junit.is_empty() {
            writer.block("always", |writer| {
                writer.line(&format!("junit {}", groovy::quote(&stage.junit.join(","))));
            });
        }
        if !stage.artifacts.is_empty() {
            let paths = groovy::quote(&stage.artifacts.join(","));
            writer.block("success", |writer| writer.line(&format!("archiveArtifacts {paths}")));
        }
    });
}

fn write_environment(writer: &mut BlockWriter, variables: &[(String, String)]) {
    if !variables.is_empty() {
        writer.block("environment", |writer| {
            for (name, value) in variables {
                writer.line(&format!("{name} = {}", groovy::quote(value)));
            }
        });
    }
}

fn credential_binding(secret: &Secret) -> String {
    let (id, name) = (groovy::quote(&secret.id), &secret.name);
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
