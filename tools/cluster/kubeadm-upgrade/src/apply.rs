//! Runs the stages of an upgrade. Each step can be repeated, and records its progress first.

use std::ffi::OsString;
use std::net::SocketAddr;
use std::time::{Duration, Instant};

use cli::{Answer, Context, Error, Out, StepReporter};
use kubeadm::static_pod::StaticPod;
use kubeadm::{Addon, RunError};
use kubeadm_node::poll;
use node::package_manager::{Package, PackageManager};
use process::{ProcessExit, RunOutput, StopSignal};
use records::{Change, Finding, Status, Step};

use crate::cluster::VersionsByNode;
use crate::installation::{self, Installation, KUBEADM_FLAGS, NodeState, PAUSE_FLAG};
use crate::kubeadm_run::{self, Kubeadm, TMP_DIR};
use crate::options::UpgradeArgs;
use crate::progress::Progress;
use crate::render::Renderer;
use crate::versions::{self, Version};
use crate::work::{self, Phase, REMOVES_PAUSE_FLAG, Stage, Work};
use crate::{edits, preflight, programs, refusal, skew};

const PACKAGES: &str = "changing packages";
/// Time limit for a restarted component to report its version.
const RESTART_TIMEOUT: Duration = Duration::from_mins(5);

pub(crate) fn run(args: &UpgradeArgs, timeout: Duration, out: &mut Out) -> cli::Result {
    let mut node = args.node.open()?;
    if !node.programs.can_run() {
        let reason = "a directory tree has no package manager and no running kubelet";
        return Err(Error::invalid("reading arguments", reason).hint("run it on the node, without --root"));
    }
    if !node.has_joined()? {
        return Ok(Answer::Yes);
    }

    let deadline = Instant::now() + timeout;
    let _lock = node.node.lock(deadline)?;
    let state = node.state()?;
    let progress = Progress::load(&node.root)?;
    let work = Work::new(&state, &node.target, progress.as_ref());
    let mut findings = skew::check_node(&node.host.name, &state, &node.target, &work);
    if findings.is_empty() && !work.is_due(args.stop_after) {
        return Ok(Answer::Yes);
    }

    let mut upgrade = Upgrade {
        node: &node,
        args,
        deadline,
        is_resumed: progress.is_some(),
        progress: progress.unwrap_or_default(),
        steps: StepReporter::new(out),
        state,
        work,
    };
    if findings.is_empty() {
        findings = upgrade.check()?;
    }

    if upgrade.refuses(&findings)? { Ok(Answer::No) } else { upgrade.run_stages() }
}

struct Upgrade<'a> {
    node: &'a Installation,
    args: &'a UpgradeArgs,
    deadline: Instant,
    /// The versions at the start of this run.
    state: NodeState,
    work: Work,
    is_resumed: bool,
    progress: Progress,
    steps: StepReporter<'a>,
}

impl Upgrade<'_> {
    fn check(&self) -> cli::Result<Vec<Finding>> {
        let mut findings =
            preflight::check(self.node, self.args, &self.state, &self.work, Some(&self.progress))?;
        if let Some(unknown) = findings.iter().find(|finding| finding.status == Status::Unknown) {
            return Err(Error::unavailable(
                "checking the node",
                unknown.current.as_ref().unwrap_or(&unknown.why),
            ));
        }

        match self.work.kubeadm_stage.filter(|stage| *stage <= self.args.stop_after) {
            Some(Stage::ControlPlane) if self.work.phase == Phase::NotStarted => {
                let cluster = self.node.api()?.cluster().context("reading the cluster's versions")?;
                let hosts: Vec<_> =
                    self.node.platform.control_planes().map(|host| host.name.clone()).collect();
                findings.extend(skew::check_cluster(&self.node.platform, &hosts, &cluster));
            }
            Some(Stage::Node) => findings.extend(self.check_api_servers()?),
            _ => {}
        }

        Ok(findings)
    }

    /// Prints the findings, and returns whether one of them forbids the upgrade.
    fn refuses(&mut self, findings: &[Finding]) -> cli::Result<bool> {
        let (failures, warnings): (Vec<_>, Vec<_>) =
            findings.iter().partition(|finding| finding.is_failing());
        warnings.into_iter().for_each(cli::warn_finding);
        for finding in &failures {
            self.steps.out.emit(*finding)?;
        }
        if !failures.is_empty() {
            self.steps.failed("check", "guard")?;
        }
        Ok(!failures.is_empty())
    }

    fn run_stages(&mut self) -> cli::Result {
        if self.work.kubeadm_stage.is_some() && self.work.phase == Phase::NotStarted {
            self.progress.checked_files = Some(edits::digest(self.node, self.args)?);
        }
        if self.work.needs_preparation {
            self.step("prepare", |upgrade| upgrade.prepare().map(|()| upgrade.pull_images()))?;
        }

        if self.work.kubeadm_stage.is_some_and(|stage| stage <= self.args.stop_after) {
            let findings = self.upgrade_with_kubeadm();
            if findings.is_err() {
                self.steps.failed("kubeadm-upgrade", "failed")?;
            }
            if self.refuses(&findings?)? {
                return Ok(Answer::No);
            }
            self.steps.done("kubeadm-upgrade")?;
        }

        if self.work.needs_restart && self.args.stop_after == Stage::Node {
            let is_replaced =
                self.state.kubelet.versions().any(|version| *version != self.node.target.kubernetes);
            if self.state.is_control_plane
                && is_replaced
                && self.refuses(self.check_api_servers()?.as_slice())?
            {
                return Ok(Answer::No);
            }

            self.record(|progress| progress.phase = Phase::Restarting)?;
            if self.work.containerd.is_some() || self.state.containerd.installed.is_some() {
                self.step("containerd", Self::upgrade_containerd)?;
            }
            self.step("kubelet", Self::upgrade_kubelet)?;
        }

        Ok(Answer::Yes)
    }

    fn step(&mut self, name: &str, run: fn(&mut Self) -> cli::Result<()>) -> cli::Result<()> {
        // From here on a signal lets the step finish. A new `StopSignal` does not know of an earlier signal.
        StopSignal::on_signals().unavailable("catching signals")?;
        let is_stopped = process::requested_reason().is_some();
        let result = if is_stopped { Err(Error::unavailable("upgrading", "interrupted")) } else { run(self) };
        self.steps.report(name, result.is_ok(), result.is_err().then_some("failed"))?;
        result
    }

    fn record(&mut self, change: impl FnOnce(&mut Progress)) -> cli::Result<()> {
        change(&mut self.progress);
        self.progress.store(&self.node.root)
    }

    fn manager(&self) -> cli::Result<PackageManager> {
        let manager =
            PackageManager::detect(&self.node.programs.search_path, &self.node.root.path("/"), self.deadline);
        Ok(manager.context(PACKAGES)?.with_proxy(&self.node.platform))
    }

    fn kubeadm(&self) -> Kubeadm<'_> {
        Kubeadm { node: self.node, progress: &self.progress, deadline: self.deadline }
    }

    fn restart_deadline(&self) -> Instant {
        self.deadline.min(Instant::now() + RESTART_TIMEOUT)
    }

    fn prepare(&mut self) -> cli::Result<()> {
        let node = self.node;
        let manager = self.manager()?;
        let needs_docker = self.work.containerd.is_some() || self.progress.containerd.is_some();
        if !self.is_resumed {
            self.progress.held_packages = manager.held_packages().context(PACKAGES)?;
            self.progress.earlier_backups = node.list(TMP_DIR);
        }

        // For dnf, repo-setup's exclusions keep a general upgrade from installing the repository's kubelet.
        if manager.is_apt() {
            let containerd = if needs_docker { manager.installed_containerd() } else { None };
            for name in containerd.into_iter().chain(["kubelet"]).map(str::to_owned) {
                if !self.progress.held_packages.contains(&name)
                    && !self.progress.temporary_holds.contains(&name)
                {
                    self.progress.temporary_holds.push(name);
                }
            }
        }

        self.progress.kubernetes = node.target.kubernetes.to_string();
        self.progress.containerd = self.work.containerd.as_ref().map(versions::as_written);
        self.progress.phase = self.work.phase;
        self.record(|progress| progress.is_prepared = false)?;
        if self.progress.is_installing {
            manager.recover().context(PACKAGES)?;
        }

        manager.hold(&self.progress.temporary_holds).context(PACKAGES)?;
        self.switch_repository("kubernetes")?;
        if needs_docker {
            self.switch_repository("docker")?;
        }

        // A repository that has nothing to do with the upgrade may be broken.
        if let Some(problem) = manager.refresh().unwrap_or_else(|error| Some(error.message)) {
            cli::warn(problem);
        }

        let containerd =
            self.work.containerd.as_ref().map(|wanted| find_containerd(&manager, wanted)).transpose()?;
        self.install_kubernetes(&["kubeadm"])?;
        if !self.work.needs_restart {
            return self.finish();
        }

        let mut packages = self.outdated_packages(&["kubelet", "kubectl"])?;
        packages.extend(containerd);
        self.transact(|manager| manager.download(&packages).context(PACKAGES))?;
        self.record(|progress| progress.is_prepared = true)
    }

    /// Pulls a control plane's images before its turn. kubeadm's own checks decide whether a missing one matters.
    fn pull_images(&self) {
        if !self.node.is_live || self.work.kubeadm_stage != Some(Stage::ControlPlane) {
            return;
        }
        let config = self
            .node
            .api()
            .and_then(|api| api.cluster_config().context("reading the cluster's configuration"));
        let failures = config.and_then(|config| Renderer::new(self.node, self.args, &config)?.pull_images());
        failures.unwrap_or_else(|error| vec![error.to_string()]).into_iter().for_each(cli::warn);
    }

    /// A node whose packages come from a repository that repo-setup does not know is left as it is.
    fn switch_repository(&mut self, repository: &str) -> cli::Result<()> {
        let mut args: Vec<OsString> = ["apply", "--force", "--repos", repository].map(Into::into).into();
        args.extend(self.args.repositories.to_args());
        let output = self.node.run_command("repo-setup", &args)?;
        self.pass_on_changes(&output)?;

        let context = format!("switching the repository of {repository}");
        // repo-setup exits with 1 for a finding, and with 2 for invalid input, such as a repository without its key.
        match output.exit {
            ProcessExit::Code(0) => Ok(()),
            ProcessExit::Code(2) if !self.args.repositories.has_key(repository) => {
                cli::verbose(format!("{context}: left as it is: {}", programs::failure_reason(&output)));
                Ok(())
            }
            ProcessExit::Code(1 | 2) => {
                Err(Error::invalid(context, failure_reason(&output)).hint("see `repo-setup check --force`"))
            }
            _ => Err(Error::unavailable(context, failure_reason(&output))),
        }
    }

    fn pass_on_changes(&mut self, output: &RunOutput) -> cli::Result<()> {
        for change in &installation::records::<Change>(output, "change") {
            self.steps.out.emit(change)?;
        }
        Ok(())
    }

    /// Runs a transaction of the package manager, and restores the holds whatever its result.
    fn transact(&mut self, transaction: impl FnOnce(&PackageManager) -> cli::Result<()>) -> cli::Result<()> {
        let manager = self.manager()?;
        if self.progress.is_installing {
            manager.recover().context(PACKAGES)?;
        }

        self.record(|progress| progress.is_installing = true)?;
        let result = transaction(&manager);

        // Docker's package may have replaced the distribution's.
        let containerd = manager.installed_containerd().unwrap_or("containerd");
        for name in self.progress.held_packages.iter_mut().chain(&mut self.progress.temporary_holds) {
            if name.starts_with("containerd") {
                containerd.clone_into(name);
            }
        }

        let held = manager.held_packages().context(PACKAGES)?;
        let wanted = self.progress.held_packages.iter().chain(&self.progress.temporary_holds);
        let restored = manager.hold(&wanted.filter(|name| !held.contains(name)).cloned().collect::<Vec<_>>());
        if result.is_err() {
            // The repository or the package lists may have changed since the preparation.
            self.record(|progress| progress.is_prepared = false)?;
        }

        result.and(restored.context(PACKAGES))?;
        self.record(|progress| progress.is_installing = false)
    }

    fn outdated_packages(&self, names: &[&str]) -> cli::Result<Vec<Package>> {
        let manager = self.manager()?;
        let wanted = &self.node.target.kubernetes;
        let outdated = names.iter().filter(|name| self.node.installed_version(name).as_ref() != Some(wanted));
        Ok(outdated.map(|name| manager.kubernetes(name, wanted)).collect())
    }

    fn install_kubernetes(&mut self, names: &[&str]) -> cli::Result<()> {
        let node = self.node;
        let packages = self.outdated_packages(names)?;
        let before: Vec<_> = packages.iter().map(|package| node.installed_version(&package.name)).collect();
        self.transact(|manager| manager.install(&packages).context(PACKAGES))?;
        for (Package { name, .. }, before) in packages.iter().zip(before) {
            let wanted = &node.target.kubernetes;
            self.require_installed(name, |version| version == wanted)?;
            self.emit(work::program_change(&node.host.name, name, before.as_ref(), wanted))?;
        }
        Ok(())
    }

    fn require_installed(&self, name: &str, is_wanted: impl Fn(&Version) -> bool) -> cli::Result<Version> {
        self.node.installed_version(name).filter(is_wanted).ok_or_else(|| {
            let path = self.node.programs.find(name).unwrap_or_else(|| name.into());
            let reason =
                format!("the package is installed, but {} does not have its version", path.display());
            Error::invalid(format!("installing {name}"), reason)
                .hint("remove copies that come earlier in the PATH")
        })
    }

    fn emit(&mut self, change: Option<Change>) -> cli::Result<()> {
        if let Some(change) = change {
            self.steps.out.emit(&change)?;
        }
        Ok(())
    }

    /// Returns the findings of kubeadm's own checks, if they refuse.
    fn upgrade_with_kubeadm(&mut self) -> cli::Result<Vec<Finding>> {
        let node = self.node;
        let phase = self.work.phase;
        let mut known_cluster = None;
        if self.state.is_control_plane {
            let pods = node.pods();
            let stopped = pods.stopped().context("reading the manifests")?;
            pods.start(&stopped, self.restart_deadline()).context("starting the control plane")?;
            if phase == Phase::KubeadmRunning {
                self.kubeadm().repair()?;
            }

            let cluster = poll(self.restart_deadline(), || {
                node.api()?.cluster().context("reading the cluster's versions")
            })?;
            // The first control plane to be upgraded runs `upgrade apply`, and the others `upgrade node`.
            let is_begun = cluster.configured_version().as_ref() == Some(&node.target.kubernetes)
                && cluster.api_servers.values().any(|version| *version == node.target.kubernetes);
            self.progress.is_first |= !is_begun;
            known_cluster = Some(cluster);
        }

        self.record(|progress| progress.phase = Phase::KubeadmRunning)?;
        match self.kubeadm().upgrade(self.args, known_cluster.as_ref())? {
            Ok(()) => {}
            Err(RunError::Preflight(checks)) => {
                self.record(|progress| progress.phase = phase)?;
                let fix = "correct it, or give kubeadm --ignore-preflight-errors after `--`";
                return Ok(checks
                    .into_iter()
                    .map(|check| refusal(&node.host.name, "kubeadm-preflight", check, fix))
                    .collect());
            }
            Err(failure) => {
                let result = Err(failure).context("running kubeadm upgrade");
                return result.map_err(|error| {
                    error.hint("see /var/log/pods and `journalctl -u kubelet`; the next run continues")
                });
            }
        }

        if node.has_pause_flag() && versions::minor(&node.target.kubernetes) >= REMOVES_PAUSE_FLAG {
            let why = format!("kubeadm has left {PAUSE_FLAG}, with which the new kubelet does not start");
            let finding = refusal(&node.host.name, "kubelet-flags", why, "remove the flag from the file");
            return Ok(vec![Finding { file: Some(KUBEADM_FLAGS.into()), ..finding }]);
        }
        if self.state.is_control_plane {
            self.verify_control_plane()?;
        }

        node.root.record_upgrade(&node.target.kubernetes.to_string()).context("recording the settings")?;
        self.kubeadm().remove_copies()?;
        self.record(|progress| progress.phase = Phase::KubeadmFinished)?;
        Ok(Vec::new())
    }

    /// Waits until the static pods are ready and the API server reports the new version, and prints their
    /// changes. After the last control plane, kube-proxy must have that version too.
    fn verify_control_plane(&mut self) -> cli::Result<()> {
        const CONTEXT: &str = "verifying the control plane";

        let node = self.node;
        let wanted = &self.node.target.kubernetes;
        let state = node.state()?;
        if let Some((pod, version)) = state.static_pods.iter().find(|(_, version)| version != wanted) {
            let error = Error::invalid(CONTEXT, format!("kubeadm has left {} at {version}", pod.name()));
            return Err(error.hint("check for a patch that sets the image, and for --skip-phases"));
        }

        self.kubeadm().wait_for_pods()?;
        let manifest = node.pods().manifest(StaticPod::ApiServer).context(CONTEXT)?;
        let own_server =
            if node.is_live { manifest.and_then(|manifest| manifest.api_address()) } else { None };
        let api = node.api()?;
        let cluster =
            poll(self.restart_deadline(), || match api.server_version(own_server).context(CONTEXT)? {
                Some(version) if version != *wanted => {
                    Err(Error::unavailable(CONTEXT, format!("the API server still is {version}")))
                }
                _ => api.cluster().context(CONTEXT),
            })?;

        let has_own_proxy = cluster.config["proxy"]["disabled"] == true
            || !node.platform.cluster.kube_proxy
            || kubeadm_run::is_skipped(self.args, Addon::KubeProxy);
        if !has_own_proxy
            && cluster.api_servers.values().all(|version| version == wanted)
            && let Some(proxy) = api.kube_proxy().context(CONTEXT)?.filter(|proxy| proxy != wanted)
        {
            return Err(Error::unavailable(CONTEXT, format!("kubeadm has left kube-proxy at {proxy}")));
        }

        let etcd =
            self.state.etcd.as_ref().zip(state.etcd.as_ref()).map(|(from, to)| (StaticPod::Etcd, from, to));
        let pods =
            etcd.into_iter().chain(self.state.static_pods.iter().map(|(pod, from)| (*pod, from, wanted)));
        let changes: Vec<_> =
            pods.map(|(pod, from, to)| work::pod_change(&node.host.name, pod, from, to)).collect();
        for change in changes {
            self.emit(change)?;
        }
        Ok(())
    }

    /// Checks that the new kubelet is not newer than any API server. A worker may not list pods, so it asks
    /// each server that answers.
    fn check_api_servers(&self) -> cli::Result<Option<Finding>> {
        const CONTEXT: &str = "reading the versions of the API servers";

        let node = self.node;
        let api = self.node.api()?;
        let mut servers = VersionsByNode::new();
        if self.state.is_control_plane {
            servers = poll(self.restart_deadline(), || api.cluster().context(CONTEXT))?.api_servers;
        } else if node.is_live {
            for host in node.platform.control_planes() {
                let mut addresses =
                    host.addresses().map(|ip| SocketAddr::new(ip, node.platform.network.api_port));
                let version = addresses.find_map(|address| api.server_version(Some(address)).ok().flatten());
                servers.extend(version.map(|version| (host.name.clone(), version)));
            }
        }

        if servers.is_empty() {
            servers.extend(
                api.server_version(None).context(CONTEXT)?.map(|version| ("the cluster".to_owned(), version)),
            );
        }
        Ok(skew::check_kubelet(&node.host.name, &node.target.kubernetes, &servers))
    }

    /// Installs a newer containerd if one is due, and makes its configuration fit both versions. A new
    /// Kubernetes may bring a new pause image.
    fn upgrade_containerd(&mut self) -> cli::Result<()> {
        const CONTEXT: &str = "upgrading containerd";

        let node = self.node;
        let wanted = self.work.containerd.clone();
        if let Some(wanted) = &wanted {
            let is_outdated = self
                .state
                .containerd
                .installed
                .as_ref()
                .is_none_or(|version| versions::is_older(version, wanted));
            self.transact(|manager| {
                if is_outdated {
                    manager.install(&[find_containerd(manager, wanted)?]).context(PACKAGES)
                } else {
                    Ok(())
                }
            })?;
            self.require_installed("containerd", |version| !versions::is_older(version, wanted))?;
            node.programs.systemctl(&["daemon-reload"])?;
        }

        let mut args: Vec<OsString> = vec!["apply".into()];
        if node.is_live {
            args.push("--restart".into());
        } else if let Some(version) = node.installed_version("containerd") {
            args.push(format!("--containerd-version={version}").into());
        }

        let output = node.run_command("runtime-config", &args)?;
        self.pass_on_changes(&output)?;
        let has_failed = installation::records::<Step>(&output, "step").iter().any(|step| !step.ok);
        match (output.exit, &wanted) {
            (ProcessExit::Code(0), _) => {}
            // The configuration has faults, but containerd goes on as before.
            (ProcessExit::Code(1 | 2), None) if !has_failed => cli::warn(failure_reason(&output)),
            _ => {
                return Err(
                    Error::unavailable(CONTEXT, failure_reason(&output)).hint("see `runtime-config check`")
                );
            }
        }

        let Some(wanted) = wanted else { return Ok(()) };
        let new_version =
            || node.daemon("containerd").running.filter(|version| !versions::is_older(version, &wanted));
        if new_version().is_none() {
            node.programs.systemctl(&["restart", "containerd"])?;
        }

        // A package that replaces another one, and every rpm, leaves its unit disabled.
        node.programs.systemctl(&["-q", "enable", "containerd"])?;
        let running = poll(self.restart_deadline(), || {
            new_version().ok_or_else(|| {
                Error::unavailable(CONTEXT, "the new version does not run")
                    .hint("see `journalctl -u containerd`")
            })
        })?;
        self.emit(work::program_change(
            &node.host.name,
            "containerd",
            self.state.containerd.in_effect(),
            &running,
        ))
    }

    fn upgrade_kubelet(&mut self) -> cli::Result<()> {
        const CONTEXT: &str = "waiting for the kubelet";

        let node = self.node;
        let wanted = &self.node.target.kubernetes;
        let name = node.name()?;
        let api = node.api()?;
        self.install_kubernetes(&["kubelet", "kubectl"])?;

        let before = api.node_report(&name).ok();
        node.programs.systemctl(&["daemon-reload"])?;
        node.programs.systemctl(&["restart", "kubelet"])?;
        poll(self.restart_deadline(), || {
            let report = api.node_report(&name).context(CONTEXT)?;
            let reason = if report.kubelet.as_ref() != Some(wanted) {
                format!("{name} does not report version {wanted}")
            } else if before.as_ref().is_some_and(|before| before.heartbeat == report.heartbeat) {
                format!("{name} has not reported since the restart")
            } else if !report.is_ready && before.as_ref().is_some_and(|before| before.is_ready) {
                format!("{name} is not Ready")
            } else {
                return Ok(());
            };
            Err(Error::unavailable(CONTEXT, reason).hint("see `journalctl -u kubelet`"))
        })?;
        self.kubeadm().wait_for_pods()?;
        self.finish()
    }

    fn finish(&self) -> cli::Result<()> {
        self.manager()?.release(&self.progress.temporary_holds).context(PACKAGES)?;
        Progress::remove(&self.node.root)
    }
}

fn find_containerd(manager: &PackageManager, wanted: &Version) -> cli::Result<Package> {
    manager.containerd(wanted).context(PACKAGES)?.ok_or_else(|| {
        let reason = format!("no repository of this node has containerd {}", versions::as_written(wanted));
        Error::invalid("looking for containerd", reason)
            .hint("add Docker's repository with packages.docker or --docker-key, or correct cluster.runtime.containerd")
    })
}

/// Returns the first failure that one of Bareplane's commands found, or else its message.
fn failure_reason(output: &RunOutput) -> String {
    let failure = installation::records::<Finding>(output, "finding").into_iter().find(Finding::is_failing);
    failure.map_or_else(
        || programs::failure_reason(output),
        |finding| format!("{}: {}", finding.check, finding.why),
    )
}
