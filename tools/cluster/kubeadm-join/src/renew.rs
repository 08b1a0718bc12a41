//! The `renew` subcommand: creates new join credentials on a control plane.

use std::path::PathBuf;
use std::time::{Duration, SystemTime};

use clap::Args;
use cli::{Answer, Context, Error, Input, Out, StepReporter};
use kubeadm::{CertificateKey, Credentials, ExtraConfig, InitOptions, Invocation, NodeRoot, Stage, Token};
use plan_apply::RootArgs;
use records::host_files::JOIN_CREDENTIALS;

use crate::options::ConfigVersion;

/// Lifetime of the certificates that kubeadm uploads (`constants.DefaultCertTokenDuration` in kubeadm).
const UPLOADED_CERTS_TTL: Duration = Duration::from_hours(2);
/// Time limit for each kubeadm call.
const KUBEADM_TIMEOUT: Duration = Duration::from_mins(2);

/// Creates new credentials, on a control plane.
#[derive(Args)]
pub(crate) struct RenewArgs {
    /// Write the credentials to FILE [default: where kubeadm-init saved the first ones]
    #[arg(long, value_name = "FILE", default_value = JOIN_CREDENTIALS)]
    out: PathBuf,
    /// How long the token is valid, in whole hours
    #[arg(long, value_name = "TIME", default_value = "24h")]
    token_ttl: cli::Duration,
    /// Do not upload the control plane's certificates: enough for workers
    #[arg(long)]
    no_certificates: bool,
    /// Version of kubeadm's configuration format
    #[arg(long, value_name = "VERSION", default_value = "v1beta4")]
    config_version: ConfigVersion,
    /// A DNS name for the API, as given to kubeadm-init
    #[arg(long, value_name = "NAME")]
    endpoint: Option<String>,
    /// This machine's name in the platform document [default: its hostname]
    #[arg(long, value_name = "NAME")]
    host: Option<String>,
    /// Use DIR as the root directory (kubeadm's --rootfs)
    #[arg(long, value_name = "DIR", default_value = "/")]
    root: PathBuf,
    /// The kubeadm program to run
    #[arg(long, value_name = "PROGRAM", default_value = "kubeadm")]
    kubeadm: PathBuf,
    /// The platform document; standard input if `-`
    #[arg(default_value = "-")]
    file: Input,
}

impl RenewArgs {
    pub(crate) fn run(&self, out: &mut Out) -> cli::Result {
        let token_hours = kubeadm::whole_hours(*self.token_ttl).context("reading arguments: --token-ttl")?;
        let platform = self.file.parse_document(platform::parse)?;
        let target = RootArgs { root: self.root.clone(), journal: None, host: self.host.clone() };
        let host = target.find_host(&platform)?;
        let root = self.root.canonicalize().context(format!("opening {}", self.root.display()))?;
        let node_root = NodeRoot::new(&root);
        if node_root.stage().context("looking at /etc/kubernetes")? != Stage::ControlPlane {
            let reason = format!("{} is not a running control plane", host.name);
            return Err(Error::invalid("looking at /etc/kubernetes", reason).hint("run it on one that does"));
        }

        let ca_pem = files::read(&node_root.path("/etc/kubernetes/pki/ca.crt"), 1 << 20)
            .context("reading the cluster's CA")?;
        let certificate_key = if self.no_certificates {
            None
        } else {
            Some(CertificateKey::generate().context("creating a key")?)
        };
        let mut init_options = InitOptions {
            api_version: self.config_version.into(),
            endpoint: self.endpoint.clone(),
            token_ttl_hours: token_hours,
            token: Some(Token::generate().context("creating a token")?),
            certificate_key,
            redact_secrets: false,
            ..InitOptions::default()
        };

        // An extra document of kubeadm-init may have named the endpoint.
        if kubeadm::control_plane_endpoint(&platform, &init_options).is_err() {
            let endpoint = node_root.endpoint().context("reading the cluster's endpoint")?;
            init_options.extra_configs.extend(endpoint.as_deref().map(ExtraConfig::with_endpoint));
        }

        let mut credentials = Credentials {
            endpoint: kubeadm::control_plane_endpoint(&platform, &init_options)
                .context("reading the platform")?,
            ca_cert_hash: kubeadm::ca_pin(&ca_pem).context("reading the cluster's CA")?,
            token: init_options.token.clone(),
            token_expires: None,
            certificate_key: init_options.certificate_key.clone(),
            certificate_key_expires: None,
        };

        let config = kubeadm::render_init_config(&platform, host, &init_options)
            .context(format!("rendering for {}", host.name))?;
        let mut steps = StepReporter::new(out);
        let mut run_step = |step: &str, args: &[&str]| {
            let mut args: Vec<_> = args.iter().map(|arg| (*arg).to_owned()).collect();
            if !target.is_live() {
                args.extend(["--rootfs".to_owned(), root.display().to_string()]);
            }

            let secrets = credentials.secrets();
            let invocation = Invocation {
                program: self.kubeadm.clone(),
                args,
                config: config.clone(),
                secrets,
                timeout: KUBEADM_TIMEOUT,
            };

            match invocation.run() {
                Ok(_) => steps.done(step),
                Err(failure) => {
                    steps.failed(step, failure.code())?;
                    Err(failure).context(format!("running {}", invocation.command_line()))
                }
            }
        };

        run_step("token", &["token", "create", "--config", "/dev/stdin"])?;
        if init_options.certificate_key.is_some() {
            run_step(
                "certificates",
                &["init", "phase", "upload-certs", "--upload-certs", "--config", "/dev/stdin"],
            )?;
        }

        let now = SystemTime::now();
        credentials.token_expires = Some(now + Duration::from_hours(token_hours.into()));
        credentials.certificate_key_expires =
            credentials.certificate_key.as_ref().map(|_| now + UPLOADED_CERTS_TTL);
        credentials.store(&self.out).context("keeping the credentials")?;
        out.emit(&credentials.to_record(Some(&self.out), now))?;
        Ok(Answer::Yes)
    }
}
