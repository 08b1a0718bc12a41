#!/bin/bash
# HTTP commands reach a server through a real proxy that is the only way out, and reach private servers directly.
# Weight: 0.5
# Needs: root, need_proxy, need socat=socat microsocks=microsocks git=git
. "$(dirname "$0")/../lib.sh"
uses proxy tls_front
is_root || skip "needs root"
requires tinyproxy socat microsocks git
PATH=$BAREPLANE_BIN:$PATH
cd "$WORK"
trap 'status=$?; tls_fronts_down; proxy_down; end_test $status' EXIT
proxy_up "$WORK"
counting_server
make_ca site
make_certificate server site "subjectAltName=DNS:$FAR_HOST,DNS:$UNKNOWN_HOST,DNS:$NEAR_HOST,IP:$FAR_ADDRESS,IP:$NEAR_ADDRESS"
make_certificate client site extendedKeyUsage=clientAuth
tls_front server "$PLAIN_PORT" verify=1,cafile=site.crt
TLS=(--ca-file site.crt --cert-file client.crt --key-file client.key)
PORT=$TLS_PORT

# query STATUS HOST [VARIABLE=VALUE…] [-- OPTION…]: runs es-query behind the proxy, with only these variables.
query() {
  local status=$1 host=$2 variables=()
  shift 2
  while [ $# -gt 0 ] && [ "$1" != -- ]; do variables+=("$1") && shift; done
  expect "$status" without_proxy "${variables[@]}" es-query --url "https://$host:$PORT" --index _ok --expect 1 --tries 1 "${TLS[@]}" "${@:2}"
}

query 3 "$FAR_HOST"
assert_not_proxied
for host in "$FAR_HOST" "$UNKNOWN_HOST" "$FAR_ADDRESS"; do
  query 0 "$host" HTTPS_PROXY="$PROXY_URL"
  assert_proxied "$host"
  expect 0 behind_proxy es-query --url "http://$host:$PLAIN_PORT" --index _ok --expect 1
  assert_proxied "$host"
done
for variable in "https_proxy=${PROXY_URL#http://}" "ALL_PROXY=$PROXY_URL/" "all_proxy=http://$NEAR_HOST:${PROXY_URL##*:}"; do
  query 0 "$FAR_HOST" "$variable" NO_PROXY=ar.example,"$FAR_HOST:1"
  assert_proxied "$FAR_HOST"
done
proved "public addresses, their names and unknown names go through the proxy of each variable"

for host in "$NEAR_HOST" "$NEAR_ADDRESS"; do query 0 "$host" HTTPS_PROXY="$PROXY_URL"; done
query 0 "$NEAR_HOST" HTTPS_PROXY=gopher://invalid
for list in "*" .example "x, $FAR_HOST:$PORT"; do query 3 "$FAR_HOST" HTTPS_PROXY="$PROXY_URL" no_proxy="$list"; done
query 3 "$FAR_ADDRESS" HTTPS_PROXY="$PROXY_URL" NO_PROXY=203.0.113.0/24
query 3 "$FAR_HOST" HTTPS_PROXY="$PROXY_URL" -- --proxy none
expect 1 behind_proxy ha-vipcheck --url "http://$FAR_HOST:$PLAIN_PORT/_ok"
expect 0 behind_proxy ha-vipcheck --url "http://$NEAR_HOST:$PLAIN_PORT/_ok"
assert_not_proxied
query 0 "$NEAR_HOST" NO_PROXY="*" -- --proxy "$PROXY_URL"
assert_proxied "$NEAR_HOST"
proved "private hosts, NO_PROXY, --proxy none and health checks pass the proxy by, and --proxy URL forces it"

# The server rejects every login, which shows that the request arrived with the client certificate.
echo '{"message":"x"}' >event
commands=(
  'efk-ship --index logs event' 'es-query --index logs' 'argo-wait app' 'jenkins-run --job a' 'sonar-gate --project a'
  'dag-watch --dag a --run b' 'nifi-flow status a' 'kibana-objects export shop' 'es-setup plan logs.yaml'
)
printf 'version: 1\nstreams: {web: {names: [logs-web-*]}}\n' >logs.yaml
for command in "${commands[@]}"; do
  read -ra words <<<"$command"
  expect 2 behind_proxy "${words[@]}" --url "https://$NEAR_HOST:1,https://$FAR_HOST:$PORT" "${TLS[@]}"
  assert_stderr 401
  assert_proxied "$FAR_HOST"
  expect 2 behind_proxy "${words[@]}" --url "https://$FAR_HOST:$PORT"
  assert_stderr "through the proxy $PROXY_URL: .*signed by \"site\""
  assert_stderr '^hint: .*--ca-file'
  assert_proxied "$FAR_HOST"
done
proved "${#commands[@]} commands fail over to a server behind the proxy, with a client certificate, and explain an unknown CA"

export GIT_CONFIG_GLOBAL=$WORK/gitconfig TOKEN=secret-of-the-tests
git config --global user.name a && git config --global user.email a@lan
git init -q --bare -b main repos/charts.git && git -C repos/charts.git config http.receivepack true
git init -q -b main seed && git -C seed commit -q --allow-empty -m seed && git -C seed push -q "$WORK/repos/charts.git" main
git_port=$(free_port)
python3 "$ROOT/tests/standins/git_server.py" "$git_port" "$WORK/repos" oauth2 "$TOKEN" >git.log 2>&1 &
FRONT_PIDS+=($!)
within 20 is_listening "$git_port"
tls_front server "$git_port" verify=1,cafile=site.crt
openssl x509 -in site.crt -outform DER -out site.cer
# push STATUS HOST OPTION…
push() {
  expect "$1" behind_proxy chart-push --repo "https://$2:$TLS_PORT/charts.git" --token env:TOKEN --branch main --message edit \
    --tries 1 --cert-file client.crt --key-file client.key "${@:3}" -- sh -c 'echo x >>file'
}
push 0 "$FAR_HOST" --ca-file site.cer
assert_proxied "$FAR_HOST"
push 0 "$NEAR_HOST" --insecure
assert_stderr "not verified"
git config --global http.proxy "$PROXY_URL"
push 3 "$FAR_HOST" --ca-file site.crt --proxy none
push 2 "$FAR_HOST" --fingerprint "$(openssl x509 -in server.crt -noout -fingerprint -sha256)"
assert_stderr "Git cannot pin"
push 3 "$FAR_HOST" --ca-file site.crt --proxy "$NEAR_ADDRESS:1"
assert_stderr "through the proxy http://$NEAR_ADDRESS:1"
assert_not_proxied
[ "$(git -C repos/charts.git rev-list --count main)" = 3 ] || fail "not two commits were pushed"
proved "chart-push makes Git follow the same rules"

BACKEND_HOST=$NEAR_ADDRESS tls_front server "${PROXY_URL##*:}"
query 0 "$FAR_HOST" HTTPS_PROXY="https://$NEAR_HOST:$TLS_PORT"
assert_proxied "$FAR_HOST"
socks_port=$(free_port)
microsocks -p "$socks_port" -u me -P hunter2 2>socks.log &
FRONT_PIDS+=($!)
within 20 is_listening "$socks_port"
query 0 "$FAR_ADDRESS" ALL_PROXY="socks5://me:hunter2@$NEAR_ADDRESS:$socks_port"
query 3 "$FAR_ADDRESS" ALL_PROXY="socks5://me:guess@$NEAR_ADDRESS:$socks_port"
assert_stderr "through the proxy socks5://$NEAR_ADDRESS:$socks_port"
proved "the proxy can have TLS, or be a SOCKS proxy with a login"

proxy_down
proxy_up "$WORK" 'BasicAuth me hunter2' "ConnectPort $PORT"
with_login=${PROXY_URL/:\/\//://me:hunter%32@}
query 0 "$FAR_HOST" HTTPS_PROXY="$with_login"
query 0 "$FAR_HOST" SECRET="$with_login" -- --proxy env:SECRET
expect 0 without_proxy http_proxy="$with_login" es-query --url "http://$FAR_HOST:$PLAIN_PORT" --index _ok --expect 1
query 2 "$FAR_HOST" HTTPS_PROXY="$PROXY_URL"
assert_stderr "through the proxy $PROXY_URL: it requires a login"
query 2 "$FAR_HOST" HTTPS_PROXY="${with_login/hunter/hunter-old}"
assert_stderr "through the proxy $PROXY_URL: it requires a login, or rejected it"
! grep -q hunter "$ERR" || fail "the message has the password"
query 2 "$FAR_HOST" -- --proxy "$with_login"
assert_stderr env:NAME
! grep -q hunter "$ERR" || fail "the message has the password"
PORT=1 query 2 "$FAR_HOST" HTTPS_PROXY="$with_login"
assert_stderr "does not allow this server (status 403)"
proved "the proxy's login comes from a variable, and a refusal names the proxy but not the password"
