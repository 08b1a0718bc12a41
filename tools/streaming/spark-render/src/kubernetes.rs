//! Renders the Kubernetes manifest of a job. It needs no operator: the driver pod starts its executors
//! itself.

use pipeline::SecretRef;

use crate::render::{SubmitOptions, job, packages};
use crate::step::Step;

/// Returns the name of the job's Kubernetes objects. A long name is truncated, and gets a hash to keep it
/// unique.
pub(crate) fn object_name(step: &Step) -> String {
    let name = step.name.replace('.', "-");
    if name.len() <= 50 {
        return name;
    }
    let hash = files::sha256_hex(name.as_bytes());
    format!("{}-{}", name[..40].trim_end_matches('-'), &hash[..8])
}

/// Renders the arguments of spark-submit as YAML list items.
fn submit_args(step: &Step, options: &SubmitOptions) -> String {
    let name = object_name(step);
    let spark_conf = [
        "spark.kubernetes.namespace=$(NAMESPACE)".to_owned(),
        "spark.kubernetes.driver.pod.name=$(POD)".to_owned(),
        format!("spark.kubernetes.container.image={}", options.image),
        format!("spark.kubernetes.executor.label.app.kubernetes.io/name={name}-executor"),
        format!("spark.executor.instances={}", options.executors),
        format!("spark.driver.host={name}.$(NAMESPACE).svc"),
        "spark.driver.bindAddress=0.0.0.0".to_owned(),
        "spark.driver.port=7078".to_owned(),
        "spark.driver.blockManager.port=7079".to_owned(),
        "spark.jars.ivy=/tmp/ivy".to_owned(),
        "spark.sql.session.timeZone=UTC".to_owned(),
    ];
    let mut args = vec!["--master".to_owned(), "k8s://https://kubernetes.default.svc".to_owned()];
    args.extend(["--deploy-mode", "client", "--name"].map(str::to_owned));
    args.extend([name.clone(), "--packages".to_owned(), packages(options)]);
    args.extend(spark_conf.into_iter().flat_map(|setting| ["--conf".to_owned(), setting]));
    // Escape `$(`, so that Kubernetes does not expand `$(NAME)` in a user's value.
    let escape = |arg: &str| arg.replace("$(", "$$(");
    args.extend(["/opt/bareplane/job.py".to_owned(), "--checkpoint".to_owned(), escape(options.checkpoint)]);
    if options.should_run_once {
        args.push("--once".to_owned());
    }
    args.iter().map(|arg| format!("            - {}\n", quoting::yaml_string(arg))).collect()
}

/// Renders the `env`, `volumeMounts` and `volumes` entries that give the driver its Kafka security settings.
fn secret_entries(step: &Step) -> [String; 3] {
    let name = object_name(step);
    match &step.security {
        None => Default::default(),
        Some(SecretRef::Env(variable)) => {
            let variable = quoting::yaml_string(variable);
            let value_from = format!("{{secretKeyRef: {{name: {name}, key: {variable}}}}}");
            [
                format!("            - {{name: {variable}, valueFrom: {value_from}}}\n"),
                String::new(),
                String::new(),
            ]
        }
        Some(SecretRef::File(path)) => {
            let path = quoting::yaml_string(path);
            let items = "[{key: kafka, path: kafka}]";
            [
                String::new(),
                format!(
                    "            - {{name: secret, mountPath: {path}, subPath: kafka, readOnly: true}}\n"
                ),
                format!("        - {{name: secret, secret: {{secretName: {name}, items: {items}}}}}\n"),
            ]
        }
    }
}

/// Renders the manifest. It refers to secrets by name, and never contains them.
pub(crate) fn manifest(step: &Step, options: &SubmitOptions) -> String {
    let name = object_name(step);
    let quote = quoting::yaml_string;
    let labels = format!("{{app.kubernetes.io/name: {name}, app.kubernetes.io/managed-by: bareplane}}");
    let indented_job: String = job(step)
        .lines()
        .map(|line| if line.is_empty() { "\n".into() } else { format!("    {line}\n") })
        .collect();
    let args = submit_args(step, options);
    let (kind, api_version, workload_spec) = if options.should_run_once {
        ("Job", "batch/v1", "  backoffLimit: 3\n".to_owned())
    } else {
        // Use `Recreate`, because two drivers must not write the same checkpoint.
        let selector = format!("{{matchLabels: {{app.kubernetes.io/name: {name}}}}}");
        (
            "Deployment",
            "apps/v1",
            format!("  replicas: 1\n  strategy: {{type: Recreate}}\n  selector: {selector}\n"),
        )
    };
    let restart_policy = if options.should_run_once { "OnFailure" } else { "Always" };
    let [env, mounts, volumes] = secret_entries(step);
    let image = quote(options.image);
    let step_name = &step.name;
    format!(
        "# {step_name} as a {kind}, without an operator: its pod is the driver, which starts executors through the API.
# Rendered by spark-render: change the document, not this file.
apiVersion: v1
kind: ServiceAccount
metadata: {{name: {name}, labels: {labels}}}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {{name: {name}, labels: {labels}}}
rules:
  - apiGroups: [\"\"]
    resources: [pods, configmaps, persistentvolumeclaims, services]
    verbs: [get, list, watch, create, patch, delete, deletecollection]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {{name: {name}, labels: {labels}}}
roleRef: {{apiGroup: rbac.authorization.k8s.io, kind: Role, name: {name}}}
subjects: [{{kind: ServiceAccount, name: {name}}}]
---
apiVersion: v1
kind: Service
metadata: {{name: {name}, labels: {labels}}}
spec:
  clusterIP: None
  selector: {{app.kubernetes.io/name: {name}}}
  ports: [{{name: driver, port: 7078}}, {{name: blocks, port: 7079}}]
---
apiVersion: v1
kind: ConfigMap
metadata: {{name: {name}, labels: {labels}}}
data:
  job.py: |
{indented_job}---
apiVersion: {api_version}
kind: {kind}
metadata: {{name: {name}, labels: {labels}}}
spec:
{workload_spec}  template:
    metadata: {{labels: {labels}}}
    spec:
      serviceAccountName: {name}
      restartPolicy: {restart_policy}
      securityContext: {{runAsNonRoot: true, runAsUser: 185, fsGroup: 185, seccompProfile: {{type: RuntimeDefault}}}}
      containers:
        - name: driver
          image: {image}
          command: [/opt/spark/bin/spark-submit]
          args:
{args}          env:
            - {{name: POD, valueFrom: {{fieldRef: {{fieldPath: metadata.name}}}}}}
            - {{name: NAMESPACE, valueFrom: {{fieldRef: {{fieldPath: metadata.namespace}}}}}}
{env}          securityContext: {{allowPrivilegeEscalation: false, capabilities: {{drop: [ALL]}}}}
          resources: {{requests: {{cpu: 500m, memory: 1536Mi}}}}
          volumeMounts:
            - {{name: job, mountPath: /opt/bareplane, readOnly: true}}
{mounts}      volumes:
        - {{name: job, configMap: {{name: {name}}}}}
{volumes}"
    )
}
