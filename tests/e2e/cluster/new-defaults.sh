#!/bin/bash
# A cluster that release 0.3.0 has built from the required keys gets the safe defaults, without a failed request.
# Weight: 2
# Needs: root, need_cluster_hosts, need_previous_release
# shellcheck disable=SC2016 # for jq
. "$(dirname "$0")/../lib.sh"
uses cluster settings application previous-release
is_root || skip "hosts need root"
need_previous_release || skip "the former release cannot be built"
trap 'status=$?; cluster_down; end_test $status' EXIT
cd "$WORK"
chmod a+x .

# The hosts mount this directory, so replacing its files upgrades them too.
install_commands() { mkdir -p bin && find "$1" -maxdepth 1 -type f -executable -exec cp --remove-destination -t bin {} +; }
CURRENT_BIN=$BAREPLANE_BIN
install_commands "$CURRENT_BIN"
install_commands "$PREVIOUS/bin"
export BAREPLANE_BIN=$WORK/bin PATH=$WORK/bin:$PATH
up() { flow cluster-up "$@" "$WORK/platform.yaml"; }

cluster document safe-ha+ "$KUBERNETES_VERSION" >platform.yaml
cluster build_here "$WORK/platform.yaml"
deploy_application
create_secret before
stored_secret before | grep -a in-clear >/dev/null || fail "the former release encrypts Secrets"
expect 0 try_privileged_pod

install_commands "$CURRENT_BIN"
before=$(cluster_fingerprint)
expect 1 up apply
assert_records 'map(select(.check == "new-default").fix | scan("`([a-z_-]+): ")[0]) | unique ==
  ["firewall", "pod_security", "service-account-extend-token-expiration"]'
expect 0 up apply --part backup
expect 0 flow cluster-backup --out "$WORK/backup.tar" platform.yaml
expect 0 client bareplane status --ssh-config "$LAB_SSH_CONFIG" --commands /opt/bareplane --timeout 30s platform.yaml
[ "$(cluster_fingerprint)" = "$before" ] || fail "a host has changed: $(cluster_fingerprint | diff - <(echo "$before"))"
proved "three defaults stop the run before any change, and stop neither a backup nor the status"

add_cluster_setting 'pod_security: baseline'
add_cluster_setting 'api_server: {flags: {service-account-extend-token-expiration: false}}'
echo 'firewall: {open: [{port: 2379/tcp}]}' >>platform.yaml # for the observer of the quorum
expect 0 observed up apply
assert_no_failed_request
assert_encrypted before secretbox key1
assert_privileged_pod_refused
for name in cp1 cp2 cp3; do
  for flag in audit-policy-file=/etc/kubernetes/audit/policy.yaml kubelet-certificate-authority=/etc/kubernetes/pki/ca.crt profiling=false; do
    has_flag $name kube-apiserver --$flag || fail "$name lacks --$flag"
  done
done
expect 0 hosts exec w2 sh -c 'systemctl is-active bareplane-renewal.timer && nft list table inet bareplane_host'
proved "with their lines, one apply brings all defaults: $(observation_text)"

expect 0 up plan
expect 0 client bareplane history --ssh-config "$LAB_SSH_CONFIG" platform.yaml
assert_records 'map(select(.changes | index("cluster.encryption"))) | length == 1 and (.[0] | .by != null and .state == "done")'
proved "the next plan is empty, and the history has the keys and their operator"
