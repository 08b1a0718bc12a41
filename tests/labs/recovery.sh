# shellcheck shell=bash
# Faults and observations for the tests of renewal and restore (requires cluster.sh).

# reissue HOST VALIDITY: has kubeadm renew all certificates of a control plane by hand, and restarts nothing.
reissue() {
  printf '%s\n' "apiVersion: kubeadm.k8s.io/v1beta4" "kind: ClusterConfiguration" "kubernetesVersion: v$KUBERNETES_VERSION" \
    "certificateValidityPeriod: $2" "encryptionAlgorithm: ECDSA-P256" --- "apiVersion: kubeadm.k8s.io/v1beta4" "kind: InitConfiguration" \
    "localAPIEndpoint: {advertiseAddress: $(host_address "$1")}" | hosts exec "$1" sh -c 'cat >/root/short.yaml'
  hosts exec "$1" kubeadm certs renew all --config /root/short.yaml >"$OUT" 2>"$ERR" || fail "kubeadm does not renew on $1"
}

# is_served_for HOST PORT DAYS: whether the certificate on that port is valid for so long, as openssl sees it.
is_served_for() {
  # A firewall opens etcd's port only to the control planes.
  { nsenter --net="/run/netns/$CLUSTER_LAB-$1" openssl s_client -connect "$(host_address "$1"):$2" </dev/null 2>/dev/null || true; } |
    openssl x509 -noout -checkend $(($3 * 86400)) >/dev/null
}

# pod_pids HOST: prints the process IDs of etcd, the API server, the controller manager and the scheduler.
pod_pids() {
  local name
  for name in etcd kube-apiserver kube-controller kube-scheduler; do hosts exec "$1" pgrep -x $name || echo none; done | xargs
}

# etcd_status HOST: prints the cluster ID, the revision and the number of members that this member reports.
etcd_status() {
  local pki=/etc/kubernetes/pki/etcd
  local etcdctl=(hosts exec "$1" etcdctl --cacert "$pki/ca.crt" --cert "$pki/healthcheck-client.crt" --key "$pki/healthcheck-client.key")
  "${etcdctl[@]}" endpoint status -w fields | awk '/"ClusterID"|"Revision"/ {printf "%s ", $3}'
  "${etcdctl[@]}" member list | wc -l
}

# destroy_etcd HOST: damages the member's database, so that it cannot start again. With no data at all, it could get a
# copy from a surviving member.
destroy_etcd() {
  # shellcheck disable=SC2016 # for the host's shell
  hosts exec "$1" sh -c 'cd /var/lib/etcd/member/snap && echo damaged >db.new && mv db.new db && kill -KILL $(pgrep -x etcd)'
}

# wipe_control_plane HOST: leaves only the programs and images. Without admin.conf, kubeadm does not wait for the API.
wipe_control_plane() {
  hosts exec "$1" sh -c 'rm /etc/kubernetes/admin.conf && kubeadm reset --force --skip-phases remove-etcd-member &&
    rm -rf /var/lib/etcd /var/lib/bareplane /etc/kubernetes/pki' >"$OUT" 2>"$ERR" || fail "$1 was not wiped"
}

# has_configmap NAME
has_configmap() { kubectl get configmaps -o name >"$WORK/configmaps" && grep -qx "configmap/$1" "$WORK/configmaps"; }

# has_new_lease NODE TIME: whether the node's kubelet has reported since that time, in seconds since 1970.
has_new_lease() {
  [ "$(date -d "$(kubectl -n kube-node-lease get lease "$1" -o jsonpath='{.spec.renewTime}')" +%s)" -gt "$2" ]
}

# The controllers work if a new deployment gets its pod onto a node.
assert_deployment_runs() {
  kubectl create deployment "$1" --image "$("$KUBERNETES/bin/kubeadm" config images list --kubernetes-version "v$KUBERNETES_VERSION" | grep pause)" >/dev/null
  within 180 kubectl rollout status --timeout 5s "deployment/$1"
}
