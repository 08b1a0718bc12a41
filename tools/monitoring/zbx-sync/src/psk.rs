//! The pre-shared key of hosts. Zabbix never returns it, so a macro holds its fingerprint.

use serde_json::{Value, json};

use crate::host::Host;

/// The macro that marks a host whose encryption zbx-sync manages.
pub(crate) const PSK_MACRO: &str = "{$BAREPLANE_PSK}";
pub(crate) const TLS_SETTINGS: [&str; 2] = ["tls_connect", "tls_accept"];
/// The value of these settings for a pre-shared key alone.
const PSK_ONLY: &str = "2";
const UNENCRYPTED: &str = "1";

/// A pre-shared key with its identity.
#[derive(Clone)]
pub(crate) struct Psk {
    identity: String,
    key: String,
}

impl std::fmt::Debug for Psk {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.write_str(&self.identity)
    }
}

impl Psk {
    /// Validates the key as Zabbix does.
    pub(crate) fn new(identity: &str, key: &str) -> Result<Self, &'static str> {
        let key = key.trim().to_ascii_lowercase();
        let is_valid = (32..=512).contains(&key.len()) && key.len().is_multiple_of(2);
        if !is_valid || !key.bytes().all(|byte| byte.is_ascii_hexdigit()) {
            return Err("expected 32 to 512 hexadecimal digits, as `openssl rand -hex 32` prints them");
        }
        Ok(Self { identity: identity.to_owned(), key })
    }

    pub(crate) fn fingerprint(&self) -> String {
        format!("{:.16}", files::sha256_hex(format!("{} {}", self.identity, self.key).as_bytes()))
    }
}

/// Returns the fingerprint of the host's key; `None` if zbx-sync has not set one.
pub(crate) fn fingerprint(host: &Host) -> Option<&str> {
    host.macro_value(PSK_MACRO)
}

/// Whether the host accepts nothing but a pre-shared key.
pub(crate) fn is_enforced(host: &Host) -> bool {
    TLS_SETTINGS.iter().all(|name| host.setting(name) == Some(PSK_ONLY))
}

/// Makes the settings of a merged host follow its macro, so that a plan shows them.
pub(crate) fn update_settings(merged: &mut Host, live: &Host) {
    for name in TLS_SETTINGS {
        if fingerprint(merged).is_some() {
            merged.settings.insert(name.to_owned(), PSK_ONLY.into());
        } else if fingerprint(live).is_some() {
            merged.settings.shift_remove(name);
        }
    }
}

/// Returns the parameters that give a host the encryption of `desired`; `None` if that needs a key that is
/// not at hand.
pub(crate) fn parameters(desired: &Host, live: Option<&Host>, psk: Option<&Psk>) -> Option<Value> {
    let live_fingerprint = live.and_then(fingerprint);
    let setting = |name| desired.setting(name).unwrap_or(UNENCRYPTED);
    let modes = json!({"tls_connect": setting("tls_connect"), "tls_accept": setting("tls_accept")});

    match fingerprint(desired) {
        None if live_fingerprint.is_none() => Some(json!({})),
        // Undo returns to a key that was set by hand, which is lost.
        None if TLS_SETTINGS.map(setting).contains(&PSK_ONLY) => None,
        Some(_) if !is_enforced(desired) => Some(modes),
        None => Some(modes),
        wanted if wanted == live_fingerprint && live.is_some_and(is_enforced) => Some(json!({})),
        Some(wanted) => psk.filter(|psk| psk.fingerprint() == wanted).map(|psk| {
            json!({"tls_connect": PSK_ONLY, "tls_accept": PSK_ONLY, "tls_psk_identity": psk.identity, "tls_psk": psk.key})
        }),
    }
}
