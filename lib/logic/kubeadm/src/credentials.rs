//! The credentials that a node needs to join a cluster, and the private file that stores them.

use std::fs;
use std::path::Path;
use std::time::SystemTime;

use files::Attributes;
use serde::{Deserialize, Serialize};

use crate::error::invalid;
use crate::{CertificateKey, Error, Result, Token};

/// The newest supported version of the file format.
const FORMAT_VERSION: u64 = 1;
/// SHA-256 of empty input, which a shell pipeline prints if its first command fails.
const EMPTY_SHA256: &str = "e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855";

/// The endpoint, CA pin and secrets that a node needs to join a cluster.
#[derive(Clone, Debug)]
pub struct Credentials {
    /// The API endpoint, as HOST:PORT.
    pub endpoint: String,
    /// The pin of the cluster's certificate authority: `sha256:` and 64 hex digits.
    pub ca_cert_hash: String,
    /// The bootstrap token with which a joining node authenticates and verifies cluster-info.
    pub token: Option<Token>,
    /// Expiry time of the token; `None` if it never expires or the time is unknown.
    pub token_expires: Option<SystemTime>,
    /// The key that encrypts the uploaded control plane certificates.
    pub certificate_key: Option<CertificateKey>,
    /// Time at which the uploaded certificates are deleted; `None` if unknown.
    pub certificate_key_expires: Option<SystemTime>,
}

#[derive(Serialize, Deserialize)]
struct CredentialsFile {
    endpoint: String,
    ca_cert_hash: String,
    token: Option<String>,
    token_expires: Option<String>,
    certificate_key: Option<String>,
    certificate_key_expires: Option<String>,
}

impl Credentials {
    /// Reads credentials from a file.
    ///
    /// # Errors
    /// Fails if the file cannot be read or is not a credentials file.
    pub fn load(path: &Path) -> Result<Self> {
        let invalid_file = |reason: String| Error::Invalid(format!("{}: {reason}", path.display()));
        let file_json = files::read_versioned(path, FORMAT_VERSION)?;

        // serde's error message could quote a secret, so report only the position.
        let credentials_file: CredentialsFile = serde_json::from_slice(&file_json).map_err(|error| {
            invalid_file(format!("no credentials (line {} column {})", error.line(), error.column()))
        })?;
        let parse_time = |field: Option<String>| {
            field
                .map(|text| {
                    values::time::parse_system_time(&text)
                        .ok_or_else(|| invalid_file(format!("`{text}` is not a time")))
                })
                .transpose()
        };

        validate_ca_pin(&credentials_file.ca_cert_hash)?;
        Ok(Self {
            endpoint: credentials_file.endpoint,
            ca_cert_hash: credentials_file.ca_cert_hash,
            token: credentials_file.token.map(|text| text.parse()).transpose()?,
            token_expires: parse_time(credentials_file.token_expires)?,
            certificate_key: credentials_file.certificate_key.map(|text| text.parse()).transpose()?,
            certificate_key_expires: parse_time(credentials_file.certificate_key_expires)?,
        })
    }

    /// Returns a record without secrets, with the remaining lifetimes as of `now`.
    pub fn to_record(&self, path: Option<&Path>, now: SystemTime) -> cluster_records::Credentials {
        let remaining_seconds = |time: SystemTime| match time.duration_since(now) {
            Ok(remaining) => i64::try_from(remaining.as_secs()).unwrap_or(i64::MAX),
            Err(expired) => -i64::try_from(expired.duration().as_secs()).unwrap_or(i64::MAX),
        };

        cluster_records::Credentials {
            endpoint: self.endpoint.clone(),
            ca_cert_hash: self.ca_cert_hash.clone(),
            token_id: self.token.as_ref().map(|token| token.id().to_owned()),
            token_expires: self.token_expires.map(rfc3339),
            token_remaining_seconds: self.token_expires.map(remaining_seconds),
            certificate_key: self.certificate_key.is_some(),
            certificate_key_expires: self.certificate_key_expires.map(rfc3339),
            certificate_key_remaining_seconds: self.certificate_key_expires.map(remaining_seconds),
            path: path.map(|path| path.display().to_string()),
        }
    }

    /// Returns the secret strings, so that the caller can redact them.
    pub fn secrets(&self) -> Vec<String> {
        let token = self.token.iter().map(|token| token.secret().to_owned());
        token.chain(self.certificate_key.iter().map(|key| key.reveal().to_owned())).collect()
    }

    /// Writes the credentials to a file that only its owner can read. Creates the directory if necessary,
    /// because the cluster already has the token and there is no other copy of it.
    ///
    /// # Errors
    /// Fails if the file cannot be written.
    pub fn store(&self, path: &Path) -> Result<()> {
        let credentials_file = CredentialsFile {
            endpoint: self.endpoint.clone(),
            ca_cert_hash: self.ca_cert_hash.clone(),
            token: self.token.as_ref().map(Token::reveal),
            token_expires: self.token_expires.map(rfc3339),
            certificate_key: self.certificate_key.as_ref().map(|key| key.reveal().to_owned()),
            certificate_key_expires: self.certificate_key_expires.map(rfc3339),
        };

        let mut file_json = serde_json::to_vec_pretty(&credentials_file)
            .map_err(|error| Error::Invalid(error.to_string()))?;
        file_json.push(b'\n');
        if let Some(directory) = path.parent() {
            let io_error = |source| files::Error::Io { path: directory.to_owned(), source };
            fs::create_dir_all(directory).map_err(io_error)?;
        }
        Ok(files::replace(path, &file_json, &Attributes::mode(0o600))?)
    }
}

fn rfc3339(time: SystemTime) -> String {
    values::time::format_seconds(time)
}

/// Validates a CA pin: `sha256:` and 64 lower-case hex digits.
///
/// # Errors
/// Fails if the pin is malformed or is the hash of empty input.
pub fn validate_ca_pin(pin: &str) -> Result<()> {
    let Some(hash) = pin.strip_prefix("sha256:") else {
        return invalid(format!("{pin}: a CA hash begins with sha256:"));
    };
    if hash == EMPTY_SHA256 {
        return invalid(
            "this is the hash of empty input: the command that read the CA's key failed (as `openssl rsa` does with an ECDSA key); use `kubeadm-join ca-hash ca.crt`",
        );
    }

    if hash.len() != 64 || !hash.bytes().all(|byte| matches!(byte, b'0'..=b'9' | b'a'..=b'f')) {
        return invalid(format!("{pin}: a CA hash has 64 lower-case hexadecimal digits"));
    }
    Ok(())
}

/// Returns the pin of the first CA certificate in a PEM text or a kubeconfig.
///
/// # Errors
/// Fails if there is no CA certificate.
pub fn ca_pin(text: &[u8]) -> Result<String> {
    let certificates =
        pki::x509::parse_certificates(text).or_else(|error| match kubeconfig_certificates(text) {
            embedded if embedded.is_empty() => Err(error),
            embedded => Ok(embedded),
        })?;
    match certificates.iter().find(|certificate| certificate.is_ca) {
        Some(ca) => Ok(ca.public_key_pin()),
        None => invalid(format!("{} is not a certificate authority", certificates[0].subject)),
    }
}

/// Returns the certificates embedded in a kubeconfig; empty if `text` is not a kubeconfig.
fn kubeconfig_certificates(text: &[u8]) -> Vec<pki::x509::Certificate> {
    let entries = pki::x509::kubeconfig_certificates(&String::from_utf8_lossy(text)).unwrap_or_default();
    let embedded_certificates = entries.into_iter().filter_map(|entry| match entry.source {
        pki::x509::CertificateSource::Embedded(certificates) => Some(certificates),
        pki::x509::CertificateSource::File(_) => None,
    });
    embedded_certificates.flatten().collect()
}

/// The flags of `kubeadm join` that take no value.
const BOOLEAN_FLAGS: [&str; 3] =
    ["--control-plane", "--discovery-token-unsafe-skip-ca-verification", "--dry-run"];

/// Parses the join commands in the output of `kubeadm init` or `kubeadm token create --print-join-command`.
/// Lines may be continued with a backslash.
///
/// # Errors
/// Fails if there is no join command, or one of its values is missing or invalid.
pub fn parse_join_command(text: &str) -> Result<Credentials> {
    let text = text.replace("\\\n", " ").replace("\\\r\n", " ");
    let mut credentials: Option<Credentials> = None;
    for line in text.lines() {
        let mut args = line.split_whitespace().skip_while(|arg| *arg != "kubeadm").skip(1);
        if args.next() != Some("join") {
            continue;
        }

        let mut endpoint = None;
        let mut token = None;
        let mut pin = None;
        let mut certificate_key = None;
        while let Some(arg) = args.next() {
            let (arg, value) = match arg.split_once('=') {
                Some((flag, value)) => (flag, Some(value)),
                None if arg.starts_with('-') && !BOOLEAN_FLAGS.contains(&arg) => (arg, args.next()),
                None => (arg, None),
            };
            match arg {
                "--token" => token = value,
                "--discovery-token-ca-cert-hash" => pin = value,
                "--certificate-key" => certificate_key = value,
                arg if !arg.starts_with('-') => endpoint = endpoint.or(Some(arg)),
                _ => {}
            }
        }

        let (Some(endpoint), Some(token), Some(pin)) = (endpoint, token, pin) else {
            return invalid("a join command without endpoint, --token or --discovery-token-ca-cert-hash");
        };
        validate_ca_pin(pin)?;

        let certificate_key = certificate_key.map(str::parse).transpose()?;
        let previous_key = credentials.take().and_then(|previous| previous.certificate_key);
        credentials = Some(Credentials {
            endpoint: endpoint.to_owned(),
            ca_cert_hash: pin.to_owned(),
            token: Some(token.parse()?),
            token_expires: None,
            certificate_key: certificate_key.or(previous_key),
            certificate_key_expires: None,
        });
    }

    credentials.ok_or_else(|| Error::Invalid("no `kubeadm join` command in it".into()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::os::unix::fs::PermissionsExt;

    const INIT_OUTPUT: &str = "Your Kubernetes control-plane has initialized successfully!\n\n\
        You can now join any number of control-plane nodes running the following command on each as root:\n\n  \
        kubeadm join 10.77.0.100:6443 --token abcdef.0123456789abcdef \\\n\t\
        --discovery-token-ca-cert-hash sha256:1111111111111111111111111111111111111111111111111111111111111111 \\\n\t\
        --control-plane --certificate-key cdcdcdcdcdcdcdcdcdcdcdcdcdcdcdcdcdcdcdcdcdcdcdcdcdcdcdcdcdcdcdcd\n\n\
        Then you can join any number of worker nodes by running the following on each as root:\n\n\
        kubeadm join 10.77.0.100:6443 --token abcdef.0123456789abcdef \\\n\t\
        --discovery-token-ca-cert-hash sha256:1111111111111111111111111111111111111111111111111111111111111111 \n";

    #[test]
    fn merges_both_join_commands_of_kubeadm_init() {
        let credentials = parse_join_command(INIT_OUTPUT).unwrap();
        assert_eq!(credentials.endpoint, "10.77.0.100:6443");
        assert_eq!(credentials.token.unwrap().id(), "abcdef");
        assert_eq!(credentials.certificate_key.unwrap().reveal(), "cd".repeat(32));
    }

    #[test]
    fn parses_the_output_of_print_join_command() {
        let line = format!(
            "kubeadm join [fd77::100]:6443 --token=abcdef.0123456789abcdef --discovery-token-ca-cert-hash sha256:{} \n",
            "1".repeat(64)
        );
        let credentials = parse_join_command(&line).unwrap();
        assert_eq!(
            (credentials.endpoint.as_str(), credentials.certificate_key.is_none()),
            ("[fd77::100]:6443", true)
        );
    }

    #[test]
    fn does_not_take_a_flag_value_for_the_endpoint() {
        let line = format!(
            "kubeadm join --node-name cp2 --dry-run --v=5 --control-plane 10.77.0.100:6443 \
             --token abcdef.0123456789abcdef --discovery-token-ca-cert-hash sha256:{}",
            "1".repeat(64)
        );
        assert_eq!(parse_join_command(&line).unwrap().endpoint, "10.77.0.100:6443");
    }

    #[test]
    fn rejects_a_missing_or_incomplete_join_command() {
        assert!(parse_join_command("hello\n").unwrap_err().to_string().contains("no `kubeadm join`"));
        assert!(parse_join_command("kubeadm join 10.0.0.1:6443 --token abcdef.0123456789abcdef\n").is_err());
    }

    #[test]
    fn round_trips_through_a_private_file() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("not/there/credentials.json");
        let mut credentials = parse_join_command(INIT_OUTPUT).unwrap();
        credentials.token_expires = values::time::parse_system_time("2026-11-24T00:00:00Z");
        credentials.store(&path).unwrap();
        assert_eq!(path.metadata().unwrap().permissions().mode() & 0o777, 0o600);
        let loaded_credentials = Credentials::load(&path).unwrap();
        assert_eq!(loaded_credentials.token, credentials.token);
        assert_eq!(loaded_credentials.token_expires, credentials.token_expires);
    }

    #[test]
    fn reports_an_invalid_file_without_its_secrets() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("c.json");
        std::fs::write(&path, r#"{"endpoint":"a:1","token":["abcdef.0123456789abcdef"]}"#).unwrap();
        let error = Credentials::load(&path).unwrap_err().to_string();
        assert!(error.contains("no credentials (line 1") && !error.contains("0123456789"), "{error}");
    }

    proptest::proptest! {
        /// The input consists of fragments of a join command, in any order.
        #[test]
        fn arbitrary_output_is_parsed_or_rejected(
            text in "(kubeadm join |--token |--token=|abcdef\\.0123456789abcdef |10\\.0\\.0\\.1:6443 |--discovery-token-ca-cert-hash |sha256:[0-9a-f]{0,64} |\\\\\n|\n){0,12}"
        ) {
            if let Ok(credentials) = parse_join_command(&text) {
                proptest::prop_assert!(validate_ca_pin(&credentials.ca_cert_hash).is_ok());
                proptest::prop_assert_eq!(credentials.token.unwrap().reveal(), "abcdef.0123456789abcdef");
            }
        }
    }
}
