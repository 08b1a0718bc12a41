# shellcheck shell=bash
# The control plane cp1 of the cluster lab, which runs `bareplane monitor` every minute against a real Zabbix 7.0. It needs
# mount and network namespaces of its own, and keeps its files in the working directory:
#
#   reporter_up [KEYS OF NOTIFY]   starts Zabbix and a receiver, and gives both and the host their configuration
#   reporter_runs                  runs the timer, up to an hour
#   reporter_down
#
# The webhook's posts are in `messages`, with their times. `pings` has a line for each request for /ping. The document's site
# is down while the file `outage` exists. etcd is healthy; the host's other checks find what this machine has.

uses oracles databases zabbix

reporter_isolate() {
  local directory address
  ip link set lo up && mount -t tmpfs run /run
  for address in 21 100; do ip address add 10.77.0.$address/32 dev lo; done
  for directory in /etc /var/lib; do
    mkdir -p "/run/$directory/"{upper,work}
    mount -t overlay -o "lowerdir=$directory,upperdir=/run/$directory/upper,workdir=/run/$directory/work" overlay $directory
  done
  mkdir commands && ln -s "$BAREPLANE_BIN"/{bareplane,cluster-verify,zbx-send} commands
  printf '#!/bin/sh\ncat >/dev/null\necho %q\n' '{"record":"etcd-member","name":"cp1","healthy":true,"leads":true}' >commands/etcd-check
  chmod +x commands/etcd-check && chmod a+x . "$WORK"
}

reporter_receiver() {
  touch messages pings
  PYTHONPATH=$ROOT/tests/standins exec python3 -B - <<'END'
import json, os, time, http_stub
class Handler(http_stub.Handler):
    def do_GET(self):
        if self.path == "/ping":
            print(time.time(), file=open("pings", "a"), flush=True)
        self.respond(503 if os.path.exists("outage") else 200)
    def do_POST(self):
        print(json.dumps(json.loads(self.read_body()) | {"time": time.time()}), file=open("messages", "a"), flush=True)
        self.respond(200)
http_stub.Server("8000", Handler).serve_forever()
END
}

reporter_up() {
  ZABBIX=$PWD/zabbix PSK=$(openssl rand -hex 32)
  export PSK ZABBIX_PASSWORD HOOK=http://127.0.0.1:8000/hook PING=http://127.0.0.1:8000/ping
  reporter_receiver &
  zabbix_up "$ZABBIX" 7.0 CacheUpdateFrequency=10 || fail "Zabbix does not come up"
  cat >platform.yaml <<END
version: 1
cluster: {name: lab, kubernetes: "1.34.3"}
network: {node_cidrs: [10.77.0.0/24], pod_cidr: 10.244.0.0/16, service_cidr: 10.96.0.0/16, vips: [10.77.0.100]}
load_balancing: {vrid: 51, interface: eth0}
hosts:
  - {name: lb1, roles: [lb], ip: 10.77.0.11}
  - {name: cp1, roles: [control-plane, etcd], ip: 10.77.0.21}
$(for number in 1 2 3; do echo "  - {name: w$number, roles: [worker], ip: 10.77.0.3$number}"; done)
endpoints: {zabbix: {server: "127.0.0.1:$(cat zabbix/port)", api: "$(cat zabbix/url)"}}
logins: {zabbix: {user: Admin, password: "env:ZABBIX_PASSWORD"}}
monitoring: {psk: "env:PSK", urls: ["http://127.0.0.1:8000/shop"], notify: {webhook: "env:HOOK"${1:+, $1}}}
END
  zbx-lld --template >templates.yaml && inventory select name=cp1 platform.yaml >host.json
  expect 0 zbx-sync apply --platform platform.yaml --request-timeout 2m --import templates.yaml --template 'Bareplane platform' \
    --cluster-template 'Bareplane platform' --psk-identity bareplane-lab --psk env:PSK host.json
  expect 0 zbx-sync notify apply --platform platform.yaml
  reporter_install
}

reporter_install() {
  mkdir -p host && expect 0 node-agents apply --root host --host cp1 platform.yaml
  cp -r host/etc/bareplane /etc
}

reporter_runs() {
  local start=$SECONDS minute
  for minute in {1..60}; do
    bareplane monitor --host cp1 --commands "$PWD/commands" /etc/bareplane/agents/platform.json >"values.$minute" 2>>monitor.log || true
    while [ $((SECONDS - start)) -lt $((60 * minute)) ]; do sleep 1; done
  done
}

reporter_down() {
  jobs -p | xargs -r kill
  zabbix_down "$ZABBIX"
}

# has_message JQ_CONDITION
has_message() { jq_check -s "any($1)" messages; }
