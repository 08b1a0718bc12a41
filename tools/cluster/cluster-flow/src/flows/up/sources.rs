//! The signing keys and Calico's manifest: which are given, which are downloaded, and which hosts get them.

use std::path::Path;

use serde::Deserialize;

use super::parts::{Monitoring, Network, Packages, Repositories, Selection, Upgrade, Volumes};
use super::{Up, calico};
use crate::hosts::Hosts;
use crate::options::{option, words};
use crate::outcome::{Outcome, Stop, Verb};
use crate::part::ListedPart;
use crate::remote::{Arg, HostFile, NO_TIME_LIMIT, Remote};
use crate::reply::HostFinding;
use crate::run::{Query, Run};

#[derive(clap::Args)]
pub(super) struct SourceArgs {
    /// The signing key of the Kubernetes packages; adds the repository
    #[arg(long, value_name = "FILE")]
    key: Option<String>,
    /// The same for Docker's repository, which has containerd
    #[arg(long, value_name = "FILE")]
    docker_key: Option<String>,
    /// A package mirror, instead of the upstream repositories
    #[arg(long, value_name = "URL")]
    mirror: Option<String>,
    /// A separate mirror for Docker's repository
    #[arg(long, value_name = "URL")]
    docker_mirror: Option<String>,
    /// Calico's manifest; it gets the document's pod network
    #[arg(long, value_name = "FILE")]
    calico: Option<String>,
}

pub(super) struct Sources {
    kubernetes_key: Source,
    pub(super) docker_key: Source,
    pub(super) calico: Source,
    /// Calico's manifest with the document's pod network.
    pub(super) calico_manifest: Option<HostFile>,
    pub(super) mirror_args: Vec<String>,
}

pub(super) struct Source {
    /// The name in cluster-download(1).
    name: &'static str,
    file_name: &'static str,
    state: State,
    /// Whether the document does not ask for the file, but a check of the hosts has shown that it is needed. Such a key
    /// goes only to new nodes: the others keep their repositories.
    is_on_demand: bool,
}

enum State {
    Unused,
    Wanted,
    Unavailable,
    Staged { path: String, file: HostFile },
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Nodes {
    New,
    Joined,
}

/// A record of cluster-download.
#[derive(Deserialize)]
pub(super) struct Download {
    pub(super) name: String,
    pub(super) path: String,
}

/// Fails if the file of a signing key has a private key. repo-setup checks the rest, but only on the hosts.
fn refuse_private_key(path: &str) -> cli::Result<()> {
    let content = std::fs::read(path).unwrap_or_default();
    if pki::x509::has_private_key(&content)
        || matches!(pki::openpgp::parse(&content), Err(pki::openpgp::Error::SecretKey))
    {
        return Err(cli::Error::invalid(
            format!("reading {path}"),
            "it has a private key, which hosts must not get",
        )
        .hint("give a file with only the public key, as `gpg --export` writes it"));
    }

    Ok(())
}

impl Source {
    fn stage(&mut self, run: &mut Run, path: &str) {
        let is_key = Path::new(self.file_name).extension().is_some_and(|extension| extension == "key");
        let checked = if is_key { refuse_private_key(path) } else { Ok(()) };
        let file = checked.and_then(|()| run.stage_copy(self.file_name, path));
        self.state = match run.or_local_problem(file) {
            Some(file) => State::Staged { path: path.into(), file },
            None => State::Unavailable,
        };
    }

    /// Returns the path of the user's or the downloaded file.
    pub(super) fn path(&self) -> Option<&str> {
        if let State::Staged { path, .. } = &self.state { Some(path) } else { None }
    }

    fn file_for(&self, nodes: Nodes) -> Option<&HostFile> {
        match &self.state {
            State::Staged { file, .. } if nodes == Nodes::New || !self.is_on_demand => Some(file),
            _ => None,
        }
    }

    fn is_wanted(&self) -> bool {
        matches!(self.state, State::Wanted)
    }

    fn request_if(&mut self, is_needed: bool) {
        if is_needed && matches!(self.state, State::Unused) {
            self.state = State::Wanted;
            self.is_on_demand = true;
        }
    }
}

impl Sources {
    pub(super) fn new(run: &mut Run, selection: &Selection, args: SourceArgs) -> Self {
        let runs = |part: &dyn ListedPart<Up>| selection.has(part) || selection.has(&Upgrade);
        let packages = &run.platform().packages;
        let cni = run.platform().cluster.cni.as_ref();
        let wants_kubernetes = packages.kubernetes.is_some() && runs(&Repositories);
        let wants_docker = (packages.docker.is_some() || args.docker_mirror.is_some())
            && (runs(&Repositories) || runs(&Packages));
        let wants_calico = cni.is_some_and(|cni| cni.manifest.is_some()) && runs(&Network);
        let mut source = |name, file_name, path: Option<String>, is_wanted| {
            let state = if is_wanted { State::Wanted } else { State::Unused };
            let mut source = Source { name, file_name, state, is_on_demand: false };
            if let Some(path) = path {
                source.stage(run, &path);
            }
            source
        };

        Self {
            kubernetes_key: source("kubernetes-key", "kubernetes.key", args.key, wants_kubernetes),
            docker_key: source("docker-key", "docker.key", args.docker_key, wants_docker),
            calico: source("calico", "calico-upstream.yaml", args.calico, wants_calico),
            calico_manifest: None,
            mirror_args: [option("mirror", args.mirror), option("docker-mirror", args.docker_mirror)]
                .concat(),
        }
    }

    pub(super) fn is_download_due(&self) -> bool {
        [&self.kubernetes_key, &self.docker_key, &self.calico].iter().any(|source| source.is_wanted())
    }

    /// Downloads what is wanted so far, and gives Calico's manifest the document's pod network.
    pub(super) fn download(&mut self, run: &mut Run) -> Outcome {
        if self.is_download_due() {
            self.download_wanted(run)?;
        }

        if self.calico_manifest.is_none()
            && let Some(path) = self.calico.path()
        {
            let manifest =
                run.local_output(&["calico-cidr", "set", "--platform", &run.work.snapshot(), path])?;
            self.calico_manifest = Some(run.stage("calico.yaml", manifest)?);
        }
        Ok(())
    }

    fn download_wanted(&mut self, run: &mut Run) -> Outcome {
        let mut wanted = vec![&mut self.kubernetes_key, &mut self.docker_key, &mut self.calico];
        wanted.retain(|source| source.is_wanted());
        let names: Vec<_> = wanted.iter().map(|source| source.name).collect();

        let mut options = self.mirror_args.clone();
        // A plan saves nothing beside the document.
        if run.is_plan() {
            options.push(format!("--out={}", run.work.path("downloads")));
        }

        let (status, downloads) = cluster_download(run, &names.join(","), &options)?;
        match status {
            // After status 3 some files are missing, which the loop below deals with.
            0 | 3 => {}
            1 => return run.refuse(1, "refused before any change: a download is not the expected one"),
            _ => return Err(Stop::Status(status)),
        }

        for source in wanted {
            source.state = State::Unavailable;
            if let Some(download) = downloads.iter().find(|download| download.name == source.name) {
                source.stage(run, &download.path);
            } else if !source.is_on_demand {
                // A file that is needed on demand gets no such finding: the check that showed the need has one.
                let why = format!("{} cannot be downloaded", source.name);
                let fix =
                    "run cluster-download(1) where there is internet, and copy its files beside the document";
                run.add_missing(&run.cluster(), "download", why, fix);
            }
        }
        Ok(())
    }

    /// Returns the version of containerd that new nodes need; empty if any will do.
    pub(super) fn containerd(&self, run: &Run) -> String {
        let cluster = &run.platform().cluster;
        let default = node::wanted_containerd(minor(&cluster.kubernetes), self.docker_key.path().is_some());
        cluster
            .runtime
            .as_ref()
            .map(|runtime| runtime.containerd.as_str())
            .or(default)
            .unwrap_or_default()
            .to_owned()
    }

    /// Returns the repositories that these nodes get, and the options with their keys.
    pub(super) fn keys(&self, nodes: Nodes) -> (Vec<&'static str>, Vec<Arg>) {
        let keys =
            [("kubernetes", "--key=", &self.kubernetes_key), ("docker", "--docker-key=", &self.docker_key)];
        keys.into_iter()
            .filter_map(|(name, option, key)| Some((name, Arg::File(option, key.file_for(nodes)?.clone()))))
            .unzip()
    }

    /// Returns the arguments of repo-setup for these nodes; none if they get no repository.
    pub(super) fn repository_args(&self, nodes: Nodes) -> Vec<Arg> {
        let (names, mut args) = self.keys(nodes);
        if !names.is_empty() {
            args.push(format!("--repos={}", names.join(",")).into());
            args.extend(self.mirror_args.iter().cloned().map(Arg::from));
        }
        args
    }
}

/// Runs cluster-download, prints its findings, and returns its status and files.
pub(super) fn cluster_download(
    run: &mut Run,
    names: &str,
    options: &[String],
) -> Outcome<(u8, Vec<Download>)> {
    let command =
        words(&["cluster-download", "--only", names, "--snapshot", &run.work.snapshot(), &run.document.path]);
    let reply = run.try_local(&[&command[..], options].concat())?;
    run.report.lines(reply.without("download"));
    Ok((reply.status, reply.records("download")?))
}

/// Checks the package sources, and downloads what the hosts and the cluster turn out to lack.
pub(super) fn check_and_complete(run: &mut Run, up: &mut Up) -> Outcome {
    let hosts = run.selected();
    let mut of_new_nodes = check_packages(run, up, &hosts.new_nodes(), Some(Nodes::New))?;
    let of_joined = check_packages(run, up, &hosts.joined(), Some(Nodes::Joined))?;
    let of_balancers = check_packages(run, up, &hosts.balancers().without(&hosts.nodes()), None)?;

    if up.selects(&Repositories) {
        let lacks =
            |check: &str| of_new_nodes.iter().any(|finding| finding.is_failing() && finding.check == check);
        up.sources.kubernetes_key.request_if(lacks("kubernetes-packages"));
        up.sources.docker_key.request_if(lacks("containerd"));
    }

    let needs_manifest = calico::needs_upstream_manifest(run, up)?;
    up.sources.calico.request_if(needs_manifest);
    let repositories = up.sources.keys(Nodes::New).0;
    up.sources.download(run)?;
    // A key that was just downloaded adds a repository, which may have the packages that were missing.
    if up.sources.keys(Nodes::New).0 != repositories {
        of_new_nodes = check_packages(run, up, &hosts.new_nodes(), Some(Nodes::New))?;
    }

    run.findings.missing.extend([of_new_nodes, of_joined, of_balancers].concat());
    Ok(())
}

/// Returns the commands by which [`check_and_complete`] checks the joined nodes and the balancers.
pub(super) fn queries(run: &Run, up: &Up) -> Vec<Query> {
    let hosts = run.selected();
    let groups = [(hosts.joined(), Some(Nodes::Joined)), (hosts.balancers().without(&hosts.nodes()), None)];
    groups.into_iter().filter_map(|(hosts, nodes)| Some((hosts, check_command(run, up, nodes)?))).collect()
}

/// Checks the keys, and that the repositories will have the packages that the hosts lack.
fn check_packages(run: &mut Run, up: &Up, hosts: &Hosts, nodes: Option<Nodes>) -> Outcome<Vec<HostFinding>> {
    let Some(command) = check_command(run, up, nodes) else { return Ok(Vec::new()) };
    Ok(run.query(hosts, &command)?.findings()?)
}

/// Returns `None` if the selected parts leave nothing to check.
fn check_command(run: &Run, up: &Up, nodes: Option<Nodes>) -> Option<Remote> {
    let mut roles = Vec::new();
    if up.selects(&Packages) {
        roles.push("{roles}");
        if up.selects(&Monitoring) && run.platform().monitoring.is_some() {
            roles.push("monitored");
        }
        if up.selects(&Volumes) && run.platform().offsite().is_some() {
            roles.push("backed-up");
        }
    }

    let roles = roles.join(",");

    let setup = match nodes {
        Some(nodes) if up.selects(&Repositories) => up.sources.repository_args(nodes),
        _ => Vec::new(),
    };
    if roles.is_empty() && setup.is_empty() {
        return None;
    }

    let containerd = if nodes.is_some() { up.sources.containerd(run) } else { String::new() };
    let command = Remote::node_step("sources", Verb::Plan)
        .using(if setup.is_empty() { &[] } else { &["repo-setup"] })
        .args(["{name}", &roles, "{kubernetes}", &containerd])
        .args(setup);
    Some(command.timeout(NO_TIME_LIMIT))
}

pub(super) fn minor(version: &str) -> u64 {
    version.split('.').nth(1).and_then(|minor| minor.parse().ok()).unwrap_or_default()
}
