# shellcheck shell=bash
# IPMI controllers on loopback: OpenIPMI's simulator, and a stand-in that injects faults.
#
#   ipmi_up DIR [TEMPERATURES]    starts ipmi_sim with that many extra sensors; $IPMI is its address.
#                                 With IPMI_VM_PORT, QEMU can use it as its BMC
#   ipmi_faulty_up DIR [FAULT…]   starts tests/standins/ipmi_controller.py, which lists the faults; $FAULTY_IPMI
#                                 is its address, and DIR/sessions holds the number of open sessions
#   ipmi_tool ADDRESS ARG…        runs ipmitool as the user `monitor`; CIPHER is the cipher suite [default: 3]
#   ipmi_down DIR                 stops all controllers started in DIR

ipmi_up() {
  local port
  port=$(free_port)
  IPMI=127.0.0.1:$port
  mkdir -p "$1/sim/state"
  python3 "$ROOT/tests/standins/ipmi_machine.py" "$1/sim" "$port" "${2:-0}"
  [ -z "${IPMI_VM_PORT:-}" ] || echo "serial 15 127.0.0.1 $IPMI_VM_PORT codec VM" >>"$1/sim/lan.conf"
  ipmi_sim -c "$1/sim/lan.conf" -f "$1/sim/machine.emu" -s "$1/sim/state" -n >"$1/sim/log" 2>&1 </dev/null &
  echo $! >"$1/ipmi-$!.pid"
  wait_for 60 ipmi_tool "$IPMI" mc info || die 3 "ipmi_sim does not answer: $(tail -5 "$1/sim/log")"
}

ipmi_faulty_up() {
  local port
  port=$(free_port)
  FAULTY_IPMI=127.0.0.1:$port
  # Earlier controllers may still write their counts, so each has its own file.
  ln -sfn "sessions-$port" "$1/sessions"
  python3 "$ROOT/tests/standins/ipmi_controller.py" "$port" "$1/sessions-$port" "${@:2}" >"$1/faulty.log" 2>&1 </dev/null &
  echo $! >"$1/ipmi-$!.pid"
  wait_for 60 test -s "$1/sessions" || die 3 "the controller does not start: $(tail -5 "$1/faulty.log")"
}

ipmi_tool() {
  IPMI_PASSWORD=${IPMI_PASSWORD:-monpw} ipmitool -I lanplus -H "${1%:*}" -p "${1#*:}" -U "${IPMI_USER:-monitor}" -E \
    -L "${IPMI_LEVEL:-user}" -C "${CIPHER:-3}" "${@:2}"
}

ipmi_down() {
  local file
  for file in "$1"/ipmi-*.pid; do
    [ ! -e "$file" ] || { kill "$(cat "$file")" && wait_child 20 "$(cat "$file")"; } 2>/dev/null || true
    rm -f "$file"
  done
}
