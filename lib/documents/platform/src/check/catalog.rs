//! Checks that the add-ons of the catalog have what they need.

use std::net::IpAddr;

use serde_json::Value;
use values::cidr::Cidr;

use super::Validator;
use crate::Addon;
use crate::catalog::{Entry, Source};

/// The most servers of an add-on. With more, the node ports of Kafka's brokers would reach that of HTTP.
const MAX_REPLICAS: u64 = 50;

impl Validator<'_> {
    pub(super) fn check_built_in_addon(&self, index: usize, entry: &Entry) {
        let addon = &self.platform.addons[index];
        let path = format!("addons[{index}]");
        if let Source::Operator(operator) = entry.source {
            if addon.repo.is_some() || addon.sha256.is_some() {
                let hint = format!("list {{name: {operator}}} before it, with these keys");
                self.report_with_hint(&path, "repo and sha256 are for a chart", hint);
            }
            let mut later = self.platform.addons[index..].iter().filter(|other| !other.remove);
            if let Some(needed) = later.find(|other| [operator, "local-path"].contains(&&*other.name)) {
                self.report(&path, format!("it needs {}, which must come before it", needed.name));
            }
            self.check_server_values(&path, addon);
        }

        match entry.name {
            "metallb" => self.check_address_pool(&format!("{path}.values.addresses"), addon),
            "cert-manager" => self.check_issuer(&path, addon),
            "elastic" => self.check_elastic(&path, addon),
            "kafka" => self.check_kafka_login(&path),
            _ => {}
        }
    }

    fn check_server_values(&self, path: &str, addon: &Addon) {
        for (key, value) in &addon.values {
            if let Some(expected) = unmet_expectation(addon, key, value) {
                self.report(format!("{path}.values.{key}"), format!("expected {expected}"));
            }
        }
    }

    fn check_issuer(&self, path: &str, addon: &Addon) {
        let [acme, ca_file, ca_key] = ["acme", "ca_file", "ca_key"].map(|key| addon.values.get(key));
        if ca_file.is_some_and(|file| !file.as_str().is_some_and(|file| file.starts_with('/'))) {
            self.report(format!("{path}.values.ca_file"), "expected an absolute path");
        }
        if ca_key.is_some_and(|key| key.as_str().and_then(Addon::secret_reference).is_none()) {
            self.report(format!("{path}.values.ca_key"), "expected env:NAME or file:PATH");
        }

        match (acme, ca_file, ca_key) {
            (Some(acme), _, None) => self.check_acme(&format!("{path}.values.acme"), acme),
            (None, Some(_), Some(_)) => {}
            _ => self.report_with_hint(
                path,
                "it needs one issuer: values.acme, or values.ca_file with values.ca_key",
                "write `values: {acme: {server: URL}}` for an ACME server",
            ),
        }
    }

    fn check_acme(&self, path: &str, acme: &Value) {
        if !acme["server"].as_str().is_some_and(|url| url.starts_with("https://")) {
            self.report(path, "expected `server`, the https URL of the ACME server's directory");
        }
        if acme.get("skipTLSVerify").is_some_and(|skips| skips != false) {
            self.report_with_hint(
                path,
                "skipTLSVerify is not supported",
                "give the server's CA as values.ca_file",
            );
        }
    }

    fn check_kafka_login(&self, path: &str) {
        let Some(login) = self.platform.logins.get("kafka") else { return };
        if self.platform.tls.is_none() || self.platform.endpoints.kafka.is_empty() {
            self.report(
                path,
                "with logins.kafka, it needs endpoints.kafka, and a certificate for that host in tls",
            );
        }
        if !login.user.as_deref().is_none_or(crate::rules::is_domain) {
            self.report(
                "logins.kafka.user",
                "Strimzi needs a name of lower-case letters, digits, `-` and `.`",
            );
        }
    }

    fn check_elastic(&self, path: &str, addon: &Addon) {
        let endpoints = &self.platform.endpoints;
        let mut urls = endpoints.elasticsearch.iter().chain(&endpoints.kibana);
        if endpoints.elasticsearch.is_empty() || urls.any(|url| !url.starts_with("https://")) {
            let hint = "name the virtual address and a free port: https://ADDRESS:9200";
            self.report_with_hint(
                path,
                "it needs endpoints.elasticsearch; that and endpoints.kibana use https",
                hint,
            );
        }

        let login = self.platform.logins.get("elasticsearch");
        if login.is_none_or(|login| login.password.is_none() || login.ca_file.is_none()) {
            self.report(path, "it needs logins.elasticsearch, with user, password and ca_file");
        }
        if !addon.values.contains_key("ca_key") {
            self.report(
                path,
                "it needs values.ca_key, the location of the key of logins.elasticsearch.ca_file",
            );
        }
    }

    fn check_address_pool(&self, path: &str, addon: &Addon) {
        let ranges =
            addon.values.get("addresses").and_then(Value::as_array).filter(|ranges| !ranges.is_empty());
        let hosts = self.platform.hosts.iter().flat_map(crate::Host::addresses);
        let taken: Vec<_> = hosts.chain(self.platform.all_vips()).collect();

        // A missing or empty list is reported like one invalid range.
        for range in ranges.map_or(&[Value::Null][..], Vec::as_slice) {
            match range.as_str().and_then(|range| addresses_within(range, &taken)).as_deref() {
                None => {
                    self.report(path, "expected a list of free addresses, such as [10.77.0.200-10.77.0.220]");
                }
                Some([address, ..]) => {
                    self.report(path, format!("{address} belongs to a host or to the balancers"));
                }
                Some([]) => {}
            }
        }
    }
}

/// Returns those of the addresses that are in a network or in FIRST-LAST; `None` if the range is neither.
fn addresses_within(range: &str, addresses: &[IpAddr]) -> Option<Vec<IpAddr>> {
    let addresses = addresses.iter().copied();
    let Some((first, last)) = range.split_once('-') else {
        let network: Cidr = range.parse().ok()?;
        return Some(addresses.filter(|address| network.contains(*address)).collect());
    };
    let first: IpAddr = first.trim().parse().ok()?;
    let last: IpAddr = last.trim().parse().ok()?;

    if first <= last && first.is_ipv4() == last.is_ipv4() {
        Some(addresses.filter(|address| (first..=last).contains(address)).collect())
    } else {
        None
    }
}

/// Returns what a server's value should be, if it is something else.
fn unmet_expectation(addon: &Addon, key: &str, value: &serde_json::Value) -> Option<&'static str> {
    const KNOWN_KEYS: &str = "one of the keys replicas, memory, storage and storage_class";

    // Only the keys that this add-on takes have a class.
    if addon.value_class(key).is_none() {
        return Some(KNOWN_KEYS);
    }

    let (is_valid, expected) = match key {
        "replicas" => {
            (value.as_u64().is_some_and(|count| (1..=MAX_REPLICAS).contains(&count)), "a number from 1 to 50")
        }
        "storage" | "memory" => (crate::catalog::mebibytes(value).is_some(), "a size such as 100Gi"),
        "storage_class" => (value.is_string(), "the name of a storage class"),
        "ca_key" => (
            value.as_str().is_some_and(|text| text.parse::<fault::SecretRef>().is_ok()),
            "env:NAME or file:PATH",
        ),
        _ => (false, KNOWN_KEYS),
    };
    if is_valid { None } else { Some(expected) }
}
