//! Builds the pod of a task, and the objects that it mounts.

mod spark;

use std::cell::OnceCell;
use std::path::Path;

use cli::{Context, Error, Input};
use pipeline::{Pipeline, Size, Workload};
use records::host_files;
use serde_json::{Value, json};

use crate::Args;
use crate::relocate::{CONFIG_DIR, DATA_DIR, References, SECRETS_DIR};
use crate::steps::{Argv, DBT_ID, Step, WorkerPaths, argv};

pub(crate) const PATHS: WorkerPaths =
    WorkerPaths { document: "/etc/bareplane/pipeline.yaml", state_dir: host_files::STATE_DIR };
/// The directory of a pod into which a Spark job is rendered.
pub(crate) const SPARK_DIR: &str = "/tmp/spark";

/// The length limit of a `CronJob`'s name, which is the shortest.
const MAX_NAME_BYTES: usize = 52;
const NOBODY: u32 = 65534;
/// The user of Apache's image.
const SPARK_USER: u32 = 185;
const DATA_ID: &str = "shared.data";

/// A pipeline with its images and namespace.
pub(crate) struct Site {
    pub(crate) pipeline: Pipeline,
    pub(crate) namespace: Option<String>,
    image: String,
    spark_image: String,
    references: References,
    /// The largest `storage` of the steps that share the volume for data.
    data_size: Option<Size>,
    /// The document and its schemas, by file name.
    config: Value,
    /// The start of the hash of `config`, which every pod needs.
    config_id: OnceCell<String>,
}

impl Site {
    /// Rewrites the document for pods, and names the Secrets that they need.
    pub(crate) fn new(pipeline: &mut Pipeline, image: &str, args: &Args) -> cli::Result<Self> {
        if let Some(kafka) = &mut pipeline.kafka {
            if kafka.takes_platform_login() {
                kafka.login = args.platform.kafka_login(pipeline::KafkaLogin::new)?;
            }
            kafka.brokers = args.platform.kafka_brokers(&kafka.brokers)?;
        }
        if pipeline.nifi_sources().next().is_some() && pipeline.nifi.url.is_none() {
            return Err(Error::invalid(
                format!("reading {}", args.pipeline),
                "nifi.url: missing: pods have no platform document",
            ));
        }

        if pipeline.dbt.as_ref().is_some_and(|dbt| !dbt.project.starts_with('/')) {
            return Err(Error::invalid(
                format!("reading {}", args.pipeline),
                "dbt.project: a pod needs its absolute path in the image",
            ));
        }

        let directory = if let Input::File(path) = &args.pipeline { path.parent() } else { None };
        let references = References::relocate(pipeline, directory.unwrap_or(Path::new("")));
        let mut config = json!(references.read_schemas()?);

        // Scaling one step must not restart the others.
        let mut document = pipeline.clone();
        document.workloads.clear();
        config["pipeline.yaml"] = serde_json::to_string(&document).invalid("writing the document")?.into();

        let name = &pipeline.name;
        for variable in &references.variables {
            cli::info(format!("the Secret {name} needs the key {variable}"));
        }
        for (key, path) in &references.secret_files {
            cli::info(format!("the Secret {name}-files needs the key {key}, from {path}"));
        }
        for (file, path) in &references.data_files {
            cli::warn(format!(
                "{path} becomes {DATA_DIR}/{file}, on a new volume that ties its steps to one node"
            ));
        }

        let data_sizes =
            references.data_steps.iter().filter_map(|step| pipeline.workloads.get(step)?.storage);
        let data_size = data_sizes.max_by_key(|size| size.bytes);

        let namespace = args.namespace.clone();
        let spark_image = args.spark_image.clone().unwrap_or_else(|| pipeline.spark.image());
        let mut site = Self {
            pipeline: pipeline.clone(),
            namespace,
            image: image.to_owned(),
            spark_image,
            references,
            data_size,
            config,
            config_id: OnceCell::new(),
        };
        site.add_executor_templates(&args.pipeline)?;
        Ok(site)
    }

    /// Returns the name of a task's objects. It gets a hash if it is too long, or if another task could have it.
    pub(crate) fn object_name(&self, id: &str) -> String {
        let pipeline = &self.pipeline.name;
        let label = id.replacen('.', "-", 1);
        let name = format!("{pipeline}-{label}");
        let mut valid = name.to_lowercase().replace(['.', '_'], "-");
        if valid == name
            && name.len() <= MAX_NAME_BYTES
            && !name.ends_with('-')
            && (label == id || self.pipeline.step(&label).is_none())
        {
            return name;
        }

        valid.truncate(MAX_NAME_BYTES - 9);
        format!("{valid}-{}", &files::sha256_hex(format!("{pipeline}.{id}").as_bytes())[..8])
    }

    pub(crate) fn labels(&self, id: &str) -> Value {
        json!({"app.kubernetes.io/name": self.object_name(id), "app.kubernetes.io/part-of": self.pipeline.name})
    }

    pub(crate) fn object(
        &self,
        api_version: &str,
        kind: &str,
        id: &str,
        (field, body): (&str, Value),
    ) -> Value {
        let mut metadata = json!({"name": self.object_name(id), "labels": self.labels(id)});
        if let Some(namespace) = &self.namespace {
            metadata["namespace"] = json!(namespace);
        }
        json!({"apiVersion": api_version, "kind": kind, "metadata": metadata, field: body})
    }

    fn config_id(&self) -> &str {
        self.config_id.get_or_init(|| files::sha256_hex(self.config.to_string().as_bytes())[..10].to_owned())
    }

    /// Its name has the hash of its content, so a change replaces the pods.
    pub(crate) fn config_map(&self) -> Value {
        self.object("v1", "ConfigMap", self.config_id(), ("data", self.config.clone()))
    }

    pub(crate) fn workload(&self, step: &str) -> Workload {
        self.pipeline.workloads.get(step).cloned().unwrap_or_default()
    }

    fn uses_data(&self, step: &Step) -> bool {
        [&step.owner, &step.id].iter().any(|name| self.references.data_steps.contains(*name))
    }

    pub(crate) fn claims(&self, step: &Step) -> Vec<Value> {
        let claim = |id: &str, size: Option<Size>| {
            let spec = json!({"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": quantity(size, "10Gi")}}});
            let mut claim = self.object("v1", "PersistentVolumeClaim", id, ("spec", spec));
            claim["metadata"]["annotations"] =
                json!({"argocd.argoproj.io/sync-options": "Prune=false,Delete=false"});
            claim
        };

        let mut claims = Vec::new();
        if step.has_state {
            claims.push(claim(&step.id, self.workload(&step.owner).storage));
        }
        if self.uses_data(step) {
            claims.push(claim(DATA_ID, self.data_size));
        }
        claims
    }

    /// Returns the name, the mount path and the source of each volume.
    fn volumes(&self, step: &Step) -> Vec<(&str, &str, Value)> {
        let claim = |id| json!({"persistentVolumeClaim": {"claimName": self.object_name(id)}});
        let secret = json!({
            "secretName": format!("{}-files", self.pipeline.name),
            "defaultMode": 0o440,
            "optional": self.references.secret_files.is_empty(),
        });
        let mut volumes = vec![
            ("config", CONFIG_DIR, json!({"configMap": {"name": self.object_name(self.config_id())}})),
            ("secrets", SECRETS_DIR, json!({"secret": secret})),
            (
                "state",
                PATHS.state_dir,
                if step.has_state { claim(&step.id) } else { json!({"emptyDir": {}}) },
            ),
            ("tmp", "/tmp", json!({"emptyDir": {}})),
        ];
        if self.uses_data(step) {
            volumes.push(("data", DATA_DIR, claim(DATA_ID)));
        }

        volumes
    }

    fn container(&self, step: &Step, name: &str, command: &Argv, [request, limit]: [&str; 2]) -> Value {
        let Workload { millicores, memory, .. } = self.workload(&step.owner);
        // Kubernetes expands `$(NAME)` and `$$`.
        let command: Vec<_> = command
            .iter()
            .map(|word| {
                if word.contains("$(") || word.contains("$$") {
                    word.replace('$', "$$")
                } else {
                    word.clone()
                }
            })
            .collect();

        let mounts: Vec<_> = self
            .volumes(step)
            .iter()
            .map(|(name, path, _)| json!({"name": name, "mountPath": path}))
            .collect();
        json!({
            "name": name,
            "image": self.image,
            "command": command,
            "workingDir": PATHS.state_dir,
            "envFrom": [{"secretRef": {"name": self.pipeline.name, "optional": self.references.variables.is_empty()}}],
            "resources": {
                "requests": {"cpu": format!("{}m", millicores.unwrap_or(50)), "memory": quantity(memory, request)},
                "limits": {"memory": quantity(memory, limit)},
            },
            "securityContext": {"allowPrivilegeEscalation": false, "readOnlyRootFilesystem": true, "capabilities": {"drop": ["ALL"]}},
            "terminationMessagePolicy": "FallbackToLogsOnError",
            "volumeMounts": mounts,
        })
    }

    /// Returns the metadata and the specification of the pod that runs `command` for a task.
    pub(crate) fn pod(&self, step: &Step, command: &Argv, restart_policy: &str) -> Value {
        let is_spark = self.pipeline.is_spark_step(&step.owner);
        let (user, memory) =
            if is_spark { (SPARK_USER, ["1536Mi", "4Gi"]) } else { (NOBODY, ["128Mi", "2Gi"]) };
        let mut main = self.container(step, "step", command, memory);
        let mut preparations = step.preparations.clone();
        if is_spark {
            preparations.push(argv(
                "spark-render --pipeline",
                [PATHS.document, "--step", &step.owner, "--out", SPARK_DIR],
            ));
            main["image"] = json!(self.spark_image);
            main["env"] = self.spark_variables(&step.owner).into();
        }

        if step.id == DBT_ID
            && let Some(image) = self.pipeline.dbt.as_ref().and_then(|dbt| dbt.image.as_ref())
        {
            main["image"] = json!(image);
        }

        let volumes = self.volumes(step).into_iter().map(|(name, _, mut source)| {
            source["name"] = name.into();
            source
        });
        let mut pod = json!({
            "metadata": {"labels": self.labels(&step.id)},
            "spec": {
                "restartPolicy": restart_policy,
                "automountServiceAccountToken": false,
                "enableServiceLinks": false,
                "securityContext": {
                    "runAsNonRoot": true, "runAsUser": user, "runAsGroup": user, "fsGroup": user,
                    "fsGroupChangePolicy": "OnRootMismatch", "seccompProfile": {"type": "RuntimeDefault"},
                },
                "containers": [main],
                "volumes": volumes.collect::<Value>(),
            },
        });

        self.pipeline.pods.apply_to(&mut pod["spec"]);
        if is_spark && self.workload(&step.owner).executors.is_some() {
            pod["spec"]["automountServiceAccountToken"] = true.into();
            pod["spec"]["serviceAccountName"] = self.driver_account().into();
            // `workloads` sizes the executors.
            pod["spec"]["containers"][0]["resources"] =
                json!({"requests": {"cpu": "500m", "memory": memory[0]}, "limits": {"memory": memory[1]}});
        }

        if !preparations.is_empty() {
            let containers = (1..)
                .zip(&preparations)
                .map(|(number, command)| self.container(step, &format!("prepare-{number}"), command, memory));
            pod["spec"]["initContainers"] = containers.collect();
        }
        if self.uses_data(step) {
            pod["metadata"]["labels"]["bareplane/data"] = json!(self.pipeline.name);
            let term = json!({"topologyKey": "kubernetes.io/hostname", "labelSelector": {"matchLabels": {"bareplane/data": self.pipeline.name}}});
            pod["spec"]["affinity"] =
                json!({"podAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [term]}});
        }

        pod
    }
}

fn quantity(size: Option<Size>, default: &str) -> String {
    size.map_or(default.to_owned(), |size| size.to_string().trim_end_matches('B').to_owned())
}
