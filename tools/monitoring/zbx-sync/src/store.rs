//! The hosts of a Zabbix, as objects for plan, apply and undo.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{SystemTime, UNIX_EPOCH};

use cli::{Error, Result};
use plan_apply::{DesiredObject, ObjectServer, RefusedChange, ServerIdentity};
use records::{Finding, Rule, Severity, Status};
use serde_json::{Value, json};

use crate::host::{Host, OWNER_TAG, Section, text};
use crate::request::Request;
use crate::server::Server;

const TOOL: &str = env!("CARGO_PKG_NAME");
const DISABLED: Rule = Rule::new(TOOL, "monitored", Severity::High, "the host was disabled by hand")
    .fix("enable it in Zabbix; for a pause, use a maintenance period");
const UNLINKED: Rule =
    Rule::new(TOOL, "unlinked-template", Severity::Medium, "checks of an unlinked template still run")
        .fix("delete them in Zabbix, which deletes their history, or link the template again");
const LEFT_OVER: Rule =
    Rule::new(TOOL, "left-over", Severity::Low, "a host of this cluster is not in the records")
        .fix("--prune deletes it with its history");

/// How far the audit log's time of a change may be from the end of its apply.
const MAX_APPLY_SECONDS: u64 = 3600;

#[derive(Debug)]
pub(crate) struct Store {
    pub(crate) server: Server,
    /// The texts of secret macros.
    pub(crate) secrets: BTreeMap<String, String>,
    /// Set until the secrets are written.
    pub(crate) is_renewing: bool,
    pub(crate) is_pruning: bool,
    pub(crate) is_undoing: bool,
    /// The hosts as they were last read.
    pub(crate) cache: BTreeMap<String, Option<Host>>,
}

impl Store {
    fn cached(&mut self, name: &str) -> Result<Option<&Host>> {
        if !self.cache.contains_key(name) {
            self.cache.insert(name.to_owned(), self.server.host(name)?.map(|live| live.host));
        }
        Ok(self.cache[name].as_ref())
    }

    /// Creates or updates a host; returns what could not be done.
    fn put(&self, name: &str, object: &Value) -> Result<Option<RefusedChange>> {
        let mut host = Host::from_value(object);
        if let Some(entry) = host.orphaned_entry() {
            return Ok(Some(refused(name, format!("{entry} was edited since"), "remove it in Zabbix")));
        }
        let live = self.server.host(name)?;
        if let Some(live) = &live {
            host.keep_manual_entries(&live.host);
            host.note_unlinked_templates(&live.host);
        }
        let mut request =
            Request { host: &host, live: live.as_ref(), secrets: &self.secrets, lost_secrets: Vec::new() };
        let mut parameters = request.parameters(name);
        if request.changes(Section::Templates) {
            parameters["templates"] = self.server.templates(&host.names(Section::Templates))?.into();
        }
        if request.changes(Section::Groups) {
            parameters["groups"] = self.server.groups(&host.names(Section::Groups))?.into();
        }
        let method = if live.is_some() { "host.update" } else { "host.create" };
        if let Some(why) = self.server.change(name, method, &parameters)? {
            return Ok(Some(refused(name, why, "resolve it in Zabbix, and run the command again")));
        }
        if self.is_undoing
            && let Some(finding) = self.unlinked_checks(name, &host)?
        {
            cli::warn_finding(&finding);
        }
        let why = format!("restored without {}", request.lost_secrets.join(", "));
        Ok((!request.lost_secrets.is_empty())
            .then(|| refused(name, why, "set these secrets again in Zabbix")))
    }

    /// Deletes a host; returns the reason if it stays.
    fn delete(&self, name: &str) -> Result<Option<RefusedChange>> {
        let Some(live) = self.server.host(name)? else { return Ok(None) };
        if self.is_undoing {
            let mut manual = live.host.manual_parts();
            manual.extend(self.server.checks("host.get", &[name])?);
            if !manual.is_empty() {
                let why = format!("added by hand since: {}", summary(manual));
                return Ok(Some(refused(name, why, "delete the host in Zabbix if that is not needed")));
            }
        }
        let rejected = self.server.change(name, "host.delete", &json!([live.id]))?;
        Ok(rejected.map(|why| refused(name, why, "resolve it in Zabbix, and run the command again")))
    }

    /// Returns the hosts that zbx-sync created for the clusters of the records, and that these do not name.
    fn unnamed_hosts(&mut self, wanted: &[DesiredObject]) -> Result<Vec<String>> {
        let mut clusters = BTreeSet::new();
        for object in wanted.iter().filter_map(|one| one.object.as_ref()) {
            clusters.extend(Host::from_value(object).clusters().into_iter().map(str::to_owned));
        }
        let mut names = self.server.tagged_hosts(&clusters)?;
        for one in wanted {
            names.remove(&one.name);
        }
        let mut unnamed = Vec::new();
        for name in names {
            let is_ours = |host: &Host| {
                !host.is_clone(&name) && host.clusters().iter().all(|cluster| clusters.contains(*cluster))
            };
            if self.cached(&name)?.is_some_and(is_ours) {
                unnamed.push(name);
            }
        }
        Ok(unnamed)
    }

    /// Zabbix keeps the items of an unlinked template on the host; deleting them would delete their history.
    fn unlinked_checks(&self, name: &str, host: &Host) -> Result<Option<Finding>> {
        let templates: Vec<_> = host.unlinked_templates().into_iter().collect();
        if templates.is_empty() {
            return Ok(None);
        }
        let left =
            &self.server.checks("template.get", &templates)? & &self.server.checks("host.get", &[name])?;
        Ok((!left.is_empty())
            .then(|| UNLINKED.pass_if(name, false).with_current(summary(left.into_iter().collect()))))
    }
}

impl ObjectServer for Store {
    /// The API reveals no ID of the server.
    fn target(&mut self) -> Result<ServerIdentity> {
        Ok(ServerIdentity::new("url", &self.server.url))
    }

    fn read(&mut self, name: &str) -> Result<Option<Value>> {
        let Some(host) = self.cached(name)? else { return Ok(None) };
        if host.clusters().is_empty() {
            return Err(Error::invalid(format!("reading host {name}"), "not created by zbx-sync")
                .hint(format!("add the tag `{OWNER_TAG}` to hand it over to zbx-sync")));
        }
        Ok(Some(host.to_value()))
    }

    fn invalidate_cache(&mut self) {
        self.cache.clear();
    }

    fn write(&mut self, name: &str, object: &Value) -> Result<()> {
        as_error(self.put(name, object)?)
    }

    fn remove(&mut self, name: &str) -> Result<()> {
        as_error(self.delete(name)?)
    }

    fn apply_batch(&mut self, changes: &[DesiredObject]) -> Result<Vec<RefusedChange>> {
        self.is_renewing = false;
        let mut rejected = Vec::new();
        for DesiredObject { name, object } in changes {
            rejected.extend(match object {
                Some(object) => self.put(name, object)?,
                None => self.delete(name)?,
            });
        }
        Ok(rejected)
    }

    fn is_up_to_date(&self, live: &Value, wanted: &Value) -> bool {
        let wanted = Host::from_value(wanted);
        let renews = wanted.section(Section::Macros).any(|(_, entry)| entry.contains_key("renew"));
        Host::from_value(live).satisfies(&wanted) && !(self.is_renewing && renews)
    }

    fn merge(
        &self,
        name: &str,
        live: Option<&Value>,
        wanted: &Value,
    ) -> std::result::Result<Value, RefusedChange> {
        let (live, wanted) = (live.map(Host::from_value).unwrap_or_default(), Host::from_value(wanted));
        let mut owners = live.clusters();
        owners.remove("");
        if !owners.is_empty() && owners.is_disjoint(&wanted.clusters()) {
            let why = format!("it belongs to cluster {}", Vec::from_iter(owners).join(", "));
            let fix = format!("give the hosts different names, or change its tag `{OWNER_TAG}` to move it");
            return Err(refused(name, why, &fix));
        }
        Ok(live.merged(name, &wanted).to_value())
    }

    fn list_orphans(&mut self, wanted: &[DesiredObject]) -> Result<Vec<String>> {
        if self.is_pruning { self.unnamed_hosts(wanted) } else { Ok(Vec::new()) }
    }

    fn unresolved_findings(&mut self, wanted: &[DesiredObject]) -> Result<Vec<Finding>> {
        let mut findings = Vec::new();
        for DesiredObject { name, .. } in wanted {
            let Some(host) = self.cached(name)?.cloned() else { continue };
            if text(&host.settings, "status") == "1" {
                findings
                    .push(DISABLED.pass_if(name, false).with_current("disabled").with_expected("enabled"));
            }
            findings.extend(self.unlinked_checks(name, &host)?);
        }
        // A warning only: the records may be a selection, such as the hosts of one role.
        if !self.is_pruning {
            findings
                .extend(self.unnamed_hosts(wanted)?.iter().map(|name| LEFT_OVER.finding(name, Status::Warn)));
        }
        Ok(findings)
    }

    fn is_original(&mut self, name: &str, _live: &Value, applied_at: SystemTime) -> Result<bool> {
        let Some(live) = self.server.host(name)? else { return Ok(true) };
        let applied_at = applied_at.duration_since(UNIX_EPOCH).unwrap_or_default().as_secs();
        let changes = self.server.audited_changes(&live.id)?;
        Ok(changes.is_empty() || changes.iter().any(|at| at.abs_diff(applied_at) <= MAX_APPLY_SECONDS))
    }
}

fn refused(name: &str, by: String, fix: &str) -> RefusedChange {
    RefusedChange { name: name.to_owned(), reason: by, fix: Some(fix.to_owned()) }
}

fn as_error(refused: Option<RefusedChange>) -> Result<()> {
    refused.map_or(Ok(()), |refused| {
        Err(Error::invalid(format!("changing host {}", refused.name), refused.reason))
    })
}

/// Joins the first names of a list.
fn summary(mut names: Vec<String>) -> String {
    const SHOWN: usize = 5;
    if names.len() > SHOWN {
        let more = names.split_off(SHOWN).len();
        names.push(format!("and {more} more"));
    }
    names.join(", ")
}
