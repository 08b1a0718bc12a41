//! Prepares the certificate files for the driver, and explains the errors of its TLS library, OpenSSL.

use std::fs::File;
use std::io::{self, Write};
use std::os::fd::AsRawFd;
use std::path::{Path, PathBuf};

use connection::tls::{Identity, read_ca_file};
use fault::Fault;
use mongodb::options::TlsOptions;
use nix::sys::memfd::{MFdFlags, memfd_create};

use crate::{Error, Result};

/// Reads the certificate files as all our clients do, and points the driver to PEM copies in memory: it takes
/// only paths, and wants the client certificate and its key in one file. The returned files must stay open
/// while clients are created.
pub(crate) fn prepare(options: &mut TlsOptions, key_file: Option<&Path>) -> Result<Vec<File>> {
    let mut files = Vec::new();
    let mut copy = |pem: connection::Result<Vec<u8>>| {
        let pem = pem.map_err(|error| match error.hint() {
            Some(hint) => Error::Tls(format!("{error}; {hint}")),
            None => Error::Tls(error.to_string()),
        })?;
        let file =
            memory_file(&pem).map_err(|error| Error::Tls(format!("copying a certificate: {error}")))?;
        let path = PathBuf::from(format!("/proc/self/fd/{}", file.as_raw_fd()));
        files.push(file);
        Ok::<_, Error>(path)
    };

    if let Some(path) = &mut options.ca_file_path {
        *path = copy(read_ca_file(path))?;
        replace_system_cas(path);
    }
    if let Some(path) = &mut options.cert_key_file_path {
        *path = copy(Identity::from_files(path, key_file.unwrap_or(path)).map(Identity::into_pem))?;
    }
    Ok(files)
}

/// The driver adds a CA file to the system's CAs, and only OpenSSL's variables can take those away.
#[allow(unsafe_code)]
fn replace_system_cas(ca_file: &Path) {
    // SAFETY: the driver's runtime has not started yet, and `Client::connect` requires that no other thread reads
    // the environment.
    unsafe {
        std::env::set_var("SSL_CERT_FILE", ca_file);
        // The driver ignores a path that does not exist.
        std::env::set_var("SSL_CERT_DIR", "/dev/null");
    }
}

fn memory_file(content: &[u8]) -> io::Result<File> {
    let mut file = File::from(memfd_create("certificate.pem", MFdFlags::MFD_CLOEXEC)?);
    file.write_all(content)?;
    Ok(file)
}

/// Returns the cause and the fix of an OpenSSL error. `None` if the text is none, or tells of a lost connection.
pub(crate) fn explain(text: &str) -> Option<String> {
    let explanation = if !text.contains("SSL routines") || text.contains("unexpected eof") {
        return None;
    } else if text.contains("certificate verify failed") {
        "the server's certificate is not from a trusted CA, is not for this host name, or has expired; \
         give its CA with --ca-file, and use a name that it lists"
    } else if text.contains("alert certificate required") {
        "the server requires a client certificate; give it with --cert-file and --key-file"
    } else if ["alert unknown ca", "alert bad certificate", "alert certificate"]
        .iter()
        .any(|s| text.contains(s))
    {
        "the server rejected the client certificate; use one that is valid and from a CA that the server trusts"
    } else if text.contains("wrong version number") {
        "the server does not use TLS on this port; turn it on there, or allow this with ?tls=false"
    } else {
        text
    };
    Some(explanation.to_owned())
}
