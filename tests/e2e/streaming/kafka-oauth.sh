#!/bin/bash
# Every Kafka command logs in to a real broker by OAUTHBEARER: with a JWT from a local token endpoint, which Kafka's own
# validator checks, and with an IAM token for Amazon MSK, which botocore checks. The broker closes a connection whose
# token has expired, and tokens last seconds.
# Weight: 1
# Needs: root, need_kafka, need_moto, need_proxy, need javac=default-jdk-headless
. "$(dirname "$0")/../lib.sh"
uses oracles kafka s3 aws-roles proxy
{ need_kafka && need_moto && need_proxy && need javac=default-jdk-headless; } || skip "Kafka, moto or tinyproxy is missing"
PATH=$BAREPLANE_BIN:$PATH
trap 'status=$?; kill "${PROVIDER:-}" 2>/dev/null || true; proxy_down; roles_down; kafka_down "$WORK/kafka"; end_test $status' EXIT
cd "$WORK"

mkdir idp classes
openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 2 -subj /CN=tests \
  -addext "subjectAltName=IP:127.0.0.1,DNS:$FAR_HOST" -keyout idp/server.pem -out ca.pem 2>/dev/null
cat ca.pem >>idp/server.pem
echo 3600 >idp/lifetime
IDP_PORT=$(free_port)
python3 "$ROOT/tests/standins/oidc_provider.py" "$IDP_PORT" idp &
PROVIDER=$!
within 20 is_listening "$IDP_PORT"
roles_up "$WORK"
javac -J-XX:TieredStopAtLevel=1 -proc:none -cp "$KAFKA_JARS/libs/kafka-clients-$KAFKA_VERSION.jar" -d classes "$ROOT/tests/standins/MskValidator.java"

KAFKA_USED_PORTS=()
kafka_port && OIDC=127.0.0.1:$KAFKA_PORT
kafka_port && MSK=127.0.0.1:$KAFKA_PORT
KAFKA_LISTENERS="OIDC:SASL_SSL:${OIDC#*:} MSK:SASL_SSL:${MSK#*:}"
OAUTH=org.apache.kafka.common.security.oauthbearer
# listener NAME VALIDATOR
listener() {
  printf "listener.name.$1.%s\n" ssl.keystore.type=PEM "ssl.keystore.location=$WORK/idp/server.pem" sasl.enabled.mechanisms=OAUTHBEARER \
    "oauthbearer.sasl.server.callback.handler.class=$2" oauthbearer.connections.max.reauth.ms=3600000 \
    "oauthbearer.sasl.jaas.config=$OAUTH.OAuthBearerLoginModule required unsecuredLoginStringClaim_sub=\"broker\" url=\"$ROLES/msk\";"
}
KAFKA_OPTIONS=$(
  listener oidc "$OAUTH.OAuthBearerValidatorCallbackHandler" && listener msk MskValidator
  printf 'sasl.oauthbearer.%s\n' "jwks.endpoint.url=file:$WORK/idp/jwks.json" expected.audience=kafka expected.issuer=tests clock.skew.seconds=0
)
KAFKA_JAVA[-1]+=:$WORK/classes
KAFKA_JAVA+=("-Dorg.apache.kafka.sasl.oauthbearer.allowed.urls=file:$WORK/idp/jwks.json")
kafka_up "$WORK/kafka" || fail "Kafka does not come up"

cat >oidc <<END
security.protocol=SASL_SSL
ssl.ca.location=$WORK/ca.pem
sasl.mechanisms=OAUTHBEARER
sasl.oauthbearer.method=oidc
sasl.oauthbearer.token.endpoint.url=https://127.0.0.1:$IDP_PORT/token
sasl.oauthbearer.client.id=shop
sasl.oauthbearer.client.secret=client+secret
sasl.oauthbearer.scope=orders kafka
sasl.oauthbearer.extensions=logicalCluster=one,identityPoolId=two
https.ca.location=$WORK/ca.pem
END
printf '%s\n' security.protocol=SASL_SSL "ssl.ca.location=$WORK/ca.pem" sasl.mechanism=AWS_MSK_IAM >msk
export AWS_EC2_METADATA_DISABLED=false
jq -nc 'range(100) | {ts: todate, country: "c\(. % 10)"}' >rows

# use_all_commands LOGIN BROKER
use_all_commands() {
  cat >"$1.yaml" <<END
version: 1
name: $1
kafka: {brokers: ["$2"], security: "file:$WORK/$1"}
topics:
  $1-V: {partitions: 1, replicas: 1, key: [country], config: {retention.ms: "86400000"}}
  $1-P: {partitions: 1, replicas: 1}
windows:
  - {name: minutes, from: [$1-V], to: $1-P, time: {field: ts, watermark: 5s}, window: {tumbling: 1m}, by: [country], aggregates: {n: count}}
END
  expect 0 kafka-topics apply --pipeline "$1.yaml"
  sed -i s/86400000/43200000/ "$1.yaml"
  expect 1 kafka-topics plan --pipeline "$1.yaml"
  expect 0 kafka-topics apply --pipeline "$1.yaml"
  expect 0 kafka-relay --pipeline "$1.yaml" --raw --key country --to "topic:$1-V" <rows
  expect 0 stream-agg --pipeline "$1.yaml" --step minutes --kafka --until end --at-eof flush
  expect 0 kafka-lag --pipeline "$1.yaml" --step minutes --max 0
  expect 0 kafka-relay --pipeline "$1.yaml" --raw --from "topic:$1-P" --until end
  assert_records '(map(.n) | add) == 100'
  expect 0 lake-sink --in "topic:$1-V" --lake "file:$WORK/lake" --brokers "$2" --security "file:$1" --until end
  assert_records '(map(.rows) | add) == 100'
}
use_all_commands oidc "$OIDC"
[ "$(sort idp/log | uniq -c | xargs)" = "8 orders kafka" ] || fail "not one token for each command: $(cat idp/log)"
proved "all five commands log in by OIDC, each with one token for all of its clients"
use_all_commands msk "$MSK"
roles_last "accepted .* kafka-cluster eu-west-1" || fail "$(cat roles/log)"
[ "$(roles_count ^forged)" = 0 ] || fail "botocore computes another token"
proved "all five commands log in by the IAM token of an instance's role"

# assert_refused STATUS PATTERN SED_SCRIPT: changes the OIDC settings, and asserts the error.
assert_refused() {
  sed "$3" oidc >changed
  expect "$1" kafka-lag --brokers "$OIDC" --security file:changed --all
  assert_stderr "$2"
  ! grep -qE '[+-]secret|eyJ' "$ERR" || fail "an error message contains the secret or a token"
}
assert_refused 2 invalid_client 's/client+secret/wrong-secret/'
assert_refused 2 'requesting a token .*certificate' '/^https.ca/d'
assert_refused 2 'uthentication' 's/orders kafka/orders/'
assert_refused 2 'extensions' 's/logicalCluster/logical-cluster/'
assert_refused 3 'connection refused' "s/:$IDP_PORT/:1/"
AWS_EC2_METADATA_DISABLED=true expect 2 kafka-lag --brokers "$MSK" --security file:msk --all
assert_stderr "AWS credentials: none found"
AWS_ACCESS_KEY_ID=ASIA1 AWS_SECRET_ACCESS_KEY=wrong expect 2 kafka-topics plan --pipeline msk.yaml
roles_last ^forged || fail "$(cat roles/log)"
proved "a wrong secret, audience or key, an unknown CA and a missing token endpoint are each explained"

has_messages() { [ "$(kcat -b "$KAFKA" -C -t "$1" -e -q | wc -l)" = "$ROWS" ]; }
send_row() { ROWS=$((ROWS + 1)) && echo "{\"n\": $ROWS}" >&5; }
streams_until() { send_row && sleep 0.2 && "$@"; }
has_tokens() { [ "$(wc -l <idp/log)" -ge "$1" ]; }
has_sessions() { [ "$(roles_sessions_used)" -ge "$1" ]; }
# start_stream LOGIN BROKER: one relay writes the rows of send_row to a topic, and another copies it exactly once.
start_stream() {
  kafka_topic "$1-in" 1 && kafka_topic "$1-out" 1
  job kafka-relay --brokers "$2" --security "file:$1" --from "topic:$1-in" --to "topic:$1-out" --group "$1" --eos --txn-id "$1"
  COPIER=$JOB ROWS=0
  mkfifo "$1.input"
  kafka-relay --brokers "$2" --security "file:$1" --raw --to "topic:$1-in" <"$1.input" &
  WRITER=$!
  exec 5>"$1.input"
}
assert_each_row_once() { kcat -b "$KAFKA" -C -t "$1-out" -e -q | jq .n | cmp - <(seq "$ROWS") || fail "rows were lost or doubled"; }
end_stream() {
  exec 5>&-
  wait_child 120 "$WRITER" || fail "the writer failed"
  within 60 has_messages "$1-out"
  end_job "$COPIER"
  assert_each_row_once "$1"
}

echo 6 >idp/lifetime && : >idp/log
start_stream oidc "$OIDC"
within 60 streams_until has_tokens 8
# Without input, the writer does not poll its client.
within 60 has_tokens 14
within 60 streams_until has_tokens 16
end_stream oidc
proved "each row arrives once through renewals and a pause of the input"

# A request that meets the expiry ends the relay with status 3; without one, it waits for the next token.
copy_until_refused() {
  local status=3
  while [ "$status" = 3 ]; do
    status=0
    kafka-relay --brokers "$OIDC" --security file:oidc --from topic:oidc-in --to topic:oidc-out --group oidc --eos --txn-id oidc || status=$?
  done
  echo "$status" >copier.status
}
produce_row() { ROWS=$((ROWS + 1)) && echo "{\"n\": $ROWS}" | kcat -b "$KAFKA" -P -t oidc-in; }
is_copied() { [ -e copier.status ] || has_messages oidc-out; }
job copy_until_refused
produce_row
within 60 is_copied
echo 503 >idp/status
# Outlasts the tokens.
for _ in $(seq 40); do produce_row && sleep 0.2; done
rm idp/status
produce_row
within 60 is_copied
[ ! -e copier.status ] || fail "an outage of the token endpoint gave status $(cat copier.status)"
end_job "$JOB"
assert_each_row_once oidc
proved "an outage of the token endpoint is no permanent error, and each row arrives once"

kafka-relay --brokers "$OIDC" --security file:oidc --raw --from topic:oidc-out >consumed 2>"$ERR" &
reader=$!
within 60 test -s consumed
echo 401 >idp/status
status=0 && wait_child 120 "$reader" || status=$?
[ "$status" = 2 ] || fail "status $status after the client was revoked"
assert_stderr "the token has expired: .*401"
rm idp/status
proved "a consumer whose client is revoked ends when its token expires"

echo 6 >roles/lifetime && roles_clear
start_stream msk "$MSK"
within 60 streams_until has_sessions 6
end_stream msk
proved "each row arrives once through several sessions of the instance's role"

# The broker is not reachable from behind the proxy, so this shows only that the token was issued.
proxy_up "$WORK"
echo 3600 >idp/lifetime && : >idp/log
sed "s|https://127.0.0.1|https://$FAR_HOST|" oidc >far
expect 3 behind_proxy kafka-lag --brokers "$OIDC" --security file:far --all --timeout 3s
assert_proxied "$FAR_HOST"
has_tokens 1 || fail "no token was issued"
expect 3 behind_proxy kafka-lag --brokers "$OIDC" --security file:far --all --kafka-config https.proxy=none
assert_stderr "requesting a token"
assert_not_proxied
proved "the token endpoint is reached through HTTPS_PROXY, unless https.proxy=none"
