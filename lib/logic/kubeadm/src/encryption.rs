//! The keys that encrypt Secrets in etcd, and the order in which they may change.
//!
//! A [`Keyring`] is the list of providers in an API server's `EncryptionConfiguration`: the first one writes,
//! and all of them read. No encryption is the list with `identity` alone, so switching encryption on or off
//! is a rotation like any other. [`next_step`] derives each step from the keyrings in effect, and needs no
//! record of earlier steps.

#[cfg(test)]
mod tests;

use std::fmt;

use data_encoding::BASE64;
use platform::{Encryption, EncryptionProvider};
use serde_json::{Value, json};

use crate::error::invalid;
use crate::static_pod::{StaticPod, StaticPods};
use crate::{Error, NodeRoot, Result, yaml_writer};

/// The file with the keys on each control plane. Backups of the PKI include it.
pub const ENCRYPTION_CONFIG: &str = "/etc/kubernetes/pki/encryption.yaml";
/// The API server's flag that names the file with the keys.
pub const ENCRYPTION_FLAG: &str = "--encryption-provider-config";
/// The first line of a file that [`Keyring::to_yaml`] wrote.
const HEADER: &str = "# Managed by Bareplane: see cluster.encryption in bareplane-platform(5).\n";
const KEY_BYTES: usize = 32;

/// One entry of a keyring.
#[derive(Clone, PartialEq, Eq)]
enum Provider {
    Identity,
    Key { cipher: EncryptionProvider, name: String, secret: String },
}

impl Provider {
    fn generate(settings: Option<Encryption>) -> Result<Self> {
        let Some(settings) = settings else { return Ok(Self::Identity) };
        let mut secret = [0; KEY_BYTES];
        getrandom::fill(&mut secret).map_err(|_| Error::Random)?;
        Ok(Self::Key { cipher: settings.provider, name: key_name(settings), secret: BASE64.encode(&secret) })
    }

    /// Returns the provider's name without its secret, as in the prefix of the values in etcd.
    fn label(&self) -> String {
        match self {
            Self::Identity => target_label(None),
            Self::Key { cipher, name, .. } => format!("{}:{name}", cipher.name()),
        }
    }
}

fn key_name(settings: Encryption) -> String {
    format!("key{}", settings.key_generation)
}

/// Returns the name of the provider that the platform document specifies, such as `secretbox:key1`.
pub fn target_label(settings: Option<Encryption>) -> String {
    settings.map_or("identity".to_owned(), |settings| {
        format!("{}:{}", settings.provider.name(), key_name(settings))
    })
}

/// The providers of an API server, never empty. `Display` and `Debug` omit the secrets.
#[derive(Clone, PartialEq, Eq)]
pub struct Keyring(Vec<Provider>);

impl Default for Keyring {
    /// Returns the keyring of an API server without encryption.
    fn default() -> Self {
        Self(vec![Provider::Identity])
    }
}

impl fmt::Display for Keyring {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0.iter().map(Provider::label).collect::<Vec<_>>().join(", "))
    }
}

impl fmt::Debug for Keyring {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Keyring({self})")
    }
}

impl Keyring {
    /// Generates the keyring of a new cluster.
    ///
    /// # Errors
    /// Fails if the system's random number generator fails.
    pub fn generate(settings: Encryption) -> Result<Self> {
        Ok(Self(vec![Provider::generate(Some(settings))?]))
    }

    /// Lets the keyring also read Secrets that are not encrypted.
    #[must_use]
    pub fn with_identity(mut self) -> Self {
        self.0.push(Provider::Identity);
        self
    }

    /// Parses an `EncryptionConfiguration`.
    ///
    /// # Errors
    /// Fails unless it encrypts Secrets alone, and with local keys. The message never quotes the text.
    pub fn parse(text: &str) -> Result<Self> {
        let document = yaml::parse(text).map_or_default(|tree| tree.value.to_json());
        if document["kind"] != "EncryptionConfiguration" {
            return invalid("not an EncryptionConfiguration");
        }

        let entry = match document["resources"].as_array().map(Vec::as_slice) {
            Some([entry]) if entry["resources"] == json!(["secrets"]) => entry,
            _ => return invalid("it encrypts other resources than Secrets"),
        };
        let mut providers = Vec::new();
        for provider in entry["providers"].as_array().into_iter().flatten() {
            providers.extend(parse_provider(provider)?);
        }

        if providers.is_empty() { invalid("it has no provider") } else { Ok(Self(providers)) }
    }

    /// Renders the `EncryptionConfiguration`, with its secrets. Each key is a provider of its own, so that
    /// keys of different ciphers keep their order.
    pub fn to_yaml(&self) -> String {
        let providers = self.0.iter().map(|provider| match provider {
            Provider::Identity => json!({"identity": {}}),
            Provider::Key { cipher, name, secret } => {
                json!({cipher.name(): {"keys": [{"name": name, "secret": secret}]}})
            }
        });
        let document = json!({
            "apiVersion": "apiserver.config.k8s.io/v1",
            "kind": "EncryptionConfiguration",
            "resources": [{"resources": ["secrets"], "providers": providers.collect::<Vec<_>>()}],
        });
        format!("{HEADER}{}", yaml_writer::to_yaml(&document))
    }

    /// Returns whether the keyring has any key.
    pub fn has_keys(&self) -> bool {
        self.0.iter().any(|provider| *provider != Provider::Identity)
    }

    /// Returns whether the keyring has nothing but the provider of the platform document.
    pub fn is_final(&self, settings: Option<Encryption>) -> bool {
        matches!(self.0.as_slice(), [provider] if provider.label() == target_label(settings))
    }

    /// Returns whether this keyring has every provider of `other`.
    pub fn includes(&self, other: &Self) -> bool {
        other.0.iter().all(|provider| self.0.contains(provider))
    }

    /// Returns whether an API server with this keyring can read what one with `other` writes.
    pub fn can_read(&self, other: &Self) -> bool {
        self.0.contains(&other.0[0])
    }
}

fn parse_provider(provider: &Value) -> Result<Vec<Provider>> {
    if provider["identity"].is_object() {
        return Ok(vec![Provider::Identity]);
    }

    let Some(cipher) = EncryptionProvider::ALL.into_iter().find(|cipher| provider[cipher.name()].is_object())
    else {
        return invalid("it has a provider without a local key, such as kms");
    };
    let keys = provider[cipher.name()]["keys"].as_array().into_iter().flatten();

    keys.map(|key| match (key["name"].as_str(), key["secret"].as_str()) {
        (Some(name), Some(secret)) => {
            Ok(Provider::Key { cipher, name: name.to_owned(), secret: secret.to_owned() })
        }
        _ => invalid("it has a key without name or secret"),
    })
    .collect()
}

/// A step of a rotation. All control planes must have its keyring before the next step.
#[derive(Debug, PartialEq, Eq)]
pub enum Step {
    /// Every API server learns to read with the new provider.
    Add(Keyring),
    /// Every API server writes with the new provider.
    Promote(Keyring),
    /// All Secrets are rewritten; only then are the other providers removed.
    Prune(Keyring),
}

/// Returns the next step from the keyrings of all control planes towards `settings`; `None` at the end.
///
/// # Errors
/// Fails if the control planes contradict each other, so that no step is safe.
pub fn next_step(keyrings: &[Keyring], settings: Option<Encryption>) -> Result<Option<Step>> {
    let mut providers: Vec<Provider> = Vec::new();
    for provider in keyrings.iter().flat_map(|keyring| &keyring.0) {
        if !providers.contains(provider) {
            providers.push(provider.clone());
        }
    }

    let is_on_all = |provider: &Provider| keyrings.iter().all(|keyring| keyring.0.contains(provider));
    if let Some(keyring) = keyrings.iter().find(|keyring| !is_on_all(&keyring.0[0])) {
        return invalid(format!(
            "a control plane writes with {}, which another cannot read",
            keyring.0[0].label()
        ));
    }

    let label = target_label(settings);
    let target = match providers.iter().filter(|provider| provider.label() == label).collect::<Vec<_>>()[..] {
        [] => Provider::generate(settings)?,
        [provider] => provider.clone(),
        _ => return invalid(format!("the control planes have different keys named {label}")),
    };
    providers.retain(|provider| *provider != target);

    Ok(if !is_on_all(&target) {
        providers.push(target);
        Some(Step::Add(Keyring(providers)))
    } else if keyrings.iter().any(|keyring| keyring.0[0] != target) {
        providers.insert(0, target);
        Some(Step::Promote(Keyring(providers)))
    } else if keyrings.iter().any(|keyring| keyring.0.len() > 1) {
        Some(Step::Prune(Keyring(vec![target])))
    } else {
        None
    })
}

/// The encryption that a node's API server is configured with.
#[derive(Debug)]
pub struct ActiveEncryption {
    /// The node's file that the API server's flag names; `None` without the flag.
    pub path: Option<String>,
    /// The providers in that file, or the reason why they are not a [`Keyring`].
    pub keyring: Result<Keyring, String>,
    /// Whether the file was written for `cluster.encryption`, and not by the user.
    pub is_managed: bool,
}

impl NodeRoot {
    /// Reads the encryption of the node's API server; `None` if the node has none.
    ///
    /// # Errors
    /// Fails if a file cannot be read.
    pub fn active_encryption(&self) -> Result<Option<ActiveEncryption>> {
        let manifest = StaticPods::new(self).manifest(StaticPod::ApiServer);
        let Some(manifest) = manifest.map_err(|error| Error::Invalid(error.to_string()))? else {
            return Ok(None);
        };
        let Some(flag) = manifest.flag(ENCRYPTION_FLAG).filter(|path| !path.is_empty()) else {
            return Ok(Some(ActiveEncryption {
                path: None,
                keyring: Ok(Keyring::default()),
                is_managed: false,
            }));
        };

        let path = manifest.host_path(flag).unwrap_or_else(|| flag.to_owned());
        let text = self.read_text(&path)?;
        let is_managed =
            path == ENCRYPTION_CONFIG && text.as_ref().is_some_and(|text| text.starts_with(HEADER));
        let keyring = match text {
            Some(text) => Keyring::parse(&text).map_err(|error| format!("{path}: {error}")),
            None => Err(format!("{path} is missing")),
        };
        Ok(Some(ActiveEncryption { path: Some(path), keyring, is_managed }))
    }

    /// Reads [`ENCRYPTION_CONFIG`], whether or not an API server uses it; `None` if it is missing.
    ///
    /// # Errors
    /// Fails if the file cannot be read or is not a keyring.
    pub fn stored_keyring(&self) -> Result<Option<Keyring>> {
        let keyring = self.read_text(ENCRYPTION_CONFIG)?.map(|text| Keyring::parse(&text)).transpose();
        keyring.map_err(|error| Error::Invalid(format!("{ENCRYPTION_CONFIG}: {error}")))
    }
}
