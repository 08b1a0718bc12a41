//! The storage credentials that a REST catalog hands out with a table.

use std::collections::BTreeMap;
use std::time::{Duration, UNIX_EPOCH};

use aws::Credentials;
use serde::Deserialize;

use crate::iceberg::file_io::normalize;

pub(super) type Settings = BTreeMap<String, String>;

/// The settings in a `LoadTableResult`.
#[derive(Default, Deserialize)]
#[serde(default, rename_all = "kebab-case")]
pub(super) struct TableAccess {
    config: Option<Settings>,
    storage_credentials: Option<Vec<StorageCredential>>,
}

#[derive(Deserialize)]
struct StorageCredential {
    prefix: String,
    config: Settings,
}

impl TableAccess {
    /// Returns the bearer token for requests about this table.
    pub(super) fn token(&self) -> Option<&String> {
        self.config.as_ref()?.get("token")
    }

    /// Returns the prefixes in S3 that have credentials of their own.
    pub(super) fn prefixes(&self) -> impl Iterator<Item = String> {
        let prefixes =
            self.storage_credentials.iter().flatten().filter_map(|entry| normalize(&entry.prefix).ok());
        prefixes.filter(|prefix| prefix.starts_with("s3:"))
    }

    /// Returns the settings for the files under `uri`: those of the longest prefix, the table's, and the catalog's.
    pub(super) fn settings_for(&self, uri: &str, catalog: &Settings) -> Settings {
        let matches = |entry: &&StorageCredential| {
            uri.starts_with(&normalize(&entry.prefix).unwrap_or_else(|_| entry.prefix.clone()))
        };
        let entry =
            self.storage_credentials.iter().flatten().filter(matches).max_by_key(|entry| entry.prefix.len());
        let mut settings = catalog.clone();
        for layer in self.config.iter().chain(entry.map(|entry| &entry.config)) {
            // A session token belongs to one key.
            if layer.contains_key(ACCESS_KEY_ID) {
                settings.retain(|key, _| !key.starts_with(SESSION_TOKEN));
            }
            settings.extend(layer.clone());
        }

        settings
    }
}

const ACCESS_KEY_ID: &str = "s3.access-key-id";
const SESSION_TOKEN: &str = "s3.session-token";

pub(super) fn s3_credentials(settings: &Settings) -> Option<Credentials> {
    let expiry = settings.get("s3.session-token-expires-at-ms").and_then(|millis| millis.parse().ok());
    let expiry = expiry.and_then(|millis| UNIX_EPOCH.checked_add(Duration::from_millis(millis)));
    let (key_id, secret) = settings.get(ACCESS_KEY_ID).zip(settings.get("s3.secret-access-key"))?;
    Some(Credentials::new(key_id, secret, settings.get(SESSION_TOKEN).cloned(), expiry, "catalog"))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn the_longest_prefix_wins_over_the_tables_own_settings() {
        let keys = |id: &str| json!({"s3.access-key-id": id, "s3.secret-access-key": "s"});
        let mut config = keys("table");
        config["s3.session-token"] = "t".into();

        let prefixes = [("s3a://b/t/data", "data"), ("s3://b/", "bucket")];
        let entries = prefixes.map(|(prefix, id)| json!({"prefix": prefix, "config": keys(id)}));
        let access: TableAccess =
            serde_json::from_value(json!({"config": config, "storage-credentials": entries})).unwrap();

        for (uri, id, token) in
            [("s3://b/t/data/", "data", None), ("s3://b/t/", "bucket", None), ("s3://c/", "table", Some("t"))]
        {
            let credentials = s3_credentials(&access.settings_for(uri, &Settings::new())).unwrap();
            assert_eq!((credentials.access_key_id(), credentials.session_token()), (id, token));
        }
    }
}
