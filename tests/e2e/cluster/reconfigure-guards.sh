#!/bin/bash
# kubeadm-reconfigure refuses what cannot work or would be lost, and keeps what belongs to the node. The nodes are trees
# whose files the real kubeadm has written.
# Weight: 1
# Needs: root, need_kubernetes
. "$(dirname "$0")/../lib.sh"
[ "$(id -u)" = 0 ] || skip "kubeadm --rootfs needs root"
uses oracles kubernetes
need_kubernetes || skip "Kubernetes is missing"
cd "$WORK"
export KUBEADM=$KUBERNETES/bin/kubeadm
PATH=$BAREPLANE_BIN:$PATH
MANIFESTS=node/etc/kubernetes/manifests KEYS=node/etc/kubernetes/pki/encryption.yaml

# document [CLUSTER_KEYS [NETWORK_KEYS [KUBEADM_KEYS]]]
document() {
  cat >platform.yaml <<END
version: 1
cluster: {name: lab, kubernetes: "$KUBERNETES_VERSION", ${1:-}}
network: {node_cidrs: [10.79.6.0/24], pod_cidr: 10.244.0.0/16, service_cidr: 10.96.0.0/16, ${2:-}}
hosts: [{name: cp1, roles: [control-plane], ip: 10.79.6.21}]
END
  echo "{apiVersion: kubeadm.k8s.io/v1beta4, kind: ClusterConfiguration, encryptionAlgorithm: ECDSA-P256, ${3:-}}" >extra.yaml
}
OPTIONS=(--root node --host cp1 --extra extra.yaml platform.yaml)
initialise() {
  rm -rf node && mkdir node
  expect 0 kubeadm-init apply --kubeadm "$ROOT/tests/standins/kubeadm-tree" "${OPTIONS[@]}" "$@"
}
reconfigure() { kubeadm-reconfigure "$1" --kubeadm "$KUBEADM" "${@:2}" "${OPTIONS[@]}"; }
fingerprint() { find node/{etc,var/lib/kubelet} -type f -exec cksum {} + | sort -k3; }
# assert_refused TEXT [OPTION…]
assert_refused() {
  local before
  before=$(fingerprint)
  expect 1 reconfigure apply "${@:2}"
  assert_records "any(.severity == \"critical\" and (.why | contains(\"$1\")))"
  [ "$(fingerprint)" = "$before" ] || fail "a refused change has changed files: $1"
}
add_flag() { sed -i "/^    - $1\$/a\\    - $2" "$MANIFESTS/$1.yaml"; }

document && initialise
document 'max_pods: 50' 'dns_domain: k8s.test' && assert_refused clusterDomain
document 'max_pods: 50' 'node_mask: 25' && assert_refused --node-cidr-mask-size
document 'max_pods: 50' && sed -i s/10.96.0.0/10.97.0.0/ platform.yaml && assert_refused --service-cluster-ip-range
document '' '' 'etcd: {local: {dataDir: /srv/etcd}}' && assert_refused --data-dir
document 'kubelet_certificates: signed, encryption: off' '' 'certificatesDir: /srv/pki' && assert_refused k8s-certs
document 'api_server: {flags: {encryption-provider-config: /etc/kubernetes/pki/none.yaml}}' && assert_refused "file is missing"
proved "networks, the DNS domain and the places of the data are refused, with nothing changed"

add_flag kube-apiserver --event-ttl=2h
document 'max_pods: 50'
expect 1 reconfigure apply
assert_records 'any(.step == "kubelet") and any(.severity == "high" and (.why | startswith("--event-ttl")))'
document 'max_pods: 50, audit: off' && assert_refused "--event-ttl is not from the documents"
expect 0 reconfigure apply --force
! grep -q event-ttl $MANIFESTS/kube-apiserver.yaml || fail "--force has kept the flag"
cp $MANIFESTS/kube-scheduler.yaml{,.bak}
document 'max_pods: 50, audit: off, scheduler: {flags: {v: 2}}' && assert_refused kube-scheduler.yaml.bak
proved "a flag set by hand is a finding, and is dropped only with --force"

document
HTTPS_PROXY=http://proxy.test:3128 initialise --san by-hand.test
rm node/var/lib/bareplane/kubeadm/settings.json
sed -i 's|--initial-cluster=.*|&,cp0=https://10.79.6.20:2380|; s|/etcd:3.6.*|/etcd:3.6.99-0|' $MANIFESTS/etcd.yaml
add_flag etcd --initial-cluster-state=existing
document 'etcd: {flags: {log-level: warn}}, api_server: {extra_names: [new.test], flags: {v: 1}}'
expect 0 reconfigure apply
for kept in cp0=https --initial-cluster-state=existing etcd:3.6.99-0 --log-level=warn; do
  grep -qe $kept $MANIFESTS/etcd.yaml || fail "etcd's manifest lacks $kept"
done
grep -q proxy.test:3128 $MANIFESTS/kube-apiserver.yaml || fail "the API server has lost its proxy"
for name in by-hand.test new.test; do
  openssl verify -CAfile node/etc/kubernetes/pki/ca.crt -verify_hostname $name node/etc/kubernetes/pki/apiserver.crt >/dev/null
done
proved "a node without a baseline keeps etcd's membership and version, its proxy, and its certificate's names"

mkdir -p patched/patches && echo 'metadata: {labels: {patched: one}}' >patched/patches/kube-scheduler.yaml
document && initialise && cp -r patched/patches node/
expect 0 reconfigure apply --patches /patches
assert_records '[.[].step // empty] == ["kube-scheduler"]'
grep -q 'patched: one' $MANIFESTS/kube-scheduler.yaml || fail "the patch is not applied"
document 'scheduler: {flags: {v: 2}}' && assert_refused patches
expect 0 reconfigure apply --patches /patches
proved "a new patch restarts only its component, and is not dropped silently"

OWN_FILE='api_server: {flags: {encryption-provider-config: /etc/kubernetes/pki/own.yaml}}'
secret=$(openssl rand -base64 32)
document "$OWN_FILE" && initialise
echo "{apiVersion: apiserver.config.k8s.io/v1, kind: EncryptionConfiguration,
  resources: [{resources: [secrets], providers: [{aescbc: {keys: [{name: own, secret: '$secret'}]}}]}]}" >node/etc/kubernetes/pki/own.yaml
document 'encryption: off' && assert_refused "lose a provider"
document
expect 1 reconfigure apply
assert_records 'any(.check == "encryption" and .current == "aescbc:own" and .want == "secretbox:key1")'
{ grep -qF "$secret" $KEYS && [ "$(stat -c %a $KEYS)" = 600 ]; } || fail "the key is not taken over privately"
! grep -qF "$secret" "$OUT" "$ERR" || fail "the key is printed"
for round in add-key use-key remove-key; do
  expect 0 kubeadm-reconfigure export-keys --root node --out cp1.keys
  expect 1 kubeadm-reconfigure next-keys --out next.keys platform.yaml cp1.keys
  assert_records ".[0].check == \"$round\""
  [ $round = remove-key ] || expect 1 reconfigure apply --encryption-config next.keys
done
assert_refused rewrite-secrets --encryption-config next.keys
expect 0 reconfigure apply --encryption-config next.keys --prune
proved "the user's own keys are never dropped by omission, and cluster.encryption takes them over"
