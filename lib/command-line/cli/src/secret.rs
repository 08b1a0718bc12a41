//! Reads secrets from environment variables and files.

use std::path::Path;

use fault::SecretRef;

use crate::{Context, Error, Result};

const MAX_SECRET_BYTES: u64 = 64 << 10;

/// Reads a secret, without its trailing line break. Errors name the reference, never the secret.
///
/// # Errors
/// Fails if the variable is not set, or the file cannot be read.
pub fn read_secret(reference: &SecretRef) -> Result<String> {
    let context = format!("reading the secret {reference}");
    let secret_text = match reference {
        SecretRef::Env(name) => std::env::var(name)
            .map_err(|_| Error::invalid(&context, "the variable is not set, or not text"))?,
        SecretRef::File(path) => {
            let bytes = files::read(Path::new(path), MAX_SECRET_BYTES).context(&context)?;
            String::from_utf8(bytes).map_err(|_| Error::invalid(&context, "not text"))?
        }
    };
    Ok(secret_text
        .strip_suffix('\n')
        .map_or(&*secret_text, |secret_text| secret_text.strip_suffix('\r').unwrap_or(secret_text))
        .to_owned())
}
