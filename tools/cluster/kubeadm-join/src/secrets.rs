//! Subcommands that create, parse and verify join credentials. They never print a secret.

use std::path::PathBuf;
use std::time::{Duration, Instant, SystemTime};

use clap::Args;
use cli::{Answer, Context, Error, HostPort, Input, Out};
use files::Attributes;
use kubeadm::{Credentials, Token, cluster_info};
use records::host_files::JOIN_CREDENTIALS;
use records::{Finding, Severity, Status};

/// Size limit for an input file.
const MAX_INPUT_BYTES: u64 = 1 << 20;

/// Creates a token that someone else adds to the cluster.
#[derive(Args)]
pub(crate) struct MintTokenArgs {
    /// Write the token's Secret to FILE, for `kubectl apply`
    #[arg(long, value_name = "FILE")]
    secret: PathBuf,
    /// Write the credentials to FILE
    #[arg(long, value_name = "FILE")]
    out: PathBuf,
    /// The API server
    #[arg(long, value_name = "HOST:PORT")]
    endpoint: HostPort,
    /// The cluster's CA certificate, or a kubeconfig that contains it
    #[arg(long, visible_alias = "ca-file", value_name = "FILE")]
    ca: PathBuf,
    /// How long the token is valid; 0s for no expiry
    #[arg(long, value_name = "TIME", default_value = "24h")]
    ttl: cli::Duration,
}

impl MintTokenArgs {
    pub(crate) fn run(&self, out: &mut Out) -> cli::Result {
        let now = SystemTime::now();
        let ca_bytes = files::read(&self.ca, MAX_INPUT_BYTES).context("reading the cluster's CA")?;
        let token = Token::generate().context("creating a token")?;
        let expires_at = if self.ttl.is_zero() { None } else { Some(now + *self.ttl) };
        let credentials = Credentials {
            endpoint: self.endpoint.to_string(),
            ca_cert_hash: kubeadm::ca_pin(&ca_bytes).context(format!("reading {}", self.ca.display()))?,
            token: Some(token.clone()),
            token_expires: expires_at,
            certificate_key: None,
            certificate_key_expires: None,
        };

        let manifest = kubeadm::token_secret_manifest(&token, expires_at);
        files::replace(&self.secret, manifest.as_bytes(), &Attributes::mode(0o600))
            .context("writing the Secret")?;
        store_credentials(&credentials, &self.out, now, out)
    }
}

/// Reads credentials from kubeadm's output.
#[derive(Args)]
pub(crate) struct ParseArgs {
    /// Write the credentials to FILE
    #[arg(long, value_name = "FILE")]
    out: PathBuf,
    /// Output of `kubeadm init` or `kubeadm token create --print-join-command`
    #[arg(default_value = "-", value_name = "FILE")]
    printed: Input,
}

impl ParseArgs {
    pub(crate) fn run(&self, out: &mut Out) -> cli::Result {
        let join_command = self.printed.read_text(MAX_INPUT_BYTES)?;
        if let Some(word) =
            join_command.split_whitespace().find(|word| values::typography::is_pasted_option(word))
        {
            return Err(cli::Error::invalid(
                format!("reading {}", self.printed),
                "an option has a typographic dash",
            )
            .hint(values::typography::hint(word).unwrap_or_default()));
        }

        let credentials =
            kubeadm::parse_join_command(&join_command).context(format!("reading {}", self.printed))?;
        store_credentials(&credentials, &self.out, SystemTime::now(), out)
    }
}

fn store_credentials(
    credentials: &Credentials,
    path: &std::path::Path,
    now: SystemTime,
    out: &mut Out,
) -> cli::Result {
    credentials.store(path).context("keeping the credentials")?;
    out.emit(&credentials.to_record(Some(path), now))?;
    Ok(Answer::Yes)
}

/// Prints the hash of a cluster's CA certificate.
#[derive(Args)]
pub(crate) struct CaHashArgs {
    /// A certificate, or a kubeconfig that contains one
    #[arg(value_name = "FILE", default_value = "/etc/kubernetes/pki/ca.crt")]
    file: Input,
}

impl CaHashArgs {
    pub(crate) fn run(&self, out: &mut Out) -> cli::Result {
        let ca_bytes = self.file.read(MAX_INPUT_BYTES)?;
        let ca_hash = kubeadm::ca_pin(&ca_bytes).context(format!("reading {}", self.file))?;
        out.write(format!("{ca_hash}\n").as_bytes())?;
        Ok(Answer::Yes)
    }
}

/// Checks that a cluster matches the credentials.
#[derive(Args)]
pub(crate) struct VerifyArgs {
    /// The credentials file
    #[arg(long, value_name = "FILE")]
    credentials: PathBuf,
    /// Check this `ConfigMap` (JSON) instead of asking the cluster
    #[arg(long, value_name = "FILE")]
    from: Option<Input>,
    /// Time limit for the cluster's answer
    #[arg(long, value_name = "TIME", default_value = "10s")]
    timeout: cli::Duration,
}

impl VerifyArgs {
    pub(crate) fn run(&self, out: &mut Out) -> cli::Result {
        let credentials = Credentials::load(&self.credentials).context("reading the credentials")?;
        let Some(token) = &credentials.token else {
            return Err(Error::invalid("reading the credentials", "they contain no token"));
        };

        let cluster_info_json = match &self.from {
            Some(input) => input.read_text(MAX_INPUT_BYTES)?,
            None => cluster_info::fetch(&credentials.endpoint, Instant::now() + *self.timeout)
                .context(format!("asking {} for cluster-info", credentials.endpoint))?,
        };
        let verdict = cluster_info::verify(&cluster_info_json, token, Some(&credentials.ca_cert_hash));
        let (status, severity, reason, verified_server) = match &verdict {
            Ok(verified) => (
                Status::Pass,
                Severity::Info,
                "the token signed it, and its CA is the pinned one".to_owned(),
                Some(verified.server.clone()),
            ),
            Err(error) => (Status::Fail, Severity::High, error.to_string(), None),
        };

        out.emit(&Finding {
            tool: "kubeadm-join".into(),
            target: credentials.endpoint.clone(),
            check: "cluster-info".into(),
            status,
            severity,
            current: verified_server,
            want: Some(credentials.ca_cert_hash.clone()),
            why: reason,
            fix: if verdict.is_err() {
                Some("run `kubeadm-join renew` on a control plane, and check the address".into())
            } else {
                None
            },
            reference: Some("RFC 7515, appendix F".into()),
            ..Finding::default()
        })?;
        Ok(Answer::from(verdict.is_ok()))
    }
}

/// Shows how long the credentials are still valid.
#[derive(Args)]
pub(crate) struct StatusArgs {
    /// The credentials file
    #[arg(long, value_name = "FILE", default_value = JOIN_CREDENTIALS)]
    credentials: PathBuf,
    /// Fail (status 1) if the credentials expire within this time
    #[arg(long, value_name = "TIME", default_value = "15m")]
    min_ttl: cli::Duration,
    /// Check only the token: workers need no certificate key
    #[arg(long)]
    worker: bool,
}

impl StatusArgs {
    pub(crate) fn run(&self, out: &mut Out) -> cli::Result {
        let now = SystemTime::now();
        let credentials = Credentials::load(&self.credentials).context("reading the credentials")?;
        out.emit(&credentials.to_record(Some(&self.credentials), now))?;

        let key_expires = if self.worker { None } else { credentials.certificate_key_expires };
        let mut is_valid = true;
        for (label, expires) in
            [("the token", credentials.token_expires), ("the certificate key", key_expires)]
        {
            let Some(expires) = expires else { continue };
            match expires.duration_since(now) {
                Ok(remaining) if remaining > *self.min_ttl => continue,
                Ok(remaining) => {
                    cli::warn(format!("{label} is only valid for {}", format_duration(remaining)));
                }
                Err(overdue) => cli::warn_with_hint(
                    format!("{label} expired {} ago", format_duration(overdue.duration())),
                    "create new ones with `kubeadm-join renew` on a control plane",
                ),
            }
            is_valid = false;
        }

        Ok(Answer::from(is_valid))
    }
}

/// Formats a duration for messages, with less precision the longer it is.
pub(crate) fn format_duration(time: Duration) -> String {
    match time.as_secs() {
        seconds @ 0..60 => format!("{seconds} s"),
        seconds @ 60..3600 => format!("{} min", seconds / 60),
        seconds @ 3600..172_800 => format!("{} h {} min", seconds / 3600, seconds % 3600 / 60),
        seconds => format!("{} days", seconds / 86_400),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn formats_durations_with_decreasing_precision() {
        let format_secs = |seconds| format_duration(Duration::from_secs(seconds));
        assert_eq!(format_secs(2 * 3600 + 60), "2 h 1 min");
        assert_eq!([format_secs(59), format_secs(3599), format_secs(172_800)], ["59 s", "59 min", "2 days"]);
    }
}
