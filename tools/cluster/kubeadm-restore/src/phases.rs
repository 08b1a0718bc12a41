//! Takes this host through the phases of a restore. The state is stored after each, and each can be repeated.

use std::collections::BTreeSet;
use std::path::Path;
use std::time::{Duration, Instant};

use archive::backup::NodeFile;
use cli::{Answer, Context, Error, Out, StepReporter};
use kubeadm::Operation;
use kubeadm::static_pod::{self, StaticPod};
use kubeadm_node::{Node, poll};
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use records::host_files::RESTORE_DIR;
use records::{Action, Change, NextStep};

use crate::agreement::Restore;
use crate::backup::Backup;
use crate::data::DataDir;
use crate::former::{self, FormerManifests};
use crate::state::{Phase, STATE_PATH, State};
use crate::{guard, keys, survey};

const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);

/// The programs that an apply runs, and its deadline.
pub(crate) struct Tools<'a> {
    pub(crate) etcdutl: Option<&'a Path>,
    pub(crate) kubeadm: &'a Path,
    pub(crate) deadline: Instant,
}

/// A restore on this host.
pub(crate) struct Run<'a> {
    node: &'a Node,
    backup: &'a Backup,
    restore: &'a Restore,
    former: &'a FormerManifests,
    /// The phase that this host has reached; `None` before the first.
    phase: Option<Phase>,
}

impl<'a> Run<'a> {
    pub(crate) fn resume(
        node: &'a Node,
        backup: &'a Backup,
        restore: &'a Restore,
        former: &'a FormerManifests,
    ) -> cli::Result<Self> {
        let state = State::load(node)?.filter(|state| {
            state.id == restore.id
                && state.snapshot == backup.snapshot_hash
                && state.members == restore.members
        });
        Ok(Self { node, backup, restore, former, phase: state.map(|state| state.phase) })
    }

    /// Prints the findings, or else the changes that remain.
    pub(crate) fn plan(&self, out: &mut Out) -> cli::Result {
        if !self.is_member() {
            out.emit(&self.join_later())?;
            return Ok(Answer::Yes);
        }
        if self.phase == Some(Phase::Finished) {
            cli::warn("this backup has just been restored; --force restores it again");
            return Ok(Answer::Yes);
        }

        if self.check(out)? == Answer::No {
            return Ok(Answer::No);
        }

        let mut paths = vec![STATE_PATH.to_owned()];
        if self.phase < Some(Phase::Replaced) {
            paths.push(self.data_dir()?.member_path());
            paths.extend(self.files_to_restore()?.into_iter().map(|file| file.path));
            paths.extend(self.former.found.iter().map(|(pod, _)| pod.manifest_path()));
        }

        if let Some(archive) = &self.backup.archive {
            let missing = keys::missing_certificates(self.node, archive)?;
            paths.extend(missing.iter().flat_map(|(path, _)| [format!("{path}.crt"), format!("{path}.key")]));
            paths.extend(
                keys::missing_encryption_flag(self.node, archive)
                    .map(|_| StaticPod::ApiServer.manifest_path()),
            );
        }

        for path in &paths {
            out.emit(&self.change(path))?;
        }

        self.explain_versions(out)?;
        Ok(Answer::No)
    }

    fn explain_versions(&self, out: &mut Out) -> cli::Result<()> {
        let wanted = &self.node.platform.cluster.kubernetes;
        if self.former.needs_downgrade {
            let why = format!("the kubelets and the other packages have to go back to {wanted} too");
            return out.emit(&NextStep { why, ..self.join_later() });
        }

        let saved =
            self.backup.metadata().and_then(|metadata| former::tag(metadata.api_server_image.as_deref()?));
        let running = self.node.api_server.as_ref().and_then(|api| former::tag(api.image()?));
        if let Some((saved, running)) = saved.zip(running).filter(|(saved, running)| saved != running) {
            cli::warn_with_hint(
                format!("the backup is from {saved}, and this control plane stays at {running}"),
                "to go back to the backup's version too, set cluster.kubernetes to it first",
            );
        }
        Ok(())
    }

    fn saved_dir(&self) -> String {
        format!("{RESTORE_DIR}/before-{}", self.restore.id)
    }

    pub(crate) fn apply(mut self, until: Phase, tools: &Tools, out: &mut Out) -> cli::Result {
        if !self.is_member() {
            return Ok(Answer::Yes);
        }
        if self.check(out)? == Answer::No {
            StepReporter::new(out).failed("check", "guard")?;
            return Ok(Answer::No);
        }

        let data = self.data_dir()?;
        let mut steps = StepReporter::new(out);
        if self.phase.is_none() || (self.phase < Some(Phase::Stopped) && !data.is_staged()) {
            self.prepare(&data, tools, steps.out)?;
            self.reach(Phase::Prepared)?;
            steps.done("prepare")?;
        }
        if until >= Phase::Stopped && self.phase < Some(Phase::Stopped) {
            self.reach(Phase::Stopping)?;
            self.stop(tools.deadline)?;
            self.reach(Phase::Stopped)?;
            steps.done("stop")?;
        }

        if until >= Phase::Started && self.phase < Some(Phase::Replaced) {
            self.replace(&data, tools.deadline, steps.out)?;
            self.reach(Phase::Replaced)?;
            steps.done("replace")?;
        }
        if until >= Phase::Started && self.phase < Some(Phase::Started) {
            self.start(tools.deadline, steps.out)?;
            self.reach(Phase::Started)?;
            steps.done("start")?;
        }

        if until == Phase::Finished && self.phase < Some(Phase::Finished) {
            self.finish(tools.deadline, steps.out)?;
            self.reach(Phase::Finished)?;
            steps.done("finish")?;
        }
        Ok(Answer::Yes)
    }

    /// Returns whether this host has nothing to do up to `phase`, and its pods were stopped.
    pub(crate) fn has_passed(&self, phase: Phase) -> bool {
        self.phase >= Some(phase.max(Phase::Stopped))
    }

    fn is_member(&self) -> bool {
        self.restore.hosts.contains(&self.node.host.name)
    }

    /// Runs the checks, until the first pod is stopped: from there, the only way leads forward.
    fn check(&self, out: &mut Out) -> cli::Result {
        if self.phase > Some(Phase::Prepared) {
            return Ok(Answer::Yes);
        }
        out.emit_findings(guard::check(self.node, self.backup, self.restore, self.former)?)
    }

    /// Stores that this host has reached a phase. The stored phase never goes back.
    fn reach(&mut self, phase: Phase) -> cli::Result<()> {
        let phase = self.phase.map_or(phase, |current| current.max(phase));
        self.phase = Some(phase);
        let snapshot = self.backup.snapshot_hash.clone();
        let members = self.restore.members.clone();
        let state = State { id: self.restore.id, snapshot, members, phase };
        self.node.root.store_state(STATE_PATH, &state).context("writing the state")
    }

    fn change(&self, path: &str) -> Change {
        let exists = self.node.root.path(path).exists();
        self.node.change(path, if exists { Action::Update } else { Action::Create })
    }

    fn data_dir(&self) -> cli::Result<DataDir<'a>> {
        DataDir::new(self.node, self.backup, self.restore)
    }

    fn files_to_restore(&self) -> cli::Result<Vec<NodeFile>> {
        self.backup
            .archive
            .as_ref()
            .map_or(Ok(Vec::new()), |archive| keys::files_to_restore(self.node, archive))
    }

    fn restore_files(&self, files: &[NodeFile], out: &mut Out) -> cli::Result<()> {
        for file in files {
            let change = self.change(&file.path);
            keys::restore_file(self.node, file, &self.saved_dir())?;
            out.emit(&change)?;
        }
        Ok(())
    }

    /// Does all that can fail while the old cluster is untouched. Missing and damaged files come back now, since
    /// a kubelet without its CA could not stop the pods. Keys in use are replaced later.
    fn prepare(&self, data: &DataDir, tools: &Tools, out: &mut Out) -> cli::Result<()> {
        data.stage(self.backup, tools.etcdutl, tools.deadline)?;
        let Some(archive) = &self.backup.archive else { return Ok(()) };
        let mut files = self.files_to_restore()?;
        files.retain(|file| keys::is_ca_file(&file.path) || !self.node.root.path(&file.path).exists());
        self.restore_files(&files, out)?;

        for (path, phase) in keys::missing_certificates(self.node, archive)? {
            let change = self.change(&format!("{path}.crt"));
            keys::issue_certificate(self.node, archive, (&path, phase), tools.kubeadm, tools.deadline)?;
            out.emit(&change)?;
        }
        Ok(())
    }

    fn stop(&self, deadline: Instant) -> cli::Result<()> {
        let (pods, context) = (self.node.pods(), "stopping the static pods");
        self.node.installed_pods.iter().try_for_each(|pod| pods.request_stop(*pod)).context(context)?;
        // The API server would wait 30 s for its watches, and nothing that it could still write is kept.
        let pid = pods.process(StaticPod::ApiServer).and_then(|process| i32::try_from(process.pid).ok());
        if self.node.is_live
            && let Some(pid) = pid
        {
            let _ = kill(Pid::from_raw(pid), Signal::SIGKILL);
        }
        pods.stop(&self.node.installed_pods, deadline).context(context)
    }

    fn replace(&self, data: &DataDir, deadline: Instant, out: &mut Out) -> cli::Result<()> {
        // The pods may have been started again since an interrupted run.
        self.stop(deadline)?;
        self.restore_files(&self.files_to_restore()?, out)?;
        self.former.restore(self.node, &self.saved_dir())?;
        for (pod, _) in &self.former.found {
            out.emit(&self.node.change(&pod.manifest_path(), Action::Update))?;
        }
        let change = self.change(&data.member_path());
        data.swap()?;
        out.emit(&change)
    }

    /// Starts etcd, and the API server only when the members are one cluster.
    fn start(&self, deadline: Instant, out: &mut Out) -> cli::Result<()> {
        let node = self.node;
        let context = "starting the static pods";
        if !node.has_static_pods() {
            // kubeadm-init continues an unfinished run with the keys and the data that it finds.
            return node.root.start_run(Operation::Init).context("marking the host for kubeadm-init");
        }
        if node.is_live {
            static_pod::restart_kubelet(deadline).context("restarting the kubelet")?;
            node.pods().request_start(StaticPod::Etcd).context(context)?;
            poll(deadline, || self.check_cluster())?;
        }

        if let Some(path) =
            self.backup.archive.as_ref().and_then(|archive| keys::missing_encryption_flag(node, archive))
        {
            keys::add_encryption_flag(node, path)?;
            out.emit(&self.change(&StaticPod::ApiServer.manifest_path()))?;
        }
        if node.is_live {
            node.pods().start(&node.installed_pods, deadline).context(context)
        } else {
            node.installed_pods.iter().try_for_each(|pod| node.pods().request_start(*pod)).context(context)
        }
    }

    /// Checks that the member has a quorum, the agreed members, the raised revision and no alarm.
    fn check_cluster(&self) -> cli::Result<()> {
        let context = "waiting for etcd";
        let deadline = Instant::now() + REQUEST_TIMEOUT;
        let client = survey::local_client(self.node)?;
        client.check_quorum(deadline).unavailable(context)?;

        let members = client.members(deadline).unavailable(context)?;
        let actual: BTreeSet<_> =
            members.list.iter().flat_map(|member| &member.peer_urls).map(String::as_str).collect();
        let expected: BTreeSet<_> =
            self.restore.members.split(',').filter_map(|member| Some(member.split_once('=')?.1)).collect();
        if actual != expected {
            return Err(Error::invalid(
                context,
                format!("it has the members {}", Vec::from_iter(actual).join(", ")),
            ));
        }

        let revision = client.status(deadline).unavailable(context)?.revision;
        if revision < self.backup.revision + self.restore.revision_bump(self.backup.revision) {
            return Err(Error::invalid(context, format!("its revision, {revision}, was not raised")));
        }
        if !client.alarms(deadline).unavailable(context)?.is_empty() {
            let error = Error::invalid(context, "the backup has an alarm, so etcd accepts no writes");
            return Err(
                error.hint("compact and defragment, run `etcdctl alarm disarm`, and continue the restore")
            );
        }

        Ok(())
    }

    fn finish(&self, deadline: Instant, out: &mut Out) -> cli::Result<()> {
        if !self.node.has_static_pods() {
            let why =
                format!("{} has the data and the keys, but no control plane runs yet", self.node.host.name);
            return out.emit(&NextStep { why, ..self.join_later() });
        }
        if !self.node.is_live {
            return Ok(());
        }

        let context = "waiting for the API at the cluster's address";
        let config = kubernetes::Config::load(&self.node.root.path(kubeadm::ADMIN_CONF)).context(context)?;
        let client = kubernetes::Client::new(&config).context(context)?;

        // The list decrypts Secrets, and so proves the keys.
        let path = "/api/v1/secrets?limit=100";
        poll(deadline, || {
            client
                .get::<serde::de::IgnoredAny>(path, Instant::now() + REQUEST_TIMEOUT)
                .map(drop)
                .unavailable(context)
        })
    }

    fn join_later(&self) -> NextStep {
        NextStep {
            on: "the operator's machine".into(),
            command: "cluster-up PLATFORM".into(),
            why: format!("{} is not set up, and has to join the restored cluster", self.node.host.name),
        }
    }
}
