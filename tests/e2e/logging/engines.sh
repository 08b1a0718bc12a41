#!/bin/bash
# What fluentd-render prints is run as on a node: through faults of the network and of single documents, each line of
# a pod reaches a real Elasticsearch once, with the same fields. Fluentd and Fluent Bit take part if FLUENTD and
# FLUENT_BIT name them; they also speak the forward protocol with fluent-in and fluent-out.
# Weight: 1.5
# Needs: root, need_kubernetes, need etcd=etcd-server, need_elasticsearch
. "$(dirname "$0")/../lib.sh"
uses oracles databases elastic controlplane objects
can_namespace || skip "the node's directories need a mount namespace"
{ need_kubernetes && need etcd=etcd-server && need_elasticsearch; } || skip "a server is missing"
requires python3 jq curl openssl flock
PATH=$BAREPLANE_BIN:$KUBERNETES/bin:$PATH
API_DIR=$WORK/api API_PORT=26443 PIDS=()
trap 'status=$?; kill "${PIDS[@]}" 2>/dev/null || true; control_plane_down "$API_DIR"; elastic_down "$WORK"; end_test $status' EXIT
cd "$WORK"
control_plane_up "$API_DIR" "$API_PORT" || fail "the control plane does not come up"
elastic_up "$WORK" || fail "Elasticsearch does not come up"
api_certificate
create_node w1 10.77.0.31
export KUBECONFIG=$API_DIR/super-admin.conf NODE_NAME=w1 K8S_NODE_NAME=w1 LOGS_USER=admin LOGS_PASSWORD=elastic-secret
echo "$LOGS_PASSWORD" >password
elastic_do PUT /_index_template/pods '{"index_patterns": ["logs-*"], "template": {"mappings": {"properties": {
  "@timestamp": {"type": "date_nanos"}, "kubernetes.labels": {"type": "object", "enabled": false},
  "app.ms": {"type": "long"}}}}}' >/dev/null

workload Deployment default web 2 '{"app":"web","app.kubernetes.io/name":"web"}'
list_pods() { kubectl get pods --output json | jq_check -r 'select(.items | length == 2) | .items[].metadata | "\(.name) \(.uid)"' >pod.names; }
within 30 list_pods
mark_pods_running app=web
{ read -r name uid && read -r silent_name silent_uid; } <pod.names
kubectl annotate pod "$silent_name" fluentbit.io/exclude=true >/dev/null
# create_log NAME UID: creates a log as the kubelet does, from standard input.
create_log() {
  mkdir -p "log/pods/default_$1_$2/c" log/containers
  cat >"log/pods/default_$1_$2/c/0.log"
  ln -s "/var/log/pods/default_$1_$2/c/0.log" "log/containers/$1_default_c-$(printf %s "$1" | sha256sum | cut -c1-64).log"
}
echo '2026-01-31T12:00:00.1Z stdout F excluded' | create_log "$silent_name" "$silent_uid"
python3 - <<'END' | create_log "$name" "$uid"
import sys
def line(number, text, tag=b"stdout F"):
    sys.stdout.buffer.write(b"2026-01-31T12:00:00.%09dZ %s %s\n" % (number, tag, text))
for number in range(1, 3001):
    line(number, b"line %d" % number)
errors = [b'{"level":"error","msg":"no order","ms":7}', b'{"level":50,"msg":"no order"}', b'level=error msg="no order"',
          b"E0131 12:00:00.1       1 a.go:1] no order", b"2026/01/31 12:00:00 [error] 7#7: no order",
          b"2026-01-31T12:00:00.456Z ERROR 1 --- [main] a.B : no order", b"[ERROR] plugin/errors: no order",
          b"2026-01-31 12:00:00.456 UTC [41] ERROR:  no order",
          b'10.0.0.7 - - [31/Jan/2026:12:00:00 +0000] "GET /order HTTP/1.1" 502 0 "-" "curl/8"']
for number, text in enumerate(errors, 4000):
    line(number, text)
line(5000, b'{"msg":"refused","ms":"seven"}')
line(5001, b"long " + b"x" * 16376 + b"Gr\xc3", b"stdout P")
line(5002, b"between", b"stderr F")
line(5003, b"\xbc\xc3\x9fe")
line(5004, b"latin \xe4")
sys.stdout.buffer.write(b"2026-01-31T12:00:01Z stdout F whole second\n")
END
STORED=3013

# on_node COMMAND…: replaces the shell with the command, which sees the node's logs and its service account.
on_node() {
  # shellcheck disable=SC2016 # expanded by the inner shell
  KUBERNETES_SERVICE_HOST=127.0.0.1 KUBERNETES_SERVICE_PORT=$API_PORT exec env -u KUBECONFIG unshare --mount --propagation private "$BASH" -c '
    mount --bind log /var/log && mount -o remount,ro,bind /var/log && mount -t tmpfs none /run &&
      mkdir -p /run/secrets/kubernetes.io && cp -r account /run/secrets/kubernetes.io/serviceaccount && exec "$@"' - "$@"
}
render() {
  fluentd-render -q --url "http://127.0.0.1:$port" --index "logs-$engine-x" --secret-name es --exclude-annotated \
    --engine "$engine" "$@" "$ROOT/tests/fixtures/examples/platform.yaml" | sed "s|/state/|$WORK/$engine/|g; s|/login/|$WORK/|g"
}
run_engine() {
  local words
  case $engine in
    bareplane)
      mapfile -t words < <(kubectl get daemonset node-logs --namespace logging --output json |
        jq -r '.spec.template.spec.containers[0].command[] | gsub("\\$\\(NODE_NAME\\)"; "w1")')
      on_node "${words[@]}"
      ;;
    fluentd) render --file config >fluent.conf && on_node "$FLUENTD" --no-supervisor --config fluent.conf ;;
    fluent-bit)
      # It would ask the cluster's DNS for the API server.
      render --file config | sed "s|^\( *\)kube_tag_prefix:.*|&\n\1kube_url: https://127.0.0.1:$API_PORT|" >fluent-bit.yaml
      on_node "$FLUENT_BIT" --config fluent-bit.yaml
      ;;
  esac
}
count() { elastic_do POST "/logs-$engine-x/_refresh" >/dev/null 2>&1 && elastic_do GET "/logs-$engine-x/_count" | jq .count; }
has_stored() { [ "$(count)" -ge "$1" ] 2>/dev/null; }
has_kept_refused() {
  find "$engine" -type f \( -name rejected -o -path '*/refused/*' -o -name '*.flb' \) -exec zcat -f {} + >kept
  grep -qa seven kept
}

engines=(bareplane)
! is_supplied FLUENT_BIT fluent-bit || engines+=(fluent-bit)
! is_supplied FLUENTD fluentd || engines+=(fluentd)
for engine in "${engines[@]}"; do
  port=$(free_port)
  python3 "$ROOT/tests/standins/bulk_faults.py" "$port" "$ELASTIC" elastic/tls/ca.crt items >"$engine.faults" 2>&1 &
  PIDS+=($!)
  within 20 is_listening "$port"
  render | kubectl apply --server-side --filename - >/dev/null
  mkdir -p "$engine" account && cp "$API_DIR/pki/ca.crt" account/ && printf logging >account/namespace
  kubectl create token node-logs --namespace logging >account/token
  (run_engine) >>"$engine.log" 2>&1 &
  shipper=$! PIDS+=($!)
  wait_for 60 has_stored 1 || fail "$engine stores nothing: $(tail -n 12 "$engine.log" "$engine.faults" | cut -c1-300)"
  if [ "$engine" != fluentd ]; then
    # Fluentd would send the lines since its last saved position again, with new IDs.
    kill -9 "$shipper"
    wait "$shipper" 2>/dev/null || true
    # The pipeline of a batch outlives log-tail, and holds its lock.
    flock "$engine/pods.lock" true
    (run_engine) >>"$engine.log" 2>&1 &
    shipper=$! PIDS+=($!)
  fi
  wait_for 60 has_stored $STORED || fail "$engine: $(count) of $STORED events are stored: $(tail -n 5 "$engine.log" | cut -c1-300)"
  within 60 has_kept_refused
  kill "$shipper"
  wait "$shipper" || true
  grep -q items "$engine.faults" || fail "$engine: no document was refused"
  expect 0 es-query --url "$ELASTIC" --ca-file elastic/tls/ca.crt --user admin --password env:LOGS_PASSWORD --index "logs-$engine-x"
  assert_records "length == $STORED and (map(.message | select(startswith(\"line \"))) | unique | length) == 3000"
  assert_records "all([.\"kubernetes.namespace\", .\"kubernetes.pod.name\", .\"kubernetes.container.name\", .\"host.name\"] == [\"default\", \"$name\", \"c\", \"w1\"])"
  assert_records 'all((."kubernetes.labels" // .kubernetes.labels)."app.kubernetes.io/name" == "web")'
  assert_records 'map(select(."log.level" == "error")) | length == 9 and .[0].message == "no order" and .[0].app.ms == 7'
  assert_records 'any(."url.original" == "/order" and ."http.response.status_code" == 502)'
  assert_records 'any(.message == "long " + "x" * 16376 + "Grüße" and .stream == "stdout") and any(.message == "between" and .stream == "stderr")'
  assert_records 'any(.message | startswith("latin")) and any(.message == "whole second") and .[0]."@timestamp"[:29] == "2026-01-31T12:00:00.000000001"'
  proved "$engine stores each of $STORED events once with the common fields, and keeps the refused one"
done

# forward_config ENGINE IN_PORT OUT_PORT: prints a relay from one port to the other, with a shared key on both sides.
forward_config() {
  local security=$'<security>\n self_hostname relay\n shared_key sesame\n</security>'
  case $1 in
    fluentd) printf '<source>\n @type forward\n bind 127.0.0.1\n port %s\n%s\n</source>\n<match app.**>\n @type forward\n require_ack_response true\n%s
      <server>\n host 127.0.0.1\n port %s\n</server>\n<buffer>\n flush_interval 1s\n</buffer>\n</match>\n' "$2" "$security" "$security" "$3" ;;
    fluent-bit) printf '[INPUT]\n name forward\n listen 127.0.0.1\n port %s\n shared_key sesame\n self_hostname relay
[OUTPUT]\n name forward\n match *\n host 127.0.0.1\n port %s\n shared_key sesame\n require_ack_response on\n retry_limit no_limits\n' "$2" "$3" ;;
  esac
}
export KEY=sesame
has_lines() { [ "$(wc -l <"$1")" -ge "$2" ]; }
for engine in "${engines[@]:1}"; do
  relay_port=$(free_port) port=$(free_port)
  forward_config "$engine" "$relay_port" "$port" >relay.conf
  if [ "$engine" = fluentd ]; then relay=("$FLUENTD" --no-supervisor); else relay=("$FLUENT_BIT"); fi
  "${relay[@]}" --config relay.conf >"$engine.relay.log" 2>&1 &
  PIDS+=($!)
  within 60 is_listening "$relay_port"
  # The receiver starts late, so that the relay has to retry.
  seq 5000 | jq -c '{"@timestamp": "2026-01-31T12:00:00.123456789Z", n: ., text: "Grüße"}' >sent
  expect 0 fluent-out --to "127.0.0.1:$relay_port" --shared-key env:KEY --tag app.web --chunk 16KiB sent
  KEY=other expect 2 fluent-out --to "127.0.0.1:$relay_port" --shared-key env:KEY sent
  fluent-in --listen "127.0.0.1:$port" --shared-key env:KEY >received 2>"$engine.in.log" &
  PIDS+=($!)
  within 90 has_lines received 5000
  diff <(jq -cS 'del(."fluent.tag")' received | sort) <(jq -cS . sent | sort) >/dev/null || fail "$engine changes events: $(head -1 received)"
  proved "fluent-out delivers to $engine, and $engine to fluent-in, with a shared key"
done
