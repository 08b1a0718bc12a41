#!/bin/bash
# Steps 1 to 4 of docs/whole-platform.md: bare hosts pull their images from a registry, and become a cluster whose
# add-ons work together.
# Weight: all
# Needs: root, need_platform
# Suite: gate
# shellcheck disable=SC2016 # for jq and the hosts' shells
. "$(dirname "$0")/../lib.sh"
uses platform settings
uses platform/secrets
platform_lab

expect 0 guide 1
describe() { inventory nodes "$1" | jq -c '[.name, .roles, .ip]' | sort; }
diff <(describe "$WORK/hosts.yaml") <(describe platform.yaml) || fail "init has found other hosts"
[ "$(inventory get 'hosts[lb1].interface' platform.yaml) $(inventory get 'hosts[w1].os' platform.yaml)" = "eth0 debian-12" ] || fail "init lacks facts"
# The edits that the guide describes, for a site without internet.
bareplane init --full --out - >"$WORK/full.json"
DOCUMENT=$WORK/full.json edit_document .
# switch_on PATHS: takes these keys from the document in which none is a comment.
switch_on() { edit_document "reduce path($1) as \$path (.; setpath(\$path; \$full[0] | getpath(\$path)))" --slurpfile full "$WORK/full.json"; }
switch_on '.addons, .tls, .hardening, .cluster.certificate_renewal'
# issue_certificate DAYS
issue_certificate() {
  openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days "$1" -subj /CN=shop -CA "$WORK/site/ca.crt" -CAkey "$WORK/site/ca.key" \
    -addext "subjectAltName=IP:$LAB_VIP" -addext basicConstraints=CA:FALSE -keyout /etc/bareplane/site.key -out /etc/bareplane/site.crt 2>/dev/null
}
issue_certificate 5
edit_document '.cluster.registry_mirrors."*" = ["https://mirror.lan"] | .packages = {kubernetes: {mirror: "file:/opt/mirror", $key}} |
  .cluster.registries."mirror.lan" = {user: "nodes", password: "env:PULL_PASSWORD", ca_file: "/etc/bareplane/ca.crt"} |
  .addons += [{name: "metallb", values: {addresses: ["10.77.0.200-10.77.0.220"]}}] | .addons[].repo = "https://charts.lan"' --arg key "$PACKAGE_MIRROR/key.asc"
# The edits for hosts that share a kernel and a disk, and for the versions that the tests can install.
edit_document '.cluster.kubeadm.extra = [$labs + ("/kube-proxy", "/etcd") + "-lab.yaml"] | .defaults.commands = "/opt/bareplane"' --arg labs "$ROOT/tests/labs"
if [ -n "${DEFAULT_VERSIONS:-}" ]; then
  edit_document '.packages.docker = .packages.kubernetes'
  accept_cgroup_v1
else
  edit_document 'del(.cluster.runtime) | .cluster += {$kubernetes}' --arg kubernetes "$PREVIOUS_KUBERNETES_VERSION"
fi
if is_supplied CALICO "Calico as the pod network"; then
  edit_document '.cluster.cni = {$calico, $manifest, encap: "vxlan"}' --arg calico "$CALICO_VERSION" --arg manifest "$CALICO/calico.yaml"
else
  edit_document 'del(.cluster.cni) | .cluster.other_cni.addon = "routes" | .addons += [{name: "routes", $manifest}]' \
    --arg manifest "$ROOT/tests/labs/platform/pod-network.yaml"
fi
proved "init describes the hosts"

expect 1 env PULL_PASSWORD=mistyped cluster-up plan --part init platform.yaml
assert_records 'any(.check == "server-login" and .target == "mirror.lan")'
expect 1 cluster-up plan platform.yaml
hosts exec w1 sh -c '[ -z "$(ctr -n k8s.io images list -q)$(ls /etc/cni/net.d)" ]' || fail "a bare host has images or a pod network"
assert_no_secret_or_gap() {
  ! grep -F "$@" -e "$ELASTIC_PASSWORD" -e "$CHARTS_TOKEN" -e "$PULL_PASSWORD" -e "$(printf %s "$CHARTS_TOKEN" | base64)" \
    -e 'not checked' -e 'has no image' "$OUT" "$ERR" || fail "a secret was printed, or a check left out"
}
expect 0 guide 2
assert_no_secret_or_gap
[ -z "${DEFAULT_VERSIONS:-}" ] || assert_nodes_run "$PREVIOUS_KUBERNETES_VERSION" "$(containerd2_version)"
expect 0 kubectl get nodes,daemonsets -n kube-system -o json
assert_records '.[0].items | (map(select(.kind == "Node").metadata.creationTimestamp) | select(length == 5) | max) <=
  (.[].metadata | select(.name | IN("pod-network", "calico-node")).creationTimestamp)'
expect 0 kubectl get pods -n kube-system -l k8s-app=kube-dns -o json
assert_records '[.[0].items[].spec.nodeName] | unique | length == 2'
expect 0 kubectl get pods -A -l 'app in (traefik, speaker)' -o json
assert_records '[.[0].items[].status.qosClass] | unique == ["Burstable"]'
hosts exec lb1 grep -q 'meth OPTIONS' /etc/haproxy/haproxy.cfg || fail "the balancers do not check Traefik by HTTP"
proved "one run builds the cluster from a mirror with a login; the nodes joined before there was a pod network"

assert_privileged_pod_refused --namespace ingress
create_secret marker
assert_encrypted marker secretbox key1
for name in cp1 cp2 cp3; do
  expect 1 hosts exec $name grep -ra marker-in-clear /var/lib/etcd /var/log/kubernetes/audit
  within 60 hosts exec $name grep -q '"verb":"get".*"name":"marker"' /var/log/kubernetes/audit/audit.log
done
proved "each API server refuses a privileged pod and logs who reads a Secret, whose value is not in etcd's files"

switch_on '.cluster.backup, .monitoring, .logging["keep", "audit", "shipper"], (.endpoints, .logins)["zabbix", "elasticsearch", "kibana"], .logins["backup", "bmc"]'
edit_document '.logins.backup.user = env.AWS_ACCESS_KEY_ID | (.hosts[] | select(.name == "w1")).bmc = {$address}' --arg address "$BMC_ADDRESS"
expect 2 env -u BMC_PASSWORD -u ZABBIX_PASSWORD -u PULL_PASSWORD cluster-up apply platform.yaml
assert_stderr BMC_PASSWORD && assert_stderr ZABBIX_PASSWORD && assert_stderr PULL_PASSWORD
assert_records 'none(.record == "change")'
bash -ec "$(guide_step whole-platform 3 | sed '$d')"
expect 1 cluster-up plan --part monitoring,logging platform.yaml
assert_records 'any(.host == "zabbix" and .target == "w1") and any(.target == "_security/user/shipper")'
[ "$(zabbix_do "$WORK/zabbix" host.get '{"filter": {"host": "w1"}}')" = "[]" ] || fail "the plan has changed Zabbix"
proved "missing secrets are named before any change, and a plan changes nothing"

expect 0 bash -c "$(guide_step whole-platform 3 | tail -n 1)"
assert_no_secret_or_gap -f /etc/bareplane/zabbix.psk -f /etc/bareplane/shipper.password
expect 0 backup-store list platform.yaml
assert_records 'map(.host) | sort == ["cp1", "cp2", "cp3"]'
proved "each control plane has stored a backup in S3"

switch_on '.cluster.registries."registry.lan", .image_updates, .logging, .endpoints, .logins["charts", "registry"]'
expect 0 guide 4
assert_no_secret_or_gap -f /etc/bareplane/zabbix.psk -f /etc/bareplane/shipper.password
proved "the shippers and the updater get their images from platform-images"

expect 0 cluster-up apply platform.yaml
[ ! -s "$OUT" ] || fail "the second run has changed something"
hosts exec w1 sh -c '! find /run/bareplane -name "run-*" | grep . && [ ! -e /etc/bareplane/agents/bmc-secret ]' || fail "a host has secrets that it does not need"
proved "the second run changes nothing"

cat >volume.yaml <<END
---
{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {name: web}, spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Mi}}}}
---
{apiVersion: v1, kind: Service, metadata: {name: web}, spec: {type: LoadBalancer, selector: {app: web}, ports: [{port: 80}]}}
---
{apiVersion: networking.k8s.io/v1, kind: Ingress, metadata: {name: web}, spec: {defaultBackend: {service: {name: web, port: {number: 80}}}}}
---
{apiVersion: v1, kind: Pod, metadata: {name: web, labels: {app: web}}, spec: {terminationGracePeriodSeconds: 0,
  volumes: [{name: web, persistentVolumeClaim: {claimName: web}}], containers: [{name: web, image: "$BUSYBOX_IMAGE",
  command: [sh, -c, 'echo stored >/srv/index.html && httpd -f -h /srv'], volumeMounts: [{name: web, mountPath: /srv}]}]}}
END
expect 0 kubectl apply -f volume.yaml
for url in "http://$LAB_VIP" "https://$LAB_VIP" http://10.77.0.200; do
  eventually 180 curl -fsSL --max-time 5 "$url"
  grep -qx stored "$OUT" || fail "$url has another page"
done
hosts exec "$(kubectl get pod web -o 'jsonpath={.spec.nodeName}')" grep -rqx stored /opt/local-path-provisioner || fail "the volume is not on the node"
[ "$(curl -so /dev/null -w '%{redirect_url}' "http://$LAB_VIP/a")" = "https://$LAB_VIP/a" ] || fail "HTTP is not redirected"
expect 1 bareplane status --timeout 60s platform.yaml
assert_records 'any(.check == "expiry" and .status == "fail" and (.target | contains("applications")))'
issue_certificate 90
expect 0 as_client ha-drill observe --kubeconfig admin.conf --url "https://$LAB_VIP/" -- cluster-up apply --part addons platform.yaml
eventually 60 cert-expiry scan --file /etc/bareplane/site.crt "$LAB_VIP:443"
proved "the status names a certificate that expires, and its renewal fails no request"
expect 0 kubectl delete -f volume.yaml
has_no_volume() { [ -z "$(kubectl get persistentvolumes -o name)" ]; }
eventually 120 has_no_volume
proved "a page from a default volume answers through the virtual address and Traefik, and through MetalLB"

edit_document '(.addons[] | select(.name == "metallb")).remove = true'
expect 0 cluster-up apply --part addons platform.yaml
[ -z "$(kubectl get -n metallb-system daemonsets,ipaddresspools -o name)" ] || fail "MetalLB is left"
proved "MetalLB is removed with its pool"

has_audit_event() {
  es-query --platform platform.yaml --index logs-audit-main --since 2h 'app.objectRef.name:marker AND app.verb:create' | jq_check '.app.user.username == "kubernetes-admin"'
}
eventually 180 has_audit_event
proved "Elasticsearch says who created the Secret"

assert_secrets_stay_in_place
proved "each secret is only on the hosts that need it, and in no plan, status, history or bundle"

platform_save 1
