#!/bin/bash
# Steps 8 and 9 of docs/whole-platform.md: logs reach Elasticsearch, hosts report to Zabbix, and `bareplane status` is
# green. After each of several faults, it names the cause first.
# Weight: all
# Needs: root, need_platform
# After: platform/whole-2-delivery
# shellcheck disable=SC2016 # for jq and the hosts' shells
. "$(dirname "$0")/../lib.sh"
uses platform platform/alarms
platform_lab 2

# The status runs the checks of seven hosts at once on the same two cores. etcd then waits for more than 0.2 s, and the
# next status rightly warns of that. Under cgroup v1, etcd and the API servers can get precedence over the other hosts.
prioritize_control_planes() {
  local group=/sys/fs/cgroup/cpu/$CLUSTER_LAB/control-planes pid
  [ -d "${group%/*}" ] || return 0
  mkdir "$group"
  echo 102400 >"$group/cpu.shares"
  for pid in $(pgrep -x 'etcd|kube-apiserver'); do
    ! grep -qs ":/$CLUSTER_LAB/" "/proc/$pid/cgroup" || echo "$pid" >"$group/cgroup.procs"
  done
}
prioritize_control_planes

# A replaced shipper must report no loss, even if the log of one of the updater's ended pods is deleted meanwhile.
knows_an_ended_pod() { for name in w1 w2; do hosts exec $name cat /var/lib/node-logs/pods; done | jq_check -s 'any(.[].logs[]; (.path | contains("updates")) and .parts[-1].is_complete)'; }
eventually 300 knows_an_ended_pod
expect 0 kubectl -n logging delete pods --all
eventually 300 guide 8
sed -i 1d "$OUT"
assert_records '.[0] | (.message | test("checkout failed\n.*card declined\n(.*\n)+Caused by: .*bank")) and ."kubernetes.labels".app == "basket"'
hosts exec w1 sh -c '[ ! -e /etc/systemd/system/bareplane-logs-pods.service ] && [ -s /var/lib/node-logs/pods.prom ]' || fail "no pod ships the logs"
expect 0 es-query --platform platform.yaml --index logs-journal-main 'host.name:lb2 AND systemd.unit:"keepalived.service"'
proved "the DaemonSet ships a stack trace as one event, with the pod's labels; a balancer's journal arrives too"

# all_report KEY VALUE [HOSTS]: whether these are the hosts whose item has a last value that matches.
all_report() {
  zabbix_do "$WORK/zabbix" item.get "$(jq -nc --arg key "$1" '{search: {key_: $key}, monitored: true, output: ["lastvalue", "lastclock"], selectHosts: ["host"]}')" |
    jq -r --arg value "$2" 'map(select(.lastclock != "0" and (.lastvalue | test($value))).hosts[0].host) | unique | join(" ")' |
    grep -x "${3:-cp1 cp2 cp3 lb1 lb2 w1 w2}"
}
eventually 300 all_report agent.ping '^1$'
eventually 180 all_report 'bareplane.check[' '^ok$'
eventually 180 all_report 'bareplane[temperature' . w1
echo '{"host":"w1","key":"bareplane.checks","value":"[]"}' | expect 1 zbx-send --server zabbix.lan:10051
proved "every host's agent and checks reach Zabbix, and so does the BMC; values without the key are refused"

status() { bareplane status --timeout 30s platform.yaml "$@"; }
# status_has FILTER: $findings has all but the notes.
status_has() { { status --format json || true; } | tee -a "$ERR" | jq_check -s "map(select(.record == \"finding\" and .severity != \"info\")) as \$findings | length >= 10 and ($1)"; }
await_green() { eventually 300 status_has '$findings == []'; }
eventually 300 guide 9
has_mail "$WORK/mail" '^Problem: Test' || fail "no test message has arrived"
await_green
eventually 90 status --format text
cat "$OUT"
has_green_page() { status --format html | grep -c 'class="summary pass"'; }
eventually 90 has_green_page
eventually 90 status --format prometheus
grep -qx 'bareplane_area_status{cluster="main",area="logs",status="pass"} 1' "$OUT" || fail "no metric for the logs"
proved "the status is green"

for name in ZABBIX_PASSWORD ELASTIC_PASSWORD; do
  expect 2 env "$name=mistyped" cluster-up apply --part monitoring,logging platform.yaml
  assert_stderr "the run will end early unless"
done
sed 's|/image-update:|&0|' platform.yaml >mistyped.yaml
expect 1 env CHARTS_TOKEN=mistyped cluster-up plan --part updates mistyped.yaml
assert_records 'map(select(.status == "warn").check) == ["image", "server-login"]'
proved "the preflight names wrong logins and a missing image"

# assert_cause CHECK TEXT: the first finding is a failure of that check, and has the text and a command.
assert_cause() {
  eventually 90 status_has "\$findings[0] | .status == \"fail\" and .check == \"$1\" and (.target + .why | contains(\"$2\")) and (.fix | endswith(\"\`\"))"
  proved "the status starts with $(grep -m 1 '"record":"finding"' "$ERR" | jq -r '"\(.check) of \(.target): \(.why)"')"
}
cut_pod_network w2
assert_cause pod-network w2
mend_pod_network w2
await_green

break_disk
assert_cause disk w1/var/lib/bareplane
mend_disk
await_green

signal_application() { for name in w1 w2; do hosts exec $name pkill "-$1" -x java || true; done; }
signal_application STOP
assert_cause pod-ready "shop/deployment/basketit is down"
eventually 90 status_has 'any($findings[]; .check == "deployment" and .target == "shop/basket" and .status == "fail")'
signal_application CONT
await_green

elastic_kill "$WORK"
assert_cause log-server elasticsearch
elastic_start "$WORK"
await_green

hosts exec lb2 systemctl stop haproxy
assert_cause unit lb2haproxy
hosts exec lb2 systemctl start haproxy
hosts exec w1 systemctl stop bareplane-logs-journal
assert_cause unit w1bareplane-logs
expect 0 cluster-up apply --part logging platform.yaml
assert_records 'map(select(.record == "change") | [.host, .path]) == [["w1", "/run/systemd/units/bareplane-logs-journal.service"]]'

edit_document 'del(.logging.image)'
expect 0 cluster-up apply --part logging platform.yaml
[ -z "$(kubectl -n logging get daemonsets,secrets -o name)" ] || fail "the DaemonSet is left"
expect 0 kubectl -n logging wait --for delete --timeout 2m pods --all
curl -fsS "https://$LAB_VIP/units" >/dev/null
eventually 180 es-query --platform platform.yaml --index logs-pods-main 'message:units AND kubernetes.labels.app:basket'
proved "without an image, systemd units take over from the DaemonSet"

expect 0 bareplane history platform.yaml
assert_records 'any(.host == "localhost" and .tool == "zbx-sync" and .undo) and any(.changes == ["create add-on argocd"] and .undo == null)'
sh -c "$(jq -rs 'map(select(.host == "lb1" and .tool == "node-agents")) | last.undo' "$OUT")" >/dev/null
expect 0 bareplane history platform.yaml
assert_records 'map(select(.host == "lb1")) | last | .state == "undone" and .undo == null'
proved "the history lists the changes, and its undo command works"

edit_document 'del(.monitoring, .logging, .image_updates, .cluster.backup.offsite, .cluster.certificate_renewal)'
expect 0 cluster-up apply --part renewal,monitoring,logging,updates,offsite platform.yaml
hosts exec cp1 sh -c '[ "$(ls /etc/bareplane/agents)" = approver.json ] && ! systemctl -q is-active bareplane-logs-pods bareplane-checks.timer' || fail "agents are left"
[ -z "$(kubectl -n bareplane-updates get cronjobs,secrets -o name)" ] || fail "the updater is left"
hosts exec cp3 mv /etc/kubernetes/manifests/etcd.yaml /root
eventually 120 status_has 'any(.area == "etcd" and .status == "fail") and $findings[0].target == "cp3"'
hosts cut w1
expect 1 status
assert_records 'any(.check == "unreachable" and .target == "w1") and any(.area == "certificates" and .status == "unknown") and any(.area == "logs" and .status == "not_applicable")'
proved "sections that leave the document are removed; a stopped etcd member and a dead host are named"
