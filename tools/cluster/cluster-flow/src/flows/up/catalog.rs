//! Derives the values and manifests of the add-ons that the document selects by name.

use std::net::IpAddr;

use cluster_records::volumes::OPT_OUT;
use data_encoding::BASE64;
use pki::x509::{Bundle, PrivateKey};
use platform::{
    Addon, Failover, ISSUER, Listener, Login, METALLB_POOL, Platform, PodSecurity, Role, host_and_port,
};
use serde_json::{Map, Value, json};

use super::sections::{read_ca, read_login_files, read_private_key};
use super::tls::{self, Identity};
use super::{failover, issuer};

const ELASTIC_VERSION: &str = "8.19.6";
/// The operator skips a user with a shorter password, and stays ready.
const MIN_ELASTIC_PASSWORD: usize = 6;
/// The annotation with the condition for which node-step waits.
pub(super) const WAIT_FOR: &str = "bareplane/wait-for";

/// Returns the resources of a container that carries traffic. Without requests, any busy pod would starve it.
fn reserved(cpu: &str) -> Value {
    json!({"requests": {"cpu": cpu, "memory": "128Mi"}})
}

/// Fails for a danger, unless it is accepted by this name. Then it is a warning.
pub(super) fn check_danger(platform: &Platform, name: &str, reason: String, hint: &str) -> cli::Result<()> {
    if platform.accepts(name) {
        cli::warn_once(reason, hint);
        return Ok(());
    }
    Err(cli::Error::invalid("", reason).hint(format!("{hint}; to keep it, add {name} to `accept`")))
}

/// Returns why Elastic's operator would refuse a CA, and a hint.
fn unusable_ca(ca: &Bundle, key: &PrivateKey) -> Option<(&'static str, &'static str)> {
    let [certificate] = &ca.certificates[..] else {
        return Some(("its ca_file has several certificates", "keep only the certificate of ca_key in it"));
    };
    if key.public_key().is_ok_and(|public_key| public_key != certificate.public_key) {
        return Some(("ca_key does not belong to its ca_file", "give the key that was created with it"));
    }
    if !key.is_pkcs8_without_rsa() {
        return None;
    }
    Some(("in PKCS #8, its operator reads only RSA keys", "convert ca_key with `openssl ec`"))
}

pub(crate) struct Renderer<'a> {
    pub(crate) platform: &'a Platform,
    pub(crate) addon: &'a Addon,
}

impl Renderer<'_> {
    /// Returns a chart's values: the document's, over those that follow from the platform.
    pub(crate) fn values(&self) -> cli::Result<Value> {
        let mut values = if self.addon.is_built_in {
            match self.addon.name.as_str() {
                "traefik" => self.traefik(),
                "argocd" => self.argocd()?,
                "local-path" => {
                    let image = self.platform.busybox_image();
                    let (repository, tag) = image.rsplit_once(':').unwrap_or_default();
                    // The kubelet refuses a `local` volume whose directory is missing, but creates that of a `hostPath`.
                    json!({"storageClass": {"defaultClass": true, "defaultVolumeType": "local"},
                    "helperImage": {"repository": repository, "tag": tag}})
                }
                "cert-manager" => issuer::chart_values(),
                "metallb" => self.metallb(),
                "metrics-server" => self.metrics_server(),
                "strimzi" => self.strimzi(),
                "eck-operator" if self.is_restricted() => {
                    json!({"podSecurityContext": {"seccompProfile": {"type": "RuntimeDefault"}}})
                }
                _ => json!({}),
            }
        } else {
            json!({})
        };

        merge(&mut values, json!(self.addon.values));
        let mut secret_values = json!(self.addon.secret_values);
        read_secrets(&mut secret_values)?;
        merge(&mut values, secret_values);

        if self.addon.is_built_in && self.platform.cluster.failover == Failover::Fast {
            for gap in failover::add_values(&mut values, &self.addon.name, self.platform) {
                let name = format!("addons.traefik.values.{}", gap.key);
                check_danger(self.platform, &name, format!("add-on traefik: {}", gap.reason), gap.hint)?;
            }
        }
        if self.addon.is_built_in
            && self.addon.name == "traefik"
            && let Some(tls) = &self.platform.tls
        {
            Identity::read(self.platform, tls)?.add_to_traefik(&mut values)?;
        }

        Ok(values)
    }

    /// Returns those of a chart's values that no message may show: the document's, and the logins and keys that follow
    /// from it. A number that could be a port is no secret, unless it comes from `secret_values`.
    pub(crate) fn secrets(&self, values: &Value) -> Value {
        let mut secrets = Vec::new();
        collect_secrets(values, &json!(self.addon.values), &json!(self.addon.secret_values), &mut secrets);
        secrets.into()
    }

    /// Returns the manifest of an add-on that has no chart.
    pub(crate) fn manifest(&self) -> cli::Result<Value> {
        let items = match self.addon.name.as_str() {
            METALLB_POOL => self.address_pool(),
            ISSUER => issuer::objects(self.platform, self.addon)?,
            "elastic" => self.elastic()?,
            _ => self.with_kafka_login(self.kafka())?,
        };
        Ok(json!({"apiVersion": "v1", "kind": "List", "items": items}))
    }

    fn listener(&self, name: &str) -> Option<Listener> {
        self.platform.addon_listeners().into_iter().find(|listener| listener.name == name)
    }

    fn login(&self, name: &str) -> Login {
        self.platform.logins.get(name).cloned().unwrap_or_default()
    }

    fn is_restricted(&self) -> bool {
        self.platform.cluster.pod_security == Some(PodSecurity::Restricted)
    }

    fn resources(&self) -> Value {
        let memory = json!({"memory": self.addon.value("memory")});
        let mut resources = json!({"requests": memory, "limits": memory});
        if self.platform.cluster.failover == Failover::Fast {
            resources["requests"]["cpu"] = "250m".into();
        }
        resources
    }

    fn traefik(&self) -> Value {
        let network = &self.platform.network;
        let workers = self.platform.with_role(Role::Worker).flat_map(platform::Host::addresses);
        let address = network.vips.iter().copied().chain(workers).next();

        // Behind a NodePort Service an Ingress gets no address, and Argo CD waits for one for ever.
        let ingress = json!({"publishedService": {"enabled": false}, "ingressEndpoint": {"ip": address}});
        let mut values = json!({"deployment": {"kind": "DaemonSet"}, "global": {"checkNewVersion": false},
            "service": {"spec": {"type": "NodePort"}}, "providers": {"kubernetesIngress": ingress}});
        values["resources"] = reserved("250m");

        // The balancers send requests to every worker.
        let taints = self.platform.cluster.node_groups.iter().flat_map(|group| &group.taints);
        let taints = taints.filter(|taint| taint.key != "node-role.kubernetes.io/control-plane");
        let tolerations: Vec<_> = taints.map(platform::Taint::to_json).collect();
        if !tolerations.is_empty() {
            values["tolerations"] = tolerations.into();
        }

        for (port, name) in [("web", "http"), ("websecure", "https")] {
            let Some(listener) = self.listener(name) else { continue };
            // A pod that stops serves until every kube-proxy and balancer has dropped it.
            values["ports"][port] = json!({"nodePort": listener.node_port, "transport": {"lifeCycle": {"requestAcceptGraceTimeout": "5s"}}});
            if listener.proxy_protocol {
                // Otherwise kube-proxy would replace the balancer's address.
                values["service"]["spec"]["externalTrafficPolicy"] = "Local".into();
                let balancers = self.platform.balancers().flat_map(platform::Host::addresses);
                values["ports"][port]["proxyProtocol"]["trustedIPs"] = json!(balancers.collect::<Vec<_>>());
            }
        }

        values
    }

    fn argocd(&self) -> cli::Result<Value> {
        let endpoints = &self.platform.endpoints;
        let mut values = json!({});
        if let Some(url) = &endpoints.charts {
            let login = self.login("charts");
            let [secret, ca] = read_login_files(&login)?;
            if !secret.is_empty() {
                let user = login.user.as_deref().unwrap_or("oauth2");
                values["configs"]["repositories"]["charts"] =
                    json!({"url": url, "username": user, "password": secret});
            }
            if let Some((host, _)) = host_and_port(url)
                && !ca.is_empty()
            {
                values["configs"]["tls"]["certificates"][host] = ca.into();
            }
        }

        if let Some(url) = &endpoints.argocd
            && let Some((host, _)) = host_and_port(url).filter(|(host, _)| host.parse::<IpAddr>().is_err())
        {
            // The ingress controller ends TLS.
            merge(
                &mut values,
                json!({"global": {"domain": host}, "configs": {"params": {"server.insecure": true}},
                "server": {"ingress": {"enabled": true, "tls": url.starts_with("https://")}}}),
            );
            // Traefik serves an Ingress on all its ports, whatever `tls` says.
            if url.starts_with("https://") && self.platform.built_in_addon("traefik").is_some() {
                values["server"]["ingress"]["annotations"] =
                    json!({"traefik.ingress.kubernetes.io/router.entrypoints": "websecure"});
            }
        }

        Ok(values)
    }

    fn strimzi(&self) -> Value {
        let mut values = json!({});
        if self.platform.network.dns_domain != "cluster.local" {
            values["kubernetesServiceDnsDomain"] = json!(self.platform.network.dns_domain);
        }
        if self.is_restricted() {
            values["extraEnvs"] =
                json!([{"name": "STRIMZI_POD_SECURITY_PROVIDER_CLASS", "value": "restricted"}]);
        }
        values
    }

    fn metallb(&self) -> Value {
        // Layer 2 needs no routing daemon.
        let mut speaker = json!({"frr": {"enabled": false}, "resources": reserved("100m")});
        // kubeadm labels every control plane as excluded from load balancers.
        if self.platform.control_planes().any(|host| host.has_role(Role::Worker)) {
            speaker["ignoreExcludeLB"] = true.into();
        }
        json!({"speaker": speaker})
    }

    /// While it is down, discovery fails for its API, and no namespace can be deleted. So it has two replicas.
    fn metrics_server(&self) -> Value {
        let spread = json!({"maxSkew": 1, "topologyKey": "kubernetes.io/hostname", "whenUnsatisfiable": "ScheduleAnyway",
            "labelSelector": {"matchLabels": {"app.kubernetes.io/name": "metrics-server"}}});
        // Nothing renews the chart's certificate, so it lasts as long as the cluster's CA.
        json!({"replicas": self.platform.untainted_worker_count().clamp(1, 2), "topologySpreadConstraints": [spread],
            "podDisruptionBudget": {"enabled": true, "maxUnavailable": 1},
            "apiService": {"insecureSkipTLSVerify": false}, "tls": {"type": "helm", "helm": {"certDurationDays": 3650}}})
    }

    fn address_pool(&self) -> Vec<Value> {
        let object = |kind: &str, spec: Value| json!({"apiVersion": "metallb.io/v1beta1", "kind": kind, "metadata": {"name": "default"}, "spec": spec});
        vec![
            object(
                "IPAddressPool",
                json!({"addresses": self.addon.values.get("addresses"), "autoAssign": true}),
            ),
            object("L2Advertisement", json!({"ipAddressPools": ["default"]})),
        ]
    }

    /// Returns the `http` section of an Elasticsearch or Kibana: a node port, and a certificate for these URLs.
    fn elastic_http(&self, listener: &str, port: u16, urls: &[String]) -> Value {
        let name =
            |(host, _): (&str, u16)| json!({if host.parse::<IpAddr>().is_ok() { "ip" } else { "dns" }: host});
        let names: Vec<_> = urls.iter().filter_map(|url| host_and_port(url)).map(name).collect();
        let node_port = self.listener(listener).map(|listener| listener.node_port);
        json!({"service": {"spec": {"type": "NodePort", "ports": [{"name": "https", "port": port, "nodePort": node_port}]}},
            "tls": {"certificate": {"secretName": "logs-ca"}, "selfSignedCertificate": {"subjectAltNames": names}}})
    }

    /// The operator signs with the site's CA, since it would replace its own every year, unknown to the shippers.
    fn elastic(&self) -> cli::Result<Vec<Value>> {
        let endpoints = &self.platform.endpoints;
        let login = self.login("elasticsearch");
        let [password, _] = read_login_files(&login)?;
        let ca = read_ca(login.ca_file.as_deref().unwrap_or_default())?;
        let key = read_private_key(self.addon.value("ca_key").as_str().unwrap_or_default(), "ca_key")?;
        if let Some((reason, hint)) = unusable_ca(&ca, &key) {
            let reason = format!("the add-on elastic will not become ready: {reason}");
            check_danger(self.platform, "addons.elastic.values.ca_key", reason, hint)?;
        }

        if password.len() < MIN_ELASTIC_PASSWORD {
            let reason =
                format!("Elasticsearch needs a password of at least {MIN_ELASTIC_PASSWORD} characters");
            return Err(cli::Error::invalid("reading logins.elasticsearch", reason));
        }

        let user = login.user.unwrap_or_default();
        let mut admin =
            secret("logs-admin", &[("username", &user), ("password", &password), ("roles", "superuser")]);
        admin["type"] = "kubernetes.io/basic-auth".into();

        let mut claim = json!({"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": self.addon.value("storage")}}});
        if let Some(class) = self.addon.values.get("storage_class") {
            claim["storageClassName"] = class.clone();
        }

        let version = self.addon.version.as_deref().unwrap_or(ELASTIC_VERSION);
        let count = self.addon.replicas();
        let mut server = json!({"apiVersion": "elasticsearch.k8s.elastic.co/v1", "kind": "Elasticsearch",
            "metadata": {"name": "logs", "annotations": {WAIT_FOR: "jsonpath={.status.phase}=Ready"}},
            "spec": {"version": version, "http": self.elastic_http("elasticsearch", 9200, &endpoints.elasticsearch),
                "auth": {"fileRealm": [{"secretName": "logs-admin"}]},
                "volumeClaimDeletePolicy": "DeleteOnScaledownOnly",
                "nodeSets": [{"name": "default", "count": count, "config": {"node.store.allow_mmap": false},
                    "podTemplate": {"spec": {"containers": [{"name": "elasticsearch", "resources": self.resources()}]}},
                    "volumeClaimTemplates": [{"metadata": {"name": "elasticsearch-data"}, "spec": claim}]}]}});

        if count == 1 {
            // No budget, which would forbid every drain of its node.
            server["spec"]["podDisruptionBudget"] = json!({});
        } else {
            // The operator refuses any edit of its claims' template.
            server["spec"]["nodeSets"][0]["podTemplate"]["metadata"] =
                json!({"annotations": {OPT_OUT: "Elasticsearch keeps replicas on other nodes"}});
        }

        let mut kibana = endpoints.kibana.as_ref().map(|_| {
            json!({"apiVersion": "kibana.k8s.elastic.co/v1", "kind": "Kibana",
            "metadata": {"name": "logs", "annotations": {WAIT_FOR: "jsonpath={.status.health}=green"}},
            "spec": {"version": version, "count": 1, "elasticsearchRef": {"name": "logs"},
                "http": self.elastic_http("kibana", 5601, endpoints.kibana.as_slice())}})
        });
        if self.is_restricted() {
            // The operator restricts the containers, but sets no user and no seccomp profile.
            let context = json!({"runAsNonRoot": true, "runAsUser": 1000, "fsGroup": 1000, "seccompProfile": {"type": "RuntimeDefault"}});
            for spec in [&mut server["spec"]["nodeSets"][0]]
                .into_iter()
                .chain(kibana.as_mut().map(|kibana| &mut kibana["spec"]))
            {
                spec["podTemplate"]["spec"]["securityContext"] = context.clone();
            }
        }

        Ok([secret("logs-ca", &[("ca.crt", &ca.to_pem()), ("ca.key", &key.to_pem())]), admin, server]
            .into_iter()
            .chain(kibana)
            .collect())
    }

    /// With `logins.kafka`, only the published listener remains, with TLS and SCRAM.
    fn with_kafka_login(&self, mut objects: Vec<Value>) -> cli::Result<Vec<Value>> {
        let Some((login, tls)) = self.platform.logins.get("kafka").zip(self.platform.tls.as_ref()) else {
            return Ok(objects);
        };
        let identity = Identity::read(self.platform, tls)?;
        let [password, _] = read_login_files(login)?;
        let mut servers = self.platform.endpoints.kafka.iter().filter_map(|server| host_and_port(server));
        if let Some((host, _)) = servers.find(|(host, _)| !identity.is_valid_for(host)) {
            return Err(cli::Error::invalid(
                "add-on kafka",
                format!("{} is not valid for {host}", tls.cert_file),
            ));
        }

        // As `kafka` returns them, the second object is the cluster, and its second listener the published one.
        let spec = &mut objects[1]["spec"];
        let mut listener = spec["kafka"]["listeners"][1].take();
        let certificate = json!({"secretName": tls::SECRET, "certificate": "tls.crt", "key": "tls.key"});
        merge(
            &mut listener,
            json!({"tls": true, "authentication": {"type": "scram-sha-512"},
            "configuration": {"brokerCertChainAndKey": certificate}}),
        );

        merge(spec, json!({"kafka": {"listeners": [listener]}, "entityOperator": {"userOperator": {}}}));
        let source = json!({"valueFrom": {"secretKeyRef": {"name": "bareplane-login", "key": "password"}}});
        let user = json!({"apiVersion": "kafka.strimzi.io/v1", "kind": "KafkaUser",
            "metadata": {"name": login.user, "labels": {"strimzi.io/cluster": "main"}, "annotations": {WAIT_FOR: "condition=Ready"}},
            "spec": {"authentication": {"type": "scram-sha-512", "password": source}}});

        Ok([
            vec![identity.secret(), secret("bareplane-login", &[("password", &password)])],
            objects,
            vec![user],
        ]
        .concat())
    }

    /// Returns the pool of brokers, and the cluster.
    fn kafka(&self) -> Vec<Value> {
        let replicas = self.addon.replicas();
        let mut listeners = vec![json!({"name": "plain", "port": 9092, "type": "internal", "tls": false})];
        let endpoint = self.platform.endpoints.kafka.first().and_then(|server| host_and_port(server));
        if let Some(((host, _), bootstrap)) = endpoint.zip(self.listener("kafka")) {
            let broker = |id| {
                let Listener { port, node_port, .. } = self.listener(&format!("kafka-{id}"))?;
                Some(
                    json!({"broker": id, "nodePort": node_port, "advertisedHost": host, "advertisedPort": port}),
                )
            };
            listeners.push(json!({"name": "external", "port": 9094, "type": "nodeport", "tls": false, "configuration": {
                "bootstrap": {"nodePort": bootstrap.node_port}, "brokers": (0..replicas).filter_map(broker).collect::<Vec<_>>()}}));
        }

        let copies = replicas.min(3);
        let in_sync = if replicas < 3 { 1 } else { 2 };
        let mut kafka = json!({"listeners": listeners, "config": {"default.replication.factor": copies,
            "offsets.topic.replication.factor": copies, "transaction.state.log.replication.factor": copies,
            "min.insync.replicas": in_sync, "transaction.state.log.min.isr": in_sync}});
        if let Some(version) = &self.addon.version {
            kafka["version"] = json!(version);
        }

        let mut storage =
            json!({"type": "persistent-claim", "size": self.addon.value("storage"), "deleteClaim": false});
        if let Some(class) = self.addon.values.get("storage_class") {
            storage["class"] = class.clone();
        }

        let spread = json!({"maxSkew": 1, "topologyKey": "kubernetes.io/hostname", "whenUnsatisfiable": "DoNotSchedule",
            "nodeTaintsPolicy": "Honor", "labelSelector": {"matchLabels": {"strimzi.io/pool-name": "nodes"}}});
        let mut template = json!({"pod": {"topologySpreadConstraints": [spread]}});
        if replicas > 1 {
            template["persistentVolumeClaim"] =
                json!({"metadata": {"annotations": {OPT_OUT: "Kafka keeps replicas on other nodes"}}});
        }

        vec![
            json!({"apiVersion": "kafka.strimzi.io/v1", "kind": "KafkaNodePool",
                "metadata": {"name": "nodes", "labels": {"strimzi.io/cluster": "main"}},
                "spec": {"replicas": replicas, "roles": ["controller", "broker"], "storage": storage, "resources": self.resources(),
                    "template": template}}),
            json!({"apiVersion": "kafka.strimzi.io/v1", "kind": "Kafka",
                "metadata": {"name": "main", "annotations": {WAIT_FOR: "condition=Ready"}}, "spec": {"kafka": kafka}}),
        ]
    }
}

/// `own` and `secret` are the document's `values` and `secret_values` at the place of `value`.
fn collect_secrets(value: &Value, own: &Value, secret: &Value, secrets: &mut Vec<Value>) {
    match value {
        Value::Object(entries) => {
            for (key, entry) in entries {
                if ["password", "data"].contains(&key.as_str()) {
                    secrets.push(entry.clone());
                } else {
                    collect_secrets(entry, &own[key], &secret[key], secrets);
                }
            }
        }
        Value::Array(items) => {
            for (index, item) in items.iter().enumerate() {
                collect_secrets(item, &own[index], &secret[index], secrets);
            }
        }
        _ => {
            let may_be_port = value.as_u64().is_some_and(|number| u16::try_from(number).is_ok());
            if !secret.is_null() || (!own.is_null() && !may_be_port) {
                secrets.push(value.clone());
            }
        }
    }
}

/// Replaces each reference with its secret.
fn read_secrets(value: &mut Value) -> cli::Result<()> {
    match value {
        Value::Object(entries) => entries.values_mut().try_for_each(read_secrets)?,
        Value::Array(items) => items.iter_mut().try_for_each(read_secrets)?,
        Value::String(text) => {
            if let Some(reference) = Addon::secret_reference(text) {
                *text = cli::read_required_secret(&reference)?;
            }
        }
        _ => {}
    }

    Ok(())
}

pub(crate) fn secret(name: &str, entries: &[(&str, &str)]) -> Value {
    let data: Map<_, _> =
        entries.iter().map(|(key, text)| ((*key).into(), BASE64.encode(text.as_bytes()).into())).collect();
    json!({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": name}, "data": data})
}

/// Merges mappings as Helm does. A null stays, so that Helm removes the chart's default.
pub(super) fn merge(base: &mut Value, overrides: Value) {
    match (base, overrides) {
        (Value::Object(base), Value::Object(overrides)) => {
            for (key, value) in overrides {
                merge(base.entry(key).or_insert(Value::Null), value);
            }
        }
        (base, value) => *base = value,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const EXAMPLE: &str =
        include_str!(concat!(env!("CARGO_MANIFEST_DIR"), "/../../../tests/fixtures/examples/platform.yaml"));

    /// Renders the last add-on, and returns the node port to which the balancers forward a port.
    fn render(sections: &str, port: u16) -> (Value, u16) {
        let platform = platform::parse(&format!("{EXAMPLE}{sections}")).unwrap();
        let addon = &platform.resolved_addons().pop().unwrap();
        let renderer = Renderer { platform: &platform, addon };
        let rendered = if addon.chart.is_some() { renderer.values() } else { renderer.manifest() };
        let listeners = platform.load_balancing.unwrap().listeners;
        (rendered.unwrap(), listeners.iter().find(|listener| listener.port == port).unwrap().node_port)
    }

    #[test]
    fn the_documents_values_join_the_derived_ones() {
        let (values, node_port) = render("addons: [{name: traefik, values: {ports: {web: {port: 81}}}}]", 80);
        assert_eq!(values["ports"]["web"]["nodePort"], node_port);
        assert_eq!(values["ports"]["web"]["port"], 81);
        assert_eq!(values["providers"]["kubernetesIngress"]["ingressEndpoint"]["ip"], "10.77.0.100");
    }

    #[test]
    fn only_the_documents_values_and_derived_logins_are_secret() {
        let values = json!({"name": "traefik", "port": 30080, "pin": 4711, "url": "pg://a:b@c", "git": {"password": "tulip"}});
        let mut secrets = Vec::new();
        collect_secrets(
            &values,
            &json!({"port": 30080, "url": "pg://a:b@c"}),
            &json!({"pin": 4711}),
            &mut secrets,
        );
        assert_eq!(secrets, [json!(4711), json!("pg://a:b@c"), json!("tulip")]);
    }

    #[test]
    fn each_broker_advertises_the_port_that_the_balancers_forward_to_it() {
        let (list, node_port) =
            render("  kafka: ['kafka.lan:9094']\naddons: [{name: kafka, values: {replicas: 3}}]", 9097);
        assert_eq!(
            list["items"][1]["spec"]["kafka"]["listeners"][1]["configuration"]["brokers"][2],
            json!({"broker": 2, "nodePort": node_port, "advertisedHost": "kafka.lan", "advertisedPort": 9097})
        );
    }

    #[test]
    fn names_a_ca_that_the_operator_refuses() {
        let issued = self_signed();
        let other = self_signed();
        let reason = |certificates: &str, key: &rcgen::KeyPair| {
            let key = PrivateKey::parse(&key.serialize_der()).unwrap();
            unusable_ca(&Bundle::parse(certificates.as_bytes()).unwrap(), &key).unwrap().0
        };
        assert!(reason(&issued.cert.pem(), &issued.signing_key).contains("only RSA"));
        assert!(reason(&issued.cert.pem(), &other.signing_key).contains("does not belong"));
        assert!(reason(&(issued.cert.pem() + &other.cert.pem()), &issued.signing_key).contains("several"));
    }

    fn self_signed() -> rcgen::CertifiedKey<rcgen::KeyPair> {
        rcgen::generate_simple_self_signed(["ca".to_owned()]).unwrap()
    }

    #[test]
    fn elasticsearch_has_the_endpoints_name_and_port() {
        let directory = tempfile::tempdir().unwrap();
        let ca = self_signed();
        std::fs::write(directory.path().join("ca.pem"), ca.cert.pem() + &ca.signing_key.serialize_pem())
            .unwrap();
        std::fs::write(directory.path().join("password"), "secret").unwrap();

        let sections = "  elasticsearch: ['https://10.77.0.100:9200']\n\
            logins: {elasticsearch: {user: admin, password: 'file:DIR/password', ca_file: DIR/ca.pem}}\n\
            addons: [{name: elastic, values: {ca_key: 'file:DIR/ca.pem'}}]\naccept: [addons.elastic.values.ca_key]";
        let (list, node_port) = render(&sections.replace("DIR", directory.path().to_str().unwrap()), 9200);
        let http = &list["items"][2]["spec"]["http"];
        assert_eq!(http["service"]["spec"]["ports"][0]["nodePort"], node_port);
        assert_eq!(http["tls"]["selfSignedCertificate"]["subjectAltNames"], json!([{"ip": "10.77.0.100"}]));
    }
}
