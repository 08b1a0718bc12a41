//! Creates the user with which shippers write to the document's streams, and its role.
//!
//! These are no objects of the plan/apply engine, whose plans and journals would hold the password.

use std::collections::{BTreeMap, BTreeSet};

use cli::{Context, Result};
use http_options::{ApiClient, percent_encode};
use records::{Action, Change};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::cluster::has_status;
use crate::document::Document;
use crate::objects::ID_PREFIX;

const PRIVILEGES: [&str; 2] = ["auto_configure", "create_doc"];

#[derive(Default, Deserialize, Serialize)]
struct User {
    roles: Vec<String>,
    metadata: Value,
    #[serde(flatten)]
    others: serde_json::Map<String, Value>,
}

#[derive(Deserialize)]
struct Role {
    indices: Vec<Grant>,
}

#[derive(PartialEq, Deserialize, Serialize)]
struct Grant {
    names: BTreeSet<String>,
    privileges: BTreeSet<String>,
}

/// A role or user to write.
pub(crate) struct Update {
    pub(crate) change: Change,
    pub(crate) body: Value,
}

fn update(path: &str, exists: bool, diff: String, body: Value) -> Update {
    let action = if exists { Action::Update } else { Action::Create };
    let change = Change {
        target: path.into(),
        path: None,
        action,
        before_sha256: None,
        after_sha256: None,
        diff: Some(diff),
    };
    Update { change, body }
}

fn find<T: DeserializeOwned>(admin: &ApiClient, path: &str) -> Result<Option<T>> {
    Ok(admin.find::<BTreeMap<String, T>>(&format!("/{path}"))?.and_then(|found| found.into_values().next()))
}

/// Returns what must be written so that the login of `shipper` works. A user that others manage stays as it is.
pub(crate) fn plan(
    admin: &ApiClient,
    shipper: &ApiClient,
    document: &Document,
    name: &str,
    password: &str,
) -> Result<Vec<Update>> {
    let is_rejected =
        shipper.get::<Value>("/_security/_authenticate").is_err_and(|error| has_status(&error, 401));
    let user_path = format!("_security/user/{}", percent_encode(name, ""));
    let live: Option<User> = match find(admin, &user_path) {
        // The login works, or the server has no users.
        Ok(None) | Err(_) if !is_rejected => return Ok(Vec::new()),
        result => result.map_err(|error| {
            error.hint(format!("create the user {name}, or allow this login manage_security"))
        })?,
    };

    let owner = document.name.as_deref().unwrap_or("logs");
    // A user that does not exist yet will belong to this document. One without the metadata belongs to others.
    let live_owner =
        live.as_ref().map_or(Some(owner), |user| user.metadata["bareplane"]["document"].as_str());
    if is_rejected && live_owner != Some(owner) {
        let error = cli::Error::invalid(format!("logging in as {name}"), "the server rejects the password");
        return Err(error
            .hint("this document did not create that user; correct the password, or choose another name"));
    } else if live_owner.is_none() {
        return Ok(Vec::new());
    }

    let role = format!("{ID_PREFIX}{owner}-shipper");
    let mut updates = Vec::new();
    let names = document.active_streams().flat_map(|(_, stream)| stream.names.clone()).collect();
    let grants = [Grant { names, privileges: PRIVILEGES.map(String::from).into() }];
    let role_path = format!("_security/role/{role}");
    let live_role: Option<Role> = find(admin, &role_path)?;
    if live_role.as_ref().is_none_or(|role| role.indices != grants) {
        updates.push(update(
            &role_path,
            live_role.is_some(),
            format!("+indices: {}\n", json!(grants)),
            json!({"indices": grants}),
        ));
    }

    let exists = live.is_some();
    let mut user = live
        .unwrap_or_else(|| User { metadata: json!({"bareplane": {"document": owner}}), ..User::default() });
    let mut diff = String::new();
    if !user.roles.contains(&role) {
        diff = format!("+role: {role}\n");
        user.roles.push(role);
    }

    if is_rejected {
        diff += "+password: (hidden)\n";
        user.others.extend([("password".into(), password.into()), ("enabled".into(), true.into())]);
    }

    if !diff.is_empty() {
        updates.push(update(
            &user_path,
            exists,
            diff,
            serde_json::to_value(user).invalid("printing the user")?,
        ));
    }
    Ok(updates)
}
