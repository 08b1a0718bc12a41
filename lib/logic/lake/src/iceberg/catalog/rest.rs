//! The Iceberg REST catalog. The server checks a commit's requirements, and writes the metadata file.

mod credentials;
mod session;

use std::collections::HashMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError};

use crate::iceberg_spec::{TableMetadata, Update};
use aws::CredentialsProvider;
use fault::{FailureReason, Fault, FaultKind};
use http_client::percent_encode;
use serde::Deserialize;
use serde_json::{Value, json};

pub use session::{RestLogin, RestOptions};

use self::credentials::{TableAccess, s3_credentials};
use self::session::Session;
use super::backend::{Backend, Version};
use crate::iceberg::file_io::{FileIo, S3Grant, normalize};
use crate::iceberg::{Result, corrupt};

const DELEGATION_HEADER: [(&str, &str); 1] = [("x-iceberg-access-delegation", "vended-credentials")];

pub(super) struct Rest {
    session: Arc<Session>,
    io: Arc<FileIo>,
    namespace: Vec<String>,
    /// Cleared once the catalog has refused to hand out credentials.
    asks_for_credentials: AtomicBool,
    /// The tokens that tables have brought along.
    table_tokens: Mutex<HashMap<String, String>>,
}

impl Rest {
    pub(super) fn connect(options: RestOptions, namespace: &str, io: Arc<FileIo>) -> Result<Self> {
        Ok(Self {
            session: Arc::new(Session::connect(options)?),
            io,
            namespace: namespace.split('.').map(str::to_owned).collect(),
            asks_for_credentials: AtomicBool::new(true),
            table_tokens: Mutex::default(),
        })
    }

    fn tables_path(&self) -> String {
        // The server gives the separator in its encoded form.
        let separator = self.session.settings.get("namespace-separator").map_or("%1F", String::as_str);
        let levels: Vec<_> = self.namespace.iter().map(|level| percent_encode(level, "")).collect();
        format!("namespaces/{}/tables", levels.join(separator))
    }

    fn table_path(&self, name: &str) -> String {
        format!("{}/{}", self.tables_path(), percent_encode(name, ""))
    }

    /// Loads a table, and requests credentials for its files. If the catalog rejects that, this and all later loads
    /// go without the request, so that the user's own credentials apply.
    fn load_response(&self, name: &str) -> Result<Option<Value>> {
        let path = self.table_path(name);
        if self.asks_for_credentials.load(Ordering::Relaxed) {
            match self.session.get_with(&path, &DELEGATION_HEADER) {
                Err(error) if error.kind() == FaultKind::Invalid => {
                    self.asks_for_credentials.store(false, Ordering::Relaxed);
                }
                response => return response,
            }
        }
        self.session.get(&path)
    }

    /// Lets the table's files be reached with the credentials in `access`. Loading the table again renews them.
    fn grant_access(&self, name: &str, metadata: &TableMetadata, access: &TableAccess) {
        let location = format!("{}/", metadata.location.trim_end_matches('/'));
        let directories = [location, metadata.data_directory(), metadata.metadata_directory()];
        let directories = directories.into_iter().filter_map(|uri| normalize(&uri).ok());

        for prefix in directories.filter(|uri| uri.starts_with("s3:")).chain(access.prefixes()) {
            let settings = access.settings_for(&prefix, &self.session.settings);
            let Some(credentials) = s3_credentials(&settings) else { continue };
            let session = Arc::clone(&self.session);
            let path = self.table_path(name);
            let uri = prefix.clone();
            let renew = move || {
                let response = session.get_with(&path, &DELEGATION_HEADER);
                let response =
                    response.map_err(|error| FailureReason::new("auth", error.kind(), error.to_string()))?;
                let access = response
                    .and_then(|response| TableAccess::deserialize(&response).ok())
                    .unwrap_or_default();
                s3_credentials(&access.settings_for(&uri, &session.settings))
                    .ok_or_else(|| FailureReason::invalid("auth", "the catalog no longer hands out any"))
            };

            self.io.grant(prefix, || S3Grant {
                credentials: Arc::new(CredentialsProvider::new(credentials, Box::new(renew))),
                region: ["s3.region", "client.region"].iter().find_map(|key| settings.get(*key)).cloned(),
                endpoint: settings.get("s3.endpoint").cloned(),
                is_path_style: settings
                    .get("s3.path-style-access")
                    .map(|flag| flag.eq_ignore_ascii_case("true")),
            });
        }
    }
}

fn parse_version(name: &str, mut response: Value) -> Result<Version> {
    let metadata = TableMetadata::from_json(response["metadata"].take())
        .map_err(|error| corrupt(&format!("the catalog's metadata of {name}"), error))?;
    let metadata_location = response["metadata-location"].as_str().unwrap_or_default().to_owned();
    Ok(Version { metadata, metadata_location, token: Value::Null })
}

impl Backend for Rest {
    fn list(&self) -> Result<Vec<String>> {
        let mut query = String::new();
        let mut names = Vec::new();
        while let Some(page) = self.session.get(&format!("{}{query}", self.tables_path()))? {
            let identifiers = page["identifiers"].as_array().into_iter().flatten();
            names.extend(identifiers.filter_map(|table| table["name"].as_str()).map(str::to_owned));
            let token = page["next-page-token"].as_str().filter(|token| !token.is_empty());
            match token.map(|token| format!("?pageToken={}", percent_encode(token, ""))) {
                Some(next_query) if next_query != query => query = next_query,
                _ => break,
            }
        }

        Ok(names)
    }

    fn load(&self, name: &str) -> Result<Option<Version>> {
        let Some(response) = self.load_response(name)? else { return Ok(None) };
        // The error of the parser could quote a secret.
        let access = TableAccess::deserialize(&response)
            .map_err(|_| corrupt(&format!("the catalog's settings of {name}"), "they are not all text"))?;
        let version = parse_version(name, response)?;
        self.grant_access(name, &version.metadata, &access);
        let mut tokens = self.table_tokens.lock().unwrap_or_else(PoisonError::into_inner);
        tokens.extend(access.token().map(|token| (name.to_owned(), token.clone())));
        Ok(Some(version))
    }

    fn manages_metadata(&self) -> bool {
        true
    }

    fn create(&self, name: &str, metadata: &TableMetadata) -> Result<()> {
        let mut request = json!({
            "name": name, "schema": metadata.schema(), "partition-spec": metadata.default_spec(),
            "properties": metadata.properties,
        });
        request["properties"]["format-version"] = "2".into();
        if !metadata.location.is_empty() {
            request["location"] = metadata.location.clone().into();
        }

        let tables_path = self.tables_path();
        let has_namespace = self.session.get(tables_path.trim_end_matches("/tables"))?.is_some();

        // Creating the namespace and the table can be retried: a repetition gets a conflict, which is not an error.
        self.session.options.retry.clone().run(|| {
            // Some catalogs need the parents of a nested namespace. Errors for the parents are ignored: if one is
            // needed and missing, the last level fails too.
            if !has_namespace {
                for depth in 1..=self.namespace.len() {
                    let request = json!({"namespace": self.namespace[..depth], "properties": {}});
                    let created = self.session.post("namespaces", &request, None);
                    if depth == self.namespace.len() {
                        created?;
                    }
                }
            }
            self.session.post(&tables_path, &request, None).map(drop)
        })
    }

    fn remove(&self, name: &str, _version: &Version) -> Result<()> {
        self.session.delete(&self.table_path(name))
    }

    fn commit(&self, name: &str, base: &Version, updates: &[Update]) -> Result<Option<Version>> {
        let request = json!({
            "identifier": {"namespace": self.namespace, "name": name},
            "requirements": base.metadata.requirements(),
            "updates": updates,
        });
        let token = self.table_tokens.lock().unwrap_or_else(PoisonError::into_inner).get(name).cloned();
        self.session
            .post(&self.table_path(name), &request, token.as_deref())?
            .map(|response| parse_version(name, response))
            .transpose()
    }
}
