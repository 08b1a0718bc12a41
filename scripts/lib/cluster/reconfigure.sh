# shellcheck shell=bash disable=SC2154 # cluster-up and lib/cluster.sh set the variables
# The part `reconfigure` of cluster-up: rolls changed settings out to the nodes that have joined. kubeadm-reconfigure(1)
# decides what each node needs, and node-roll(1) when it may get it.
#
# The cluster's ConfigMaps follow each roll, so that they only ever hold settings with which the nodes have started.

preflight_reconfigure() {
  is running && is allowed || return 0
  decide reconfigured
  install_commands reconfigured kubeadm-reconfigure
  judge node-settings run_command reconfigured kubeadm-reconfigure plan --only node "${NODE_ARGS[@]}"
  judge cluster-settings run_command reconfigured,seed kubeadm-reconfigure plan --only cluster "${NODE_ARGS[@]}"
  if is allowed && has changing; then judge guard node_roll changing guard --name reconfigure; fi
}

# roll_settings HOSTS [KEYS [OPTION]]: changes each node that needs it, and then the cluster's objects.
roll_settings() {
  local args=(--only node --ignore-findings ${2:+--encryption-config /dev/stdin} "${@:3}" "${NODE_ARGS[@]}") FAN_OPTIONS=()
  roll_or_abort "$1" reconfigure --check "$(command_line kubeadm-reconfigure plan "${args[@]}")" --recheck ${2:+--stdin "$2"} \
    -- kubeadm-reconfigure apply "${args[@]}"
  # The first control plane changes the objects; the others only record them.
  has reconfigured,seed || return 0
  FAN_OPTIONS=(--serial 1)
  run_command reconfigured,planes kubeadm-reconfigure apply --only cluster --ignore-findings "${NODE_ARGS[@]}"
}

remove_exported_keys() { ssh_fan planes run -- rm -f "$DIR/encryption.keys" >/dev/null; }

# Each round follows from the keys in effect on all control planes, so a rerun continues where the last one ended.
rotate_keys() {
  local name files
  at_exit remove_exported_keys
  # Three rounds, and the look that finds nothing left.
  for _ in 1 2 3 4; do
    run_command planes kubeadm-reconfigure export-keys --out "$DIR/encryption.keys"
    files=()
    for name in $(flow names planes); do
      (umask 077 && output_of "name=$name" cat "$DIR/encryption.keys" >"$WORK/keys-$name")
      files+=("$WORK/keys-$name")
    done
    remove_exported_keys
    judge key-round kubeadm-reconfigure next-keys --out "$WORK/next.keys" "$PLATFORM" "${files[@]}"
    ! is rotation-done || return 0
    if is key-removal-due; then
      run_command seed kubeadm-reconfigure rewrite-secrets
      roll_settings joined,planes "$WORK/next.keys" --prune
    else
      roll_settings joined,planes "$WORK/next.keys"
    fi
  done
  die 1 "the encryption keys did not reach every control plane; one whose join is unfinished must first join or be reset"
}

part_reconfigure() {
  is reconfiguration-due || return 0
  decide reconfiguration
  [ "$VERB" = apply ] || return 0
  roll_settings joined
  ! is rotation-due || rotate_keys
  compare reconfigured
}

# share_keys HOSTS: gives control planes that are about to join the encryption keys of the first, if it has any.
share_keys() {
  local path=/etc/kubernetes/pki/encryption.yaml
  has "$1" || return 0
  # shellcheck disable=SC2016 # for the shell there
  (umask 077 && output_of seed sh -c '[ ! -e "$0" ] || cat "$0"' $path >"$WORK/encryption.yaml")
  [ -s "$WORK/encryption.yaml" ] || return 0
  fan "$1" run -- mkdir -p "${path%/*}"
  fan "$1" copy "$WORK/encryption.yaml" $path
}
