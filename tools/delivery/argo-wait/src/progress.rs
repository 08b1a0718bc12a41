//! Evaluates an application's status against the conditions to wait for.

use std::collections::BTreeSet;

use crate::application::{Application, OperationState, kebab_case};

/// The revisions, sync state and health that the application must reach.
#[derive(Clone, Debug, Default, clap::Args)]
#[expect(clippy::struct_excessive_bools, reason = "each is an option")]
pub(crate) struct Conditions {
    /// Wait for this commit, chart version, or OCI tag or digest; may be repeated for several sources
    #[arg(long = "revision", value_name = "COMMIT")]
    pub(crate) revisions: Vec<String>,
    /// Wait until the cluster matches the repository
    #[arg(long)]
    pub(crate) sync: bool,
    /// Wait until the application is healthy
    #[arg(long)]
    pub(crate) health: bool,
    /// Wait until the sync has finished
    #[arg(long)]
    pub(crate) operation: bool,
    /// Accept a rollout that is paused until someone promotes it
    #[arg(long)]
    pub(crate) suspended: bool,
    /// Pairs of a requested commit and a commit that is equivalent to it.
    #[arg(skip)]
    pub(crate) equivalent_commits: BTreeSet<(String, String)>,
}

/// The result of comparing an application's status with the conditions to wait for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Progress {
    Reached,
    /// The hydration or the sync of the requested revision has failed.
    Failed(String),
    /// The requested revision is deployed, but degraded.
    Degraded(String),
    /// The conditions do not hold yet, for this reason.
    Pending(String),
}

/// The length of Git's shortest default abbreviation of a commit hash.
const MIN_HASH_LENGTH: usize = 7;

impl Conditions {
    /// Enables all conditions if the user named none.
    pub(crate) fn all_if_none_set(self) -> Self {
        if self.sync || self.health || self.operation {
            return self;
        }
        Self { sync: true, health: true, operation: true, ..self }
    }

    /// Returns the first revision that a Git source can never report: a branch, a tag or too short a hash.
    pub(crate) fn first_non_commit(&self) -> Option<&str> {
        self.revisions.iter().find(|revision| !is_commit(revision)).map(String::as_str)
    }

    fn is_healthy(&self, status: &str) -> bool {
        status == "Healthy" || self.suspended && status == "Suspended"
    }

    /// Whether `actual` is the requested revision or an equivalent commit.
    fn accepts(&self, requested: &str, actual: &str) -> bool {
        is_same_revision(actual, requested)
            || self.equivalent_commits.contains(&(requested.to_owned(), actual.to_owned()))
    }

    /// Whether every requested revision is among those that Argo CD has `reported` for the application.
    fn matches_revisions(&self, app: &Application, reported: &[String]) -> bool {
        let aliases = app.revision_aliases().into_iter().filter(|(_, actual)| reported.contains(actual));
        let candidates: Vec<_> = aliases.map(|(pushed, _)| pushed).chain(reported.iter().cloned()).collect();
        self.revisions.iter().all(|requested| candidates.iter().any(|actual| self.accepts(requested, actual)))
    }

    /// Whether Argo CD has compared the cluster with the release to wait for.
    pub(crate) fn has_arrived(&self, app: &Application) -> bool {
        let revisions = app.status.sync.revisions();
        if self.revisions.is_empty() {
            return !revisions.is_empty() && outdated_status(app).is_none();
        }
        self.matches_revisions(app, &revisions)
    }

    /// Returns the last sync, unless it was a dry run or for another release. Without requested revisions,
    /// the release is the one that Argo CD last read.
    pub(crate) fn release_operation<'a>(&self, app: &'a Application) -> Option<&'a OperationState> {
        let operation = app.status.operation_state.as_ref().filter(|operation| !operation.is_dry_run())?;
        let synced = operation.revisions();
        let compared = app.status.sync.revisions();
        let is_for_release = if self.revisions.is_empty() {
            // A sync that was requested for a branch has no commit until it has a result.
            let is_resolved = |revision: &String| is_commit(revision) || revision.contains(['.', ':']);
            compared.is_empty() || synced == compared || !synced.iter().any(is_resolved)
        } else {
            self.matches_revisions(app, &synced)
        };
        if is_for_release { Some(operation) } else { None }
    }

    /// Returns the reason why the source hydrator could not render the release.
    fn hydration_failure(&self, app: &Application) -> Option<String> {
        app.spec.source_hydrator.as_ref()?;
        let hydration = app.status.source_hydrator.current_operation.as_ref()?;
        let is_for_release =
            self.revisions.iter().all(|requested| self.accepts(requested, &hydration.dry_commit));
        if hydration.phase != "Failed" || !is_for_release || app.is_refreshing() {
            return None;
        }
        Some(format!("hydration failed: {}", hydration.message))
    }
}

/// Returns the reason why the status does not describe the newest content of the sources yet.
fn outdated_status(app: &Application) -> Option<&'static str> {
    if app.is_refreshing() {
        return Some("Argo CD has not read the repository yet");
    }
    if app.has_uncompared_sources() {
        return Some("Argo CD has not read the changed source yet");
    }

    let hydrator = app.spec.source_hydrator.as_ref()?;
    let hydration = app.status.source_hydrator.current_operation.as_ref();
    let is_hydrated = hydration.is_some_and(|hydration| hydration.phase == "Hydrated");
    let is_compared =
        hydration.is_some_and(|hydration| app.status.sync.revisions().contains(&hydration.hydrated_commit));
    // With a staging branch, Argo CD reads the hydrated commit only once someone has promoted it.
    let awaits_comparison = !is_compared && hydrator.hydrate_to.is_none();
    if !is_hydrated || awaits_comparison { Some("the hydrated commit has not arrived yet") } else { None }
}

pub(crate) fn is_commit(text: &str) -> bool {
    text.len() >= MIN_HASH_LENGTH && text.bytes().all(|byte| byte.is_ascii_hexdigit())
}

/// Whether two revisions are the same; the requested one may be an abbreviated commit hash.
pub(crate) fn is_same_revision(actual: &str, requested: &str) -> bool {
    actual == requested
        || is_commit(requested) && is_commit(actual) && actual.starts_with(&requested.to_lowercase())
}

pub(crate) fn evaluate(app: &Application, conditions: &Conditions) -> Progress {
    let status = &app.status;
    let revisions = status.sync.revisions();
    let is_synced = status.sync.status == "Synced";
    if let Some(reason) = conditions.hydration_failure(app) {
        return Progress::Failed(reason);
    }
    if let Some(reason) = outdated_status(app)
        && conditions.revisions.is_empty()
    {
        return Progress::Pending(reason.to_owned());
    }

    // A failed sync is final if the user waits for the operation itself, or for a state that no running sync will
    // bring about. In both cases, another sync that is already requested may still succeed.
    let needs_sync = conditions.sync || !conditions.revisions.is_empty();
    let last_operation = conditions.release_operation(app);
    if let Some(last_operation) = last_operation
        && (conditions.operation || needs_sync && !is_synced && !app.is_syncing())
        && app.operation.is_none()
        && last_operation.has_failed()
    {
        return Progress::Failed(format!("its sync failed: {}", last_operation.message));
    }

    let has_arrived = conditions.matches_revisions(app, &revisions);
    // While hooks and earlier waves run, the health is still that of the previous release.
    let is_running_early_hook = last_operation.is_some_and(OperationState::is_running_early_hook);
    let has_sync_ended = last_operation.is_some() && !app.is_syncing();
    let is_deployed = (has_arrived && is_synced && !is_running_early_hook) || has_sync_ended;
    if conditions.health && status.health.status == "Degraded" && is_deployed {
        return Progress::Degraded(status.health.message.clone());
    }

    let revision_text = describe_revisions(app);
    let describe = |text: &str| kebab_case(text).unwrap_or_else(|| "not known yet".to_owned());
    if !has_arrived {
        Progress::Pending(format!("it is {} with {revision_text}", describe(&status.sync.status)))
    } else if conditions.operation && app.is_syncing() {
        let last_operation =
            status.operation_state.as_ref().filter(|last_operation| !last_operation.message.is_empty());
        let detail = last_operation.map_or_default(|last_operation| format!(": {}", last_operation.message));
        Progress::Pending(format!("its sync is not finished{detail}"))
    } else if needs_sync && !is_synced {
        Progress::Pending(format!("it is {} with {revision_text}", describe(&status.sync.status)))
    } else if conditions.health && !conditions.is_healthy(&status.health.status) {
        Progress::Pending(format!("its health is {}", describe(&status.health.status)))
    } else {
        Progress::Reached
    }
}

/// Lists the revisions that Argo CD last read, and what they were generated from.
fn describe_revisions(app: &Application) -> String {
    let revisions = app.status.sync.revisions();
    let listed = if revisions.is_empty() { "nothing yet".to_owned() } else { revisions.join(", ") };
    app.revision_aliases()
        .iter()
        .fold(listed, |text, (pushed, actual)| format!("{text}; {pushed} is {actual}"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::{Value, json};

    const OLD_COMMIT: &str = "4f2c1d0a9b8c7d6e5f4a3b2c1d0e9f8a7b6c5d4e";
    const NEW_COMMIT: &str = "9e8d7c6b5a4f3e2d1c0b9a8f7e6d5c4b3a2f1e0d";

    fn conditions(revision: &str) -> Conditions {
        let revisions = if revision.is_empty() { Vec::new() } else { vec![revision.to_owned()] };
        Conditions { revisions, ..Conditions::default() }.all_if_none_set()
    }

    /// Builds an application that runs `revision`, with `change` merged into it.
    fn app(revision: &str, change: &Value) -> Application {
        let mut app = json!({
            "metadata": {"name": "shop"},
            "spec": {"source": {"repoURL": "https://git.lan/charts"}},
            "status": {
                "sync": {"status": "Synced", "revision": revision},
                "health": {"status": "Healthy"},
                "reconciledAt": "2026-01-31T12:00:10Z",
                "operationState": {"phase": "Succeeded", "finishedAt": "2026-01-31T12:00:10Z", "syncResult": {"revision": revision}},
            },
        });
        merge(&mut app, change);
        serde_json::from_value(app).unwrap()
    }

    fn merge(into: &mut Value, change: &Value) {
        match change {
            Value::Object(change) => change.iter().for_each(|(key, value)| merge(&mut into[key], value)),
            value => *into = value.clone(),
        }
    }

    fn progress(revision: &str, change: &Value) -> Progress {
        evaluate(&app(revision, change), &conditions(NEW_COMMIT))
    }

    #[test]
    fn a_synced_application_at_the_revision_meets_the_conditions() {
        assert_eq!(progress(NEW_COMMIT, &json!({})), Progress::Reached);
        assert_eq!(
            evaluate(&app(NEW_COMMIT, &json!({})), &conditions(&NEW_COMMIT[..7].to_uppercase())),
            Progress::Reached
        );
        assert_eq!(evaluate(&app(OLD_COMMIT, &json!({})), &conditions("")), Progress::Reached);
    }

    /// argo-cd#542: the finished sync may be that of the previous revision.
    #[test]
    fn ignores_the_sync_of_an_older_revision() {
        assert!(matches!(progress(OLD_COMMIT, &json!({})), Progress::Pending(_)));
        let out_of_sync = json!({"status": {"sync": {"status": "OutOfSync", "revision": NEW_COMMIT}}});
        assert!(
            matches!(progress(OLD_COMMIT, &out_of_sync), Progress::Pending(reason) if reason.contains("out-of-sync"))
        );
        let failed_status = json!({"status": {"operationState": {"phase": "Failed"}}});
        assert!(matches!(progress(OLD_COMMIT, &failed_status), Progress::Pending(_)));
    }

    #[test]
    fn a_commit_that_changes_no_object_needs_no_sync_of_its_own() {
        let readme_only_commit = json!({"status": {"sync": {"revision": NEW_COMMIT}}});
        assert_eq!(progress(OLD_COMMIT, &readme_only_commit), Progress::Reached);
    }

    #[test]
    fn waits_for_a_requested_running_or_just_finished_sync() {
        for change in [
            json!({"operation": {"sync": {}}}),
            json!({"status": {"operationState": {"phase": "Running", "finishedAt": null}}}),
            json!({"status": {"operationState": {"finishedAt": "2026-01-31T12:00:11Z"}}}),
        ] {
            assert!(
                matches!(progress(NEW_COMMIT, &change), Progress::Pending(reason) if reason.contains("sync")),
                "{change}"
            );
        }
    }

    #[test]
    fn waits_for_the_refresh_if_no_revision_is_given() {
        let refreshing_app =
            app(OLD_COMMIT, &json!({"metadata": {"annotations": {"argocd.argoproj.io/refresh": "normal"}}}));
        assert!(matches!(evaluate(&refreshing_app, &conditions("")), Progress::Pending(_)));
        assert_eq!(evaluate(&refreshing_app, &conditions(OLD_COMMIT)), Progress::Reached);
    }

    #[test]
    fn reports_a_failed_sync_unless_another_is_requested() {
        let mut change =
            json!({"status": {"operationState": {"phase": "Failed", "message": "no such hook"}}});
        assert_eq!(
            progress(NEW_COMMIT, &change),
            Progress::Failed("its sync failed: no such hook".to_owned())
        );
        change["operation"] = json!({"sync": {}});
        assert!(matches!(progress(NEW_COMMIT, &change), Progress::Pending(_)));

        // The operation failed before it had a sync result.
        let early_failure = json!({"status": {"operationState": {"phase": "Error", "syncResult": null, "operation": {"sync": {"revision": NEW_COMMIT}}}}});
        assert!(matches!(progress(OLD_COMMIT, &early_failure), Progress::Failed(_)));
    }

    #[test]
    fn ignores_degraded_health_of_the_previous_revision() {
        let degraded_status = json!({"status": {"health": {"status": "Degraded"}}});
        assert!(matches!(progress(OLD_COMMIT, &degraded_status), Progress::Pending(_)));
        assert!(matches!(progress(NEW_COMMIT, &degraded_status), Progress::Degraded(_)));
    }

    /// argo-cd#6013
    #[test]
    fn ignores_health_unless_it_is_a_condition() {
        let degraded_app = app(NEW_COMMIT, &json!({"status": {"health": {"status": "Degraded"}}}));
        assert_eq!(
            evaluate(&degraded_app, &Conditions { health: false, ..conditions(NEW_COMMIT) }),
            Progress::Reached
        );
    }

    /// argo-cd#5501
    #[test]
    fn accepts_a_paused_rollout_only_with_suspended() {
        let paused_app = app(NEW_COMMIT, &json!({"status": {"health": {"status": "Suspended"}}}));
        assert!(
            matches!(evaluate(&paused_app, &conditions(NEW_COMMIT)), Progress::Pending(reason) if reason.contains("suspended"))
        );
        assert_eq!(
            evaluate(&paused_app, &Conditions { suspended: true, ..conditions(NEW_COMMIT) }),
            Progress::Reached
        );
    }

    /// argo-cd#1886
    #[test]
    fn reports_the_message_of_a_running_sync() {
        let running_sync = json!({"status": {"operationState": {"phase": "Running", "finishedAt": null, "message": "waiting for healthy state of Job/migrate"}}});
        assert!(
            matches!(progress(NEW_COMMIT, &running_sync), Progress::Pending(reason) if reason.ends_with("Job/migrate"))
        );
    }

    #[test]
    fn accepts_an_equivalent_commit() {
        let equivalent_commits = [(NEW_COMMIT.to_owned(), OLD_COMMIT.to_owned())].into();
        assert_eq!(
            evaluate(
                &app(OLD_COMMIT, &json!({})),
                &Conditions { equivalent_commits, ..conditions(NEW_COMMIT) }
            ),
            Progress::Reached
        );
    }

    #[test]
    fn each_revision_must_match_one_of_several_sources() {
        let multi_source_status = |first: &str| json!({"status": {"sync": {"revision": "", "revisions": [first, "1.4.2"]}, "operationState": {"syncResult": {"revisions": [first, "1.4.2"]}}}});
        assert_eq!(progress("", &multi_source_status(NEW_COMMIT)), Progress::Reached);
        assert!(matches!(progress("", &multi_source_status(OLD_COMMIT)), Progress::Pending(_)));
        let two_revisions =
            Conditions { revisions: vec![NEW_COMMIT.into(), "1.4.2".into()], ..conditions("") };
        assert_eq!(evaluate(&app("", &multi_source_status(NEW_COMMIT)), &two_revisions), Progress::Reached);
    }

    #[test]
    fn branches_tags_and_short_hashes_are_not_commits() {
        for (name, expected) in [
            ("main", false),
            ("v1.2.3", false),
            ("4f2c1d", false),
            (&OLD_COMMIT[..7], true),
            (OLD_COMMIT, true),
        ] {
            assert_eq!(conditions(name).first_non_commit().is_none(), expected, "{name}");
        }
        assert!(!is_same_revision("1.4.2", "1.4"), "a version does not match by prefix");
    }

    #[test]
    fn the_previous_release_may_be_degraded_while_hooks_run() {
        let running_hook = |sync: &str, hook_type: &str| {
            let hook = json!({"hookType": hook_type, "hookPhase": "Running"});
            let operation =
                json!({"phase": "Running", "finishedAt": null, "syncResult": {"resources": [hook]}});
            progress(
                NEW_COMMIT,
                &json!({"status": {"sync": {"status": sync}, "health": {"status": "Degraded"}, "operationState": operation}}),
            )
        };
        assert!(matches!(running_hook("OutOfSync", "PreSync"), Progress::Pending(_)));
        assert!(matches!(running_hook("OutOfSync", ""), Progress::Pending(_)));
        assert!(matches!(running_hook("Synced", "PreSync"), Progress::Pending(_)));
        assert!(matches!(running_hook("Synced", "PostSync"), Progress::Degraded(_)));
    }

    #[test]
    fn without_a_revision_the_release_is_the_one_last_read() {
        let broken =
            json!({"status": {"health": {"status": "Degraded"}, "operationState": {"phase": "Failed"}}});
        let with = |change: Value| {
            let mut combined = broken.clone();
            merge(&mut combined, &change);
            evaluate(&app(OLD_COMMIT, &combined), &conditions(""))
        };
        assert!(matches!(with(json!({})), Progress::Failed(_)));

        for change in [
            json!({"status": {"sync": {"status": "OutOfSync", "revision": NEW_COMMIT}}}),
            json!({"metadata": {"annotations": {"argocd.argoproj.io/refresh": "normal"}}}),
            json!({"status": {"sync": {"comparedTo": {"source": {"repoURL": "https://git.lan/charts", "targetRevision": "v1"}}}}}),
        ] {
            assert!(matches!(with(change.clone()), Progress::Pending(_)), "{change}");
        }
    }

    #[test]
    fn empty_settings_are_not_a_changed_source() {
        let with_helm = |helm: Value| {
            let compared_to = json!({"source": {"repoURL": "https://git.lan/charts"}});
            evaluate(
                &app(
                    OLD_COMMIT,
                    &json!({"spec": {"source": {"helm": helm}}, "status": {"sync": {"comparedTo": compared_to}}}),
                ),
                &conditions(""),
            )
        };

        assert_eq!(with_helm(json!({"valueFiles": [], "skipCrds": false})), Progress::Reached);
        assert!(matches!(
            with_helm(json!({"parameters": [{"name": "tag", "value": "2"}]})),
            Progress::Pending(_)
        ));
    }

    #[test]
    fn a_dry_run_neither_delays_nor_fails_the_release() {
        let operation = json!({"phase": "Failed", "finishedAt": "2026-01-31T12:00:11Z", "operation": {"sync": {"dryRun": true}}});
        assert_eq!(
            progress(NEW_COMMIT, &json!({"status": {"operationState": operation}})),
            Progress::Reached
        );
    }

    #[test]
    fn an_oci_tag_counts_once_argo_cd_has_compared_with_it() {
        let source = |tag: &str| json!({"source": {"repoURL": "oci://r.lan/shop", "targetRevision": tag}});
        let oci_app = |compared_tag: &str| {
            app(
                "sha256:5b1d",
                &json!({"spec": source("1.5.0"), "status": {"sync": {"comparedTo": source(compared_tag)}}}),
            )
        };
        assert!(matches!(evaluate(&oci_app("1.4.0"), &conditions("1.5.0")), Progress::Pending(_)));

        assert_eq!(evaluate(&oci_app("1.5.0"), &conditions("1.5.0")), Progress::Reached);
        assert_eq!(evaluate(&oci_app("1.5.0"), &conditions("sha256:5b1d")), Progress::Reached);
        assert!(
            !oci_app("1.5.0").reports_no_versions()
                && app("", &json!({"spec": source("1.x")})).reports_no_versions()
        );
    }

    #[test]
    fn a_dry_commit_counts_once_its_hydrated_commit_is_synced() {
        let hydrated = |synced: &str, phase: &str, revision: &str| {
            let run = json!({"phase": phase, "message": "no chart", "drySHA": NEW_COMMIT, "hydratedSHA": "abcdef12"});
            let status = json!({"currentOperation": run, "lastSuccessfulOperation": if phase == "Hydrated" { run.clone() } else { Value::Null }});
            let change = json!({"spec": {"sourceHydrator": {"drySource": {"path": "shop"}}}, "status": {"sourceHydrator": status}});
            evaluate(&app(synced, &change), &conditions(revision))
        };
        for revision in [NEW_COMMIT, ""] {
            assert_eq!(hydrated("abcdef12", "Hydrated", revision), Progress::Reached);
            assert!(matches!(hydrated("12345678", "Hydrated", revision), Progress::Pending(_)));
            assert!(matches!(hydrated("12345678", "Hydrating", revision), Progress::Pending(_)));
            assert_eq!(
                hydrated("12345678", "Failed", revision),
                Progress::Failed("hydration failed: no chart".to_owned())
            );
        }

        assert!(matches!(hydrated("12345678", "Failed", OLD_COMMIT), Progress::Pending(_)));
    }
}
