//! Builds the pods of the driver and the executors.

use std::path::Path;

use pipeline::{Pods, Workload};
use serde_json::{Value, json};

use crate::job::Job;
use crate::render::SubmitOptions;

/// The user and the working directory of Apache's image.
const USER: u32 = 185;
const WORK_DIR: &str = "/opt/spark/work-dir";
const JOB_DIR: &str = "/opt/bareplane";

pub(crate) struct PodBuilder<'a> {
    /// The name of the job's objects.
    pub(crate) name: String,
    pub(crate) job: &'a Job,
    pub(crate) options: &'a SubmitOptions<'a>,
    pub(crate) settings: &'a Pods,
    pub(crate) workload: Workload,
}

impl PodBuilder<'_> {
    /// Returns the directory of a checkpoint that needs a shared volume.
    pub(crate) fn checkpoint_dir(&self) -> Option<&str> {
        let url = self.options.checkpoint;
        url.strip_prefix("file://").or(url.strip_prefix("file:")).or((!url.contains(':')).then_some(url))
    }

    /// Returns a pod's specification, with these volumes and their mounts besides those that all pods have.
    fn spec(&self, mut container: Value, mut volumes: Vec<Value>, mut mounts: Vec<Value>) -> Value {
        let absolute = |path: &str| Path::new(WORK_DIR).join(path);
        for (key, path) in &self.job.files {
            mounts.push(
                json!({"name": "secret", "mountPath": absolute(path), "subPath": key, "readOnly": true}),
            );
        }
        if !self.job.files.is_empty() {
            let items: Value = self.job.files.keys().map(|key| json!({"key": key, "path": key})).collect();
            volumes.push(json!({"name": "secret", "secret": {"secretName": self.name, "items": items}}));
        }

        if let Some(path) = self.checkpoint_dir() {
            mounts.push(json!({"name": "checkpoint", "mountPath": absolute(path)}));
            volumes.push(json!({"name": "checkpoint", "persistentVolumeClaim": {"claimName": format!("{}-checkpoint", self.name)}}));
        }

        container["envFrom"] =
            json!([{"secretRef": {"name": self.name, "optional": self.job.variables.is_empty()}}]);
        container["securityContext"] =
            json!({"allowPrivilegeEscalation": false, "capabilities": {"drop": ["ALL"]}});
        container["volumeMounts"] = mounts.into();

        let mut spec = json!({
            "securityContext": {"runAsNonRoot": true, "runAsUser": USER, "fsGroup": USER, "seccompProfile": {"type": "RuntimeDefault"}},
            "containers": [container],
            "volumes": volumes,
        });
        self.settings.apply_to(&mut spec);
        spec
    }

    pub(crate) fn executor_template(&self) -> Value {
        let mut spec = self.spec(json!({"name": "executor"}), Vec::new(), Vec::new());
        spec["affinity"] = Workload::executor_affinity(&format!("{}-executor", self.name));
        spec["automountServiceAccountToken"] = false.into();
        json!({"apiVersion": "v1", "kind": "Pod", "spec": spec})
    }

    pub(crate) fn driver_spec(&self) -> Value {
        let container = json!({
            "name": "driver",
            "image": self.options.image,
            "command": ["/opt/spark/bin/spark-submit"],
            "args": self.submit_args(),
            "env": Workload::driver_variables(),
            "resources": {"requests": {"cpu": "500m", "memory": "1536Mi"}},
        });

        let volume = json!({"name": "job", "configMap": {"name": self.name}});
        let mut spec = self.spec(
            container,
            vec![volume],
            vec![json!({"name": "job", "mountPath": JOB_DIR, "readOnly": true})],
        );
        spec["serviceAccountName"] = json!(self.settings.service_account.as_ref().unwrap_or(&self.name));
        spec["restartPolicy"] = if self.options.should_run_once { "OnFailure" } else { "Always" }.into();
        spec
    }

    fn submit_args(&self) -> Vec<String> {
        let Self { name, options, workload, .. } = self;
        let label = format!("{name}-executor");
        let template = format!("{JOB_DIR}/executor.json");
        let settings = workload.executor_settings(options.executors, [options.image, &label, &template]);
        let mut args =
            ["--master", "k8s://https://kubernetes.default.svc", "--deploy-mode", "client", "--name", name]
                .map(str::to_owned)
                .to_vec();
        args.extend(options.package_args());

        args.extend(settings.into_iter().flat_map(|setting| ["--conf".to_owned(), setting]));
        // Kubernetes would expand `$(NAME)` in a user's value.
        args.extend([
            format!("{JOB_DIR}/job.py"),
            "--checkpoint".to_owned(),
            options.checkpoint.replace("$(", "$$("),
        ]);
        if options.should_run_once {
            args.push("--once".to_owned());
        }

        args
    }
}
