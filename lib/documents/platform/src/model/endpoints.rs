//! The section `endpoints`.

use serde::Serialize;

use crate::changes::classes;

/// External services that the platform uses.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct Endpoints {
    /// The Zabbix installation; null if there is none.
    pub zabbix: Option<Zabbix>,
    /// Image registries, as HOST or HOST:PORT.
    #[serde(default)]
    pub registries: Vec<String>,
    /// Base URLs of Elasticsearch.
    #[serde(default)]
    pub elasticsearch: Vec<String>,
    /// Kafka's bootstrap servers, as HOST:PORT.
    #[serde(default)]
    pub kafka: Vec<String>,
    /// The URL of Kibana.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub kibana: Option<String>,
    /// The URL of Airflow.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub airflow: Option<String>,
    /// The URL of `NiFi`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub nifi: Option<String>,
    /// The URL of GitLab.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub gitlab: Option<String>,
    /// The URL of Jenkins.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub jenkins: Option<String>,
    /// The URL of `SonarQube`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub sonarqube: Option<String>,
    /// The URL of Argo CD's server.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub argocd: Option<String>,
    /// The URL of the Git repository of the charts.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub charts: Option<String>,
}

classes!(Endpoints {
    AtOnce: zabbix, registries, airflow, nifi, gitlab, jenkins, sonarqube;
    Rolling: elasticsearch, kibana, argocd, charts;
    Downtime: kafka;
});

/// A Zabbix installation.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct Zabbix {
    /// The trapper address of a server or proxy, as HOST:PORT.
    pub server: String,
    /// The URL of the Zabbix API; null if it is not used.
    pub api: Option<String>,
}

classes!(Zabbix { AtOnce: server, api; });
