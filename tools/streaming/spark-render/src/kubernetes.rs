//! Renders the Kubernetes manifest of a job. It needs no operator: the driver pod starts its executors
//! itself.

use crate::pods::PodBuilder;

/// Returns the name of the job's Kubernetes objects. A long name is truncated, and gets a hash to keep it
/// unique.
pub(crate) fn object_name(job_name: &str) -> String {
    let name = job_name.replace('.', "-");
    if name.len() <= 50 {
        return name;
    }
    let hash = files::sha256_hex(name.as_bytes());
    format!("{}-{}", name[..40].trim_end_matches('-'), &hash[..8])
}

fn indent(text: &str, prefix: &str) -> String {
    text.lines().map(|line| if line.is_empty() { "\n".into() } else { format!("{prefix}{line}\n") }).collect()
}

fn checkpoint_claim(PodBuilder { name, workload, .. }: &PodBuilder, labels: &str) -> String {
    let size = workload.storage.map_or("10Gi".to_owned(), |size| size.bytes.to_string());
    format!(
        "---
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: {name}-checkpoint
  labels: {labels}
  annotations: {{argocd.argoproj.io/sync-options: \"Prune=false,Delete=false\"}}
spec: {{accessModes: [ReadWriteMany], resources: {{requests: {{storage: \"{size}\"}}}}}}
"
    )
}

/// Renders the manifest. It refers to secrets by name, and never contains them.
pub(crate) fn manifest(pods: &PodBuilder) -> String {
    let PodBuilder { name, job, options, settings, .. } = pods;
    let labels = format!("{{app.kubernetes.io/name: {name}, app.kubernetes.io/managed-by: bareplane}}");
    let indented_job = indent(&job.python(), "    ");
    let executor = values::quoting::yaml_string(&pods.executor_template().to_string());

    // A changed job replaces the driver.
    let checksum = &files::sha256_hex(indented_job.as_bytes())[..16];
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

    let driver = indent(&yaml::write(&pods.driver_spec(), values::quoting::yaml_scalar), "      ");
    let claim = pods.checkpoint_dir().map_or_default(|_| checkpoint_claim(pods, &labels));
    let account = values::quoting::yaml_scalar(settings.service_account.as_ref().unwrap_or(name));
    let step_name = &job.name;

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
subjects: [{{kind: ServiceAccount, name: {account}}}]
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
  executor.json: {executor}
  job.py: |
{indented_job}---
apiVersion: {api_version}
kind: {kind}
metadata: {{name: {name}, labels: {labels}}}
spec:
{workload_spec}  template:
    metadata: {{labels: {labels}, annotations: {{bareplane/job: \"{checksum}\"}}}}
    spec:
{driver}{claim}"
    )
}
