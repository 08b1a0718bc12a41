#!/bin/bash
# The main job, on the smallest real cluster: cluster-up on bare hosts, a second run, a changed setting and a backup.
# .ci/run runs it for every commit.
# Weight: 1
# Needs: root, need_cluster_hosts
. "$(dirname "$0")/../lib.sh"
uses cluster settings
is_root || skip "hosts need root"
PATH=$BAREPLANE_BIN:$PATH
trap 'status=$?; cluster_down; end_test $status' EXIT
cd "$WORK"
cluster document safe-small "$KUBERNETES_VERSION" >platform.yaml
cluster bare "$WORK/platform.yaml"
up() { flow cluster-up --kubeconfig-out "$LAB_KUBECONFIG" "$@" platform.yaml; }
nodes_are() { [ "$(kubectl get nodes -o json | jq -r ".items[] | $1" | xargs)" = "$2" ]; }

expect 0 up
nodes_are '.metadata.name, .status.nodeInfo.kubeletVersion, (.status.conditions[] | select(.type == "Ready").status)' \
  "cp1 v$KUBERNETES_VERSION True w1 v$KUBERNETES_VERSION True" || fail "the nodes are: $(kubectl get nodes)"
grep -q "server: https://$LAB_VIP:6443" "$LAB_KUBECONFIG" || fail "the kubeconfig does not name the virtual address"
expect 0 kubectl -n kube-system rollout status --timeout 2m deployment/coredns
proved "bare hosts become a cluster with ready nodes, which answers through the virtual address"

create_secret first
assert_encrypted first secretbox key1
assert_privileged_pod_refused
expect 0 within 60 kubectl get --raw /api/v1/nodes/w1/proxy/healthz
has_flag cp1 kube-apiserver --kubelet-certificate-authority=/etc/kubernetes/pki/ca.crt || fail "the kubelets are not verified"
expect 0 hosts exec w1 sh -c 'systemctl is-active bareplane-renewal.timer && nft list table inet bareplane_host'
proved "without a key, Secrets are encrypted, privileged pods refused, kubelets verified, and a timer and a firewall run"

before=$(cluster_fingerprint)
expect 0 up
assert_records 'length == 0'
[ "$(cluster_fingerprint)" = "$before" ] || fail "the second run changed a host: $(cluster_fingerprint | diff - <(echo "$before"))"
proved "a second run changes no file, and restarts no daemon"

add_cluster_setting 'max_pods: 70'
expect 0 up --allow-downtime
within 60 nodes_are .status.capacity.pods "70 70"
proved "a changed setting takes effect on both nodes"

kubectl create configmap marker --from-literal word=before-the-backup >/dev/null
expect 0 flow cluster-backup --out "$WORK/backup.tar" platform.yaml
mkdir backup && tar -xf backup.tar -C backup
hosts exec cp1 cat /etc/kubernetes/pki/ca.key | cmp - "$(find backup -path '*/pki/ca.key')" || fail "the backup lacks the CA's key"
snapshot=$(find backup -name '*.db')
expect 0 "$ORACLES/etcdutl/etcdutl" snapshot restore "$snapshot" --data-dir restored
grep -qa before-the-backup restored/member/snap/db || fail "the snapshot lacks the newest object"
proved "the backup has the CA's key, and a current snapshot that etcdutl restores"

expect 0 etcd-check applied --out recovered backup.tar
cmp platform.yaml recovered/platform.yaml || fail "the backup has another document"
proved "the backup gives the operator's directory back"
