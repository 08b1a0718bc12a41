//! The settings that follow from a host with the role `monitor`.

use std::net::{IpAddr, SocketAddr};

use crate::{Host, Login, Monitoring, Platform, Role, Zabbix, defaults};

/// The port on which the Zabbix server takes values.
pub const TRAPPER_PORT: u16 = 10051;
/// The port of its web interface and API.
pub const WEB_PORT: u16 = 443;
/// The directory below which the operator's machine keeps the copies of the server's secrets.
pub(crate) const OPERATOR_DIR: &str = "~/.local/state/bareplane/";

/// A file that cluster-up copies from the server to the operator's machine.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OperatorFile {
    /// The first password of the user `Admin`.
    AdminPassword,
    /// The token with which the commands use the API.
    ApiToken,
    /// The certificate of the web interface.
    Certificate,
    /// The agents' key, unless the document names another.
    Psk,
}

impl Platform {
    /// Returns the host that runs Zabbix.
    pub fn monitor(&self) -> Option<&Host> {
        self.with_role(Role::Monitor).next()
    }

    /// Returns the address at which all others reach that host.
    pub fn monitor_address(&self) -> Option<IpAddr> {
        self.monitor()?.addresses().next()
    }

    /// Returns the path of such a file, which starts with `~/`.
    pub fn operator_file(&self, file: OperatorFile) -> String {
        format!("{OPERATOR_DIR}{}", self.operator_file_suffix(file))
    }

    /// Returns the part of that path that stays when `~` is replaced.
    pub(crate) fn operator_file_suffix(&self, file: OperatorFile) -> String {
        let name = match file {
            OperatorFile::AdminPassword => "admin-password",
            OperatorFile::ApiToken => "api-token",
            OperatorFile::Certificate => "zabbix.crt",
            OperatorFile::Psk => "zabbix.psk",
        };
        format!("{}/zabbix/{name}", self.cluster.name)
    }

    pub(crate) fn monitor_endpoint(&self) -> Option<Zabbix> {
        let address = self.monitor_address()?;
        let server = SocketAddr::new(address, TRAPPER_PORT).to_string();
        let api = match address {
            IpAddr::V4(address) => format!("https://{address}"),
            IpAddr::V6(address) => format!("https://[{address}]"),
        };
        Some(Zabbix { server, api: Some(api) })
    }

    /// Fills in the endpoint, the login and the agents' key, where the document has none.
    pub(crate) fn add_monitor_settings(&mut self) {
        let Some(endpoint) = self.monitor_endpoint() else { return };
        self.endpoints.zabbix.get_or_insert(endpoint);

        let login = Login {
            token: Some(format!("file:{}", self.operator_file(OperatorFile::ApiToken))),
            ca_file: Some(self.operator_file(OperatorFile::Certificate)),
            ..Login::default()
        };
        self.logins.entry("zabbix".to_owned()).or_insert(login);

        let psk = format!("file:{}", self.operator_file(OperatorFile::Psk));
        let monitoring = self.monitoring.get_or_insert_with(|| Monitoring {
            psk: String::new(),
            templates: defaults::zabbix_templates(),
            bmc_poller: None,
            limits: None,
            urls: Vec::new(),
            ca_file: None,
            notify: None,
        });
        if monitoring.psk.is_empty() {
            monitoring.psk = psk;
        }
    }
}

#[cfg(test)]
mod tests {
    use fault::SecretFiles;

    const DOCUMENT: &str = r#"
version: 1
cluster: {name: shop, kubernetes: "1.36.3"}
network: {node_cidrs: [10.1.0.0/24], pod_cidr: 10.244.0.0/16, service_cidr: 10.96.0.0/16, api_endpoint: 10.1.0.21}
monitoring: {notify: {mail: {to: [oncall@shop.lan]}}}
hosts:
  - {name: cp1, roles: [control-plane, worker], ip: 10.1.0.21}
  - {name: mon1, roles: [monitor], ip: 10.1.0.41}
"#;

    #[test]
    fn the_role_and_one_address_are_enough_and_the_printed_document_is_valid() {
        let mut platform = crate::parse(DOCUMENT).unwrap();
        let zabbix = platform.endpoints.zabbix.clone().unwrap();
        assert_eq!(zabbix.server, "10.1.0.41:10051");
        assert_eq!(zabbix.api.as_deref(), Some("https://10.1.0.41"));
        assert_eq!(crate::parse(&serde_json::to_string(&platform).unwrap()).unwrap(), platform);

        platform.map_paths(&|path| path.replace('~', "/home/ann"));
        let ca_file = platform.logins["zabbix"].ca_file.as_deref();
        assert_eq!(ca_file, Some("/home/ann/.local/state/bareplane/shop/zabbix/zabbix.crt"));
        assert_eq!(crate::parse(&serde_json::to_string(&platform).unwrap()).unwrap(), platform);
    }

    #[test]
    fn settings_that_would_be_ignored_are_refused() {
        let with = |lines: &str| format!("{DOCUMENT}{lines}\n");
        for (document, path) in [
            (with("  - {name: mon2, roles: [monitor], ip: 10.1.0.42}"), "hosts[2].roles"),
            (DOCUMENT.replace("[monitor]", "[monitor, worker]"), "hosts[1].roles"),
            (with("endpoints: {zabbix: {server: 'z.lan:10051', api: 'https://z.lan'}}"), "endpoints.zabbix"),
            (with("logins: {zabbix: {user: Admin, password: 'env:P'}}"), "logins.zabbix"),
            (with("logins: {mail: {user: a, password: 'env:P'}}"), "monitoring.notify.mail"),
            (DOCUMENT.replace("shop.lan]", "shop.lan, b@other.lan]"), "monitoring.notify.mail"),
        ] {
            let problems = crate::parse(&document).unwrap_err();
            assert!(problems.len() == 1 && problems[0].path == path, "{path}: {problems:?}");
        }
    }
}
