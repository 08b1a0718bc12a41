//! Finds reasons why the document is not in effect although its templates and policies are written: other
//! templates with a higher priority, and indexes that were created earlier.

use std::collections::BTreeMap;

use cli::Result;
use http_options::percent_encode;
use records::{Finding, Rule, Severity, Status};
use serde::Deserialize;
use serde_json::Value;

use crate::cluster::{Cluster, DataStream, IndexSettings, StoredPolicy, has_status};
use crate::document::{Document, Stream, matches};
use crate::merge::{array_items, field_names, flatten_fields, owner, uses_common_component};
use crate::objects::{self, ID_PREFIX, ILM_POLICY_PATH, INDEX_TEMPLATE_PATH, ISM_POLICY_PATH, ServerKind};

const TOOL: &str = env!("CARGO_PKG_NAME");
const INSPECTED_RULE: Rule =
    Rule::new(TOOL, "inspected", Severity::Medium, "existing indexes may differ from the document");
const PRIORITY_RULE: Rule =
    Rule::new(TOOL, "priority", Severity::High, "only the match with the highest priority is used");
const INDEX_POLICY_RULE: Rule =
    Rule::new(TOOL, "index-policy", Severity::High, "existing indexes are not kept as the document says");
const INDEX_SETTINGS_RULE: Rule =
    Rule::new(TOOL, "index-settings", Severity::Medium, "a template applies only to new indexes");
const INDEX_MAPPING_RULE: Rule =
    Rule::new(TOOL, "index-mapping", Severity::Medium, "a template applies only to new indexes");
const PLAIN_INDEX_RULE: Rule =
    Rule::new(TOOL, "data-stream", Severity::High, "a plain index is never rolled over or deleted")
        .fix("reindex it into a data stream and delete it, or narrow `names`");
const ILM_RUNNING: Rule =
    Rule::new(TOOL, "ilm-running", Severity::High, "no index is rolled over or deleted")
        .fix("POST /_ilm/start");
const LEFTOVER_STREAM_RULE: Rule =
    Rule::new(TOOL, "left-over", Severity::Low, "it is still in effect, and not in the document");

/// Returns a finding for each difference in the effective state.
pub(crate) fn findings(cluster: &Cluster, document: &Document, kind: ServerKind) -> Result<Vec<Finding>> {
    let mut inspection =
        Inspection { cluster, document, kind, data_streams: Vec::new(), findings: Vec::new() };
    inspection.run_check("_data_stream", |inspection| {
        inspection.data_streams = inspection.cluster.data_streams()?;
        Ok(())
    })?;
    inspection.run_check("_index_template", Inspection::check_templates)?;
    match kind {
        ServerKind::Elasticsearch => inspection.run_check("_ilm", Inspection::check_ilm)?,
        ServerKind::Opensearch => inspection.run_check("_plugins/_ism", Inspection::check_ism)?,
    }

    inspection.run_check("_resolve/index", Inspection::check_plain_indexes)?;
    for data_stream in std::mem::take(&mut inspection.data_streams) {
        inspection.run_check(&data_stream.name, |inspection| inspection.check_data_stream(&data_stream))?;
    }
    Ok(inspection.findings)
}

struct Inspection<'a> {
    cluster: &'a Cluster,
    document: &'a Document,
    kind: ServerKind,
    /// The cluster's data streams, except those that another es-setup document manages.
    data_streams: Vec<DataStream>,
    findings: Vec<Finding>,
}

#[derive(Deserialize)]
struct PolicyItem {
    #[serde(rename = "_id")]
    id: String,
    policy: IsmPolicy,
}

#[derive(Deserialize)]
struct IsmPolicy {
    ism_template: Option<Vec<PatternClaim>>,
}

#[derive(Deserialize)]
struct ResolvedIndex {
    name: String,
    data_stream: Option<String>,
}

/// The index patterns and priority of an index template, or of the `ism_template` of a policy.
#[derive(Deserialize)]
struct PatternClaim {
    #[serde(skip)]
    id: String,
    #[serde(rename = "index_patterns")]
    patterns: Vec<String>,
    #[serde(default)]
    priority: u64,
}

impl PatternClaim {
    fn covers(&self, name: &str) -> bool {
        self.patterns.iter().any(|pattern| matches(pattern, name))
    }
}

impl Inspection<'_> {
    /// Runs a check. If the server denies access (403), records a finding with the status `unknown`.
    fn run_check(&mut self, target: &str, check: impl FnOnce(&mut Self) -> Result<()>) -> Result<()> {
        match check(self) {
            Err(error) if has_status(&error, 403) => {
                let mut finding = INSPECTED_RULE.unknown(target, &error.to_string());
                finding.fix("allow the login to read the metadata of data streams and their indexes");
                self.findings.push(finding);
                Ok(())
            }
            result => result,
        }
    }

    fn report(&mut self, mut finding: Finding, fix: String) {
        finding.fix(fix);
        self.findings.push(finding);
    }

    fn is_in_document(&self, id: &str) -> bool {
        id.strip_prefix(ID_PREFIX).is_some_and(|stream| self.document.streams.contains_key(stream))
    }

    fn check_templates(&mut self) -> Result<()> {
        let path = format!("/{INDEX_TEMPLATE_PATH}*");
        let entries: Option<Vec<Value>> = self.cluster.get_field(&path, "index_templates")?;
        let mut claims = Vec::new();
        for entry in entries.iter().flatten() {
            let id = self.cluster.field(&path, entry, "name")?;
            let template = &entry["index_template"];
            let claim = PatternClaim { id, ..self.cluster.field(&path, entry, "index_template")? };
            if self.is_in_document(&claim.id) {
                continue;
            }

            if let Some(stream) = claim.id.strip_prefix(ID_PREFIX)
                && uses_common_component(template)
            {
                self.check_unlisted_stream(stream, &claim, owner(template));
            }
            claims.push(claim);
        }

        let managed_claims = self.document.active_streams().map(|(name, stream)| PatternClaim {
            id: format!("{ID_PREFIX}{name}"),
            patterns: stream.names.clone(),
            priority: stream.priority.into(),
        });
        claims.extend(managed_claims);
        self.check_priorities(INDEX_TEMPLATE_PATH, &claims);
        Ok(())
    }

    /// Handles a template of es-setup that the document does not name.
    fn check_unlisted_stream(&mut self, stream: &str, claim: &PatternClaim, owner: Option<&str>) {
        let document = self.document;
        if owner == document.name.as_deref() {
            // Without a document name, the template could also belong to another document.
            let status = if owner.is_some() { Status::Fail } else { Status::Warn };
            let fix = format!("remove it with `{stream}: null`, or give each document a `name`");
            cli::warn_with_hint(format!("the document has no stream `{stream}`, but the server has"), &fix);
            self.report(
                LEFTOVER_STREAM_RULE.finding(&format!("{INDEX_TEMPLATE_PATH}{}", claim.id), status),
                fix,
            );
        }

        // The data streams that this template wins are not the document's to inspect.
        self.data_streams.retain(|data_stream| {
            let Some((_, stream)) = document.stream_for(&data_stream.name) else { return true };
            let is_overridden = claim.covers(&data_stream.name) && claim.priority > stream.priority.into();
            !is_overridden
        });
    }

    /// Reports the templates or policies whose priority overrides a stream of the document.
    fn check_priorities(&mut self, path: &str, claims: &[PatternClaim]) {
        let document = self.document;
        for (name, stream) in document.active_streams() {
            let id = format!("{ID_PREFIX}{name}");
            for claim in claims.iter().filter(|claim| claim.priority > stream.priority.into()) {
                let is_foreign = !claim.id.starts_with(ID_PREFIX);
                let existing_streams =
                    self.data_streams.iter().map(|data_stream| &data_stream.name).filter(|data_stream| {
                        is_foreign
                            && document.stream_for(data_stream).is_some_and(|(winner, _)| winner == name)
                    });
                // A claim that takes a whole name of the stream, or one of its data streams, is a failure. One that
                // would only take some future data streams is a warning.
                let overridden_name =
                    stream.names.iter().chain(existing_streams).find(|name| claim.covers(name));

                let narrower_pattern =
                    claim.patterns.iter().find(|pattern| is_foreign && stream.covers(pattern));
                let (status, names) = match (overridden_name, narrower_pattern) {
                    (Some(names), _) => (Status::Fail, names),
                    (None, Some(names)) => (Status::Warn, names),
                    (None, None) => continue,
                };
                let finding = PRIORITY_RULE.finding(&format!("{path}{id}"), status);
                let finding =
                    finding.with_current(format!("{} wins for {names}", claim.id)).with_expected(&id);
                self.report(finding, format!("set `priority` above {}, or narrow `names`", claim.priority));
            }
        }
    }

    fn check_ilm(&mut self) -> Result<()> {
        let document = self.document;
        for (name, _) in document.active_streams() {
            let id = format!("{ID_PREFIX}{name}");
            let policy: Option<StoredPolicy> =
                self.cluster.get_field(&format!("/{ILM_POLICY_PATH}{id}"), &id)?;
            let users = policy.iter().flat_map(|policy| &policy.in_use_by.data_streams);
            for name in users.filter(|name| document.stream_for(name).is_none()) {
                self.report_unmatched_data_stream(name, &id, format!("POST /{name}/_ilm/remove"));
            }
        }

        let mode: Option<String> = self.cluster.get_field("/_ilm/status", "operation_mode")?;
        if let Some(mode) = mode
            && mode != "RUNNING"
        {
            let finding = ILM_RUNNING.pass_if("_ilm/status", false);
            self.findings.push(finding.with_current(mode).with_expected("RUNNING"));
        }
        Ok(())
    }

    fn check_ism(&mut self) -> Result<()> {
        let policies: Option<Vec<PolicyItem>> =
            self.cluster.get_field("/_plugins/_ism/policies?size=10000", "policies")?;

        let mut claims = Vec::new();
        for item in policies.into_iter().flatten() {
            // A policy of es-setup has the patterns and the priority of its template, which is checked already.
            if item.id.starts_with(ID_PREFIX) {
                continue;
            }
            for claim in item.policy.ism_template.into_iter().flatten() {
                claims.push(PatternClaim { id: item.id.clone(), ..claim });
            }
        }

        self.check_priorities(ISM_POLICY_PATH, &claims);
        Ok(())
    }

    /// Reports a data stream that runs a policy of the document although `names` do not match it.
    fn report_unmatched_data_stream(&mut self, data_stream: &str, id: &str, request: String) {
        let finding = INDEX_POLICY_RULE.pass_if(data_stream, false).with_current(format!("policy {id}"));
        self.report(finding.with_expected("no policy of this document"), request + ", or add it to `names`");
    }

    fn check_plain_indexes(&mut self) -> Result<()> {
        let document = self.document;
        for pattern in document.active_streams().flat_map(|(_, stream)| &stream.names) {
            let path = format!("/_resolve/index/{}", percent_encode(pattern, "*"));
            let indexes: Option<Vec<ResolvedIndex>> = self.cluster.get_field(&path, "indices")?;
            let plain_indexes = indexes.iter().flatten().filter(|index| index.data_stream.is_none());
            let names: Vec<_> =
                plain_indexes.map(|index| &index.name).filter(|name| matches(pattern, name)).collect();

            if !names.is_empty() {
                self.findings.push(
                    PLAIN_INDEX_RULE
                        .pass_if(pattern, false)
                        .with_current(summarize(&names))
                        .with_expected("data streams"),
                );
            }
        }

        Ok(())
    }

    fn check_data_stream(&mut self, data_stream: &DataStream) -> Result<()> {
        let document = self.document;
        let stream = document.stream_for(&data_stream.name);
        if self.kind == ServerKind::Opensearch {
            self.check_ism_policies(data_stream, stream)?;
        }
        let Some((name, stream)) = stream else { return Ok(()) };
        self.check_settings(data_stream, &format!("{ID_PREFIX}{name}"), stream)?;
        self.check_mapping(data_stream, stream)
    }

    fn check_ism_policies(
        &mut self,
        data_stream: &DataStream,
        stream: Option<(&str, &Stream)>,
    ) -> Result<()> {
        let target = &data_stream.name;
        let indexes = self.cluster.managed_indexes(data_stream)?;
        let Some((name, stream)) = stream else {
            let mut ids = indexes.values().filter_map(|index| index.policy_id.as_deref());
            let is_active = |id: &&str| {
                self.document.active_streams().any(|(name, _)| id.strip_prefix(ID_PREFIX) == Some(name))
            };
            if let Some(id) = ids.find(is_active) {
                self.report_unmatched_data_stream(target, id, format!("POST /_plugins/_ism/remove/{target}"));
            }
            return Ok(());
        };

        let id = format!("{ID_PREFIX}{name}");
        let desired_policy = objects::ism_policy(stream, None);
        let mut indexes_by_difference: BTreeMap<(String, &str), Vec<&str>> = BTreeMap::new();
        for (index, state) in &indexes {
            let difference = match (&state.policy_id, state.outdated_copy(&desired_policy["policy"])) {
                (None, _) => ("no policy".to_owned(), "add"),
                (Some(other), _) if *other != id => (format!("policy {other}"), "change_policy"),
                (_, Some(copy)) => {
                    (format!("an earlier version of {id} ({})", describe_retention(copy)), "change_policy")
                }
                (_, None) => continue,
            };
            indexes_by_difference.entry(difference).or_default().push(index);
        }

        for ((current, api), indexes) in indexes_by_difference {
            let finding = INDEX_POLICY_RULE
                .pass_if(target, false)
                .with_current(format!("{}: {current}", summarize(&indexes)));
            let fix = format!(
                "POST /_plugins/_ism/{api}/{target} {{\"policy_id\":\"{id}\"}}; if apply has just changed the \
                 policy, wait for the next run of ISM instead"
            );

            let expected = format!("policy {id} ({})", describe_retention(&desired_policy["policy"]));
            self.report(finding.with_expected(expected), fix);
        }

        Ok(())
    }

    fn check_settings(&mut self, data_stream: &DataStream, id: &str, stream: &Stream) -> Result<()> {
        let target = &data_stream.name;
        let Some(indexes) = self.cluster.index_settings(data_stream)? else { return Ok(()) };

        let replicas = stream.replicas.to_string();
        if let Some(current) =
            describe_deviations(&indexes, &replicas, |index| index.number_of_replicas.as_deref())
        {
            let finding = INDEX_SETTINGS_RULE
                .pass_if(target, false)
                .with_current(current)
                .with_expected(format!("{replicas} replicas"));
            self.report(finding, update_request(target, "number_of_replicas", &replicas));
        }

        // The shards of an index are fixed, so only the write index counts.
        let shards = stream.shards.to_string();
        let write_index = &indexes[indexes.len().saturating_sub(1)..];
        if let Some(current) =
            describe_deviations(write_index, &shards, |index| index.number_of_shards.as_deref())
        {
            let finding = INDEX_SETTINGS_RULE
                .pass_if(target, false)
                .with_current(current)
                .with_expected(format!("{shards} shards"));
            self.report(finding, format!("POST /{target}/_rollover"));
        }

        if self.kind == ServerKind::Elasticsearch {
            self.check_ilm_policies(data_stream, id, &indexes);
        }
        Ok(())
    }

    /// Reports the indexes that the ILM policy `id` does not manage.
    fn check_ilm_policies(&mut self, data_stream: &DataStream, id: &str, indexes: &[(&str, IndexSettings)]) {
        let target = &data_stream.name;
        let finding = INDEX_POLICY_RULE.pass_if(target, false).with_expected(format!("policy {id}"));
        if let Some(current) = describe_deviations(indexes, id, IndexSettings::ilm_policy) {
            let update = update_request(target, "lifecycle.name", id);
            self.report(finding.with_current(current), format!("POST /{target}/_ilm/remove, then {update}"));
            return;
        }

        let index_bypassing_ilm = data_stream
            .indices
            .iter()
            .find(|index| index.managed_by.as_deref() == Some("Data stream lifecycle"));
        if let Some(index) = index_bypassing_ilm {
            let current = format!("{}: the data stream lifecycle", index.index_name);
            self.report(
                finding.with_current(current),
                update_request(target, "lifecycle.prefer_ilm", "true"),
            );
        }
    }

    /// Compares the field types of the write index.
    fn check_mapping(&mut self, data_stream: &DataStream, stream: &Stream) -> Result<()> {
        let Some(index) = data_stream.indices.last().map(|index| &index.index_name) else { return Ok(()) };
        let path = format!("/{}/_mapping", percent_encode(index, ""));
        let Some(response) = self.cluster.get_field(&path, index)? else { return Ok(()) };
        let mappings = &self.cluster.field(&path, &response, "mappings")?;

        let live_fields = flatten_fields(mappings);
        let desired_fields = objects::index_fields(stream, self.kind);
        let changed_fields = desired_fields
            .iter()
            .filter(|(name, field)| field_type(live_fields.get(*name)) != field_type(Some(field)));
        let omitted_fields = field_names(mappings)
            .unwrap_or_default()
            .into_iter()
            .filter(|name| !desired_fields.contains_key(*name));

        let names: Vec<_> = changed_fields.map(|(name, _)| name.as_str()).chain(omitted_fields).collect();
        if !names.is_empty() {
            let finding = INDEX_MAPPING_RULE.pass_if(&data_stream.name, false);
            let finding = finding.with_current(format!("{index} has other types for {}", summarize(&names)));
            self.report(finding, format!("POST /{}/_rollover", data_stream.name));
        }

        Ok(())
    }
}

/// Lists the indexes in which a setting is not `desired`, with their values; `None` if there are none.
fn describe_deviations(
    indexes: &[(&str, IndexSettings)],
    desired: &str,
    setting: fn(&IndexSettings) -> Option<&str>,
) -> Option<String> {
    let mut deviations = Vec::new();
    for (name, settings) in indexes {
        let value = setting(settings).unwrap_or("none");
        if value != desired {
            deviations.push(format!("{name}: {value}"));
        }
    }

    if deviations.is_empty() { None } else { Some(summarize(&deviations)) }
}

/// Returns the request by which a user changes a setting of all indexes of a data stream.
fn update_request(data_stream: &str, setting: &str, value: &str) -> String {
    format!("PUT /{data_stream}/_settings {{\"index.{setting}\":\"{value}\"}}")
}

/// Returns the type in the mapping of a field. A mapping omits the type `object`.
fn field_type(field: Option<&Value>) -> &str {
    field.and_then(|field| field["type"].as_str()).unwrap_or("object")
}

/// Describes when an ISM policy deletes an index.
fn describe_retention(policy: &Value) -> String {
    let mut transitions = array_items(&policy["states"]).flat_map(|state| array_items(&state["transitions"]));
    let keep = transitions.find_map(|transition| transition["conditions"]["min_rollover_age"].as_str());
    format!("keep {}", keep.unwrap_or("for ever"))
}

/// Lists the first few items, and counts the others.
fn summarize(items: &[impl AsRef<str>]) -> String {
    const MAX_SHOWN: usize = 3;
    let shown_items = items.iter().take(MAX_SHOWN).map(AsRef::as_ref).collect::<Vec<_>>().join(", ");
    let omitted_count = items.len().saturating_sub(MAX_SHOWN);
    if omitted_count > 0 { format!("{shown_items} and {omitted_count} more") } else { shown_items }
}
