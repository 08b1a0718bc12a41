//! The optional sections of the document: add-ons, image updates, monitoring and logging.

use std::collections::BTreeSet;
use std::fs;

use cli::{Context, Error};
use data_encoding::BASE64;
use platform::{Addon, Platform};
use records::Status;
use serde::Deserialize;
use serde_json::{Map, Value, json};

use crate::catalog::{Renderer, secret};
use crate::hosts::Group;
use crate::parts::Part;
use crate::reply::{Hosted, Reply};
use crate::run::{Outcome, Run, Stop};

pub(crate) const UPDATES_ADDON: &str = "image-updates";
pub(crate) const SHIPPERS_ADDON: &str = "bareplane-logs";
const UPDATES_NAMESPACE: &str = "bareplane-updates";
/// Above es-setup's default, so that a template for `logs-*` does not collide with ours.
const STREAM_PRIORITY: u32 = 210;

pub(crate) fn is_remote(addon: &Addon) -> bool {
    addon.repo.is_some()
        || addon.chart.as_ref().is_some_and(|chart| chart.starts_with("oci://"))
        || addon.manifest.as_ref().is_some_and(|manifest| manifest.starts_with("https://"))
}

impl Run {
    /// Returns the part that installs an add-on. Another network plugin must run before the verification.
    fn part_of(&self, addon: &Addon) -> Part {
        let is_network =
            self.calico.other_addon.as_ref() == Some(&addon.name) && self.is_selected(Part::Network);
        if is_network { Part::Network } else { Part::Addons }
    }

    /// Returns the add-ons whose files this run needs.
    pub(crate) fn staged_addons(&self, platform: &Platform) -> impl Iterator<Item = Addon> {
        platform
            .resolved_addons()
            .into_iter()
            .filter(|addon| !addon.remove && self.is_selected(self.part_of(addon)))
    }

    /// Notes the add-ons that cluster-download has fetched. A wrong checksum is an error of the document.
    pub(crate) fn note_addon_downloads(&mut self, reply: &Reply) -> Outcome {
        reply.without("download").iter().for_each(|line| self.print(line));
        self.fail_locally(if reply.status == 1 { 2 } else { reply.status });
        self.sources.addons = reply.records("download")?;
        Ok(())
    }

    /// Returns the name, path and chart version of each add-on to stage, without those whose download failed.
    pub(crate) fn addon_sources(&self, platform: &Platform) -> cli::Result<Vec<String>> {
        let mut words = Vec::new();
        for addon in self.staged_addons(platform) {
            let download =
                self.sources.addons.iter().find(|file| file.name == format!("addons/{}", addon.name));
            let path = match download {
                Some(file) => file.path.clone(),
                None if is_remote(&addon) || addon.is_built_in => continue,
                None => self.document_path(
                    addon.chart.as_deref().or(addon.manifest.as_deref()).unwrap_or_default(),
                )?,
            };
            let version = addon.version.clone().filter(|_| addon.chart.is_some()).unwrap_or_default();
            words.extend([addon.name.clone(), path.display().to_string(), version]);
        }
        Ok(words)
    }

    /// Checks the one file in `fetched`, and adds it to the add-ons' files. The reply has `helm show chart`.
    pub(crate) fn stage_addon(&mut self, reply: &Reply) -> Outcome {
        let platform = self.document()?;
        let Some(addon) = &platform.resolved_addons().into_iter().find(|addon| addon.name == reply.subject)
        else {
            return Ok(());
        };
        let name = &addon.name;
        let fetched = fs::read_dir(self.dir.join("fetched")).ok().and_then(|mut files| files.next()?.ok());
        let Some(content) = fetched.filter(|_| reply.status == 0).and_then(|file| fs::read(file.path()).ok())
        else {
            self.say(format!("add-on {name} is not available"));
            self.fail_locally(2);
            return Ok(());
        };
        if let Some(problem) = addon_problem(addon, &content, &reply.text) {
            self.say(format!("add-on {name}: {problem}"));
            self.fail_locally(2);
        } else if addon.chart.is_some() {
            self.write(&format!("addons/{name}.tgz"), &content, 0o600)?;
            let values = Renderer { platform: &platform, addon, read_login: read_login_files }.values();
            self.stage_rendered(&format!("{name}.values"), values.map(sorted))?;
        } else {
            self.write(&format!("addons/{name}.yaml"), &content, 0o600)?;
        }
        Ok(())
    }

    /// Adds a file to those of the add-ons, or names the secret that is missing for it.
    fn stage_rendered(&mut self, name: &str, content: cli::Result<Value>) -> Outcome {
        match content {
            Ok(content) => {
                self.write(&format!("addons/{name}"), format!("{content:#}\n").as_bytes(), 0o600)?;
            }
            Err(error) => {
                self.say(&error);
                self.fail_locally(2);
            }
        }
        Ok(())
    }

    /// Adds the shippers' login to the manifests of fluentd-render.
    pub(crate) fn stage_shippers(&mut self, reply: &Reply) -> Outcome {
        let mut manifest = reply.text.clone();
        if let Some(login) = self.document()?.shipper_login() {
            let [password, _] = read_login_files(login)?;
            let entries = [("username", login.user.as_deref().unwrap_or_default()), ("password", &password)];
            manifest += &format!("\n---\n{}\n", secret("node-logs", &entries));
        }
        Ok(self.write(&format!("addons/{SHIPPERS_ADDON}.yaml"), manifest.as_bytes(), 0o600)?)
    }

    /// Returns the action, name, namespace and timeout of each add-on of the running part.
    pub(crate) fn addon_steps(&self, platform: &Platform) -> Vec<[String; 4]> {
        let step = |is_removed, name: &str, namespace: &str, timeout_s: u32| {
            [
                if is_removed { "remove" } else { "install" }.into(),
                name.into(),
                namespace.into(),
                timeout_s.to_string(),
            ]
        };
        if self.part == Some(Part::Updates) {
            return vec![step(platform.image_updates.is_none(), UPDATES_ADDON, UPDATES_NAMESPACE, 60)];
        }
        if self.part == Some(Part::Logging) {
            return vec![step(platform.shipper_image().is_none(), SHIPPERS_ADDON, "logging", 600)];
        }
        let addons =
            platform.resolved_addons().into_iter().filter(|addon| Some(self.part_of(addon)) == self.part);
        addons
            .map(|addon| {
                step(
                    addon.remove,
                    &addon.name,
                    addon.namespace.as_deref().unwrap_or("default"),
                    addon.timeout_s,
                )
            })
            .collect()
    }

    /// Writes the manifests that follow from the document and the log streams' document, and names a secret that is missing.
    pub(crate) fn stage_sections(&mut self) -> Outcome {
        let platform = self.document()?;
        if let Some(logging) = &platform.logging {
            let names = ["pods", "journal"].map(|source| platform.log_stream(source));
            let mut stream =
                json!({"replicas": logging.replicas, "priority": STREAM_PRIORITY, "names": names});
            if let Some(keep) = &logging.keep {
                stream["keep"] = json!(keep);
            }
            let mut document =
                json!({"version": 1, "name": self.cluster, "streams": {&self.cluster: stream}});
            if let Some(login) = platform
                .shipper_login()
                .filter(|login| login.user.is_some() && logging.kind == "elasticsearch")
            {
                document["shipper"] = json!({"user": login.user, "password": login.secret()});
            }
            self.write("streams.json", document.to_string().as_bytes(), 0o600)?;
        }
        let logs = self.uses_section(Part::Logging);
        let servers = [
            ("zabbix", self.uses_section(Part::Monitoring)),
            ("elasticsearch", logs),
            ("kibana", logs && platform.endpoints.kibana.is_some()),
        ];
        let logins =
            servers.iter().filter(|(_, is_used)| *is_used).filter_map(|(name, _)| platform.logins.get(*name));
        for error in logins.filter_map(|login| read_login_files(login).err()) {
            self.say(&error);
            self.fail_locally(2);
        }
        if self.uses_section(Part::Updates) {
            self.stage_rendered(&format!("{UPDATES_ADDON}.yaml"), update_job(&platform, read_login_files))?;
        }
        let derived: Vec<_> = self
            .staged_addons(&platform)
            .filter(|addon| addon.is_built_in && addon.chart.is_none())
            .collect();
        for addon in &derived {
            let manifest = Renderer { platform: &platform, addon, read_login: read_login_files }.manifest();
            self.stage_rendered(&format!("{}.yaml", addon.name), manifest)?;
        }
        Ok(())
    }

    /// Passes on the records of a plan or apply on a server, with the server as their host.
    pub(crate) fn judge_server(&mut self, reply: &Reply) -> Outcome {
        for line in reply.text.lines() {
            match serde_json::from_str::<Value>(line) {
                Ok(inner) if inner.get("host").is_none() => {
                    self.print_all(&[Hosted { host: Some(reply.subject.clone()), inner }]);
                }
                _ => self.print(line),
            }
        }
        self.has_differences |= reply.status != 0;
        match reply.status {
            0 | 1 => Ok(()),
            // An add-on of this run may bring the server.
            3 if self.is_plan() => {
                let why = "the server is unavailable, so this plan lacks its changes";
                let mut finding =
                    self.finding(&reply.subject, "server", why, "check its address in the document");
                finding.status = Status::Unknown;
                self.print_all(&[finding]);
                Ok(())
            }
            status => Err(Stop::Status(status)),
        }
    }

    /// An agent must not get a key that Zabbix has refused for its host.
    pub(crate) fn judge_zabbix(&mut self, reply: &Reply) -> Outcome {
        self.judge_server(reply)?;
        let findings = if self.is_plan() { Vec::new() } else { reply.findings()? };
        let refused: BTreeSet<_> = findings
            .iter()
            .filter(|finding| finding.is_failing())
            .map(|finding| finding.target.as_str())
            .collect();
        let accepted = self.names_where(&[Group::Chosen], |host| !refused.contains(host.name()));
        if accepted.len() < self.among(&[Group::Chosen]).count() {
            self.say("the hosts that Zabbix has refused keep their agents' settings; to change the key in Zabbix 7, first turn the hosts' encryption off there");
        }
        self.set_group(Group::Monitored, accepted);
        Ok(())
    }

    /// Notes the hosts whose heartbeat is not among the rows of es-query.
    pub(crate) fn note_heartbeats(&mut self, reply: &Reply) {
        #[derive(Deserialize)]
        struct Heartbeat {
            message: String,
        }
        let rows = reply.text.lines().filter_map(|line| serde_json::from_str::<Heartbeat>(line).ok());
        let senders: BTreeSet<_> = rows.map(|row| row.message).collect();
        let silent = self.names_where(&[Group::Chosen], |host| !senders.contains(host.name()));
        self.set_group(Group::Silent, silent);
    }

    pub(crate) fn report_silent_hosts(&mut self) {
        for name in self.names_where(&[Group::Silent], |_| true) {
            let why = "no log of this host has reached Elasticsearch";
            self.print_all(&[self.finding(
                &name,
                "log-arrival",
                why,
                "see `journalctl -u bareplane-logs-journal` on it",
            )]);
            self.has_differences = true;
        }
    }
}

/// The hosts keep a digest of the values' text, so the order of keys in the document must not matter.
fn sorted(mut value: Value) -> Value {
    value.sort_all_objects();
    value
}

/// Returns why a fetched file is not the add-on that the document names.
pub(crate) fn addon_problem(addon: &Addon, content: &[u8], chart: &str) -> Option<String> {
    let metadata = yaml::parse(chart).map(|tree| tree.value.to_json()).unwrap_or_default();
    let found = metadata["version"].as_str().map_or_else(|| metadata["version"].to_string(), str::to_owned);
    let wanted = addon.version.as_ref().filter(|_| addon.chart.is_some());
    if let Some(version) =
        wanted.filter(|version| version.trim_start_matches('v') != found.trim_start_matches('v'))
    {
        return Some(format!("the chart does not have the version {version}"));
    }
    let checksum = files::sha256_hex(content);
    addon.sha256.as_ref().filter(|wanted| **wanted != checksum)?;
    Some(format!("its sha256 is {checksum}, not that of the document"))
}

/// Returns the secret and the CA of a login; each is empty if there is none.
fn read_login_files(login: &platform::Login) -> cli::Result<[String; 2]> {
    let secret = login.secret().map(|reference| {
        let reference = reference.parse::<fault::SecretRef>();
        cli::read_secret(&reference.map_err(|reason| Error::invalid("reading a login", reason))?)
    });
    let ca = login.ca_file.as_ref().map(|path| fs::read_to_string(path).context(format!("reading {path}")));
    Ok([secret.transpose()?.unwrap_or_default(), ca.transpose()?.unwrap_or_default()])
}

/// Returns the manifest of the job that runs image-update(1). The job gets no credentials for Kubernetes, and of
/// the document only what it needs.
pub(crate) fn update_job(
    platform: &Platform,
    read_files: impl Fn(&platform::Login) -> cli::Result<[String; 2]>,
) -> cli::Result<Value> {
    let (mut data, mut logins) = (Map::new(), Map::new());
    for name in ["charts", "registry"] {
        let login = platform.logins.get(name).cloned().unwrap_or_default();
        let mut settings = json!({"user": login.user});
        let entries =
            [("secret", "token", "file:"), ("ca", "ca_file", "")].into_iter().zip(read_files(&login)?);
        for ((suffix, key, scheme), content) in entries.filter(|(_, content)| !content.is_empty()) {
            data.insert(format!("{name}-{suffix}"), BASE64.encode(content.as_bytes()).into());
            settings[key] = format!("{scheme}/settings/{name}-{suffix}").into();
        }
        logins.insert(name.into(), settings);
    }
    let updates = json!(platform.image_updates);
    let settings = json!({"endpoints": {"charts": platform.endpoints.charts}, "logins": logins, "image_updates": updates});
    data.insert("settings.json".into(), BASE64.encode(settings.to_string().as_bytes()).into());
    let metadata = json!({"name": "image-update", "namespace": UPDATES_NAMESPACE, "labels": {"app.kubernetes.io/managed-by": "bareplane"}});
    let container = json!({
        "name": "image-update", "image": updates["image"],
        "command": ["image-update", "--settings", "/settings/settings.json"],
        "env": [{"name": "HOME", "value": "/tmp"}, {"name": "GIT_AUTHOR_NAME", "value": "image-update"},
            {"name": "GIT_AUTHOR_EMAIL", "value": format!("image-update@{}.invalid", platform.cluster.name)}],
        "resources": {"requests": {"cpu": "10m", "memory": "32Mi"}, "limits": {"memory": "512Mi"}},
        "securityContext": {"allowPrivilegeEscalation": false, "readOnlyRootFilesystem": true,
            "capabilities": {"drop": ["ALL"]}},
        "terminationMessagePolicy": "FallbackToLogsOnError",
        "volumeMounts": [{"name": "settings", "mountPath": "/settings", "readOnly": true},
            {"name": "tmp", "mountPath": "/tmp"}],
    });
    let pod = json!({
        "restartPolicy": "Never", "automountServiceAccountToken": false, "enableServiceLinks": false,
        "securityContext": {"runAsNonRoot": true, "runAsUser": 65534, "runAsGroup": 65534, "fsGroup": 65534,
            "seccompProfile": {"type": "RuntimeDefault"}},
        "containers": [container],
        "volumes": [{"name": "settings", "secret": {"secretName": "image-update", "defaultMode": 0o440}},
            {"name": "tmp", "emptyDir": {}}],
    });
    Ok(json!({"apiVersion": "v1", "kind": "List", "items": [
        {"apiVersion": "v1", "kind": "Namespace",
            "metadata": {"name": UPDATES_NAMESPACE, "labels": {"pod-security.kubernetes.io/enforce": "restricted"}}},
        {"apiVersion": "v1", "kind": "Secret", "metadata": metadata, "data": data},
        {"apiVersion": "networking.k8s.io/v1", "kind": "NetworkPolicy", "metadata": metadata,
            "spec": {"podSelector": {}, "policyTypes": ["Ingress"]}},
        {"apiVersion": "batch/v1", "kind": "CronJob", "metadata": metadata, "spec": {
            "schedule": updates["schedule"], "concurrencyPolicy": "Forbid",
            "successfulJobsHistoryLimit": 1, "failedJobsHistoryLimit": 3,
            "jobTemplate": {"spec": {"backoffLimit": 0, "activeDeadlineSeconds": 900, "template": {"spec": pod}}}}},
    ]}))
}
