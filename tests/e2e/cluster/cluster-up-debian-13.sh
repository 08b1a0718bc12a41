#!/bin/bash
# The first set-up on Debian 13, by an ordinary user who logs in as an ordinary user, and whose sudo needs a password.
# Weight: 1
# Needs: root, need_cluster_hosts, need_debian_tree trixie
. "$(dirname "$0")/../lib.sh"
uses cluster
is_root || skip "hosts need root"
need_cluster_hosts || skip "a component is missing"
export HOST_RELEASE=trixie PATH=$BAREPLANE_BIN:$PATH BAREPLANE_SUDO_PASSWORD='correct horse'
trap 'status=$?; cluster_down; end_test $status' EXIT
cd "$WORK"
cluster document small "$KUBERNETES_VERSION" >hosts.yaml
cluster bare hosts.yaml
for name in lb1 cp1 w1; do
  hosts exec $name sh -ec 'useradd -m -s /bin/bash -G sudo ops && chpasswd && mv /root/.ssh /home/ops && chown -R ops /home/ops' <<<"ops:$BAREPLANE_SUDO_PASSWORD"
done
mkdir bin && for name in "${CLUSTER_COMMANDS[@]}" bareplane; do strip -o "bin/$name" "$BAREPLANE_BIN/$name"; done
cp -r "$ROOT"/scripts/{cluster-up,lib} bin && cp "$CLUSTER_STATE"/{id,known_hosts} "$PACKAGE_MIRROR/key.asc" "$ROOT"/tests/labs/*-lab.yaml .
sed "s|$CLUSTER_STATE|$WORK|; s/User root/User ops/" "$LAB_SSH_CONFIG" >ssh_config
chown -R nobody .
operator() { client setpriv --reuid nobody --regid nogroup --clear-groups env -u TMPDIR HOME="$WORK" PATH="$WORK/bin:/usr/bin" "$@"; }

expect 0 operator bareplane init --ssh-config ssh_config --lb lb1 --control-plane cp1 --worker w1 --vip "$LAB_VIP"
[ "$(inventory get 'hosts[w1].os' platform.yaml) $(inventory get defaults.ssh.sudo platform.yaml)" = "debian-13 true" ] || fail "init lacks facts"
sed -i '/^  cni:/d; /^  runtime:/d; s|^packages:.*|packages: {kubernetes: {mirror: "file:/opt/mirror", key: key.asc}}|' platform.yaml
set_kubernetes "$KUBERNETES_VERSION"
add_cluster_setting 'kubeadm: {extra: [kube-proxy-lab.yaml, etcd-lab.yaml]}'
add_cluster_setting 'backup: {offsite: off}'
expect 0 operator cluster-up apply --kubeconfig-out admin.conf platform.yaml
! grep -e 'not checked' -e "$BAREPLANE_SUDO_PASSWORD" "$OUT" "$ERR" || fail "the password was printed, or a check left out"
LAB_KUBECONFIG=admin.conf expect 0 kubectl get nodes -o json
assert_records '.[0].items | length == 2 and all(.status | (.nodeInfo.osImage | contains("trixie")) and any(.conditions[]; .type == "Ready" and .status == "True"))'
proved "Debian 13 hosts become a cluster whose pods reach each other"

expect 0 operator cluster-up apply platform.yaml
assert_records 'length == 0'
expect 0 operator bareplane status --timeout 30s platform.yaml
proved "a second run changes nothing, and the status is good"
