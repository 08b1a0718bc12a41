#!/bin/bash
# A control plane that was cut off sends no false alarm when its network returns, neither through a real Zabbix nor around
# it. The heartbeat works without its key, from the first time that the host has reached the API. A failure during an
# outage of Zabbix is sent afterwards.
# Commands: bareplane monitor, zbx-sync.
# Weight: 1
# Needs: root, need_zabbix
[ -n "${IS_ISOLATED:-}" ] || [ "$EUID" != 0 ] || IS_ISOLATED=yes exec unshare --mount --net "$0"
. "$(dirname "$0")/../lib.sh"
uses reporter
{ is_root && need_zabbix; } || skip "root or Zabbix is missing"
trap 'status=$?; reconnect; reporter_down; end_test $status' EXIT
PATH=$BAREPLANE_BIN:$PATH

# cut_off PORT…: makes these ports of loopback unreachable.
cut_off() { for port; do ip rule add preference 1 ipproto tcp dport "$port" unreachable; done; }
reconnect() { while ip rule delete preference 1 2>/dev/null; do :; done; }
export -f reconnect

cd "$WORK" && reporter_isolate && reporter_up
ip rule add preference 10 lookup local && ip rule delete preference 0
api_port=$(sed 's|.*:\([0-9]*\).*|\1|' zabbix/url)
all_ports=("$(cat zabbix/port)" "$api_port" 8000 22)

# The SSH port of the other hosts.
for address in 11 31 32 33; do ip address add 10.77.0.$address/32 dev lo; done
python3 -m http.server 22 &>/dev/null &
within 20 is_listening 22

# etcd has no quorum while the file `no-quorum` exists. The network returns after the command whose name is in `returns-after`.
rm commands/zbx-send
cat >commands/etcd-check <<END
#!/bin/bash
cat >/dev/null
echo '{"record":"etcd-member","name":"cp1","healthy":true,"leads":true}'
! grep -qs etcd-check $PWD/returns-after || reconnect
[ ! -e $PWD/no-quorum ] || { echo "no member responds" >&2; exit 3; }
END
cat >commands/zbx-send <<END
#!/bin/bash
[ ! -e $PWD/slow ] || sleep 21
$BAREPLANE_BIN/zbx-send "\$@" --tries 1
status=\$?
! grep -qs zbx-send $PWD/returns-after || reconnect
exit \$status
END
chmod +x commands/zbx-send

monitor() { PATH=$PWD/commands:$PATH bareplane monitor --host cp1 --commands "$PWD/commands" /etc/bareplane/agents/platform.json; }
# run STATUS: one run of the timer.
run() {
  expect "$1" monitor
  rm -f returns-after
}
has_sent() { jq_check -s --arg title "$1" 'any(.key == "bareplane.problems" and (.value | contains($title)))' "$OUT"; }
has_messages() { jq_check -s --arg subject "$2" "map(select(.subject | test(\$subject))) | length == $1" messages; }
run_until_message() { run 0 && has_messages 1 "$1"; }
make_old() { touch -d '10 minutes ago' "$1"; }

cut_off "$api_port"
# Zabbix refuses the key until it has loaded its new hosts.
within 60 monitor >/dev/null
run 0
make_old /run/bareplane-monitor/heartbeat
run 0
has_messages 0 'Zabbix does not' || fail "an API that was never reached is reported as an outage"
reconnect
has_heartbeat() { run 0 && [ -s /run/bareplane-monitor/heartbeat ]; }
within 120 has_heartbeat
proved "the heartbeat passes without its key, and a host that has never reached the API reports no outage"

cut_off "$(cat zabbix/port)" && touch outage
run 3 && run 3 && run 3
rm outage && run 3
reconnect
within 120 run_until_message '^Problem: during an outage of Zabbix: .*/shop'
within 120 run_until_message '^Resolved.*/shop'
: >messages
proved "a failure that begins and ends while Zabbix is away is sent afterwards, and ends"

touch outage
within 120 run_until_message '^Problem: .*/shop'

for last_command in etcd-check zbx-send; do
  cut_off "${all_ports[@]}" && touch no-quorum
  run 3 && run 3
  make_old /run/bareplane-zabbix-outage/start
  make_old /run/bareplane-monitor/heartbeat
  run 3

  echo $last_command >returns-after
  if [ $last_command = etcd-check ]; then run 0; else run 3; fi
  [ $last_command = zbx-send ] || ! has_sent 'no quorum' || fail "the run in which the network returned has raised an alarm"

  # The member needs a moment to join the others.
  run 0
  ! has_sent 'no quorum' || fail "the runs of the outage have counted"
  has_sent /shop || fail "the open problem is no longer sent"
  rm no-quorum
  run 0 && run 0 && run 0
done

# An outage so short that zbx-send outlasts it.
touch no-quorum slow && run 0
rm slow && run 0
! has_sent 'no quorum' || fail "the run that has waited for the network has counted"

within 120 run_until_message '^Problem: etcd has no quorum'
{ has_messages 0 'Zabbix does not' && has_messages 1 /shop; } || fail "the outages have sent messages: $(jq .subject messages)"
proved "what a host saw while it was cut off sends no message, its open problem continues, and a real failure is sent"

cut_off "$api_port"
make_old /run/bareplane-monitor/heartbeat
run 3
has_messages 1 '^Problem: Zabbix does not' || fail "a heartbeat that has stopped is not reported"
proved "once the heartbeat has passed, its absence is reported"
