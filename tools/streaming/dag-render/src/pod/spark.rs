//! The settings of a pod that runs Spark, and of the executors that it starts.

use cli::{Error, Input};
use pipeline::Workload;
use serde_json::{Value, json};

use super::{PATHS, SPARK_USER, Site};
use crate::relocate::CONFIG_DIR;

const DRIVER_ID: &str = "spark.driver";

impl Site {
    fn steps_with_executors(&self) -> Vec<String> {
        self.pipeline
            .workloads
            .iter()
            .filter(|(_, workload)| workload.executors.is_some())
            .map(|(name, _)| name.clone())
            .collect()
    }

    fn executor_label(&self, step: &str) -> String {
        format!("{}-executor", self.object_name(step))
    }

    pub(crate) fn driver_account(&self) -> String {
        self.pipeline.pods.service_account.clone().unwrap_or_else(|| self.object_name(DRIVER_ID))
    }

    /// Adds the pod of each step's executors to the config map.
    pub(super) fn add_executor_templates(&mut self, document: &Input) -> cli::Result<()> {
        for step in self.steps_with_executors() {
            if self.pipeline.spark.checkpoints.as_ref().is_none_or(|url| url.starts_with("file:")) {
                return Err(Error::invalid(
                    format!("reading {document}"),
                    format!("spark.checkpoints: the executors of {step} need a shared store"),
                )
                .hint("add spark: {checkpoints: \"s3a://BUCKET/checkpoints\"}"));
            }

            let container = json!({
                "name": "executor",
                "envFrom": [{"secretRef": {"name": self.pipeline.name, "optional": true}}],
                "securityContext": {"allowPrivilegeEscalation": false, "capabilities": {"drop": ["ALL"]}},
                "volumeMounts": [{"name": "secrets", "mountPath": crate::relocate::SECRETS_DIR}],
            });
            let mut spec = json!({
                "automountServiceAccountToken": false,
                "affinity": Workload::executor_affinity(&self.executor_label(&step)),
                "securityContext": {"runAsNonRoot": true, "runAsUser": SPARK_USER, "fsGroup": SPARK_USER, "seccompProfile": {"type": "RuntimeDefault"}},
                "containers": [container],
                "volumes": [{"name": "secrets", "secret": {"secretName": format!("{}-files", self.pipeline.name), "defaultMode": 0o440, "optional": true}}],
            });
            self.pipeline.pods.apply_to(&mut spec);
            self.config[format!("executor.{step}.json")] =
                json!({"apiVersion": "v1", "kind": "Pod", "spec": spec}).to_string().into();
        }

        Ok(())
    }

    /// Returns the service account with which drivers start their executors, and its rights.
    pub(crate) fn driver_rights(&self) -> Vec<Value> {
        if self.steps_with_executors().is_empty() {
            return Vec::new();
        }

        let api = "rbac.authorization.k8s.io/v1";
        let name = self.object_name(DRIVER_ID);
        let verbs = ["get", "list", "watch", "create", "patch", "delete", "deletecollection"];
        let rules = json!([{"apiGroups": [""], "resources": ["pods", "configmaps", "persistentvolumeclaims", "services"], "verbs": verbs}]);
        let mut binding = self.object(
            api,
            "RoleBinding",
            DRIVER_ID,
            ("subjects", json!([{"kind": "ServiceAccount", "name": self.driver_account()}])),
        );

        binding["roleRef"] = json!({"apiGroup": "rbac.authorization.k8s.io", "kind": "Role", "name": name});
        let account =
            self.object("v1", "ServiceAccount", DRIVER_ID, ("automountServiceAccountToken", false.into()));
        let account = if self.pipeline.pods.service_account.is_none() { Some(account) } else { None };
        account.into_iter().chain([self.object(api, "Role", DRIVER_ID, ("rules", rules)), binding]).collect()
    }

    /// Spark takes its settings from the properties of the JVM, so the job's submit script stays as it is.
    pub(super) fn spark_variables(&self, step: &str) -> Vec<Value> {
        let workload = self.workload(step);
        let variable = |name: &str, value: String| json!({"name": name, "value": value});
        let mut variables = vec![variable("SPARK_SUBMIT", "/opt/spark/bin/spark-submit".to_owned())];

        // Ivy keeps the connector below the home directory.
        let mut properties = vec![format!("user.home={}", PATHS.state_dir)];
        if let Some(count) = workload.executors {
            let label = self.executor_label(step);
            let template = format!("{CONFIG_DIR}/executor.{step}.json");
            properties.extend(workload.executor_settings(count, [&self.spark_image, &label, &template]));
            variables.extend(Workload::driver_variables());
            variables.push(variable("MASTER", "k8s://https://kubernetes.default.svc".to_owned()));
        } else {
            properties.push("spark.sql.shuffle.partitions=4".to_owned());
        }

        variables.push(variable("SPARK_SUBMIT_OPTS", format!("-D{}", properties.join(" -D"))));
        let heap_mib = if workload.executors.is_none() { workload.driver_heap_mib() } else { None };
        variables.extend(heap_mib.map(|mib| variable("SPARK_DRIVER_MEMORY", format!("{mib}m"))));
        variables
    }
}
