#!/bin/bash
# kubeadm-upgrade keeps kubeadm's order and avoids the traps of versions that no lab can run, on stand-in nodes.
# Weight: 0.5
. "$(dirname "$0")/../lib.sh"
PATH=$BAREPLANE_BIN:$PATH
cd "$WORK"
NODE=$WORK/node
python3 -B "$ROOT/tests/labs/stand_in_api.py" "$NODE/api" >port &
api=$!
trap 'status=$?; kill $api; end_test $status' EXIT
within 10 test -s port

# node ROLE VERSION
node() { rm -rf "$NODE" && "$ROOT/tests/labs/stand-in-node" create "$NODE" "$1" "$2" "$(cat port)"; }
control_plane_has() { "$ROOT/tests/labs/stand-in-node" cluster "$NODE" "$1"; }
# document VERSION [CONTAINERD]
document() {
  cat >platform.yaml <<END
version: 1
cluster: {name: lab, kubernetes: "$1"${2:+, runtime: {containerd: \"$2\"\}}}
network: {node_cidrs: [192.0.2.0/24], pod_cidr: 10.244.0.0/16, service_cidr: 10.96.0.0/16}
hosts: [{name: cp1, roles: [control-plane, etcd], ip: 192.0.2.21}, {name: w1, roles: [worker], ip: 192.0.2.31}]
END
}
upgrade() { kubeadm-upgrade "$1" --root "$NODE" --programs "$NODE/programs" platform.yaml "${@:2}"; }
assert_log() { [ "$(paste -sd, "$NODE/log")" = "$1" ] || fail "the node did: $(paste -sd, "$NODE/log")"; }
assert_running() { [[ $("$NODE/run/$1") == *"v$2"* ]] || fail "running is $("$NODE/run/$1")"; }
# assert_refused CHECK [ARG…]
assert_refused() {
  expect 1 upgrade apply "${@:2}"
  assert_records "any(.check == \"$1\" and .severity == \"critical\")"
  assert_log ""
  [ ! -e "$NODE/var/lib/bareplane/kubeadm/upgrade.json" ] || fail "a refused upgrade has begun"
}

node control-plane 1.34.3
document 1.34.3
repo-setup apply --root "$NODE" --key "$ROOT/tests/fixtures/examples/kubernetes.asc" platform.yaml >/dev/null 2>&1
touch "$NODE/var/held/kubeadm"
document 1.35.4
expect 0 upgrade apply --stop-after control-plane
assert_log "installed kubeadm 1.35.4,kubeadm upgrade apply v1.35.4 --yes"
grep -q v1.35/ "$NODE/etc/apt/sources.list.d/kubernetes.sources" || fail "the repository was not switched"
[ "$(files_in "$NODE/var/held")" = "kubeadm kubelet" ] || fail "held are: $(files_in "$NODE/var/held")"
expect 0 upgrade plan --stop-after control-plane
expect 1 upgrade plan
: >"$NODE/log"
expect 0 upgrade apply
assert_log "installed kubelet 1.35.4,installed kubectl 1.35.4,restarted kubelet"
assert_running kubelet 1.35.4
[ "$(files_in "$NODE/var/held")" = kubeadm ] || fail "held are: $(files_in "$NODE/var/held")"
[[ $(files_in "$NODE/etc/kubernetes/tmp") =~ ^kubeadm-backup-manifests-[0-9]+$ ]] || fail "left are: $(files_in "$NODE/etc/kubernetes/tmp")"
proved "to 1.35: kubeadm alone, its upgrade, then the kubelet, which is held until then; holds stay, etcd's copy goes"

node worker 1.34.3
assert_refused version-skew
control_plane_has 1.35.4
expect 0 upgrade apply
assert_log "installed kubeadm 1.35.4,kubeadm upgrade node,installed kubelet 1.35.4,installed kubectl 1.35.4,restarted kubelet"
proved "a worker waits for the control plane"

node worker 1.34.3
control_plane_has 1.35.4
echo 1.35.4 | tee "$NODE"/var/installed/kube{adm,ctl,let} >/dev/null
"$NODE/programs/systemctl" restart kubelet
[ ! -e "$NODE/proc/1/exe" ] || fail "the stand-in kubelet starts with the removed flag"
expect 0 upgrade apply
[ -e "$NODE/proc/1/exe" ] || fail "the kubelet does not start"
proved "a kubelet of 1.35 that was installed too early, and does not start, is repaired"

node control-plane 1.34.3
touch "$NODE/kubeadm-dies"
expect 3 upgrade apply
[ ! -e "$NODE/etc/kubernetes/manifests/kube-apiserver.yaml" ] || fail "kubeadm was not killed between its moves"
expect 1 upgrade plan
assert_records 'any(.check == "unfinished-upgrade")'
expect 0 upgrade apply
assert_stderr "kube-apiserver.yaml is restored"
assert_running kubelet 1.35.4
proved "after kubeadm was killed with a manifest moved away, the next run finishes"

node control-plane 1.34.3
echo 'KUBELET_EXTRA_ARGS=--pod-infra-container-image=images.test/pause:3.10' >"$NODE/etc/default/kubelet"
assert_refused kubelet-flags
node control-plane 1.34.3
mv "$NODE"/sys/fs/cgroup/{cgroup.controllers,memory}
assert_refused cgroup
echo '{"data": {"kubelet": "{cgroupDriver: systemd, failCgroupV1: false}"}}' >"$NODE/api/_api_v1_namespaces_kube-system_configmaps_kubelet-config"
expect 0 upgrade apply
node control-plane 1.34.3
mv "$NODE"/sys/fs/cgroup/{cgroup.controllers,memory}
echo 'KUBELET_EXTRA_ARGS=--fail-cgroupv1=false' >"$NODE/etc/default/kubelet"
expect 0 upgrade apply
proved "a flag that kubeadm does not remove is refused, and so is cgroup v1 unless the kubelet accepts it"

node control-plane 1.34.3
manifest=$NODE/etc/kubernetes/manifests/kube-apiserver.yaml
cp "$manifest" "$manifest.bak"
assert_refused second-manifest
rm "$manifest.bak"
sed -i 's|command: \[kube-apiserver|&, --audit-log-path=/var/log/audit|' "$manifest"
assert_refused lost-setting
echo '{"data": {"ClusterConfiguration": "{kubernetesVersion: v1.34.3, apiServer: {extraArgs: [{name: audit-log-path, value: /var/log/audit}]}}"}}' \
  >"$NODE/api/_api_v1_namespaces_kube-system_configmaps_kubeadm-config"
echo 'maxPods: 250' >>"$NODE/var/lib/kubelet/config.yaml"
assert_refused lost-setting
assert_records 'map(select(.check).why) | length == 1 and (.[0] | startswith("maxPods"))'
proved "settings that only a node's files have are not dropped, and a copy of a manifest is named"

node control-plane 1.34.3
rm "$NODE"/api/*daemonsets_kube-proxy
expect 0 upgrade apply -- --certificate-renewal=false
grep -q -- '--skip-phases=addon/kube-proxy$' "$NODE/log" || fail "kubeadm would install kube-proxy: $(cat "$NODE/log")"
node control-plane 1.34.3
sed -i 's|"containers"|"nodeSelector": {"dns": "true"}, &|' "$NODE"/api/*deployments_coredns
assert_refused lost-setting
expect 0 upgrade apply -- --skip-phases addon/coredns
proved "a deleted add-on stays away, and an edited one is upgraded only if kubeadm skips it"

node worker 1.35.4
document 1.34.3
assert_refused kubernetes-version
control_plane_has 1.34.3
expect 0 upgrade apply
assert_running kubelet 1.34.3
document 1.35.4
proved "a kubelet goes back only after the control plane has"

node control-plane 1.34.3
mkdir -p "$NODE/var/lib/bareplane/kubeadm"
expect 3 flock --close "$NODE/var/lib/bareplane/kubeadm/lock" \
  kubeadm-upgrade apply --timeout 1s --root "$NODE" --programs "$NODE/programs" platform.yaml
expect 3 flock --close "$NODE/var/lib/bareplane/kubeadm/lock" kubeadm-renew apply --timeout 1s --root "$NODE" platform.yaml
assert_stderr "waiting for another change of this node"
assert_log ""
proved "an upgrade and a renewal wait for the same lock"

node control-plane 1.34.3
mkdir -p "$NODE/var/lib/bareplane/kubeadm"
echo '{"version": 1, "is_init": true, "ca": [], "observed": {}, "desired": {"options": {"explicit": {"patch etcd.yaml": "sha256:0"}}}}' \
  >"$NODE/var/lib/bareplane/kubeadm/settings.json"
echo '{apiVersion: kubeadm.k8s.io/v1beta4, kind: InitConfiguration, patches: {directory: /srv/patches}}' >extra.yaml
assert_refused patches
assert_refused patches --extra extra.yaml
mkdir -p "$NODE/srv/patches" && touch "$NODE/srv/patches/etcd.yaml"
expect 0 upgrade apply --extra extra.yaml
grep -qx "kubeadm upgrade apply v1.35.4 --yes --patches=/srv/patches" "$NODE/log" || fail "the patches were not given again"
proved "a node that was set up with patches is upgraded only with them"

node control-plane 1.34.3
document 1.35.99
expect 3 upgrade apply
assert_stderr "was not found"
document 1.34.3
expect 1 upgrade plan
expect 0 upgrade apply
assert_log ""
[ -z "$(files_in "$NODE/var/held")" ] || fail "a hold is left"
expect 0 upgrade plan
proved "an upgrade to a version that does not exist changes nothing that runs, and can be given up"

node worker 1.34.3
document 1.34.3 2.9
expect 2 upgrade apply
assert_stderr "no repository of this node has containerd 2.9"
node worker 1.34.3
mkdir "$NODE/etc/containerd"
printf 'version = 2\n[plugins."io.containerd.grpc.v1.cri".registry]\nconfig_path = "/etc/containerd/certs.d"\nmirrors.a.endpoint = ["https://a.test"]\n' \
  >"$NODE/etc/containerd/config.toml"
document 1.34.3 2.2
assert_refused containerd
echo 'version = 2' >"$NODE/etc/containerd/config.toml"
expect 0 upgrade apply
assert_log "installed containerd.io 2.2.3,restarted containerd,restarted kubelet"
assert_running containerd 2.2.3
grep -q 'SystemdCgroup = true' "$NODE/etc/containerd/config.toml" || fail "containerd was not configured"
document 1.34.3 2.1
expect 0 upgrade plan
proved "containerd gets the newest patch of its version, if it can use the configuration, and is not downgraded"
