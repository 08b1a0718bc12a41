# shellcheck shell=bash
# A running cluster for tests of operations (see tests/labs/cluster-lab). The caller has set WORK, LAB and BAREPLANE_BIN.
#
#   cluster_lab SIZE [VERSION]       brings it up, and writes its document to $WORK/platform.yaml
#   flow NAME ARG…                   runs scripts/NAME against it
#   observed COMMAND…                runs the command while clients use the API, and etcd's members are watched
#   kill_at_steps N COMMAND…         kills the command after every Nth new step, and runs it again
#
# With KEEP_LAB=name the lab has that name and outlives the test, and the next test uses it as it is.

uses oracles kubernetes

CLUSTER_LAB=${KEEP_LAB:-${LAB:-bphosts}}
CLUSTER_STATE=${TMPDIR:-/tmp}/bareplane-$CLUSTER_LAB
LAB_SSH_CONFIG=$CLUSTER_STATE/ssh_config
LAB_KUBECONFIG=$CLUSTER_STATE/admin.conf
LAB_VIP=10.79.3.100
# The commands that the flows run. Naming them here also makes the runner repeat a test when one has changed.
CLUSTER_COMMANDS=(calico-cidr cert-expiry cluster-download cluster-flow cluster-verify etcd-check ha-drill ha-notify
  ha-vipcheck hosts-render inventory kubeadm-init kubeadm-join kubeadm-reconfigure kubeadm-renew kubeadm-restore
  kubeadm-upgrade lb-apply lb-render lb-stats net-plan node-agents node-prep node-replace node-roll node-step repo-setup
  runtime-config ssh-fan vip-status)

cluster() { LAB=$CLUSTER_LAB BAREPLANE_BIN=${BAREPLANE_BIN:-} "$ROOT/tests/labs/cluster-lab" "$@"; }
hosts() { LAB=$CLUSTER_LAB BAREPLANE_BIN=${BAREPLANE_BIN:-} "$ROOT/tests/labs/hosts-lab" "$@"; }
flow() { cluster flow "$@"; }
cluster_settled() { cluster settled; }
# client COMMAND…: runs a program of this machine on the hosts' network.
client() { nsenter --net="/run/netns/$CLUSTER_LAB-sw" -- "$@"; }
# kubectl ARG…: asks through the virtual address, as the administrator.
kubectl() { client "$KUBERNETES/bin/kubectl" --kubeconfig "$LAB_KUBECONFIG" --cache-dir "$CLUSTER_STATE/kubectl" "$@"; }
# lab_hosts ROLE [FIELD]: prints the names of the hosts with this role, or another field.
lab_hosts() { jq -r --arg role "$1" --arg field "${2:-name}" 'select(.roles | index($role))[$field]' "$CLUSTER_STATE/hosts.ndjson"; }

cluster_lab() {
  PATH=$BAREPLANE_BIN:$PATH
  # Benchmarks and the demo call cluster_down from their own traps.
  if declare -F end_test >/dev/null; then
    is_root || skip "hosts need root"
    trap 'status=$?; cluster_down; end_test $status' EXIT
    # After a failure, end_test would remove a kept lab that is named like the balancers' lab.
    [ "${KEEP_LAB:-}" != "$LAB" ] || STATE=""
  fi
  { [ -n "${KEEP_LAB:-}" ] && [ -e "$CLUSTER_STATE/document.yaml" ]; } || cluster up "$@"
  cp "$CLUSTER_STATE/document.yaml" "$WORK/platform.yaml"
}

cluster_down() { [ -n "${KEEP_LAB:-}" ] || cluster down || true; }

set_kubernetes() { sed -i "s/^  kubernetes: .*/  kubernetes: \"$1\"/" "$WORK/platform.yaml"; }
# add_cluster_setting 'KEY: VALUE': sets a key of the document's `cluster`.
add_cluster_setting() {
  SETTING=$1 awk 'BEGIN {key = "  " ENVIRON["SETTING"]; sub(/:.*/, ":", key)}
    /^[a-z]/ {section = $1}
    section != "cluster:" || index($0, key) != 1
    /^cluster:/ {print "  " ENVIRON["SETTING"]}' "$WORK/platform.yaml" >"$WORK/platform.new"
  mv "$WORK/platform.new" "$WORK/platform.yaml"
}

# Prints what a refused operation must leave as it is: each host's boot, configuration, packages and daemons, and which
# nodes are cordoned. The daemons exclude the API servers, which restart by themselves while their etcd is down.
cluster_fingerprint() {
  local name
  for name in $(jq -r .name "$CLUSTER_STATE/hosts.ndjson"); do
    hosts exec "$name" sh -c 'hostname; cat /proc/sys/kernel/random/boot_id
      for name in kubelet containerd etcd haproxy keepalived; do pgrep -ox $name; done
      find /etc /var/lib/dpkg/status /var/lib/kubelet/config.yaml /var/lib/kubelet/kubeadm-flags.env -type f -exec cksum {} + 2>/dev/null | sort -k3'
  done
  kubectl get nodes -o jsonpath='{range .items[*]}{.metadata.name} {.spec.unschedulable}{"\n"}{end}'
}

is_etcd_stopped() { ! hosts exec "$1" pgrep -x etcd; }
is_etcd_healthy() { hosts exec "$1" curl -fs --max-time 5 http://127.0.0.1:2381/health; }
is_api_ready() { client curl -fs --noproxy '*' --max-time 5 --cacert "$CLUSTER_STATE/ca.crt" "https://$1:6443/readyz"; }
is_api_unready() { ! is_api_ready "$1"; }
host_address() { jq -r --arg name "$1" 'select(.name == $name).ip' "$CLUSTER_STATE/hosts.ndjson"; }

# stop_etcd_member HOST: returns when the host's API server has noticed, so that the balancers avoid it.
stop_etcd_member() {
  hosts exec "$1" mv /etc/kubernetes/manifests/etcd.yaml /root/etcd.yaml
  { wait_for 90 is_etcd_stopped "$1" && wait_for 60 is_api_unready "$(host_address "$1")"; } || die 3 "etcd on $1 did not stop"
}

# An API server has a connection to etcd for each resource, and is ready before all of them have reconnected.
has_reconnected() { kubectl --server "https://$(host_address "$1"):6443" --request-timeout 2s get configmaps,secrets,nodes,pods,leases; }

start_etcd_member() {
  hosts exec "$1" mv /root/etcd.yaml /etc/kubernetes/manifests/etcd.yaml
  { wait_for 90 is_etcd_healthy "$1" && wait_for 120 cluster_settled && wait_for 60 has_reconnected "$1"; } ||
    die 3 "etcd on $1 did not return"
}

# cut_pod_network HOST [MATCH]: drops the pods' packets that reach the host, plain or in VXLAN, or those that match.
cut_pod_network() {
  hosts exec "$1" nft -f - <<END
table ip cut { chain arrival { type filter hook prerouting priority -400
  iifname eth0 ip saddr 10.244.0.0/16 ${2:-} drop
  iifname eth0 ip daddr 10.244.0.0/16 ${2:-} drop
  udp dport 4789 ${2:-} drop
}; }
END
}
mend_pod_network() { hosts exec "$1" nft delete table ip cut; }

# as_client COMMAND…: runs it with the CPU weight of a control plane. Outside the lab's cgroup, a process waits for
# seconds while the hosts are busy, and a client would count that as timeouts.
as_client() (
  for group in /sys/fs/cgroup{/cpu,}/"$CLUSTER_LAB"/client; do
    [ -d "${group%/*}" ] || continue
    mkdir -p "$group"
    [ ! -e "$group/cpu.shares" ] || echo 3072 >"$group/cpu.shares"
    [ ! -e "$group/cpu.weight" ] || echo 300 >"$group/cpu.weight"
    echo $BASHPID >"$group/cgroup.procs"
  done
  "$@"
)

# observed COMMAND…: returns the command's status. The records of `ha-drill observe` are then in $WORK/observed.ndjson,
# and the result of quorum.py in $WORK/quorum.json. The command may be a function, so ha-drill runs a reader instead,
# which ends when the command has. OBSERVED_URL adds a client of an application.
observed() {
  local status=0 drill watcher members
  mapfile -t members < <(lab_hosts etcd ip)
  rm -f "$WORK"/observ{ing,ed.fifo}
  mkfifo "$WORK/observed.fifo"
  # Both watchers read until this descriptor is closed, which also happens if the caller dies.
  exec 7<>"$WORK/observed.fifo"
  # shellcheck disable=SC2016 # for the inner shell
  (exec 7>&- && as_client client ha-drill observe --kubeconfig "$LAB_KUBECONFIG" ${OBSERVED_URL:+--url "$OBSERVED_URL"} -- sh -c 'exec <"$0" && : >"$1" && cat' \
    "$WORK/observed.fifo" "$WORK/observing" >"$WORK/observed.ndjson" 2>"$WORK/observed.log") &
  drill=$!
  (exec 7>&- && as_client client python3 -B "$ROOT/tests/labs/quorum.py" "$CLUSTER_STATE"/etcd-{ca.crt,client.pem} "${members[@]}" \
    <"$WORK/observed.fifo" >"$WORK/quorum.json") &
  watcher=$!
  wait_for 60 has_observer_begun "$drill" || true
  [ -e "$WORK/observing" ] || { say "the clients did not start: $(cat "$WORK/observed.log")" && exec 7>&- && return 125; }
  "$@" 7>&- || status=$?
  exec 7>&-
  wait_child 120 "$drill" || true
  wait_child 30 "$watcher" || true
  return $status
}
has_observer_begun() { [ -e "$WORK/observing" ] || has_exited "$1"; }

# observation FILTER: applies the jq filter to the summary of the last `observed`.
observation() { jq -r "select(.record == \"drill-observation\") | $1" "$WORK/observed.ndjson"; }
observation_text() {
  observation '"\(.failed) of \(.requests) requests failed, \(.clients | map(.retries) | add) retried as the server asked; longest gap \(.longest_gap_ms | round) ms" +
    ([.applications[]? | "; \(.failed) of \(.requests) to the application"] | add // "")'
}

# Asserts that the clients of the last `observed` saw no failure, and that etcd kept its quorum.
assert_no_failed_request() {
  [ "$(observation 'all(., .applications[]?; .requests > 0 and .failed == 0)')" = true ] ||
    fail "requests failed: $(cat "$WORK/observed.log" && head -n 10 "$WORK/observed.ndjson" && tail -n 1 "$WORK/observed.ndjson")"
  [ "$(jq .has_lost_quorum "$WORK/quorum.json")" = false ] || fail "etcd lost its quorum: $(cat "$WORK/quorum.json")"
  echo "observed: $(observation_text)"
}

# kill_at_steps N COMMAND…: kills the command's process group at every Nth successful step that it has not printed before,
# and starts it again, until it exits by itself. Returns that status, prints the output of all runs, and sets KILLED to the
# number of kills. SEED chooses the first of them. Steps differ by their record without its numbers, times and host. With
# SOAK=1 the host counts too, and N is 1.
kill_at_steps() {
  local -A seen=()
  local interval=$1 line chunk step is_killed status
  shift
  [ -z "${SOAK:-}" ] || interval=1
  KILLED=0
  while [ $KILLED -lt 200 ]; do
    rm -f "$WORK/steps.fifo"
    mkfifo "$WORK/steps.fifo"
    job print_to "$WORK/steps.fifo" "$@"
    is_killed="" line=""
    while :; do
      status=0
      IFS= read -r -t 1 -u 6 chunk || status=$?
      line+=$chunk
      # A timeout. A daemon that the command has started may keep the pipe open.
      [ $status -le 128 ] || { is_child "$JOB" && continue; }
      [ $status = 0 ] || break
      printf '%s\n' "$line"
      if [[ $line == *'"record":"step"'* && $line == *'"ok":true'* ]]; then
        step=$line
        [[ -n ${SOAK:-} || ! $step =~ \"host\":\"[^\"]+\" ]] || step=${step/"${BASH_REMATCH[0]}"/\"host\"}
        while [[ $step =~ \"[a-z_]+\":([0-9.]+|\"[0-9]{4}-[0-9-]{5}T[^\"]*\") ]]; do step=${step/"${BASH_REMATCH[0]}"/}; done
        if [ -z "${seen[$step]:-}$is_killed" ] && (((${#seen[@]} + ${SEED:-1}) % interval == 0)); then
          ! kill -KILL -- "-$JOB" 2>/dev/null || is_killed=yes
        fi
        seen[$step]=yes
      fi
      line=""
    done 6<"$WORK/steps.fifo"
    status=0
    wait_child 600 "$JOB" 2>/dev/null || status=$?
    { [ -n "$is_killed" ] && [ $status = 137 ]; } || return $status
    KILLED=$((KILLED + 1))
  done
  say "not finished after $KILLED kills: $*"
  return 124
}
print_to() { "${@:2}" >"$1"; }
