# shellcheck shell=bash disable=SC2154 # cluster-up and lib/cluster.sh set the variables
# The parts of cluster-up that set up hosts and join them. `chosen` lists the selected hosts that a part works on.

# choose_hosts PART
choose_hosts() {
  case $1 in
    hosts | monitoring | logging) cp "$WORK/all" "$WORK/chosen" ;;
    upgrade | reconfigure) cp "$WORK/joined" "$WORK/chosen" ;;
    repositories | runtime) cp "$WORK/nodes" "$WORK/chosen" ;;
    packages) with_role chosen all 'control-plane|worker|lb' ;;
    nodes) with_role chosen all 'control-plane|worker|etcd|lb' ;;
    balancers) cp "$WORK/balancers" "$WORK/chosen" ;;
    init) except chosen seed joined ;;
    join) cp "$WORK/unjoined" "$WORK/chosen" ;;
    backup) cp "$WORK/planes" "$WORK/chosen" ;;
    addons | updates) cp "$WORK/seed" "$WORK/chosen" ;;
    network | verify) cp "$WORK/seed" "$WORK/chosen" && return ;;
  esac
  keep_selected chosen
  # The plan of the upgrade covers these.
  [[ $VERB == apply || ! $1 =~ repositories|packages || ! -e $WORK/upgrading ]] || except chosen chosen upgrading
}

# Whether the cluster exists, or this run has created it.
has_cluster() { in_cluster "$seed" || { [ "$VERB" = apply ] && grep -qFf "$WORK/seed" "$WORK/selected"; }; }

part_hosts() { continuing run_command chosen hosts-render "$VERB" --host '{name}' "$DIR/platform.yaml"; }

set_up_repositories() { run_command "$1" repo-setup "$VERB" --host '{name}' "${REPOSITORY_ARGS[@]}" "$DIR/platform.yaml"; }

part_repositories() {
  [ -n "$KEY" ] || say "no --key: the Kubernetes repository stays as it is"
  [ ${#REPOSITORY_ARGS[@]} = 0 ] || set_up_repositories chosen
}

part_packages() {
  among chosen-nodes chosen nodes
  among chosen-balancers chosen balancers
  except chosen-new chosen-nodes joined
  among chosen-joined chosen-nodes joined
  run_step chosen-new containerd "$VERB" "$CONTAINERD"
  # A node that has joined gets another containerd only in the rolling upgrade.
  run_step chosen-joined containerd "$VERB"
  # repo-setup holds containerd at the version that is installed now.
  if [ "$VERB" = apply ] && [ -n "$DOCKER_KEY" ] && is_selected repositories; then set_up_repositories chosen-new; fi
  run_step chosen-balancers programs "$VERB" /usr/sbin/haproxy,/usr/sbin/keepalived
  run_step chosen-nodes packages "$VERB" '{kubernetes}' "$version"
}

part_nodes() {
  with_role prepared chosen 'control-plane|worker|etcd'
  among chosen-balancers chosen balancers
  continuing run_command prepared node-prep "$VERB" --host '{name}' "$DIR/platform.yaml"
  continuing run_command chosen-balancers node-prep "$VERB" --host '{name}' --only firewall,hostname,time "$DIR/platform.yaml"
}

part_runtime() {
  local args=()
  [ "$VERB" = plan ] || args=(--restart)
  continuing run_command chosen runtime-config "$VERB" --host '{name}' "${args[@]}" "$DIR/platform.yaml"
}

part_balancers() {
  [ -s "$WORK/chosen" ] || return 0
  run_step seed ca "$VERB" "$seed"
  if [ "$VERB" = apply ]; then
    output_of seed cat /etc/kubernetes/pki/ca.crt >"$WORK/ca.crt"
    chmod 0644 "$WORK/ca.crt"
    fan chosen copy "$WORK/ca.crt" /etc/kubernetes/pki/ca.crt
  fi
  # One at a time: while one balancer reloads, the other serves. If one fails, the others stay as they are.
  local SERIAL=()
  [ "$VERB" = plan ] || SERIAL=(--serial 1 --max-fail 0)
  run_step chosen balancer "$VERB" '{name}' "${COMMANDS:-/usr/local/bin}"
}

# In a plan, kubeadm's commands warn of what the earlier parts would bring.
hide_expected_warnings() {
  [ "$VERB" = plan ] || return 0
  # shellcheck disable=SC2016 # backquotes of the hints
  HIDDEN_MESSAGES='^hint: .*`(repo-setup|runtime-config) apply`'
  ! is_selected packages || HIDDEN_MESSAGES+='|^kubeadm-(init|join): (kubeadm|kubelet)-version: '
  ! is_selected runtime || HIDDEN_MESSAGES+='|^kubeadm-(init|join): runtime: '
}

part_init() {
  local HIDDEN_MESSAGES=""
  hide_expected_warnings
  continuing run_command chosen kubeadm-init "$VERB" --host '{name}' "${EXTRA[@]}" "$DIR/platform.yaml" "${KUBEADM_ARGS[@]}"
}

# The credentials copied to joining hosts are secret, so they are removed on every exit.
remove_credentials() { ssh_fan with-credentials run -- rm -f "$DIR/credentials.json" >/dev/null; }

join_hosts() {
  continuing run_step "$1" join apply --host '{name}' --credentials "$DIR/credentials.json" "${EXTRA[@]}" "$DIR/platform.yaml" "${KUBEADM_ARGS[@]}"
}

part_join() {
  local name credentials=/var/lib/bareplane/kubeadm/credentials.json HIDDEN_MESSAGES=""
  [ -s "$WORK/chosen" ] || return 0
  if [ "$VERB" = plan ]; then
    hide_expected_warnings
    run_command chosen kubeadm-join plan --host '{name}' "$DIR/platform.yaml" "${KUBEADM_ARGS[@]}"
    return
  fi
  # Renew the credentials if they expire soon. They travel through a private file.
  ssh_fan seed run -- "$BIN/kubeadm-join" status --credentials $credentials --min-ttl 15m >/dev/null 2>&1 ||
    run_step seed renew apply --host '{name}' --out $credentials "$DIR/platform.yaml" >/dev/null
  (umask 077 && output_of seed cat $credentials >"$WORK/credentials.json")
  cp "$WORK/chosen" "$WORK/with-credentials"
  at_exit remove_credentials
  fan chosen copy "$WORK/credentials.json" "$DIR/credentials.json"
  # Control planes join one at a time, since each adds an etcd member.
  among joining-planes chosen planes
  share_keys joining-planes
  for name in $(names_of joining-planes); do
    pick joining joining-planes ".name == \"$name\""
    join_hosts joining
  done
  except joining chosen planes
  join_hosts joining
}

part_network() {
  [ -n "$CALICO" ] || return 0
  # The API may have been out of reach at the start.
  if [ "$VERB" = apply ] && in_cluster "$seed" && [ ! -e "$WORK/pools.json" ]; then
    compare_pools
    check_calico_version
    report_differences
  fi
  if has_cluster; then
    run_step seed manifest "$VERB" "$DIR/calico.yaml"
  elif [ "$VERB" = plan ]; then
    print_change "$seed" "$DIR/calico.yaml" create
    has_differences=1
  fi
}

# print_change HOST PATH ACTION
print_change() {
  jq -nc --arg host "$1" --arg path "$2" --arg action "$3" \
    '{record: "change", $host, target: $host, $path, $action, before_sha256: null, after_sha256: null, diff: null}'
}

# Prints what cluster-verify finds wrong, except on hosts that were left out or not selected. Fails if there is any.
# shellcheck disable=SC2016 # for jq
verify_once() {
  local VERB=apply status=0 args=(run --kubeconfig /etc/kubernetes/admin.conf)
  [ -z "$SKIP" ] || args+=(--skip "$SKIP")
  if [ -s "$WORK/balancers" ]; then
    ssh_fan balancers run --records -- "$BIN/vip-status" 2>/dev/null | grep -v '^{"record":"ssh-result"' >"$WORK/vip.ndjson" || true
    fan seed copy "$WORK/vip.ndjson" "$DIR/vip.ndjson"
    args+=(--vip "$DIR/vip.ndjson")
  fi
  (run_command seed cluster-verify "${args[@]}" "$DIR/platform.yaml") >"$WORK/verdict" || status=$?
  [ $status != 0 ] || return 0
  except ignored documented selected
  jq -sc --slurpfile ignored "$WORK/ignored" 'INDEX($ignored[]; .name) as $is_ignored | .[]
    | select(.record != "finding" or ((.status | IN("fail", "unknown")) and ($is_ignored[.target] | not)))' "$WORK/verdict" >"$WORK/relevant"
  cat "$WORK/relevant"
  [ $status = 1 ] && [ ! -s "$WORK/relevant" ] && grep -q '"record":"finding"' "$WORK/verdict" || return $status
}

part_verify() {
  local status deadline=$SECONDS
  has_cluster || return 0
  # Nodes that have just joined need time to pull the network plugin's images.
  except new-nodes nodes joined
  keep_selected new-nodes
  [ "$VERB" = plan ] || [ ! -s "$WORK/new-nodes" ] || deadline=$((SECONDS + 300))
  while true; do
    status=0
    (verify_once) >"$WORK/unverified" 2>"$WORK/verify-messages" || status=$?
    [[ $status == [13] && $SECONDS -lt $deadline ]] || break
    sleep 2
  done
  cat "$WORK/verify-messages" >&2
  cat "$WORK/unverified"
  [ $status -le 1 ] || exit $status
  [ $status = 0 ] || has_differences=1
}

# Saves the administrator's kubeconfig with --kubeconfig-out, or else says how to get one.
save_kubeconfig() {
  local action=create
  if [ -z "$KUBECONFIG_OUT" ]; then
    if [ "$VERB" = apply ] && has_cluster && is_selected init && { [ "$FORMAT" = text ] || ! in_cluster "$seed"; }; then
      CLOSING_LINE="for a kubeconfig, add --kubeconfig-out FILE or see cluster-kubeconfig(1)"
    fi
    return
  fi
  progress kubeconfig
  [ ! -e "$KUBECONFIG_OUT" ] || action=update
  if has_cluster; then
    (umask 077 && output_of seed cat /etc/kubernetes/admin.conf >"$WORK/admin.conf")
    ! cmp -s "$WORK/admin.conf" "$KUBECONFIG_OUT" || [ "$(stat -c %a -- "$KUBECONFIG_OUT")" != 600 ] || return 0
  elif [ "$VERB" = apply ]; then
    die 1 "the cluster does not exist yet, so $KUBECONFIG_OUT was not written"
  fi
  if [ "$VERB" = apply ]; then
    staged_kubeconfig=$(mktemp -- "$KUBECONFIG_OUT.XXXXXX") || exit 3
    at_exit remove_staged_kubeconfig
    cat "$WORK/admin.conf" >"$staged_kubeconfig" && mv -- "$staged_kubeconfig" "$KUBECONFIG_OUT" || exit 3
    CLOSING_LINE="use the cluster with: export KUBECONFIG=$(printf %q "$KUBECONFIG_OUT")"
  else
    has_differences=1
  fi
  print_change localhost "$KUBECONFIG_OUT" $action
}
remove_staged_kubeconfig() { rm -f -- "$staged_kubeconfig"; }
