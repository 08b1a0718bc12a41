//! The signing keys and Calico's manifest: which are given, which are downloaded, and who gets them.

use std::path::{Path, PathBuf};

use platform::Platform;
use records::{Severity, Status};
use serde::{Deserialize, Serialize};

use crate::hosts::Group;
use crate::parts::Part;
use crate::reply::Reply;
use crate::run::{HOST_DIR, Outcome, Run, Stop};

#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct Sources {
    pub(crate) kubernetes_key: Source,
    pub(crate) docker_key: Source,
    pub(crate) calico: Source,
    pub(crate) addons: Vec<Download>,
    /// `cluster.runtime.containerd`
    containerd: Option<String>,
    /// Whether a key has arrived that new nodes lacked at the first check of their packages.
    pub(crate) has_new_key: bool,
}

#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct Source {
    pub(crate) state: SourceState,
    /// Whether only the hosts showed the need. Such a key is for new nodes: the others keep their repositories.
    is_on_demand: bool,
}

#[derive(Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum SourceState {
    #[default]
    Unused,
    Wanted,
    Unavailable,
    File(PathBuf),
}

impl Source {
    fn new(option: Option<&str>, is_declared: bool) -> Self {
        let fallback = if is_declared { SourceState::Wanted } else { SourceState::Unused };
        Self { state: option.map(PathBuf::from).map_or(fallback, SourceState::File), is_on_demand: false }
    }

    pub(crate) fn file(&self) -> Option<&PathBuf> {
        if let SourceState::File(path) = &self.state { Some(path) } else { None }
    }

    pub(crate) fn is_wanted(&self) -> bool {
        self.state == SourceState::Wanted
    }

    pub(crate) fn demand(&mut self, is_needed: bool) {
        if is_needed && self.state == SourceState::Unused {
            *self = Self { state: SourceState::Wanted, is_on_demand: true };
        }
    }
}

/// A record of cluster-download.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Download {
    pub(crate) name: String,
    pub(crate) path: PathBuf,
}

impl Sources {
    pub(crate) fn new(run: &Run, platform: &Platform) -> Self {
        let options = &run.options;
        let runs = |part| run.is_selected(part) || run.is_selected(Part::Upgrade);
        let (packages, cni) = (&platform.packages, platform.cluster.cni.as_ref());
        let has_docker = packages.docker.is_some() || options.has("docker-mirror");
        Self {
            kubernetes_key: Source::new(
                options.get("key"),
                packages.kubernetes.is_some() && runs(Part::Repositories),
            ),
            docker_key: Source::new(
                options.get("docker-key"),
                has_docker && (runs(Part::Repositories) || runs(Part::Packages)),
            ),
            calico: Source::new(
                options.get("calico"),
                cni.is_some_and(|cni| cni.manifest.is_some()) && runs(Part::Network),
            ),
            containerd: platform.cluster.runtime.as_ref().map(|runtime| runtime.containerd.clone()),
            ..Self::default()
        }
    }

    /// Returns the sources by their names in cluster-download(1).
    pub(crate) fn named(&self) -> [(&'static str, &Source); 3] {
        [("kubernetes-key", &self.kubernetes_key), ("docker-key", &self.docker_key), ("calico", &self.calico)]
    }
}

impl Run {
    /// Returns the version of containerd that new nodes need; empty if any will do.
    pub(crate) fn containerd(&self) -> String {
        let default =
            node::wanted_containerd(minor(&self.kubernetes), self.sources.docker_key.file().is_some());
        self.sources.containerd.as_deref().or(default).unwrap_or_default().to_owned()
    }

    pub(crate) fn mirror_args(&self) -> Vec<String> {
        self.options.forward(&["mirror", "docker-mirror"])
    }

    /// Returns the repositories that new or joined nodes get, each with the option for its key.
    pub(crate) fn keys(&self, nodes: Group) -> (Vec<&'static str>, Vec<String>) {
        let keys = [
            ("kubernetes", "key", &self.sources.kubernetes_key),
            ("docker", "docker-key", &self.sources.docker_key),
        ];
        let given = keys
            .into_iter()
            .filter(|(.., key)| key.file().is_some() && (nodes == Group::New || !key.is_on_demand));
        given.map(|(name, option, _)| (name, format!("--{option}={HOST_DIR}/{name}.key"))).unzip()
    }

    /// Returns the arguments of repo-setup for new or joined nodes; none if they get no repository.
    pub(crate) fn repository_args(&self, nodes: Group) -> Vec<String> {
        let (names, keys) = self.keys(nodes);
        if names.is_empty() {
            return keys;
        }
        [keys, vec![format!("--repos={}", names.join(","))], self.mirror_args()].concat()
    }

    /// Returns the arguments of the step `sources` for a group; none if there is nothing to check.
    pub(crate) fn source_args(&self, group: Group) -> Vec<String> {
        let is_node = group != Group::OnlyBalancers;
        let roles = match (self.is_selected(Part::Packages), self.uses_section(Part::Monitoring)) {
            (false, _) => "",
            (true, false) => "{roles}",
            (true, true) => "{roles},monitored",
        };
        let gets_repositories = is_node && self.is_selected(Part::Repositories);
        let repositories = if gets_repositories { self.repository_args(group) } else { Vec::new() };
        if roles.is_empty() && repositories.is_empty() {
            return repositories;
        }
        let containerd = if is_node { self.containerd() } else { String::new() };
        [vec!["{name}".into(), roles.into(), "{kubernetes}".into(), containerd], repositories].concat()
    }

    /// Asks for the keys of the repositories without which new nodes lack packages.
    pub(crate) fn demand_keys(&mut self) {
        let lacks = |check: &str| {
            let mut failures = self.missing.iter().filter(|finding| finding.is_failing());
            self.is_selected(Part::Repositories) && failures.any(|finding| finding.check == check)
        };
        let (lacks_kubernetes, lacks_containerd) = (lacks("kubernetes-packages"), lacks("containerd"));
        self.sources.kubernetes_key.demand(lacks_kubernetes);
        self.sources.docker_key.demand(lacks_containerd);
    }

    /// A joined node that is not upgraded takes no package from these repositories. An expired key must not keep the
    /// run from repairing it.
    pub(crate) fn tolerate_expired_keys(&mut self) {
        let settled = self.names_where(&[Group::Joined], |host| !self.is_in(host, Group::Upgrading));
        let mut names = Vec::new();
        for finding in self.missing.iter_mut().filter(|finding| finding.check == "key-expired") {
            if let Some(name) = settled.iter().find(|name| *name == finding.host()) {
                (finding.status, finding.severity) = (Status::Warn, Severity::Medium);
                finding.why += "; this node's repositories are left as they are";
                finding.fix("before the next upgrade, get the renewed key with cluster-download(1), or give it with --key or --docker-key");
                names.push(name.as_str());
            }
        }
        self.set_group(Group::KeyExpired, names);
    }

    /// Returns the options of cluster-download; none if nothing is wanted. A plan saves nothing.
    pub(crate) fn download_args(&self) -> Vec<String> {
        let wanted = self.sources.named().into_iter().filter(|(_, source)| source.is_wanted());
        let names: Vec<_> = wanted.map(|(name, _)| name).collect();
        if names.is_empty() {
            return Vec::new();
        }
        let mut args = self.mirror_args();
        args.push(format!("--only={}", names.join(",")));
        args.extend(self.is_plan().then(|| format!("--out={}", self.dir.join("downloads").display())));
        args
    }

    pub(crate) fn judge_downloads(&mut self, reply: &Reply) -> Outcome {
        reply.without("download").iter().for_each(|line| self.print(line));
        match reply.status {
            0 | 3 => {}
            1 => return self.refuse(1, "refused before any change: a download is not the expected one"),
            status => return Err(Stop::Status(status)),
        }
        let downloads: Vec<Download> = reply.records("download")?;
        let names = self.sources.named().map(|(name, _)| name);
        let Sources { kubernetes_key, docker_key, calico, has_new_key, .. } = &mut self.sources;
        let mut lacking = Vec::new();
        for (name, source) in names.into_iter().zip([kubernetes_key, docker_key, calico]) {
            let download = downloads.iter().find(|download| download.name == name);
            if source.is_wanted() {
                source.state =
                    download.map_or(SourceState::Unavailable, |file| SourceState::File(file.path.clone()));
                *has_new_key |= name != "calico" && source.is_on_demand && download.is_some();
                // The findings that showed the need for the others remain.
                lacking.extend((download.is_none() && !source.is_on_demand).then_some(name));
            }
        }
        for name in lacking {
            let fix =
                "run cluster-download(1) where there is internet, and copy its files beside the document";
            self.add_missing(&self.cluster.clone(), "download", format!("{name} cannot be downloaded"), fix);
        }
        if self.sources.has_new_key {
            let new_nodes = self.names_where(&[Group::New], |_| true);
            self.missing.retain(|finding| !new_nodes.iter().any(|name| name == finding.host()));
        }
        Ok(())
    }

    /// Adds the keys and the extra documents to the files for the hosts.
    pub(crate) fn stage_files(&self) -> cli::Result<()> {
        for (key, name) in
            [(&self.sources.kubernetes_key, "kubernetes.key"), (&self.sources.docker_key, "docker.key")]
        {
            key.file().map_or(Ok(()), |path| self.stage(path, name))?;
        }
        let mut extra = self.options.all("extra").iter().enumerate();
        extra.try_for_each(|(index, path)| self.stage(Path::new(path), &format!("kubeadm-{index}.yaml")))
    }
}

pub(crate) fn minor(version: &str) -> u64 {
    version.split('.').nth(1).and_then(|minor| minor.parse().ok()).unwrap_or_default()
}
