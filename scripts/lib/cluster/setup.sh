# shellcheck shell=bash disable=SC2154 # cluster-up and lib/cluster.sh set the variables
# The parts of cluster-up that set up hosts and join them. The group `chosen` has the hosts that a part works on.

part_hosts() { continuing run_command chosen hosts-render "$VERB" "${HOST_ARGS[@]}"; }

# set_up_repositories new|joined
set_up_repositories() { with "$1-repository-args" run_command "chosen,$1" repo-setup "$VERB" "${HOST_ARGS[@]}"; }
part_repositories() { set_up_repositories new && set_up_repositories joined; }

part_packages() {
  with containerd run_step chosen,new containerd "$VERB"
  # A node that has joined gets another containerd only in the rolling upgrade.
  run_step chosen,joined containerd "$VERB"
  ! is containerd-hold-due || set_up_repositories new
  run_step chosen,balancers programs "$VERB" /usr/sbin/haproxy,/usr/sbin/keepalived
  run_step chosen,nodes packages "$VERB" '{kubernetes}' "$KUBERNETES"
}

part_nodes() {
  continuing run_command chosen,prepared node-prep "$VERB" "${HOST_ARGS[@]}"
  continuing run_command chosen,balancers node-prep "$VERB" --only firewall,hostname,time "${HOST_ARGS[@]}"
  continuing run_command chosen,only-balancers,permissive node-prep "$VERB" --only selinux "${HOST_ARGS[@]}"
}

# Nodes that have joined change in a roll. Containers keep running while containerd restarts, so it needs no drain, and
# the only control plane stays up.
part_runtime() {
  local restart=() ALLOW_DOWNTIME=(--allow-downtime)
  [ "$VERB" = plan ] || restart=(--restart)
  continuing run_command chosen,new runtime-config "$VERB" "${restart[@]}" "${HOST_ARGS[@]}"
  judge runtime run_command chosen,joined runtime-config plan "${HOST_ARGS[@]}"
  has restarting || return 0
  roll_or_abort restarting runtime --check "$(command_line runtime-config plan "${HOST_ARGS[@]}") >/dev/null" --recheck \
    -- runtime-config apply --restart "${HOST_ARGS[@]}"
}

part_balancers() {
  local FAN_OPTIONS=()
  has chosen || return 0
  run_step seed ca "$VERB" '{name}'
  if [ "$VERB" = apply ]; then
    (umask 022 && output_of seed cat /etc/kubernetes/pki/ca.crt >"$WORK/ca.crt")
    fan chosen copy "$WORK/ca.crt" /etc/kubernetes/pki/ca.crt
    # While one balancer reloads, the other serves. If one fails, the others stay as they are.
    FAN_OPTIONS=(--serial 1 --max-fail 0)
  fi
  run_step chosen balancer "$VERB" '{name}' "$INSTALLED_BIN"
}

part_init() { continuing slowly run_command chosen kubeadm-init "$VERB" "${NODE_ARGS[@]}" "${KUBEADM_ARGS[@]}"; }

remove_credentials() { ssh_fan seen,selected,joining run -- rm -f "$DIR/credentials.json" >/dev/null; }
join_hosts() { continuing slowly run_step "$1" join apply --credentials "$DIR/credentials.json" "${NODE_ARGS[@]}" "${KUBEADM_ARGS[@]}"; }

part_join() {
  local name credentials=/var/lib/bareplane/kubeadm/credentials.json
  has chosen || return 0
  [ "$VERB" = apply ] || { run_command chosen kubeadm-join plan "${HOST_ARGS[@]}" "${KUBEADM_ARGS[@]}" && return; }
  # Renew the credentials if they expire soon. They travel through a private file.
  ssh_fan seed run -- "$BIN/kubeadm-join" status --credentials $credentials --min-ttl 15m >/dev/null 2>&1 ||
    run_step seed renew apply --out $credentials "${HOST_ARGS[@]}" >/dev/null
  (umask 077 && output_of seed cat $credentials >"$WORK/credentials.json")
  at_exit remove_credentials
  fan chosen copy "$WORK/credentials.json" "$DIR/credentials.json"
  share_keys chosen,planes
  # Control planes join one at a time, since each adds an etcd member.
  for name in $(flow names chosen,planes); do join_hosts "name=$name"; done
  join_hosts chosen,workers
}

part_network() {
  install_addons
  [ -n "$CALICO" ] || return 0
  # The API may have been out of reach at the start.
  if [ "$VERB" = apply ] && is pools-due; then
    compare_pools
    ! is calico-compared || compare_calico calico-versions
    decide report-differences
  fi
  if is present; then run_step seed manifest "$VERB" "$DIR/calico.yaml"; elif [ "$VERB" = plan ]; then decide plan-manifest; fi
}

# Only systemd knows which schedules are valid.
preflight_backup() { ! is schedule-custom || judge differences run_step selected,planes backup-timer check "${BACKUP_TIMER_ARGS[@]}"; }
part_backup() { run_step chosen backup-timer "$VERB" "${BACKUP_TIMER_ARGS[@]}"; }

verify_once() {
  local args=()
  if has balancers; then
    judge answers quietly ssh_fan balancers run --records -- "$BIN/vip-status" >"$WORK/vip.ndjson"
    strictly fan seed copy "$WORK/vip.ndjson" "$DIR/vip.ndjson"
    args+=(--vip "$DIR/vip.ndjson")
  fi
  verify_cluster "${args[@]}"
}

part_verify() {
  local status deadline
  is present || return 0
  deadline=$((SECONDS + $(flow get verify-timeout)))
  while true; do
    status=0
    (verify_once) >"$WORK/unverified" 2>"$WORK/verify-messages" || status=$?
    [[ $status == [13] && $SECONDS -lt $deadline ]] || break
    sleep 2
  done
  cat "$WORK/verify-messages" >&2
  cat "$WORK/unverified"
  [ $status -le 1 ] || exit $status
  [ $status = 0 ] || decide pending
  if [ "$status $VERB" = "0 apply" ] && has selected,new; then run_step seed spread-dns apply; fi
  # shellcheck disable=SC2034 # for verify_traffic
  is_traffic_due=yes
  # On a broken pod network the add-ons would time out, and end the run before its last check.
  if [[ " ${parts[*]} " == *" addons "* ]] && has new; then verify_traffic; fi
}

save_kubeconfig() {
  [ -z "$KUBECONFIG_OUT" ] || progress kubeconfig
  if [ -n "$KUBECONFIG_OUT" ] && is present; then judge kubeconfig output_of seed cat /etc/kubernetes/admin.conf; else decide kubeconfig; fi
}
