//! Runs `kubeadm init`, and stores what later commands need: the credentials for joining, and the settings.

use std::path::Path;
use std::time::{Duration, SystemTime};

use cli::{Context, Out, StepReporter};
use kubeadm::encryption::{ENCRYPTION_CONFIG, Keyring};
use kubeadm::{CertificateKey, Credentials, Invocation, Operation, RunError, Stage, Token};
use records::host_files::JOIN_CREDENTIALS;

use crate::options::InitContext;

/// Lifetime of the certificates that kubeadm uploads (`constants.DefaultCertTokenDuration` in kubeadm).
const UPLOADED_CERTS_TTL: Duration = Duration::from_hours(2);
const MAX_CA_BYTES: u64 = 1 << 20;

/// Starts the control plane. Returns false if kubeadm's own checks refuse that. The caller holds the node's lock.
pub(crate) fn run(
    ctx: &InitContext,
    stage: Stage,
    credentials_path: Option<&Path>,
    timeout: Duration,
    out: &mut Out,
) -> cli::Result<bool> {
    let mut credentials = new_credentials(ctx)?;
    let secret_config = ctx.render_config(Some(&credentials))?;
    let public_config = ctx.render_config(None)?;
    let mut invocation = ctx.kubeadm_invocation(stage, secret_config, timeout);
    invocation.secrets = credentials.secrets();
    let desired_settings = ctx.desired_settings()?;
    let new_keyring = new_keyring(ctx)?;

    ctx.node_root.start_run(Operation::Init).context("beginning")?;
    write_api_server_files(ctx, new_keyring)?;

    let mut steps = StepReporter::new(out);
    if let Err(failure) = invocation.run() {
        ctx.node_root.fail_run(Operation::Init, stage, &failure).context("ending")?;
        steps.failed("kubeadm-init", failure.code())?;
        report_failure(failure, &invocation)?;
        return Ok(false);
    }
    steps.done("kubeadm-init")?;

    // kubeadm has uploaded the certificates by now, so this is the latest possible expiry.
    credentials.certificate_key_expires = Some(SystemTime::now() + UPLOADED_CERTS_TTL);
    credentials.ca_cert_hash = read_ca_pin(ctx)?;
    let default_path = ctx.node_root.path(JOIN_CREDENTIALS);
    let credentials_path = credentials_path.unwrap_or(&default_path);
    credentials.store(credentials_path).context("keeping the credentials")?;

    desired_settings.store_baseline(&ctx.new_checker(), &ctx.node_root).context("recording the settings")?;
    ctx.node_root.finish_run(Operation::Init).context("ending")?;

    out.emit(&kubeadm::change_record(ctx.host(), Some(&public_config)))?;
    out.emit(&credentials.to_record(Some(credentials_path), SystemTime::now()))?;
    Ok(true)
}

/// Generates the secrets with which other nodes join. The CA's pin and the key's expiry are known only after kubeadm
/// has run.
fn new_credentials(ctx: &InitContext) -> cli::Result<Credentials> {
    let endpoint = ctx.endpoint()?;
    let token = Token::generate().context("creating a token")?;
    let token_ttl = Duration::from_hours(ctx.init_options.token_ttl_hours.into());
    let certificate_key = CertificateKey::generate().context("creating a certificate key")?;

    Ok(Credentials {
        endpoint,
        ca_cert_hash: String::new(),
        token: Some(token),
        token_expires: Some(SystemTime::now() + token_ttl),
        certificate_key: Some(certificate_key),
        certificate_key_expires: None,
    })
}

/// Generates the first key, unless the node has keys: those of an unfinished run may already be in use.
fn new_keyring(ctx: &InitContext) -> cli::Result<Option<Keyring>> {
    let Some(settings) = ctx.platform.cluster.encryption else { return Ok(None) };
    if ctx.node_root.stored_keyring().context("reading the encryption keys")?.is_some() {
        return Ok(None);
    }

    let keyring = Keyring::generate(settings).context("creating an encryption key")?;
    // A backup without keys has plain Secrets.
    let is_restored = ctx.node_root.path("/var/lib/etcd/member").exists();
    Ok(Some(if is_restored { keyring.with_identity() } else { keyring }))
}

/// Writes the files that the API server's flags name.
fn write_api_server_files(ctx: &InitContext, new_keyring: Option<Keyring>) -> cli::Result<()> {
    let mut files = kubeadm::api_server_files(&ctx.platform.cluster).context("reading the platform")?;
    files.extend(new_keyring.map(|keyring| (ENCRYPTION_CONFIG.into(), keyring.to_yaml())));

    for (path, content) in files {
        ctx.node_root.write_text(&path, &content).context("writing the API server's files")?;
    }
    Ok(())
}

fn read_ca_pin(ctx: &InitContext) -> cli::Result<String> {
    let path = ctx.node_root.path("/etc/kubernetes/pki/ca.crt");
    let pem = files::read(&path, MAX_CA_BYTES).context("reading the cluster's CA")?;
    kubeadm::ca_pin(&pem).context("reading the cluster's CA")
}

/// Prints why kubeadm's preflight checks have failed. Any other failure is returned as an error.
fn report_failure(failure: RunError, invocation: &Invocation) -> cli::Result<()> {
    let RunError::Preflight(reasons) = failure else {
        return Err(failure).context(format!("running {}", invocation.command_line()));
    };
    for reason in &reasons {
        cli::warn(format!("kubeadm's checks: {reason}"));
    }
    Ok(())
}
