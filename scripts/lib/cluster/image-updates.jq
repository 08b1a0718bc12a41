# Turns the platform document into the manifest of the job that runs image-update(1). The arguments hold the secret and the
# CA of the logins `charts` and `registry`; each is empty if there is none.
#
# The job gets no credentials for Kubernetes, and of the document only what it needs.

def files: {"charts-secret": $charts_secret, "charts-ca": $charts_ca, "registry-secret": $registry_secret, "registry-ca": $registry_ca};
def login($name):
  {user: .logins[$name].user, token: "file:/settings/\($name)-secret", ca_file: "/settings/\($name)-ca"}
  | if files["\($name)-secret"] == "" then del(.token) else . end | if files["\($name)-ca"] == "" then del(.ca_file) else . end;
def settings: {endpoints: {charts: .endpoints.charts}, logins: {charts: login("charts"), registry: login("registry")}, image_updates};
def metadata: {name: "image-update", namespace: "bareplane-updates", labels: {"app.kubernetes.io/managed-by": "bareplane"}};

def pod: {
  restartPolicy: "Never", automountServiceAccountToken: false, enableServiceLinks: false,
  securityContext: {runAsNonRoot: true, runAsUser: 65534, runAsGroup: 65534, fsGroup: 65534, seccompProfile: {type: "RuntimeDefault"}},
  containers: [{
    name: "image-update", image: .image_updates.image, command: ["image-update", "--settings", "/settings/settings.json"],
    env: ({HOME: "/tmp", GIT_AUTHOR_NAME: "image-update", GIT_AUTHOR_EMAIL: "image-update@\(.cluster.name).invalid"} | to_entries | map({name: .key, value})),
    resources: {requests: {cpu: "10m", memory: "32Mi"}, limits: {memory: "512Mi"}},
    securityContext: {allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: ["ALL"]}},
    terminationMessagePolicy: "FallbackToLogsOnError",
    volumeMounts: [{name: "settings", mountPath: "/settings", readOnly: true}, {name: "tmp", mountPath: "/tmp"}]}],
  volumes: [{name: "settings", secret: {secretName: "image-update", defaultMode: 288}}, {name: "tmp", emptyDir: {}}]};

{apiVersion: "v1", kind: "List", items: [
  {apiVersion: "v1", kind: "Namespace", metadata: {name: metadata.namespace, labels: {"pod-security.kubernetes.io/enforce": "restricted"}}},
  {apiVersion: "v1", kind: "Secret", metadata: metadata,
   data: (files + {"settings.json": (settings | tojson)} | with_entries(select(.value != "") | .value |= @base64))},
  {apiVersion: "networking.k8s.io/v1", kind: "NetworkPolicy", metadata: metadata, spec: {podSelector: {}, policyTypes: ["Ingress"]}},
  {apiVersion: "batch/v1", kind: "CronJob", metadata: metadata, spec: {
    schedule: .image_updates.schedule, concurrencyPolicy: "Forbid", successfulJobsHistoryLimit: 1, failedJobsHistoryLimit: 3,
    jobTemplate: {spec: {backoffLimit: 0, activeDeadlineSeconds: 900, template: {spec: pod}}}}}]}
