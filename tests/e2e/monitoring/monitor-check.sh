#!/bin/bash
# monitor-check sends the results of commands (certificates, a balancer, etcd) to a real Zabbix, which raises and
# resolves alarms.
# Weight: 0.5
# Needs: need_zabbix
. "$(dirname "$0")/../lib.sh"
uses oracles databases zabbix
need_zabbix || skip "Zabbix is missing"
PATH=$BAREPLANE_BIN:$PATH
trap 'status=$?; zabbix_down "$WORK/zabbix"; end_test $status' EXIT
cd "$WORK" && chmod a+x .
zabbix_up "$WORK/zabbix" 7.0 || fail "Zabbix does not come up"
zabbix_template "$WORK/zabbix" 7.0
group=$(zabbix_do "$WORK/zabbix" hostgroup.get '{"limit": 1}' | jq '.[0].groupid')
template=$(zabbix_do "$WORK/zabbix" template.get '{"filter": {"host": ["Bareplane checks"]}}' | jq '.[0].templateid')
host=$(zabbix_do "$WORK/zabbix" host.create "{\"host\": \"shop\", \"groups\": [{\"groupid\": $group}], \"templates\": [{\"templateid\": $template}]}" | jq -c .hostids)

check() { "$ROOT/scripts/monitor-check" --server "127.0.0.1:$(cat zabbix/port)" --host shop --state state "$@"; }
# certificate DAYS
certificate() { openssl req -x509 -newkey rsa:2048 -nodes -days "$1" -subj /CN=shop -keyout pki/tls.key -out pki/tls.crt 2>/dev/null; }
# Prints each open problem: severity and name.
alarms() {
  zabbix_do "$WORK/zabbix" problem.get '{"output": ["name", "severity"], "hostids": '"$host"'}' |
    jq -r 'sort_by(.name)[] | "\(.severity) \(.name)"'
}
alarms_match() {
  alarms >"$OUT"
  [[ $(cat "$OUT") =~ ^$1$ ]]
}

# rerun_and_match PATTERN ARGUMENT…: runs the check again, as cron would, and matches the alarms against PATTERN. The
# trigger is created with a check's first result, and may miss that result.
rerun_and_match() {
  check "${@:2}" >/dev/null 2>&1 || true
  alarms_match "$1"
}

mkdir pki && certificate 400
expect 0 check -- cert-expiry scan pki
assert_records '.[0].record == "certificate"'
expect 3 check --name balancer -- lb-stats --socket none.sock --assert 'up(apiservers) >= 2'
assert_stderr 'lb-stats: asking none.sock: no such file'
within 30 rerun_and_match '4 balancer: lb-stats: asking none.sock: no such file.*' \
  --name balancer -- lb-stats --socket none.sock --assert 'up(apiservers) >= 2'
proved "a command that cannot get a result raises an alarm with its message, and a passing one raises none"

certificate 5
expect 1 check -- cert-expiry scan pki
expect 3 check -- etcd-check check --endpoints http://127.0.0.1:1
within 30 rerun_and_match $'4 balancer.*\n. cert-expiry: expiry of pki/tls.crt: .*\n4 etcd-check: .*' \
  -- etcd-check check --endpoints http://127.0.0.1:1
certificate 400
expect 0 check -- cert-expiry scan pki
expect 0 check --name balancer -- true
within 30 alarms_match $'(4 etcd-check[^\n]*\n?)+'
# The alarm shows the expected value.
cluster=(cluster-verify run --objects "$ROOT/tests/fixtures/examples/cluster.json" --checks addresses "$ROOT/tests/fixtures/examples/platform.yaml")
within 30 rerun_and_match $'. cluster-verify: node-address of w1: 10.77.0.131 .wanted: 10.77.0.31.\n4 etcd-check.*' -- "${cluster[@]}"
items() { zabbix_do "$WORK/zabbix" item.get '{"host": "shop", "search": {"key_": "bareplane.check["}, "output": ["name", "lastvalue"], "sortfield": "name"}' | jq -r 'map("\(.name): \(.lastvalue[:9])") | join(", ")'; }
[ "$(items)" = "Check balancer: ok, Check cert-expiry: ok, Check cluster-verify: critical:, Check etcd-check: critical:" ] || fail "Zabbix has: $(items)"
proved "alarms resolve with their cause, and all checks are items of one host"

for finding in '{"record":"finding","status":"fa' '{"record":"finding","status":"broken"}'; do
  expect 1 check --name balancer -- echo "$finding"
  assert_stderr 'cannot be read'
done
# Zabbix renames a trigger some time after its discovery, so this alarm may have the title of the earlier one.
within 30 rerun_and_match '4 balancer: .*' --name balancer -- echo "$finding"
expect 0 zabbix_do "$WORK/zabbix" item.get '{"host": "shop", "filter": {"key_": "bareplane.check[balancer]"}, "output": ["lastvalue"]}'
assert_records '.[0][0].lastvalue | contains("cannot be read")'
proved "a finding that is cut or has an unknown status raises an alarm, although its command ends with 0"

expect 3 check --server 127.0.0.1:1 --name late -- true
expect 0 check --name late -- true
proved "a new check whose first run reached no server waits for its discovery in the next"

expect 2 check
assert_stderr "the command is missing"
expect 2 check --name 'a/b' -- true
# Zabbix takes a minute to discover a new check. Mark this one as discovered to skip the wait.
mkdir -p state/checks/nobody && touch state/checks/nobody/true
expect 1 check --host nobody -- true
assert_stderr 'nobody'
proved "a host that Zabbix does not know is reported"
