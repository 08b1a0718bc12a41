# shellcheck shell=bash
# Probes for the effect of the platform document's settings in a cluster lab (requires cluster.sh).

# stored_secret NAME: prints the bytes that etcd holds for a Secret of the default namespace.
stored_secret() {
  local request
  request=$(jq -nc --arg key "/registry/secrets/default/$1" '{key: ($key | @base64)}')
  # shellcheck disable=SC2016 # for the shell there
  hosts exec cp1 sh -c 'cd /etc/kubernetes/pki/etcd && curl -fsS --cacert ca.crt --cert healthcheck-client.crt \
    --key healthcheck-client.key --data "$0" https://127.0.0.1:2379/v3/kv/range' "$request" | jq -r '.kvs[0].value' | base64 -d
}

# create_secret NAME: its value is NAME-in-clear.
create_secret() { within 60 kubectl create secret generic "$1" --from-literal "value=$1-in-clear" >/dev/null; }

# assert_encrypted NAME PROVIDER KEY
assert_encrypted() {
  stored_secret "$1" >"$WORK/stored"
  grep -qa "^k8s:enc:$2:v1:$3:" "$WORK/stored" || fail "the Secret $1 begins with $(head -c 30 "$WORK/stored" | cat -v)"
  ! grep -qa in-clear "$WORK/stored" || fail "etcd holds the Secret $1 in clear"
  assert_readable "$1"
}

# assert_readable NAME: every API server returns the Secret's value.
assert_readable() {
  local address
  for address in $(lab_hosts control-plane ip); do
    [ "$(kubectl --server "https://$address:6443" get secret "$1" -o 'jsonpath={.data.value}' | base64 -d)" = "$1-in-clear" ] ||
      fail "$address cannot read the Secret $1"
  done
}

# process_id HOST PROGRAM
process_id() { hosts exec "$1" pgrep -f "^(/usr/bin/)?$2 "; }
# has_flag HOST PROGRAM FLAG: whether the running process has it.
has_flag() { hosts exec "$1" pgrep -f "^(/usr/bin/)?$2 .*$3( |\$)" >/dev/null; }
# uploaded NAME: prints the data of one of the ConfigMaps in kube-system.
uploaded() { kubectl -n kube-system get configmap "$1" -o 'jsonpath={.data.*}'; }

# try_privileged_pod KUBECTL_OPTION…: succeeds if the API server would admit it.
try_privileged_pod() { kubectl run probe --dry-run=server --privileged --image lab.example/probe:1 "$@"; }

assert_privileged_pod_refused() {
  local address
  for address in $(lab_hosts control-plane ip); do
    expect 1 try_privileged_pod --server "https://$address:6443" "$@"
    assert_stderr 'violates PodSecurity "baseline'
  done
}

# From 1.35, kubeadm and the kubelet refuse a machine with cgroup v1 unless they are told otherwise.
accept_cgroup_v1() {
  [ -e /sys/fs/cgroup/cgroup.controllers ] ||
    edit_document '.cluster.kubelet.flags."fail-cgroupv1" = false | .cluster.kubeadm.args = ["--ignore-preflight-errors=SystemVerification"]'
}

# assert_nodes_run KUBERNETES CONTAINERD
assert_nodes_run() {
  expect 0 kubectl get nodes -o json
  assert_records "all(.[0].items[].status.nodeInfo; .kubeletVersion == \"v$1\" and .containerRuntimeVersion == \"containerd://$2\")"
}
