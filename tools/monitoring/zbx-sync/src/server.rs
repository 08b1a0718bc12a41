//! The requests to the Zabbix API.

use std::collections::{BTreeMap, BTreeSet};

use cli::{Context, Error, Result};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use zabbix::Api;

use crate::host::{Fields, OWNER_TAG, field_text};
use crate::reply::{HostReply, LiveHost};

/// The `resourcetype` of hosts in the audit log.
const AUDIT_HOST: u8 = 4;

#[derive(Debug)]
pub(crate) struct Server {
    pub(crate) api: Api,
    pub(crate) url: String,
}

/// The items, triggers and web scenarios of a host or template.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct Checks {
    items: Vec<Fields>,
    discoveries: Vec<Fields>,
    triggers: Vec<Fields>,
    #[serde(rename = "httpTests")]
    http_tests: Vec<Fields>,
}

/// The requested field of a `host.get` result.
#[derive(Debug, Deserialize)]
struct HostName {
    host: String,
}

/// The requested fields of a `template.get` result.
#[derive(Debug, Deserialize)]
struct Template {
    host: String,
    templateid: String,
}

/// The requested fields of a `hostgroup.get` result.
#[derive(Debug, Deserialize)]
struct HostGroup {
    name: String,
    groupid: String,
}

impl Server {
    fn query_list<T: DeserializeOwned>(&self, method: &str, parameters: &Value) -> Result<Vec<T>> {
        let context = format!("asking {}", self.url);
        serde_json::from_value(self.api.query(method, parameters).context(&context)?)
            .map_err(|error| Error::unavailable(context, format!("unexpected response to {method}: {error}")))
    }

    /// Sends a change; returns Zabbix's reason if it rejects it.
    pub(crate) fn send_change(&self, host: &str, method: &str, parameters: &Value) -> Result<Option<String>> {
        let is_denied = |reason: &str| {
            ["permission", "authori", "re-login"].iter().any(|keyword| reason.contains(keyword))
        };
        match self.api.mutate(method, parameters) {
            Err(zabbix::Error::Rejected(reason)) if !is_denied(&reason) => Ok(Some(reason)),
            changed => changed.map(|_| None).context(format!("changing host {host}")),
        }
    }

    /// Fetches the fields `name` and `id` of the objects that have one of these names.
    fn find_by_name<T: DeserializeOwned>(
        &self,
        method: &str,
        name: &str,
        id: &str,
        names: &[&str],
    ) -> Result<Vec<T>> {
        if names.is_empty() {
            return Ok(Vec::new());
        }
        self.query_list(method, &json!({"output": [name, id], "filter": {name: names}}))
    }

    /// Returns references to templates, all of which must exist.
    pub(crate) fn templates(&self, names: &[&str]) -> Result<Vec<Value>> {
        let templates: Vec<Template> = self.find_by_name("template.get", "host", "templateid", names)?;
        let template_refs: BTreeMap<_, _> = templates
            .into_iter()
            .map(|template| (template.host, json!({"templateid": template.templateid})))
            .collect();
        if let Some(name) = names.iter().find(|name| !template_refs.contains_key(**name)) {
            return Err(Error::invalid(
                "looking for the templates",
                format!("Zabbix has no template `{name}`"),
            )
            .hint("`zbx-lld --template` prints `Bareplane machine`: give that file to --import"));
        }
        Ok(template_refs.into_values().collect())
    }

    /// Returns references to host groups, and creates those that are missing.
    pub(crate) fn groups(&self, names: &[&str]) -> Result<Vec<Value>> {
        let groups: Vec<HostGroup> = self.find_by_name("hostgroup.get", "name", "groupid", names)?;
        let mut group_refs: BTreeMap<_, _> =
            groups.into_iter().map(|group| (group.name, json!({"groupid": group.groupid}))).collect();
        for &name in names {
            if !group_refs.contains_key(name) {
                let create_response = self.api.mutate("hostgroup.create", &json!({"name": name}));
                let create_response = create_response.context(format!("changing group {name}"))?;
                group_refs.insert(name.to_owned(), json!({"groupid": create_response["groupids"][0]}));
            }
        }
        Ok(group_refs.into_values().collect())
    }

    pub(crate) fn host(&self, name: &str) -> Result<Option<LiveHost>> {
        let groups = if self.api.has_template_groups() { "selectHostGroups" } else { "selectGroups" };
        let parameters = json!({
            "output": "extend", "filter": {"host": [name]}, groups: ["name"], "selectParentTemplates": ["host"],
            "selectTags": ["tag", "value"], "selectMacros": "extend", "selectInterfaces": "extend",
            "selectInventory": "extend",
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
        let parameters = json!({
            "output": ["host"], "filter": {"host": names},
            "selectItems": ["key_", "templateid", "flags"], "selectDiscoveries": ["key_", "templateid"],
            "selectTriggers": ["description", "templateid", "flags"], "selectHttpTests": ["name", "templateid"],
        });
        let is_defined_here = |check: &&Fields| {
            method == "template.get"
                || field_text(check, "templateid") == "0" && field_text(check, "flags") != "4"
        };
        let mut descriptions = BTreeSet::new();
        for checks in self.query_list::<Checks>(method, &parameters)? {
            for (kind, field, kind_checks) in [
                ("item", "key_", checks.items),
                ("discovery rule", "key_", checks.discoveries),
                ("trigger", "description", checks.triggers),
                ("web scenario", "name", checks.http_tests),
            ] {
                descriptions.extend(
                    kind_checks
                        .iter()
                        .filter(is_defined_here)
                        .map(|check| format!("{kind} {}", field_text(check, field))),
                );
            }
        }
        Ok(descriptions)
    }

    /// Returns the Unix times of a host's changes in the audit log. The list is empty unless the user is a
    /// super administrator.
    pub(crate) fn audited_changes(&self, host_id: &str) -> Result<Vec<u64>> {
        let filter = json!({"resourcetype": AUDIT_HOST, "resourceid": host_id});
        let entries = match self.api.query("auditlog.get", &json!({"output": ["clock"], "filter": filter})) {
            Err(zabbix::Error::Rejected(_)) => return Ok(Vec::new()),
            entries => entries.context(format!("asking {}", self.url))?,
        };
        let entries = entries.as_array().into_iter().flatten();
        Ok(entries.filter_map(|entry| entry["clock"].as_str()?.parse().ok()).collect())
    }
}
