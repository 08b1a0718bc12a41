//! The SNMP v3 settings of a host's interface. The passwords are secret macros, to which the interface refers.

use fault::SecretRef;
use serde_json::json;
use snmp::{AuthProtocol, PrivacyProtocol};

use crate::entry::{Entry, Fields};

/// The macro with the authentication password. An interface that refers to it is managed by zbx-sync.
pub(crate) const AUTH_MACRO: &str = "{$BAREPLANE_SNMP_AUTH}";
/// The macro with the privacy password.
pub(crate) const PRIVACY_MACRO: &str = "{$BAREPLANE_SNMP_PRIVACY}";

/// Options for SNMP v3 interfaces.
#[derive(Clone, Debug, clap::Args)]
#[expect(clippy::struct_field_names, reason = "the fields name the options")]
pub(crate) struct SnmpV3Args {
    /// Use SNMP v3 with this user name on the `snmp` interface
    #[arg(long, value_name = "NAME", requires = "snmp_password")]
    snmp_user: Option<String>,
    /// SNMP v3 authentication password, from a variable or a file
    #[arg(long, value_name = "env:NAME|file:PATH", requires = "snmp_user")]
    snmp_password: Option<SecretRef>,
    /// SNMP v3 authentication protocol: md5, sha1, sha224, sha256, sha384 or sha512
    #[arg(long, value_name = "PROTOCOL", default_value = "sha1", requires = "snmp_user")]
    snmp_auth: AuthProtocol,
    /// SNMP v3 privacy password, from a variable or a file [default: no encryption]
    #[arg(long, value_name = "env:NAME|file:PATH", requires = "snmp_user")]
    snmp_privacy_password: Option<SecretRef>,
    /// SNMP v3 privacy protocol: des, aes128, aes192 or aes256; for Cisco aes192c or aes256c
    #[arg(long, value_name = "PROTOCOL", default_value = "aes128", requires = "snmp_privacy_password")]
    snmp_privacy: PrivacyProtocol,
}

impl SnmpV3Args {
    /// Returns the secret macros, with the sources of their texts.
    pub(crate) fn secrets(&self) -> impl Iterator<Item = (&'static str, &SecretRef)> {
        let sources = [(AUTH_MACRO, &self.snmp_password), (PRIVACY_MACRO, &self.snmp_privacy_password)];
        sources.into_iter().filter_map(|(name, source)| Some((name, source.as_ref()?)))
    }

    /// Returns the interface's `details`, or `None` without `--snmp-user`.
    pub(crate) fn details(&self) -> Option<Fields> {
        let auth_protocol = match self.snmp_auth {
            AuthProtocol::Md5 => "0",
            AuthProtocol::Sha1 => "1",
            AuthProtocol::Sha224 => "2",
            AuthProtocol::Sha256 => "3",
            AuthProtocol::Sha384 => "4",
            AuthProtocol::Sha512 => "5",
        };

        let mut details = json!({
            "version": "3", "securityname": self.snmp_user.as_ref()?, "securitylevel": "1",
            "authprotocol": auth_protocol, "authpassphrase": AUTH_MACRO,
        });
        if self.snmp_privacy_password.is_some() {
            details["securitylevel"] = "2".into();
            details["privpassphrase"] = PRIVACY_MACRO.into();
            details["privprotocol"] = match self.snmp_privacy {
                PrivacyProtocol::Des => "0",
                PrivacyProtocol::Aes128 => "1",
                PrivacyProtocol::Aes192 => "2",
                PrivacyProtocol::Aes256 => "3",
                PrivacyProtocol::Aes192Cisco => "4",
                PrivacyProtocol::Aes256Cisco => "5",
            }
            .into();
        }

        details.as_object().cloned()
    }
}

/// Whether zbx-sync has set the `details` of this interface.
pub(crate) fn is_managed(interface: &Entry) -> bool {
    interface.details.get("authpassphrase").is_some_and(|password| password == AUTH_MACRO)
}

/// Whether `live` has the details that `desired` names, and none that zbx-sync has set otherwise.
pub(crate) fn details_match(live: &Entry, desired: &Entry) -> bool {
    desired.details.iter().all(|(name, value)| live.details.get(name) == Some(value))
        && !(desired.details.is_empty() && is_managed(live))
}

/// Updates the `details` of `interface` to those of `desired`. Tuning that was set by hand stays.
pub(crate) fn merge_details(interface: &mut Entry, desired: &Entry) {
    if !details_match(interface, desired) {
        let mut tuning = std::mem::replace(&mut interface.details, desired.details.clone());
        tuning.retain(|name, _| ["bulk", "max_repetitions", "contextname"].contains(&name.as_str()));
        interface.details.extend(tuning.into_iter().filter(|_| !desired.details.is_empty()));
    }
}
