//! The login and TLS settings of single targets, from `--logins` and from the platform document.

use std::collections::BTreeMap;
use std::path::PathBuf;

use connection::tls::Fingerprint;
use fault::{Locate, SecretFiles, SecretRef};
use records::BmcEntry;
use snmp::{AuthProtocol, PrivacyProtocol};
use yaml::{Field, MappingReader, Problem, Problems};

/// The settings of one target that take precedence over the options. They hold only references to secrets.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TargetLogin {
    /// The user name for Redfish and IPMI.
    pub user: Option<String>,
    /// The password for Redfish and IPMI.
    pub password: Option<SecretRef>,
    /// The key of an IPMI controller.
    pub kg: Option<SecretRef>,
    /// The certificates to accept from a Redfish service.
    pub trust: Option<TargetTrust>,
    /// The files of the client certificate for Redfish, and of its key.
    pub client_files: Option<(PathBuf, PathBuf)>,
    /// Whether a Redfish service may use ciphers without forward secrecy or AEAD.
    pub legacy_ciphers: bool,
    /// The SNMP credentials.
    pub snmp: Option<SnmpLogin>,
}

/// The certificates that are accepted from one target.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum TargetTrust {
    /// Those in this file, and those they signed.
    CaFile(PathBuf),
    /// Those with these fingerprints.
    Fingerprints(Vec<Fingerprint>),
    /// Any.
    Insecure,
}

/// The SNMP version and credentials, as references to secrets.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SnmpLogin {
    /// SNMP v2c or v1.
    Community {
        /// The community; `None` is `public`.
        community: Option<SecretRef>,
        /// Whether the agent needs v1.
        is_v1: bool,
    },
    /// SNMP v3.
    User {
        /// The USM user name.
        name: String,
        /// The authentication protocol and password, if any.
        auth: Option<(AuthProtocol, SecretRef)>,
        /// The privacy protocol and password, if any.
        privacy: Option<(PrivacyProtocol, SecretRef)>,
        /// The context name, usually empty.
        context: String,
    },
}

impl TargetLogin {
    /// Converts the settings of a host record's BMC.
    pub fn from_bmc(bmc: &BmcEntry) -> Result<Self, String> {
        let password = bmc.password.as_deref().map(str::parse).transpose();
        let fingerprint = bmc.fingerprint.as_deref().map(str::parse::<Fingerprint>).transpose();
        let trust = match (fingerprint.map_err(|error| format!("bmc.fingerprint: {error}"))?, &bmc.ca_file) {
            (Some(_), Some(_)) => return Err("bmc has both fingerprint and ca_file".to_owned()),
            (Some(fingerprint), None) => Some(TargetTrust::Fingerprints(vec![fingerprint])),
            (None, path) => path.as_ref().map(|path| TargetTrust::CaFile(path.into())),
        };

        let password = password.map_err(|error| format!("bmc.password: {error}"))?;
        Ok(Self {
            user: bmc.user.clone(),
            password,
            trust,
            legacy_ciphers: bmc.legacy_ciphers,
            ..Self::default()
        })
    }

    /// Fills the settings that are absent from `fallback`.
    #[must_use]
    pub fn or(self, fallback: Self) -> Self {
        Self {
            user: self.user.or(fallback.user),
            password: self.password.or(fallback.password),
            kg: self.kg.or(fallback.kg),
            trust: self.trust.or(fallback.trust),
            client_files: self.client_files.or(fallback.client_files),
            legacy_ciphers: self.legacy_ciphers || fallback.legacy_ciphers,
            snmp: self.snmp.or(fallback.snmp),
        }
    }
}

impl SecretFiles for TargetLogin {
    fn map_paths(&mut self, locate: Locate) {
        let mut secrets = vec![self.password.as_mut(), self.kg.as_mut()];
        match &mut self.snmp {
            Some(SnmpLogin::Community { community, .. }) => secrets.push(community.as_mut()),
            Some(SnmpLogin::User { auth, privacy, .. }) => {
                secrets.push(auth.as_mut().map(|(_, password)| password));
                secrets.push(privacy.as_mut().map(|(_, password)| password));
            }
            None => {}
        }

        for secret in secrets.into_iter().flatten() {
            secret.map_paths(locate);
        }

        let mut files: Vec<_> =
            self.client_files.iter_mut().flat_map(|(certificate, key)| [certificate, key]).collect();
        if let Some(TargetTrust::CaFile(path)) = &mut self.trust {
            files.push(path);
        }
        for path in files {
            *path = locate(&path.to_string_lossy()).into();
        }
    }
}

/// Parses a `--logins` file into the settings by name or address.
pub fn parse(text: &str) -> Result<BTreeMap<String, TargetLogin>, Vec<Problem>> {
    let tree = yaml::parse(text)?;
    let problems = Problems::default();
    let logins = Field::root(&tree, &problems).mapping().and_then(|mut keys| {
        keys.required("version", |field| field.integer(1..=1_u32));
        let logins = keys.required("targets", |field| {
            let entries = field.entries()?.into_iter();
            Some(entries.filter_map(|(name, field)| Some((name.to_owned(), parse_login(&field)?))).collect())
        });
        keys.finish();
        logins
    });
    let errors = problems.into_sorted();
    logins.filter(|_| errors.is_empty()).ok_or(errors)
}

fn parse_login(field: &Field) -> Option<TargetLogin> {
    let mut keys = field.mapping()?;
    let has_client = keys.get("cert_file").is_some() || keys.get("key_file").is_some();
    let login = TargetLogin {
        user: keys.optional("user", Field::text),
        password: keys.optional("password", Field::parse_secret),
        kg: keys.optional("kg", Field::parse_secret),
        trust: parse_trust(field, &mut keys),
        client_files: if has_client {
            keys.required("cert_file", Field::parse).zip(keys.required("key_file", Field::parse))
        } else {
            None
        },
        legacy_ciphers: keys.optional_or("legacy_ciphers", false, Field::boolean),
        snmp: keys.optional("snmp", parse_snmp),
    };
    keys.finish();
    Some(login)
}

fn parse_trust(field: &Field, keys: &mut MappingReader) -> Option<TargetTrust> {
    let parse_fingerprints = |field: &Field| match field.value() {
        yaml::Value::List(items) if !items.is_empty() => field.list(Field::parse),
        _ => field.parse().map(|fingerprint| vec![fingerprint]),
    };
    let settings = [
        keys.optional("ca_file", Field::parse).map(TargetTrust::CaFile),
        keys.optional("fingerprint", parse_fingerprints).map(TargetTrust::Fingerprints),
        keys.optional_or("insecure", false, Field::boolean).then_some(TargetTrust::Insecure),
    ];

    let mut settings = settings.into_iter().flatten();
    let trust = settings.next();
    if settings.next().is_some() {
        field.report("use only one of ca_file, fingerprint and insecure");
    }
    trust
}

fn parse_snmp(field: &Field) -> Option<SnmpLogin> {
    let mut keys = field.mapping()?;
    if keys.get("user").is_none() {
        let community = keys.required("community", Field::parse_secret);
        let is_v1 = keys.optional_or("v1", false, Field::boolean);
        keys.finish();
        return Some(SnmpLogin::Community { community, is_v1 });
    }

    let uses_privacy = keys.get("privacy").is_some() || keys.get("privacy_password").is_some();
    // SNMP v3 has no privacy without authentication.
    let uses_auth = uses_privacy || keys.get("auth").is_some() || keys.get("password").is_some();
    let name = keys.required("user", Field::text);
    let auth = keys.optional_or("auth", AuthProtocol::Sha1, Field::parse);
    let privacy = keys.optional_or("privacy", PrivacyProtocol::Aes128, Field::parse);
    let password = if uses_auth { keys.required("password", Field::parse_secret) } else { None };
    let privacy_password =
        if uses_privacy { keys.required("privacy_password", Field::parse_secret) } else { None };

    let context = keys.optional_or("context", String::new(), Field::text);
    keys.finish();
    Some(SnmpLogin::User {
        name: name?,
        auth: password.map(|password| (auth, password)),
        privacy: privacy_password.map(|password| (privacy, password)),
        context,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse_entry(entry: &str) -> Result<TargetLogin, String> {
        let logins = parse(&format!("version: 1\ntargets:\n  a: {entry}\n"));
        logins
            .map(|logins| logins["a"].clone())
            .map_err(|errors| errors.iter().map(ToString::to_string).collect())
    }

    #[test]
    fn a_fingerprint_may_be_a_list_while_a_certificate_is_replaced() {
        let old = "ab".repeat(32);
        let new = "cd".repeat(32);
        let trust = parse_entry(&format!("{{fingerprint: [{old}, 'sha256:{new}']}}")).unwrap().trust;
        assert_eq!(trust, Some(TargetTrust::Fingerprints(vec![old.parse().unwrap(), new.parse().unwrap()])));
    }

    #[test]
    fn rejects_invalid_entries_without_echoing_a_secret() {
        for (entry, key) in [
            ("{password: hunter2}", "password"),
            ("{password: 12345678}", "password"),
            ("{snmp: {community: hunter2}}", "community"),
            ("{snmp: {user: u, community: 'env:C'}}", "community"),
            ("{snmp: {user: u, privacy_password: 'env:P'}}", "password"),
            ("{pasword: 'env:P'}", "pasword"),
            ("{fingerprint: 'AB:CD'}", "fingerprint"),
            ("{fingerprint: []}", "fingerprint"),
            ("{ca_file: ca.pem, insecure: true}", "only one"),
            ("{cert_file: me.pem}", "key_file"),
        ] {
            let message = parse_entry(entry).unwrap_err();
            assert!(
                message.contains(key) && !message.contains("hunter2") && !message.contains("1234"),
                "{message}"
            );
        }
    }
}
