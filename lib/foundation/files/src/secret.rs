//! Reads secrets from environment variables and files. Messages name the reference, never the secret.

use std::os::unix::ffi::OsStringExt;
use std::path::Path;

use fault::log::warn_once;
use fault::{Context, Error, Result, SecretRef};

const MAX_SECRET_BYTES: u64 = 64 << 10;

/// Reads a secret to log in with, without its final line end. An empty one gets a warning, since some servers
/// accept it; `file:/dev/null` is empty on purpose.
///
/// # Errors
/// As [`read_secret_text`].
pub fn read_secret(reference: &SecretRef) -> Result<String> {
    let secret = read_line(reference)?;
    if secret.trim().is_empty() && !matches!(reference, SecretRef::File(path) if path == "/dev/null") {
        warn_once(format!("the secret {reference} is empty"), empty_hint(reference));
    }
    Ok(secret)
}

/// Like [`read_secret`], for a secret that the command stores elsewhere, or demands of its clients.
///
/// # Errors
/// As [`read_secret_text`], or if it is empty.
pub fn read_required_secret(reference: &SecretRef) -> Result<String> {
    let secret = read_line(reference)?;
    if secret.trim().is_empty() {
        return Err(Error::invalid(context(reference), "it is empty").hint(empty_hint(reference)));
    }
    Ok(secret)
}

/// Like [`read_required_secret`], for a password or token that is copied to other machines.
///
/// # Errors
/// As [`read_required_secret`], or if it is a private key.
pub fn read_shared_password(reference: &SecretRef) -> Result<String> {
    let secret = read_required_secret(reference)?;
    if secret.contains("PRIVATE KEY-----") {
        return Err(Error::invalid(context(reference), "it has a private key, not a password or token")
            .hint("name the file or variable that has the password"));
    }
    Ok(secret)
}

/// Reads a secret with its line ends. It may be in UTF-16, and a byte order mark is no part of it.
///
/// # Errors
/// As [`read_secret_bytes`], or if it is not text.
pub fn read_secret_text(reference: &SecretRef) -> Result<String> {
    crate::text::decode_text(&read_secret_bytes(reference)?).context(context(reference))
}

/// Reads a secret unchanged, for a parser of keys.
///
/// # Errors
/// Fails if the variable is not set, or the file cannot be read.
pub fn read_secret_bytes(reference: &SecretRef) -> Result<Vec<u8>> {
    match reference {
        SecretRef::Env(name) => std::env::var_os(name)
            .map(OsStringExt::into_vec)
            .ok_or_else(|| Error::invalid(context(reference), "the variable is not set")),
        SecretRef::File(path) => crate::read(Path::new(path), MAX_SECRET_BYTES).context(context(reference)),
    }
}

/// Reads a secret without its final line end. Other white space may be meant, so it stays, with a warning.
fn read_line(reference: &SecretRef) -> Result<String> {
    let text = read_secret_text(reference)?;
    let secret = text.strip_suffix('\n').map_or(&*text, |line| line.trim_suffix('\r'));
    let trimmed = secret.trim();
    if trimmed != secret && !trimmed.is_empty() && !trimmed.contains('\n') {
        warn_once(
            format!("the secret {reference} starts or ends with a space or an empty line"),
            "remove that, unless it is part of the secret",
        );
    }
    Ok(secret.to_owned())
}

fn context(reference: &SecretRef) -> String {
    format!("reading the secret {reference}")
}

fn empty_hint(reference: &SecretRef) -> &'static str {
    match reference {
        SecretRef::Env(_) => "check the command that sets the variable",
        SecretRef::File(_) => "write the secret into the file",
    }
}
