//! Command-line options of kubeadm-join, and the `JoinContext` (platform, host, credentials) built from them.

use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::{Args, ValueEnum};
use cli::{Context, Error, Input};
use kubeadm::encryption::{ENCRYPTION_CONFIG, Keyring};
use kubeadm::{
    ApiVersion, Credentials, DesiredSettings, ExtraConfig, InitOptions, InspectionScope, Invocation,
    JoinOptions, NodeChecker, NodeRoot, Operation, Stage,
};
use plan_apply::RootArgs;
use platform::{Host, Platform, Role};

/// Options shared by render, check, plan and apply.
#[derive(Args)]
pub(crate) struct JoinArgs {
    /// Credentials from `kubeadm-init apply`, renew, mint-token or parse
    #[arg(long, value_name = "FILE")]
    credentials: Option<PathBuf>,
    /// A copy of another control plane's /etc/kubernetes/pki/encryption.yaml
    #[arg(long, value_name = "FILE")]
    encryption_config: Option<PathBuf>,
    /// This machine's name in the platform document [default: its hostname]
    #[arg(long, value_name = "NAME")]
    host: Option<String>,
    /// The role to join in [default: the platform's]
    #[arg(long, value_name = "ROLE")]
    role: Option<JoinRole>,
    /// Use DIR as the root directory (kubeadm's --rootfs)
    #[arg(long, value_name = "DIR", default_value = "/")]
    root: PathBuf,
    /// Version of kubeadm's configuration format
    #[arg(long, value_name = "VERSION", default_value = "v1beta4")]
    config_version: ConfigVersion,
    /// The container runtime's socket
    #[arg(long, value_name = "URL", default_value = "unix:///run/containerd/containerd.sock")]
    cri_socket: String,
    /// Directory with patches for the static pods
    #[arg(long, value_name = "DIR")]
    patches: Option<String>,
    /// A DNS name for the API, as given to kubeadm-init; only compared with the node
    #[arg(long, value_name = "NAME")]
    endpoint: Option<String>,
    /// Extra kubeadm configuration, as given to kubeadm-init; only compared, but for a `JoinConfiguration`'s patches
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
pub(crate) enum JoinRole {
    ControlPlane,
    Worker,
}

#[derive(Clone, Copy, ValueEnum)]
pub(crate) enum ConfigVersion {
    V1beta3,
    V1beta4,
}

impl From<ConfigVersion> for ApiVersion {
    fn from(version: ConfigVersion) -> Self {
        match version {
            ConfigVersion::V1beta3 => Self::V1Beta3,
            ConfigVersion::V1beta4 => Self::V1Beta4,
        }
    }
}

/// The parsed platform document, the target host, and the settings for `kubeadm join`.
pub(crate) struct JoinContext {
    pub(crate) platform: Platform,
    host_index: usize,
    pub(crate) node_root: NodeRoot,
    /// Whether the target is the running machine, not an image tree.
    pub(crate) is_live: bool,
    credentials: Option<Credentials>,
    keyring: Option<Keyring>,
    pub(crate) is_control_plane: bool,
    pub(crate) cri_socket: String,
    pub(crate) kubeadm_program: PathBuf,
    api_version: ApiVersion,
    patches: Option<String>,
    endpoint: Option<String>,
    extra_configs: Vec<ExtraConfig>,
    extra_args: Vec<String>,
}

impl JoinArgs {
    pub(crate) fn resolve(&self) -> cli::Result<JoinContext> {
        let platform = self.file.parse_document(platform::parse)?;
        let target = RootArgs { root: self.root.clone(), journal: None, host: self.host.clone() };
        let host = target.find_host(&platform)?;
        let is_control_plane = match self.role {
            Some(role) => role == JoinRole::ControlPlane,
            None => host.has_role(Role::ControlPlane),
        };
        let host_name = host.name.clone();

        let root = self.root.canonicalize().context(format!("opening {}", self.root.display()))?;
        let mut extra_args = self.words.clone();
        let mut skipped_phases = kubeadm::take_skipped_phases(&mut extra_args);

        // The flows give init and join the same arguments, but join installs no add-on.
        skipped_phases.retain(|phase| !phase.starts_with("addon"));
        extra_args.extend(skipped_phases.iter().map(|phase| format!("--skip-phases={phase}")));
        if !target.is_live() {
            extra_args.extend(["--rootfs".to_owned(), root.display().to_string()]);
        }

        Ok(JoinContext {
            host_index: platform.hosts.iter().position(|host| host.name == host_name).unwrap_or_default(),
            node_root: NodeRoot::new(root),
            is_live: target.is_live(),
            credentials: self
                .credentials
                .as_ref()
                .map(|path| Credentials::load(path).context("reading the credentials"))
                .transpose()?,
            keyring: self.encryption_config.as_deref().map(read_keyring).transpose()?,
            is_control_plane,
            cri_socket: self.cri_socket.clone(),
            kubeadm_program: self.kubeadm.clone(),
            api_version: self.config_version.into(),
            patches: self.patches.clone(),
            endpoint: self.endpoint.clone(),
            extra_configs: self
                .extra
                .iter()
                .map(|file| file.parse_document(ExtraConfig::parse))
                .collect::<cli::Result<_>>()?,
            extra_args,
            platform,
        })
    }
}

fn read_keyring(path: &Path) -> cli::Result<Keyring> {
    let text = files::read(path, 1 << 20).context("reading the encryption keys")?;
    Keyring::parse(&String::from_utf8_lossy(&text)).context(format!("reading {}", path.display()))
}

impl JoinContext {
    /// Returns whether this host needs encryption keys and has none.
    pub(crate) fn lacks_encryption_keys(&self) -> cli::Result<bool> {
        Ok(self.is_control_plane
            && self.platform.cluster.encryption.is_some()
            && self.keyring.is_none()
            && self.node_root.stored_keyring().context("reading the encryption keys")?.is_none())
    }

    /// Writes the files without which a control plane's API server would not start.
    pub(crate) fn write_api_server_files(&self) -> cli::Result<()> {
        if !self.is_control_plane {
            return Ok(());
        }
        let mut files = kubeadm::api_server_files(&self.platform.cluster).context("reading the platform")?;
        files.extend(self.keyring.as_ref().map(|keyring| (ENCRYPTION_CONFIG.into(), keyring.to_yaml())));
        files
            .iter()
            .try_for_each(|(path, content)| self.node_root.write_text(path, content))
            .context("writing the API server's files")
    }

    /// Returns whether this is a balancer that has the cluster's CA for haproxy's health checks.
    fn has_balancer_ca(&self) -> bool {
        let pins = self.node_root.ca_pins().unwrap_or_default();
        self.host().has_role(Role::Lb)
            && self.credentials().is_some_and(|credentials| pins.contains(&credentials.ca_cert_hash))
    }

    pub(crate) fn host(&self) -> &Host {
        &self.platform.hosts[self.host_index]
    }

    pub(crate) fn require_credentials(&self) -> cli::Result<&Credentials> {
        self.credentials.as_ref().ok_or_else(|| {
            Error::invalid("reading arguments", "--credentials is missing")
                .hint("create them with `kubeadm-join renew` on a control plane")
        })
    }

    /// Returns the credentials, if `--credentials` was given.
    pub(crate) fn credentials(&self) -> Option<&Credentials> {
        self.credentials.as_ref()
    }

    pub(crate) fn new_checker(&self) -> NodeChecker<'_> {
        NodeChecker::new("kubeadm-join", &self.platform, self.host())
    }

    pub(crate) fn desired_settings(&self) -> cli::Result<DesiredSettings> {
        let init_options = InitOptions {
            api_version: self.api_version,
            endpoint: self.endpoint.clone(),
            cri_socket: self.cri_socket.clone(),
            patches: self.patches.clone(),
            extra_configs: self.extra_configs.clone(),
            ..InitOptions::default()
        };

        DesiredSettings::for_join(
            &self.platform,
            self.host(),
            &init_options,
            self.credentials(),
            &self.node_root,
        )
        .context("comparing the settings")
    }

    /// Compares the node's actual settings with the platform document, the kubeadm options and the join
    /// credentials.
    pub(crate) fn check_drift(&self) -> cli::Result<NodeChecker<'_>> {
        let mut checker = self.new_checker();
        let scope = if self.is_live { InspectionScope::Host } else { InspectionScope::Tree };
        checker
            .check_drift(&self.node_root, &self.desired_settings()?, scope)
            .context("comparing the settings")?;
        Ok(checker)
    }

    pub(crate) fn render_config(&self, omit_secrets: bool) -> cli::Result<String> {
        let join_options = JoinOptions {
            api_version: self.api_version,
            credentials: self.require_credentials()?,
            cri_socket: self.cri_socket.clone(),
            patches: self
                .patches
                .clone()
                .or_else(|| ExtraConfig::patches_for_join(&self.extra_configs, &self.node_root)),
            control_plane: self.is_control_plane,
            redact_secrets: omit_secrets,
        };
        kubeadm::render_join_config(&self.platform, self.host(), &join_options)
            .context(format!("rendering for {}", self.host().name))
    }

    /// Builds the `kubeadm join` call. When resuming, skips the work that the interrupted run completed.
    pub(crate) fn kubeadm_invocation(&self, stage: Stage, config: String, timeout: Duration) -> Invocation {
        let mut args: Vec<_> = ["join", "--config", "/dev/stdin"].map(str::to_owned).into();
        if let Stage::Unfinished { operation: Operation::Join, is_registered } = stage {
            args.extend(Invocation::ignore_leftovers_flag(self.platform.network.api_port, &self.extra_args));
            // A registered node must not register again.
            if is_registered {
                args.push("--skip-phases=kubelet-start".into());
            }
        } else if !self.is_control_plane && self.has_balancer_ca() {
            args.extend(Invocation::ignore_ca_file_flag(&self.extra_args));
        } else if let Some(desired) = self.desired_settings().ok()
            && self.is_control_plane
        {
            args.extend(Invocation::ignore_lost_and_found_flag(
                &self.node_root,
                desired.documents(),
                &self.extra_args,
            ));
        }

        args.extend(self.extra_args.iter().cloned());
        let secrets = self.credentials.as_ref().map_or_default(Credentials::secrets);
        Invocation { program: self.kubeadm_program.clone(), args, config, secrets, timeout }
    }
}
