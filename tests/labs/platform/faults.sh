# shellcheck shell=bash
# shellcheck disable=SC2016 # for jq and the hosts' shells
# Faults of the guide's platform, for tests/e2e/platform/whole-5-faults.sh and tests/bench/host-failures.

drill() { as_client ha-drill hosts --kubeconfig admin.conf --url "https://$LAB_VIP/" "$@" platform.yaml; }

# lab_drill INJECT HEAL OPTION…: a drill whose fault is two calls of hosts-lab.
lab_drill() {
  local lab="env LAB=$CLUSTER_LAB '$ROOT/tests/labs/hosts-lab'"
  BAREPLANE_BIN=$BAREPLANE_BIN drill --inject "$lab $1" --heal "$lab $2" "${@:3}"
}

# Runs the commands that the status prints for workloads whose pods share a node, and waits for them.
spread_workloads() {
  { bareplane status --timeout 30s platform.yaml || true; } | jq -r 'select(.check == "replicas-on-one-node").fix | split("`")[-2]' >"$WORK/spread"
  sh -e "$WORK/spread"
}

# observe_page COMMAND…: prints the counts of the page's client during the command, which may take the API away.
observe_page() {
  { as_client ha-drill observe --kubeconfig admin.conf --url "https://$LAB_VIP/" --deadline 2s -- "$@" || true; } |
    jq -c 'select(.record == "drill-observation") | {command_status, elapsed_ms} + .applications[0]'
}

# observe_without_api SECONDS: stops all API servers for that time, and goes on for twice the nodes' grace period.
observe_without_api() {
  observe_page sh -ec '
    for name in cp1 cp2 cp3; do ssh $name "mv /etc/kubernetes/manifests/kube-apiserver.yaml /root && pkill -KILL -x kube-apiserver"; done
    sleep "$0"
    if curl -fsk --max-time 5 "https://$1:6443/livez" >&2; then exit 1; fi
    for name in cp1 cp2 cp3; do ssh $name mv /root/kube-apiserver.yaml /etc/kubernetes/manifests; done
    curl -fsk --retry 100 --retry-delay 3 --retry-all-errors -o /dev/null "https://$1:6443/readyz"
    sleep 45' "$1" "$LAB_VIP"
}

observe_restore() {
  rm -f "$WORK/backup.tar"
  cluster-backup --out "$WORK/backup.tar" platform.yaml >/dev/null
  observe_page sh -ec 'cluster-restore --force --from "$0" platform.yaml >/dev/null; sleep 30' "$WORK/backup.tar"
}

# Prints what changes when a node is declared dead, or a pod is evicted.
cluster_fingerprint() {
  kubectl get nodes -o json | jq -c '.items[] | [.metadata.name, (.status.conditions[] | select(.type == "Ready").lastTransitionTime)]'
  kubectl get pods -A -o json | jq -c '.items[].metadata | select(.ownerReferences[0].kind == "ReplicaSet") | [.name, .deletionTimestamp]'
}

# observe_full_load SECONDS: runs a busy loop for each core in a pod on each node.
observe_full_load() {
  local name before
  before=$(cluster_fingerprint)
  for name in cp1 cp2 cp3 w1 w2; do
    kubectl run load-$name --image "$BUSYBOX_IMAGE" --labels app=load --overrides '{"spec": {"nodeName": "'$name'", "terminationGracePeriodSeconds": 0}}' \
      -- sh -c 'for _ in $(seq "$(nproc)"); do while :; do :; done & done; wait' >/dev/null
  done
  kubectl wait --for condition=Ready --timeout 3m pods -l app=load >/dev/null
  observe_page sleep "$1" >"$WORK/load"
  kubectl delete pods -l app=load >/dev/null
  jq -c --arg before "$before" --arg after "$(cluster_fingerprint)" '.has_kept_nodes_and_pods = ($before == $after)' "$WORK/load"
}

# black_out HOST…: cuts the power of these hosts, boots them in this order, and waits for the page and the status.
black_out() {
  local name
  for name; do hosts kill "$name"; done
  # has_restarted counts from this file's time.
  touch "$LAB_SSH_CONFIG"
  for name; do TIMEOUT_FACTOR=5 hosts on "$name"; done
  WITHOUT_OBSERVERS=yes resume_platform
  eventually 300 page
  eventually 300 is_green
}

# Zabbix and Elasticsearch do not run beside a drill, which needs their processor time.
is_green() {
  { bareplane status --timeout 30s platform.yaml || true; } | tee /dev/stderr |
    jq_check -s 'map(select(.record == "area" and (.area | IN("monitoring", "logs") | not))) | all(.status | IN("fail", "unknown") | not)'
}

# Starts a pod on cp1 that requests the page by its Service's name twice a second, and logs each result with its start.
start_service_client() {
  kubectl -n ingress run client --image "$BUSYBOX_IMAGE" --overrides '{"spec": {"nodeName": "cp1", "terminationGracePeriodSeconds": 0}}' -- sh -c '
    while sleep 0.5; do
      (start=$(date +%s); timeout 2 wget -qO /dev/null http://basket.shop.svc.cluster.local./; echo "$start $?") 2>/dev/null &
    done' >/dev/null
  kubectl -n ingress wait --for condition=Ready --timeout 3m pod/client >/dev/null
}

# Removes that pod, and prints its counts and the length in seconds of each series of failures.
end_service_client() {
  kubectl -n ingress logs client | sort -n | jq -Rnc '[inputs | split(" ") | map(tonumber)] | map(select(.[1] != 0)[0]) as $failed |
    {requests: length, failed: ($failed | length), last_status: last[1], outages_s:
      (reduce $failed[] as $time ([]; if length > 0 and $time - last[1] < 15 then .[-1][1] = $time else . + [[$time, $time]] end) | map(.[1] - .[0] + 1))}'
  kubectl -n ingress delete pod client >/dev/null
}

# post_orders NAME COUNT: sends ten POSTs a second, and prints the path and status of each.
post_orders() {
  local number
  for number in $(seq "$2"); do echo "/order-$1-$number" && sleep 0.1; done |
    xargs -P 30 -I PATH sh -c 'curl -s -o /dev/null --max-time 2 -d book -w "$0 %{http_code}\n" "https://$1$0" || true' PATH "$LAB_VIP"
}

# Prints the path of each POST that a pod has received.
received_orders() {
  local name
  for name in w1 w2; do hosts exec $name sh -c 'grep -ho "/order-.*" /var/log/pods/shop_*/*/*.log || true'; done | sort
}
