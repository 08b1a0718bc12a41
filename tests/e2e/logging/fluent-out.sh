#!/bin/bash
# fluent-out beside npm's server, and with fluent-in at the other end: receivers that vanish, a wrong key, and kills at both ends lose and double nothing.
# Weight: 0.5
# Needs: need_fluent_loggers
. "$(dirname "$0")/../lib.sh"
uses oracles fluent
need_fluent_loggers || skip "the loggers are missing"
requires python3 jq openssl setsid pgrep
PATH=$BAREPLANE_BIN:$PATH
ROUNDS=10
[ -z "${SOAK:-}" ] || ROUNDS=100
cd "$WORK"
PORT=$(free_port)
OTHER=$(free_port)
export KEY=secret PASSWORD=hunter2
JS=
trap 'status=$?; [ -z "$JS" ] || kill "$JS" 2>/dev/null || true; end_test $status' EXIT

# receive PORT: npm's server. Events go to the file `got`.
receive() {
  : >got
  (NODE_PATH=$FLUENT_JS/node_modules exec node "$ROOT/tests/oracles/fluent.js" receive "$1") >>got 2>&1 &
  JS=$!
  within 20 is_listening "$1"
}
leave() {
  kill "$JS"
  wait "$JS" || true
  JS=
}
send() { fluent-out --to "127.0.0.1:$PORT" --host ours "$@"; }

python3 - >rows <<'END'
import json
for n in range(3000):
    print(json.dumps({"@timestamp": "2026-01-31T12:00:%02d.%09dZ" % (n % 60, n), "n": n, "f": n / 8, "text": "\u20ac \"%d\"\n" % n, "deep": [{"a": None}, True]}))
END
KEY='' receive "$PORT"
for mode in packed gzip forward message; do
  : >got
  expect 0 send --mode "$mode" --chunk 20KiB --tag "app.$mode" -v rows
  assert_stderr "3000 in = 3000 acknowledged + 0 rejected + 0 not sent; 0 sent again"
  within 10 eval '[ "$(wc -l <got)" = 3000 ]'
  # What stands in the record, the tag and the time are what was given.
  jq -es --slurpfile rows rows "map(.[3]) == \$rows and all(.[]; .[0] == \"app.$mode\" and
    .[1:3] == [(.[3].\"@timestamp\"[:19] + \"Z\" | fromdate), .[3].n])" got >/dev/null || fail "$mode: $(head -n 1 got)"
done
leave
proved "3,000 events in each of four modes are the same at npm's server, to the nanosecond"

openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes -days 2 -subj /CN=localhost -addext 'subjectAltName=IP:127.0.0.1' \
  -keyout tls.key -out tls.crt 2>/dev/null
LOGIN=web CERT=tls.crt CERT_KEY=tls.key receive "$PORT"
secured() { send --tls --ca-file tls.crt --shared-key env:KEY --user web --password env:PASSWORD "$@" rows; }
expect 0 secured
within 10 eval '[ "$(wc -l <got)" = 3000 ]'
KEY=guess expect 2 secured
assert_stderr "login refused: shared key mismatch"
PASSWORD=guess expect 2 secured
assert_stderr "login refused: username/password mismatch"
expect 2 send --tls --ca-file tls.crt rows
assert_stderr "it requires a user and a password"
expect 2 send --tls --shared-key env:KEY rows
assert_stderr certificate
expect 3 send --shared-key env:KEY --attempt 1s --patience 0s rows
assert_stderr "3000 in = 0 acknowledged + 0 rejected + 3000 not sent"
leave
expect 3 send --patience 1s rows
assert_stderr "connection refused"
proved "a wrong key or password is told in the server's words, and who is not there is not waited for"

# The first of two takes events and acknowledges none.
python3 - "$OTHER" <<'END' &
import socket, sys
server = socket.create_server(("127.0.0.1", int(sys.argv[1])))
while True:
    line, _ = server.accept()
    while line.recv(1 << 20):
        pass
END
JS=$!
within 20 is_listening "$OTHER"
(exec fluent-in --listen "127.0.0.1:$PORT" --state one --roll-age 100ms --into 'cat >>taken') 2>in.err &
IN=$!
within 20 is_listening "$PORT"
expect 0 fluent-out --to "127.0.0.1:$OTHER,127.0.0.1:$PORT" --attempt 5s -v rows
assert_stderr "no answer in time"
assert_stderr "3000 acknowledged + 0 rejected + 0 not sent; 3000 sent again"
leave
within 10 grep -qs '"n": *2999' taken
{ kill "$IN" && wait "$IN"; } || fail "fluent-in: $(tail -3 in.err)"
jq -es --slurpfile rows rows 'map(del(."fluent.tag")) == $rows' taken >/dev/null || fail "$(wc -l <taken) events: $(head -n 1 taken)"
proved "what one receiver does not acknowledge goes to the next, and comes out there as it was"

# Who has a certificate is let in without any key.
openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes -days 2 -subj /CN=ours -keyout ca.key -out ca.crt 2>/dev/null
openssl req -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes -subj /CN=web1 -keyout web1.key -out web1.csr 2>/dev/null
openssl x509 -req -in web1.csr -CA ca.crt -CAkey ca.key -set_serial 7 -days 2 -extfile <(echo basicConstraints=CA:FALSE) -out web1.crt 2>/dev/null
(exec fluent-in --listen "127.0.0.1:$PORT" --cert-file tls.crt --key-file tls.key --ca-file ca.crt >rows2) 2>in.err &
IN=$!
within 20 is_listening "$PORT"
expect 2 send --tls --ca-file tls.crt rows
assert_stderr CertificateRequired
expect 0 send --tls --ca-file tls.crt --cert-file web1.crt --key-file web1.key --mode gzip rows
{ kill "$IN" && wait "$IN"; } || fail "fluent-in: $(tail -3 in.err)"
[ "$(wc -l <rows2)" = 3000 ] || fail "$(wc -l <rows2) of 3000 events were printed"
proved "a certificate is asked for, and lets its owner in"

# Two machines. A batch that comes again takes the place of its first half.
there() { exec fluent-in --listen "127.0.0.1:$PORT" --state came --roll-bytes 200KiB --roll-age 100ms --into 'cat >"batch.$BAREPLANE_BATCH"'; }
here() {
  exec log-tail --state given --roll-bytes 300KiB --roll-age 100ms "$@" "$WORK/web.log" \
    --into "log-parse --checkpoint parsed | fluent-out --to 127.0.0.1:$PORT --chunk 30KiB --patience 5s"
}
export -f there here
export WORK PORT
declare -A KILLED=() SIDE=()
kinds=(fluent-in fluent-out log-tail fluent-in log-parse)
python3 "$ROOT/tests/oracles/rotating.py" rename web.log 60000 400000 99 0.3 >rotations &
writer=$!
for ((round = 0; round < ROUNDS; round++)); do
  kind=${kinds[round % 5]} victim='' until=$((SECONDS + 5))
  random_sleep 300
  while [ -z "$victim" ] && [ -e "/proc/$writer" ] && [ "$SECONDS" -lt "$until" ]; do
    for side in there here; do
      # What a killed one has left finishes by itself, and holds the state until then.
      if [ ! -e "/proc/${SIDE[$side]:-none}" ]; then
        wait "${SIDE[$side]:-}" 2>/dev/null || true
        setsid bash -c $side 2>>"$side.err" &
        SIDE[$side]=$!
      fi
      [ -n "$victim" ] || victim=$(pgrep -s "${SIDE[$side]}" -x "$kind" | head -1) || true
    done
  done
  if [ -n "$victim" ] && kill -KILL "$victim" 2>/dev/null; then KILLED[$kind]=$((${KILLED[$kind]:-0} + 1)); fi
  [ -z "$victim" ] || wait "$victim" 2>/dev/null || true
done
wait "$writer"
kill "${SIDE[@]}" 2>/dev/null || true
wait "${SIDE[@]}" 2>/dev/null || true
[ "${#KILLED[@]}" -gt 0 ] || fail "nothing was killed"
begin_there() {
  (there) 2>>there.err &
  IN=$!
  wait_for 5 is_listening "$PORT"
}
within 60 begin_there
through() { (here --until end) 2>"$ERR"; }
within 60 through
{ kill "$IN" && wait "$IN"; } || fail "fluent-in: $(tail -3 there.err)"
(there) 2>>there.err &
IN=$!
within 20 is_listening "$PORT"
within 20 eval '! grep -q "\"crc32\"" came'
{ kill "$IN" && wait "$IN"; } || fail "fluent-in: $(tail -3 there.err)"
read -r all one < <(cat batch.* | jq -r .message | sort | awk '{all++} $0 != last {one++} {last = $0} END {print all + 0, one + 0}')
[ "$all $one" = "60000 60000" ] || fail "of 60000 lines $all came, and $one were different: $(tail -n 3 here.err there.err)"
proved "60,000 lines over $(cat rotations) rotations came to the other machine, each once; killed were $(for kind in "${!KILLED[@]}"; do echo "$kind ${KILLED[$kind]}"; done | sort | paste -sd,)"
