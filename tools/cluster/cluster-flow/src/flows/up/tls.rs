//! Gives the certificate of the section `tls` to the add-ons that present it.

use std::time::SystemTime;

use cli::{Context, Error};
use platform::{Login, Tls};
use serde_json::{Value, json};

use super::catalog::{LoginReader, secret};
use super::failover::{add_defaults, append, has_argument};

pub(super) const SECRET: &str = "bareplane-tls";
const MOUNT_PATH: &str = "/etc/traefik/bareplane-tls";

/// A valid certificate chain with its key, in PEM.
pub(super) struct Identity {
    chain: String,
    key: String,
    leaf: x509::Certificate,
}

impl Identity {
    pub(super) fn read(tls: &Tls, read_login: LoginReader) -> cli::Result<Self> {
        let files =
            Login { token: Some(tls.key.clone()), ca_file: Some(tls.cert_file.clone()), ..Login::default() };
        // Go's parser overlooks a block behind a byte order mark.
        let [key, chain] =
            read_login(&files)?.map(|pem| pem.replace(['\u{feff}', '\r'], "").trim().to_owned() + "\n");
        let context = format!("reading {}", tls.cert_file);
        let leaf = x509::parse_certificates(chain.as_bytes()).context(&context)?.swap_remove(0);
        let public_key = x509::public_key(key.as_bytes())
            .context("reading tls.key")
            .map_err(|error| error.hint("expected RSA, P-256 or P-384 in PEM, without a passphrase"))?;
        if public_key != leaf.public_key {
            let hint = "put the server's certificate before its intermediates";
            return Err(Error::invalid(context, "its first certificate is not that of tls.key").hint(hint));
        }
        // A refusal would also stop every repair of the cluster.
        if !(leaf.not_before..leaf.not_after).contains(&SystemTime::now()) {
            let [from, to] = [leaf.not_before, leaf.not_after].map(cli::rfc3339);
            cli::warn(format!("{} is valid only from {from} to {to}, so clients refuse it", tls.cert_file));
        }
        Ok(Self { chain, key, leaf })
    }

    pub(super) fn secret(&self) -> Value {
        secret(SECRET, &[("tls.crt", &self.chain), ("tls.key", &self.key)])
    }

    pub(super) fn is_valid_for(&self, host: &str) -> bool {
        if let Ok(address) = host.parse() {
            return self.leaf.ip_addresses.contains(&address);
        }
        let wildcard = host.split_once('.').map(|(_, domain)| format!("*.{domain}")).unwrap_or_default();
        self.leaf
            .dns_names
            .iter()
            .any(|name| name.eq_ignore_ascii_case(host) || name.eq_ignore_ascii_case(&wildcard))
    }

    /// Makes it Traefik's default, and redirects HTTP. A file is there when the pod starts, unlike a `TLSStore`.
    pub(super) fn add_to_traefik(&self, values: &mut Value) -> cli::Result<()> {
        let files =
            json!({"certFile": format!("{MOUNT_PATH}/tls.crt"), "keyFile": format!("{MOUNT_PATH}/tls.key")});
        let store = json!({"defaultCertificate": files});
        let redirect = json!({"entryPoint": {"to": "websecure", "scheme": "https", "permanent": true}});
        let defaults = json!({
            // Traefik does not watch the files, so a new certificate replaces the pods.
            "deployment": {"podAnnotations": {"bareplane/certificate": files::sha256_hex(self.chain.as_bytes())}},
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
