//! Templates and policies as objects of the change engine. An object's name is its path on the server.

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
use crate::merge::{self, foreign_state, ism_templates, owner, uses_common};
use crate::objects::{ISM, Kind, PREFIX, TEMPLATE};

/// Appended to the path of an ISM policy, names the patterns by which it attaches to new indexes.
const ISM_TEMPLATE: &str = "#ism_template";

pub(crate) struct Store<'a> {
    cluster: Cluster,
    kind: Kind,
    /// Empty for undo.
    document: Document,
    /// For each stream that was read, why its policy and template are not ours.
    conflicts: BTreeMap<String, Option<Conflict>>,
    /// The live objects that undo replaces by a journal of an early release.
    legacy: BTreeMap<String, Value>,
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
        kind: Kind,
        document: Document,
        rejection: &'a RefCell<Option<Error>>,
    ) -> Self {
        Self { cluster, kind, document, conflicts: BTreeMap::new(), legacy: BTreeMap::new(), rejection }
    }

    /// Looks for another owner of a stream. Policy and template are refused together, since a new policy
    /// alone would delete the other owner's logs.
    fn find_conflict(&self, stream: &str) -> Result<Option<Conflict>> {
        let id = format!("{PREFIX}{stream}");
        let policy = self.cluster.get(&format!("{}{id}", self.kind.policy_path()))?;
        let template = self.cluster.get(&format!("{TEMPLATE}{id}"))?;
        let rename = format!("give the stream `{stream}` another name");
        let conflict = |reason: String, fix: String| Ok(Some(Conflict { reason, fix }));
        for object in policy.iter().chain(&template) {
            if let Some(owner) = owner(object).filter(|it| Some(*it) != self.document.name.as_deref()) {
                let fix = format!("{rename}, or set `name: {owner}` if this is that document");
                return conflict(format!("it belongs to the document `{owner}`"), fix);
            }
            if let Some(manager) = object.get("policy").unwrap_or(object)["_meta"]["managed_by"].as_str() {
                return conflict(format!("it is managed by {manager}"), rename);
            }
        }
        let Some(template) = template else { return Ok(None) };
        if !uses_common(&template) && merge::field_names(&template["template"]["mappings"]).is_none() {
            return conflict(format!("es-setup did not create the template {id}"), rename);
        }
        // Without a name, only the data tells two documents apart.
        let Some(Some(wanted)) = self.document.streams.get(stream) else { return Ok(None) };
        if owner(&template).is_some() || template["index_patterns"] == json!(wanted.names) {
            return Ok(None);
        }
        let data_streams = match self.cluster.data_streams() {
            // `unresolved` reports the missing privilege.
            Err(error) if has_status(&error, 403) => Vec::new(),
            data_streams => data_streams?,
        };
        let users: Vec<_> = data_streams.iter().filter(|it| it.template.as_ref() == Some(&id)).collect();
        match users.first() {
            Some(first) if users.iter().all(|it| self.document.stream_for(&it.name).is_none()) => conflict(
                format!("it is in use by {}, and the document names none of its data streams", first.name),
                format!("{rename}, or add the data stream to `names`"),
            ),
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
    let name = name.strip_suffix(ISM_TEMPLATE).unwrap_or(name);
    name.rsplit_once('/').filter(|(path, _)| *path != "_component_template")?.1.strip_prefix(PREFIX)
}

impl ObjectServer for Store<'_> {
    fn target(&mut self) -> Result<ServerIdentity> {
        Ok(match self.cluster.uuid()? {
            Some(uuid) => ServerIdentity::new("cluster", uuid),
            None => ServerIdentity::new("url", self.cluster.0.at("")),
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
        let Some(path) = name.strip_suffix(ISM_TEMPLATE) else { return self.cluster.get(name) };
        let templates = self.cluster.get(path)?.map(|object| ism_templates(&object["policy"]));
        Ok(templates.filter(|it| !it.is_empty()).map(|it| json!({"ism_template": it})))
    }

    fn write(&mut self, name: &str, object: &Value) -> Result<()> {
        if let Some(path) = name.strip_suffix(ISM_TEMPLATE) {
            return self.set_ism_template(path, &object["ism_template"]);
        }
        let restored = self.legacy.get(name).map(|live| merge::restore(live, object));
        self.cluster.put(name, restored.as_ref().unwrap_or(object))?;
        // The policy is written whatever happens here, and `unresolved` reports the indexes left behind.
        if let Some(id) = name.strip_prefix(ISM)
            && let Err(error) = self.cluster.change_policy(id, &object["policy"])
        {
            error.messages().for_each(cli::warn);
        }
        Ok(())
    }

    fn remove(&mut self, name: &str) -> Result<()> {
        match name.strip_suffix(ISM_TEMPLATE) {
            Some(path) => self.set_ism_template(path, &Value::Null),
            None => self.cluster.0.delete(&format!("/{name}")),
        }
    }

    /// The policy of a removed stream stays for its indexes, but ISM must not attach it to new ones.
    fn list_orphans(&mut self, _wanted: &[DesiredObject]) -> Result<Vec<String>> {
        let removed =
            self.document.streams.iter().filter(|(_, it)| it.is_none() && self.kind == Kind::Opensearch);
        Ok(removed.map(|(stream, _)| format!("{ISM}{PREFIX}{stream}{ISM_TEMPLATE}")).collect())
    }

    fn is_up_to_date(&self, live: &Value, wanted: &Value) -> bool {
        merge::is_same(live, wanted)
    }

    fn merge(
        &self,
        name: &str,
        live: Option<&Value>,
        wanted: &Value,
    ) -> std::result::Result<Value, RefusedChange> {
        if let Some(refused) = self.refusal(name) {
            return Err(refused);
        }
        let Some(live) = live else { return Ok(wanted.clone()) };
        match foreign_state(live) {
            None => Ok(merge::merge(live, wanted)),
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

    fn unresolved_findings(&mut self, _wanted: &[DesiredObject]) -> Result<Vec<Finding>> {
        effective::findings(&self.cluster, &self.document, self.kind)
    }

    /// Such a journal cannot tell which fields others have added since, so `write` keeps all unmanaged ones.
    fn is_original(&mut self, name: &str, live: &Value, _applied_at: SystemTime) -> Result<bool> {
        self.legacy.insert(name.to_owned(), live.clone());
        Ok(true)
    }

    fn batch_size(&self) -> usize {
        usize::MAX
    }

    /// Repeats rejected changes while others succeed: a template can take over a pattern only after
    /// another has given it up.
    fn apply_batch(&mut self, changes: &[DesiredObject]) -> Result<Vec<RefusedChange>> {
        let mut pending: Vec<_> = changes.iter().collect();
        loop {
            let mut rejected: Vec<(&DesiredObject, Error)> = Vec::new();
            for &change in &pending {
                let is_template_left = |(other, _): &(&DesiredObject, Error)| {
                    other.name.starts_with(TEMPLATE) && stream_of(&other.name) == stream_of(&change.name)
                };
                let result = match &change.object {
                    Some(object) => self.write(&change.name, object),
                    None if rejected.iter().any(is_template_left) => {
                        let error = Error::invalid(format!("removing {}", change.name), "its template stays");
                        rejected.push((change, error));
                        continue;
                    }
                    None => self.remove(&change.name),
                };
                match result {
                    Err(error) if has_status(&error, 400) => rejected.push((change, error)),
                    result => result?,
                }
            }
            if rejected.is_empty() || rejected.len() == pending.len() {
                let refuse = |(change, error): (&DesiredObject, Error)| {
                    let refused =
                        RefusedChange { name: change.name.clone(), reason: error.to_string(), fix: None };
                    self.rejection.borrow_mut().get_or_insert(error);
                    refused
                };
                return Ok(rejected.into_iter().map(refuse).collect());
            }
            pending = rejected.into_iter().map(|(change, _)| change).collect();
        }
    }
}
