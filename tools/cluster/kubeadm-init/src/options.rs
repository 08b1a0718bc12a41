//! Command-line options of kubeadm-init, and the `InitContext` (platform, host, kubeadm settings) built from
//! them.

use std::path::PathBuf;
use std::time::Duration;

use clap::Args;
use cli::{Context, Input};
use kube_options::kubeadm::ConfigArgs;
use kubeadm::{
    Credentials, DesiredSettings, InitOptions, InspectionScope, Invocation, NodeChecker, NodeRoot, Operation,
    Stage,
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
    #[command(flatten)]
    config: ConfigArgs,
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

        let token_ttl_hours =
            kubeadm::whole_hours(*self.token_ttl).context("reading arguments: --token-ttl")?;
        let init_options = InitOptions { token_ttl_hours, ..self.config.resolve()? };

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
        } else if let Ok(desired) = self.desired_settings() {
            args.extend(Invocation::ignore_lost_and_found_flag(
                &self.node_root,
                desired.documents(),
                &self.extra_args,
            ));
        }

        args.extend(self.extra_args.iter().cloned());
        Invocation { program: self.kubeadm_program.clone(), args, config, secrets: Vec::new(), timeout }
    }
}
