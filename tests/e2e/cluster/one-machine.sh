#!/bin/bash
# One machine becomes the whole cluster by the commands of docs/getting-started.md, and --mirror-list names its images.
# Commands: bareplane, cluster-flow.
# Weight: 1
# Needs: root, need_cluster_hosts
. "$(dirname "$0")/../lib.sh"
uses cluster
is_root || skip "hosts need root"
need_cluster_hosts || skip "a component is missing"
trap 'status=$?; cluster_down; end_test $status' EXIT
cd "$WORK" && mkdir bin
export PATH=$WORK/bin:$BAREPLANE_BIN:$PATH
cluster document small "$KUBERNETES_VERSION" | sed '/name: lb1\|name: w1\|^load_bal\|^  vrid\|^  interface/d; s/name: cp1/name: vm/' >hosts.yaml
cluster bare hosts.yaml
ln -s "$ROOT/scripts/cluster-up" bin && cp "$PACKAGE_MIRROR/key.asc" "$ROOT"/tests/labs/*-lab.yaml .
printf '#!/bin/sh\nexec %s -F %s "$@"\n' "$(command -v ssh)" "$LAB_SSH_CONFIG" >bin/ssh && chmod +x bin/ssh
sed -n '/^### One machine/,/^## /p' "$ROOT/docs/getting-started.md" | sed -n '/^```sh/,/^```$/{/^```/!p}' >guide.sh

expect 0 client sh -c "$(sed -n 1,2p guide.sh)"
sed -i '/^  cni:/d; /^  runtime:/d; s|^defaults:|&\n  commands: /opt/bareplane|; s|^packages:.*|packages: {kubernetes: {mirror: "file:/opt/mirror", key: key.asc}}|' platform.yaml
set_kubernetes "$KUBERNETES_VERSION"
add_cluster_setting 'kubeadm: {extra: [kube-proxy-lab.yaml, etcd-lab.yaml]}'
expect 1 client sh -c "$(sed -n 3p guide.sh)"
expect 0 client sh -ec "$(sed 1,3d guide.sh)"
LAB_KUBECONFIG=admin.conf expect 0 kubectl get nodes -o json
assert_records '.[0].items | length == 1 and all(.spec.taints == null and any(.status.conditions[]; .type == "Ready" and .status == "True"))'
proved "one machine is a cluster that takes pods"

expect 0 openssl verify -CAfile site.crt -verify_ip 10.79.3.21 site.crt
expect 0 cert-expiry scan site.crt
proved "the certificate has the machine's address"

kubectl() { client "$KUBERNETES/bin/kubectl" --kubeconfig admin.conf "$@"; }
echo '{apiVersion: v1, kind: Pod, metadata: {name: a}, spec: {initContainers: [{image: "r.lan:5000/a@sha256:00"}], containers: [{image: b}]}}' >addon.yaml
echo 'addons: [{name: own, manifest: addon.yaml}]' >>platform.yaml
expect 1 cluster-up --mirror-list platform.yaml
assert_records 'any(.check == "mirror-list")'
PATH=$KUBERNETES/bin:$PATH expect 0 cluster-up --mirror-list platform.yaml
assert_records "map(select(.kind == \"image\" and .needed_by == \"cluster.kubernetes\" and (.name | contains(\"/pause:\") | not)).name)
  | sort == $(kubectl get pods -A -o json | jq -c '[.items[].spec.containers[].image | select(contains("busybox") | not)] | unique')"
assert_records 'map(select(.needed_by == "addons.own") | [.source, .version]) == [["docker.io", "latest"], ["r.lan:5000", "sha256:00"]]
  and any(.name == "kubelet" and .version == "'"$KUBERNETES_VERSION"'") and any(.name | contains("busybox"))'
proved "the list for a mirror has exactly the images that the cluster runs, and says what it cannot list"
