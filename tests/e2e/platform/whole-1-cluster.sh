#!/bin/bash
# Steps 1 to 4 of docs/whole-platform.md: bare hosts pull their images from a registry, and become a cluster whose
# add-ons work together.
# Weight: all
# Needs: root, need_platform
# shellcheck disable=SC2016 # for jq and the hosts' shells
. "$(dirname "$0")/../lib.sh"
uses platform
platform_lab

expect 0 guide 1
describe() { inventory nodes "$1" | jq -c '[.name, .roles, .ip]' | sort; }
diff <(describe "$WORK/hosts.yaml") <(describe platform.yaml) || fail "init has found other hosts"
[ "$(inventory get 'hosts[lb1].interface' platform.yaml) $(inventory get 'hosts[w1].os' platform.yaml)" = "eth0 debian-12" ] || fail "init lacks facts"
# The edits that the guide describes.
edit_document '.cluster.registry_mirrors."*" = ["https://registry.lan"] | .packages = {kubernetes: {mirror: "file:/opt/mirror", $key}} |
  .addons += [{name: "metallb", values: {addresses: ["10.77.0.200-10.77.0.220"]}}] | .addons[].repo = "https://charts.lan" |
  (.hosts[] | select(.name == "w1")).bmc = {$address}' --arg key "$PACKAGE_MIRROR/key.asc" --arg address "$BMC_ADDRESS"
edit_document '.logins.backup.user = env.AWS_ACCESS_KEY_ID'
# The edits for hosts that share a kernel and a disk, and for the versions that the tests can install.
edit_document '.cluster += {$kubernetes, kubeadm: {extra: [$labs + ("/kube-proxy", "/etcd") + "-lab.yaml"]}} | .defaults.commands = "/opt/bareplane"' \
  --arg kubernetes "$PREVIOUS_KUBERNETES_VERSION" --arg labs "$ROOT/tests/labs"
if is_supplied CALICO "Calico as the pod network"; then
  edit_document '.cluster.cni = {$calico, $manifest, encap: "vxlan"}' --arg calico "$CALICO_VERSION" --arg manifest "$CALICO/calico.yaml"
else
  edit_document 'del(.cluster.cni) | .cluster.other_cni.addon = "routes" | .addons += [{name: "routes", $manifest}]' \
    --arg manifest "$ROOT/tests/labs/platform/pod-network.yaml"
fi
expect 0 guide 2
expect 0 guide 3
proved "init describes the hosts"

expect 2 env -u BMC_PASSWORD -u ZABBIX_PASSWORD -u CHARTS_TOKEN cluster-up apply platform.yaml
assert_stderr BMC_PASSWORD && assert_stderr ZABBIX_PASSWORD && assert_stderr CHARTS_TOKEN
assert_records 'none(.record == "change")'
expect 1 cluster-up plan platform.yaml
assert_records 'any(.host == "zabbix" and .target == "w1") and any(.target == "_security/user/shipper")'
[ "$(zabbix_do "$WORK/zabbix" host.get '{"filter": {"host": "w1"}}')" = "[]" ] || fail "the plan has changed Zabbix"
hosts exec w1 sh -c '[ -z "$(ctr -n k8s.io images list -q)$(ls /etc/cni/net.d)" ]' || fail "a bare host has images or a pod network"
proved "missing secrets are named before any change, and a plan changes nothing"

expect 0 guide 4
! grep -F -f /etc/bareplane/zabbix.psk -f /etc/bareplane/shipper.password -e "$ELASTIC_PASSWORD" -e "$CHARTS_TOKEN" \
  -e "$(printf %s "$CHARTS_TOKEN" | base64)" -e 'not checked' "$OUT" "$ERR" || fail "a secret was printed, or a check left out"
expect 0 kubectl get nodes,daemonsets -n kube-system -o json
assert_records '.[0].items | (map(select(.kind == "Node").metadata.creationTimestamp) | select(length == 5) | max) <=
  (.[].metadata | select(.name | IN("pod-network", "calico-node")).creationTimestamp)'
expect 0 kubectl get pods -n kube-system -l k8s-app=kube-dns -o json
assert_records '[.[0].items[].spec.nodeName] | unique | length == 2'
expect 0 kubectl get pods -A -l 'app in (traefik, speaker)' -o json
assert_records '[.[0].items[].status.qosClass] | unique == ["Burstable"]'
proved "one run builds the platform; the nodes joined before there was a pod network"

expect 0 backup-store list platform.yaml
assert_records 'map(.host) | sort == ["cp1", "cp2", "cp3"]'
proved "each control plane has stored a backup in S3"

expect 0 guide 4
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
  eventually 180 curl -fsSk --max-time 5 "$url"
  grep -qx stored "$OUT" || fail "$url has another page"
done
hosts exec "$(kubectl get pod web -o 'jsonpath={.spec.nodeName}')" grep -rqx stored /opt/local-path-provisioner || fail "the volume is not on the node"
expect 0 kubectl delete -f volume.yaml
has_no_volume() { [ -z "$(kubectl get persistentvolumes -o name)" ]; }
eventually 120 has_no_volume
proved "a page from a default volume answers through the virtual address and Traefik, and through MetalLB"

edit_document '(.addons[] | select(.name == "metallb")).remove = true'
expect 0 cluster-up apply --part addons platform.yaml
[ -z "$(kubectl get -n metallb-system daemonsets,ipaddresspools -o name)" ] || fail "MetalLB is left"
proved "MetalLB is removed with its pool"

platform_save 1
