//! Renders a Jenkinsfile or a .gitlab-ci.yml.
//!
//! Write your pipeline once, in YAML. Jenkins and GitLab then run the same stages, commands and images, on
//! the same branches and tags. The same document always gives the same output.
//!
//! To render a pipeline, and to check in CI that the file is up to date:
//!
//! ```console
//! $ ci-render --target jenkins --out Jenkinsfile ci.yaml
//! $ ci-render --target jenkins --check Jenkinsfile ci.yaml 2>/dev/null && echo the same
//! the same
//! $ ci-render --target gitlab ci.yaml | grep '^stages:'
//! stages: [build, gates, image, deploy]
//! ```
//!
//! A release that corrects the rendering makes `--check` fail until you render the file again.
//!
//! # Document
//! Unknown keys, and stages that could never run, are errors.
//!
//! - `stages`: a list; stages run one after the other. An item `{name: NAME, parallel: [STAGE…]}` runs its
//!   stages at the same time. If one fails, the others finish, and no later stage starts.
//! - `workspace`: with `fresh`, each stage starts from a clean checkout and the `artifacts` of earlier stages.
//!   With `shared`, Jenkins runs all stages in one directory; GitLab cannot [default: shared].
//! - `agent`: label of the machines to run on: a Jenkins label, or a GitLab tag.
//! - `timeout` [default: 1h], `cache`: for the stages that do not set their own.
//! - `environment`: variables for all stages, `NAME: text`.
//! - `pull_credentials`: `REGISTRY: ID`, Jenkins' logins for the images of stages and services. GitLab reads its own
//!   from the project variable `DOCKER_AUTH_CONFIG`.
//!
//! Each stage has:
//!
//! - `name`: lower-case letters, digits and hyphens. The checkout is automatic.
//! - `run`: a command or a list of commands, for one shell that stops at the first failure.
//! - `image`: container image to run in [default: none, run on the machine]. Its entry point is ignored.
//! - `user`: the container's user, such as `root` [default: in Jenkins the agent's, in GitLab the image's].
//! - `container_options`: options of `docker run`, for Jenkins. GitLab has them in the runner's `config.toml`.
//! - `environment`: more variables.
//! - `secrets`: `NAME: ID` is a text, `NAME: {file: ID}` the path of a file, `NAME: {login: ID}` sets
//!   `NAME_USER` and `NAME_PASSWORD`.
//! - `services`: containers that run during the stage, `HOST: IMAGE` or `HOST: {image: IMAGE, environment:
//!   …}`. They get the stage's variables, but no secrets. The stage needs an `image`, and should wait until
//!   they answer.
//! - `artifacts`: files and directories to keep, and to pass to later stages.
//! - `junit`: test reports. They and the artifacts are also kept if the stage fails. A failed test or a
//!   missing file does not fail the stage: use junit-gate(1).
//! - `cache`: paths to keep for the next build of the branch, such as `.m2`. They may be missing.
//! - `timeout`: time limit for each try, such as `90m`. `tries`: how often to try the stage, 1 to 3.
//! - `branches`, `tags`: where the stage runs [default: everywhere]. `*` matches anything but a slash, `**`
//!   anything; case matters. `branches` never matches a tag or a merge request, whatever its name or target.
//! - `approval`: if `true`, the stage and all later ones wait until a person starts it.
//! - `deployment`: the environment that the stage deploys to, such as `production`. It needs `branches` or `tags`.
//! - `secret_scope`: in GitLab, the environment scope of the secrets of a stage that deploys nothing, such as `signing`.
//!   The default is the stage's name.
//!
//! ```yaml
//! workspace: fresh
//! stages:
//!   - name: checks
//!     parallel:
//!       - name: test
//!         image: maven:3.10-eclipse-temurin-25
//!         services: {db: {image: "postgres:17", environment: {POSTGRES_PASSWORD: test}}}
//!         run: mvn -B -Dmaven.repo.local=.m2 verify
//!         cache: .m2
//!         junit: target/surefire-reports/*.xml
//!       - {name: lint, run: make lint}
//!   - name: deploy
//!     run: ./deploy "$CI_COMMIT_SHA"
//!     secrets: {KUBECONFIG: {file: kube-live}}
//!     deployment: production
//!     approval: true
//!     branches: [main, release/*]
//! ```
//!
//! # Commands
//! The shell is bash if the image or machine has it, otherwise sh. A failure stops the stage, also in a pipe,
//! after `!` and to the left of `&&`. `COMMAND && exit` does not count as a failure. Neither does a false `[`, `[[`
//! or `test` before `&&`, unless it ends the stage; a warning recommends `if`.
//! Inside loops, functions and other compound commands, the rules of `set -e` apply.
//!
//! Both systems set `CI_COMMIT_SHA`, `CI_COMMIT_SHORT_SHA`, `CI_COMMIT_BRANCH` (not for a tag),
//! `CI_COMMIT_TAG` (only for a tag), `CI_COMMIT_REF_NAME` (either) and `CI_PIPELINE_URL`. Both clone the full
//! history; on GitLab, `GIT_DEPTH` in `environment` limits it. Jenkins fetches no tags for a branch: for `git
//! describe`, add the behaviour "Advanced clone behaviours" with "Fetch tags" to the job.
//!
//! # Deployments
//! Stages with the same `deployment` run one at a time, and an older build does not deploy after a newer one. GitLab
//! needs its default setting "Prevent outdated deployment jobs" for that. Jenkins orders the builds of one branch, and
//! needs the plugin Lockable Resources if the pipeline has an approval, or if several branches or tags deploy to one
//! environment; a warning says so. Starting an old build again is a rollback, which neither system prevents.
//!
//! # Secrets
//! The rendered files contain no secrets, and the log shows commands as written, never with their values. A stage fails with a message if one is missing. In Jenkins, ID is
//! the ID of a credential. In GitLab, a secret is the project variable NAME (Settings, CI/CD). If stages take
//! one NAME from different IDs, each variable is named after its ID instead: `KUBE_LIVE` for `kube-live`.
//!
//! GitLab gives every job all project variables without an environment scope. So set the scope of each secret to the
//! `deployment` or `secret_scope` of its stage, once for each such stage. Mark them as masked, and protect those that only
//! protected branches may use.
//!
//! Jenkins binds a credential only in the stages that name it. But the Jenkinsfile of any branch can name every
//! credential that its job sees, whatever `branches` says. Keep the secrets of a release in a folder whose job builds only
//! the protected branch.
//!
//! # Jenkins
//! Needs a multibranch job, Git on the agents, and the plugins Pipeline, Docker Pipeline, Credentials Binding,
//! JUnit and Timestamper. In an image, commands run as Jenkins' own user, whose home is `/tmp`. After a stage with
//! `user: root`, the workspace is given back to that user. A cache stays in the agent's workspace. With `workspace: shared`, a build keeps
//! its executor while it waits for approval; with `fresh`, a stage's timeout includes the wait for one.
//! A build starts by removing the untracked files of the last one, except caches.
//!
//! # Exit status
//! 0 rendered, or the file of `--check` is up to date; 1 the file differs (the difference is printed); 2
//! invalid document or argument.

// `document` parses and validates the YAML into a `Pipeline`, which `jenkins` or `gitlab` renders. `script`
// prepares the commands for both, and `pattern` the branch and tag patterns.
mod document;
mod gitlab;
mod gitlab_secrets;
mod groovy;
mod jenkins;
mod jenkins_order;
mod pattern;
mod pipeline;
mod script;

use std::path::{Path, PathBuf};
use std::process::ExitCode;

use clap::{Parser, ValueEnum};
use cli::{Answer, Context, Error, Input, Out};
use files::Attributes;

use crate::pipeline::{Pipeline, Stage};

#[derive(Parser)]
struct Args {
    /// Document to render; standard input if `-`
    #[arg(value_name = "FILE", default_value = "-")]
    document: Input,
    /// CI system to render for
    #[arg(long, value_name = "SYSTEM")]
    target: Target,
    /// Write to FILE instead of standard output
    #[arg(long, value_name = "FILE")]
    out: Option<PathBuf>,
    /// Compare with FILE; exit with status 1 if it differs
    #[arg(long, value_name = "FILE", conflicts_with = "out")]
    check: Option<PathBuf>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Target {
    /// A declarative Jenkinsfile.
    Jenkins,
    /// A .gitlab-ci.yml.
    Gitlab,
}

/// The size limit of the file that `--check` reads.
const MAX_FILE_BYTES: u64 = 4 << 20;

fn main() -> ExitCode {
    cli::main(&cli::tool!(), run)
}

fn run(args: &Args, out: &mut Out) -> cli::Result {
    let pipeline = args.document.parse_document(document::parse)?;
    let rendered_text = render(&pipeline, args.target)?;
    warn_about_pipeline(&pipeline, args.target);

    if let Some(path) = &args.check {
        return check_file(path, &rendered_text, out);
    }

    match &args.out {
        Some(path) => {
            let context = format!("writing {}", path.display());
            files::replace(path, rendered_text.as_bytes(), &Attributes::mode(0o644)).context(context)?;
        }
        None => out.write(rendered_text.as_bytes())?,
    }
    Ok(Answer::Yes)
}

fn render(pipeline: &Pipeline, target: Target) -> cli::Result<String> {
    match target {
        Target::Jenkins => Ok(jenkins::render(pipeline)),
        Target::Gitlab => gitlab::render(pipeline)
            .map_err(|reason| Error::invalid("rendering for GitLab", reason).hint("rename one of them")),
    }
}

fn warn_about_pipeline(pipeline: &Pipeline, target: Target) {
    let target_warnings = match target {
        Target::Jenkins => jenkins::warnings(pipeline),
        Target::Gitlab => gitlab::warnings(pipeline),
    };
    target_warnings.iter().for_each(cli::warn);

    for stage in pipeline.stages() {
        warn_about_stage(pipeline, stage);
    }
}

/// Prints the warnings that hold for both targets.
fn warn_about_stage(pipeline: &Pipeline, stage: &Stage) {
    let name = &stage.name;
    if traces_secrets(pipeline, stage) {
        cli::warn(format!("stage {name}: the shell's trace writes secrets to the log"));
    }
    for warning in &stage.script.warnings {
        cli::warn(format!("stage {name}: {warning}"));
    }

    if ignores_maven_test_failures(stage) {
        let reason =
            "with maven.test.failure.ignore, older Surefire and Failsafe let a crashed test run pass";
        cli::warn_with_hint(format!("stage {name}: {reason}"), "remove the option");
    }

    for path in stage.artifacts.iter().chain(&stage.junit) {
        if path.contains(['[', '{']) {
            cli::warn(format!("stage {name}: {path}: only GitLab reads brackets as a pattern"));
        }
    }
}

/// GitLab's debug trace prints all variables, whereas `set -x` prints only those that the stage uses.
fn traces_secrets(pipeline: &Pipeline, stage: &Stage) -> bool {
    let variables = pipeline.variables_of(stage);
    let is_debugged = variables.iter().any(|(name, value)| name == "CI_DEBUG_TRACE" && value == "true");
    is_debugged || (stage.script.has_trace && !stage.secrets.is_empty())
}

fn ignores_maven_test_failures(stage: &Stage) -> bool {
    let mut words = stage.script.commands.iter().flat_map(|command| command.split_whitespace());
    words.any(|word| word.trim_end_matches("=true") == "-Dmaven.test.failure.ignore")
}

/// Compares the file of `--check` with the rendered text, and prints the difference.
fn check_file(path: &Path, rendered_text: &str, out: &mut Out) -> cli::Result {
    // Ignore line endings and a byte order mark, which an editor may have changed.
    let existing_text = Input::File(path.to_owned()).read_text(MAX_FILE_BYTES)?.replace("\r\n", "\n");
    if existing_text == rendered_text {
        return Ok(Answer::Yes);
    }

    let name = path.display().to_string();
    out.emit(&file_transaction::text_change(&name, &existing_text, rendered_text))?;
    cli::warn_with_hint(
        format!("{name} differs: the document or the release of ci-render has changed"),
        format!("render it again with --out {name}, and commit it"),
    );
    Ok(Answer::No)
}
