#!/bin/bash
# The role `monitor` and one mail address lead from empty hosts to the mail about a dead worker. The server's own death is
# reported, its database returns from a control plane, and history gives way on a full disk.
# Weight: 2
# Needs: root, need_debian_mirror, need_mail, need dnsmasq=dnsmasq-base
# shellcheck disable=SC2016 # for jq and the hosts' shells
. "$(dirname "$0")/../lib.sh"
uses cluster debian-mirror mail
{ is_root && need_debian_mirror && need_mail && need dnsmasq=dnsmasq-base; } || skip "root or a component is missing"
trap 'status=$?; [ $status = 0 ] || mails "$WORK/mail" | jq .subject || true; cluster_down; end_test $status' EXIT
cd "$WORK"
PATH=$BAREPLANE_BIN:$PATH
SITE=10.79.3.254 OPERATOR=$CLUSTER_STATE/home/.local/state/bareplane/lab/zabbix

cluster document safe-small+ "$KUBERNETES_VERSION" >platform.yaml
cat >>platform.yaml <<END
  - {name: mon1, roles: [monitor], ip: 10.79.3.41}
monitoring: {notify: {mail: {to: [oncall@shop.lan]}}}
END

# The site has a name server, and a mail exchanger with a certificate that its machines trust.
echo "nameserver $SITE" >resolv.conf
openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=mx.shop.lan -addext subjectAltName=DNS:mx.shop.lan \
  -keyout mx.key -out mx.crt 2>/dev/null
join_site() {
  use_debian_mirror "$1"
  hosts exec "$1" sh -c 'cat >/etc/resolv.conf' <resolv.conf
  hosts exec "$1" sh -c 'cat >/usr/local/share/ca-certificates/site.crt && update-ca-certificates >/dev/null 2>&1' <mx.crt
}
# in_site COMMAND…: runs a program as the operator.
in_site() {
  LAB=$CLUSTER_LAB unshare --mount sh -c 'mount --bind "$0" /etc/resolv.conf && exec "$@"' "$WORK/resolv.conf" "$@"
}
up() { in_site "$ROOT/tests/labs/cluster-lab" flow cluster-up "$@" platform.yaml; }
web() { client curl -sS --noproxy '*' --cacert "$OPERATOR/zabbix.crt" "${@:2}" "https://10.79.3.41/$1"; }
# api METHOD PARAMETERS [TOKEN]
api() {
  web api_jsonrpc.php --json "$(jq -n --arg method "$1" --argjson params "$2" '{jsonrpc: "2.0", id: 1, $method, $params}')" \
    ${3:+--header "Authorization: Bearer $3"}
}
log_in() { api user.login "$(jq -n --arg password "$1" '{username: "Admin", $password}')" | jq -r '.result // empty' | grep .; }
has_got() { sleep 3 && has_mail mail "$1"; }
sql() { hosts exec mon1 env --chdir=/ runuser -u postgres -- psql -qtAc "$1" zabbix; }

start_site() {
  local name
  cluster bare platform.yaml
  for name in $(hosts hosts | jq -r .name); do join_site "$name"; done
  job client dnsmasq --no-daemon --conf-file=/dev/null --no-resolv --no-hosts --bind-interfaces --listen-address $SITE --local=/lan/ \
    --mx-host shop.lan,mx.shop.lan,10 --mx-host shop.lan,spare.shop.lan,20 --host-record mx.shop.lan,$SITE 2>/dev/null
  SERVERS=("$JOB")
  job client bash -c "$(declare -f mail_server); mail_server mail $SITE:25 mx.crt mx.key"
  SERVERS+=("$JOB")
}
stop_site() { for server in "${SERVERS[@]}"; do end_job "$server" || true; done; }

start_site
expect 0 up apply
password=$(cat "$OPERATOR/admin-password")
! grep -q -e "$password" -e "$(cat "$OPERATOR/api-token")" "$OUT" "$ERR" || fail "a secret was printed"
api apiinfo.version '{}' | jq_check '.result | startswith("7.0.")' >/dev/null || fail "this is not Zabbix 7.0"
! log_in zabbix >/dev/null || fail "the default password works"
session=$(log_in "$password")
web index.php >page
grep -q 'name="password"' page || fail "the web interface shows no login"
for path in bareplane-backup conf/maintenance.inc.php setup.php; do
  web $path >page
  ! grep -qa -e PGDMP -e 'Configure DB' page || fail "$path is open to all"
done
has_mail mail '^Problem: Test' >/dev/null || fail "the first run has sent no test message"
expect 0 up plan
proved "empty hosts get Zabbix 7.0 over TLS without a default password, its test message arrives, and a second plan is empty"

hosts off w2
within 420 has_got '^Problem: .*w2'
mails mail | jq_check -s 'all(.to == "oncall@shop.lan")' || fail "a mail has another recipient"
proved "the mail about a dead worker arrives through the domain's mail exchanger"

hosts exec mon1 sh -ec 'systemctl stop "postgresql@*" postgresql && cd /var/lib && cp -a postgresql kept && mount -t tmpfs -o size=700m disk postgresql &&
  cp -a kept/. postgresql && systemctl start postgresql'
within 60 sql 'SELECT 1'
used_percent() { hosts exec mon1 df --output=pcent /var/lib/postgresql | tr -dc 0-9; }
sql 'ALTER TABLE history_text ALTER value SET STORAGE EXTERNAL'
sql 'INSERT INTO trends (itemid, clock) VALUES (1, 1)'
for round in $(seq 100); do
  [ "$(used_percent)" -lt 87 ] || break
  sql "INSERT INTO history_text (itemid, clock, value) SELECT $round, n, repeat('x', 100000) FROM generate_series(1, 100) n; CHECKPOINT"
done
[ "$(used_percent)" -ge 87 ] || fail "the disk has not filled"
api hostgroup.create '{"name": "made by hand"}' "$session" | jq_check .result >/dev/null || fail "the group was not created"
hosts exec mon1 systemctl start bareplane-zabbix.service
[ "$(used_percent)" -lt 70 ] || fail "the history still fills the disk"
[ "$(sql 'SELECT count(*) FROM trends WHERE itemid = 1')" = 1 ] || fail "the trends went without need"
proved "on a disk that fills, the history goes, and nothing else"

hosts exec cp1 systemctl start bareplane-zabbix.service
hosts exec cp1 systemctl start bareplane-backup.service
hosts exec cp1 sh -c 'cat "$(ls -t /var/backups/bareplane/*.tar | head -n 1)"' >backup.tar
hosts kill mon1
within 420 has_got '^Problem: Zabbix does not'
proved "a control plane reports the death of the server"

# The operator's own copies go with the lab.
stop_site
cluster down
start_site
expect 0 up apply --part hosts,repositories,packages,nodes,runtime
expect 1 flow cluster-restore apply --from backup.tar platform.yaml
expect 0 up apply
session=$(log_in "$password")
api hostgroup.get '{"filter": {"name": "made by hand"}}' "$session" | jq_check '.result | length == 1' || fail "the database is not restored"
proved "on empty hosts, the cluster's backup brings back Zabbix with its password and what was made by hand"
