#!/bin/bash
# The README's steps: the commands of `scripts/install cluster` write a document, build the small cluster and report its
# status, on a machine without the checkout. They are copied to the hosts, as for a user.
# Weight: 1
# Needs: root, need_cluster_hosts, need strip=binutils
. "$(dirname "$0")/../lib.sh"
uses cluster
is_root || skip "hosts need root"
trap 'status=$?; cluster_down; end_test $status' EXIT
cd "$WORK"
expect 0 "$ROOT/scripts/install" "$WORK/prefix" cluster
cluster document small "$KUBERNETES_VERSION" >lab.yaml
cluster bare "$WORK/lab.yaml"
cp "$ROOT"/tests/labs/{kube-proxy,etcd}-lab.yaml "$PACKAGE_MIRROR/key.asc" .

# as_operator COMMAND ARG…: runs an installed command, with the checkout and the build hidden.
as_operator() {
  client unshare --mount sh -c 'mount -t tmpfs none "$1" && mount -t tmpfs none "$2" && shift 2 && exec "$@"' - "$BAREPLANE_BIN" "$ROOT" \
    env -i HOME="$WORK" PATH="$WORK/prefix/bin:/usr/bin:/bin" "$@" --ssh-config "$LAB_SSH_CONFIG"
}
expect 0 as_operator bareplane init --lb lb1 --control-plane cp1 --worker w1 --vip "$LAB_VIP"
# The lab has no internet, and so its own Kubernetes, containerd and pod network.
set_kubernetes "$KUBERNETES_VERSION"
add_cluster_setting 'backup: {offsite: off}'
sed -i '/^  cni:/d; /^  runtime:/d; /^packages:/d' platform.yaml
lab_options=(--key key.asc --mirror file:/opt/mirror --skip-checks calico --extra kube-proxy-lab.yaml --extra etcd-lab.yaml)
expect 1 as_operator cluster-up plan "${lab_options[@]}" platform.yaml
assert_records 'any(.record == "change")'
expect 0 as_operator cluster-up apply "${lab_options[@]}" --kubeconfig-out "$LAB_KUBECONFIG" platform.yaml
expect 0 kubectl wait --for condition=Ready --timeout 1m node/cp1 node/w1
proved "the short install builds the cluster"

is_healthy() { as_operator bareplane status --timeout 30s >"$OUT" 2>"$ERR"; }
within 60 is_healthy
assert_records 'any(.record == "area" and .area == "nodes" and .status == "pass")'
proved "its status is healthy"

expired_key=$(find "$ROOT/tools/cluster/repo-setup/tests" -name expired.asc -print -quit)
cp "$expired_key" key.asc
before=$(cluster_fingerprint)
expect 0 as_operator cluster-up apply "${lab_options[@]}" platform.yaml
assert_records 'all(.check == "key-expired" and .status == "warn")'
[ "$(cluster_fingerprint)" = "$before" ] || fail "a host was changed"
proved "an expired signing key is a warning for a cluster that works"
