//! The command line, made into what is asked for.

use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, ValueEnum};
use cli::{Context, Error, Input};
use kubeadm::{
    ApiVersion, Credentials, DesiredSettings, ExtraConfig, InitOptions, InspectionScope, Invocation,
    JoinOptions, NodeChecker, NodeRoot, Operation, Stage,
};
use plan_apply::RootArgs;
use platform::{Host, Platform, Role};

/// What joining wants to know.
#[derive(Args)]
pub(crate) struct Job {
    /// Credentials from `kubeadm-init apply`, renew, mint-token or parse
    #[arg(long, value_name = "FILE")]
    credentials: Option<PathBuf>,
    /// This machine's name in the platform document [default: its hostname]
    #[arg(long, value_name = "NAME")]
    host: Option<String>,
    /// The role to join in [default: the platform's]
    #[arg(long, value_name = "ROLE")]
    role: Option<As>,
    /// Use DIR as the root directory (kubeadm's --rootfs)
    #[arg(long, value_name = "DIR", default_value = "/")]
    root: PathBuf,
    /// Version of kubeadm's configuration format
    #[arg(long, value_name = "VERSION", default_value = "v1beta4")]
    config_version: Version,
    /// The container runtime's socket
    #[arg(long, value_name = "URL", default_value = "unix:///run/containerd/containerd.sock")]
    cri_socket: String,
    /// Directory with patches for the static pods
    #[arg(long, value_name = "DIR")]
    patches: Option<String>,
    /// A DNS name for the API, as given to kubeadm-init; only compared with the node
    #[arg(long, value_name = "NAME")]
    endpoint: Option<String>,
    /// Extra kubeadm configuration, as given to kubeadm-init; only compared with the node
    #[arg(long, value_name = "FILE")]
    extra: Vec<Input>,
    /// The kubeadm program to run
    #[arg(long, value_name = "PROGRAM", default_value = "kubeadm")]
    kubeadm: PathBuf,
    /// The platform document; standard input if `-`
    #[arg(default_value = "-")]
    file: Input,
    /// More arguments for kubeadm
    #[arg(last = true, value_name = "WORD")]
    words: Vec<String>,
}

#[derive(Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum As {
    #[value(alias = "cp")]
    ControlPlane,
    Worker,
}

#[derive(Clone, Copy, ValueEnum)]
pub(crate) enum Version {
    V1beta3,
    V1beta4,
}

impl From<Version> for ApiVersion {
    fn from(version: Version) -> Self {
        match version {
            Version::V1beta3 => Self::V1Beta3,
            Version::V1beta4 => Self::V1Beta4,
        }
    }
}

/// The documents read, the host found.
pub(crate) struct Looked {
    pub(crate) platform: Platform,
    at: usize,
    pub(crate) site: NodeRoot,
    /// Whether this is the running machine.
    pub(crate) live: bool,
    credentials: Option<Credentials>,
    pub(crate) control_plane: bool,
    pub(crate) socket: String,
    pub(crate) kubeadm: PathBuf,
    api: ApiVersion,
    patches: Option<String>,
    endpoint: Option<String>,
    extra: Vec<ExtraConfig>,
    words: Vec<String>,
}

impl Job {
    pub(crate) fn look(&self) -> cli::Result<Looked> {
        let platform = self.file.parse_document(platform::parse)?;
        let place = RootArgs { root: self.root.clone(), journal: None, host: self.host.clone() };
        let host = place.find_host(&platform)?;
        let control_plane = match self.role {
            Some(role) => role == As::ControlPlane,
            None => host.has_role(Role::ControlPlane),
        };
        let name = host.name.clone();
        let root = self.root.canonicalize().context(format!("opening {}", self.root.display()))?;
        let mut words = self.words.clone();
        if !place.is_live() {
            words.extend(["--rootfs".to_owned(), root.display().to_string()]);
        }
        Ok(Looked {
            at: platform.hosts.iter().position(|host| host.name == name).unwrap_or_default(),
            site: NodeRoot::new(root),
            live: place.is_live(),
            credentials: self
                .credentials
                .as_ref()
                .map(|path| Credentials::load(path).context("reading the credentials"))
                .transpose()?,
            control_plane,
            socket: self.cri_socket.clone(),
            kubeadm: self.kubeadm.clone(),
            api: self.config_version.into(),
            patches: self.patches.clone(),
            endpoint: self.endpoint.clone(),
            extra: self
                .extra
                .iter()
                .map(|file| file.parse_document(ExtraConfig::parse))
                .collect::<cli::Result<_>>()?,
            words,
            platform,
        })
    }
}

impl Looked {
    pub(crate) fn host(&self) -> &Host {
        &self.platform.hosts[self.at]
    }

    pub(crate) fn credentials(&self) -> cli::Result<&Credentials> {
        self.credentials.as_ref().ok_or_else(|| {
            Error::invalid("reading arguments", "--credentials is missing")
                .hint("create them with `kubeadm-join renew` on a control plane")
        })
    }

    /// The credentials, if there are any.
    pub(crate) fn known(&self) -> Option<&Credentials> {
        self.credentials.as_ref()
    }

    pub(crate) fn judge(&self) -> NodeChecker<'_> {
        NodeChecker::new("kubeadm-join", &self.platform, self.host())
    }

    pub(crate) fn desired(&self) -> cli::Result<DesiredSettings> {
        let cluster = InitOptions {
            api_version: self.api,
            endpoint: self.endpoint.clone(),
            cri_socket: self.socket.clone(),
            patches: self.patches.clone(),
            extra_configs: self.extra.clone(),
            ..InitOptions::default()
        };
        DesiredSettings::for_join(&self.platform, self.host(), &cluster, self.known(), &self.site)
            .context("comparing the settings")
    }

    /// Compares the node with the documents and the credentials.
    pub(crate) fn compare(&self) -> cli::Result<NodeChecker<'_>> {
        let mut judge = self.judge();
        let access = if self.live { InspectionScope::Host } else { InspectionScope::Tree };
        judge.check_drift(&self.site, &self.desired()?, access).context("comparing the settings")?;
        Ok(judge)
    }

    pub(crate) fn document(&self, blank: bool) -> cli::Result<String> {
        let join = JoinOptions {
            api_version: self.api,
            credentials: self.credentials()?,
            cri_socket: self.socket.clone(),
            patches: self.patches.clone(),
            control_plane: self.control_plane,
            redact_secrets: blank,
        };
        kubeadm::render_join_config(&self.platform, self.host(), &join)
            .context(format!("rendering for {}", self.host().name))
    }

    /// `kubeadm join`; what a killed run has done is not done again.
    pub(crate) fn call(&self, stage: Stage, document: String, timeout: Duration) -> Invocation {
        let mut words: Vec<_> = ["join", "--config", "/dev/stdin"].map(str::to_owned).into();
        if let Stage::Unfinished { operation: Operation::Join, is_registered } = stage {
            words.extend(Invocation::ignore_leftovers_flag(self.platform.network.api_port, &self.words));
            // A node that is registered must not ask to be registered again.
            if is_registered {
                words.push("--skip-phases=kubelet-start".into());
            }
        }
        words.extend(self.words.iter().cloned());
        let secrets = self.credentials.as_ref().map(Credentials::secrets).unwrap_or_default();
        Invocation { program: self.kubeadm.clone(), args: words, config: document, secrets, timeout }
    }
}
