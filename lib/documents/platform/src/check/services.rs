//! Checks that monitoring, logging, add-ons and image updates have what they need.

use std::collections::BTreeSet;

use super::Validator;
use crate::catalog::CATALOG;
use crate::monitor::OperatorFile;
use crate::{Addon, Login, Role};

const NO_SINGLE_SOURCE: &str = "an add-on has either a manifest or a chart";

impl Validator<'_> {
    pub(super) fn check_services(&self) {
        self.check_monitor();
        self.check_monitoring();
        self.check_mail();
        self.check_logging();

        let has_keys = self.platform.logins.get("backup").is_some_and(|login| login.password.is_some());
        if self.platform.offsite().is_some_and(|offsite| offsite.url.starts_with("s3://")) && !has_keys {
            self.report(
                "cluster.backup.offsite",
                "S3 needs logins.backup, with the access key as user and the secret key as password",
            );
        }
        for host in self.platform.offsite().iter().flat_map(|offsite| offsite.node_logins.keys()) {
            if self.platform.host(host).is_none() {
                self.report(format!("cluster.backup.offsite.node_logins.{host}"), "no host has this name");
            }
        }

        if self.platform.logins.get("mail").is_some_and(|login| login.token.is_some()) {
            self.report("logins.mail", "expected a user and a password, not a token");
        }
        if self.platform.logins.get("kafka").is_some_and(|login| login.password.is_none()) {
            self.report("logins.kafka", "expected a user and a password for SCRAM");
        }

        let mut names = BTreeSet::new();
        for (index, addon) in self.platform.addons.iter().enumerate() {
            if !names.insert(&addon.name) {
                self.report(format!("addons[{index}].name"), format!("{} occurs twice", addon.name));
            }
            if let Some(entry) = addon.catalog_entry() {
                self.check_built_in_addon(index, entry);
            } else if addon.chart.is_none() && addon.manifest.is_none() && !addon.remove {
                let hint =
                    format!("these need only their name: {}", CATALOG.map(|entry| entry.name).join(", "));
                self.report_with_hint(format!("addons[{index}]"), NO_SINGLE_SOURCE, hint);
            } else if let Some(problem) = source_problem(addon) {
                self.report(format!("addons[{index}]"), problem);
            }
        }

        if self.platform.image_updates.is_some() && self.platform.endpoints.charts.is_none() {
            self.report(
                "image_updates",
                "this section needs endpoints.charts, the URL of the Git repository",
            );
        }
    }

    fn has_secret(&self, service: &str) -> bool {
        self.platform.logins.get(service).and_then(Login::secret).is_some()
    }

    fn check_monitor(&self) {
        let platform = self.platform;
        let Some(first) = platform.monitor() else { return };
        for (index, host) in
            platform.hosts.iter().enumerate().filter(|(_, host)| host.has_role(Role::Monitor))
        {
            let path = format!("hosts[{index}].roles");
            if host.name != first.name {
                self.report(path, format!("{} has the role monitor already", first.name));
            } else if host.roles.len() > 1 {
                let hint = "give it a host of its own, so that it can report the failure of any other";
                self.report_with_hint(path, "a monitor has no other role", hint);
            }
        }

        let message = format!("it follows from the role monitor of {}", first.name);
        let hint = "remove this key; or remove the role, to keep a Zabbix of your own";
        if platform.endpoints.zabbix != platform.monitor_endpoint() {
            self.report_with_hint("endpoints.zabbix", &message, hint);
        }

        let own_token = platform.operator_file_suffix(OperatorFile::ApiToken);
        if platform
            .logins
            .get("zabbix")
            .and_then(Login::secret)
            .is_some_and(|token| !token.ends_with(&own_token))
        {
            self.report_with_hint("logins.zabbix", &message, hint);
        }
    }

    /// A mail exchanger takes only the mail for its own domain, on port 25, and must get no password.
    fn check_mail(&self) {
        let Some(notify) = self.platform.monitoring.as_ref().and_then(|it| it.notify.as_ref()) else {
            return;
        };
        let Some(mail) = notify.mail.as_ref().filter(|mail| mail.server.is_none()) else { return };

        let suffix = format!("@{}", mail.domain()).to_lowercase();
        let mut recipients = mail.to.iter().chain(notify.routes.iter().flat_map(|route| &route.to));
        let reason = if recipients.any(|address| !address.to_lowercase().ends_with(&suffix)) {
            "recipients in several domains need a server"
        } else if self.has_secret("mail") {
            "logins.mail needs a server"
        } else if mail.security == "tls" {
            "security: tls needs a server"
        } else {
            return;
        };
        self.report_with_hint("monitoring.notify.mail", reason, "add `server: HOST:PORT`");
    }

    fn check_monitoring(&self) {
        let Some(monitoring) = &self.platform.monitoring else { return };
        if self.platform.endpoints.zabbix.as_ref().is_none_or(|zabbix| zabbix.api.is_none()) {
            self.report("monitoring", "this section needs endpoints.zabbix, with server and api");
        }
        if !self.has_secret("zabbix") {
            self.report("monitoring", "this section needs logins.zabbix, with a token or a password");
        }
        if let Some(name) = monitoring.bmc_poller.as_ref().filter(|name| self.platform.host(name).is_none()) {
            self.report("monitoring.bmc_poller", format!("no host is called {name}"));
        }
    }

    fn check_logging(&self) {
        let Some(logging) = &self.platform.logging else { return };
        if self.platform.endpoints.elasticsearch.is_empty() {
            self.report("logging", "this section needs endpoints.elasticsearch");
        }
        if self.has_secret("elasticsearch") && logging.shipper.as_ref().and_then(Login::secret).is_none() {
            self.report_with_hint(
                "logging",
                "the hosts need a login too, and do not get logins.elasticsearch",
                "add `shipper`, with a user that may only create documents",
            );
        }

        if logging.audit && self.platform.cluster.audit.is_none() {
            self.report_with_hint("logging.audit", "there is no audit log", "write `audit: {}` in cluster");
        }
        if logging.dashboards.is_some() && self.platform.endpoints.kibana.is_none() {
            self.report("logging.dashboards", "dashboards need endpoints.kibana");
        }
    }
}

/// Returns why the add-on has no single, pinned source.
fn source_problem(addon: &Addon) -> Option<&'static str> {
    match (&addon.manifest, &addon.chart) {
        _ if !addon.secret_values.is_empty() && !addon.is_chart() && !addon.remove => {
            Some("secret_values are for a chart")
        }
        (None, None) => None,
        _ if addon.privileged && addon.namespace.is_none() => {
            Some("privileged needs the namespace that it exempts")
        }
        (Some(_), Some(_)) => Some(NO_SINGLE_SOURCE),
        (Some(_), None) if addon.repo.is_some() || addon.version.is_some() || !addon.values.is_empty() => {
            Some("repo, version and values are for a chart")
        }
        (Some(manifest), None) if manifest.contains("://") && !manifest.starts_with("https://") => {
            Some("a manifest is a path or an https URL")
        }
        (Some(manifest), None) => {
            if manifest.contains("://") && addon.sha256.is_none() {
                Some("a manifest from a URL needs its sha256, so that it cannot change unnoticed")
            } else {
                None
            }
        }
        (None, Some(_)) if addon.namespace.is_none() => Some("a chart needs a namespace"),
        (None, Some(_)) if addon.repo.as_ref().is_some_and(|repo| repo.starts_with("oci://")) => {
            Some("write the whole oci:// reference as the chart, without repo")
        }
        (None, Some(chart)) => {
            if (addon.repo.is_some() || chart.contains("://")) && addon.version.is_none() {
                Some("a chart from a repository needs its exact version")
            } else {
                None
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use crate::tests::EXAMPLE;

    fn messages(sections: &str) -> Vec<String> {
        let problems = crate::parse(&format!("{EXAMPLE}{sections}")).err().unwrap_or_default();
        problems.into_iter().map(|problem| format!("{}: {}", problem.path, problem.message)).collect()
    }

    #[test]
    fn sections_name_the_endpoints_and_logins_that_they_lack() {
        let found = messages(
            "monitoring: {psk: 'env:K', bmc_poller: cp9}\nlogging: {dashboards: d.yaml}\n\
             image_updates: {image: ci:1, images: [{name: r.lan:5000/a, file: v.yaml}]}\n",
        );
        for expected in [
            "with server and api",
            "logins.zabbix",
            "cp9",
            "endpoints.elasticsearch",
            "kibana",
            "endpoints.charts",
        ] {
            assert!(found.iter().any(|message| message.contains(expected)), "{expected}: {found:?}");
        }

        assert_eq!(found.len(), 6);
    }

    #[test]
    fn hosts_never_get_the_administrators_login() {
        let document = "  elasticsearch: ['https://es.lan']\nlogins: {elasticsearch: {token: 'env:A'}}\n";
        assert!(messages(&format!("{document}logging: {{}}\n"))[0].contains("need a login too"));
        assert!(messages(&format!("{document}logging: {{shipper: {{token: 'env:B'}}}}\n")).is_empty());
    }

    #[test]
    fn remote_addons_must_be_pinned() {
        for (addon, expected) in [
            ("manifest: 'https://a.example/m.yaml'", "needs its sha256"),
            ("chart: c, namespace: n, repo: 'https://a.example'", "exact version"),
            ("chart: 'oci://a.example/c', namespace: n, version: '1.2'", "not a range"),
            ("chart: c, namespace: n, repo: 'https://a.example', version: '^1.2.3'", "not a range"),
            ("chart: c, manifest: m.yaml", "either"),
            ("manifest: m.yaml, values: {a: 1}", "for a chart"),
            ("manifest: m.yaml, secret_values: {a: 'env:A'}", "for a chart"),
            ("manifest: m.yaml, privileged: true", "needs the namespace"),
        ] {
            let found = messages(&format!("addons: [{{name: a, {addon}}}]\n"));
            assert!(found.len() == 1 && found[0].contains(expected), "{addon}: {found:?}");
        }

        let valid = "addons: [{name: a, manifest: m.yaml}, {name: b, chart: ./c, namespace: n}, {name: c, remove: true}]\n";
        assert!(messages(valid).is_empty());
    }

    #[test]
    fn addons_by_name_say_what_they_lack() {
        for (addons, expected) in [
            ("{name: nginx}", "either"),
            ("{name: metallb}", "list of free addresses"),
            ("{name: metallb, values: {addresses: [10.77.0.90-10.77.0.110]}}", "10.77.0.100 belongs"),
            ("{name: metallb, values: {addresses: [10.77.0.16/28]}}", "10.77.0.21 belongs"),
            ("{name: kafka}, {name: local-path}", "must come before"),
            ("{name: kafka, values: {storage: 100}}", "such as 100Gi"),
            ("{name: elastic}", "ca_key"),
        ] {
            let found = messages(&format!("addons: [{addons}]\n"));
            assert!(found.iter().any(|message| message.contains(expected)), "{addons}: {found:?}");
        }
    }

    #[test]
    fn a_literal_password_is_refused_without_being_repeated() {
        let found = messages("logins: {zabbix: {user: Admin, password: hunter2}}\n");
        assert!(found.len() == 1 && !found[0].contains("hunter2"), "{found:?}");
    }
}
