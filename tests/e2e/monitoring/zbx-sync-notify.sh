#!/bin/bash
# zbx-sync makes real Zabbix 6.0 and 7.0 servers send mail and call a webhook, and touches only its own objects.
# Weight: 1
# Needs: need_zabbix, need_mail
. "$(dirname "$0")/../lib.sh"
uses oracles databases zabbix mail
{ need_zabbix && need_mail; } || skip "a component is missing"
PATH=$BAREPLANE_BIN:$PATH
trap 'status=$?; zabbix_down "$WORK/6.0"; zabbix_down "$WORK/7.0"; jobs -p | xargs -r kill; end_test $status' EXIT
cd "$WORK" && chmod a+x . && mkdir trusted
smtp=$(free_port) hook=$(free_port) PSK=$(openssl rand -hex 32)
export ZABBIX_PASSWORD PSK HOOK=http://127.0.0.1:$hook/secret-path
openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=localhost -keyout mail.key -out trusted/mail.crt 2>/dev/null && openssl rehash trusted
mail_server mail "127.0.0.1:$smtp" trusted/mail.crt mail.key &
PYTHONPATH=$ROOT/tests/standins python3 -B - "$hook" >posts <<'END' &
import sys, http_stub
class Handler(http_stub.Handler):
    def do_POST(self):
        print(self.read_body().decode(), flush=True)
        self.respond(200, b"")
http_stub.Server(sys.argv[1], Handler).serve_forever()
END
zbx-lld --template >templates.yaml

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

for version in 6.0 7.0; do
  zabbix=$WORK/$version
  zabbix_up "$zabbix" "$version" "SSLCALocation=$WORK/trusted" || fail "Zabbix $version does not come up"
  document && before=$(objects)
  expect 0 sync_hosts apply
  expect 0 sync_hosts plan
  expect 0 notify plan
  assert_records 'any(.record == "finding" and .status == "warn")'
  proved "$version: the plan warns that a new Zabbix tells nobody"

  document "{webhook: 'env:HOOK', mail: {server: 'localhost:$smtp', from: zabbix@shop.lan, to: [v$version@shop.lan]}}"
  expect 1 notify plan
  expect 0 notify apply
  ! grep secret-path "$OUT" "$ERR" || fail "the webhook's URL was printed"
  expect 0 notify plan
  expect 0 notify test
  has_both() { mails mail | jq_check -s "map(select(.to == \"v$version@shop.lan\").subject | split(\":\")[0]) == [\"Problem\", \"Resolved\"]"; }
  within 60 has_both
  proved "$version: the start and the end of a test problem arrive by mail"

  zabbix_sql "$zabbix" "UPDATE actions SET status = 1 WHERE name LIKE 'Bareplane%'"
  expect 1 notify check
  document
  expect 0 notify apply
  [ "$(objects)" = "$before" ] || fail "$version: objects are left, or others have changed"
  proved "$version: a disabled action is found, and without the key our objects go"
  zabbix_down "$zabbix"
done
cp posts "$OUT"
assert_records 'map(select(.status == "PROBLEM" and (.text | contains("test")))) | length == 2'
proved "the webhook gets each problem as JSON"
