//! Adapts templates and policies to the plan/apply engine. An object's name is its path on the server.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::time::SystemTime;

use cli::{Error, Result};
use plan_apply::{DesiredObject, ObjectServer, RefusedChange, ServerIdentity};
use records::Finding;
use serde_json::{Value, json};

use crate::cluster::{Cluster, has_status};
use crate::document::Document;
use crate::effective;
use crate::merge::{self, foreign_state, ism_templates, owner, uses_common_component};
use crate::objects::{ID_PREFIX, INDEX_TEMPLATE_PATH, ISM_POLICY_PATH, ServerKind};

/// Appended to the path of an ISM policy, this names the policy's `ism_template` as an object of its own.
const ISM_TEMPLATE_SUFFIX: &str = "#ism_template";

pub(crate) struct Store<'a> {
    cluster: Cluster,
    kind: ServerKind,
    /// The parsed document; empty during `undo`.
    document: Document,
    /// The ownership conflict, if any, of each stream that was read.
    conflicts: BTreeMap<String, Option<Conflict>>,
    /// The live objects that `undo` replaces from a journal written by an early release.
    legacy_objects: BTreeMap<String, Value>,
    /// Receives the error of the first change that the server rejects.
    rejection: &'a RefCell<Option<Error>>,
}

struct Conflict {
    reason: String,
    fix: String,
}

impl<'a> Store<'a> {
    pub(crate) fn new(
        cluster: Cluster,
        kind: ServerKind,
        document: Document,
        rejection: &'a RefCell<Option<Error>>,
    ) -> Self {
        Self {
            cluster,
            kind,
            document,
            conflicts: BTreeMap::new(),
            legacy_objects: BTreeMap::new(),
            rejection,
        }
    }

    /// Looks for another owner of a stream. Policy and template are refused together, since a new policy
    /// alone would delete the other owner's logs.
    fn find_conflict(&self, stream: &str) -> Result<Option<Conflict>> {
        let id = format!("{ID_PREFIX}{stream}");
        let policy = self.cluster.get(&format!("{}{id}", self.kind.policy_path()))?;
        let template = self.cluster.get(&format!("{INDEX_TEMPLATE_PATH}{id}"))?;
        let rename_hint = format!("give the stream `{stream}` another name");
        let conflict = |reason: String, fix: String| Ok(Some(Conflict { reason, fix }));
        for object in policy.iter().chain(&template) {
            if let Some(owner) = owner(object).filter(|owner| Some(*owner) != self.document.name.as_deref()) {
                let fix = format!("{rename_hint}, or set `name: {owner}` if this is that document");
                return conflict(format!("it belongs to the document `{owner}`"), fix);
            }
            if let Some(manager) = object.get("policy").unwrap_or(object)["_meta"]["managed_by"].as_str() {
                return conflict(format!("it is managed by {manager}"), rename_hint);
            }
        }

        let Some(template) = template else { return Ok(None) };
        if !uses_common_component(&template)
            && merge::field_names(&template["template"]["mappings"]).is_none()
        {
            return conflict(format!("es-setup did not create the template {id}"), rename_hint);
        }

        // Without a document name, only the data streams in use distinguish two documents.
        let Some(Some(desired_stream)) = self.document.streams.get(stream) else { return Ok(None) };
        if owner(&template).is_some() || template["index_patterns"] == json!(desired_stream.names) {
            return Ok(None);
        }

        let data_streams = match self.cluster.data_streams() {
            // The inspection of the effective state reports the missing privilege.
            Err(error) if has_status(&error, 403) => Vec::new(),
            data_streams => data_streams?,
        };
        let streams_using_template: Vec<_> =
            data_streams.iter().filter(|data_stream| data_stream.template.as_ref() == Some(&id)).collect();

        match streams_using_template.first() {
            Some(first)
                if streams_using_template
                    .iter()
                    .all(|data_stream| self.document.stream_for(&data_stream.name).is_none()) =>
            {
                conflict(
                    format!(
                        "it is in use by {}, and the document names none of its data streams",
                        first.name
                    ),
                    format!("{rename_hint}, or add the data stream to `names`"),
                )
            }
            _ => Ok(None),
        }
    }

    fn refusal(&self, name: &str) -> Option<RefusedChange> {
        let Conflict { reason, fix } = self.conflicts.get(stream_of(name)?)?.as_ref()?;
        Some(RefusedChange { name: name.to_owned(), reason: reason.clone(), fix: Some(fix.clone()) })
    }

    fn set_ism_template(&self, path: &str, ism_template: &Value) -> Result<()> {
        let Some(mut object) = self.cluster.get(path)? else { return Ok(()) };
        object["policy"]["ism_template"].clone_from(ism_template);
        self.cluster.put(path, &object)
    }
}

/// The stream in the document that a policy or an index template belongs to.
fn stream_of(name: &str) -> Option<&str> {
    let name = name.trim_suffix(ISM_TEMPLATE_SUFFIX);
    name.rsplit_once('/').filter(|(path, _)| *path != "_component_template")?.1.strip_prefix(ID_PREFIX)
}

impl ObjectServer for Store<'_> {
    fn target(&mut self) -> Result<ServerIdentity> {
        Ok(match self.cluster.uuid()? {
            Some(uuid) => ServerIdentity::new("cluster", uuid),
            None => ServerIdentity::new("url", self.cluster.0.url_of("")),
        })
    }

    fn read(&mut self, name: &str) -> Result<Option<Value>> {
        if let Some(stream) = stream_of(name)
            && self.document.streams.contains_key(stream)
            && !self.conflicts.contains_key(stream)
        {
            let conflict = self.find_conflict(stream)?;
            self.conflicts.insert(stream.to_owned(), conflict);
        }

        let Some(path) = name.strip_suffix(ISM_TEMPLATE_SUFFIX) else { return self.cluster.get(name) };
        let templates = self.cluster.get(path)?.map(|object| ism_templates(&object["policy"]));
        Ok(templates
            .filter(|templates| !templates.is_empty())
            .map(|templates| json!({"ism_template": templates})))
    }

    fn write(&mut self, name: &str, object: &Value) -> Result<()> {
        if let Some(path) = name.strip_suffix(ISM_TEMPLATE_SUFFIX) {
            return self.set_ism_template(path, &object["ism_template"]);
        }

        let restored_object = self.legacy_objects.get(name).map(|live| merge::restore(live, object));
        self.cluster.put(name, restored_object.as_ref().unwrap_or(object))?;

        // The policy is already written, so a failure is only a warning. The inspection of the effective
        // state reports the indexes that still run the old version.
        if let Some(id) = name.strip_prefix(ISM_POLICY_PATH)
            && let Err(error) = self.cluster.change_policy(id, &object["policy"])
        {
            error.messages().for_each(cli::warn);
        }
        Ok(())
    }

    fn remove(&mut self, name: &str) -> Result<()> {
        match name.strip_suffix(ISM_TEMPLATE_SUFFIX) {
            Some(path) => self.set_ism_template(path, &Value::Null),
            None => self.cluster.0.delete(&format!("/{name}")),
        }
    }

    /// The policy of a removed stream stays for its indexes, but ISM must not attach it to new ones.
    fn list_orphans(&mut self, _desired: &[DesiredObject]) -> Result<Vec<String>> {
        let removed_streams = self
            .document
            .streams
            .iter()
            .filter(|(_, stream)| stream.is_none() && self.kind == ServerKind::Opensearch);
        Ok(removed_streams
            .map(|(stream, _)| format!("{ISM_POLICY_PATH}{ID_PREFIX}{stream}{ISM_TEMPLATE_SUFFIX}"))
            .collect())
    }

    fn is_up_to_date(&self, live: &Value, desired: &Value) -> bool {
        merge::is_same(live, desired) || crate::objects::is_earlier_component(live, desired, self.kind)
    }

    fn merge(
        &self,
        name: &str,
        live: Option<&Value>,
        desired: &Value,
    ) -> std::result::Result<Value, RefusedChange> {
        if let Some(refused) = self.refusal(name) {
            return Err(refused);
        }

        let Some(live) = live else { return Ok(desired.clone()) };
        match foreign_state(live) {
            None => Ok(merge::merge(live, desired)),
            Some(state) => Err(RefusedChange {
                name: name.to_owned(),
                reason: format!("it has the state `{state}`, which es-setup did not write"),
                fix: Some("remove the state from the policy".to_owned()),
            }),
        }
    }

    fn skip_reason(&self, name: &str, _live: &Value) -> Option<RefusedChange> {
        self.refusal(name)
    }

    fn unresolved_findings(&mut self, _desired: &[DesiredObject]) -> Result<Vec<Finding>> {
        effective::findings(&self.cluster, &self.document, self.kind)
    }

    /// A journal of an early release does not show which fields were added since, so `write` keeps all
    /// unmanaged fields.
    fn is_original(&mut self, name: &str, live: &Value, _applied_at: SystemTime) -> Result<bool> {
        self.legacy_objects.insert(name.to_owned(), live.clone());
        Ok(true)
    }

    fn batch_size(&self) -> usize {
        usize::MAX
    }

    /// Retries rejected changes as long as others succeed, because a template can take over an index pattern
    /// only after another template has released it.
    fn apply_batch(&mut self, changes: &[DesiredObject]) -> Result<Vec<RefusedChange>> {
        let mut pending_changes: Vec<_> = changes.iter().collect();
        loop {
            let mut rejected_changes: Vec<(&DesiredObject, Error)> = Vec::new();
            for &change in &pending_changes {
                // If the server has rejected a change of a stream's template, nothing else of it is removed.
                let is_same_streams_template = |(rejected_change, _): &(&DesiredObject, Error)| {
                    rejected_change.name.starts_with(INDEX_TEMPLATE_PATH)
                        && stream_of(&rejected_change.name) == stream_of(&change.name)
                };
                let write_result = match &change.object {
                    Some(object) => self.write(&change.name, object),
                    None if rejected_changes.iter().any(is_same_streams_template) => {
                        let error = Error::invalid(format!("removing {}", change.name), "its template stays");
                        rejected_changes.push((change, error));
                        continue;
                    }
                    None => self.remove(&change.name),
                };
                match write_result {
                    Err(error) if has_status(&error, 400) => rejected_changes.push((change, error)),
                    write_result => write_result?,
                }
            }

            // The loop ends when all changes are applied, or when a round has applied none.
            if rejected_changes.is_empty() || rejected_changes.len() == pending_changes.len() {
                let refuse = |(change, error): (&DesiredObject, Error)| {
                    let refused_change =
                        RefusedChange { name: change.name.clone(), reason: error.to_string(), fix: None };
                    self.rejection.borrow_mut().get_or_insert(error);
                    refused_change
                };
                return Ok(rejected_changes.into_iter().map(refuse).collect());
            }
            pending_changes = rejected_changes.into_iter().map(|(change, _)| change).collect();
        }
    }
}
