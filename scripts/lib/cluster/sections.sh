# shellcheck shell=bash disable=SC2154 # cluster-up and lib/cluster.sh set the variables
# The optional parts of cluster-up. Add-ons are fetched here, and installed on the first control plane. Monitoring and
# logging are set up on their servers from here, and on the hosts by node-agents(1).

ARRIVAL_TIMEOUT=120
has_copied_addons=""

# stage_addon NAME PATH VERSION
stage_addon() { SUBJECT=$1 judge addon fetch_addon "$2" "$3"; }
# fetch_addon PATH VERSION: puts its file into $WORK/fetched, and prints the metadata of a chart with a version.
fetch_addon() {
  rm -rf "$WORK/fetched" && mkdir "$WORK/fetched"
  if [ -d "$1" ]; then helm package --destination "$WORK/fetched" -- "$1" >/dev/null; else cp -- "$1" "$WORK/fetched"; fi || return 2
  [ -z "$2" ] || helm show chart "$WORK"/fetched/* || return 2
}

# Fetches all add-ons and reads all secrets, so that a missing one ends the run before any change.
stage_sections() {
  local section
  ! is addon-download-due || judge addon-downloads cluster-download --only addons --out "$WORK/addon-downloads" "$PLATFORM"
  each 3 addon-sources stage_addon
  decide sections
  for section in $(flow get staged-sections); do
    judge local-result node-agents stage --only "$section" --out "$WORK/$section" "$PLATFORM"
  done
  if is locally-complete && is shipped-by-pods; then judge shippers fluentd-render --engine bareplane "$PLATFORM"; fi
}

remove_addon_files() { ssh_fan seed run -- rm -rf "$DIR/addons" >/dev/null 2>&1; }

copy_addons() {
  local MODE=strict files=("$WORK"/addons/*)
  [ -z "$has_copied_addons" ] || return 0
  has_copied_addons=yes
  at_exit remove_addon_files
  fan seed run -- mkdir -p -m 0700 "$DIR/addons"
  [ ! -e "${files[0]}" ] || fan seed copy "${files[@]}" "$DIR/addons/"
  [ -z "$(flow get helm)" ] || COMMANDS="" BIN=$DIR/bin install_commands seed helm
}

# run_addon install|remove NAME NAMESPACE TIMEOUT
run_addon() {
  copy_addons
  local FAN_OPTIONS=(--host-timeout "$(($4 * 2 + 300))s")
  run_step seed addon "$VERB" "$@"
}

# Installs or removes the add-ons of the running part.
install_addons() {
  has chosen || return 0
  if is present; then each 4 addon-steps run_addon; elif [ "$VERB" = plan ]; then decide plan-addons; fi
}

part_addons() {
  install_addons
  has chosen && is present || return 0
  copy_addons
  run_step seed addon "$VERB" leftovers "$(flow get addon-names)"
}

part_updates() { install_addons; }

# on_server DECISION NAME COMMAND ARG…: plans or applies a document on a server. Its undo journal stays on this machine.
on_server() {
  local journal=()
  [ "$VERB" = plan ] || journal=(--journal "${XDG_STATE_HOME:-$HOME/.local/state}/bareplane/$CLUSTER/undo/$3/objects.json")
  SUBJECT=$2 judge "$1" "$3" "$VERB" --platform "$PLATFORM" "${journal[@]}" "${@:4}"
}

remove_agent_secrets() { ssh_fan seen,selected run -- rm -rf "$DIR/agents" >/dev/null 2>&1; }

# copy_secrets HOSTS FILE…
copy_secrets() {
  [ -e "${2:-}" ] || return 0
  [[ " ${EXIT_FUNCTIONS[*]} " == *" remove_agent_secrets "* ]] || at_exit remove_agent_secrets
  strictly fan "$1" run -- mkdir -p -m 0700 "$DIR/agents"
  strictly fan "$1" copy "${@:2}" "$DIR/agents/"
}

# run_agents HOSTS SECTION
run_agents() {
  install_commands "$1" node-agents
  continuing run_command "$1" node-agents "$VERB" --only "$2" --files "$DIR/agents" --tools-dir "$INSTALLED_BIN" "${HOST_ARGS[@]}"
}

part_monitoring() {
  if ! is configured; then
    say "the hosts stay in Zabbix with their history; disable or delete them there"
    run_agents chosen monitoring
    return
  fi
  run_step chosen programs "$VERB" /usr/sbin/zabbix_agentd=zabbix-agent,/usr/bin/jq
  zbx-lld --template >"$WORK/templates.yaml"
  flow hosts documented,selected >"$WORK/monitored"
  with zabbix-args on_server zabbix zabbix zbx-sync --import "$WORK/templates.yaml" --template 'Bareplane checks' \
    --bmc-template 'Bareplane machine' --interfaces agent --tag 'role={role}' "$WORK/monitored"
  [ "$VERB" = plan ] || install_commands monitored zbx-send
  [ "$VERB" = plan ] || with poller-commands install_commands monitored,poller
  copy_secrets monitored "$WORK/monitoring/zabbix.psk"
  copy_secrets monitored,poller "$WORK"/monitoring/bmc-*
  run_agents monitored monitoring
}

await_logs() {
  local deadline=$((SECONDS + ARRIVAL_TIMEOUT)) stream
  stream=$(flow get journal-stream)
  while judge heartbeats quietly es-query --platform "$PLATFORM" --index "$stream" --since 5m --limit 100000 \
    'process.name:"bareplane-heartbeat"' && has silent; do
    [ $SECONDS -lt $deadline ] || { cat "$WORK/messages" >&2 && break; }
    sleep 2
  done
  decide silent-hosts
}

has_shipper_pods() { is running && output_of seed test -e /var/lib/bareplane/addons/bareplane-logs 2>/dev/null; }

# Units and pods would ship the same files, so the kind that leaves stops first.
part_logging() {
  local dashboards
  if ! is shipped-by-pods && has_shipper_pods; then install_addons; fi
  is configured || { run_agents chosen logging && return; }
  on_server server elasticsearch es-setup --kind "$(flow get log-server-kind)" "$WORK/streams.json"
  load dashboards dashboards
  [ ${#dashboards[@]} = 0 ] || on_server server kibana kibana-objects "${dashboards[0]:-$LIB/../logs-dashboards.yaml}"
  [ "$VERB" = plan ] || with shipper-commands install_commands chosen
  [ "$VERB" = plan ] || with pod-shipper-commands install_commands chosen,nodes
  copy_secrets chosen "$WORK"/logging/*
  run_agents chosen logging
  ! is shipped-by-pods || install_addons
  [ "$VERB" = plan ] || await_logs
}
