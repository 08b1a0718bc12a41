#!/bin/bash
# zbx-sync makes real Zabbix 6.0 and 7.0 servers send mail and call webhooks by their routes, and touches only its own objects.
# A new recipient gets the problems that are open, and a real Alertmanager gets them again after a restart.
# Weight: 1
# Needs: need_zabbix, need_mail, need prometheus-alertmanager=prometheus-alertmanager
. "$(dirname "$0")/../lib.sh"
uses oracles databases zabbix mail
{ need_zabbix && need_mail && need prometheus-alertmanager=prometheus-alertmanager; } || skip "a component is missing"
PATH=$BAREPLANE_BIN:$PATH
trap 'status=$?; zabbix_down "$WORK/6.0"; zabbix_down "$WORK/7.0"; jobs -p | xargs -r kill; end_test $status' EXIT
cd "$WORK" && chmod a+x . && mkdir trusted
smtp=$(free_port) hook=$(free_port) PSK=$(openssl rand -hex 32)
export ZABBIX_PASSWORD PSK HOOK=http://127.0.0.1:$hook/secret-path
openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=localhost -keyout mail.key -out trusted/mail.crt 2>/dev/null && openssl rehash trusted
mail_server mail "127.0.0.1:$smtp" trusted/mail.crt mail.key &
PYTHONPATH=$ROOT/tests/standins python3 -B - "$hook" >posts <<'END' &
import json, sys, http_stub
class Handler(http_stub.Handler):
    def do_POST(self):
        body = json.loads(self.read_body())
        print(json.dumps(body if "secret" in self.path else {"route": self.path[1:], "body": body}), flush=True)
        self.respond(200, b"")
http_stub.Server(sys.argv[1], Handler).serve_forever()
END
zbx-lld --template >templates.yaml
manager=127.0.0.1:$(free_port)
echo '{route: {receiver: none}, receivers: [{name: none}]}' >manager.yaml
start_manager() {
  prometheus-alertmanager --config.file manager.yaml --storage.path manager --web.listen-address "$manager" --cluster.listen-address '' 2>>manager.log &
  manager_pid=$!
}
start_manager

# document [NOTIFY]
document() {
  sed '/^endpoints:/,$d' "$ROOT/tests/fixtures/examples/platform.yaml" >platform.yaml
  cat >>platform.yaml <<END
endpoints: {zabbix: {server: "127.0.0.1:$(cat "$zabbix/port")", api: "$(cat "$zabbix/url")"}}
logins: {zabbix: {user: Admin, password: "env:ZABBIX_PASSWORD"}, bmc: {user: root, password: "env:PSK"}}
monitoring: {psk: "env:PSK"${1:+, notify: $1}}
END
}
notify() { zbx-sync notify "$1" --platform platform.yaml; }
sync_hosts() {
  inventory select name=lb1 platform.yaml | zbx-sync "$1" --platform platform.yaml --request-timeout 2m --import templates.yaml \
    --cluster-template 'Bareplane platform' --psk-identity "bareplane-$(inventory get cluster.name platform.yaml)" --psk env:PSK
}
objects() { for kind in action mediatype usergroup; do zabbix_do "$zabbix" $kind.get | jq -c sort; done; }

# report NAME…: the problems that are open now, as `bareplane monitor` sends them. A name is NAMESPACE-AREA-LEVEL.
report() {
  jq -nc --arg host "cluster $cluster" '$ARGS.positional as $ids | {key: "bareplane.problems", value: $ids | map(split("-") as [$namespace, $area, $level] |
    {"{#ID}": ., "{#TITLE}": "\(.) <b> \"x\"", "{#AREA}": $area, "{#CHECK}": "c", "{#LEVEL}": $level, "{#COUNT}": 1, "{#PERIOD}": "150s",
     "{#NAMESPACE}": $namespace, "{#OBJECT}": "\($namespace)/deployment/app"}) | tojson},
    {key: "bareplane.open", value: $ids | tojson}, ($ids[] | {key: "bareplane.problem[\(.)]", value: "down"}) | {$host} + .' --args "$@" |
    zbx-send -q --server "127.0.0.1:$(cat "$zabbix/port")" --psk-identity "bareplane-$cluster" --psk env:PSK --discovery-timeout 60s
}
# has_posts COUNT ROUTE TEXT
has_posts() { jq_check -s --arg route "$version/$2" --arg text "$3" "map(select(.route == \$route and (.body | tojson | contains(\$text)))) | length == $1" posts; }
has_alerts() { curl -fsS "http://$manager/api/v2/alerts" | jq_check "map(.annotations.summary | split(\" \")[1]) == $1"; }
# has_labelled_alert EARLIEST LATEST: the alert has its labels, and has started between these times.
has_labelled_alert() {
  curl -fsS "http://$manager/api/v2/alerts" | jq_check --arg cluster "$cluster" "length == 1 and (.[0] |
    (.startsAt | sub(\"[.].*\"; \"Z\") | fromdate | . >= $1 and . <= $2) and (.labels | del(.id, .instance)) == {alertname: \"Bareplane\",
    \$cluster, severity: \"warning\", area: \"etcd\", check: \"c\", namespace: \"none\", object: \"none/deployment/app\"})"
}
is_silenced() { zabbix_sql "$zabbix" 'SELECT maintenance_status FROM hosts' | grep -q 1; }

test_routes() {
  local base=${HOOK%/*}/$version problems=(shop-rollouts-critical shop-rollouts-warning none-etcd-warning other-rollouts-warning quiet-rollouts-critical)
  export SLACK=$base/slack TEAMS=$base/teams PAGER=$base/pager MANAGER=http://$manager/api/v2/alerts
  document "{webhook: 'env:TEAMS', webhook_format: teams, repeat: 1m, routes: [
    {name: shop, namespaces: [shop], webhook: 'env:SLACK', webhook_format: slack},
    {name: etcd, areas: [etcd], webhook: 'env:MANAGER', webhook_format: alertmanager},
    {name: pager, level: critical, webhook: 'env:PAGER', webhook_format: pagerduty, routing_key: 'env:PSK'}]}"
  expect 0 notify apply
  expect 0 notify plan
  expect 0 zbx-sync silence quiet/deployment/app --for 1h --reason 'a migration' --platform platform.yaml
  expect 0 notify check
  assert_records 'any(.check == "silence" and (.why | endswith("a migration")))'
  within 90 is_silenced
  local earliest=$((EPOCHSECONDS - 2))
  report "${problems[@]}"
  within 60 has_alerts '["none-etcd-warning"]'
  local latest=$((EPOCHSECONDS + 20))
  has_labelled_alert $earliest $latest || fail "Alertmanager has: $(curl -sS "http://$manager/api/v2/alerts")"
  kill $manager_pid && wait_child 60 $manager_pid
  start_manager
  within 60 has_posts 1 teams other-rollouts-warning
  within 120 has_posts 2 pager shop-rollouts-critical
  within 60 has_posts 2 slack 'shop-rollouts-critical &lt;b&gt;'
  { has_posts 1 slack shop-rollouts-warning && has_posts 1 teams '' && has_posts 2 pager ''; } || fail "a route has other messages: $(cat posts)"
  proved "$version: each route gets its problems, a critical one is repeated, and a silenced one is held back"

  within 120 has_labelled_alert $earliest $latest
  proved "$version: Alertmanager has the start and the labels of a problem, also after its restart"

  zabbix_do "$zabbix" event.acknowledge "$(zabbix_do "$zabbix" problem.get '{"search": {"name": "shop-"}}' | jq -c '{eventids: map(.eventid), action: 2}')" >/dev/null
  expect 0 zbx-sync silence quiet/deployment/app --end --platform platform.yaml
  within 200 has_posts 2 pager quiet-rollouts-critical
  has_posts 2 pager shop-rollouts-critical || fail "an acknowledged problem was repeated"
  report && sleep 1 && report
  within 60 has_alerts '[]'
  within 60 has_posts 2 pager '"resolve"'
  jq_check -s --arg route "$version/pager" 'map(select(.route == $route).body.dedup_key) | unique | length == 2' posts || fail "an end has another key than its problem"
  proved "$version: a problem that outlasts its silence is sent, an acknowledged one is not repeated, and all end"
}

# has_mails ADDRESS STATES: the mails about the early problem.
has_mails() {
  mails mail | jq_check -s "map(select((.to | contains(\"$1\")) and (.subject | contains(\"early-\"))).subject | split(\":\")[0]) == $2"
}
report_until_mails() { report early-etcd-critical && has_mails "$@"; }
has_open_problem() { report early-etcd-critical && zabbix_do "$zabbix" problem.get '{"search": {"name": "early-"}}' | jq_check 'length == 1'; }

for version in 6.0 7.0; do
  zabbix=$WORK/$version
  zabbix_up "$zabbix" "$version" "SSLCALocation=$WORK/trusted" || fail "Zabbix $version does not come up"
  document && before=$(objects)
  cluster=$(inventory get cluster.name platform.yaml)
  expect 0 sync_hosts apply
  expect 0 sync_hosts plan
  for step in check plan apply; do
    expect 1 notify $step
    assert_records 'any(.check == "recipients" and .status == "fail")'
  done
  proved "$version: a new Zabbix that tells nobody is a failure"
  within 90 has_open_problem

  document "{webhook: 'env:HOOK', mail: {server: 'localhost:$smtp', from: zabbix@shop.lan, to: [v$version@shop.lan]}}"
  expect 1 notify plan
  expect 0 notify apply
  ! grep secret-path "$OUT" "$ERR" || fail "the webhook's URL was printed"
  assert_records 'any(.target | startswith("problem early-"))'
  within 60 report_until_mails "v$version@" '["Problem"]'
  expect 0 notify apply
  [ ! -s "$OUT" ] || fail "a problem that was sent is opened again: $(cat "$OUT")"
  if [ "$version" = 7.0 ]; then
    sed -i "s/to: \[v$version@shop.lan/&, new@shop.lan/" platform.yaml
    expect 0 notify apply
    within 60 report_until_mails new@ '["Resolved", "Problem"]'
    mails mail | jq_check -s 'any(.body | contains("It has not ended"))' || fail "the end has no note"
    sed -i 's/, new@shop.lan//' platform.yaml
    expect 0 notify apply
  fi
  report && sleep 1 && report
  proved "$version: a problem that was open before its recipient existed is sent"

  expect 0 notify plan
  expect 0 notify test
  has_both() { mails mail | jq_check -s "map(select(.to == \"v$version@shop.lan\" and (.subject | contains(\"Test\"))).subject | split(\":\")[0]) == [\"Problem\", \"Resolved\"]"; }
  within 60 has_both
  proved "$version: the start and the end of a test problem arrive by mail"

  test_routes
  zabbix_sql "$zabbix" "UPDATE actions SET status = 1 WHERE name LIKE 'Bareplane%'"
  expect 1 notify check
  assert_records 'any(.check == "recipients" and .status == "fail")'
  document
  expect 1 notify apply
  [ "$(objects)" = "$before" ] || fail "$version: objects are left, or others have changed"
  proved "$version: a disabled action is found, and without the key our objects go"
  zabbix_down "$zabbix"
done
cp posts "$OUT"
assert_records 'map(select(.status == "PROBLEM" and (.text | contains("test")))) | length == 2'
proved "the webhook gets each problem as JSON"
