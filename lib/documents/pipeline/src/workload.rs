//! The settings for running a pipeline: the size of each step's pods, and the NiFi server.

use std::collections::BTreeMap;

use serde::Serialize;
use serde_json::{Value, json};
use values::units::Size;
use yaml::Field;

use crate::decode::{decode_named_entries, names_or_empty};
use crate::expressions::SecretRef;
use crate::graph::TopicKind;
use crate::model::{Pipeline, Sink};
use crate::validators;

/// The size of a step on Kubernetes.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct Workload {
    /// The number of pods; null to leave it to `kubectl scale`, starting with one.
    pub replicas: Option<u32>,
    /// The CPU request of a pod, in thousandths of a core; null for the default.
    pub millicores: Option<u32>,
    /// The memory request and limit of a pod; null for the defaults.
    #[cfg_attr(feature = "schema", schemars(with = "Option<String>"))]
    pub memory: Option<Size>,
    /// The number of Spark's executors; absent for none in the pods of dag-render.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub executors: Option<u32>,
    /// The size of the volume for the step's state; null for the default.
    #[cfg_attr(feature = "schema", schemars(with = "Option<String>"))]
    pub storage: Option<Size>,
}

/// The number of Spark's shuffle partitions for each executor. It is small, since a query writes files for each
/// partition in each batch. A query's checkpoint fixes the total.
const PARTITIONS_PER_EXECUTOR: u32 = 4;

impl Workload {
    /// Returns the heap of a Spark job without executors, if it exceeds Spark's default. The JVM and Python need the rest.
    pub fn driver_heap_mib(&self) -> Option<u64> {
        self.memory.map(|size| (size.bytes >> 20) * 2 / 3).filter(|mib| *mib > 1024)
    }

    /// Returns the settings of a driver that runs in a pod, and starts this many executors. They refer to the variables
    /// of [`Self::driver_variables`]. `label` is the name of the executors, and `template` the file with their pod.
    pub fn executor_settings(&self, count: u32, [image, label, template]: [&str; 3]) -> Vec<String> {
        let settings = [
            "spark.kubernetes.namespace=$(NAMESPACE)".to_owned(),
            "spark.kubernetes.driver.pod.name=$(POD)".to_owned(),
            format!("spark.kubernetes.container.image={image}"),
            format!("spark.kubernetes.executor.label.app.kubernetes.io/name={label}"),
            format!("spark.kubernetes.executor.podTemplateFile={template}"),
            format!("spark.executor.instances={count}"),
            // Otherwise the executors that are lost over months add up, and end the driver.
            "spark.executor.failuresValidityInterval=10m".to_owned(),
            // The name of a Service may still lead to an earlier driver.
            "spark.driver.host=$(POD_IP)".to_owned(),
            "spark.driver.bindAddress=0.0.0.0".to_owned(),
            "spark.driver.port=7078".to_owned(),
            "spark.driver.blockManager.port=7079".to_owned(),
            "spark.jars.ivy=/tmp/ivy".to_owned(),
            "spark.sql.session.timeZone=UTC".to_owned(),
            format!("spark.sql.shuffle.partitions={}", count * PARTITIONS_PER_EXECUTOR),
        ];

        let cpu = self
            .millicores
            .map(|millicores| format!("spark.kubernetes.executor.request.cores={millicores}m"));
        let heap = self.memory.map(|size| format!("spark.executor.memory={}m", size.bytes >> 20));
        settings.into_iter().chain(cpu).chain(heap).collect()
    }

    /// Returns the variables that tell a driver about its own pod.
    pub fn driver_variables() -> [Value; 3] {
        [("POD", "metadata.name"), ("NAMESPACE", "metadata.namespace"), ("POD_IP", "status.podIP")]
            .map(|(name, path)| json!({"name": name, "valueFrom": {"fieldRef": {"fieldPath": path}}}))
    }

    /// Returns the affinity that puts the executors with this label on different nodes where it can.
    pub fn executor_affinity(label: &str) -> Value {
        let selector = json!({"matchLabels": {"app.kubernetes.io/name": label}});
        let term = json!({"weight": 100, "podAffinityTerm": {"topologyKey": "kubernetes.io/hostname", "labelSelector": selector}});
        json!({"podAntiAffinity": {"preferredDuringSchedulingIgnoredDuringExecution": [term]}})
    }
}

/// The settings that all pods of a pipeline share.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct Pods {
    /// The service account; null for the namespace's default.
    pub service_account: Option<String>,
    /// The Secrets with the logins to registries.
    #[serde(default)]
    pub pull_secrets: Vec<String>,
    /// The labels that a node must have.
    #[serde(default)]
    pub node_selector: BTreeMap<String, String>,
    /// The keys of the taints that the pods tolerate.
    #[serde(default)]
    pub tolerations: Vec<String>,
}

impl Pods {
    /// Adds these settings to the specification of a pod.
    pub fn apply_to(&self, spec: &mut Value) {
        let Self { service_account, pull_secrets, node_selector, tolerations } = self;
        let settings = [
            ("serviceAccountName", json!(service_account)),
            ("imagePullSecrets", pull_secrets.iter().map(|name| json!({"name": name})).collect()),
            ("nodeSelector", json!(node_selector)),
            (
                "tolerations",
                tolerations.iter().map(|key| json!({"key": key, "operator": "Exists"})).collect(),
            ),
        ];

        for (field, value) in
            settings.into_iter().filter(|(_, value)| ![json!(null), json!([]), json!({})].contains(value))
        {
            spec[field] = value;
        }
    }
}

/// The server that runs the sources with `engine: nifi`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct Nifi {
    /// The base URL; null for that of the platform document.
    pub url: Option<String>,
    /// The file with a bearer token; null if none is needed.
    pub token_file: Option<String>,
    /// The user with which each run logs in; absent for a token or a certificate.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub user: Option<String>,
    /// The source of that user's password: `env:NAME` or `file:PATH`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "schema", schemars(with = "Option<String>"))]
    pub password: Option<SecretRef>,
    /// The file with a client certificate and its key; null if none is needed.
    pub cert_file: Option<String>,
    /// The file with the trusted CAs; null for those of the system.
    pub ca_file: Option<String>,
    /// The directory of the JDBC drivers on the server; null for /opt/nifi/drivers.
    pub drivers: Option<String>,
}

pub(crate) fn decode_workload(field: &Field) -> Option<Workload> {
    let mut keys = field.mapping()?;
    let workload = Workload {
        replicas: keys.optional("replicas", |f| f.integer(0..=10_000)),
        millicores: keys.optional("millicores", |f| f.integer(1..=1_000_000)),
        memory: keys.optional("memory", Field::parse),
        executors: keys.optional("executors", |f| f.integer(1..=10_000)),
        storage: keys.optional("storage", Field::parse),
    };
    keys.finish();
    Some(workload)
}

pub(crate) fn decode_pods(field: &Field) -> Option<Pods> {
    let mut keys = field.mapping()?;
    let pods = Pods {
        service_account: keys.optional("service_account", validators::name),
        pull_secrets: keys.optional_or("pull_secrets", Vec::new(), names_or_empty),
        node_selector: keys.optional_or("node_selector", BTreeMap::new(), |f| {
            decode_named_entries(f, |label, f| Some((label.to_owned(), f.text()?)))
        }),
        tolerations: keys.optional_or("tolerations", Vec::new(), names_or_empty),
    };
    keys.finish();
    Some(pods)
}

pub(crate) fn decode_nifi(field: &Field) -> Option<Nifi> {
    let mut keys = field.mapping()?;
    let url = |field: &Field| {
        if field.text()?.starts_with("http") {
            return validators::url(field, &["https", "http"]);
        }
        field.report("expected https://HOST:PORT");
        None
    };

    let nifi = Nifi {
        url: keys.optional("url", url),
        token_file: keys.optional("token_file", validators::file),
        user: keys.optional("user", validators::name),
        password: keys.optional("password", Field::parse),
        cert_file: keys.optional("cert_file", validators::file),
        ca_file: keys.optional("ca_file", validators::file),
        drivers: keys.optional("drivers", validators::file),
    };

    keys.finish();
    if nifi.user.is_some() != nifi.password.is_some() || nifi.user.is_some() && nifi.token_file.is_some() {
        field.report("give both user and password, or token_file");
    }
    Some(nifi)
}

impl Pipeline {
    /// Returns the number of processes that can share a step's work, and the reason for that limit.
    pub fn max_replicas(&self, step: &str) -> (u32, &'static str) {
        let window = self.windows.iter().find(|window| window.name == step);
        let graph = self.graph();
        let spans_partitions =
            |topic: &String| matches!(graph.kind(topic), TopicKind::Snapshots | TopicKind::Changes);
        let topics = match (window, self.sinks.iter().find(|sink| sink.name() == step)) {
            _ if self.transforms.iter().any(|transform| transform.name == step) => {
                return (1, "one process cleans all partitions");
            }
            _ if self.is_spark_step(step) => return (1, "Spark scales by executors"),
            (Some(window), _) => &window.from[..],
            (_, Some(sink)) if sink.capture().is_some() => {
                return (1, "one process copies all tables of a capture");
            }
            (_, Some(sink)) if !self.copied_results(sink).is_empty() => {
                return (1, "one process replaces the table of a query");
            }
            (_, Some(sink)) if sink.topics().iter().any(spans_partitions) => {
                return (1, "a snapshot, a key change or a truncate spans partitions");
            }
            (_, sink) => sink.map_or_default(Sink::topics),
        };
        let partitions = topics.iter().filter_map(|name| self.topics.get(name)).map(|topic| topic.partitions);
        partitions
            .max()
            .map_or((1, "the step reads no topic"), |count| (count, "each replica needs a partition"))
    }
}
