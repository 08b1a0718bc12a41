#!/bin/bash
# The add-ons by name install from upstream's real charts, which the directory CHARTS has as `helm pull` saves them.
# No image can be pulled, so their pods idle, and the test reports the operators' objects as ready.
# Weight: 1
# Needs: root, need_cluster_hosts, need_forge HELM kubernetes-helm
# shellcheck disable=SC2016 # for jq
. "$(dirname "$0")/../lib.sh"
is_supplied CHARTS "upstream's charts" || exit 0
uses cluster guide-steps
need_forge HELM kubernetes-helm || skip "helm is missing"
PATH=$HELM/bin:$PATH
cluster_lab small
cd "$WORK"
up() { flow cluster-up --part addons "$@" "$WORK/platform.yaml"; }

edit_document '.cluster.kubelet_certificates = "signed"' # for metrics-server
expect 0 flow cluster-up apply --allow-downtime "$WORK/platform.yaml"

# The repositories cannot be reached, so the charts are saved as cluster-download would.
mkdir platform.downloads
for pair in traefik:traefik local-path:local-path-provisioner argocd:argo-cd metallb:metallb metrics-server:metrics-server \
  eck-operator:eck-operator strimzi:strimzi-kafka-operator; do
  for chart in "$CHARTS/${pair#*:}"-[0-9]*.tgz; do cp "$chart" "platform.downloads/addon-${pair%:*}-${chart##*-}"; done
done

openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=lab -addext subjectAltName=IP:10.79.3.254 -keyout ca.key -out ca.crt 2>/dev/null
job client python3 "$ROOT/tests/standins/idle_pods.py" 10.79.3.254 8443 ca.crt ca.key "$BUSYBOX_IMAGE" 2>webhook.log
kubectl apply -f - <<END
apiVersion: admissionregistration.k8s.io/v1
kind: MutatingWebhookConfiguration
metadata: {name: idle-pods}
webhooks:
  - name: idle-pods.lab.example
    admissionReviewVersions: [v1]
    sideEffects: None
    clientConfig: {url: "https://10.79.3.254:8443/", caBundle: $(base64 -w0 ca.crt)}
    namespaceSelector: {matchExpressions: [{key: kubernetes.io/metadata.name, operator: NotIn, values: [kube-system]}]}
    rules: [{apiGroups: [""], apiVersions: [v1], operations: [CREATE], resources: [pods]}]
END
report_ready() {
  until [ -e installed ]; do
    kubectl -n elastic patch elasticsearch logs --subresource status --type merge -p '{"status": {"phase": "Ready"}}' || true
    kubectl -n kafka patch kafka main --subresource status --type merge -p '{"status": {"conditions": [{"type": "Ready", "status": "True"}]}}' || true
    sleep 10
  done >/dev/null 2>&1
}
job report_ready

export LOGS_PASSWORD=logs-secret
# MetalLB's webhook and the API of metrics-server cannot answer.
edit_document '.endpoints = {elasticsearch: ["https://10.79.3.100:9200"], kafka: ["10.79.3.100:9094"]} |
  .logins.elasticsearch = {user: "admin", password: "env:LOGS_PASSWORD", ca_file: "\($work)/ca.crt"} |
  .addons = [{name: "traefik"}, {name: "local-path"}, {name: "argocd"},
    {name: "metallb", values: {addresses: ["10.79.3.200/29"], crds: {validationFailurePolicy: "Ignore"}}},
    {name: "elastic", values: {ca_key: "file:\($work)/ca.key", replicas: 1}}, {name: "kafka", values: {replicas: 1}},
    {name: "metrics-server", values: {apiService: {create: false}}}]' --arg work "$WORK"
expect 0 up apply
touch installed
assert_records 'map(select(.record == "change").path | ltrimstr("add-on ")) ==
  ["traefik", "local-path", "argocd", "metallb", "bareplane-metallb-pool", "eck-operator", "elastic", "strimzi", "kafka", "metrics-server"]'
[ "$(kubectl -n ingress get service traefik -o 'jsonpath={.spec.ports[*].nodePort}')" = "30080 30443" ] || fail "Traefik has other node ports"
proved "the seven charts accept our values, and their definitions accept our objects"

expect 0 up plan
proved "a second plan has no change"
