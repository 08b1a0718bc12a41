#!/bin/bash
# Every Kafka command against a real broker with TLS and SASL. Certificates and host names are verified by default, and
# each refusal is reported with its cause.
# Weight: 0.75
# Needs: need_kafka
. "$(dirname "$0")/../lib.sh"
uses oracles kafka
{ need_kafka && need openssl=openssl jq=jq; } || skip "Kafka is missing"
PATH=$BAREPLANE_BIN:$PATH
trap 'status=$?; kafka_down "$WORK/kafka"; end_test $status' EXIT
cd "$WORK"

# authority NAME creates a CA. certificate NAME SUBJECT-ALTERNATIVE-NAME issues a certificate, and also writes it into
# one file with its key, as Kafka requires.
authority() {
  openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 2 -subj "/CN=$1" \
    -addext basicConstraints=critical,CA:TRUE -addext keyUsage=critical,keyCertSign -keyout "$1.key" -out "$1.crt" 2>/dev/null
}
certificate() {
  openssl req -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj "/CN=$1" -keyout "$1.key" -out "$1.csr" 2>/dev/null
  openssl x509 -req -in "$1.csr" -CA ca.crt -CAkey ca.key -CAcreateserial -days 2 -extfile <(echo "subjectAltName=$2") -out "$1.crt" 2>/dev/null
  cat "$1.key" "$1.crt" >"$1.pem"
}
authority ca
authority stranger
certificate here IP:127.0.0.1
certificate elsewhere DNS:elsewhere.example

KAFKA_USED_PORTS=()
kafka_port && HERE=127.0.0.1:$KAFKA_PORT
kafka_port && ELSEWHERE=127.0.0.1:$KAFKA_PORT
KAFKA_LISTENERS="HERE:SASL_SSL:${HERE#*:} ELSEWHERE:SASL_SSL:${ELSEWHERE#*:}"
listener() {
  echo "listener.name.$1.ssl.keystore.type=PEM"
  echo "listener.name.$1.ssl.keystore.location=$WORK/$1.pem"
  echo "listener.name.$1.sasl.enabled.mechanisms=PLAIN,SCRAM-SHA-256,SCRAM-SHA-512"
  echo "listener.name.$1.plain.sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required user_app=\"app-secret\";"
  printf 'listener.name.%s.scram-sha-%s.sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required;\n' "$1" 256 "$1" 512
}
KAFKA_OPTIONS=$(listener here && listener elsewhere)
kafka_up "$WORK/kafka" || fail "Kafka does not come up"
kafka_tool ConfigCommand --alter --entity-type users --entity-name scram \
  --add-config 'SCRAM-SHA-256=[password=scram-secret]' >/dev/null

# secrets MECHANISM USER PASSWORD [CA_FILE]: prints the properties for --security.
secrets() { printf 'security.protocol=SASL_SSL\nsasl.mechanism=%s\nsasl.username=%s\nsasl.password=%s\n' "$1" "$2" "$3" && [ -z "${4:-}" ] || echo "ssl.ca.location=$4"; }
(umask 077 && secrets PLAIN app app-secret "$WORK/ca.crt" >plain)
SCRAM=$(secrets SCRAM-SHA-256 scram scram-secret "$WORK/ca.crt")
export SCRAM
PLAIN=(--brokers "$HERE" --security file:plain)
cat >pipeline.yaml <<END
version: 1
name: shop
kafka: {brokers: ["$HERE"], security: env:SCRAM}
databases:
  A: {url: "sqlite:a.db"}
topics:
  V: {partitions: 2, replicas: 1, key: [country]}
  P: {partitions: 2, replicas: 1}
sources:
  - {name: a, from: A, table: orders, mode: incremental, cursor: [id], never_edited: true, to: V}
windows:
  - {name: minutes, from: [V], to: P, time: {field: ts, watermark: 5s}, window: {tumbling: 1m}, by: [country], aggregates: {n: count}}
END

expect 1 kafka-topics plan --pipeline pipeline.yaml
expect 0 kafka-topics apply --pipeline pipeline.yaml
expect 0 kafka-topics plan --pipeline pipeline.yaml
proved "kafka-topics creates the topics over TLS, with SCRAM credentials from a variable"

jq -nc 'range(1000) | {ts: todate, country: "c\(. % 10)"}' >rows
expect 0 kafka-relay "${PLAIN[@]}" --raw --key country --to topic:V -v <rows
assert_stderr "1000 in = 1000 out"
expect 0 kafka-relay --pipeline pipeline.yaml --raw --from topic:V --group copy --until end
sort "$OUT" | cmp - <(sort rows) || fail "the consumed rows differ from the produced ones"
kafka_topic W 2
expect 0 kafka-relay "${PLAIN[@]}" --from topic:V --to topic:W --group w --eos --txn-id w --until end -v
assert_stderr "1000 in = 1000 out"
proved "kafka-relay writes, reads and copies exactly once, by a password from a file and from a variable"

expect 0 stream-agg --pipeline pipeline.yaml --step minutes --kafka --until end --at-eof flush -v
assert_stderr "1000 in = 1000 aggregated"
expect 0 kafka-relay "${PLAIN[@]}" --raw --from topic:P --until end
assert_records '(map(.n) | add) == 1000'
expect 0 kafka-lag --pipeline pipeline.yaml --step minutes --max 0
expect 0 kafka-lag "${PLAIN[@]}" --group copy --topic V --max 0
expect 0 lake-sink --in topic:P --lake "file:$WORK/lake" --brokers "$HERE" --security env:SCRAM --until end
proved "stream-agg, kafka-lag and lake-sink over the same connection"

# assert_refused STATUS PATTERN COMMAND…: asserts the status and the error, and that the password is not printed.
assert_refused() {
  local status=$1 pattern=$2
  shift 2
  expect "$status" "$@"
  assert_stderr "$pattern"
  ! grep -q 'secret' "$ERR" || fail "an error message contains the password"
}
consume() { kafka-relay --raw --from topic:V --until end "$@"; }
secrets PLAIN app app-secret "$WORK/stranger.crt" >stranger
secrets PLAIN app app-secret >machine
for trust in stranger machine; do
  assert_refused 2 'auth: .*certificate' consume --brokers "$HERE" --security file:$trust
  assert_refused 2 'certificate' kafka-lag --brokers "$HERE" --security file:$trust --group copy
done
assert_refused 2 'certificate' kafka-relay --brokers "$HERE" --security file:stranger --raw --to topic:V <rows
proved "a certificate of an unknown CA is refused, also with the system's trust store"

assert_refused 2 'auth: .*certificate' consume --brokers "$ELSEWHERE" --security file:plain
expect 0 consume --brokers "$HERE" --security file:plain --kafka-config ssl.endpoint.identification.algorithm=https
proved "a certificate of another name is refused"

secrets PLAIN app wrong-secret "$WORK/ca.crt" >wrong
assert_refused 2 'auth: ' consume --brokers "$HERE" --security file:wrong
assert_refused 2 'uthentication' kafka-relay --brokers "$HERE" --security file:wrong --raw --to topic:V <rows
assert_refused 2 'uthentication' kafka-lag --brokers "$HERE" --security file:wrong --group copy
assert_refused 2 'uthentication' stream-agg --pipeline pipeline.yaml --step minutes --kafka --until end --security file:wrong
secrets SCRAM-SHA-256 scram wrong-secret "$WORK/ca.crt" >wrong
assert_refused 2 'uthentication' kafka-topics plan --pipeline pipeline.yaml --security file:wrong
proved "a wrong password is status 2, with every command"

assert_refused 3 'may not use TLS' consume --brokers "$KAFKA" --security file:plain --timeout 5s
assert_refused 3 'may require TLS' consume --brokers "$HERE" --timeout 5s
proved "TLS to a plaintext listener, and plaintext to a TLS listener, are each reported as such"

kafka_tool ConfigCommand --alter --entity-type users --entity-name shop --add-config 'SCRAM-SHA-512=[password=shop-secret]' >/dev/null
login="{user: shop, password: 'env:KAFKA_PASSWORD', ca_file: $WORK/ca.crt}"
printf '  kafka: ["%s"]\nlogins: {kafka: %s}\n' "$HERE" "$login" | cat "$ROOT/tests/fixtures/examples/platform.yaml" - >platform.yaml
sed -i 's/^kafka:.*/kafka: {}/' pipeline.yaml
export KAFKA_PASSWORD=shop-secret BAREPLANE_PLATFORM=platform.yaml
expect 0 kafka-topics plan --pipeline pipeline.yaml
expect 0 consume
assert_records 'length == 1000'
KAFKA_PASSWORD=wrong-secret assert_refused 2 'auth: ' consume
assert_refused 3 'may require TLS' consume --brokers "$HERE" --timeout 5s
proved "the platform document's brokers get its login, and those of a command line do not"

expect 0 dag-render --target kubernetes --image steps:1 pipeline.yaml
assert_stderr "needs the key KAFKA_PASSWORD" && assert_stderr "needs the key ca.crt"
! grep -q shop-secret "$OUT" || fail "the manifest has the password"
sed -i "s|^kafka:.*|kafka: {brokers: ['$HERE'], login: $login}|" pipeline.yaml
BAREPLANE_PLATFORM="" expect 0 kafka-topics plan --pipeline pipeline.yaml
proved "pods get that login by reference, and a pipeline can have its own"
