#!/bin/bash
# fluent-out against npm's Fluent server and against fluent-in. Failed receivers, a wrong key and kills at both ends
# neither lose nor duplicate events.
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
OTHER_PORT=$(free_port)
export KEY=secret PASSWORD=hunter2
SERVER_PID=
trap 'status=$?; [ -z "$SERVER_PID" ] || kill "$SERVER_PID" 2>/dev/null || true; end_test $status' EXIT

# start_server PORT: starts npm's Fluent server. Events go to the file `got`.
start_server() {
  : >got
  (NODE_PATH=$FLUENT_JS/node_modules exec node "$ROOT/tests/oracles/fluent.js" receive "$1") >>got 2>&1 &
  SERVER_PID=$!
  within 20 is_listening "$1"
}
stop_server() {
  kill "$SERVER_PID"
  wait "$SERVER_PID" || true
  SERVER_PID=
}
send() { fluent-out --to "127.0.0.1:$PORT" --host ours "$@"; }

python3 - >rows <<'END'
import json
for n in range(3000):
    print(json.dumps({"@timestamp": "2026-01-31T12:00:%02d.%09dZ" % (n % 60, n), "n": n, "f": n / 8, "text": "\u20ac \"%d\"\n" % n, "deep": [{"a": None}, True]}))
END
KEY='' start_server "$PORT"
for mode in packed gzip forward message; do
  : >got
  expect 0 send --mode "$mode" --chunk 20KiB --tag "app.$mode" -v rows
  assert_stderr "3000 in = 3000 acknowledged + 0 rejected + 0 not sent; 0 sent again"
  within 10 eval '[ "$(wc -l <got)" = 3000 ]'
  # The record, the tag and the time must match the input.
  jq_check -s --slurpfile rows rows "map(.[3]) == \$rows and all(.[]; .[0] == \"app.$mode\" and
    .[1:3] == [(.[3].\"@timestamp\"[:19] + \"Z\" | fromdate), .[3].n])" got >/dev/null || fail "$mode: $(head -n 1 got)"
done
stop_server
proved "3,000 events in each of four modes are the same at npm's server, to the nanosecond"

openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes -days 2 -subj /CN=localhost -addext 'subjectAltName=IP:127.0.0.1' \
  -keyout tls.key -out tls.crt 2>/dev/null
LOGIN=web CERT=tls.crt CERT_KEY=tls.key start_server "$PORT"
send_with_login() { send --tls --ca-file tls.crt --shared-key env:KEY --user web --password env:PASSWORD "$@" rows; }
expect 0 send_with_login
within 10 eval '[ "$(wc -l <got)" = 3000 ]'
KEY=guess expect 2 send_with_login
assert_stderr "login refused: shared key mismatch"
PASSWORD=guess expect 2 send_with_login
assert_stderr "login refused: username/password mismatch"
expect 2 send --tls --ca-file tls.crt rows
assert_stderr "it requires a key"
expect 2 send --tls --shared-key env:KEY rows
assert_stderr certificate
expect 3 send --shared-key env:KEY --ack-timeout 1s --retry-timeout 0s rows
assert_stderr "3000 in = 0 acknowledged + 0 rejected + 3000 not sent"
stop_server
expect 3 send --retry-timeout 1s rows
assert_stderr "connection refused"
proved "a wrong key or password is reported with the server's message, and an unreachable server gives status 3"

# The first of two receivers reads events but never acknowledges them.
python3 - "$OTHER_PORT" <<'END' &
import socket, sys
server = socket.create_server(("127.0.0.1", int(sys.argv[1])))
while True:
    connection, _ = server.accept()
    while connection.recv(1 << 20):
        pass
END
SERVER_PID=$!
within 20 is_listening "$OTHER_PORT"
(exec fluent-in --listen "127.0.0.1:$PORT" --state one --roll-age 100ms --into 'cat >>taken') 2>in.err &
RECEIVER_PID=$!
within 20 is_listening "$PORT"
expect 0 fluent-out --to "127.0.0.1:$OTHER_PORT,127.0.0.1:$PORT" --ack-timeout 5s -v rows
assert_stderr "no answer in time"
assert_stderr "3000 acknowledged + 0 rejected + 0 not sent; 3000 sent again"
stop_server
within 10 grep -qs '"n": *2999' taken
{ kill "$RECEIVER_PID" && wait "$RECEIVER_PID"; } || fail "fluent-in: $(tail -3 in.err)"
jq_check -s --slurpfile rows rows 'map(del(."fluent.tag")) == $rows' taken >/dev/null || fail "$(wc -l <taken) events: $(head -n 1 taken)"
proved "unacknowledged events fail over to the next receiver, and arrive unchanged"

# A client with a certificate needs no shared key.
openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes -days 2 -subj /CN=ours -keyout ca.key -out ca.crt 2>/dev/null
openssl req -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes -subj /CN=web1 -keyout web1.key -out web1.csr 2>/dev/null
# Without extensions, OpenSSL 3.0 makes a certificate of version 1.
openssl x509 -req -in web1.csr -CA ca.crt -CAkey ca.key -set_serial 7 -days 2 -out web1.crt 2>/dev/null
(exec fluent-in --listen "127.0.0.1:$PORT" --cert-file tls.crt --key-file tls.key --ca-file ca.crt >rows2) 2>in.err &
RECEIVER_PID=$!
within 20 is_listening "$PORT"
expect 2 send --tls --ca-file tls.crt rows
assert_stderr "requires a client certificate"
expect 0 send --tls --ca-file tls.crt --cert-file web1.crt --key-file web1.key --mode gzip rows
{ kill "$RECEIVER_PID" && wait "$RECEIVER_PID"; } || fail "fluent-in: $(tail -3 in.err)"
[ "$(wc -l <rows2)" = 3000 ] || fail "$(wc -l <rows2) of 3000 events were printed"
proved "the receiver requires a client certificate, and accepts a valid one"

# Simulate two machines. A redelivered batch overwrites its partly written file.
receiver() { exec fluent-in --listen "127.0.0.1:$PORT" --state came --roll-bytes 200KiB --roll-age 100ms --into 'cat >"batch.$BAREPLANE_BATCH"'; }
sender() {
  exec log-tail --state given --roll-bytes 300KiB --roll-age 100ms "$@" "$WORK/web.log" \
    --into "log-parse --checkpoint parsed | fluent-out --to 127.0.0.1:$PORT --chunk 30KiB --retry-timeout 5s"
}
export -f receiver sender
export WORK PORT
declare -A KILLED=() SIDE=()
kinds=(fluent-in fluent-out log-tail fluent-in log-parse)
python3 "$ROOT/tests/oracles/rotating.py" rename web.log 60000 400000 99 0.3 >rotations &
writer=$!
for ((round = 0; round < ROUNDS; round++)); do
  kind=${kinds[round % 5]} victim='' deadline=$((SECONDS + 5))
  random_sleep 300
  while [ -z "$victim" ] && [ -e "/proc/$writer" ] && [ "$SECONDS" -lt "$deadline" ]; do
    for side in receiver sender; do
      # The children of a killed process finish on their own, and hold the state lock until then.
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
start_receiver() {
  (receiver) 2>>receiver.err &
  RECEIVER_PID=$!
  wait_for 5 is_listening "$PORT"
}
within 60 start_receiver
drain() { (sender --until end) 2>"$ERR"; }
within 60 drain
{ kill "$RECEIVER_PID" && wait "$RECEIVER_PID"; } || fail "fluent-in: $(tail -3 receiver.err)"
(receiver) 2>>receiver.err &
RECEIVER_PID=$!
within 20 is_listening "$PORT"
within 20 eval '! grep -q "\"crc32\"" came'
{ kill "$RECEIVER_PID" && wait "$RECEIVER_PID"; } || fail "fluent-in: $(tail -3 receiver.err)"
read -r total unique < <(cat batch.* | jq -r .message | sort | awk '{total++} $0 != last {unique++} {last = $0} END {print total + 0, unique + 0}')
[ "$total $unique" = "60000 60000" ] || fail "of 60000 lines, $total arrived and $unique were unique: $(tail -n 3 sender.err receiver.err)"
proved "60,000 lines over $(cat rotations) rotations each reached the receiver once; kills: $(for kind in "${!KILLED[@]}"; do echo "$kind ${KILLED[$kind]}"; done | sort | paste -sd,)"

# Fluentd and Fluent Bit offer a login in every HELO, also if they have no users.
OTHER_PORT=$(free_port)
"$FLUENT_PYTHON" - "$OTHER_PORT" >offered <<'END' &
import hashlib, socket, sys
import msgpack
connection, _ = socket.create_server(("127.0.0.1", int(sys.argv[1]))).accept()
connection.sendall(msgpack.packb(["HELO", {"nonce": "n", "auth": "salt", "keepalive": True}]))
messages = msgpack.Unpacker(connection.makefile("rb", buffering=0), raw=True)
salt = next(messages)[2]
connection.sendall(msgpack.packb(["PONG", True, "", "peer", hashlib.sha512(salt + b"peer" + b"n" + b"secret").hexdigest()]))
options = next(messages)[-1]
print(options[b"size"], flush=True)
connection.sendall(msgpack.packb({"ack": options[b"chunk"].decode()}))
END
head -n 3 rows >three
KEY=secret expect 0 fluent-out --to "127.0.0.1:$OTHER_PORT" --shared-key env:KEY --retry-timeout 1m three
[ "$(cat offered)" = 3 ] || fail "the receiver has $(cat offered) events"
proved "a receiver that offers a login without requiring one gets the events"

# Fluent Bit sends no PONG for a wrong key.
OTHER_PORT=$(free_port)
"$FLUENT_PYTHON" - "$OTHER_PORT" <<'END' &
import socket, sys
import msgpack
server = socket.create_server(("127.0.0.1", int(sys.argv[1])))
while True:
    with server.accept()[0] as connection:
        connection.sendall(msgpack.packb(["HELO", {"nonce": "n", "auth": "", "keepalive": True}]))
        connection.recv(1 << 16)
END
SERVER_PID=$!
expect 2 fluent-out --to "127.0.0.1:$OTHER_PORT" --shared-key env:KEY --retry-timeout 1m three
assert_stderr "login refused: it closes the connection"
proved "a receiver that closes the connection after each login has refused it"
