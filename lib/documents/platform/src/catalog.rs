//! The add-ons that a document selects by name alone: their charts, and the ports at which clients reach them.

use std::collections::BTreeSet;

use records::ChangeClass::{self, Downtime, Impossible, Rolling};
use serde_json::Value;

use crate::{Addon, KeyChange, Listener, Platform};

/// The add-on with the address pool of `metallb`.
pub const METALLB_POOL: &str = "bareplane-metallb-pool";
/// The add-on with the issuer of `cert-manager`.
pub const ISSUER: &str = "bareplane-issuer";
/// The values of `cert-manager` that describe its issuer, and are not for its chart.
const ISSUER_VALUES: [&str; 3] = ["acme", "ca_file", "ca_key"];
const BUSYBOX: &str = "busybox:1.37.0";
const DEFAULT_REPLICAS: u16 = 3;

/// An add-on of the catalog.
pub(crate) struct Entry {
    pub(crate) name: &'static str,
    namespace: &'static str,
    pub(crate) source: Source,
}

pub(crate) enum Source {
    /// A repository, and the name and version of a chart in it.
    Chart(&'static str, &'static str, &'static str),
    /// Custom resources for the operator with this name.
    Operator(&'static str),
}

const fn entry(name: &'static str, namespace: &'static str, source: Source) -> Entry {
    Entry { name, namespace, source }
}

pub(crate) const CATALOG: [Entry; 10] = [
    entry("traefik", "ingress", Source::Chart("https://traefik.github.io/charts", "traefik", "41.3.0")),
    entry(
        "local-path",
        "local-path-storage",
        Source::Chart(
            "oci://ghcr.io/rancher/local-path-provisioner/charts",
            "local-path-provisioner",
            "0.0.37",
        ),
    ),
    entry("argocd", "argocd", Source::Chart("https://argoproj.github.io/argo-helm", "argo-cd", "10.1.1")),
    entry(
        "metallb",
        "metallb-system",
        Source::Chart("https://metallb.github.io/metallb", "metallb", "0.15.2"),
    ),
    entry(
        "eck-operator",
        "elastic-system",
        Source::Chart("https://helm.elastic.co", "eck-operator", "3.5.0"),
    ),
    entry("elastic", "elastic", Source::Operator("eck-operator")),
    entry("strimzi", "kafka", Source::Chart("https://strimzi.io/charts", "strimzi-kafka-operator", "1.2.0")),
    entry("kafka", "kafka", Source::Operator("strimzi")),
    entry(
        "metrics-server",
        "metrics-server",
        Source::Chart("https://kubernetes-sigs.github.io/metrics-server", "metrics-server", "3.13.1"),
    ),
    entry(
        "cert-manager",
        "cert-manager",
        Source::Chart("https://charts.jetstack.io", "cert-manager", "v1.21.3"),
    ),
];

/// The values that Bareplane itself reads: the add-on, the value's name, and the class of a change to it. None of them
/// is a secret. A smaller `storage` is impossible whatever its class here, since a volume cannot shrink.
pub(crate) const VALUE_CLASSES: [(&str, &str, ChangeClass); 12] = [
    ("cert-manager", "ca_file", Rolling),
    ("cert-manager", "ca_key", Rolling),
    ("elastic", "ca_key", Rolling),
    ("elastic", "memory", Rolling),
    ("elastic", "replicas", Rolling),
    ("elastic", "storage", Rolling),
    ("elastic", "storage_class", Impossible),
    ("kafka", "memory", Rolling),
    // Each server is a controller, and Strimzi's quorum is static.
    ("kafka", "replicas", Impossible),
    ("kafka", "storage", Rolling),
    ("kafka", "storage_class", Impossible),
    ("metallb", "addresses", Downtime),
];

/// Parses a size such as `100Gi`.
pub(crate) fn mebibytes(size: &Value) -> Option<u64> {
    let parse =
        |(unit, shift)| Some(u64::from(size.as_str()?.strip_suffix(unit)?.parse::<u32>().ok()?) << shift);
    [("Mi", 0), ("Gi", 10), ("Ti", 20)].into_iter().find_map(parse)
}

/// Returns the changes of each value; `None` unless both are the same add-on of the catalog.
pub(crate) fn value_changes(old: &Addon, new: &Addon) -> Option<Vec<KeyChange>> {
    old.catalog_entry().and(new.catalog_entry())?;
    let names: BTreeSet<_> = old.values.keys().chain(new.values.keys()).collect();
    let change = |name: &String| {
        let before = old.value(name);
        let after = new.value(name);
        let is_shrunk = name == "storage" && mebibytes(&after) < mebibytes(&before);
        let class = new.value_class(name).map_or(Rolling, |class| if is_shrunk { Impossible } else { class });
        if before == after {
            None
        } else {
            Some(KeyChange { key: format!("addons[{}].values.{name}", new.name), class, before, after })
        }
    };
    Some(names.into_iter().filter_map(change).collect())
}

impl Addon {
    /// Returns a value or its default; null if there is neither.
    pub fn value(&self, name: &str) -> Value {
        if let Some(value) = self.values.get(name) {
            return value.clone();
        }

        // Only the values that Bareplane itself reads have defaults.
        if self.value_class(name).is_none() {
            return Value::Null;
        }
        match name {
            "replicas" => DEFAULT_REPLICAS.into(),
            "memory" => "2Gi".into(),
            "storage" => "100Gi".into(),
            _ => Value::Null,
        }
    }

    /// Returns the class of a value that Bareplane itself reads.
    pub(crate) fn value_class(&self, name: &str) -> Option<ChangeClass> {
        let addon = self.catalog_entry()?.name;
        VALUE_CLASSES.iter().find(|entry| (entry.0, entry.1) == (addon, name)).map(|entry| entry.2)
    }

    /// Returns the number of servers of the add-on `elastic` or `kafka`.
    pub fn replicas(&self) -> u16 {
        let replicas = self.values.get("replicas").and_then(Value::as_u64);
        replicas.and_then(|count| u8::try_from(count).ok()).map_or(DEFAULT_REPLICAS, u16::from)
    }

    /// Returns the location of a secret, if that is what this text means in `secret_values`.
    pub fn secret_reference(text: &str) -> Option<fault::SecretRef> {
        let (_, location) = text.split_once(':')?;
        let is_url_or_yaml = location.starts_with("//") || location.starts_with(char::is_whitespace);
        if is_url_or_yaml { None } else { text.parse().ok() }
    }

    pub(crate) fn is_chart(&self) -> bool {
        self.chart.is_some()
            || self.catalog_entry().is_some_and(|entry| matches!(entry.source, Source::Chart(..)))
    }

    pub(crate) fn catalog_entry(&self) -> Option<&'static Entry> {
        let is_by_name = self.chart.is_none() && self.manifest.is_none() && !self.remove;
        CATALOG.iter().find(|entry| is_by_name && entry.name == self.name)
    }

    /// Fills in what the catalog knows, and the document does not say.
    fn resolve(mut self) -> Self {
        let Some(entry) = self.catalog_entry() else { return self };
        self.is_built_in = true;

        // MetalLB's speakers use the host's network, and the pods that prepare local volumes mount its directories.
        self.privileged |= ["metallb", "local-path"].contains(&entry.name);
        self.namespace.get_or_insert_with(|| entry.namespace.into());
        if let Source::Chart(repo, chart, version) = entry.source {
            self.version.get_or_insert_with(|| version.into());
            let repo = self.repo.take().unwrap_or_else(|| repo.into());
            (self.chart, self.repo) = if repo.starts_with("oci://") {
                (Some(format!("{}/{chart}", repo.trim_end_matches('/'))), None)
            } else {
                (Some(chart.into()), Some(repo))
            };
        }

        self
    }
}

/// Returns the host and port of a URL or of HOST:PORT.
pub fn host_and_port(endpoint: &str) -> Option<(&str, u16)> {
    let (scheme, rest) = endpoint.split_once("://").unwrap_or(("", endpoint));
    let (host, port) = values::Address::split(rest.split('/').next()?).ok()?;
    Some((host, port.unwrap_or(if scheme == "http" { 80 } else { 443 })))
}

impl Platform {
    /// Returns the add-on of this name, if it is that of the catalog.
    pub fn built_in_addon(&self, name: &str) -> Option<&Addon> {
        self.addons.iter().find(|addon| addon.name == name && addon.catalog_entry().is_some())
    }

    /// Returns the add-ons to install or remove, in order, with the charts and operators of those of the catalog.
    pub fn resolved_addons(&self) -> Vec<Addon> {
        let mut resolved = Vec::new();
        for addon in &self.addons {
            let companion =
                |name: &str| Addon { name: name.into(), timeout_s: addon.timeout_s, ..Addon::default() };
            if let Some(Entry { source: Source::Operator(operator), .. }) = addon.catalog_entry()
                && self.addons.iter().all(|other| other.name != *operator)
            {
                // Strimzi watches only its own namespace.
                let namespace = if *operator == "strimzi" { addon.namespace.clone() } else { None };
                resolved.push(Addon { namespace, ..companion(operator) }.resolve());
            }

            let mut addon = addon.clone().resolve();

            // Two charts have custom resources, which can be applied only after the chart and deleted only before it.
            // They become an add-on of their own, with this name and with these keys of the chart's values.
            let (name, keys): (_, &[&str]) = match addon.name.as_str() {
                "metallb" => (METALLB_POOL, &["addresses"]),
                "cert-manager" => (ISSUER, &ISSUER_VALUES),
                _ => {
                    resolved.push(addon);
                    continue;
                }
            };

            let mut objects =
                Addon { namespace: addon.namespace.clone(), is_built_in: true, ..companion(name) };
            if addon.remove {
                resolved.extend([Addon { remove: true, ..objects }, addon]);
            } else if addon.is_built_in {
                objects.values.extend(keys.iter().filter_map(|key| addon.values.remove_entry(*key)));
                resolved.extend([addon, objects]);
            } else {
                resolved.push(addon);
            }
        }

        resolved
    }

    /// Returns the ports of the catalog's add-ons: `http`, `https`, `elasticsearch`, `kibana`, `kafka` and `kafka-N`.
    /// If the document lists a listener with the same port, all settings but the name are taken from that one.
    pub fn addon_listeners(&self) -> Vec<Listener> {
        let port = |endpoint: Option<&String>| Some(host_and_port(endpoint?)?.1);
        // Each has a name, a port, and its default node port as an offset into their range.
        let mut ports: Vec<(String, Option<u16>, u16)> = Vec::new();
        if self.built_in_addon("traefik").is_some() {
            ports.extend([("http".into(), Some(80), 80), ("https".into(), Some(443), 443)]);
        }

        // Kubernetes assigns the first 86 node ports last, so no other Service has them by chance.
        if self.built_in_addon("elastic").is_some() {
            ports.push(("elasticsearch".into(), port(self.endpoints.elasticsearch.first()), 20));
            ports.push(("kibana".into(), port(self.endpoints.kibana.as_ref()), 21));
        }
        if let Some((addon, bootstrap)) = self.built_in_addon("kafka").zip(port(self.endpoints.kafka.first()))
        {
            ports.push(("kafka".into(), Some(bootstrap), 29));
            let brokers = 0..addon.replicas();
            ports.extend(brokers.map(|id| (format!("kafka-{id}"), bootstrap.checked_add(1 + id), 30 + id)));
        }

        let range = self.node_port_range();
        let listener = |(name, port, offset): (String, Option<u16>, u16)| {
            let port = port?;
            let mut listed = self.load_balancing.iter().flat_map(|balancing| &balancing.listeners);
            let is_direct = !self.has_balancers() && range.contains(&port);
            let node_port = if is_direct { port } else { range.start().saturating_add(offset) };
            Some(match listed.find(|listener| listener.port == port) {
                Some(listed) => Listener { name, ..listed.clone() },
                None => Listener { name, port, node_port, ..Listener::default() },
            })
        };

        let mut listeners: Vec<_> = ports.into_iter().filter_map(listener).collect();
        // A client can connect to a broker's port without the bootstrap port, so the brokers inherit its `allow`.
        if let Some(bootstrap) = listeners.iter().find(|listener| listener.name == "kafka").cloned() {
            let brokers = listeners.iter_mut().filter(|listener| listener.name.starts_with("kafka-"));
            for broker in brokers.filter(|broker| broker.allow.is_empty()) {
                broker.allow.clone_from(&bootstrap.allow);
            }
        }
        listeners
    }

    /// Gives the balancers those listeners of the add-ons that the document does not list.
    pub(crate) fn add_addon_listeners(&mut self) {
        let mut missing = if self.has_balancers() { self.addon_listeners() } else { Vec::new() };
        if let Some(balancing) = &mut self.load_balancing {
            missing.retain(|wanted| balancing.listeners.iter().all(|listed| listed.port != wanted.port));
            balancing.listeners.extend(missing);
        }
    }

    /// Returns the image of the pods that check the network, and of those that prepare local volumes.
    pub fn busybox_image(&self) -> String {
        format!("{}/{BUSYBOX}", self.cluster.image_repository.as_deref().unwrap_or("docker.io/library"))
    }
}

#[cfg(test)]
mod tests {
    use crate::tests::EXAMPLE;

    fn parse(sections: &str) -> crate::Platform {
        crate::parse(&format!("{EXAMPLE}{sections}")).unwrap()
    }

    #[test]
    fn a_name_brings_its_chart_its_operator_and_its_listeners() {
        let platform = parse(
            "  kafka: ['10.77.0.100:9094']\naddons: [{name: traefik}, {name: kafka, values: {replicas: 2}}]\n",
        );
        let addons = platform.resolved_addons();
        let charts: Vec<_> = addons.iter().map(|addon| addon.chart.as_deref()).collect();
        assert_eq!(charts, [Some("traefik"), Some("strimzi-kafka-operator"), None]);
        let listeners = &platform.load_balancing.as_ref().unwrap().listeners;
        let ports: Vec<_> = listeners.iter().map(|listener| (listener.port, listener.node_port)).collect();
        assert_eq!(ports, [(80, 30080), (443, 30443), (9094, 30029), (9095, 30030), (9096, 30031)]);
        assert_eq!(crate::parse(&serde_json::to_string(&platform).unwrap()).unwrap(), platform);
    }

    #[test]
    fn the_brokers_are_limited_like_their_bootstrap_port() {
        let listener =
            "load_balancing:\n  listeners: [{name: k, port: 9094, node_port: 30029, allow: [10.1.0.0/16]}]\n";
        let document = crate::tests::example_with("load_balancing:\n", listener)
            + "  kafka: ['10.77.0.100:9094']\naddons: [{name: traefik}, {name: kafka, values: {replicas: 2}}]\n";
        let listeners = crate::parse(&document).unwrap().load_balancing.unwrap().listeners;
        let limited = listeners.iter().filter(|listener| listener.allow == ["10.1.0.0/16".parse().unwrap()]);
        assert_eq!(limited.map(|listener| listener.port).collect::<Vec<_>>(), [9094, 9095, 9096]);
    }

    #[test]
    fn an_addon_with_its_own_source_gets_nothing_from_the_catalog() {
        let platform =
            parse("addons: [{name: traefik, namespace: n, chart: ./c}, {name: kafka, remove: true}]\n");
        assert_eq!(platform.resolved_addons(), platform.addons);
        assert!(platform.load_balancing.unwrap().listeners.is_empty());
    }

    #[test]
    fn a_mirror_of_charts_may_be_a_registry() {
        let addons =
            parse("addons: [{name: argocd, repo: 'oci://registry.lan/charts/'}]\n").resolved_addons();
        assert_eq!(
            (addons[0].chart.as_deref(), &addons[0].repo),
            (Some("oci://registry.lan/charts/argo-cd"), &None)
        );
    }
}
