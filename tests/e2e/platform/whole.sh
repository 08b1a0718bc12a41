#!/bin/bash
# From one document, bare hosts become a cluster that ships its logs to a real Elasticsearch, reports to a real Zabbix,
# and commits new image tags. `bareplane status` is green, and names what is stopped.
# Weight: all
# Needs: root, need_cluster_hosts, need_zabbix, need_elasticsearch, need_registry, need socat=socat git=git, need_debian_packages zabbix-agent
# shellcheck disable=SC2016 # for jq and the pod's shell
. "$(dirname "$0")/../lib.sh"
uses cluster services databases zabbix elastic registry packages
is_root || skip "hosts need root"
{ need_cluster_hosts && need_zabbix && need_elasticsearch && need_debian_packages zabbix-agent; } || skip "a component is missing"
PATH=$BAREPLANE_BIN:$PATH
# Naming these makes the runner repeat the test when one has changed.
: node-agents zbx-sync zbx-lld zbx-send redfish-metrics thresh es-setup kibana-objects journal-tail log-tail log-parse kube-enrich efk-ship
zabbix=$WORK/zabbix
trap 'status=$?; cluster_down; kill $(jobs -p) 2>/dev/null || true; zabbix_down "$zabbix"; elastic_down "$WORK"; end_test $status' EXIT
cd "$WORK" && chmod a+x .
export ZABBIX_PASSWORD ELASTIC_PASSWORD=elastic-secret CHARTS_TOKEN=charts-token BMC_PASSWORD=calvin

cluster document ha "$KUBERNETES_VERSION" >platform.yaml
[ -e "$CLUSTER_STATE/hosts.ndjson" ] || cluster bare platform.yaml
offer_packages "$(debian_packages zabbix-agent)"
front() { HOME=$CLUSTER_STATE/home client bareplane "$@"; }

expect 0 front init --out found.yaml --ssh-config "$LAB_SSH_CONFIG" --lb lb1,lb2 --control-plane cp1,cp2,cp3 --worker w1 --vip "$LAB_VIP"
describe() { inventory nodes "$1" | jq -c '[.name, .roles, .ip]' | sort; }
diff <(describe platform.yaml) <(describe found.yaml) || fail "init has found other hosts"
[ "$(inventory get 'hosts[lb1].interface' found.yaml) $(inventory get 'hosts[w1].os' found.yaml)" = "eth0 debian-12" ] || fail "init lacks facts"
proved "init describes the lab's hosts"

openssl req -x509 -newkey rsa:2048 -nodes -keyout site.key -out site.pem -days 2 -subj /CN=site -addext "subjectAltName=IP:$SERVICE_ADDRESS,IP:10.79.3.253" 2>/dev/null
openssl rand -hex 32 >psk
zabbix_up "$zabbix" 7.0 || fail "Zabbix does not start"
elastic_up "$WORK" || fail "Elasticsearch does not start"
registry_plain "$WORK"
elastic_port=$(free_port) kibana_port=$(free_port) git_port=$(free_port)
zabbix_url=$(cat "$zabbix/url")
python3 "$ROOT/tests/oracles/lifecycles.py" "$elastic_port" "$ELASTIC" elastic/tls/ca.crt &
PASSWORD=$ELASTIC_PASSWORD python3 "$ROOT/tests/oracles/kibana.py" "$kibana_port" kibana >/dev/null 2>&1 &
python3 "$ROOT/tests/oracles/git_server.py" "$git_port" "$WORK/git" oauth2 $CHARTS_TOKEN >/dev/null 2>&1 &
client ip address replace 10.79.3.253/24 dev br0
client python3 "$ROOT/tests/oracles/bmc.py" 443 listen=10.79.3.253 tls=site >/dev/null 2>&1 &
for port in "$elastic_port" "${PLAIN_REGISTRY#*:}" "$git_port"; do expose "$port" site; done
for port in "$kibana_port" "$(cat "$zabbix/port")" "${zabbix_url##*:}"; do expose "$port"; done

api=$SERVICE_ADDRESS:${PLAIN_REGISTRY#*:}/shop/api
push_tags() { printf '%s 2026-01-01T00:00:00Z linux/amd64\n' "$@" | python3 "$ROOT/tests/oracles/push_empty_images.py" "$PLAIN_REGISTRY" shop/api; }
push_tags 1.0.0
git init -q --bare -b main git/shop/charts.git
git init -q -b main charts
printf 'image:\n  repository: %s\n  tag: "1.0.0"  # runs\n' "$api" >charts/values.yaml
git -C charts add . && git -C charts -c user.name=t -c user.email=t@example.org commit -qm first && git -C charts push -q ../git/shop/charts.git main

mkdir -p image/root/usr/bin/lib
cp "$ROOT/scripts/image-update" image/root/usr/bin && cp "$ROOT/scripts/lib/common.sh" image/root/usr/bin/lib
import_image w1 lab.example/ci:1 /usr/bin/{bash,sh,env,readlink,mktemp,rm,cat,sleep,jq,git} /usr/lib/git-core/git{,-remote-https} tag-watch chart-push helm-bump
cat >shop.yaml <<'END'
apiVersion: apps/v1
kind: Deployment
metadata: {name: api}
spec:
  selector: {matchLabels: {app: api}}
  template:
    metadata: {labels: {app: api, team: payments}}
    spec:
      terminationGracePeriodSeconds: 0
      containers:
        - name: api
          image: lab.example/ci:1
          command: [bash, -c, 'sleep 8; echo "2026-01-31 12:00:00.000 ERROR [main] card declined"; sleep infinity']
END
sed -i 's/name: w1, .*31/&, bmc: {address: 10.79.3.253}/' platform.yaml
cat >>platform.yaml <<END
endpoints:
  zabbix: {server: "$SERVICE_ADDRESS:$(cat "$zabbix/port")", api: "http://$SERVICE_ADDRESS:${zabbix_url##*:}"}
  elasticsearch: ["https://$SERVICE_ADDRESS:$elastic_port"]
  kibana: http://$SERVICE_ADDRESS:$kibana_port
  charts: https://$SERVICE_ADDRESS:$git_port/shop/charts.git
logins:
  zabbix: {user: Admin, password: "env:ZABBIX_PASSWORD"}
  elasticsearch: {user: admin, password: "env:ELASTIC_PASSWORD", ca_file: $WORK/site.pem}
  kibana: {user: admin, password: "env:ELASTIC_PASSWORD"}
  charts: {token: "env:CHARTS_TOKEN", ca_file: $WORK/site.pem}
  registry: {ca_file: $WORK/site.pem}
  bmc: {user: root, password: "env:BMC_PASSWORD", ca_file: $WORK/site.pem}
monitoring: {psk: "file:$WORK/psk"}
logging: {keep: 30d, replicas: 0, shipper: {user: ship, password: "env:ELASTIC_PASSWORD"}}
addons: [{name: shop, namespace: shop, manifest: shop.yaml}]
image_updates:
  image: lab.example/ci:1
  schedule: "* * * * *"
  images: [{name: "$api", file: values.yaml, constraint: ^1}]
END
up() { flow cluster-up "$@" "$WORK/platform.yaml"; }

expect 2 env -u ELASTIC_PASSWORD -u CHARTS_TOKEN LAB="$CLUSTER_LAB" "$ROOT/tests/labs/cluster-lab" flow cluster-up "$WORK/platform.yaml"
assert_stderr ELASTIC_PASSWORD && assert_stderr CHARTS_TOKEN
assert_records 'all(.record != "change")'
expect 1 up --plan
assert_records 'any(.host == "zabbix" and .target == "w1") and any(.host == "elasticsearch")'
[ "$(zabbix_do "$zabbix" host.get '{"filter": {"host": "w1"}}')" = "[]" ] || fail "the plan has changed Zabbix"
proved "missing secrets are named before any change, and a plan changes nothing"

expect 0 up
! grep -qF -e "$(cat psk)" -e $ELASTIC_PASSWORD -e $CHARTS_TOKEN -e "$(printf %s $CHARTS_TOKEN | base64)" "$OUT" "$ERR" || fail "a secret was printed"
hosts exec cp1 cat /etc/kubernetes/admin.conf >"$LAB_KUBECONFIG"
hosts exec cp1 cat /etc/kubernetes/pki/ca.crt >"$CLUSTER_STATE/ca.crt"
sed -n 's/^ *client-\(certificate\|key\)-data: //p' "$LAB_KUBECONFIG" | base64 -d >"$CLUSTER_STATE/admin.pem"
expect 0 up
[ ! -s "$OUT" ] || fail "the second run has changed something"
hosts exec w1 sh -c '[ ! -e /run/bareplane/agents ] && [ ! -e /etc/bareplane/agents/bmc-secret ]' || fail "a host has secrets that it does not need"
proved "one run builds the platform, and the second changes nothing"

search() { client es-query --platform platform.yaml "$@"; }
within 120 search --index logs-pods-lab 'log.level:error AND kubernetes.namespace:shop'
expect 0 search --index logs-pods-lab 'log.level:error AND kubernetes.namespace:shop'
assert_records '.[0] | (.message | contains("card declined")) and ."kubernetes.labels".team == "payments" and ."kubernetes.node.name" == "w1"'
expect 0 search --index logs-journal-lab 'host.name:lb2 AND systemd.unit:"keepalived.service"'
proved "a pod's error is found with its labels, and so is a balancer's journal"

# hosts_with KEY VALUE: prints the hosts whose item has a last value that matches.
hosts_with() {
  zabbix_do "$zabbix" item.get "$(jq -nc --arg key "$1" '{search: {key_: $key}, monitored: true, output: ["lastvalue", "lastclock"], selectHosts: ["host"]}')" |
    jq -r --arg value "$2" 'map(select(.lastclock != "0" and (.lastvalue | test($value))).hosts[0].host) | unique | join(" ")'
}
all_report() { [ "$(hosts_with "$1" "$2")" = "${3:-cp1 cp2 cp3 lb1 lb2 w1}" ]; }
within 180 all_report agent.ping '^1$'
within 180 all_report 'bareplane.check[' '^ok$'
within 180 all_report 'bareplane[temperature' . w1
echo '{"host":"w1","key":"bareplane.checks","value":"[]"}' | expect 1 client zbx-send --server "$SERVICE_ADDRESS:$(cat "$zabbix/port")"
proved "every host's agent and checks reach Zabbix, and so does the BMC; values without the key are refused"

push_tags 1.1.0 2.0.0
has_tag() { git -C git/shop/charts.git show main:values.yaml | grep -qF 'tag: "1.1.0"  # runs'; }
within 180 has_tag
[ "$(git -C git/shop/charts.git rev-list --count main)" = 2 ] || fail "the updater has made more than one commit"
proved "a pushed tag reaches the charts repository from inside the cluster"

remote=(--ssh-config "$LAB_SSH_CONFIG" --commands /opt/bareplane platform.yaml)
status() { front status --timeout 20s "${remote[@]}" "$@"; }
is_green() { status | jq -es 'length == 10 and all(.status == "pass" or .area == "kafka")'; }
hosts exec cp2 systemctl start bareplane-backup
wait_for 60 is_green || { status --format text; fail "the status is not green"; }
status --format text
expect 0 status --format html
grep -q 'class="summary pass"' "$OUT" || fail "the page has no good summary"
expect 0 status --format prometheus
grep -qx 'bareplane_area_status{cluster="lab",area="logs",status="pass"} 1' "$OUT" || fail "no metric for the logs"
proved "the status is green"

# assert_culprit AREA HOST: the area fails, and a failed finding names the host and a command.
assert_culprit() {
  expect 1 status
  assert_records "any(.area == \"$1\" and .status == \"fail\") and any(.status == \"fail\" and .target == \"$2\" and (.fix | test(\"\`ssh .*\`$\")))"
  status --format text || true
}
stop_etcd_member cp1
assert_culprit etcd cp1
hosts exec cp1 mv /root/etcd.yaml /etc/kubernetes/manifests/etcd.yaml
wait_for 120 is_green || { status --format text; fail "the status stays red"; }
hosts exec lb2 systemctl stop haproxy
assert_culprit balancers lb2
hosts exec lb2 systemctl start haproxy
hosts exec w1 systemctl stop bareplane-logs-pods
assert_culprit logs w1
expect 0 up --part logging
assert_records 'map(select(.record == "change") | [.host, .path]) == [["w1", "/run/systemd/units/bareplane-logs-pods.service"]]'
proved "the status names a stopped etcd member, balancer and shipper; cluster-up starts the last again"

expect 0 front history "${remote[@]}"
assert_records 'any(.host == "localhost" and .tool == "zbx-sync" and .undo) and any(.changes == ["create add-on shop"] and .undo == null)'
client sh -c "$(jq -rs 'map(select(.host == "lb1" and .tool == "node-agents")) | last.undo' "$OUT")" >/dev/null
! hosts exec lb1 systemctl -q is-active bareplane-logs-journal || fail "the undo has left the shipper running"
expect 0 front history "${remote[@]}"
assert_records 'map(select(.host == "lb1")) | last | .state == "undone" and .undo == null'
proved "the history lists the changes, and its undo command works"

sed -i '/^monitoring:/d; /^logging:/d; /^image_updates:/,$d' platform.yaml
expect 0 up --part monitoring,logging,updates
hosts exec cp1 sh -c '[ -z "$(ls /etc/bareplane/agents)" ] && ! systemctl -q is-active bareplane-logs-pods bareplane-checks.timer' || fail "agents are left"
[ -z "$(kubectl -n bareplane-updates get cronjobs,secrets -o name)" ] || fail "the updater is left"
hosts cut w1
expect 1 front status --timeout 8s "${remote[@]}"
assert_records 'any(.check == "unreachable" and .target == "w1") and any(.area == "certificates" and .status == "unknown") and any(.area == "logs" and .status == "not_applicable")'
hosts mend w1
proved "sections that leave the document are removed; what a dead host would check is not checked"
