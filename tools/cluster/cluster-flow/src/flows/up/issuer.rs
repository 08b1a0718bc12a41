//! Derives the values of the add-on `cert-manager`, and its issuer.

use cli::Error;
use data_encoding::BASE64;
use pki::x509::Chain;
use platform::{Addon, Platform};
use serde_json::{Value, json};

use super::catalog::{WAIT_FOR, merge, secret};
use super::sections::{read_ca, read_private_key};

/// The name of the `ClusterIssuer`.
const NAME: &str = "default";
const CA_SECRET: &str = "bareplane-issuer-ca";

pub(super) fn chart_values() -> Value {
    json!({
        "crds": {"enabled": true},
        // With these, an Ingress needs only the annotation kubernetes.io/tls-acme.
        "ingressShim": {"defaultIssuerName": NAME, "defaultIssuerKind": "ClusterIssuer", "defaultIssuerGroup": "cert-manager.io"},
    })
}

/// Returns the issuer, after the Secret that it needs.
pub(super) fn objects(platform: &Platform, addon: &Addon) -> cli::Result<Vec<Value>> {
    let ca_file = addon.values.get("ca_file").and_then(Value::as_str);
    let mut objects = Vec::new();

    let spec = if let Some(settings) = addon.values.get("acme") {
        json!({"acme": acme(platform, settings, ca_file)?})
    } else {
        objects.push(ca_secret(
            ca_file.unwrap_or_default(),
            addon.value("ca_key").as_str().unwrap_or_default(),
        )?);
        json!({"ca": {"secretName": CA_SECRET}})
    };

    objects.push(json!({
        "apiVersion": "cert-manager.io/v1",
        "kind": "ClusterIssuer",
        "metadata": {"name": NAME, "annotations": {WAIT_FOR: "condition=Ready"}},
        "spec": spec,
    }));
    Ok(objects)
}

fn acme(platform: &Platform, settings: &Value, ca_file: Option<&str>) -> cli::Result<Value> {
    let ingress = match platform.built_in_addon("traefik") {
        Some(_) => json!({"ingressClassName": "traefik"}),
        None => json!({}),
    };
    let mut acme = json!({
        "privateKeySecretRef": {"name": "bareplane-issuer-account"},
        "solvers": [{"http01": {"ingress": ingress}}],
    });

    if let Some(path) = ca_file {
        acme["caBundle"] = BASE64.encode(read_ca(path)?.to_pem().as_bytes()).into();
    }

    merge(&mut acme, settings.clone());
    Ok(acme)
}

/// cert-manager reports an issuer as ready even if it has expired, or if the key is not its own.
fn ca_secret(path: &str, key_reference: &str) -> cli::Result<Value> {
    let context = format!("add-on cert-manager: reading {path} and ca_key");
    let key = read_private_key(key_reference, "ca_key")?;
    let chain =
        Chain::for_key(read_ca(path)?.certificates, &key).map_err(|error| Error::invalid(&context, error))?;

    if !chain.leaf().is_ca {
        return Err(Error::invalid(context, "this certificate may not sign others"));
    }

    let first = chain.first_to_expire();
    if first.not_after <= std::time::SystemTime::now() {
        return Err(Error::invalid(
            context,
            format!("{} expired at {}", first.subject, cli::rfc3339(first.not_after)),
        ));
    }
    Ok(secret(CA_SECRET, &[("tls.crt", &chain.to_pem()), ("tls.key", &key.to_pem())]))
}
