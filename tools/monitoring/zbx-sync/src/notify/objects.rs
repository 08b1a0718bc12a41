//! Creates, updates and deletes named objects of Zabbix. A change names its fields, but never their values.

use cli::{Context, Error, Result};
use records::{Action, Change};
use serde::Deserialize;
use serde_json::{Value, json};

use crate::server::Server;

/// A type of object in the API.
pub(super) struct Kind {
    /// The prefix of its methods.
    api: &'static str,
    /// The field with its ID.
    id: &'static str,
    /// The field with its name.
    name: &'static str,
    /// Returns the fields that only its creation sets.
    initial_fields: fn(&Server) -> Result<Value>,
}

pub(super) const MEDIA_TYPE: Kind =
    Kind { api: "mediatype", id: "mediatypeid", name: "name", initial_fields: |_| Ok(json!({})) };
pub(super) const USER_GROUP: Kind = Kind { api: "usergroup", id: "usrgrpid", ..MEDIA_TYPE };
pub(super) const USER: Kind =
    Kind { api: "user", id: "userid", name: "username", initial_fields: role_and_password };
pub(super) const ACTION: Kind =
    Kind { api: "action", id: "actionid", name: "name", initial_fields: |_| Ok(json!({"eventsource": "0"})) };

/// The fields that `get` returns only on request.
const SELECTORS: [(&str, &str); 8] = [
    ("message_templates", "selectMessageTemplates"),
    ("rights", "selectRights"),
    ("hostgroup_rights", "selectHostGroupRights"),
    ("usrgrps", "selectUsrgrps"),
    ("medias", "selectMedias"),
    ("filter", "selectFilter"),
    ("operations", "selectOperations"),
    ("recovery_operations", "selectRecoveryOperations"),
];

#[derive(Deserialize)]
struct Role {
    roleid: String,
}

/// Returns an unprivileged role, and a throwaway password that meets every policy.
fn role_and_password(server: &Server) -> Result<Value> {
    let query = json!({"output": ["roleid"], "filter": {"type": 1}, "sortfield": "roleid"});
    let roles: Vec<Role> = server.query_list("role.get", &query)?;
    let Some(role) = roles.first() else {
        return Err(Error::invalid("creating a user", "Zabbix has no role of the type user"));
    };

    let mut random = [0; 33];
    getrandom::fill(&mut random).unavailable("creating a password")?;
    let password = format!("aA1-{}", data_encoding::HEXLOWER.encode(&random));
    Ok(json!({"roleid": role.roleid, "passwd": password}))
}

/// Brings objects into line, and collects the changes. Unless `is_writing`, it only plans them.
///
/// Call `ensure` for every desired object first: `remove_others` deletes those that it was not called for.
pub(super) struct Objects<'a> {
    pub(super) server: &'a Server,
    is_writing: bool,
    pub(super) changes: Vec<Change>,
    /// The kind and the name of each object that is wanted.
    kept: Vec<(&'static str, String)>,
    /// The kind, the name and the field of each update.
    updated_fields: Vec<(&'static str, String, String)>,
}

impl<'a> Objects<'a> {
    pub(super) fn new(server: &'a Server, is_writing: bool) -> Self {
        Self { server, is_writing, changes: Vec::new(), kept: Vec::new(), updated_fields: Vec::new() }
    }

    /// Gives an object these fields, and returns its ID; `None` if its creation is only planned.
    pub(super) fn ensure(&mut self, kind: &Kind, name: &str, mut desired: Value) -> Result<Option<String>> {
        self.kept.push((kind.api, name.to_owned()));
        let Some(live) = self.find(kind, name, &desired)? else {
            return self.create(kind, name, desired);
        };
        let id = self.required_text(kind, "get", kind.id, &live[kind.id])?;

        let differing = differing_fields(&live, &desired);
        if !differing.is_empty() {
            for field in &differing {
                self.updated_fields.push((kind.api, name.to_owned(), field.clone()));
            }
            desired[kind.id] = id.as_str().into();
            self.change(kind, name, Action::Update, &desired, Some(differing.join(", ")))?;
        }
        Ok(Some(id))
    }

    /// Reads an object with all fields that `desired` has.
    fn find(&self, kind: &Kind, name: &str, desired: &Value) -> Result<Option<Value>> {
        let mut query = json!({"output": "extend", "filter": {kind.name: name}});
        for (field, selector) in SELECTORS {
            if desired.get(field).is_some() {
                query[selector] = "extend".into();
            }
        }

        let mut found: Vec<Value> = self.server.query_list(&format!("{}.get", kind.api), &query)?;
        let Some(mut live) = found.pop() else { return Ok(None) };

        // 7.0 returns this field only under its former name.
        if let Some(format) = live.get("content_type").cloned() {
            live["message_format"] = format;
        }
        Ok(Some(live))
    }

    fn create(&mut self, kind: &Kind, name: &str, mut fields: Value) -> Result<Option<String>> {
        fields[kind.name] = name.into();
        let initial_fields = (kind.initial_fields)(self.server)?;
        for (field, value) in initial_fields.as_object().into_iter().flatten() {
            if fields[field].is_null() {
                fields[field] = value.clone();
            }
        }

        let Some(created) = self.change(kind, name, Action::Create, &fields, None)? else { return Ok(None) };
        let ids_field = format!("{}s", kind.id);
        let id = self.required_text(kind, "create", &ids_field, &created[&ids_field][0])?;
        Ok(Some(id))
    }

    /// Returns the value of an ID or name field. No struct describes these, since each kind has other field names.
    fn required_text(&self, kind: &Kind, method: &str, field: &str, value: &Value) -> Result<String> {
        match value {
            Value::String(text) => Ok(text.clone()),
            Value::Number(id) => Ok(id.to_string()),
            _ => {
                let method = format!("{}.{method}", kind.api);
                let error = zabbix::Error::UnexpectedResult(method, format!("missing field `{field}`"));
                Err(error).context(format!("asking {}", self.server.url))
            }
        }
    }

    /// Whether this run has changed, or would change, a field of an object that existed.
    pub(super) fn has_updated(&self, kind: &Kind, name: &str, field: &str) -> bool {
        self.updated_fields.contains(&(kind.api, name.to_owned(), field.to_owned()))
    }

    /// Deletes the objects whose names start with `prefix`, unless they are wanted.
    pub(super) fn remove_others(&mut self, kind: &Kind, prefix: &str) -> Result<()> {
        let query =
            json!({"output": [kind.id, kind.name], "search": {kind.name: prefix}, "startSearch": true});
        let found = match self.server.api.query::<Vec<Value>>(&format!("{}.get", kind.api), &query) {
            // A login that may not read such objects has created none.
            Err(zabbix::Error::Rejected(_)) => return Ok(()),
            found => found.context(format!("asking {}", self.server.url))?,
        };

        for live in &found {
            let name = self.required_text(kind, "get", kind.name, &live[kind.name])?;
            let is_managed = name.strip_prefix(prefix).is_some_and(is_own_suffix);
            let is_kept = self.kept.contains(&(kind.api, name.clone()));
            if is_managed && !is_kept {
                let id = self.required_text(kind, "get", kind.id, &live[kind.id])?;
                self.change(kind, &name, Action::Delete, &json!([id]), None)?;
            }
        }
        Ok(())
    }

    /// Makes and records a change. Returns Zabbix's result; `None` if the change is only planned.
    fn change(
        &mut self,
        kind: &Kind,
        name: &str,
        action: Action,
        parameters: &Value,
        diff: Option<String>,
    ) -> Result<Option<Value>> {
        let target = format!("{} {name}", kind.api);
        let method = match action {
            Action::Create => "create",
            Action::Update => "update",
            Action::Delete => "delete",
        };

        let mut result = None;
        if self.is_writing {
            let response = self.server.api.mutate(&format!("{}.{method}", kind.api), parameters);
            result = Some(response.context(format!("changing {target}"))?);
        }

        self.changes.push(Change {
            target,
            path: None,
            action,
            before_sha256: None,
            after_sha256: None,
            diff,
        });
        Ok(result)
    }
}

/// Whether zbx-sync gives an object a name with this text after the common prefix. A user's copy, such as `… 2`,
/// has another suffix, and must not be deleted.
fn is_own_suffix(suffix: &str) -> bool {
    let words: Vec<_> = suffix.split_whitespace().collect();
    let rest = if let ["route", _, rest @ ..] = &words[..] { rest } else { &words };
    let rest = rest.trim_suffix(&["resend"]);
    matches!(rest, [] | ["mail" | "webhook" | "heartbeat" | "critical" | "warning"])
}

/// Returns the names of the fields of `desired` that `live` does not satisfy.
fn differing_fields(live: &Value, desired: &Value) -> Vec<String> {
    let mut differing = Vec::new();
    for (field, value) in desired.as_object().into_iter().flatten() {
        // A password that Zabbix does not return cannot be compared.
        let is_hidden = field == "passwd" && live.get(field).is_none();
        if !is_hidden && !contains(&live[field], value) {
            differing.push(field.clone());
        }
    }
    differing
}

/// Whether `live` has all that `desired` says. Zabbix adds defaults, and sorts lists.
fn contains(live: &Value, desired: &Value) -> bool {
    match (live, desired) {
        (_, Value::Object(fields)) => fields.iter().all(|(field, value)| contains(&live[field], value)),
        (Value::Array(live), Value::Array(desired)) => {
            live.len() == desired.len()
                && desired.iter().all(|item| live.iter().any(|candidate| contains(candidate, item)))
        }
        _ => live == desired,
    }
}
