#!/bin/bash
# A copy of scripts/examples/build-cluster builds the highly available cluster from the single commands, without any flow.
# Weight: 1
# Needs: root, need_cluster_hosts
. "$(dirname "$0")/../lib.sh"
uses cluster
is_root || skip "hosts need root"
trap 'status=$?; cluster_down; end_test $status' EXIT
cd "$WORK"
cluster document safe-ha "$KUBERNETES_VERSION" >platform.yaml
cluster bare "$WORK/platform.yaml"
add_cluster_setting 'cni: {calico: v3.31.7, encap: vxlan}'
sed -Ei "s|^(  - \{name: ([a-z0-9]+),.*)\}|\1, ssh: {host: \2, config: $LAB_SSH_CONFIG}}|" platform.yaml
cp "$ROOT"/tests/labs/{kube-proxy,etcd}-lab.yaml .
mkdir bin
cp "$ROOT/scripts/examples/build-cluster" bin
ln -s "$BAREPLANE_BIN"/{inventory,ssh-fan,repo-setup,node-{prep,agents},runtime-config,lb-{render,apply},ha-{vipcheck,notify},kubeadm-{init,join,renew},calico-cidr} bin

expect 0 client env PATH="$WORK/bin:/usr/bin:/bin" KUBEADM_EXTRA="kube-proxy-lab.yaml etcd-lab.yaml" \
  build-cluster platform.yaml "$PACKAGE_MIRROR/key.asc" "$ROOT/tests/fixtures/examples/calico.yaml" --mirror file:/opt/mirror
LAB_KUBECONFIG=$WORK/admin.conf
[ "$(stat -c %a admin.conf)" = 600 ] || fail "others can read the kubeconfig"
# Calico's images are published only in registries, so the lab has a pod network of its own.
expect 0 client "$BAREPLANE_BIN/cluster-verify" run --kubeconfig admin.conf --skip calico --wait 5m platform.yaml
assert_records 'map(select(.check == "node-ready" and .status == "pass")) | length == 4'
expect 0 kubectl -n kube-system get daemonset calico-node -o yaml
grep -qF 10.244.0.0/16 "$OUT" || fail "Calico lacks the document's pod network"
[ -z "$(hosts exec cp2 find /run -maxdepth 1 -name 'build-cluster*')" ] || fail "the credentials were left"
within 60 kubectl get --raw /api/v1/nodes/w1/proxy/healthz
proved "the script builds a cluster that cluster-verify accepts"

hosts kill lb1
hosts kill cp1
within 120 kubectl --request-timeout 5s annotate --overwrite namespace default survived=yes
proved "it accepts writes without the first balancer and the first control plane"
