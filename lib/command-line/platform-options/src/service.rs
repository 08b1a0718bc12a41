//! The services of the platform document, and the options that take their values.

use platform::Platform;

/// A service whose address is in the platform document.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Service {
    /// `endpoints.airflow`.
    Airflow,
    /// `endpoints.argocd`.
    Argocd,
    /// The hosts' management controllers. The command reads their addresses itself.
    Bmc,
    /// `endpoints.charts`.
    Charts,
    /// `endpoints.elasticsearch`.
    Elasticsearch,
    /// `endpoints.jenkins`.
    Jenkins,
    /// `endpoints.kibana`.
    Kibana,
    /// `endpoints.nifi`.
    Nifi,
    /// `endpoints.sonarqube`.
    Sonarqube,
    /// `endpoints.zabbix.api`.
    ZabbixApi,
    /// `endpoints.zabbix.server`.
    ZabbixServer,
}

impl Service {
    /// Returns the long names of the options that give an address. The document's goes to the first.
    pub(crate) fn address_options(self) -> &'static [&'static str] {
        match self {
            Self::Bmc => &["target", "targets-from", "replay"],
            Self::Charts => &["repo"],
            Self::ZabbixServer => &["server"],
            _ => &["url"],
        }
    }

    /// Returns the key of the address below `endpoints`. Its first part is the key below `logins`.
    pub(crate) fn key(self) -> &'static str {
        match self {
            Self::Airflow => "airflow",
            Self::Argocd => "argocd",
            Self::Bmc => "bmc",
            Self::Charts => "charts",
            Self::Elasticsearch => "elasticsearch",
            Self::Jenkins => "jenkins",
            Self::Kibana => "kibana",
            Self::Nifi => "nifi",
            Self::Sonarqube => "sonarqube",
            Self::ZabbixApi => "zabbix.api",
            Self::ZabbixServer => "zabbix.server",
        }
    }

    pub(crate) fn addresses(self, platform: &Platform) -> Vec<String> {
        let endpoints = &platform.endpoints;
        let address = match self {
            Self::Elasticsearch => return endpoints.elasticsearch.clone(),
            Self::Airflow => endpoints.airflow.as_ref(),
            Self::Argocd => endpoints.argocd.as_ref(),
            Self::Bmc => None,
            Self::Charts => endpoints.charts.as_ref(),
            Self::Jenkins => endpoints.jenkins.as_ref(),
            Self::Kibana => endpoints.kibana.as_ref(),
            Self::Nifi => endpoints.nifi.as_ref(),
            Self::Sonarqube => endpoints.sonarqube.as_ref(),
            Self::ZabbixApi => endpoints.zabbix.as_ref().and_then(|zabbix| zabbix.api.as_ref()),
            Self::ZabbixServer => endpoints.zabbix.as_ref().map(|zabbix| &zabbix.server),
        };
        address.into_iter().cloned().collect()
    }
}
