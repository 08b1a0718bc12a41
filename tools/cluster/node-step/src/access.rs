//! Lists and withdraws people's access.
//!
//! Kubernetes knows no certificates that it has issued, so each kubeconfig leaves a `ConfigMap` in kube-system with its
//! user, its groups and its end.

use std::time::{Duration, SystemTime};

use clap::Args as Group;
use cluster_records::Access;
use records::{Action, Finding, Severity, Status};
use serde::{Deserialize, Serialize};
use serde_json::json;

use crate::kubeconfig::api;
use crate::objects::parse;
use crate::step::{Result, Step, Stop};

const LABEL: &str = "bareplane-kubeconfig";

#[derive(Group)]
pub(crate) struct User {
    /// The user's name
    user: String,
}

#[derive(Deserialize)]
struct List<T> {
    items: Vec<T>,
}

#[derive(Deserialize)]
struct Named {
    name: String,
    #[serde(default)]
    kind: String,
    namespace: Option<String>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Binding {
    metadata: Named,
    role_ref: Named,
    subjects: Option<Vec<Named>>,
}

#[derive(Deserialize)]
struct ConfigMap {
    metadata: Named,
    data: Issued,
}

#[derive(Deserialize, Serialize)]
struct Issued {
    user: String,
    /// Separated by commas.
    groups: String,
    /// In RFC 3339 and UTC, so that the texts sort by time.
    expires_at: String,
}

impl Named {
    /// Whether this subject is a user or a group, and not one of Kubernetes' own.
    fn is_person(&self) -> bool {
        let is_system = self.name.starts_with("system:")
            || self.name.starts_with("kubeadm:")
            || self.name == "kube-apiserver-kubelet-client";
        !is_system && self.kind != "ServiceAccount"
    }
}

impl Binding {
    fn path(&self) -> String {
        match &self.metadata {
            Named { name, namespace: Some(namespace), .. } => format!("rolebinding/{namespace}/{name}"),
            Named { name, .. } => format!("clusterrolebinding/{name}"),
        }
    }

    fn subjects(&self) -> impl Iterator<Item = &Named> {
        self.subjects.iter().flatten()
    }

    /// Returns the user for whom cluster-kubeconfig has made this binding; `None` for any other binding.
    pub(crate) fn grantee(&self) -> Option<&str> {
        let [subject] = self.subjects.as_deref()? else { return None };
        let is_ours = subject.kind == "User"
            && self.metadata.name == format!("bareplane:{}:{}", subject.name, self.role_ref.name);
        if is_ours { Some(&subject.name) } else { None }
    }

    /// Returns a line for each user or group that it binds, except Kubernetes' own.
    pub(crate) fn grants(&self) -> impl Iterator<Item = String> {
        let people = self.subjects().filter(|subject| subject.is_person());
        people
            .map(|subject| format!("{} has the role {} by {}", subject.name, self.role_ref.name, self.path()))
    }

    /// Returns the options with which cluster-kubeconfig binds this role.
    pub(crate) fn role_options(&self) -> String {
        let namespace =
            self.metadata.namespace.as_ref().map_or_default(|name| format!(" --namespace {name}"));
        format!("--role {}{namespace}", values::quoting::shell_word(&self.role_ref.name))
    }

    pub(crate) fn delete(&self, step: &mut Step) -> Result {
        let Named { name, namespace, .. } = &self.metadata;
        let kind = match namespace {
            Some(namespace) => vec!["--namespace", namespace, "rolebinding"],
            None => vec!["clusterrolebinding"],
        };
        let delete = [&["delete", "--ignore-not-found"], &kind[..], &[name]].concat();
        step.change(&self.path(), Action::Delete, |step| Ok(api(step, &delete).map(drop)?))
    }

    fn has_user(&self, user: &str) -> bool {
        self.subjects().any(|subject| subject.kind == "User" && subject.name == user)
    }
}

fn timestamp(time: SystemTime) -> String {
    format!("{:.19}Z", cli::rfc3339(time).to_string())
}

pub(crate) fn bindings(step: &Step) -> cli::Result<Vec<Binding>> {
    Ok(parse::<List<_>>(&api(step, &["get", "clusterrolebindings,rolebindings", "-A", "-o", "json"])?)?.items)
}

/// Returns the kubeconfigs that are valid, and those that have expired.
fn kubeconfigs(step: &Step) -> cli::Result<(Vec<ConfigMap>, Vec<ConfigMap>)> {
    let maps: List<ConfigMap> =
        parse(&api(step, &["-n", "kube-system", "get", "configmaps", "-l", LABEL, "-o", "json"])?)?;
    let now = timestamp(SystemTime::now());
    Ok(maps.items.into_iter().partition(|map| map.data.expires_at > now))
}

/// Records a new kubeconfig, and forgets those that have expired.
pub(crate) fn record(step: &Step, user: &str, groups: &[String], validity: Duration) -> Result {
    for ConfigMap { metadata, .. } in kubeconfigs(step)?.1 {
        api(step, &["-n", "kube-system", "delete", "--ignore-not-found", "configmap", &metadata.name])?;
    }

    let data = json!(Issued {
        user: user.into(),
        groups: groups.join(","),
        expires_at: timestamp(SystemTime::now() + validity)
    });
    let name = format!("{LABEL}-{:.12}", files::sha256_hex(data.to_string().as_bytes()));
    let metadata = json!({"name": name, "namespace": "kube-system", "labels": {LABEL: "issued"}});
    let map = json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": data});
    Ok(step.feed(&["kubectl", "apply", "-f", "-"], &map.to_string()).map(drop)?)
}

/// Returns the roles of all users and groups but Kubernetes' own.
fn survey(step: &Step) -> cli::Result<Vec<Access>> {
    let issued = kubeconfigs(step)?.0;
    let mut list = Vec::new();
    for binding in bindings(step)? {
        for Named { name, kind, .. } in binding.subjects().filter(|subject| subject.is_person()) {
            let is_user = kind == "User";
            let role = Some(binding.role_ref.name.clone());
            let binding = Some(binding.path());
            let user = if is_user { Some(name.clone()) } else { None };
            let group = if is_user { None } else { Some(name.clone()) };
            let access = Access { user, group, role, binding, expires_at: None };
            let holds = |issued: &&Issued| {
                if is_user { issued.user == *name } else { issued.groups.split(',').any(|it| it == name) }
            };
            let holders = issued.iter().map(|map| &map.data).filter(holds);

            let count = list.len();
            list.extend(holders.map(|it| Access {
                user: Some(it.user.clone()),
                expires_at: Some(it.expires_at.clone()),
                ..access.clone()
            }));
            if list.len() == count {
                list.push(access);
            }
        }
    }

    let has_no_role =
        |map: &ConfigMap| list.iter().all(|access| access.user.as_ref() != Some(&map.data.user));
    let unbound: Vec<_> = issued.into_iter().filter(has_no_role).map(|map| map.data).collect();
    list.extend(unbound.into_iter().map(|it| Access {
        user: Some(it.user),
        group: None,
        role: None,
        binding: None,
        expires_at: Some(it.expires_at),
    }));

    // Of several kubeconfigs with the same role, only the one that expires last is listed.
    let key = |access: &Access| (access.user.clone(), access.group.clone(), access.binding.clone());
    list.sort_by_cached_key(|access| (key(access), std::cmp::Reverse(access.expires_at.clone())));
    list.dedup_by_key(|access| key(access));
    Ok(list)
}

pub(crate) fn list(step: &mut Step) -> Result {
    for access in &survey(step)? {
        step.out.emit(access)?;
    }
    Ok(())
}

/// Warns of each role that a new kubeconfig of this user has beside that of the binding `own`.
pub(crate) fn warn_of_other_roles(step: &mut Step, user: &str, own: &str) -> Result {
    for binding in bindings(step)?.iter().filter(|binding| binding.has_user(user) && binding.path() != own) {
        let why = format!("every kubeconfig of {user} also has the role {}", binding.role_ref.name);
        let finding = step.finding("other-role", &why, "run this with --withdraw first");
        step.out.emit(&Finding {
            status: Status::Warn,
            severity: Severity::Medium,
            ..finding.with_current(binding.path())
        })?;
    }
    Ok(())
}

/// Deletes the bindings that cluster-kubeconfig has made for the user, and names the roles that remain.
pub(crate) fn withdraw(step: &mut Step, User { user }: &User) -> Result {
    let (mut roles, others): (Vec<_>, Vec<_>) =
        survey(step)?.into_iter().partition(|access| access.user.as_ref() == Some(user));
    if roles.is_empty() {
        let fix = match platform::closest(user, others.iter().filter_map(|access| access.user.as_deref())) {
            Some(meant) => format!("did you mean {meant}?"),
            None => "`cluster-kubeconfig --list` shows the users".to_owned(),
        };
        return Err(step.finding("unknown-user", &format!("no user is called {user}"), &fix).into());
    }

    for binding in bindings(step)?.iter().filter(|binding| binding.grantee() == Some(user)) {
        binding.delete(step)?;
        roles.retain(|access| access.binding != Some(binding.path()));
    }

    roles.retain(|access| access.role.is_some());
    for Access { group, role, binding, expires_at, .. } in &roles {
        let [role, binding, end] =
            [role, binding, expires_at].map(|text| text.as_deref().unwrap_or_default());
        let (why, fix) = match group {
            Some(group) => (
                format!("{user} keeps the role {role} through the group {group}, until {end}"),
                "bind another group for the other members, or run `cluster-renew --rotate-ca`",
            ),
            None => (
                format!("{user} keeps the role {role} through a binding of yours"),
                "remove the user from it",
            ),
        };
        let finding = step.finding("access-remains", &why, fix).with_current(binding);
        step.out.emit(&finding)?;
    }

    if roles.is_empty() { Ok(()) } else { Err(Stop::Status(1)) }
}
