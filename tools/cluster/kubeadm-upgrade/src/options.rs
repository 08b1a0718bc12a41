//! Command-line options.

use std::ffi::OsString;
use std::path::PathBuf;

use clap::Args;
use cli::Input;

use crate::installation::Installation;
use crate::programs::Programs;
use crate::work::{Stage, Target};

/// The options that name the node and its document.
#[derive(Args)]
pub(crate) struct NodeArgs {
    /// This machine's name in the platform document [default: its hostname]
    #[arg(long, value_name = "NAME")]
    host: Option<String>,
    /// Use DIR as the root directory; apply then needs --programs
    #[arg(long, value_name = "DIR", default_value = "/")]
    root: PathBuf,
    /// Run kubeadm, the package manager and all other programs from DIR
    #[arg(long, value_name = "DIR")]
    programs: Option<PathBuf>,
    /// The platform document; standard input if `-`
    #[arg(default_value = "-")]
    file: Input,
}

/// The options of `plan` and `apply`.
#[derive(Args)]
pub(crate) struct UpgradeArgs {
    #[command(flatten)]
    pub(crate) node: NodeArgs,
    /// Stop after this stage
    #[arg(long, value_name = "STAGE", default_value = "node")]
    pub(crate) stop_after: Stage,
    /// Directory with kubeadm's patches
    #[arg(long, value_name = "DIR")]
    pub(crate) patches: Option<String>,
    /// The extra kubeadm configuration that the node was set up with; only its patches directory is used
    #[arg(long, value_name = "FILE")]
    pub(crate) extra: Vec<Input>,
    #[command(flatten)]
    pub(crate) repositories: RepositoryArgs,
    /// More arguments for kubeadm
    #[arg(last = true, value_name = "ARG")]
    pub(crate) words: Vec<String>,
}

/// The options that are passed on to repo-setup.
#[derive(Args)]
pub(crate) struct RepositoryArgs {
    /// File with the signing key of Kubernetes [default: the installed key]
    #[arg(long, value_name = "FILE")]
    key: Option<OsString>,
    /// File with the signing key of Docker, whose repository has containerd [default: the installed key]
    #[arg(long, value_name = "FILE")]
    docker_key: Option<OsString>,
    /// Mirror of the package repositories [default: the one in use]
    #[arg(long, value_name = "URL")]
    mirror: Option<OsString>,
    /// Mirror of Docker's repository, if it is another
    #[arg(long, value_name = "URL")]
    docker_mirror: Option<OsString>,
}

impl RepositoryArgs {
    pub(crate) fn to_args(&self) -> Vec<OsString> {
        let options = [
            ("--key", &self.key),
            ("--docker-key", &self.docker_key),
            ("--mirror", &self.mirror),
            ("--docker-mirror", &self.docker_mirror),
        ];
        options
            .into_iter()
            .filter_map(|(name, value)| Some([name.into(), value.clone()?]))
            .flatten()
            .collect()
    }

    /// Returns whether the user gave the key of `kubernetes` or `docker`.
    pub(crate) fn has_key(&self, repository: &str) -> bool {
        if repository == "docker" { self.docker_key.is_some() } else { self.key.is_some() }
    }
}

impl NodeArgs {
    pub(crate) fn open(&self) -> cli::Result<Installation> {
        let node = kube_options::kubeadm::open_node(&self.file, self.host.as_deref(), &self.root)?;
        Ok(Installation {
            target: Target::new(&node.platform, &node.host)?,
            programs: Programs::new(self.programs.clone(), node.is_live),
            node,
        })
    }
}
