//! The requests to the Zabbix API.

use std::collections::BTreeSet;

use cli::{Context, Error, Result};
use http_options::{ConnectionArgs, Url};
use serde::Deserialize;
use serde::de::{DeserializeOwned, IgnoredAny};
use serde_json::{Value, json};
use zabbix::{Api, RetryPolicy};

use crate::host::OWNER_TAG;
use crate::reply::{HostGroup, HostName, HostReply, LiveHost};

/// The `resourcetype` of hosts in the audit log.
const AUDIT_HOST: u8 = 4;

#[derive(Debug)]
pub(crate) struct Server {
    pub(crate) api: Api,
    pub(crate) url: String,
}

/// The items, triggers and web scenarios of a host or template.
#[derive(Debug, Deserialize)]
struct Checks {
    host: String,
    items: Option<Vec<Check>>,
    #[serde(alias = "discoveryRules")]
    discoveries: Option<Vec<Check>>,
    triggers: Option<Vec<Check>>,
    #[serde(rename = "httpTests")]
    http_tests: Option<Vec<Check>>,
}

#[derive(Debug, Deserialize)]
struct Check {
    #[serde(alias = "key_", alias = "description")]
    name: String,
    /// `0` unless it is inherited.
    templateid: String,
    /// `4` for a discovered item or trigger.
    flags: Option<String>,
}

#[derive(Debug, Deserialize)]
struct CreatedGroup {
    groupids: [String; 1],
}

#[derive(Debug, Deserialize)]
struct AuditEntry {
    clock: String,
}

/// The requested fields of a `template.get` result.
#[derive(Debug, Deserialize)]
struct Template {
    host: String,
    templateid: String,
}

impl Server {
    pub(crate) fn open(url: &Url, access: &ConnectionArgs, cycle: &cli::RunContext) -> Result<Self> {
        let url = url.to_string();
        let deadline = cycle.deadline;
        let stop = cycle.stop.clone();
        let policy = RetryPolicy {
            request_timeout: *access.request_timeout,
            max_attempts: access.tries,
            deadline,
            stop,
        };
        let api = Api::open(&url, access.client_options()?, access.login()?, access.token()?, policy);
        Ok(Self { api: api.context(format!("asking {url}"))?, url })
    }

    pub(crate) fn query_list<T: DeserializeOwned>(&self, method: &str, parameters: &Value) -> Result<Vec<T>> {
        self.api.query(method, parameters).context(format!("asking {}", self.url))
    }

    /// Sends a change; returns Zabbix's reason if it rejects it.
    pub(crate) fn send_change(&self, host: &str, method: &str, parameters: &Value) -> Result<Option<String>> {
        let is_denied = |reason: &str| {
            ["permission", "authori", "re-login"].iter().any(|keyword| reason.contains(keyword))
        };
        match self.api.mutate(method, parameters) {
            Err(zabbix::Error::Rejected(reason)) if !is_denied(&reason) => Ok(Some(reason)),
            changed => changed.map(|_: IgnoredAny| None).context(format!("changing host {host}")),
        }
    }

    /// Returns references to templates, all of which must exist.
    pub(crate) fn templates(&self, names: &[&str]) -> Result<Vec<Value>> {
        if names.is_empty() {
            return Ok(Vec::new());
        }

        let parameters = json!({"output": ["host", "templateid"], "filter": {"host": names}});
        let templates: Vec<Template> = self.query_list("template.get", &parameters)?;
        if let Some(name) = names.iter().find(|name| templates.iter().all(|template| template.host != **name))
        {
            let error =
                Error::invalid("looking for the templates", format!("Zabbix has no template `{name}`"));
            return Err(
                error.hint("`zbx-lld --template` prints `Bareplane machine`: give that file to --import")
            );
        }

        Ok(templates.iter().map(|template| json!({"templateid": template.templateid})).collect())
    }

    /// Returns references to host groups, and creates those that are missing.
    pub(crate) fn groups(&self, names: &[&str]) -> Result<Vec<Value>> {
        let parameters = json!({"output": ["name", "groupid"], "filter": {"name": names}});
        let groups: Vec<HostGroup> = self.query_list("hostgroup.get", &parameters)?;
        let reference = |name: &&str| {
            if let Some(group) = groups.iter().find(|group| group.name == *name) {
                return Ok(json!({"groupid": group.groupid}));
            }
            let group = self.api.mutate("hostgroup.create", &json!({"name": name}));
            let CreatedGroup { groupids: [id] } = group.context(format!("changing group {name}"))?;
            Ok(json!({"groupid": id}))
        };
        names.iter().map(reference).collect()
    }

    pub(crate) fn host(&self, name: &str) -> Result<Option<LiveHost>> {
        let groups = if self.api.has_template_groups() { "selectHostGroups" } else { "selectGroups" };
        let parameters = json!({
            "output": "extend", "filter": {"host": [name]}, groups: ["name", "groupid"],
            "selectParentTemplates": ["host"], "selectTags": ["tag", "value"], "selectMacros": "extend",
            "selectInterfaces": "extend", "selectInventory": "extend",
        });
        let replies: Vec<HostReply> = self.query_list("host.get", &parameters)?;
        Ok(replies.into_iter().next().map(|reply| reply.into_live(name)))
    }

    /// Returns the names of the hosts that have the owner tag of one of these clusters.
    pub(crate) fn tagged_hosts(&self, clusters: &BTreeSet<String>) -> Result<BTreeSet<String>> {
        // Operator 1 is "equals", evaltype 2 is "or".
        let tags: Vec<_> =
            clusters.iter().map(|name| json!({"tag": OWNER_TAG, "value": name, "operator": "1"})).collect();
        let hosts: Vec<HostName> =
            self.query_list("host.get", &json!({"output": ["host"], "tags": tags, "evaltype": 2}))?;
        Ok(hosts.into_iter().map(|host| host.host).collect())
    }

    /// Lists the items, discovery rules, triggers and web scenarios of hosts (`host.get`) or templates
    /// (`template.get`). For a host, inherited and discovered ones are omitted.
    pub(crate) fn checks(&self, method: &str, names: &[&str]) -> Result<BTreeSet<String>> {
        let rules = if self.api.version() >= (7, 4) { "selectDiscoveryRules" } else { "selectDiscoveries" };
        let parameters = json!({
            "output": ["host"], "filter": {"host": names},
            "selectItems": ["key_", "templateid", "flags"], rules: ["key_", "templateid"],
            "selectTriggers": ["description", "templateid", "flags"], "selectHttpTests": ["name", "templateid"],
        });

        let is_defined_here = |check: &Check| {
            method == "template.get" || check.templateid == "0" && check.flags.as_deref() != Some("4")
        };
        let mut descriptions = BTreeSet::new();
        for Checks { host, items, discoveries, triggers, http_tests } in
            self.query_list(method, &parameters)?
        {
            for (kind, checks) in [
                ("item", items),
                ("discovery rule", discoveries),
                ("trigger", triggers),
                ("web scenario", http_tests),
            ] {
                if checks.is_none() {
                    cli::warn(format!("{host}: {kind}s not checked: {method} did not list them"));
                }
                let checks = checks.into_iter().flatten().filter(is_defined_here);
                descriptions.extend(checks.map(|check| format!("{kind} {}", check.name)));
            }
        }

        Ok(descriptions)
    }

    /// Returns the Unix times of a host's changes in the audit log. The list is empty unless the user is a
    /// super administrator.
    pub(crate) fn audited_changes(&self, host_id: &str) -> Result<Vec<u64>> {
        let filter = json!({"resourcetype": AUDIT_HOST, "resourceid": host_id});
        let parameters = json!({"output": ["clock"], "filter": filter});
        let entries: Vec<AuditEntry> = match self.api.query("auditlog.get", &parameters) {
            Err(zabbix::Error::Rejected(_)) => return Ok(Vec::new()),
            entries => entries.context(format!("asking {}", self.url))?,
        };
        let context = "reading `clock` in the response to auditlog.get";
        entries.iter().map(|entry| entry.clock.parse().unavailable(context)).collect()
    }
}
