//! Command-line options of kubeadm-init, and the `InitContext` (platform, host, kubeadm settings) built from
//! them.

use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, ValueEnum};
use cli::{Context, Input};
use kubeadm::{
    ApiVersion, Credentials, DesiredSettings, EtcdTlsFiles, ExtraConfig, InitOptions, InspectionScope,
    Invocation, NodeChecker, NodeRoot, Operation, Stage,
};
use plan_apply::RootArgs;
use platform::{Host, Platform};

/// Options shared by all subcommands.
#[derive(Args)]
pub(crate) struct InitArgs {
    /// This machine's name in the platform document [default: its hostname]
    #[arg(long, value_name = "NAME")]
    host: Option<String>,
    /// Use DIR as the root directory (kubeadm's --rootfs)
    #[arg(long, value_name = "DIR", default_value = "/")]
    root: PathBuf,
    /// Version of kubeadm's configuration format
    #[arg(long, value_name = "VERSION", default_value = "v1beta4")]
    config_version: ConfigVersion,
    /// A DNS name for the API instead of the virtual address
    #[arg(long, value_name = "NAME")]
    endpoint: Option<String>,
    /// Extra name or address for the API server's certificate; may be repeated
    #[arg(long, value_name = "NAME")]
    san: Vec<String>,
    /// The container runtime's socket
    #[arg(long, value_name = "URL", default_value = "unix:///run/containerd/containerd.sock")]
    cri_socket: String,
    /// The registry to pull images from
    #[arg(long, value_name = "REGISTRY")]
    image_repository: Option<String>,
    /// Key algorithm of the certificates
    #[arg(long, value_name = "KIND", value_parser = ["RSA-2048", "RSA-3072", "RSA-4096", "ECDSA-P256", "ECDSA-P384"])]
    encryption_algorithm: Option<String>,
    /// How long certificates are valid [default: kubeadm's, one year]
    #[arg(long, value_name = "TIME")]
    certificate_validity: Option<cli::Duration>,
    /// How long CA certificates are valid [default: kubeadm's, ten years]
    #[arg(long, value_name = "TIME")]
    ca_validity: Option<cli::Duration>,
    /// Directory with patches for the static pods
    #[arg(long, value_name = "DIR")]
    patches: Option<String>,
    /// Extra kubeadm configuration, such as kube-proxy's: new documents, or more fields for existing ones
    #[arg(long, value_name = "FILE")]
    extra: Vec<Input>,
    /// Skip a phase of kubeadm
    #[arg(long, value_name = "PHASE", value_delimiter = ',')]
    skip_phases: Vec<String>,
    /// CA certificate of an external etcd
    #[arg(long, value_name = "FILE", default_value = "/etc/kubernetes/pki/etcd/ca.crt")]
    etcd_ca: String,
    /// The API server's client certificate for an external etcd
    #[arg(long, value_name = "FILE", default_value = "/etc/kubernetes/pki/apiserver-etcd-client.crt")]
    etcd_cert: String,
    /// The key of that client certificate
    #[arg(long, value_name = "FILE", default_value = "/etc/kubernetes/pki/apiserver-etcd-client.key")]
    etcd_key: String,
    /// How long the token is valid, in whole hours
    #[arg(long, value_name = "TIME", default_value = "24h")]
    token_ttl: cli::Duration,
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

#[derive(Clone, Copy, ValueEnum)]
enum ConfigVersion {
    V1beta3,
    V1beta4,
}

/// The parsed platform document, the target host, and the settings for `kubeadm init`.
pub(crate) struct InitContext {
    pub(crate) platform: Platform,
    host_index: usize,
    pub(crate) node_root: NodeRoot,
    /// Whether the target is the running machine, not an image tree.
    pub(crate) is_live: bool,
    pub(crate) init_options: InitOptions,
    pub(crate) kubeadm_program: PathBuf,
    extra_args: Vec<String>,
}

impl InitArgs {
    pub(crate) fn resolve(&self) -> cli::Result<InitContext> {
        let platform = self.file.parse_document(platform::parse)?;
        let target = RootArgs { root: self.root.clone(), journal: None, host: self.host.clone() };
        let host_name = target.find_host(&platform)?.name.clone();
        let host_index = platform.hosts.iter().position(|host| host.name == host_name).unwrap_or_default();
        let mut extra_args = self.words.clone();
        let root = self.root.canonicalize().context(format!("opening {}", self.root.display()))?;
        if !target.is_live() {
            extra_args.extend(["--rootfs".to_owned(), root.display().to_string()]);
        }
        let init_options = InitOptions {
            api_version: match self.config_version {
                ConfigVersion::V1beta3 => ApiVersion::V1Beta3,
                ConfigVersion::V1beta4 => ApiVersion::V1Beta4,
            },
            endpoint: self.endpoint.clone(),
            extra_sans: self.san.clone(),
            cri_socket: self.cri_socket.clone(),
            image_repository: self.image_repository.clone(),
            key_algorithm: self.encryption_algorithm.clone(),
            certificate_validity_hours: self
                .certificate_validity
                .map(|time| kubeadm::whole_hours(*time).context("reading arguments: --certificate-validity"))
                .transpose()?,
            ca_validity_hours: self
                .ca_validity
                .map(|time| kubeadm::whole_hours(*time).context("reading arguments: --ca-validity"))
                .transpose()?,
            patches: self.patches.clone(),
            skip_phases: self.skip_phases.clone(),
            etcd: EtcdTlsFiles {
                ca: self.etcd_ca.clone(),
                cert: self.etcd_cert.clone(),
                key: self.etcd_key.clone(),
            },
            token_ttl_hours: kubeadm::whole_hours(*self.token_ttl)
                .context("reading arguments: --token-ttl")?,
            token: None,
            certificate_key: None,
            extra_configs: self
                .extra
                .iter()
                .map(|file| file.parse_document(ExtraConfig::parse))
                .collect::<cli::Result<_>>()?,
            redact_secrets: true,
        };
        Ok(InitContext {
            host_index,
            node_root: NodeRoot::new(root),
            is_live: target.is_live(),
            init_options,
            kubeadm_program: self.kubeadm.clone(),
            extra_args,
            platform,
        })
    }
}

impl InitContext {
    pub(crate) fn host(&self) -> &Host {
        &self.platform.hosts[self.host_index]
    }

    /// Renders kubeadm's configuration. With `secrets`, the result must only be written to kubeadm's standard
    /// input.
    pub(crate) fn render_config(&self, secrets: Option<&Credentials>) -> cli::Result<String> {
        let mut init_options = self.init_options.clone();
        if let Some(secrets) = secrets {
            init_options.token.clone_from(&secrets.token);
            init_options.certificate_key.clone_from(&secrets.certificate_key);
            init_options.redact_secrets = false;
        }
        kubeadm::render_init_config(&self.platform, self.host(), &init_options)
            .context(format!("rendering for {}", self.host().name))
    }

    pub(crate) fn stage(&self) -> cli::Result<Stage> {
        self.node_root.stage_for(Operation::Init).context("looking at /etc/kubernetes")
    }

    pub(crate) fn new_checker(&self) -> NodeChecker<'_> {
        NodeChecker::new("kubeadm-init", &self.platform, self.host())
    }

    pub(crate) fn desired_settings(&self) -> cli::Result<DesiredSettings> {
        DesiredSettings::for_init(&self.platform, self.host(), &self.init_options, &self.node_root)
            .context("comparing the settings")
    }

    /// Compares the node's actual settings with the platform document and kubeadm options. `scope` applies
    /// only to the running machine.
    pub(crate) fn check_drift(&self, scope: InspectionScope) -> cli::Result<NodeChecker<'_>> {
        let mut checker = self.new_checker();
        let scope = if self.is_live { scope } else { InspectionScope::Tree };
        checker
            .check_drift(&self.node_root, &self.desired_settings()?, scope)
            .context("comparing the settings")?;
        Ok(checker)
    }

    pub(crate) fn endpoint(&self) -> cli::Result<String> {
        kubeadm::control_plane_endpoint(&self.platform, &self.init_options).context("reading the platform")
    }

    /// Builds the `kubeadm init` call. When resuming, ignores the preflight errors that the files of the
    /// unfinished run would cause.
    pub(crate) fn kubeadm_invocation(&self, stage: Stage, config: String, timeout: Duration) -> Invocation {
        let mut args: Vec<_> = ["init", "--config", "/dev/stdin", "--upload-certs"].map(str::to_owned).into();
        if matches!(stage, Stage::Unfinished { operation: Operation::Init, .. }) {
            args.extend(Invocation::ignore_leftovers_flag(self.platform.network.api_port, &self.extra_args));
        }
        args.extend(self.extra_args.iter().cloned());
        Invocation { program: self.kubeadm_program.clone(), args, config, secrets: Vec::new(), timeout }
    }
}
