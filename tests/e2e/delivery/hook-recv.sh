#!/bin/bash
# hook-recv builds each relevant GitLab webhook event exactly once, despite duplicate deliveries, failing commands and
# kill -9. A script plays GitLab.
# Weight: 0.5
. "$(dirname "$0")/../lib.sh"
requires python3 jq curl openssl
PATH=$BAREPLANE_BIN:$PATH
cd "$WORK"
PORT=$(free_port)
URL=http://127.0.0.1:$PORT
export TOKEN=sesame-of-the-tests

# receive ARG…: replaces the calling shell with hook-recv.
receive() { exec hook-recv --spool spool --listen "127.0.0.1:$PORT" --token env:TOKEN --allow-ref '*' --allow-merge-request '*' "$@"; }
start_receiver() {
  (receive "$@") 2>>err.log &
  HOOKS=$!
  within 20 is_listening "$PORT"
}
stop_receiver() {
  local status=0
  kill "$HOOKS" && wait "$HOOKS" || status=$?
  [ $status = 0 ] || fail "hook-recv: status $status: $(tail -3 err.log)"
}
kill_receiver() { { kill -KILL "$HOOKS" && wait "$HOOKS"; } 2>/dev/null || true; }
# deliver LINE…: sends the events as GitLab would. Writes the responses to $OUT.
deliver() { printf '%s\n' "$@" | python3 "$ROOT/tests/standins/gitlab_hooks.py" "$URL" "$TOKEN" >"$OUT" 2>"$ERR" || fail "delivering: $(cat "$ERR")"; }
# spool_matches FILTER: the jq FILTER is true for the list of spooled events.
spool_matches() { hook-recv list --spool spool | jq_check -s "$1" >/dev/null; }
spool_is_idle() { spool_matches 'all(.[]; .state != "pending" and .state != "running")'; }

# The build command logs its event, and whether it can see the token.
cat >build <<'END'
#!/bin/bash
jq -c --arg token "${TOKEN:-}" '{id, ref, sha, kind: .payload.object_kind, $token}' >>built
END
chmod +x build
start_receiver --allow-project 'shop/*' -- ./build

# Clients that send nothing, half a header or half a body must time out without blocking other clients.
python3 - "$PORT" "$TOKEN" >slow <<'END' &
import socket, sys
half = f"POST / HTTP/1.1\r\nhost: a\r\nx-gitlab-token: {sys.argv[2]}\r\ncontent-length: 100\r\n\r\n{{"
slow = [socket.create_connection(("127.0.0.1", int(sys.argv[1]))) for _ in range(3)]
slow[1].sendall(half[:30].encode())
slow[2].sendall(half.encode())
for client in slow:
    client.settimeout(300)
    print(client.recv(12).decode() or "closed", flush=True)
END
SLOW=$!


# Send each kind of event. Only some kinds need a build.
deliver '{"push": "main", "from": 1, "to": 2}' '{"tag": "v1.0", "from": 0, "to": 2}' '{"merge_request": 7, "action": "open", "to": 3}'
[ "$(grep -c '^202 .*"pending"' "$OUT")" = 3 ] || fail "not accepted: $(cat "$OUT")"
within 20 spool_is_idle
deliver '{"push": "cart", "from": 3, "to": 0}' '{"push": "docs", "from": 0, "to": 4, "message": "Typos [skip ci]"}' \
  '{"merge_request": 7, "action": "update", "to": 3, "changes": {"labels": {}}}' '{"note": 1}' \
  '{"merge_request": 7, "action": "update", "from": 3, "to": 5}'
within 20 spool_is_idle
spool_matches 'map(.why // .state) == ["done", "done", "done", "deleted", "skip_ci", "no_commit", "event", "done"]' || fail "$(hook-recv list --spool spool)"
[ "$(jq -r '"\(.kind) \(.ref)"' built | sort)" = "merge_request refs/merge-requests/7/head
merge_request refs/merge-requests/7/head
push refs/heads/main
tag_push refs/tags/v1.0" ] || fail "built: $(cat built)"
proved "a push, a tag and new commits of a merge request are built; a deleted branch, [skip ci], a label and a comment are not"

# Concurrent duplicates, identified by an idempotency key or only by their body.
rm built
deliver '{"push": "storm", "from": 1, "to": 2, "key": "same", "times": 300}' '{"push": "bare", "from": 1, "to": 2, "times": 100}'
[ "$(grep -c '^202 ' "$OUT") $(grep -c '"again":false' "$OUT")" = "400 2" ] || fail "$(sort "$OUT" | uniq -c)"
within 20 spool_is_idle
[ "$(wc -l <built)" = 2 ] || fail "built: $(cat built)"
proved "400 deliveries of two pushes start two builds"

# Invalid requests and their status codes.
post() { curl -sS -m 20 -o answer -w '%{http_code}' "$@" "$URL"; }
assert_http_status() { [ "$1" = "$2" ] || fail "HTTP status $1, not $2: $(cat answer)"; }
assert_http_status "$(post -H 'X-Gitlab-Token: sesame' --data '{}')" 401
assert_http_status "$(post --data '{}')" 401
assert_http_status "$(post)" 405
assert_http_status "$(post -H "X-Gitlab-Token: $TOKEN" --data 'payload=%7B%7D')" 400
head -c 26214401 /dev/zero >large
assert_http_status "$(post -H "X-Gitlab-Token: $TOKEN" --data-binary @large)" 413
assert_http_status "$(post -H "X-Gitlab-Token: $TOKEN" -H 'Transfer-Encoding: chunked' --data-binary @large)" 413
within 60 eval '[ "$(wc -l <slow)" = 3 ]'
wait "$SLOW"
[ "$(sort slow)" = "HTTP/1.1 408
closed
closed" ] || fail "slow clients: $(cat slow)"
proved "a missing or wrong token, an invalid or oversized body and a slow client are each rejected with their own status"
stop_receiver

# Each branch has at most one running and one pending event. The pending one is the latest commit, in any order of
# arrival. A command that exits with 3 is retried.
cat >slowly <<'END'
#!/bin/bash
event=$(cat)
./build <<<"$event"
case $event in
  *refs/heads/flaky*) [ -e flaked ] || { : >flaked && exit 3; } ;;
  *refs/heads/broken*) echo "no such target" >&2 && exit 2 ;;
  *refs/heads/main*) until [ -e go ]; do sleep 0.1; done ;;
esac
END
chmod +x slowly
rm built
start_receiver -- ./slowly
deliver '{"push": "flaky", "from": 1, "to": 2}' '{"push": "broken", "from": 1, "to": 2}' '{"push": "main", "from": 1, "to": 11}'
within 20 grep -q refs/heads/main built
deliver '{"push": "main", "from": 11, "to": 12}' '{"push": "main", "from": 13, "to": 14}' '{"push": "main", "from": 12, "to": 13}'
spool_matches 'map(select(.ref == "refs/heads/main"))[1:] | map(.state) == ["running", "joined", "pending", "joined"]' || fail "$(hook-recv list --spool spool --format text)"

# Kill hook-recv during a build. The command keeps running, and the next hook-recv picks up its result.
kill_receiver
start_receiver -- ./slowly
: >go
within 60 spool_is_idle
spool_matches 'map(select(.ref == "refs/heads/main"))[1:] | map(.state) == ["done", "joined", "done", "joined"]' || fail "$(hook-recv list --spool spool --format text)"
[ "$(jq -r 'select(.ref == "refs/heads/main").sha[-2:]' built | xargs)" = "0b 0e" ] || fail "built: $(cat built)"
proved "of four pushes the first and the latest are built, although hook-recv was killed meanwhile"
spool_matches 'map(select(.ref == "refs/heads/flaky")) | length == 1 and (.[0] | .state == "done" and .tries == 2)' || fail "$(hook-recv list --spool spool --format text)"
ID=$(hook-recv list --spool spool | jq 'select(.ref == "refs/heads/broken" and .state == "failed" and .exit_status == 2).id')
{ grep -q "event $ID, shop/api refs/heads/broken: the command answered 2" err.log && grep -q '^no such target' err.log; } || fail "$(cat err.log)"
expect 0 hook-recv replay "$ID" --spool spool
within 20 eval '[ "$(jq -r .ref built | grep -c broken)" = 2 ]'
expect 1 hook-recv replay 999999 --spool spool
proved "exit status 3 is retried, and status 2 only on replay"
stop_receiver

# Kill hook-recv repeatedly during deliveries. No event may be lost or built twice.
rm built
printf '%s\n' '{"push": "kill-#", "from": 1, "to": 2, "key": "kill-#", "times": 100}' |
  python3 "$ROOT/tests/standins/gitlab_hooks.py" "$URL" "$TOKEN" >answers &
SENDER=$!
rounds=10
[ -z "${SOAK:-}" ] || rounds=100
for _ in $(seq "$rounds"); do
  start_receiver -- ./build
  random_sleep 400
  kill_receiver
done
start_receiver -- ./build
wait "$SENDER"
[ "$(grep -c '^202 ' answers)" = 100 ] || fail "$(sort answers | uniq -c)"
within 60 spool_is_idle
[ "$(jq -r .ref built | grep -c kill-) $(jq -r .ref built | sort -u | wc -l)" = "100 100" ] ||
  fail "$(wc -l <built) builds of $(jq -r .ref built | sort -u | wc -l) branches; $(hook-recv list --spool spool | jq -r .state | sort | uniq -c)"
stop_receiver
proved "each of 100 deliveries was built once, despite repeated kills"

# Use TLS, and authenticate with an HMAC signature instead of sending the token.
openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes -days 2 -subj /CN=localhost -addext 'subjectAltName=IP:127.0.0.1' \
  -keyout tls.key -out tls.crt 2>/dev/null
echo "whsec_$(printf 'a key of the tests' | base64)" >signing
start_receiver --token file:signing --cert-file tls.crt --key-file tls.key -- ./build
URL=https://127.0.0.1:$PORT
BODY='{"object_kind":"push","ref":"refs/heads/signed","after":"a1","project":{"path_with_namespace":"shop/api"}}'
now=$(date +%s)
signature=$(printf 'd1.%s.%s' "$now" "$BODY" | openssl dgst -sha256 -hmac 'a key of the tests' -binary | base64)
post_signed() { post --cacert tls.crt -H 'webhook-id: d1' -H "webhook-timestamp: $now" -H "webhook-signature: v1,$signature" --data "$1"; }
assert_http_status "$(post_signed "$BODY ")" 401
assert_http_status "$(post_signed "$BODY")" 202
within 20 grep -q refs/heads/signed built
stop_receiver
proved "over TLS, a valid signature is accepted in place of a token"

jq_check -s 'all(.[]; .token == "")' built >/dev/null || fail "a command was given the token"
! grep -rqF "$TOKEN" spool* err.log built || fail "the token is in $(grep -rlF "$TOKEN" spool* err.log built)"
proved "the token is in no file, no log message and no command's environment"
