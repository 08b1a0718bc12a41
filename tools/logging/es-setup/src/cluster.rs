//! Requests to Elasticsearch and `OpenSearch`.

use std::collections::BTreeMap;

use cli::{Context, Error, Result};
use http_options::{ApiClient, Request, percent_encode};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::{Map, Value, json};

use crate::merge::has_same_lifecycle;
use crate::objects::ISM_POLICY_PATH;

/// Keeps URLs short enough: a request line is limited to 4 kB, and an index name can have 255 bytes.
const INDEXES_PER_REQUEST: usize = 15;

pub(crate) struct Cluster(pub(crate) ApiClient);

/// The response of `GET /`.
#[derive(Deserialize)]
struct ClusterInfo {
    cluster_uuid: Option<String>,
}

/// An ILM policy, with what the server reports about it.
#[derive(Deserialize)]
pub(crate) struct StoredPolicy {
    policy: Map<String, Value>,
    /// Since Elasticsearch 7.14.
    #[serde(default)]
    pub(crate) in_use_by: PolicyUsers,
}

#[derive(Default, Deserialize)]
#[serde(default)]
pub(crate) struct PolicyUsers {
    pub(crate) data_streams: Vec<String>,
}

#[derive(Deserialize)]
struct FailedIndex {
    index_name: String,
    reason: Option<String>,
}

#[derive(Debug, Deserialize)]
pub(crate) struct DataStream {
    pub(crate) name: String,
    /// The index template that the next backing index is created from.
    pub(crate) template: Option<String>,
    /// Backing indexes, oldest first. The last one is the write index.
    pub(crate) indices: Vec<BackingIndex>,
}

#[derive(Debug, Deserialize)]
pub(crate) struct BackingIndex {
    pub(crate) index_name: String,
    /// The lifecycle that manages the index (since Elasticsearch 8.11): ILM, the data stream lifecycle, or
    /// none.
    pub(crate) managed_by: Option<String>,
}

#[derive(Deserialize)]
struct SettingsEntry {
    settings: Settings,
}

#[derive(Deserialize)]
struct Settings {
    #[serde(default)]
    index: IndexSettings,
}

/// The settings of an index that the document decides. A hosted service may hide them.
#[derive(Default, Deserialize)]
pub(crate) struct IndexSettings {
    pub(crate) number_of_replicas: Option<String>,
    pub(crate) number_of_shards: Option<String>,
    lifecycle: Option<LifecycleSettings>,
}

#[derive(Deserialize)]
struct LifecycleSettings {
    name: Option<String>,
}

impl IndexSettings {
    pub(crate) fn ilm_policy(&self) -> Option<&str> {
        self.lifecycle.as_ref()?.name.as_deref()
    }
}

/// The ISM state of an index.
#[derive(Debug, Default, Deserialize)]
pub(crate) struct ManagedIndex {
    pub(crate) policy_id: Option<String>,
    /// The copy of the policy that the index runs; absent until ISM has initialised the index.
    policy: Option<Value>,
}

impl ManagedIndex {
    /// The index's copy of its policy, if that differs from `policy`.
    pub(crate) fn outdated_copy(&self, policy: &Value) -> Option<&Value> {
        self.policy.as_ref().filter(|copy| !has_same_lifecycle(copy, policy))
    }
}

impl Cluster {
    /// Reads the template or policy at a path, in the form that [`Cluster::put`] takes: without the fields
    /// that the server sets on each write.
    pub(crate) fn get(&self, path: &str) -> Result<Option<Value>> {
        let Some(response) = self.get_raw(path)? else { return Ok(None) };
        let (api, name) = path.rsplit_once('/').unwrap_or(("", path));
        match api {
            "_ilm/policy" => {
                let stored: StoredPolicy = self.field(path, &response, name)?;
                Ok(Some(json!({"policy": stored.policy})))
            }
            "_index_template" => self.parse_template(path, &response, "index_template"),
            "_component_template" => self.parse_template(path, &response, "component_template"),
            _ => self.parse_ism_policy(path, &response).map(Some),
        }
    }

    /// Extracts a template from a response of the form `{"KINDs": [{"KIND": TEMPLATE}]}`.
    fn parse_template(&self, path: &str, response: &Value, kind: &str) -> Result<Option<Value>> {
        let mut entries: Vec<Value> = self.field(path, response, &format!("{kind}s"))?;
        let Some(entry) = entries.pop() else { return Ok(None) };

        let mut template: Map<_, _> = self.field(path, &entry, kind)?;
        template.retain(|name, _| !name.starts_with("created_date") && !name.starts_with("modified_date"));
        Ok(Some(template.into()))
    }

    fn parse_ism_policy(&self, path: &str, response: &Value) -> Result<Value> {
        let mut policy: Map<_, _> = self.field(path, response, "policy")?;
        policy
            .retain(|name, _| !matches!(name.as_str(), "policy_id" | "last_updated_time" | "schema_version"));

        if let Some(Value::Array(templates)) = policy.get_mut("ism_template") {
            for template in templates.iter_mut().filter_map(Value::as_object_mut) {
                template.shift_remove("last_updated_time");
            }
        }
        Ok(json!({"policy": policy}))
    }

    /// Deserializes a required field of the response from a path.
    pub(crate) fn field<T: DeserializeOwned>(&self, path: &str, response: &Value, field: &str) -> Result<T> {
        let url = self.0.url_of(&format!("/{}", path.trim_start_matches('/')));
        let field = http_client::decode_field(response, field).map_err(http_client::Error::InvalidBody);
        field.context(format!("asking {url}"))
    }

    /// Like [`Cluster::get_optional`], but returns one required field of the response.
    pub(crate) fn get_field<T: DeserializeOwned>(&self, path: &str, field: &str) -> Result<Option<T>> {
        let Some(response) = self.get_optional(path)? else { return Ok(None) };
        self.field(path, &response, field).map(Some)
    }

    fn get_raw(&self, path: &str) -> Result<Option<Value>> {
        self.0.find(&format!("/{path}")).map_err(|error| {
            // Neither server has the other's lifecycle API, so this error suggests a wrong `--kind`.
            let other_kind = if path.starts_with(ISM_POLICY_PATH) { "elasticsearch" } else { "opensearch" };
            if is_unsupported(&error) {
                error.hint(format!("if it is the other kind of server, use --kind {other_kind}"))
            } else {
                error
            }
        })
    }

    pub(crate) fn put(&self, path: &str, object: &Value) -> Result<()> {
        // ISM replaces a policy only if the request names its current version.
        let mut query = String::new();
        if path.starts_with(ISM_POLICY_PATH)
            && let Some(policy) = self.get_raw(path)?
        {
            let sequence_number: i64 = self.field(path, &policy, "_seq_no")?;
            let primary_term: i64 = self.field(path, &policy, "_primary_term")?;
            query = format!("?if_seq_no={sequence_number}&if_primary_term={primary_term}");
        }
        self.0.put(&format!("/{path}{query}"), object)
    }

    /// Reads from an API that some distributions lack. Returns `None` if the API or the object does not
    /// exist.
    pub(crate) fn get_optional<T: DeserializeOwned>(&self, path: &str) -> Result<Option<T>> {
        match self.0.find(path) {
            Err(error) if is_unsupported(&error) => Ok(None),
            response => response,
        }
    }

    /// The cluster's UUID; none if the login lacks the privilege `monitor`, or a proxy hides it.
    pub(crate) fn uuid(&self) -> Result<Option<String>> {
        let info: Option<ClusterInfo> = match self.get_optional("/") {
            Err(error) if has_status(&error, 403) => None,
            response => response?,
        };

        // A node that has not joined a cluster reports `_na_`.
        Ok(info.and_then(|info| info.cluster_uuid).filter(|uuid| uuid != "_na_"))
    }

    pub(crate) fn data_streams(&self) -> Result<Vec<DataStream>> {
        Ok(self.get_field("/_data_stream/*", "data_streams")?.unwrap_or_default())
    }

    /// Reads the settings of the indexes of a data stream, oldest first; `None` if it does not exist.
    pub(crate) fn index_settings<'a>(
        &self,
        stream: &'a DataStream,
    ) -> Result<Option<Vec<(&'a str, IndexSettings)>>> {
        let path = format!("/{}/_settings", percent_encode(&stream.name, ""));
        let Some(response) = self.get_optional::<Value>(&path)? else { return Ok(None) };

        let mut settings = Vec::new();
        for (position, index) in stream.indices.iter().enumerate() {
            let name = index.index_name.as_str();
            // An older index may have been deleted since it was listed.
            let is_write_index = position + 1 == stream.indices.len();
            if is_write_index || response.get(name).is_some() {
                let entry: SettingsEntry = self.field(&path, &response, name)?;
                settings.push((name, entry.settings.index));
            }
        }
        Ok(Some(settings))
    }

    /// Reads the ISM state of all indexes of a data stream, by index name.
    pub(crate) fn managed_indexes(&self, stream: &DataStream) -> Result<BTreeMap<String, ManagedIndex>> {
        let names: Vec<_> = stream.indices.iter().map(|index| index.index_name.as_str()).collect();
        let mut indexes = BTreeMap::new();
        for names in names.chunks(INDEXES_PER_REQUEST) {
            let path = format!("/_plugins/_ism/explain/{}?show_policy=true", index_list(names));
            let response: Value = self.get_optional(&path)?.unwrap_or_default();
            for name in names.iter().filter(|name| response.get(name).is_some()) {
                indexes.insert((*name).to_owned(), self.field(&path, &response, name)?);
            }
        }
        Ok(indexes)
    }

    /// Switches the indexes that run an earlier version of an ISM policy to its current one.
    ///
    /// <https://docs.opensearch.org/latest/im-plugin/ism/managedindexes/>
    pub(crate) fn change_policy(&self, id: &str, policy: &Value) -> Result<()> {
        let mut failures = Vec::new();
        for stream in self.data_streams()? {
            // An index whose copy looks current may have a pending change to another version.
            let indexes = self.managed_indexes(&stream)?;
            let attached_indexes = indexes.iter().filter(|(_, index)| index.policy_id.as_deref() == Some(id));
            let names: Vec<_> = attached_indexes.map(|(name, _)| name.as_str()).collect();

            for names in names.chunks(INDEXES_PER_REQUEST) {
                let path = format!("/_plugins/_ism/change_policy/{}", index_list(names));
                let request = Request::post_json(&self.0.url_of(&path), json!({"policy_id": id}).to_string());
                let response: Value = self.0.query(&request)?;
                let failed: Vec<FailedIndex> = self.field(&path, &response, "failed_indices")?;

                for FailedIndex { index_name, reason } in failed {
                    let outdated_copy =
                        indexes.get(&index_name).and_then(|index| index.outdated_copy(policy));
                    if outdated_copy.is_some() {
                        failures.push(format!(
                            "{index_name}: {}",
                            reason.as_deref().unwrap_or("no reason given")
                        ));
                    }
                }
            }
        }

        if failures.is_empty() {
            Ok(())
        } else {
            Err(Error::invalid_all(format!("switching to {id}"), failures))
        }
    }
}

fn index_list(names: &[&str]) -> String {
    percent_encode(&names.join(","), ",")
}

pub(crate) fn has_status(error: &Error, status: u16) -> bool {
    error.http_status() == Some(status)
}

fn is_unsupported(error: &Error) -> bool {
    error.to_string().contains("no handler found for uri") || has_status(error, 405)
}
