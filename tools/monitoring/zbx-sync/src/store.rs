//! Exposes Zabbix's hosts as objects for plan, apply and undo.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{SystemTime, UNIX_EPOCH};

use cli::{Error, Result};
use plan_apply::{DesiredObject, ObjectServer, RefusedChange, ServerIdentity};
use records::{Finding, Rule, Severity, Status};
use serde_json::{Value, json};

use crate::host::{Host, OWNER_TAG, Section};
use crate::psk::Psk;
use crate::request::Request;
use crate::server::Server;

const TOOL: &str = env!("CARGO_PKG_NAME");
const DISABLED_HOST_RULE: Rule =
    Rule::new(TOOL, "monitored", Severity::High, "the host was disabled by hand")
        .fix("enable it in Zabbix; for a pause, use a maintenance period");
const UNLINKED_TEMPLATE_RULE: Rule =
    Rule::new(TOOL, "unlinked-template", Severity::Medium, "checks of an unlinked template still run")
        .fix("delete them in Zabbix, which deletes their history, or link the template again");
const LEFTOVER_HOST_RULE: Rule =
    Rule::new(TOOL, "left-over", Severity::Low, "a host of this cluster is not in the records")
        .fix("--prune deletes it with its history");

/// Maximum distance between a change's time in the audit log and the end of its apply.
const MAX_APPLY_SECONDS: u64 = 3600;

#[derive(Debug)]
pub(crate) struct Store {
    pub(crate) server: Server,
    /// The texts of secret macros.
    pub(crate) secrets: BTreeMap<String, String>,
    pub(crate) psk: Option<Psk>,
    /// Set until the secrets are written.
    pub(crate) is_renewing: bool,
    pub(crate) is_pruning: bool,
    pub(crate) is_undoing: bool,
    /// The hosts as they were last read.
    pub(crate) cache: BTreeMap<String, Option<Host>>,
}

impl Store {
    fn cached_host(&mut self, name: &str) -> Result<Option<&Host>> {
        if !self.cache.contains_key(name) {
            self.cache.insert(name.to_owned(), self.server.host(name)?.map(|live| live.host));
        }
        Ok(self.cache[name].as_ref())
    }

    /// Creates or updates a host. Returns a rejection if that fails or secrets were lost.
    fn upsert(&self, name: &str, object: &Value) -> Result<Option<RefusedChange>> {
        let mut host = Host::from_value(object)?;
        if let Some(entry) = host.orphaned_entry() {
            return Ok(Some(rejection(name, format!("{entry} was edited since"), "remove it in Zabbix")));
        }

        let live_host = self.server.host(name)?;
        if let Some(live_host) = &live_host {
            host.keep_manual_entries(&live_host.host);
            host.record_unlinked_templates(&live_host.host);
        }

        let mut request = Request {
            desired_host: &host,
            live_host: live_host.as_ref(),
            secrets: &self.secrets,
            psk: self.psk.as_ref(),
            lost_secrets: Vec::new(),
        };
        let mut parameters = request.parameters(name);
        if request.has_changed(Section::Templates) {
            parameters["templates"] = self.server.templates(&host.names(Section::Templates))?.into();
        }

        if request.has_changed(Section::Groups) {
            parameters["groups"] = self.server.groups(&host.names(Section::Groups))?.into();
        }

        let method = if live_host.is_some() { "host.update" } else { "host.create" };
        if let Some(reason) = self.server.send_change(name, method, &parameters)? {
            return Ok(Some(rejection(name, reason, "resolve it in Zabbix, and run the command again")));
        }
        if self.is_undoing
            && let Some(finding) = self.unlinked_checks(name, &host)?
        {
            cli::warn_finding(&finding);
        }

        let reason = format!("restored without {}", request.lost_secrets.join(", "));
        if request.lost_secrets.is_empty() {
            return Ok(None);
        }
        Ok(Some(rejection(name, reason, "set these secrets again in Zabbix")))
    }

    /// Deletes a host; returns the reason if it stays.
    fn delete(&self, name: &str) -> Result<Option<RefusedChange>> {
        let Some(live_host) = self.server.host(name)? else { return Ok(None) };
        if self.is_undoing {
            let mut manual_parts = live_host.host.manual_parts();
            manual_parts.extend(self.server.checks("host.get", &[name])?);
            if !manual_parts.is_empty() {
                let reason = format!("added by hand since: {}", summarize(manual_parts));
                return Ok(Some(rejection(name, reason, "delete the host in Zabbix if that is not needed")));
            }
        }

        let rejection_reason = self.server.send_change(name, "host.delete", &json!([live_host.id]))?;
        Ok(rejection_reason
            .map(|reason| rejection(name, reason, "resolve it in Zabbix, and run the command again")))
    }

    /// Returns the hosts that zbx-sync created for the records' clusters, but that are not in the records.
    fn unlisted_hosts(&mut self, desired: &[DesiredObject]) -> Result<Vec<String>> {
        let mut clusters = BTreeSet::new();
        for object in desired.iter().filter_map(|entry| entry.object.as_ref()) {
            clusters.extend(Host::from_value(object)?.clusters().into_iter().map(str::to_owned));
        }

        let mut names = self.server.tagged_hosts(&clusters)?;
        for entry in desired {
            names.remove(&entry.name);
        }

        // The host `cluster NAME` is in no records, and a run without --cluster-template must not prune it.
        names.retain(|name| clusters.iter().all(|cluster| *name != records::cluster_host_name(cluster)));
        let mut unlisted_names = Vec::new();
        for name in names {
            let is_managed = |host: &Host| {
                !host.is_clone(&name) && host.clusters().iter().all(|cluster| clusters.contains(*cluster))
            };
            if self.cached_host(&name)?.is_some_and(is_managed) {
                unlisted_names.push(name);
            }
        }

        Ok(unlisted_names)
    }

    /// Returns a finding if checks of an unlinked template remain on the host. They are kept, because
    /// deleting them would delete their history.
    fn unlinked_checks(&self, name: &str, host: &Host) -> Result<Option<Finding>> {
        let templates: Vec<_> = host.unlinked_templates().into_iter().collect();
        if templates.is_empty() {
            return Ok(None);
        }

        let template_checks = self.server.checks("template.get", &templates)?;
        let host_checks = self.server.checks("host.get", &[name])?;
        let remaining_checks = &template_checks & &host_checks;
        if remaining_checks.is_empty() {
            return Ok(None);
        }

        Ok(Some(
            UNLINKED_TEMPLATE_RULE
                .pass_if(name, false)
                .with_current(summarize(remaining_checks.into_iter().collect())),
        ))
    }
}

impl ObjectServer for Store {
    /// Identifies the server by its URL, because the API reveals no server ID.
    fn target(&mut self) -> Result<ServerIdentity> {
        Ok(ServerIdentity::new("url", &self.server.url))
    }

    fn read(&mut self, name: &str) -> Result<Option<Value>> {
        let Some(host) = self.cached_host(name)? else { return Ok(None) };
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
        as_error(self.upsert(name, object)?)
    }

    fn remove(&mut self, name: &str) -> Result<()> {
        as_error(self.delete(name)?)
    }

    fn apply_batch(&mut self, changes: &[DesiredObject]) -> Result<Vec<RefusedChange>> {
        self.is_renewing = false;
        let mut refused_changes = Vec::new();
        for DesiredObject { name, object } in changes {
            refused_changes.extend(match object {
                Some(object) => self.upsert(name, object)?,
                None => self.delete(name)?,
            });
        }
        Ok(refused_changes)
    }

    fn is_up_to_date(&self, live: &Value, desired: &Value) -> bool {
        let (Ok(live), Ok(desired)) = (Host::from_value(live), Host::from_value(desired)) else {
            return false;
        };
        let has_renewed_secret = desired.section(Section::Macros).any(|(_, entry)| entry.renew);
        live.satisfies(&desired) && !(self.is_renewing && has_renewed_secret)
    }

    fn merge(
        &self,
        name: &str,
        live: Option<&Value>,
        desired: &Value,
    ) -> std::result::Result<Value, RefusedChange> {
        let refuse =
            |error: Error| RefusedChange { name: name.to_owned(), reason: error.to_string(), fix: None };
        let live = live.map(Host::from_value).transpose().map_err(refuse)?.unwrap_or_default();
        let desired = Host::from_value(desired).map_err(refuse)?;
        let mut owners = live.clusters();
        owners.remove("");

        if !owners.is_empty() && owners.is_disjoint(&desired.clusters()) {
            let reason = format!("it belongs to cluster {}", Vec::from_iter(owners).join(", "));
            let fix = format!("give the hosts different names, or change its tag `{OWNER_TAG}` to move it");
            return Err(rejection(name, reason, &fix));
        }
        Ok(live.merged_with(name, &desired).to_value())
    }

    fn list_orphans(&mut self, desired: &[DesiredObject]) -> Result<Vec<String>> {
        if self.is_pruning { self.unlisted_hosts(desired) } else { Ok(Vec::new()) }
    }

    fn unresolved_findings(&mut self, desired: &[DesiredObject]) -> Result<Vec<Finding>> {
        let mut findings = Vec::new();
        for DesiredObject { name, .. } in desired {
            let Some(host) = self.cached_host(name)?.cloned() else { continue };
            if host.setting("status") == Some("1") {
                findings.push(
                    DISABLED_HOST_RULE.pass_if(name, false).with_current("disabled").with_expected("enabled"),
                );
            }
            findings.extend(self.unlinked_checks(name, &host)?);
        }

        // A warning only: the records may be a selection, such as the hosts of one role.
        if !self.is_pruning {
            findings.extend(
                self.unlisted_hosts(desired)?
                    .iter()
                    .map(|name| LEFTOVER_HOST_RULE.finding(name, Status::Warn)),
            );
        }
        Ok(findings)
    }

    /// A host is a copy on another server if the audit log has changes of it, but none near the time of the apply.
    fn is_original(&mut self, name: &str, _live: &Value, applied_at: SystemTime) -> Result<bool> {
        let Some(live_host) = self.server.host(name)? else { return Ok(true) };
        let applied_at = applied_at.duration_since(UNIX_EPOCH).unwrap_or_default().as_secs();
        let changes = self.server.audited_changes(&live_host.id)?;
        Ok(changes.is_empty()
            || changes.iter().any(|changed_at| changed_at.abs_diff(applied_at) <= MAX_APPLY_SECONDS))
    }
}

fn rejection(name: &str, reason: String, fix: &str) -> RefusedChange {
    RefusedChange { name: name.to_owned(), reason, fix: Some(fix.to_owned()) }
}

fn as_error(rejection: Option<RefusedChange>) -> Result<()> {
    if let Some(rejection) = rejection {
        return Err(Error::invalid(format!("changing host {}", rejection.name), rejection.reason));
    }
    Ok(())
}

/// Joins the first five names, followed by the number of the rest.
fn summarize(mut names: Vec<String>) -> String {
    const MAX_SHOWN: usize = 5;
    if names.len() > MAX_SHOWN {
        let omitted_count = names.split_off(MAX_SHOWN).len();
        names.push(format!("and {omitted_count} more"));
    }
    names.join(", ")
}
