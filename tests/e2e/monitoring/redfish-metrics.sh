#!/bin/bash
# redfish-metrics beside controllers that do what real ones do (tests/oracles/bmc.py).
# Weight: 0.5
. "$(dirname "$0")/../lib.sh"
requires python3 jq curl openssl
PATH=$BAREPLANE_BIN:$PATH
cd "$WORK"
export BMC=calvin
LOGIN=(--user root --password env:BMC)
declare -A SERVERS=()
trap 'status=$?; kill "${SERVERS[@]}" 2>/dev/null; end_test $status' EXIT

# bmc NAME [OPTION=VALUE…]: one more controller; $NAME is its address.
bmc() {
  local port
  port=$(free_port)
  python3 "$ROOT/tests/oracles/bmc.py" "$port" "${@:2}" >"$1.log" 2>&1 &
  SERVERS[$1]=$!
  printf -v "$1" '%s' "http://127.0.0.1:$port"
  within 20 is_listening "$port"
}
ask() { expect "$1" redfish-metrics "${LOGIN[@]}" "${@:2}"; }
curl_says() { curl -sSf "$1/counts" | jq -e "$2" >/dev/null; }
counts() { curl_says "$@" || fail "the controller does not say: $2: $(curl -sS "$1/counts")"; }
metrics() { jq -c 'select(.record == "metric") | [.name, .labels.id, .value]' "$OUT"; }

bmc plain
ask 0 --target "web1=$plain" --groups thermal,power
assert_records 'map(select(.record == "metric")) | length == 86 and all(.target == "web1" and .value != null)'
assert_records '.[-1] | .record == "scrape" and .complete and .requests <= 6'
counts "$plain" '.sessions == 0 and .logins == 1'
metrics >wanted
proved "86 sensors of two chassis in six questions, and no session is left"

bmc slow expand=no page=7 shuffle=yes single=yes
ask 0 --target "web1=$slow" --groups thermal,power
diff wanted <(metrics)
counts "$slow" '.sessions == 0 and .most == 1'
ask 0 --target "web1=$slow" --groups thermal,power --no-expand --auth basic
diff wanted <(metrics)
counts "$slow" '.logins == 1'
proved "page by page, in any order, over one connection, with each request's own login: the same records"

bmc liar expand=500 expire=30 busy=/Chassis/main/Sensors/s3
ask 0 --target "web1=$liar" --groups thermal,power
diff wanted <(metrics)
counts "$liar" '.sessions == 0 and .logins == 4'
proved "what is offered and fails is asked one by one; a session that ends early is begun again"

bmc full sessions=0
ask 0 --target "web1=$full" --groups thermal,power --tries 2
diff wanted <(metrics)
ask 3 --target "web1=$full" --auth session --tries 1
assert_records '.[0] | .error == "busy" and .complete == false'
assert_stderr "RAC0218"
proved "where no session is left each request says who we are, unless only sessions will do"

bmc ill expand=no hang=/Chassis/main/Sensors/s1 broken=/Chassis/main/Sensors/s2 html=/Chassis/main/Sensors/s4
ask 1 --target "web1=$ill" --groups thermal,power --attempt 2s --tries 2
assert_records 'map(select(.record == "metric")) | length == 83'
assert_records '.[-1].missed | map([(.id | split("/") | last), .error]) == [["s1","timeout"],["s2","truncated"],["s4","protocol"]]'
assert_stderr "reading web1: /redfish/v1/Chassis/main/Sensors/s4: it answered with a web page"
counts "$ill" '.sessions == 0'
proved "what hangs, breaks off or is a web page costs itself alone, and is named"

bmc dead hang=/Chassis
status=0
redfish-metrics "${LOGIN[@]}" --target "web1=$dead" --timeout 60s --attempt 60s >"$OUT" 2>"$ERR" &
asking=$!
within 20 curl_says "$dead" '.sessions == 1 and .requests >= 2'
kill -TERM $asking && wait $asking || status=$?
[ $status = 3 ] || fail "status $status"
counts "$dead" '.sessions == 0'
ask 3 --target "web1=$dead" --timeout 2s --attempt 60s
assert_records '.[0] | .error == "deadline"'
counts "$dead" '.sessions == 0'
proved "after a signal and after the time limit no session is left either"

gone=http://127.0.0.1:$(free_port)
BMC=wrong ask 2 --target "web1=$plain"
assert_records '.[0].error == "auth"'
assert_stderr "wrong user or password"
ask 3 --target "web1=$gone"
assert_records '.[0].error == "refused"'
! grep -rq "calvin" "$OUT" "$ERR" || fail "the password was printed"
printf '{"name": "web1", "address": "%s"}\n{"name": "web2", "address": "%s"}\n{"name": "web3", "address": "%s"}\n' \
  "$plain" "$gone" "$liar" | ask 1 --targets-from - --groups system
assert_records 'map(select(.record == "scrape")) | sort_by(.target) | map(.complete) == [true, false, true]'
assert_records 'map(select(.record == "metric" and .name == "power_on")) | length == 2'
proved "a wrong password, a dead machine and one of many that is dead are told apart"

ask 0 --target "web1=$slow" --groups logs --state state
assert_records 'map(select(.record == "hardware-event")) | length == 40 and .[0].time == "2026-01-02T02:04:01Z" and .[39].message == "event 40"'
ask 0 --target "web1=$slow" --groups logs --state state
assert_records 'map(select(.record == "hardware-event")) | length == 0'
proved "each entry of a log comes once, over all its pages"

openssl req -x509 -newkey rsa:2048 -nodes -keyout own.key -out own.pem -days 30 -subj /CN=bmc -addext subjectAltName=IP:127.0.0.1 2>/dev/null
bmc secured tls="$WORK/own"
ask 2 --target "web1=${secured#http://}"
assert_records '.[0].error == "certificate"'
assert_stderr "^hint: .*--ca-file"
ask 0 --target "web1=${secured#http://}" --ca-file own.pem --groups thermal
proved "a certificate nobody vouches for is refused until it is named"

port=$(free_port)
openssl s_server -accept "127.0.0.1:$port" -cert own.pem -key own.key -tls1_1 -cipher ALL:@SECLEVEL=0 -www >old.log 2>&1 &
SERVERS[old]=$!
within 20 is_listening "$port"
ask 2 --target "web1=127.0.0.1:$port" --ca-file own.pem
assert_records '.[0].error == "tls"'
assert_stderr 'web1: it only supports TLS versions older than 1.2'
assert_stderr '^hint: update its firmware.* http://'
proved "who speaks an old TLS alone is named, with a way out"

ask 0 --target "web1=$plain" --save kept
expect 0 redfish-metrics --replay kept --groups thermal,power
diff wanted <(metrics)
ask 0 --target "web1=$plain" --groups system --format prometheus --out page.prom
grep -qx 'bareplane_power_on{target="web1",id="/redfish/v1/Systems/1",name="web1"} 1' page.prom || fail "$(cat page.prom)"
proved "what was saved reads the same; numbers for Prometheus come in a file"
