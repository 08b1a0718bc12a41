# shellcheck shell=bash disable=SC2154 # cluster-up and lib/cluster.sh set the variables
# The parts `monitoring` and `logging` of cluster-up: the server's side from here, the hosts' with node-agents.

MONITORING_COMMANDS=(zbx-send)
POLLER_COMMANDS=(redfish-metrics ipmi-metrics thresh zbx-lld)
SHIPPER_COMMANDS=(journal-tail efk-ship)
POD_SHIPPER_COMMANDS=(log-tail log-parse kube-enrich)
ARRIVAL_TIMEOUT=120

# Prints the local commands that the selected sections need.
section_commands() {
  if uses_section monitoring; then
    echo node-agents zbx-sync zbx-lld
    [ -n "$COMMANDS" ] || echo "${MONITORING_COMMANDS[@]}" "${POLLER_COMMANDS[@]}"
  fi
  if uses_section logging; then
    echo node-agents es-setup es-query kibana-objects
    [ -n "$COMMANDS" ] || echo "${SHIPPER_COMMANDS[@]}" "${POD_SHIPPER_COMMANDS[@]}"
  fi
}

# Reads the hosts' secrets into $WORK, so that a missing one ends the run before any change.
stage_agents() {
  local section status=0
  for section in monitoring logging; do
    ! uses_section $section || node-agents stage --only $section --out "$WORK/$section" "$PLATFORM" || status=$?
  done
  return $status
}

# on_server NAME COMMAND ARG…: plans or applies a document on a server. Its undo journal stays on this machine.
# shellcheck disable=SC2016 # for jq
on_server() {
  local status=0 journal=()
  [ "$VERB" = plan ] ||
    journal=(--journal "${XDG_STATE_HOME:-$HOME/.local/state}/bareplane/$(setting .cluster.name)/undo/$2/objects.json")
  "$2" "$VERB" --platform "$PLATFORM" "${journal[@]}" "${@:3}" >"$WORK/output" || status=$?
  jq -c --arg host "$1" '{record, $host} + .' "$WORK/output"
  [ $status != 0 ] || return 0
  has_differences=1
  # An add-on of this run may bring the server.
  if [ "$status $VERB" = "3 plan" ]; then
    jq -nc -L "$LIB/cluster" --arg tool "${0##*/}" --arg host "$1" 'include "findings";
      finding($host; "server"; "the server is unavailable, so this plan lacks its changes"; "check its address in the document") + {status: "unknown"}'
  elif [ $status != 1 ]; then
    exit $status
  fi
}

remove_agent_secrets() { ssh_fan with-secrets run -- rm -rf "$DIR/agents" >/dev/null 2>&1; }

# copy_secrets HOSTS FILE…
copy_secrets() {
  local VERB=apply
  [ -e "${2:-}" ] || return 0
  [ -e "$WORK/with-secrets" ] || { cp "$WORK/chosen" "$WORK/with-secrets" && at_exit remove_agent_secrets; }
  fan "$1" run -- mkdir -p -m 0700 "$DIR/agents"
  fan "$1" copy "${@:2}" "$DIR/agents/"
}

# run_agents SECTION
run_agents() {
  install_commands chosen node-agents
  continuing run_command chosen node-agents "$VERB" --only "$1" --host '{name}' --files "$DIR/agents" \
    --tools-dir "${COMMANDS:-/usr/local/bin}" "$DIR/platform.yaml"
}

sync_zabbix() {
  local templates hosts=documented
  [ -z "$SELECT" ] || hosts=chosen
  mapfile -t templates < <(setting '.monitoring.templates[] | "--template=\(.)"')
  zbx-lld --template >"$WORK/templates.yaml"
  on_server zabbix zbx-sync --import "$WORK/templates.yaml" --template 'Bareplane checks' --bmc-template 'Bareplane machine' \
    "${templates[@]}" --interfaces agent --tag 'role={role}' --psk-identity "bareplane-$(setting .cluster.name)" \
    --psk "$(setting .monitoring.psk)" "$WORK/$hosts"
  ! grep -q 'another tls_psk value' "$WORK/output" ||
    die 1 "Zabbix 7 refuses a second key for one identity, so the agents keep theirs; in Zabbix, first turn the hosts' encryption off"
}

# shellcheck disable=SC2016 # for jq
part_monitoring() {
  if has_section monitoring; then
    run_step chosen programs "$VERB" /usr/sbin/zabbix_agentd=zabbix-agent,/usr/bin/jq
    sync_zabbix
    pick poller chosen '.name == $name' --arg name "$(setting 'select(any(.hosts[]; .bmc))
      | .monitoring.bmc_poller // first(.hosts[] | select(.roles | index("control-plane")).name)')"
    if [ "$VERB" = apply ]; then
      install_commands chosen "${MONITORING_COMMANDS[@]}"
      install_commands poller "${POLLER_COMMANDS[@]}"
    fi
    copy_secrets chosen "$WORK/monitoring/zabbix.psk"
    copy_secrets poller "$WORK"/monitoring/bmc-*
  else
    say "the hosts stay in Zabbix with their history; disable or delete them there"
  fi
  run_agents monitoring
}

# Prints the chosen hosts whose heartbeat is not in Elasticsearch.
silent_hosts() {
  among chosen chosen all
  es-query --platform "$PLATFORM" --index "logs-journal-$(setting .cluster.name)" --since 5m --limit 100000 \
    'process.name:"bareplane-heartbeat"' 2>"$WORK/messages" | jq -r .message >"$WORK/heartbeats" || true
  names_of chosen | grep -vxFf "$WORK/heartbeats" || true
}

await_logs() {
  local deadline=$((SECONDS + ARRIVAL_TIMEOUT)) silent name
  while silent=$(silent_hosts) && [ -n "$silent" ] && [ $SECONDS -lt $deadline ]; do sleep 2; done
  [ -z "$silent" ] || cat "$WORK/messages" >&2
  for name in $silent; do
    print_finding "$name" log-arrival "no log of this host has reached Elasticsearch" "see \`journalctl -u bareplane-logs-journal\` on it"
  done
}

# shellcheck disable=SC2016 # for jq
part_logging() {
  local dashboards=$LIB/../logs-dashboards.yaml
  has_section logging || { run_agents logging && return; }
  # The priority is above es-setup's default, so that a template for logs-* does not collide with it.
  setting '.cluster.name as $name | {version: 1, $name, streams: {($name): (.logging | {keep, replicas, priority: 210,
    names: ["logs-pods-\($name)", "logs-journal-\($name)"]} | with_entries(select(.value != null)))}}' >"$WORK/streams.json"
  on_server elasticsearch es-setup --kind "$(setting .logging.kind)" "$WORK/streams.json"
  [ -z "$(setting '.logging.dashboards // empty')" ] || dashboards=$(document_path "$(setting .logging.dashboards)")
  [ -z "$(setting '.endpoints.kibana // empty')" ] || on_server kibana kibana-objects "$dashboards"
  if [ "$VERB" = apply ]; then
    among chosen-nodes chosen nodes
    install_commands chosen "${SHIPPER_COMMANDS[@]}"
    install_commands chosen-nodes "${POD_SHIPPER_COMMANDS[@]}"
  fi
  copy_secrets chosen "$WORK"/logging/*
  run_agents logging
  [ "$VERB" = plan ] || await_logs
}
