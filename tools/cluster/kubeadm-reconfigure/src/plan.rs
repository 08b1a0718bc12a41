//! Decides which of a node's files change, and what remains to be reported.
//!
//! A view is a `NodeRoot` in which some files have another content than on the disk: that from before an unfinished
//! change, or, in a staged view, that after this plan. The baseline is the record of the settings that the node was
//! last configured with.

use std::collections::{BTreeMap, BTreeSet};

use cli::Context;
use kubeadm::encryption::{ENCRYPTION_CONFIG, ENCRYPTION_FLAG};
use kubeadm::static_pod::{StaticPod, StaticPods};
use kubeadm::{DesiredSettings, Difference, NodeChecker, NodeRoot, Settings, Source};
use records::{Action, Change, Finding};

use crate::encryption::{self, ManagedKeys};
use crate::journal::{Files, Journal};
use crate::render::{CERTIFICATES, Renderer};
use crate::request::{Request, Scope, refuse};
use crate::restart::Component;
use crate::{endpoint, limits, load};

pub(crate) type Differences = BTreeMap<Source, Vec<Difference>>;

/// The files of one component that change, all under one restart.
#[derive(Default)]
pub(crate) struct ComponentChange {
    pub(crate) files: Files,
    /// The sources whose file kubeadm has regenerated.
    pub(crate) rewritten: Vec<Source>,
    pub(crate) records: Vec<Change>,
}

/// The changes to a node's files.
#[expect(clippy::struct_excessive_bools, reason = "independent facts")]
pub(crate) struct NodePlan {
    pub(crate) has_joined: bool,
    pub(crate) desired: DesiredSettings,
    pub(crate) components: BTreeMap<Component, ComponentChange>,
    pub(crate) has_new_images: bool,
    pub(crate) has_new_patches: bool,
    pub(crate) has_new_endpoint: bool,
    /// The findings after the change. A critical one forbids it.
    pub(crate) findings: Vec<Finding>,
    /// The failures that the change resolves.
    pub(crate) resolved_findings: Vec<Finding>,
    unfinished_change: Option<Change>,
}

impl NodePlan {
    /// Plans from the state before an unfinished change, since `apply` first restores that.
    pub(crate) fn make(node: &Request) -> cli::Result<Self> {
        let journal = Journal::load(&node.root, Scope::Node)?;
        let unfinished_change = journal.as_ref().map(|_| Journal::change_record(node, Scope::Node));
        let view = node.root.with_files(journal.map_or_default(|journal| journal.files));
        let mut refusals = node.checker();
        let has_joined = node.check_stage(&view, &mut refusals)?;
        let keys = if has_joined { ManagedKeys::plan(node, &view, &mut refusals)? } else { None };
        let mut plan = Self {
            has_joined,
            desired: node.desired(&view, keys.as_ref().and_then(ManagedKeys::settings))?,
            components: BTreeMap::new(),
            has_new_images: false,
            has_new_patches: false,
            has_new_endpoint: false,
            findings: Vec::new(),
            resolved_findings: Vec::new(),
            unfinished_change,
        };

        if !refusals.has_failures() {
            let (findings, differences) = compare(node, &view, &plan.desired)?;
            // A flow plans this before it upgrades the node, so another version does not end the planning.
            let is_other_node = findings
                .iter()
                .any(|finding| crate::is_critical(finding) && finding.check != Source::Version.check_name());
            if !is_other_node {
                let current = plan.desired.read_node(&refusals, &view).context("reading the settings")?;
                let planner = Planner { node, view: &view, current, differences, keys };
                planner.select_files(&mut plan)?;
                planner.check_files(&mut plan, &mut refusals)?;
            }
            plan.predict_findings(node, &view, findings)?;
        }

        plan.findings.append(&mut refusals.findings);
        Ok(plan)
    }

    pub(crate) fn changes(&self) -> impl Iterator<Item = &Change> {
        self.unfinished_change.iter().chain(self.components.values().flat_map(|change| &change.records))
    }

    fn staged_view(&self, view: &NodeRoot) -> NodeRoot {
        view.with_files(self.components.values().flat_map(|change| change.files.clone()))
    }

    /// Sets the findings that will remain after the change, and those of the `present` ones that it resolves.
    fn predict_findings(
        &mut self,
        node: &Request,
        view: &NodeRoot,
        present: Vec<Finding>,
    ) -> cli::Result<()> {
        if self.components.is_empty() && !self.has_new_patches {
            self.findings = present;
            return Ok(());
        }

        let mut rewritten: Vec<_> =
            self.components.values().flat_map(|change| change.rewritten.clone()).collect();
        if self.has_new_patches {
            rewritten.push(Source::Options);
        }

        let staged = self.staged_view(view);
        let (path, baseline) = updated_baseline(node, &staged, &self.desired, &rewritten)?;
        self.findings = compare(node, &staged.with_files([(path, Some(baseline))]), &self.desired)?.0;

        let is_resolved = |finding: &Finding| {
            !self.findings.iter().any(|other| other.check == finding.check && other.why == finding.why)
        };
        self.resolved_findings = present.into_iter().filter(is_resolved).collect();
        Ok(())
    }
}

fn compare(
    node: &Request,
    view: &NodeRoot,
    desired: &DesiredSettings,
) -> cli::Result<(Vec<Finding>, Differences)> {
    let mut checker = node.checker();
    let differences =
        checker.compare_settings(view, desired, node.inspection_scope()).context("comparing the settings")?;

    // The cluster's plan reads these from the API, which is better than the baseline.
    let is_about_api = |finding: &Finding| {
        [Source::KubeProxy, Source::ClusterConfig, Source::Node]
            .iter()
            .any(|source| source.check_name() == finding.check)
    };
    checker.findings.retain(|finding| !node.is_live || !is_about_api(finding));
    Ok((checker.findings, differences))
}

/// Returns the path and content of the baseline for a node whose `rewritten` sources have their new files.
/// Sources that still differ keep their record, which tells a removed setting from one added by hand.
pub(crate) fn updated_baseline(
    node: &Request,
    view: &NodeRoot,
    desired: &DesiredSettings,
    rewritten: &[Source],
) -> cli::Result<(String, String)> {
    let (_, differences) = compare(node, view, desired)?;
    desired
        .updated_baseline(&node.checker(), view, rewritten, &settled_sources(&differences))
        .context("recording the settings")
}

/// Returns the sources that need no change but for those made by hand.
pub(crate) fn settled_sources(differences: &Differences) -> Vec<Source> {
    let settled = differences.iter().filter(|(_, differences)| differences.iter().all(is_manual));
    settled.map(|(source, _)| *source).collect()
}

/// Returns whether a setting was made by hand. The flag for the managed keys never is.
pub(crate) fn is_manual(difference: &Difference) -> bool {
    let names_managed_keys = difference.name.ends_with(ENCRYPTION_FLAG)
        && difference.current_value.as_deref() == Some(ENCRYPTION_CONFIG);
    difference.is_manual && !names_managed_keys
}

/// Returns whether `apply` changes this setting. One that was made by hand changes only with `--force`.
pub(crate) fn is_due(node: &Request, difference: &Difference) -> bool {
    if is_manual(difference) { node.is_forced } else { difference.is_certain }
}

/// Refuses a change that would drop a setting which was made by hand.
pub(crate) fn refuse_loss(checker: &mut NodeChecker, source: Source, difference: &Difference) {
    let reason = format!("{} is not from the documents, and this change would drop it", difference.name);
    let finding = refuse(checker, source.check_name(), reason)
        .fix("add it to the documents, or remove it with `kubeadm-reconfigure apply --force`");
    finding.file = source.file();
    finding.current.clone_from(&difference.current_value);
}

/// Formats the change of a setting as lines of a diff.
pub(crate) fn diff_lines(name: &str, before: Option<&str>, after: Option<&str>) -> String {
    let line =
        |sign: char, value: Option<&str>| value.map_or_default(|value| format!("{sign}{name}: {value}\n"));
    line('-', before) + &line('+', after)
}

/// Returns the settings that differ, each with its two values.
pub(crate) fn changed_settings<'a>(
    before: &'a Settings,
    after: &'a Settings,
) -> Vec<(&'a str, Option<&'a str>, Option<&'a str>)> {
    let names: BTreeSet<_> = before.keys().chain(after.keys()).collect();
    let values = names.into_iter().map(|name| {
        (name.as_str(), before.get(name).map(String::as_str), after.get(name).map(String::as_str))
    });
    values.filter(|(_, before, after)| before != after).collect()
}

/// Returns the directory on the node that holds etcd's data.
pub(crate) fn etcd_data_dir(view: &NodeRoot) -> cli::Result<Option<String>> {
    let manifest = StaticPods::new(view).manifest(StaticPod::Etcd).context("reading etcd's manifest")?;
    Ok(manifest.and_then(|manifest| manifest.flag_file("--data-dir")))
}

struct Planner<'a> {
    node: &'a Request,
    view: &'a NodeRoot,
    current: BTreeMap<Source, Settings>,
    differences: Differences,
    keys: Option<ManagedKeys>,
}

impl Planner<'_> {
    fn differences(&self, source: Source) -> &[Difference] {
        self.differences.get(&source).map_or(&[], Vec::as_slice)
    }

    fn due(&self, source: Source) -> impl Iterator<Item = &Difference> {
        self.differences(source).iter().filter(|difference| is_due(self.node, difference))
    }

    fn read(&self, path: &str) -> cli::Result<Option<String>> {
        self.view.read_text(path).context("reading the node's files")
    }

    /// Fills the plan with the files whose new content differs from the present one.
    fn select_files(&self, plan: &mut NodePlan) -> cli::Result<()> {
        let (recorded_patches, patches) =
            plan.desired.recorded_and_current_patches(self.view).context("reading the patches")?;
        plan.has_new_patches = match patches {
            Some(patches) => patches != recorded_patches,
            None => self.node.is_forced && !recorded_patches.is_empty(),
        };

        let mut components: BTreeMap<Component, ComponentChange> = BTreeMap::new();
        let api_files = self.api_server_files(&plan.desired)?;
        let has_new_key_flag =
            self.keys.as_ref().is_some_and(|keys| keys.before.has_keys() != keys.after.has_keys());
        if !api_files.is_empty() {
            components.entry(Component::ApiServer).or_default().files = api_files;
        }

        let is_stale = |source: &Source| {
            let is_patched = plan.has_new_patches && *source != Source::KubeletFlags;
            let has_due_setting = self.due(*source).any(|difference| !difference.name.starts_with("file "));
            self.current.contains_key(source)
                && (is_patched || has_due_setting || (*source == Source::ApiServer && has_new_key_flag))
        };
        let stale: Vec<_> = Component::ALL
            .iter()
            .flat_map(|component| component.sources())
            .copied()
            .filter(is_stale)
            .collect();

        if !stale.is_empty() || self.due(Source::Certificates).next().is_some() {
            let renderer = Renderer::new(self.node, self.view, &plan.desired)?;
            for source in stale {
                let path = source.file().unwrap_or_default();
                let content =
                    Some(renderer.file(source, &self.current[&source], self.differences(source))?);
                if content != self.read(&path)? {
                    let change = components.entry(Component::reading(source)).or_default();
                    change.files.insert(path, content);
                    change.rewritten.push(source);
                }
            }
            self.select_certificates(&renderer, &mut components)?;
        }

        for (component, path, content) in endpoint::moved_files(self.node, self.view)? {
            components.entry(component).or_default().files.insert(path, Some(content));
            plan.has_new_endpoint = true;
        }

        plan.components = components;
        Ok(())
    }

    /// Returns the changes to the files that the API server's flags name.
    fn api_server_files(&self, desired: &DesiredSettings) -> cli::Result<Files> {
        let wanted =
            kubeadm::api_server_files(&self.node.platform.cluster).context("reading the platform")?;
        let mut files: Files = self.keys.iter().filter_map(ManagedKeys::changed_file).collect();
        for path in self.due(Source::ApiServer).filter_map(|difference| difference.name.strip_prefix("file "))
        {
            let content = wanted
                .iter()
                .find(|(wanted_path, _)| *wanted_path == path)
                .map(|(_, content)| content.clone());
            let is_named_by_user = ["--audit-policy-file", "--oidc-ca-file"]
                .iter()
                .any(|flag| content.is_none() && desired.explicit(Source::ApiServer, flag) == Some(path));
            if !is_named_by_user && content != self.read(path)? {
                files.insert(path.to_owned(), content);
            }
        }

        Ok(files)
    }

    fn select_certificates(
        &self,
        renderer: &Renderer,
        components: &mut BTreeMap<Component, ComponentChange>,
    ) -> cli::Result<()> {
        let mut last_user = None;
        for certificate in &CERTIFICATES {
            let prefix = format!("{}.crt ", certificate.stem);
            let due: Vec<_> = self
                .due(Source::Certificates)
                .filter(|difference| difference.name.starts_with(&prefix))
                .collect();
            if due.is_empty() || !self.current.contains_key(&certificate.user) {
                continue;
            }

            let kept_names: Vec<_> = self.current[&Source::Certificates]
                .keys()
                .filter(|setting| !due.iter().any(|difference| difference.name == **setting))
                .filter_map(|setting| setting.strip_prefix(&prefix)?.strip_prefix("name "))
                .collect();
            let files = renderer
                .certificate(certificate, &kept_names)?
                .into_iter()
                .map(|(path, content)| (path, Some(content)));
            components.entry(Component::reading(certificate.user)).or_default().files.extend(files);
            last_user = last_user.max(Some(Component::reading(certificate.user)));
        }

        // A removed name that kubeadm adds by itself stays, and must not be due again.
        if let Some(component) = last_user {
            components.entry(component).or_default().rewritten.push(Source::Certificates);
        }
        Ok(())
    }

    /// Compares the settings in the new files with the present ones: adds the change records, and refuses what
    /// cannot work or would be lost.
    fn check_files(&self, plan: &mut NodePlan, refusals: &mut NodeChecker) -> cli::Result<()> {
        if plan.components.is_empty() {
            return Ok(());
        }

        let staged = plan.staged_view(self.view);
        let staged_settings =
            plan.desired.read_node(refusals, &staged).context("reading the new settings")?;
        let no_settings = Settings::new();
        let mut diffs = self.check_edits(plan, &staged, refusals)?;
        let keeps_etcd_data = etcd_data_dir(self.view)? == etcd_data_dir(&staged)?;
        if plan.has_new_endpoint {
            endpoint::check_new_address(self.node, refusals);
        }

        for (&source, before) in self.current.iter().filter(|(source, _)| **source != Source::Membership) {
            for (name, before, after) in
                changed_settings(before, staged_settings.get(&source).unwrap_or(&no_settings))
            {
                plan.has_new_images |= name.starts_with("image ");
                // The documents may follow a directory that was mounted by hand.
                let is_same_etcd_data = keeps_etcd_data
                    && source == Source::Etcd
                    && matches!(name, "--data-dir" | "volume etcd-data");
                if !is_same_etcd_data {
                    self.check_setting(source, (name, before, after), refusals);
                    self.check_load(source, (name, before, after), refusals)?;
                }

                // The diff goes to the file that has the setting. A certificate's setting starts with its file's name.
                let path = match (source.file(), name.strip_prefix("file ")) {
                    (_, Some(path)) => path.to_owned(),
                    (Some(path), None) => path,
                    (None, None) => format!(
                        "{}/{}",
                        plan.desired.certificates_dir(),
                        name.split(' ').next().unwrap_or_default()
                    ),
                };
                diffs.entry(path).or_insert_with(String::new).push_str(&diff_lines(name, before, after));
            }
        }

        match &self.keys {
            Some(keys) => {
                let diff =
                    diff_lines("providers", Some(&keys.before.to_string()), Some(&keys.after.to_string()));
                diffs.insert(ENCRYPTION_CONFIG.to_owned(), diff);
            }
            None => encryption::check_user_file(self.node, self.view, &staged, refusals)?,
        }

        self.check_restarts(plan, refusals)?;
        for change in plan.components.values_mut() {
            for (path, content) in &change.files {
                change.records.push(self.change_record(path, content.as_deref(), diffs.remove(path))?);
            }
        }
        Ok(())
    }

    /// Refuses to drop other edits of the rewritten files, such as resources or probes. Returns their diff by path.
    fn check_edits(
        &self,
        plan: &NodePlan,
        staged: &NodeRoot,
        refusals: &mut NodeChecker,
    ) -> cli::Result<BTreeMap<String, String>> {
        let (former_patches, _) =
            plan.desired.recorded_and_current_patches(self.view).context("reading the patches")?;
        let may_be_patched = plan.has_new_patches && !former_patches.is_empty();
        let mut diffs = BTreeMap::<_, String>::new();
        for &source in plan.components.values().flat_map(|change| &change.rewritten) {
            let Some(path) = source.file() else { continue };
            for edit in self.view.unreported_edits(source, staged).context("comparing the files")? {
                if !self.current[&source].contains_key(&edit.name) {
                    let restored = if edit.value.is_none() { Some("kubeadm's default") } else { None };
                    diffs.entry(path.clone()).or_default().push_str(&diff_lines(
                        &edit.name,
                        edit.value.as_deref(),
                        restored,
                    ));
                }

                if !self.node.is_forced && !may_be_patched {
                    let reason =
                        format!("{} was changed by hand, and this change would undo that", edit.name);
                    refuse(refusals, source.check_name(), reason)
                        .fix("put it into a patch of kubeadm, or undo it with `kubeadm-reconfigure apply --force`")
                        .file(&path)
                        .current = edit.value;
                }
            }
        }

        Ok(diffs)
    }

    fn check_setting(
        &self,
        source: Source,
        (name, before, after): (&str, Option<&str>, Option<&str>),
        refusals: &mut NodeChecker,
    ) {
        let manual = self
            .differences(source)
            .iter()
            .find(|difference| difference.name == name && is_manual(difference));

        if let Some(obstacle) = limits::obstacle(source, name, before, after) {
            let finding = refuse(
                refusals,
                source.check_name(),
                format!("{name} cannot change on a running cluster: {obstacle}"),
            )
            .fix("restore the value in the documents");
            finding.file = source.file();
            finding.current = before.map(str::to_owned);
            finding.want = after.map(str::to_owned);
        } else if !self.node.is_forced
            && let Some(difference) = manual
        {
            refuse_loss(refusals, source, difference);
        }
    }

    fn check_load(
        &self,
        source: Source,
        setting @ (name, before, after): (&str, Option<&str>, Option<&str>),
        refusals: &mut NodeChecker,
    ) -> cli::Result<()> {
        if let Some(obstacle) = load::obstacle(self.node, source, setting)? {
            let finding = refuse(refusals, source.check_name(), format!("{name} is too low: {obstacle}"))
                .fix("raise it, or first reduce the load");
            finding.file = source.file();
            finding.current = before.map(str::to_owned);
            finding.want = after.map(str::to_owned);
        }
        Ok(())
    }

    /// Refuses to drop patches, and to restart a pod that a second manifest keeps running.
    fn check_restarts(&self, plan: &NodePlan, refusals: &mut NodeChecker) -> cli::Result<()> {
        let (recorded_patches, patches) =
            plan.desired.recorded_and_current_patches(self.view).context("reading the patches")?;
        let is_rewritten = plan
            .components
            .values()
            .flat_map(|change| &change.rewritten)
            .any(|source| source.file().is_some());
        if is_rewritten && patches.is_none() && !recorded_patches.is_empty() && !self.node.is_forced {
            refuse(
                refusals,
                Source::Options.check_name(),
                "the node was set up with patches, which this change would drop",
            )
            .fix("run `kubeadm-reconfigure apply` on this node with --patches, or with --force");
        }

        for source in plan.components.keys().flat_map(|component| component.sources()) {
            let names = self.current.get(source).into_iter().flat_map(Settings::keys);
            for name in names.filter_map(|name| name.strip_prefix("second manifest ")) {
                refuse(
                    refusals,
                    source.check_name(),
                    format!("the kubelet may run {name} instead of the new manifest"),
                )
                .fix("move that file out of /etc/kubernetes/manifests");
            }
        }

        Ok(())
    }

    fn change_record(&self, path: &str, after: Option<&str>, diff: Option<String>) -> cli::Result<Change> {
        let before = self.read(path)?;
        let action = match (&before, after) {
            (None, _) => Action::Create,
            (_, None) => Action::Delete,
            _ => Action::Update,
        };

        // Every run generates new keys and certificates, so their digests would differ from those of `apply`.
        let is_generated =
            path == ENCRYPTION_CONFIG || matches!(path.rsplit('.').next(), Some("key" | "crt"));
        let digest = |content: Option<&str>| {
            if is_generated { None } else { content.map(|content| files::sha256_hex(content.as_bytes())) }
        };

        Ok(Change {
            target: self.node.host.name.clone(),
            path: Some(path.to_owned()),
            action,
            before_sha256: digest(before.as_deref()),
            after_sha256: digest(after),
            diff,
        })
    }
}
