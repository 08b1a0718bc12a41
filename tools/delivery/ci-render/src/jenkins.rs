//! A declarative Jenkinsfile (<https://www.jenkins.io/doc/book/pipeline/syntax/>).

use std::time::Duration;

use crate::document::{Kind, Pipeline, Secret, Stage};
use crate::{groovy, pattern};

/// The first line of a script with a pipe.
const PIPES: &str = "(set -o pipefail) 2>/dev/null && set -o pipefail || exec bash -xeo pipefail \"$0\"\n";

/// Blocks within blocks.
#[derive(Default)]
struct Page {
    text: String,
    depth: usize,
}

impl Page {
    fn line(&mut self, line: &str) {
        self.text += &format!("{:1$}{line}\n", "", self.depth * 4);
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
    let mut page = Page::default();
    page.line("// Rendered by ci-render: change its document, not this file.");
    page.block("pipeline", |page| {
        match &pipeline.agent {
            Some(label) => page.line(&format!("agent {{ label {} }}", groovy::text(label))),
            None => page.line("agent any"),
        }
        page.block("options", |page| {
            page.line(&timeout(pipeline.timeout));
            page.line("disableConcurrentBuilds()");
            page.line("timestamps()");
            page.line("skipDefaultCheckout()");
        });
        environment(page, &pipeline.environment);
        page.block("stages", |page| {
            page.block("stage('checkout')", |page| page.block("steps", |page| page.line("checkout scm")));
            pipeline.stages.iter().for_each(|each| stage(page, each));
        });
    });
    page.text
}

fn stage(page: &mut Page, stage: &Stage) {
    page.block(&format!("stage({})", groovy::text(&stage.name)), |page| {
        if let Some(image) = &stage.image {
            page.block("agent", |page| {
                page.block("docker", |page| {
                    page.line(&format!("image {}", groovy::text(image)));
                    // Nobody in there knows Jenkins' user: without a home npm and others write to `/`.
                    page.line("args '--entrypoint= -e HOME=/tmp'");
                    page.line("reuseNode true");
                });
            });
        }
        when(page, stage);
        if stage.timeout.is_some() || stage.tries > 1 {
            page.block("options", |page| {
                if let Some(time) = stage.timeout {
                    page.line(&timeout(time));
                }
                if stage.tries > 1 {
                    page.line(&format!("retry({})", stage.tries));
                }
            });
        }
        environment(page, &stage.environment);
        page.block("steps", |page| {
            let run = format!("sh {}", groovy::script(&script(stage)));
            if stage.secrets.is_empty() {
                page.line(&run);
            } else {
                let secrets: Vec<_> = stage.secrets.iter().map(binding).collect();
                page.block(&format!("withCredentials([{}])", secrets.join(", ")), |page| page.line(&run));
            }
        });
        post(page, stage);
    });
}

/// Its commands. GitLab's shell fails with whatever fails in a pipe; Jenkins' only if told so, and the `sh` of
/// Debian does not know how: then it is bash.
fn script(stage: &Stage) -> String {
    let commands = stage.run.join("\n");
    let has_pipe = commands.replace("||", "").contains('|');
    let head = if has_pipe { PIPES } else { "" };
    format!("{head}{commands}")
}

/// Before the image is fetched.
fn when(page: &mut Page, stage: &Stage) {
    if stage.branches.is_empty() && stage.tags.is_empty() {
        return;
    }
    page.block("when", |page| {
        page.line("beforeAgent true");
        page.block("anyOf", |page| {
            if !stage.branches.is_empty() {
                // `branch` compares BRANCH_NAME, which tags and merge requests have too.
                page.block("allOf", |page| {
                    page.line("not { buildingTag() }");
                    page.line("not { changeRequest() }");
                    page.block("anyOf", |page| {
                        stage.branches.iter().for_each(|pattern| page.line(&condition("branch", pattern)));
                    });
                });
            }
            stage.tags.iter().for_each(|pattern| page.line(&condition("tag", pattern)));
        });
    });
}

/// Jenkins' default comparator ignores case, so an unprotected branch `Main` would pass for `main`.
fn condition(kind: &str, pattern: &str) -> String {
    let (pattern, comparator) = if pattern.contains('*') {
        (pattern::expression(pattern), "REGEXP")
    } else {
        (pattern.to_owned(), "EQUALS")
    };
    format!("{kind} pattern: {}, comparator: '{comparator}'", groovy::text(&pattern))
}

fn post(page: &mut Page, stage: &Stage) {
    if stage.junit.is_empty() && stage.artifacts.is_empty() {
        return;
    }
    page.block("post", |page| {
        if !stage.junit.is_empty() {
            page.block("always", |page| {
                page.line(&format!("junit {}", groovy::text(&stage.junit.join(","))));
            });
        }
        if !stage.artifacts.is_empty() {
            let paths = groovy::text(&stage.artifacts.join(","));
            page.block("success", |page| page.line(&format!("archiveArtifacts {paths}")));
        }
    });
}

fn environment(page: &mut Page, variables: &[(String, String)]) {
    if !variables.is_empty() {
        page.block("environment", |page| {
            for (name, value) in variables {
                page.line(&format!("{name} = {}", groovy::text(value)));
            }
        });
    }
}

fn binding(secret: &Secret) -> String {
    let (id, name) = (groovy::text(&secret.id), &secret.name);
    match secret.kind {
        Kind::Text => format!("string(credentialsId: {id}, variable: '{name}')"),
        Kind::File => format!("file(credentialsId: {id}, variable: '{name}')"),
        Kind::Login => format!(
            "usernamePassword(credentialsId: {id}, usernameVariable: '{name}_USER', passwordVariable: '{name}_PASSWORD')"
        ),
    }
}

fn timeout(time: Duration) -> String {
    match time.as_secs() {
        seconds if seconds % 60 == 0 => format!("timeout(time: {}, unit: 'MINUTES')", seconds / 60),
        seconds => format!("timeout(time: {seconds}, unit: 'SECONDS')"),
    }
}
