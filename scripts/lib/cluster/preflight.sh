# shellcheck shell=bash disable=SC2154 # cluster-up and lib/cluster.sh set the variables
# The preflight of cluster-up: finds all that is missing for the selected parts, and compares the running cluster with
# the document. It writes nothing outside the hosts' /run/bareplane.

# Names the local commands and files that are missing, and fails if there is one.
check_local() {
  local name file absent=() status=0 needed=(jq ssh inventory ssh-fan net-plan kubeadm-join)
  [ -z "$CALICO" ] || needed+=(calico-cidr)
  [ -n "$COMMANDS" ] || needed+=("${NODE_COMMANDS[@]}")
  [ -n "$COMMANDS" ] || [ "$VERB" = plan ] || needed+=("${OPERATION_COMMANDS[@]}")
  for name in "${needed[@]}"; do command -v "$name" >/dev/null || [[ " ${absent[*]} " == *" $name "* ]] || absent+=("$name"); done
  [ ${#absent[@]} = 0 ] || { say "not in the PATH: ${absent[*]}" && status=2; }
  for file in "$KEY" "$DOCKER_KEY" "$CALICO" "${EXTRA[@]}"; do
    [ -z "$file" ] || { [ -r "$file" ] && [ ! -d "$file" ]; } || { say "cannot read $file" && status=2; }
  done
  if [ -n "$KUBECONFIG_OUT" ] && { [[ -e $KUBECONFIG_OUT && ! -f $KUBECONFIG_OUT ]] || [ ! -w "${KUBECONFIG_OUT%/*}/" ]; }; then
    say "cannot write $KUBECONFIG_OUT" && status=2
  fi
  return $status
}

check_networks() {
  local status=0
  net-plan check "$PLATFORM" >"$WORK/networks" || status=$?
  [ $status -le 1 ] || exit $status
  [ $status = 0 ] || jq -c 'select(.status == "fail") | .severity = "critical"' "$WORK/networks" >>"$WORK/differences"
}

# Prints the version of containerd that nodes need, if any. Kubernetes deprecates 1.x in 1.36, and drops it in 1.38.
wanted_containerd() {
  local minor=${version#*.}
  inventory get cluster.runtime.containerd "$PLATFORM" && return
  if [ "${minor%%.*}" -ge 38 ] || { [ "${minor%%.*}" -ge 36 ] && [ -n "$DOCKER_KEY" ]; }; then echo 2; fi
}

# Puts the files for the hosts into $WORK/files, and points the options at their copies.
stage_files() {
  local index repositories=()
  [ -z "$CALICO" ] || calico-cidr set --platform "$PLATFORM" "$CALICO" >"$WORK/files/calico.yaml"
  if [ -n "$KEY" ]; then
    cp "$KEY" "$WORK/files/kubernetes.key"
    repositories+=(kubernetes) REPOSITORY_ARGS+=(--key "$DIR/kubernetes.key")
  fi
  if [ -n "$DOCKER_KEY" ]; then
    cp "$DOCKER_KEY" "$WORK/files/docker.key"
    repositories+=(docker) REPOSITORY_ARGS+=(--docker-key "$DIR/docker.key")
  fi
  [ ${#repositories[@]} = 0 ] || REPOSITORY_ARGS+=(--repos "$(IFS=, && echo "${repositories[*]}")" "${MIRROR[@]}" "${DOCKER_MIRROR[@]}")
  for index in "${!EXTRA[@]}"; do
    cp "${EXTRA[index]}" "$WORK/files/kubeadm-$index.yaml"
    EXTRA[index]=--extra=$DIR/kubeadm-$index.yaml
  done
}

# Checks that the hosts have the commands of the selected parts, or can run the local ones.
check_commands() {
  local part needed=()
  local -A commands_of=([hosts]=hosts-render [nodes]=node-prep [runtime]="control-plane:runtime-config worker:runtime-config"
    [repositories]=${REPOSITORY_ARGS[0]:+control-plane:repo-setup worker:repo-setup} [balancers]="lb:lb-render lb:lb-apply lb:ha-vipcheck lb:ha-notify"
    [monitoring]="node-agents ${MONITORING_COMMANDS[*]}" [logging]="node-agents ${SHIPPER_COMMANDS[*]} ${POD_SHIPPER_COMMANDS[*]/#/worker:}"
    [backup]=control-plane:etcd-check [init]=control-plane:kubeadm-init [join]="control-plane:kubeadm-join worker:kubeadm-join" [verify]="control-plane:cluster-verify lb:vip-status")
  if [ -z "$COMMANDS" ]; then
    install_commands selected repo-setup node-step
    collect missing run_step selected runnable plan repo-setup
  else
    for part in "${!commands_of[@]}"; do [[ " ${parts[*]} " != *" $part "* ]] || read -ra needed <<<"${needed[*]} ${commands_of[$part]}"; done
    [ ${#needed[@]} = 0 ] || collect missing run_step selected commands plan '{roles}' "${needed[@]}"
  fi
}

# Checks the keys, and that the repositories will have the packages that the hosts lack.
check_sources() {
  local roles='{roles}' args=()
  ! uses_section monitoring || roles+=,monitored
  is_selected packages || roles=""
  ! is_selected repositories || args=("${REPOSITORY_ARGS[@]}")
  [ -n "$roles${args[*]}" ] || return 0
  among checked nodes selected
  collect missing run_step checked sources plan '{name}' "$roles" '{kubernetes}' "$CONTAINERD" "${args[@]}"
  except checked balancers nodes
  keep_selected checked
  [ -z "$roles" ] || collect missing run_step checked sources plan '{name}' "$roles" '{kubernetes}' ""
}

# compare HOSTS: collects the differences between these nodes and the documents.
compare() {
  # A later part may resolve what these commands count as left to the user.
  local HIDDEN_MESSAGES='^kubeadm-(init|join): 0 fixed, '
  [ -s "$WORK/$1" ] || return 0
  among compared-planes "$1" planes
  except compared-workers "$1" planes
  collect differences run_command compared-planes kubeadm-init plan --host '{name}' "${EXTRA[@]}" "$DIR/platform.yaml"
  collect differences run_command compared-workers kubeadm-join plan --host '{name}' "${EXTRA[@]}" "$DIR/platform.yaml"
}

# ca_hash BASE64
ca_hash() {
  base64 -d <<<"$1" >"$WORK/host-ca.crt"
  ! grep -q . "$WORK/host-ca.crt" || kubeadm-join ca-hash "$WORK/host-ca.crt"
}
seed_ca() { awk -F'"' -v seed="$seed" '$8 == seed { print $14 }' "$WORK/state"; }

# Nodes that have joined, and balancers that have a CA, must trust the seed's. Each distinct CA is hashed once.
# shellcheck disable=SC2016 # for jq
compare_cas() {
  local ca current want
  cat "$WORK/joined" "$WORK/balancers" | awk -F'"' -v seed_ca="$(seed_ca)" '
    $4 == "host" { is_member[$12]; next } $8 in is_member && $14 != "" && $14 != seed_ca' - "$WORK/state" >"$WORK/other-cas"
  [ -s "$WORK/other-cas" ] || return 0
  want=$(ca_hash "$(seed_ca)")
  for ca in $(jq -rs 'map(.ca) | unique[]' "$WORK/other-cas"); do
    current=$(ca_hash "$ca")
    [ -z "$current" ] || [ "$current" = "$want" ] ||
      query -c --arg ca "$ca" --arg current "$current" --arg want "$want" --arg seed "$seed" 'select(.ca == $ca)
        | finding(.host; "membership"; "this host belongs to another cluster than \($seed)";
          "correct the document; if that cluster is gone, wipe the host with cluster-reset(1)")
        + {severity: "critical", $current, want: ($want | select(. != "") // null)}' "$WORK/other-cas" >>"$WORK/differences"
  done
}

# A node may not join with a newer minor version than a running control plane has.
# shellcheck disable=SC2016 # for jq
compare_new_nodes() {
  among joined-planes joined planes
  among new-nodes unjoined selected
  [ -s "$WORK/joined-planes" ] && [ -s "$WORK/new-nodes" ] || return 0
  query -c --slurpfile planes "$WORK/joined-planes" 'def minor: split(".")[1] | tonumber;
    ($planes | map(.kubernetes) | min_by(minor)) as $oldest | select((.kubernetes | minor) > ($oldest | minor))
    | finding(.name; "kubernetes-version"; "this node would be newer than the control plane";
      "set hosts[].kubernetes to the version of the control plane, or upgrade the control plane first")
    + {severity: "critical", current: $oldest, want: .kubernetes}' "$WORK/new-nodes" >>"$WORK/differences"
}

seed_kubectl() { output_of seed kubectl --kubeconfig /etc/kubernetes/admin.conf --request-timeout 10s "$@" 2>/dev/null; }

# Calico keeps its pools. A manifest with another encapsulation would turn off the backend that they need.
compare_pools() {
  seed_kubectl get ippools.crd.projectcalico.org -o json >"$WORK/pools.json" || { rm "$WORK/pools.json" && return; }
  { calico-cidr check --pools "$WORK/pools.json" "$WORK/files/calico.yaml" || [ $? = 1 ]; } |
    jq -c --arg file "$CALICO" 'select(.check == "no-effect") + {status: "fail", severity: "critical", $file}' >>"$WORK/differences"
}

compare_cluster() {
  local part
  among compared joined selected
  among checked nodes selected
  collect differences run_step checked version plan '{kubernetes}' "$version"
  compare_cas
  compare_new_nodes
  if [ -s "$WORK/joined" ] && ! [[ ,$PARTS =~ ^(,(repositories|packages))+$ ]]; then
    install_commands compared kubeadm-init kubeadm-join
    compare compared
    [ -z "$CALICO" ] || ! in_cluster "$seed" || compare_pools
  fi
  for part in $ALL_PARTS; do
    if is_selected "$part" && declare -F "preflight_$part" >/dev/null; then "preflight_$part"; fi
  done
  if is_selected network && ! is_selected upgrade; then check_calico_version; fi
  if [ "$VERB" = apply ] && [ -s "$WORK/differences" ]; then
    # This run may bring back an API server that does not answer now.
    pick unknown differences '.status == "unknown"'
    among unanswered joined unknown
    drop_differences '.status == "unknown"'
  fi
}

# Without a pod network no node becomes Ready. A cluster that runs Calico needs no manifest, and `--skip-checks calico`
# says that the user installs it.
check_calico() {
  local calico daemon_sets
  is_selected network && [ -z "$CALICO" ] || return 0
  calico=$(inventory get cluster.cni.calico "$PLATFORM" || true)
  if [ -z "$calico" ] || [[ ,$SKIP, == *,calico,* ]]; then
    in_cluster "$seed" || say "no --calico: nodes become Ready only when you install a pod network"
    return
  fi
  if in_cluster "$seed"; then
    daemon_sets=$(seed_kubectl get daemonsets --all-namespaces --field-selector metadata.name=calico-node -o name) ||
      { say "no --calico, and the API does not answer: Calico stays as it is" && return; }
    [ -z "$daemon_sets" ] || return 0
  fi
  missing "$(inventory get cluster.name "$PLATFORM")" calico-manifest "the document asks for Calico $calico, but no manifest is given" \
    "download it and give it with --calico; if you install Calico yourself, add --skip-checks calico" \
    "https://raw.githubusercontent.com/projectcalico/calico/v${calico#v}/manifests/calico.yaml"
}

# A new cluster needs its first control plane and a balancer, and no control plane may be unaccounted for: it could hold
# the cluster already.
check_new_cluster() {
  local name
  [ -n "$SELECT" ] && ! in_cluster "$seed" || return 0
  among new-nodes unjoined selected
  among chosen-seed seed selected
  among chosen-balancers balancers selected
  if ! { is_selected init && [ -s "$WORK/chosen-seed" ]; } && ! { is_selected balancers && [ -s "$WORK/chosen-balancers" ]; } &&
    ! { is_selected join && [ -s "$WORK/new-nodes" ]; }; then
    return 0
  fi
  with_role unseen-planes unseen control-plane
  for name in $(names_of unseen-planes); do
    missing "$name" unreachable "no other control plane has joined, and this one may hold the cluster" "bring it back, or remove it from the document"
  done
  [ -z "$seed" ] || [ -s "$WORK/chosen-seed" ] ||
    missing "$seed" selection "the cluster does not exist yet, and its first control plane is not selected" "add it to --select"
  if is_selected init && [ -s "$WORK/balancers" ] && [ ! -s "$WORK/chosen-balancers" ] && [ -z "$(seed_ca)" ]; then
    missing "$(names_of balancers | sed 1q)" selection "the cluster does not exist yet, and no balancer is selected" "add it to --select"
  fi
}

# The file is replaced only if it holds nothing but one login to this cluster.
check_kubeconfig_out() {
  local ca
  [ -s "$KUBECONFIG_OUT" ] || return 0
  ca=$(seed_ca)
  [ -z "$ca" ] || ! grep -qF "certificate-authority-data: $ca" "$KUBECONFIG_OUT" ||
    [ "$(grep -cE '^ +(server|user):' "$KUBECONFIG_OUT")" != 3 ] || ! grep -q '^- name: kubernetes-admin$' "$KUBECONFIG_OUT" || return 0
  missing "$KUBECONFIG_OUT" kubeconfig-out "the file holds other clusters or users" "remove it, or name another file"
}

# preflight LOCAL_STATUS: continues after each problem as far as it can, so that one run lists them all.
preflight() {
  local BIN=${COMMANDS:-$DIR/bin} has_logins=yes
  touch "$WORK/unanswered"
  progress preflight all
  [ "$1" != 0 ] || { check_networks && stage_files; }
  check_hosts
  [ ! -s "$WORK/missing" ] || has_logins=""
  find_seed
  if [ "$1" = 0 ]; then
    copy_documents
    check_commands
    if ! grep -q '"check":"commands"' "$WORK/missing"; then
      check_sources
      [ -z "$has_logins" ] || [ -z "$seed" ] || [ "$PARTS" = verify ] || compare_cluster
    fi
  fi
  if [ -z "$has_logins" ] || [ "$1" != 0 ]; then
    [ -n "$KEY" ] || ! is_selected packages || in_cluster "$seed" || grep -q '"check":"kubernetes-packages"' "$WORK/missing" ||
      say "no --key: new nodes need it unless they have the repository; it is at https://pkgs.k8s.io/core:/stable:/v${version%.*}/deb/Release.key"
  fi
  check_calico
  check_new_cluster
  check_kubeconfig_out
  [ "$1" = 0 ] || exit "$1"
  report_differences
  report_missing
  [ -n "$seed" ] || die 3 "no control plane is reachable"
}
