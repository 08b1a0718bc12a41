//! Gives the certificate of the section `tls` to the add-ons that present it.

use std::time::{Duration, SystemTime};

use cli::{Context, Error};
use pki::x509::{Bundle, Chain, PrivateKey};
use platform::{Platform, Tls};
use serde_json::{Value, json};

use super::catalog::{check_danger, secret};
use super::failover::{add_defaults, append, has_argument};
use super::sections::read_private_key;

pub(super) const SECRET: &str = "bareplane-tls";
const MOUNT_PATH: &str = "/etc/traefik/bareplane-tls";
const EXPIRY_WARNING: Duration = Duration::from_hours(21 * 24);

/// A certificate chain in order, with its key.
pub(super) struct Identity {
    chain: Chain,
    key: PrivateKey,
}

impl Identity {
    pub(super) fn read(platform: &Platform, tls: &Tls) -> cli::Result<Self> {
        let path = &tls.cert_file;
        let bundle = Bundle::read(path.as_ref()).context("reading tls.cert_file")?;
        if bundle.damaged_count > 0 {
            return Err(pki::x509::Error::DamagedCertificate.in_file(path.as_ref()))
                .context("reading tls.cert_file");
        }

        let key = read_private_key(&tls.key, "tls.key")?;
        key.public_key().context("reading tls.key")?;
        let chain =
            Chain::for_key(bundle.certificates, &key).context(format!("reading {path} and tls.key"))?;

        let now = SystemTime::now();
        for other in chain.unrelated() {
            let omission =
                format!("{path}: {} is no issuer of its certificate, and is left out", other.subject);
            cli::warn_once(
                omission,
                "remove it, or add the intermediate certificate that is missing below it",
            );
        }

        for (defect, hint) in defects(&chain, now) {
            check_danger(platform, "tls.cert_file", format!("{path}: {defect}"), hint)?;
        }

        let first = chain.first_to_expire();
        if (now..now + EXPIRY_WARNING).contains(&first.not_after) {
            let end = cli::rfc3339(first.not_after);
            cli::warn_once(format!("{path}: {} expires at {end}", first.subject), "replace it before then");
        }
        Ok(Self { chain, key })
    }

    pub(super) fn secret(&self) -> Value {
        secret(SECRET, &[("tls.crt", &self.chain.to_pem()), ("tls.key", &self.key.to_pem())])
    }

    pub(super) fn is_valid_for(&self, host: &str) -> bool {
        if let Ok(address) = host.parse() {
            return self.chain.leaf().ip_addresses.contains(&address);
        }
        let wildcard = host.split_once('.').map_or_default(|(_, domain)| format!("*.{domain}"));
        self.chain
            .leaf()
            .dns_names
            .iter()
            .any(|name| name.eq_ignore_ascii_case(host) || name.eq_ignore_ascii_case(&wildcard))
    }

    /// Makes this Traefik's default certificate, and redirects HTTP to HTTPS. The certificate is mounted as a file,
    /// which Traefik has from the start of its pod, unlike a `TLSStore`.
    pub(super) fn add_to_traefik(&self, values: &mut Value) -> cli::Result<()> {
        let files =
            json!({"certFile": format!("{MOUNT_PATH}/tls.crt"), "keyFile": format!("{MOUNT_PATH}/tls.key")});
        let store = json!({"defaultCertificate": files});
        let redirect = json!({"entryPoint": {"to": "websecure", "scheme": "https", "permanent": true}});
        let defaults = json!({
            // Traefik does not watch the files, so a new certificate replaces the pods.
            "deployment": {"podAnnotations": {"bareplane/certificate": files::sha256_hex(self.chain.to_pem().as_bytes())}},
            "providers": {"file": {"enabled": true, "content": {"tls": {"stores": {"default": store}}}}},
            "ports": {"web": {"http": {"redirections": redirect}}},
            "volumes": [],
            "extraObjects": [],
        });

        add_defaults(values, defaults);
        let provider = &values["providers"]["file"];
        let is_in_effect = provider["enabled"] == true
            && provider["content"]["tls"]["stores"]["default"] == store
            && !has_argument(values, "--providers.file.")
            && values["tlsStore"]["default"].is_null()
            && values["volumes"].is_array()
            && values["extraObjects"].is_array();

        if !is_in_effect {
            let hint = "write providers.file.content as a mapping, and remove your own default certificate";
            return Err(Error::invalid(
                "add-on traefik",
                "its values leave no place for the certificate of tls",
            )
            .hint(hint));
        }

        append(values, "/volumes", json!({"name": SECRET, "mountPath": MOUNT_PATH, "type": "secret"}));
        append(values, "/extraObjects", self.secret());
        Ok(())
    }
}

/// Returns the reasons for which clients refuse a chain, each with a hint.
fn defects(chain: &Chain, now: SystemTime) -> Vec<(String, &'static str)> {
    let mut defects = Vec::new();
    if !chain.leaf().has_alternative_names {
        let defect = "its certificate has no subject alternative name, so clients refuse it".to_owned();
        defects.push((defect, "issue one with the names and addresses that clients use"));
    }

    for early in chain.certificates().iter().filter(|certificate| certificate.not_before > now) {
        let defect = format!(
            "{} is valid only from {}, so clients refuse it",
            early.subject,
            cli::rfc3339(early.not_before)
        );
        defects.push((defect, "correct the clock of this machine, or of the one that issued it"));
    }

    let first = chain.first_to_expire();
    let end = cli::rfc3339(first.not_after);
    if first.not_after <= now {
        defects.push((format!("{} expired at {end}, so clients refuse it", first.subject), "replace it"));
    }
    defects
}
