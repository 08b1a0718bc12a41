# shellcheck shell=bash disable=SC2154 # cluster-up and lib/cluster.sh set the variables
# The part `upgrade` of cluster-up: brings joined nodes to the document's Kubernetes and containerd, and the cluster to
# its Calico. kubeadm-upgrade(1) decides what each node needs, and node-roll(1) when it may get it.
#
# The order is kubeadm's: packages are downloaded, etcd is backed up, the control planes' static pods are upgraded in
# turn, then Calico, and only then each node is drained for its kubelet. So no kubelet is ever ahead of an API server.

# Calico's rollout fails if no pod was replaced for this long.
CALICO_STALL_SECONDS=600

preflight_upgrade() {
  is running || return 0
  load UPGRADE_ARGS upgrade-args
  install_commands selected,joined kubeadm-upgrade runtime-config
  judge upgrade run_command selected,joined kubeadm-upgrade plan "${UPGRADE_ARGS[@]}"
  is upgrade-guarded || return 0
  judge guard node_roll upgrading guard --name upgrade --drain
  install_commands seed kubeadm-upgrade
  judge skew run_command seed kubeadm-upgrade skew ${SELECT:+--select "$SELECT"} "${HOST_ARGS[@]}"
}

# The operator replaces the DaemonSet only after its own rollout, so the pods are watched, not just the DaemonSet.
wait_for_calico() {
  local deadline=$((SECONDS + CALICO_STALL_SECONDS))
  until compare_calico calico-rollout && is calico-current; do
    ! is calico-advancing || deadline=$((SECONDS + CALICO_STALL_SECONDS))
    [ $SECONDS -lt $deadline ] || die 3 "Calico's rollout does not advance; see \`kubectl get pods -A -l k8s-app=calico-node -o wide\`"
    sleep 2
  done
  each 2 calico-daemon-sets wait_for_daemon_set
}

# wait_for_daemon_set NAMESPACE NAME
wait_for_daemon_set() {
  wait_for $CALICO_STALL_SECONDS seed_kubectl rollout status --timeout 8s --namespace "$1" "daemonset/$2" ||
    die 3 "the new pods of $1/$2 do not become ready"
}

# roll_nodes HOSTS STAGE OPTION…: runs kubeadm-upgrade up to that stage on each node that needs it.
roll_nodes() {
  is node-upgrade-due && has "selected,$1" || return 0
  roll "$1" --name "upgrade/$2" --check "$(command_line kubeadm-upgrade plan --stop-after "$2" "${UPGRADE_ARGS[@]}")" "${@:3}" \
    -- kubeadm-upgrade apply --stop-after "$2" "${UPGRADE_ARGS[@]}"
}

part_upgrade() {
  is upgrade-due || return 0
  [ "$VERB" = apply ] || { decide upgrade-plan && return; }
  slowly run_command upgrading kubeadm-upgrade apply --stop-after prepare "${UPGRADE_ARGS[@]}"
  if is backup-due; then
    install_commands seed etcd-check
    slowly run_command seed etcd-check backup --dir "$BACKUP_DIR" --label before-upgrade
  fi
  roll_nodes joined,planes control-plane
  if is calico-due; then
    run_step seed manifest apply "$DIR/calico.yaml"
    wait_for_calico
    decide calico-done
  fi
  roll_nodes joined node --drain
}
