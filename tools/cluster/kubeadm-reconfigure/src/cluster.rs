//! Plans and applies the changes to the cluster's objects: kubeadm's `ConfigMaps`, and the add-ons.

use std::time::{Duration, Instant};

use cli::{Context, StepReporter};
use kubeadm::{Addon, DesiredSettings, Difference, NodeChecker, Source};
use kubeadm_node::{CLUSTER_SCOPE, local_client};
use kubernetes::Client;
use records::host_files::JOIN_CREDENTIALS;
use records::{Action, Change, Finding, Status};
use serde_json::{Value, json};

use crate::addons::{self, AddonChange, Rollout};
use crate::endpoint;
use crate::journal::Journal;
use crate::plan::{self, Differences, NodePlan};
use crate::render::Renderer;
use crate::request::{Request, Scope, refuse};
use crate::restart::Component;

pub(crate) const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);
const UPLOADED_SOURCES: [Source; 2] = [Source::ClusterConfig, Source::UploadedConfig];

/// The changes to the cluster's objects.
#[derive(Default)]
pub(crate) struct ClusterPlan {
    /// Whether the objects could be read from the API.
    is_readable: bool,
    needs_upload: bool,
    addons: Vec<AddonChange>,
    /// The new kubeconfig of cluster-info, from which joining nodes take the endpoint.
    cluster_info: Option<String>,
    pub(crate) changes: Vec<Change>,
    /// The findings after the change. A critical one forbids it.
    pub(crate) findings: Vec<Finding>,
    /// The failures that the change resolves.
    pub(crate) resolved_findings: Vec<Finding>,
}

fn compare<'a>(node: &'a Request, desired: &DesiredSettings) -> cli::Result<(NodeChecker<'a>, Differences)> {
    let mut checker = node.checker();
    let mut differences =
        checker.compare_settings(&node.root, desired, CLUSTER_SCOPE).context("comparing the settings")?;
    differences.retain(|source, _| source.is_in_api());
    checker.findings.retain(|finding| {
        finding.check == "api" || differences.keys().any(|source| source.check_name() == finding.check)
    });
    Ok((checker, differences))
}

/// Returns the findings with which [`compare`] reports these differences.
fn findings_about(node: &Request, differences: &[(Source, &Difference)]) -> Vec<Finding> {
    let mut checker = node.checker();
    for &(source, difference) in differences {
        checker.report_difference(source, difference.clone());
    }
    checker.findings
}

fn lost_by_upload(node: &Request, desired: &DesiredSettings) -> cli::Result<Vec<Difference>> {
    desired
        .lost_by_upload(&node.checker(), &node.root, CLUSTER_SCOPE)
        .context("reading the uploaded settings")
}

impl ClusterPlan {
    pub(crate) fn make(node: &Request, node_plan: &NodePlan) -> cli::Result<Self> {
        let (mut checker, differences) = compare(node, &node_plan.desired)?;
        // Each source that was compared has an entry, even if nothing differs in it.
        let mut plan = Self { is_readable: !differences.is_empty(), ..Self::default() };
        if Journal::load(&node.root, Scope::Cluster)?.is_some() {
            plan.changes.push(Journal::change_record(node, Scope::Cluster));
        }
        if !plan.is_readable {
            plan.findings = checker.findings;
            return Ok(plan);
        }

        let client = local_client(&node.root)?;
        let proxy_kubeconfig = plan.add_endpoint(node, &client)?;
        let due =
            |source: Source| differences[&source].iter().filter(|difference| plan::is_due(node, difference));
        let mut resolved: Vec<(Source, &Difference)> = Vec::new();
        // The sources whose objects are written again whole, which drops the settings that were made by hand.
        let mut replaced = Vec::new();
        for addon in Addon::ALL {
            let image: Vec<_> =
                due(Source::UploadedConfig).filter(|difference| addon.owns(&difference.name)).collect();
            let config: Vec<_> = due(Source::KubeProxy).filter(|_| addon == Addon::KubeProxy).collect();
            let moved = if addon == Addon::KubeProxy { proxy_kubeconfig.as_ref() } else { None };
            if image.is_empty() && config.is_empty() && moved.is_none() {
                addons::check_rollout(&client, addon, &mut checker)?;
                continue;
            }

            let objects = Renderer::new(node, &node.root, &node_plan.desired)?.addon(addon.name())?;
            let Some(change) =
                AddonChange::plan(&client, addon, &objects, &image, !config.is_empty(), moved)?
            else {
                continue;
            };
            if change.has_new_config {
                replaced.push(Source::KubeProxy);
                resolved.extend(config.iter().map(|difference| (Source::KubeProxy, *difference)));
            }

            resolved.extend(image.iter().map(|difference| (Source::UploadedConfig, *difference)));
            plan.changes.push(change_record(addon.object_name(), image.into_iter().chain(config)));
            plan.addons.push(change);
        }

        let uploaded = UPLOADED_SOURCES
            .into_iter()
            .flat_map(|source| due(source).map(move |difference| (source, difference)));
        let uploaded: Vec<_> = uploaded
            .filter(|(_, difference)| !Addon::ALL.iter().any(|addon| addon.owns(&difference.name)))
            .collect();
        plan.needs_upload = !uploaded.is_empty();

        let mut lost = if plan.needs_upload { lost_by_upload(node, &node_plan.desired)? } else { Vec::new() };
        lost.retain(|lost| differences[&Source::UploadedConfig].iter().all(|known| known.name != lost.name));
        for (object, is_kubelet) in [("configmap/kubeadm-config", false), ("configmap/kubelet-config", true)]
        {
            let mut differences = uploaded
                .iter()
                .map(|pair| pair.1)
                .chain(&lost)
                .filter(|d| d.name.starts_with("kubelet-config ") == is_kubelet)
                .peekable();
            if differences.peek().is_some() {
                plan.changes.push(change_record(object, differences));
            }
        }

        replaced.extend(UPLOADED_SOURCES.into_iter().filter(|_| plan.needs_upload));
        resolved.extend(uploaded);
        if node_plan.components.contains_key(&Component::Kubelet) {
            let labels =
                differences[&Source::Node].iter().filter(|difference| difference.name.starts_with("label "));
            resolved.extend(labels.map(|difference| (Source::Node, difference)));
        }

        let resolved_findings = findings_about(node, &resolved);
        plan.resolved_findings =
            checker.findings.extract_if(.., |finding| resolved_findings.contains(finding)).collect();

        if !node.is_forced {
            for source in replaced {
                let manual = differences[&source].iter().filter(|difference| plan::is_manual(difference));
                for difference in manual {
                    plan::refuse_loss(&mut checker, source, difference);
                }
            }
            for difference in &lost {
                plan::refuse_loss(&mut checker, Source::UploadedConfig, difference);
            }
        }
        if node_plan.findings.iter().any(|finding| finding.check == "encryption" && finding.is_failing()) {
            check_control_planes_are_known(node, &client, &mut checker)?;
        }

        plan.findings = checker.findings;
        Ok(plan)
    }

    /// Plans the move of cluster-info, and returns that of kube-proxy's kubeconfig.
    fn add_endpoint(&mut self, node: &Request, client: &Client) -> cli::Result<Option<(String, String)>> {
        if let Some((_, moved)) =
            endpoint::moved_entry(&node.platform, client, endpoint::CLUSTER_INFO, "kubeconfig")?
        {
            self.cluster_info = Some(moved);
            self.changes.push(change_record("configmap/cluster-info", std::iter::empty()));
        }
        endpoint::moved_entry(&node.platform, client, addons::PROXY_CONFIG_MAP, "kubeconfig.conf")
    }

    /// Applies the plan. Returns false if it stopped at a failure that it has reported.
    pub(crate) fn apply(
        &self,
        node: &Request,
        desired: &DesiredSettings,
        timeout: Duration,
        steps: &mut StepReporter,
    ) -> cli::Result<bool> {
        if !self.is_readable || self.findings.iter().any(crate::is_critical) {
            steps.out.emit_findings(self.findings.iter().filter(|finding| finding.is_failing()))?;
            steps.failed("check", "guard")?;
            return Ok(false);
        }

        let client = local_client(&node.root)?;
        // The journal stays until the baseline is written, so that a run which ends before that counts as unfinished.
        let mut journal = Journal::default();
        let mut is_complete = true;
        for change in &self.addons {
            journal.patches.extend(change.undo.iter().cloned());
            journal.store(&node.root, Scope::Cluster)?;
            patch_all(&client, &change.patches)?;

            let name = change.addon.name();
            let mut checker = node.checker();
            match change.wait(&client, timeout)? {
                Rollout::Complete => steps.done(name)?,
                Rollout::Stalled(reason) => {
                    is_complete = false;
                    checker
                        .add_finding(name, Status::Fail, format!("the rollout has stalled: {reason}"))
                        .current(addons::STALLED)
                        .fix(addons::STALLED_FIX);
                    steps.out.emit_findings(checker.findings)?;
                    steps.failed(name, "timeout")?;
                }
                Rollout::Failed(reason) => {
                    patch_all(&client, &journal.patches)?;
                    Journal::remove(&node.root, Scope::Cluster)?;
                    let message = format!(
                        "{name} did not start with the new settings, and has the previous ones again: {reason}"
                    );
                    checker
                        .add_finding(name, Status::Fail, message)
                        .fix("correct the documents, and apply them again");
                    steps.out.emit_findings(checker.findings)?;
                    steps.failed(name, "rolled-back")?;
                    return Ok(false);
                }
            }
        }

        if let Some(kubeconfig) = &self.cluster_info {
            // The stored join credentials name the former address.
            node.remove(JOIN_CREDENTIALS)?;
            patch_all(
                &client,
                &[(endpoint::CLUSTER_INFO.into(), json!({"data": {"kubeconfig": kubeconfig}}))],
            )?;
        }

        if self.needs_upload {
            journal.store(&node.root, Scope::Cluster)?;
            Renderer::new(node, &node.root, desired)?.upload()?;
        }

        let settled = plan::settled_sources(&compare(node, desired)?.1);
        let (path, baseline) = desired
            .updated_baseline(&node.checker(), &node.root, &[], &settled)
            .context("recording the settings")?;
        if node.root.read_text(&path).context("reading the recorded settings")?.as_ref() != Some(&baseline) {
            node.root.write_text(&path, &baseline).context("recording the settings")?;
        }

        Journal::remove(&node.root, Scope::Cluster)?;
        for change in &self.changes {
            steps.out.emit(change)?;
        }
        if self.needs_upload {
            steps.done("upload-config")?;
        }
        Ok(is_complete)
    }
}

/// Restores the add-ons after an interrupted change.
pub(crate) fn roll_back_unfinished(node: &Request, steps: &mut StepReporter) -> cli::Result<()> {
    let Some(journal) = Journal::load(&node.root, Scope::Cluster)? else { return Ok(()) };
    patch_all(&local_client(&node.root)?, &journal.patches)?;
    Journal::remove(&node.root, Scope::Cluster)?;
    steps.done("roll-back")
}

fn patch_all(client: &Client, patches: &[(String, Value)]) -> cli::Result<()> {
    patches.iter().try_for_each(|(path, patch)| {
        match client.patch::<Value>(path, patch, Instant::now() + REQUEST_TIMEOUT) {
            Err(error) if error.is_not_found() => Ok(()),
            result => result.map(drop).context(format!("changing {path}")),
        }
    })
}

/// Refuses a rotation that would leave out an API server.
fn check_control_planes_are_known(
    node: &Request,
    client: &Client,
    checker: &mut NodeChecker,
) -> cli::Result<()> {
    let selector = "labelSelector=node-role.kubernetes.io%2Fcontrol-plane";
    let registered: Vec<kubernetes::Node> = client
        .list("/api/v1/nodes", selector, Instant::now() + REQUEST_TIMEOUT)
        .context("listing the control planes")?;
    for name in registered.iter().map(|registered| &registered.metadata.name) {
        if !node.platform.control_planes().any(|host| node.platform.matches_node_name(host, name)) {
            refuse(
                checker,
                "encryption",
                format!("the control plane {name} is not in the document, and would not get the new key"),
            )
            .fix("add it to the document, or remove it from the cluster");
        }
    }

    Ok(())
}

fn change_record<'a>(object: &str, differences: impl Iterator<Item = &'a Difference>) -> Change {
    let diff = differences
        .map(|d| plan::diff_lines(&d.name, d.current_value.as_deref(), d.expected_value.as_deref()));
    Change {
        target: object.to_owned(),
        path: None,
        action: Action::Update,
        before_sha256: None,
        after_sha256: None,
        diff: Some(diff.collect()).filter(|diff: &String| !diff.is_empty()),
    }
}
