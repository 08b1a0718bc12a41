//! The sections for what runs on and beside the cluster: logins, monitoring, logging, add-ons and image updates.

use std::collections::BTreeMap;

use serde::Serialize;

use crate::alerting::{Heartbeat, Route, WebhookFormat};
use crate::changes::classes;

pub(crate) const LOGIN_NAMES: [&str; 14] = [
    "airflow",
    "argocd",
    "backup",
    "bmc",
    "charts",
    "elasticsearch",
    "jenkins",
    "kafka",
    "kibana",
    "mail",
    "nifi",
    "registry",
    "sonarqube",
    "zabbix",
];

/// The logins to services, by the service's name.
pub type Logins = BTreeMap<String, Login>;

/// The login to a service, and the CA of its certificate.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct Login {
    /// The user name.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub user: Option<String>,
    /// The location of the password: `env:NAME` or `file:PATH`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub password: Option<String>,
    /// The location of a token, instead of a password: `env:NAME` or `file:PATH`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub token: Option<String>,
    /// The absolute path of the server's CA certificates; absent for the system's.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ca_file: Option<String>,
}

classes!(Login { AtOnce: user, password, token, ca_file; });

impl Login {
    /// Returns the location of the token or password.
    pub fn secret(&self) -> Option<&str> {
        self.token.as_deref().or(self.password.as_deref())
    }
}

/// Zabbix agents and checks on the hosts, and the hosts in Zabbix.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct Monitoring {
    /// The location of the cluster's pre-shared key, in hexadecimal: `env:NAME` or `file:PATH`. Required unless a host
    /// has the role `monitor`.
    #[serde(default)]
    pub psk: String,
    /// Templates that exist in Zabbix, to link to every host beside Bareplane's own.
    #[serde(default = "crate::defaults::zabbix_templates")]
    pub templates: Vec<String>,
    /// The host that polls the BMCs; absent for the first control plane.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub bmc_poller: Option<String>,
    /// The limits of the sensors, as a file for thresh; absent for those that each machine reports.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub limits: Option<String>,
    /// The URLs that must respond, with a valid certificate.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub urls: Vec<String>,
    /// The absolute path of CA certificates that `urls` may have, beside the system's.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ca_file: Option<String>,
    /// The recipients of problems; absent to leave that to the site's own actions in Zabbix.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub notify: Option<Notify>,
}

classes!(Monitoring { AtOnce: psk, templates, bmc_poller, limits, urls, ca_file, notify; });

/// The ways in which Zabbix reports the start and the end of a problem.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct Notify {
    /// Messages by mail.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub mail: Option<Mail>,
    /// The location of a URL that gets a POST with JSON: `env:NAME` or `file:PATH`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub webhook: Option<String>,
    /// The form of its body; absent for Bareplane's own.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub webhook_format: Option<WebhookFormat>,
    /// The location of the key of a service in `PagerDuty`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub routing_key: Option<String>,
    /// Other recipients for some problems.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub routes: Vec<Route>,
    /// The times at which warnings are raised, such as `mon-fri 08:00-18:00 Europe/Berlin`; absent for all.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub working_hours: Option<String>,
    /// The interval at which a failure is sent again until it is acknowledged; absent to send it once.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub repeat: Option<String>,
    /// The message that keeps passing through Zabbix, so that its absence can be reported; absent for its defaults.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub heartbeat: Option<Heartbeat>,
}

classes!(Notify { AtOnce: mail, webhook, webhook_format, routing_key, routes, working_hours, repeat, heartbeat; });

/// Mail from the Zabbix server, which logs in with `logins.mail` if that is given.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct Mail {
    /// The SMTP server, as `HOST:PORT`; absent for the mail exchanger of the recipients' domain.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub server: Option<String>,
    /// The encryption: `starttls`, `tls` or `none`.
    #[serde(default = "crate::defaults::mail_security")]
    pub security: String,
    /// The sender's address; by default `zabbix` in the domain of the first recipient.
    #[serde(default)]
    pub from: String,
    /// The recipients' addresses.
    pub to: Vec<String>,
}

classes!(Mail { AtOnce: server, security, from, to; });

impl Mail {
    /// Returns the domain of the first recipient.
    pub fn domain(&self) -> &str {
        self.to.first().and_then(|address| address.split_once('@')).map_or("", |(_, domain)| domain)
    }
}

/// Log shippers on the hosts, and their data streams and dashboards.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct Logging {
    /// The type of the server: `elasticsearch` or `opensearch`.
    #[serde(default = "crate::defaults::log_server_kind")]
    pub kind: String,
    /// The retention of logs, such as `30d`; absent to keep them for ever.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub keep: Option<String>,
    /// Number of replicas of each index.
    #[serde(default = "crate::defaults::log_replicas")]
    pub replicas: u8,
    /// The login that the hosts get, which only needs to create documents; absent for none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub shipper: Option<Login>,
    /// The image of a daemon set that ships the logs of pods; absent for a systemd unit on each node.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub image: Option<String>,
    /// The size at which each shipper's spool is full, such as `8GiB`; absent for 1 GiB.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub max_spool_bytes: Option<String>,
    /// Whether the logs of a pod are left out if its annotations say so.
    #[serde(default = "crate::defaults::exclude_annotated")]
    pub exclude_annotated: bool,
    /// Regular expressions for the text that the shippers replace, besides the certain forms of secrets.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub masks: Vec<String>,
    /// Whether the file of `cluster.audit` is shipped too; by default it is, if there is one.
    #[serde(default = "crate::defaults::ships_audit_log")]
    pub audit: bool,
    /// The dashboards, as a file for kibana-objects; absent for the starter dashboard.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub dashboards: Option<String>,
}

classes!(Logging {
    AtOnce: kind, replicas, shipper, image, max_spool_bytes, exclude_annotated, masks, audit, dashboards;
    DeletesData: keep;
});

/// A manifest, a Helm chart, or an add-on that Bareplane knows by name.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct Addon {
    /// The add-on's name, and that of a chart's release: an RFC 1123 label.
    pub name: String,
    /// The namespace of objects that name none. It is created if it is missing.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub namespace: Option<String>,
    /// The path or https URL of a manifest.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub manifest: Option<String>,
    /// A chart: a path, an `oci://` reference, or a name in `repo`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub chart: Option<String>,
    /// The URL of the chart's repository.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub repo: Option<String>,
    /// The exact version of the chart.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub version: Option<String>,
    /// The SHA-256 checksum of the manifest or the chart's archive.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub sha256: Option<String>,
    /// The chart's values.
    #[serde(default, skip_serializing_if = "serde_json::Map::is_empty")]
    pub values: serde_json::Map<String, serde_json::Value>,
    /// Further values, in which `env:NAME` and `file:PATH` stand for the secret at that location.
    #[serde(default, skip_serializing_if = "serde_json::Map::is_empty")]
    pub secret_values: serde_json::Map<String, serde_json::Value>,
    /// Whether its namespace is exempt from `cluster.pod_security`.
    #[serde(default, skip_serializing_if = "crate::settings::is_default")]
    pub privileged: bool,
    /// The time to wait until the add-on is ready, in seconds.
    #[serde(default = "crate::defaults::addon_timeout_s")]
    pub timeout_s: u32,
    /// Whether to uninstall the add-on.
    #[serde(default)]
    pub remove: bool,
    /// Whether [`Platform::resolved_addons`](crate::Platform::resolved_addons) took it from the catalog.
    #[serde(skip)]
    pub is_built_in: bool,
}

classes!(Addon {
    AtOnce: name, privileged, timeout_s;
    Rolling: manifest, chart, repo, version, sha256, values, secret_values;
    DeletesData: remove;
    Impossible: namespace;
} derived is_built_in);

/// A job in the cluster that commits new image tags to the charts repository.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct ImageUpdates {
    /// The job's image: Bareplane's CI image.
    pub image: String,
    /// The branch of `endpoints.charts` to push to.
    #[serde(default = "crate::defaults::charts_branch")]
    pub branch: String,
    /// The schedule of the job, in the format of cron.
    #[serde(default = "crate::defaults::update_schedule")]
    pub schedule: String,
    /// The images to watch.
    pub images: Vec<WatchedImage>,
}

classes!(ImageUpdates { AtOnce: image, branch, schedule, images; });

/// An image whose tag is kept up to date.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct WatchedImage {
    /// The image's name, with its registry and without a tag.
    pub name: String,
    /// The file of the charts repository that has its tag.
    pub file: String,
    /// A `Chart.yaml` whose patch version rises with each update.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub chart: Option<String>,
    /// The order of tags: `semver`, `newest`, `numeric`, `lexical` or `digest`; absent for `semver`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub strategy: Option<String>,
    /// The allowed versions, such as `^1.4`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub constraint: Option<String>,
    /// A regular expression for the allowed tags.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub allow: Option<String>,
    /// Patterns of tags to ignore, such as `*-debug`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ignore: Option<Vec<String>>,
    /// A regular expression whose groups are the part of a tag to compare.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub extract: Option<String>,
    /// Whether pre-releases are allowed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub prereleases: Option<bool>,
    /// Whether a tag may have another variant or count of numbers than the running one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub any_series: Option<bool>,
    /// The least age of an image, such as `3d`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub min_age: Option<String>,
    /// The platform that an image must support, such as `linux/arm64`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub require_platform: Option<String>,
    /// The most images to inspect in a run; absent for 2000.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub max_inspect: Option<u32>,
    /// The file of the public key that must have signed an image. Its digest is then committed too.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub public_key: Option<String>,
}

classes!(WatchedImage {
    AtOnce: name, file, chart, strategy, constraint, allow, ignore, extract, prereleases, any_series, min_age,
        require_platform, max_inspect, public_key;
});

impl crate::Platform {
    /// Returns the document without its add-ons, whose values may hold passwords. Their listeners stay, and so do the
    /// addresses of `metallb`, which the firewalls need.
    #[must_use]
    pub fn without_addons(&self) -> Self {
        let metallb = self.built_in_addon("metallb").map(|addon| {
            let values = [("addresses".to_owned(), addon.value("addresses"))].into_iter().collect();
            Addon { values, secret_values: serde_json::Map::new(), ..addon.clone() }
        });
        let mut platform = Self { addons: metallb.into_iter().collect(), ..self.clone() };
        if let Some(plugin) = &mut platform.cluster.other_cni {
            plugin.addon = None;
        }
        platform
    }

    /// Returns the store of encrypted backups, if there is one.
    pub fn offsite(&self) -> Option<&crate::Offsite> {
        self.cluster.backup.offsite.as_ref()
    }

    /// Returns the login with which a node stores its volumes; `None` unless the store is S3.
    pub fn volume_login(&self, host: &str) -> Option<Login> {
        let offsite = self.offsite().filter(|offsite| offsite.url.starts_with("s3://"))?;
        let shared = self.logins.get("backup")?;
        let own = offsite.node_logins.get(host).unwrap_or(shared);
        Some(Login { ca_file: shared.ca_file.clone(), ..own.clone() })
    }

    /// Returns the name of the Zabbix host that has the problems of the whole cluster.
    pub fn zabbix_cluster_host(&self) -> String {
        records::cluster_host_name(&self.cluster.name)
    }

    /// Returns the host that polls the BMCs; `None` without monitoring or BMCs.
    pub fn bmc_poller(&self) -> Option<&crate::Host> {
        if !self.hosts.iter().any(|host| host.bmc.is_some()) {
            return None;
        }
        let monitoring = self.monitoring.as_ref()?;
        match &monitoring.bmc_poller {
            Some(name) => self.host(name),
            None => self.control_planes().next(),
        }
    }

    /// Returns the identity of the cluster's pre-shared key in Zabbix.
    pub fn psk_identity(&self) -> String {
        format!("bareplane-{}", self.cluster.name)
    }

    /// Returns the name of the data stream for the logs of `source`, which is `pods`, `journal` or `audit`.
    pub fn log_stream(&self, source: &str) -> String {
        format!("logs-{source}-{}", self.cluster.name)
    }

    /// Returns the image of the log shippers' daemon set; `None` if there is none.
    pub fn shipper_image(&self) -> Option<&str> {
        self.logging.as_ref()?.image.as_deref()
    }

    /// Returns the login of the log shippers, if it has a secret.
    pub fn shipper_login(&self) -> Option<&Login> {
        self.logging.as_ref()?.shipper.as_ref().filter(|login| login.secret().is_some())
    }

    /// Returns the CA file that the log shippers trust.
    pub fn shipper_ca_file(&self) -> Option<&str> {
        let own_login = self.logging.as_ref().and_then(|logging| logging.shipper.as_ref());
        own_login
            .into_iter()
            .chain(self.logins.get("elasticsearch"))
            .find_map(|login| login.ca_file.as_deref())
    }
}
