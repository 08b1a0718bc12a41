# shellcheck shell=bash
# Creates objects in a real API server (tests/servers/controlplane.sh) whose nodes have no kubelet. These functions
# write the status that kubelets would report; the real controllers do everything else.
#
#   api METHOD PATH [BODY]                 calls the API at API_PORT as an administrator, with the files of API_DIR
#   create_node NAME IP [control]          creates a Ready node
#   patch_node_status NAME JQ              changes its status
#   renew_node_lease NAME [SECONDS]        renews its lease, as of that many seconds ago
#   mark_pods_running [SELECTOR [STATUS]]  binds every pod to a node, and sets Ready to True or False

# Prints the response body; fails on an HTTP error.
api() {
  local type=application/json
  [ "$1" != PATCH ] || type=application/merge-patch+json
  curl -fsS --max-time 10 --cacert "$API_DIR/pki/ca.crt" --cert "$API_DIR/pki/admin.pem" -X "$1" \
    -H "content-type: $type" ${3:+--data-binary "$3"} "https://127.0.0.1:$API_PORT$2"
}

# Extracts the administrator's certificate and key for curl.
api_certificate() {
  (umask 077 && for name in certificate key; do
    sed -n "s/.*client-$name-data: //p" "$API_DIR/super-admin.conf" | base64 -d
  done >"$API_DIR/pki/admin.pem")
}

create_node() {
  local labels='{}' taints='[]'
  if [ "${3:-}" = control ]; then
    labels='{"node-role.kubernetes.io/control-plane":""}'
    taints='[{"key":"node-role.kubernetes.io/control-plane","effect":"NoSchedule"}]'
  fi
  api POST /api/v1/nodes "{\"metadata\":{\"name\":\"$1\",\"labels\":$labels},\"spec\":{\"taints\":$taints}}" >/dev/null
  patch_node_status "$1" ".addresses = [{type: \"InternalIP\", address: \"$2\"}, {type: \"Hostname\", address: \"$1\"}]
    | .conditions = [{type: \"Ready\", status: \"True\", reason: \"KubeletReady\", message: \"\"}]
    | .nodeInfo.kubeletVersion = \"v$KUBERNETES_VERSION\""
  renew_node_lease "$1"
}

patch_node_status() {
  local status
  status=$(api GET "/api/v1/nodes/$1" | jq -c ".status | $2")
  api PATCH "/api/v1/nodes/$1/status" "{\"status\":$status}" >/dev/null
}

renew_node_lease() {
  local leases=/apis/coordination.k8s.io/v1/namespaces/kube-node-lease/leases renewed_at
  renewed_at=$(date -u -d "${2:-0} seconds ago" +%Y-%m-%dT%H:%M:%S.%6NZ)
  api PATCH "$leases/$1" "{\"spec\":{\"renewTime\":\"$renewed_at\"}}" >/dev/null 2>&1 ||
    api POST "$leases" "{\"metadata\":{\"name\":\"$1\"},\"spec\":{\"holderIdentity\":\"$1\",\"leaseDurationSeconds\":40,\"renewTime\":\"$renewed_at\"}}" >/dev/null
}

mark_pods_running() {
  local pods namespace name node address number=1 ready=${2:-True} nodes fallback
  pods=$(api GET "/api/v1/pods?labelSelector=${1:-}" | jq -c '.items[]')
  [ -n "$pods" ] || return 0
  read -ra nodes <<<"$(api GET /api/v1/nodes | jq -j '.items[] | select(.spec.unschedulable | not).metadata.name + " "')"
  # The server did not answer. A division by zero would end the caller, even one that ignores errors.
  [ ${#nodes[@]} -gt 0 ] || return 1
  while read -r pod; do
    [ -n "$pod" ] || continue
    namespace=$(jq -r .metadata.namespace <<<"$pod") name=$(jq -r .metadata.name <<<"$pod")
    node=$(jq -r '.spec.nodeName // ""' <<<"$pod")
    number=$((number + 1))
    if [ -z "$node" ]; then
      # A DaemonSet's pods name their node in their node affinity.
      fallback=${nodes[$((number % ${#nodes[@]}))]}
      node=$(jq -r --arg fallback "$fallback" '.spec.affinity.nodeAffinity.requiredDuringSchedulingIgnoredDuringExecution.nodeSelectorTerms[0].matchFields[0].values[0] // $fallback' <<<"$pod")
      api POST "/api/v1/namespaces/$namespace/pods/$name/binding" "{\"apiVersion\":\"v1\",\"kind\":\"Binding\",\"metadata\":{\"name\":\"$name\"},\"target\":{\"kind\":\"Node\",\"name\":\"$node\"}}" >/dev/null
    fi
    address=10.244.1.$number
    api PATCH "/api/v1/namespaces/$namespace/pods/$name/status" "{\"status\":{\"phase\":\"Running\",\"podIP\":\"$address\",\"podIPs\":[{\"ip\":\"$address\"}],
      \"conditions\":[{\"type\":\"Ready\",\"status\":\"$ready\"},{\"type\":\"ContainersReady\",\"status\":\"$ready\"}]}}" >/dev/null
  done <<<"$pods"
}

# kubelets NODE…: simulates the kubelets of these nodes until killed: removes terminating pods and runs new ones.
# They write nothing while there is nothing to do, which would keep the API server and a core busy.
kubelets() {
  local pod
  while :; do
    api GET /api/v1/pods | jq -r '.items[] | select(.metadata.deletionTimestamp and (.spec.nodeName | IN($ARGS.positional[]))).metadata |
      "\(.namespace)/pods/\(.name)"' --args "$@" |
      while read -r pod; do api DELETE "/api/v1/namespaces/$pod" '{"gracePeriodSeconds":0}' >/dev/null; done
    mark_pods_running '&fieldSelector=status.phase%3DPending'
    sleep 0.5
  done 2>/dev/null || true
}

# workload KIND NAMESPACE NAME REPLICAS LABELS: creates a workload of placeholder pods.
workload() {
  local replicas="" kind=${1,,}s
  [ "$1" = DaemonSet ] || replicas="\"replicas\":$4,"
  api POST "/apis/apps/v1/namespaces/$2/$kind" "{\"metadata\":{\"name\":\"$3\",\"labels\":$5},\"spec\":{$replicas\"selector\":{\"matchLabels\":$5},
    \"template\":{\"metadata\":{\"labels\":$5},\"spec\":{\"tolerations\":[{\"operator\":\"Exists\"}],\"containers\":[{\"name\":\"c\",\"image\":\"none\"}]}}}}" >/dev/null
}
