//! Detects a pipeline that a commit of chart-push has started, and that would push again.
//!
//! CI systems name the commit that a pipeline runs on. That is the tip of the branch in scheduled and
//! manual pipelines too, so it does not show that the commit started the pipeline.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

/// The commit trailer that holds a hash of the names of the changed files.
const FILES_TRAILER: &str = "Chart-Push";
/// The commit trailer that holds a hash of the command, and the number of suspected repeats.
const RUN_TRAILER: &str = "Chart-Push-Run";
/// If a pipeline's trigger is unknown, a commit older than this does not count as its cause.
const MAX_TRIGGER_AGE: Duration = Duration::from_hours(3);
/// Limit on consecutive commits that were each made by a pipeline running on the previous one. A longer
/// series counts as a loop.
pub(crate) const MAX_REPEATS: u32 = 10;

/// The event that started a CI pipeline.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Trigger {
    Push,
    /// A schedule, a person, an API call, a tag.
    Other,
    /// Jenkins and GitLab's child pipelines do not report their trigger.
    Unknown,
}

/// The CI pipeline that runs this command.
#[derive(Debug)]
pub(crate) struct Pipeline {
    pub(crate) commit: String,
    trigger: Trigger,
}

/// Identifies an edit in the trailers of its commit.
#[derive(Debug)]
pub(crate) struct Fingerprint {
    files_hash: String,
    command_hash: String,
}

#[derive(Debug, PartialEq, Eq)]
pub(crate) enum LoopVerdict {
    /// Push; this is the nth commit in a series that may be a loop.
    Push { repeats: u32 },
    /// The pipeline would repeat the change that started it.
    Repeat,
    /// The series is longer than [`MAX_REPEATS`].
    Runaway,
}

impl Fingerprint {
    pub(crate) fn new(files: &[String], command: &[std::ffi::OsString]) -> Self {
        let hash = |bytes: &[u8]| files::sha256_hex(bytes)[..12].to_owned();
        let args: Vec<_> = command.iter().map(|arg| arg.as_encoded_bytes()).collect();
        Self { files_hash: hash(files.join("\n").as_bytes()), command_hash: hash(&args.join(&0)) }
    }

    pub(crate) fn trailers(&self, repeats: u32) -> [String; 2] {
        [
            format!("{FILES_TRAILER}: {}", self.files_hash),
            format!("{RUN_TRAILER}: {} {repeats}", self.command_hash),
        ]
    }
}

/// The option of `git log` whose output [`Pipeline::verdict`] reads.
pub(crate) fn log_format() -> String {
    let trailer_placeholder = |key| format!("%(trailers:key={key},valueonly,separator=%x20)");
    format!("--format=%ct {} {}", trailer_placeholder(FILES_TRAILER), trailer_placeholder(RUN_TRAILER))
}

impl Pipeline {
    /// Reads the variables of GitLab or Jenkins. `branches` are those that get the commits of chart-push.
    pub(crate) fn detect(variable: impl Fn(&str) -> Option<String>, branches: [&str; 2]) -> Option<Self> {
        let variable = |name: &str| variable(name).filter(|value| !value.is_empty());
        // A Jenkinsfile of ci-render also sets GitLab's variables for the commit.
        let is_jenkins = variable("GIT_COMMIT").is_some() && variable("CI_PIPELINE_SOURCE").is_none();
        if let Some(commit) = variable("CI_COMMIT_SHA")
            && !is_jenkins
        {
            let is_other_ref = variable("CI_COMMIT_TAG").is_some()
                || variable("CI_COMMIT_BRANCH").is_some_and(|branch| !branches.contains(&branch.as_str()));
            let trigger = match variable("CI_PIPELINE_SOURCE").as_deref() {
                _ if is_other_ref => Trigger::Other,
                Some("push" | "merge_request_event" | "external_pull_request_event") => Trigger::Push,
                None | Some("parent_pipeline") => Trigger::Unknown,
                Some(_) => Trigger::Other,
            };
            // A merged results pipeline runs on a temporary merge commit.
            let commit = variable("CI_MERGE_REQUEST_SOURCE_BRANCH_SHA").unwrap_or(commit);
            return Some(Self { commit, trigger });
        }

        let commit = variable("GIT_COMMIT")?;
        let is_rebuild = variable("GIT_PREVIOUS_COMMIT").is_some_and(|previous| previous == commit);

        // The EnvInject plugin sets this variable.
        let trigger = match variable("BUILD_CAUSE").as_deref() {
            _ if is_rebuild || variable("TAG_NAME").is_some() => Trigger::Other,
            Some("SCMTRIGGER") => Trigger::Push,
            Some("TIMERTRIGGER" | "MANUALTRIGGER") => Trigger::Other,
            _ => Trigger::Unknown,
        };
        Some(Self { commit, trigger })
    }

    /// Decides on an edit; `log` describes the pipeline's commit, in [`log_format`].
    pub(crate) fn verdict(
        &self,
        log: &str,
        edit: &Fingerprint,
        skip_ci: bool,
        now: SystemTime,
    ) -> LoopVerdict {
        // The fields are the commit's time, the hash of the files, the hash of the command, and the repeats.
        let mut log_fields = log.split_whitespace();
        let commit_unix_secs = log_fields.next().and_then(|seconds| seconds.parse().ok()).unwrap_or_default();
        let age = now
            .duration_since(UNIX_EPOCH)
            .unwrap_or_default()
            .saturating_sub(Duration::from_secs(commit_unix_secs));
        let has_same_files = log_fields.next() == Some(&edit.files_hash);

        // Early releases did not record the command.
        let has_same_command = log_fields.next().is_none_or(|command| command == edit.command_hash);
        let repeats: u32 = log_fields.next().and_then(|repeats| repeats.parse().ok()).unwrap_or_default();
        match self.trigger {
            Trigger::Push if has_same_files => LoopVerdict::Repeat,
            Trigger::Unknown if has_same_files && age <= MAX_TRIGGER_AGE => {
                if has_same_command && !skip_ci {
                    LoopVerdict::Repeat
                } else if repeats >= MAX_REPEATS {
                    LoopVerdict::Runaway
                } else {
                    LoopVerdict::Push { repeats: repeats + 1 }
                }
            }
            _ => LoopVerdict::Push { repeats: 0 },
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn verdict(variables: &str, log: &str, skip_ci: bool) -> LoopVerdict {
        let variable = |name: &str| {
            let mut pairs = variables.split(' ').filter_map(|pair| pair.split_once('='));
            pairs.find(|(key, _)| *key == name).map(|(_, value)| value.to_owned())
        };
        let edit = Fingerprint { files_hash: "files".into(), command_hash: "command".into() };
        let pipeline = Pipeline::detect(variable, ["main", "chart-push-main"]).unwrap();
        pipeline.verdict(log, &edit, skip_ci, UNIX_EPOCH + Duration::from_secs(100_000))
    }

    const FIRST_PUSH: LoopVerdict = LoopVerdict::Push { repeats: 0 };
    const RECENT_COMMIT_LOG: &str = "99900 files command 0";

    #[test]
    fn only_a_push_of_the_commit_is_a_loop_on_gitlab() {
        let gitlab_verdict =
            |variables: &str| verdict(&format!("CI_COMMIT_SHA=a1 {variables}"), RECENT_COMMIT_LOG, false);
        assert_eq!(
            gitlab_verdict("CI_PIPELINE_SOURCE=push CI_COMMIT_BRANCH=main CI_COMMIT_TAG="),
            LoopVerdict::Repeat
        );
        assert_eq!(gitlab_verdict("CI_PIPELINE_SOURCE=merge_request_event"), LoopVerdict::Repeat);
        for source in ["schedule", "web", "api", "trigger", "pipeline", "chat"] {
            assert_eq!(gitlab_verdict(&format!("CI_PIPELINE_SOURCE={source}")), FIRST_PUSH, "{source}");
        }

        assert_eq!(gitlab_verdict("CI_PIPELINE_SOURCE=push CI_COMMIT_TAG=v2"), FIRST_PUSH);
        assert_eq!(gitlab_verdict("CI_PIPELINE_SOURCE=push CI_COMMIT_BRANCH=release"), FIRST_PUSH);
    }

    #[test]
    fn a_commit_of_a_person_or_of_other_files_is_no_loop() {
        for log in ["99900", "99900 other command 0"] {
            assert_eq!(verdict("CI_COMMIT_SHA=a1 CI_PIPELINE_SOURCE=push", log, false), FIRST_PUSH);
        }
    }

    #[test]
    fn jenkins_repeats_only_a_recent_commit_that_it_has_not_built() {
        assert_eq!(
            verdict("GIT_COMMIT=a1 GIT_PREVIOUS_COMMIT=a0", RECENT_COMMIT_LOG, false),
            LoopVerdict::Repeat
        );
        assert_eq!(verdict("GIT_COMMIT=a1", "99900 files", false), LoopVerdict::Repeat);
        assert_eq!(verdict("GIT_COMMIT=a1 GIT_PREVIOUS_COMMIT=a1", RECENT_COMMIT_LOG, false), FIRST_PUSH);
        let rendered_variables = "GIT_COMMIT=a1 GIT_PREVIOUS_COMMIT=a1 CI_COMMIT_SHA=a1";
        assert_eq!(verdict(rendered_variables, RECENT_COMMIT_LOG, false), FIRST_PUSH);
        assert_eq!(verdict("GIT_COMMIT=a1 BUILD_CAUSE=TIMERTRIGGER", RECENT_COMMIT_LOG, false), FIRST_PUSH);
        assert_eq!(verdict("GIT_COMMIT=a1", "13600 files command 0", false), FIRST_PUSH);
    }

    #[test]
    fn other_edits_are_pushed_until_the_series_is_too_long() {
        assert_eq!(verdict("GIT_COMMIT=a1", "99900 files other 3", false), LoopVerdict::Push { repeats: 4 });
        assert_eq!(verdict("GIT_COMMIT=a1", RECENT_COMMIT_LOG, true), LoopVerdict::Push { repeats: 1 });
        assert_eq!(verdict("GIT_COMMIT=a1", "99900 files other 10", true), LoopVerdict::Runaway);
    }
}
