//! Reads the certificate files of the client settings as all our clients do, and gives librdkafka their PEM text.

use std::path::Path;

use fault::{FailureReason, Fault};
use pki::x509::{Bundle, Chain, PrivateKey};
use rdkafka::ClientConfig;

use crate::{Error, Result};

const CA: &str = "ssl.ca.location";
const CERTIFICATE: &str = "ssl.certificate.location";
const KEY: &str = "ssl.key.location";

/// Returns the settings with text in place of each file. A directory of CAs and a key with `ssl.key.password` stay
/// with librdkafka.
pub(crate) fn inline(config: &ClientConfig) -> Result<ClientConfig> {
    let mut inlined = config.clone();
    if !config.get("security.protocol").is_some_and(|protocol| protocol.to_lowercase().ends_with("ssl")) {
        return Ok(inlined);
    }

    // librdkafka has its own rules for a file beside a text.
    let file = |location: &str| {
        let has_text = config.get(&location.replace("location", "pem")).is_some();
        config.get(location).map(Path::new).filter(|path| !has_text && !path.is_dir() && *path != "probe")
    };
    let mut replace = |location: &str, pem: String| {
        inlined.remove(location).set(location.replace("location", "pem"), pem);
    };
    if let Some(path) = file(CA) {
        replace(CA, Bundle::read(path).map_err(|error| failure(CA, &error))?.to_pem());
    }

    if let (Some(path), Some(key_path), None) = (file(CERTIFICATE), file(KEY), config.get("ssl.key.password"))
    {
        let bundle = Bundle::read(path).map_err(|error| failure(CERTIFICATE, &error))?;
        let key = pki::x509::read_file(key_path, PrivateKey::parse).map_err(|error| failure(KEY, &error))?;
        let chain = Chain::for_key(bundle.certificates, &key).map_err(|error| failure(KEY, &error))?;
        replace(CERTIFICATE, chain.with_unrelated().to_pem());
        replace(KEY, key.to_pem());
    }
    Ok(inlined)
}

pub(crate) fn failure(setting: &str, error: &impl Fault) -> Error {
    let reason = FailureReason::new("invalid", error.kind(), format!("{setting}: {error}"));
    Error::Login(FailureReason { hint: error.hint(), ..reason })
}
