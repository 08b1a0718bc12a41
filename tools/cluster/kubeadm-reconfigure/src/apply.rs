//! Changes a node's components one at a time, each as a transaction that a journal can roll back.

use std::time::{Duration, Instant};

use cli::{Context, StepReporter};
use kubeadm::{Settings, Source};
use records::Status;
use serde_json::{Map, Value, json};

use crate::journal::{Files, Journal};
use crate::load;
use crate::plan::{self, ComponentChange, NodePlan};
use crate::render::Renderer;
use crate::request::{Request, Scope};
use crate::restart::{self, Component, Outcome};

const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);

/// Restores the files of an interrupted change, and restarts their component.
pub(crate) fn roll_back_unfinished(
    node: &Request,
    timeout: Duration,
    steps: &mut StepReporter,
) -> cli::Result<()> {
    let Some(journal) = Journal::load(&node.root, Scope::Node)? else { return Ok(()) };
    if let Some(component) = journal.component {
        // The component may have been broken before, with the new settings as the cure.
        if let Outcome::NotReady(reason) = restart::with_files(node, component, &journal.files, timeout)? {
            cli::warn(format!("{} is not ready with its previous settings: {reason}", component.name()));
        }
    }
    Journal::remove(&node.root, Scope::Node)?;
    steps.done("roll-back")
}

/// Applies the plan. Returns false if it stopped at a failure that it has reported.
pub(crate) fn apply_plan(
    node: &Request,
    plan: &NodePlan,
    timeout: Duration,
    steps: &mut StepReporter,
) -> cli::Result<bool> {
    if plan.has_new_images && node.is_live && !pull_images(node, plan, steps)? {
        return Ok(false);
    }
    for (&component, change) in &plan.components {
        if !apply_component(node, plan, (component, change), timeout, steps)? {
            return Ok(false);
        }
    }

    if node.is_live
        && [Component::Etcd, Component::ApiServer].iter().any(|it| plan.components.contains_key(it))
    {
        restart::end_back_off(node, timeout)?;
    }
    if plan.has_new_endpoint {
        node.restart_agents();
    }

    let options = if plan.has_new_patches { Some(Source::Options) } else { None };
    let (path, baseline) = plan::updated_baseline(node, &node.root, &plan.desired, options.as_slice())?;
    if node.root.read_text(&path).context("reading the recorded settings")?.as_ref() != Some(&baseline) {
        node.root.write_text(&path, &baseline).context("recording the settings")?;
    }
    Ok(true)
}

fn pull_images(node: &Request, plan: &NodePlan, steps: &mut StepReporter) -> cli::Result<bool> {
    let failures = Renderer::new(node, &node.root, &plan.desired)?.pull_images()?;
    let mut checker = node.checker();
    for failure in &failures {
        checker
            .add_finding("images", Status::Fail, failure)
            .fix("push the image to the repository, or import it on every node");
    }
    steps.out.emit_findings(checker.findings)?;
    steps.report("pull-images", failures.is_empty(), failures.first().map(|_| "image-missing"))?;
    Ok(failures.is_empty())
}

/// Restarts a component with its new files, after saving the previous ones in the journal. If it does not become ready,
/// restarts it with the previous files. Returns false after a failure that it has reported.
fn apply_component(
    node: &Request,
    plan: &NodePlan,
    (component, change): (Component, &ComponentChange),
    timeout: Duration,
    steps: &mut StepReporter,
) -> cli::Result<bool> {
    let staged = node.root.with_files(change.files.clone());
    let (baseline_path, baseline) = plan::updated_baseline(node, &staged, &plan.desired, &change.rewritten)?;
    let mut journal = Journal::default();
    journal.component = Some(component);

    // The manifest is saved even if it stays, because the pod is stopped by renaming it.
    let manifest = component.pod().map(kubeadm::static_pod::StaticPod::manifest_path);
    for path in change.files.keys().chain(&manifest).chain([&baseline_path]) {
        journal.files.insert(path.clone(), node.root.read_text(path).context("reading the node's files")?);
    }

    journal.store(&node.root, Scope::Node)?;

    // etcd and the API server can be ready, and still refuse writes. If a write succeeds before the restart, the
    // component counts as ready only once another one succeeds after it.
    let carries_writes = node.is_live && [Component::Etcd, Component::ApiServer].contains(&component);
    let has_written = carries_writes && load::try_write(node).is_ok();
    let mut outcome = restart::with_files(node, component, &change.files, timeout);
    if has_written
        && matches!(outcome, Ok(Outcome::Ready))
        && let Err(error) = load::await_write(node, timeout)
    {
        outcome = Ok(Outcome::NotReady(error.to_string()));
    }

    let reason = match outcome {
        Ok(Outcome::Ready) => {
            update_labels(node, &journal.files, &change.files)?;
            node.root.write_text(&baseline_path, &baseline).context("recording the settings")?;
            Journal::remove(&node.root, Scope::Node)?;
            for record in &change.records {
                steps.out.emit(record)?;
            }

            // If writes failed before the change too, the new settings stay, since they may be a part of the cure.
            if carries_writes
                && !has_written
                && let Err(error) = load::await_write(node, timeout)
            {
                return report_no_write(node, component, &error, steps);
            }

            steps.done(component.name())?;
            return Ok(true);
        }
        Ok(Outcome::NotReady(reason)) => reason,
        Err(error) => {
            // There may be no time to wait. The journal stays, so that the next run restarts the component.
            restart::restore_without_waiting(node, component, &journal.files)?;
            return Err(error);
        }
    };

    let name = component.name();
    let (message, error) = match restart::with_files(node, component, &journal.files, timeout)? {
        Outcome::Ready => (
            format!("{name} did not start with the new settings, and runs with the previous ones"),
            "rolled-back",
        ),
        Outcome::NotReady(_) => {
            (format!("{name} starts neither with the new settings nor with the previous ones"), "not-ready")
        }
    };

    Journal::remove(&node.root, Scope::Node)?;
    let mut checker = node.checker();
    checker
        .add_finding(name, Status::Fail, format!("{message}: {reason}"))
        .fix("correct the documents, and apply them again");
    steps.out.emit_findings(checker.findings)?;
    steps.failed(name, error)?;
    Ok(false)
}

fn report_no_write(
    node: &Request,
    component: Component,
    error: &cli::Error,
    steps: &mut StepReporter,
) -> cli::Result<bool> {
    let mut checker = node.checker();
    checker
        .add_finding(component.name(), Status::Fail, format!("it has the new settings, but {error}"))
        .fix("see `etcd-check check`; after NOSPACE, run `etcdctl alarm disarm`");
    steps.out.emit_findings(checker.findings)?;
    steps.failed(component.name(), "not-ready")?;
    Ok(false)
}

/// Changes the Node's labels along with `--node-labels`, which the kubelet reads only when it registers.
fn update_labels(node: &Request, before: &Files, after: &Files) -> cli::Result<()> {
    let path = Source::KubeletFlags.file().unwrap_or_default();
    let (Some(Some(before)), Some(Some(after))) = (before.get(&path), after.get(&path)) else {
        return Ok(());
    };
    let labels = label_patch(before, after);
    if labels.is_empty() || !node.is_live {
        return Ok(());
    }

    let node_path = kubernetes::Node::path(&node.name()?);
    let patch = json!({"metadata": {"labels": labels}});
    kubernetes::Config::load(&node.root.path(kubeadm::KUBELET_CONF))
        .and_then(|config| kubernetes::Client::new(&config))
        .and_then(|client| client.patch::<Value>(&node_path, &patch, Instant::now() + REQUEST_TIMEOUT))
        .map(drop)
        .context("labelling the node")
}

/// Returns the merge patch between the labels of two environment files of the kubelet.
fn label_patch(before: &str, after: &str) -> Map<String, Value> {
    let labels = |file: &str| -> Settings {
        let list = kubeadm::environment_flags(file, "KUBELET_KUBEADM_ARGS")
            .remove("--node-labels")
            .unwrap_or_default();
        list.split(',')
            .filter_map(|label| label.split_once('='))
            .map(|(key, value)| (key.to_owned(), value.to_owned()))
            .collect()
    };

    let before = labels(before);
    let after = labels(after);
    plan::changed_settings(&before, &after)
        .into_iter()
        .map(|(key, _, value)| (key.to_owned(), json!(value)))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn patches_only_the_labels_that_the_flag_changes() {
        let file = |labels: &str| format!("KUBELET_KUBEADM_ARGS=\"--v=2 --node-labels={labels}\"\n");
        let patch = label_patch(&file("kept=1,changed=1,removed=1"), &file("kept=1,changed=2,added="));
        assert_eq!(Value::from(patch), json!({"added": "", "changed": "2", "removed": null}));
    }
}
