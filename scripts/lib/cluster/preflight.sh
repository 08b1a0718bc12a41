# shellcheck shell=bash disable=SC2154 # cluster-up and lib/cluster.sh set the variables
# The preflight of cluster-up: finds all that is missing for the selected parts, and compares the running cluster with
# the document. It writes nothing outside the hosts' /run/bareplane, and continues after each problem as far as it can.

seed_kubectl() { output_of seed kubectl --kubeconfig /etc/kubernetes/admin.conf --request-timeout 10s "$@" 2>/dev/null; }

# Downloads what is wanted so far, and puts the files for the hosts into $WORK/files.
stage_files() {
  with download-args judge downloads cluster-download "$PLATFORM"
  decide files
  CALICO=$(flow get calico-manifest)
  [ -z "$CALICO" ] || (umask 022 && calico-cidr set --platform "$PLATFORM" "$CALICO" >"$WORK/files/calico.yaml")
}

# Checks that the hosts have the commands of the selected parts, or can run the local ones.
check_commands() {
  if [ -z "$COMMANDS" ]; then
    install_commands selected repo-setup node-step
    judge missing run_step selected runnable plan repo-setup
  else
    with needed-commands judge missing run_step selected commands plan '{roles}'
  fi
}

# check_sources HOSTS QUERY: checks the keys, and that the repositories will have the packages that the hosts lack.
check_sources() { with "$2" judge missing run_step "selected,$1" sources plan; }

# Checks the package sources, and downloads what the hosts and the cluster turn out to lack.
find_sources() {
  check_sources new new-source-args
  check_sources joined joined-source-args
  check_sources only-balancers balancer-source-args
  decide keys
  if [ -z "$CALICO" ] && is calico-compared; then compare_calico calico-demand; else decide calico-demand; fi
  [ -n "$(flow get download-args)" ] || return 0
  stage_files
  copy_documents
  ! is key-new || check_sources new new-source-args
}

# ask_for_holders ARG…: asks the network who has the virtual addresses.
ask_for_holders() {
  install_commands balancers vip-status
  judge vips quietly ssh_fan balancers run --records -- "$BIN/vip-status" "$@"
}

# compare HOSTS: collects the differences between these nodes and the documents.
compare() {
  judge differences run_command "$1,planes" kubeadm-init plan "${NODE_ARGS[@]}"
  judge differences run_command "$1,workers" kubeadm-join plan "${NODE_ARGS[@]}"
}

compare_pools() {
  is pools-due && seed_kubectl get ippools.crd.projectcalico.org -o json >"$WORK/pools.json" || return 0
  judge pools calico-cidr check --pools "$WORK/pools.json" "$WORK/files/calico.yaml"
}

list_calico() {
  is running && seed_kubectl get pods,daemonsets --all-namespaces --selector 'k8s-app in (calico-node,canal)' --no-headers \
    -o "$(flow get calico-columns)"
}

# compare_calico DECISION: compares Calico's version in the cluster, the manifest and the document.
compare_calico() {
  judge calico-workloads list_calico
  judge "$1" calico-cidr versions --platform "$PLATFORM" --installed "$WORK/calico-images" ${CALICO:+"$CALICO"}
}

compare_cluster() {
  local part
  judge differences run_step selected,nodes version plan '{kubernetes}' "$KUBERNETES"
  decide membership
  if is settings-comparable; then
    install_commands selected,joined kubeadm-init kubeadm-join
    compare selected,joined
    compare_pools
  fi
  # A kill may have left the last node of a roll out of service.
  ! is rollable || judge roll-status quietly node_roll all status
  for part in "${parts[@]}"; do ! declare -F "preflight_$part" >/dev/null || "preflight_$part"; done
  ! is calico-compared || compare_calico calico-versions
  decide unanswered
}

preflight() {
  local BIN=$TEMPORARY_BIN
  progress preflight all
  stage_sections
  if is locally-complete; then
    judge networks net-plan check "$PLATFORM"
    stage_files
  fi
  check_hosts
  load parts parts
  if is locally-complete; then
    copy_documents
    check_commands
    if is runnable; then
      find_sources
      with vip-args ask_for_holders
      ! is comparable || compare_cluster
    fi
  fi
  decide preflight
}
