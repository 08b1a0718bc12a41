# shellcheck shell=bash
# What can break on a node, and the way back. Healing is idempotent: it puts
# right whatever is wrong, without knowing what was broken.

FAULTS=(haproxy-killed haproxy-hung host-killed carrier partition keepalived-stopped keepalived-killed keepalived-orphaned reload api-killed api-500 api-silent)

vip_holders() {
  local node
  for node in lb1 lb2; do
    [ -z "$(ip -n "$LAB-$node" -o addr show to "$1")" ] || echo "$node"
  done
}

# The lab as ha-drill wants it described.
drill_file() {
  jq -n --arg lab "$ROOT/tests/labs/ha-lab" --arg prefix "$LAB-" \
    --arg lb1 "$(via lb1)" --arg lb2 "$(via lb2)" '
    def broken($fault; $node): {inject: [$lab, "break", $fault, $node], heal: [$lab, "heal"]};
    { nodes: {lb1: ($lb1 / " "), lb2: ($lb2 / " ")},
      address: ["ip", "-n", ($prefix + "{node}"), "-json", "address"],
      ready: [$lab, "ready"],
      scenarios: (
        (["haproxy-killed", "haproxy-hung", "host-killed", "carrier", "partition", "keepalived-stopped", "keepalived-killed", "reload"]
          | map({key: ., value: broken(.; "{node}")}) | from_entries)
        + (["api-killed", "api-500", "api-silent"] | map({key: ., value: broken(.; "cp1")}) | from_entries)
        + {failback: {prepare: [$lab, "break", "keepalived-stopped", "{node}"], inject: [$lab, "heal", "{node}"], heal: [$lab, "heal"]}})}'
}

via() { printf 'nsenter -t %s -m -n -p -u --\n' "$(node_pid "$1")"; }

api_socket() { echo "$2" | on "$1" socat - /run/api.sock >/dev/null; }

break_node() {
  local fault=$1 node=$2 path
  case $fault in
    haproxy-killed) signal "$node" haproxy KILL ;;
    haproxy-hung) signal "$node" haproxy STOP ;;
    # No power: nobody says a word more, and the link is gone.
    host-killed)
      ip -n "$LAB-sw" link set "p-$node" down
      for path in keepalived haproxy ha-vipcheck ha-notify; do signal "$node" "$path" KILL; done
      ;;
    carrier) ip -n "$LAB-sw" link set "p-$node" down ;;
    partition | api-silent) ip -n "$LAB-sw" link set "p-$node" nomaster ;;
    keepalived-stopped)
      signal "$node" keepalived TERM
      wait_for 5 not_running "$node" keepalived
      ;;
    # The child first: when its parent dies it is told to stop as it should.
    keepalived-killed) processes "$node" keepalived | tac | xargs kill -KILL ;;
    keepalived-orphaned) kill -KILL "$(processes "$node" keepalived | head -1)" ;;
    reload) echo reload | on "$node" socat - /run/haproxy-master.sock ;;
    api-killed) signal "$node" haproxy KILL ;;
    api-500) for path in /livez /readyz /healthz; do api_socket "$node" "add acl /run/api.sick $path"; done ;;
    *) die 2 "no such fault: $fault (there are: ${FAULTS[*]})" ;;
  esac
}

heal_node() {
  local node=$1
  ip -n "$LAB-sw" link set "p-$node" master br0 up
  signal "$node" haproxy CONT
  case $node in
    cp*)
      running "$node" haproxy || api_up "$node"
      wait_for 5 api_socket "$node" 'clear acl /run/api.sick'
      ;;
    lb*)
      running "$node" haproxy || haproxy_up "$node"
      running "$node" keepalived || keepalived_up "$node"
      [ "$(cat "$STATE/profile")" != ours ] || helpers_up "$node"
      ;;
  esac
}

probe_vip_within() { on cl curl -fsS -o /dev/null --max-time "$1" --cacert "$STATE/pki/ca.crt" "https://$VIP4:6443/readyz"; }
# For who asks again and again.
probe_vip() { probe_vip_within 0.5; }
# For who asks once: a busy machine may take long, but must not refuse.
vip_responds() { probe_vip_within 30; }

# Every server as both balancers see it; a server without a check has nothing to say.
servers_up() {
  local node
  for node in lb1 lb2; do
    [ "$(echo '@1 show stat -1 4 -1' | on "$node" socat - /run/haproxy-master.sock | cut -d, -f18 | grep -cE '^(UP|no check)')" = 3 ] || return 1
  done
}

daemons_run() {
  local node
  for node in lb1 lb2; do running "$node" haproxy && running "$node" keepalived || return 1; done
}

# Where the pair preempts it will move again until the better one has the address.
settled() {
  [ "$(cat "$STATE/profile")" = ours ] || [ "$(vip_holders "$VIP4" | xargs)" = lb1 ] || ! preempts || return 1
  daemons_run && [ "$(vip_holders "$VIP4" | wc -l)" = 1 ] && probe_vip && servers_up && probe_vip && probe_vip
}
