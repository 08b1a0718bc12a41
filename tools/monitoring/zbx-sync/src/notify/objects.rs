//! Creates, updates and deletes named objects of Zabbix. A change names its fields, but never their values.

use cli::{Context, Error, Result};
use records::{Action, Change};
use serde_json::{Value, json};

use crate::server::Server;

pub(super) struct Kind {
    /// The prefix of its methods.
    api: &'static str,
    id: &'static str,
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

/// Returns an unprivileged role, and a throwaway password that meets every policy.
fn role_and_password(server: &Server) -> Result<Value> {
    let roles: Vec<Value> = server.query_list(
        "role.get",
        &json!({"output": ["roleid"], "filter": {"type": 1}, "sortfield": "roleid"}),
    )?;
    let role = roles
        .first()
        .ok_or_else(|| Error::invalid("creating a user", "Zabbix has no role of the type user"))?;
    let mut random = [0; 33];
    getrandom::fill(&mut random).unavailable("creating a password")?;
    Ok(
        json!({"roleid": role["roleid"], "passwd": format!("aA1-{}", data_encoding::HEXLOWER.encode(&random))}),
    )
}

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

    /// Gives an object these fields, and returns its ID; null if its creation is only planned.
    pub(super) fn ensure(&mut self, kind: &Kind, name: &str, mut desired: Value) -> Result<Value> {
        self.kept.push((kind.api, name.to_owned()));
        let mut query = json!({"output": "extend", "filter": {kind.name: name}});
        for (_, selector) in SELECTORS.iter().filter(|(field, _)| desired.get(field).is_some()) {
            query[selector] = "extend".into();
        }

        let Some(mut live) = self.server.query_list::<Value>(&format!("{}.get", kind.api), &query)?.pop()
        else {
            desired[kind.name] = name.into();
            for (field, value) in (kind.initial_fields)(self.server)?.as_object().into_iter().flatten() {
                if desired[field].is_null() {
                    desired[field] = value.clone();
                }
            }
            return Ok(
                self.change(kind, name, Action::Create, &desired, None)?[format!("{}s", kind.id)][0].clone()
            );
        };

        // 7.0 returns this field only under its former name.
        if let Some(format) = live.get("content_type").cloned() {
            live["message_format"] = format;
        }

        // A password that Zabbix does not return cannot be compared.
        let is_hidden = |field: &str| field == "passwd" && live.get(field).is_none();
        let fields = desired.as_object().into_iter().flatten();
        let differing: Vec<_> = fields
            .filter(|(field, value)| !contains(&live[field], value) && !is_hidden(field))
            .map(|(field, _)| field.clone())
            .collect();
        if !differing.is_empty() {
            self.updated_fields
                .extend(differing.iter().map(|field| (kind.api, name.to_owned(), field.clone())));
            desired[kind.id] = live[kind.id].clone();
            self.change(kind, name, Action::Update, &desired, Some(differing.join(", ")))?;
        }

        Ok(live[kind.id].clone())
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
            let name = live[kind.name].as_str().unwrap_or_default();
            if name.strip_prefix(prefix).is_some_and(is_own_suffix)
                && !self.kept.contains(&(kind.api, name.to_owned()))
            {
                self.change(kind, name, Action::Delete, &json!([live[kind.id]]), None)?;
            }
        }

        Ok(())
    }

    fn change(
        &mut self,
        kind: &Kind,
        name: &str,
        action: Action,
        parameters: &Value,
        diff: Option<String>,
    ) -> Result<Value> {
        let target = format!("{} {name}", kind.api);
        let method = format!("{}.{}", kind.api, json!(action).as_str().unwrap_or_default());
        let result = self
            .is_writing
            .then(|| self.server.api.mutate(&method, parameters))
            .transpose()
            .context(format!("changing {target}"))?;

        self.changes.push(Change {
            target,
            path: None,
            action,
            before_sha256: None,
            after_sha256: None,
            diff,
        });
        Ok(result.unwrap_or_default())
    }
}

/// A copy that somebody has made, such as `… 2`, is not ours.
fn is_own_suffix(suffix: &str) -> bool {
    let words: Vec<_> = suffix.split_whitespace().collect();
    let rest = if let ["route", _, rest @ ..] = &words[..] { rest } else { &words };
    let rest = rest.trim_suffix(&["resend"]);
    matches!(rest, [] | ["mail" | "webhook" | "heartbeat" | "critical" | "warning"])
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
