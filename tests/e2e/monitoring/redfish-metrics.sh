#!/bin/bash
# redfish-metrics against stand-in BMCs that have the quirks of real ones (tests/standins/bmc.py).
# Weight: 0.5
. "$(dirname "$0")/../lib.sh"
requires python3 jq curl openssl
PATH=$BAREPLANE_BIN:$PATH
cd "$WORK"
export BMC=calvin
LOGIN=(--user root --password env:BMC)
declare -A SERVERS=()
trap 'status=$?; kill "${SERVERS[@]}" 2>/dev/null; end_test $status' EXIT

# bmc NAME [OPTION=VALUE…]: starts a BMC, and stores its URL in the variable NAME.
bmc() {
  local port
  port=$(free_port)
  python3 "$ROOT/tests/standins/bmc.py" "$port" "${@:2}" >"$1.log" 2>&1 &
  SERVERS[$1]=$!
  printf -v "$1" '%s' "http://127.0.0.1:$port"
  within 20 is_listening "$port"
}
scrape() { expect "$1" redfish-metrics "${LOGIN[@]}" "${@:2}"; }
counters_match() { curl -sSf "$1/counts" | jq_check "$2" >/dev/null; }
assert_counters() { counters_match "$@" || fail "the BMC's counters do not match: $2: $(curl -sS "$1/counts")"; }
metrics() { jq -c 'select(.record == "metric") | [.name, .labels.id, .value]' "$OUT"; }

bmc plain
scrape 0 --target "web1=$plain" --groups thermal,power
assert_records 'map(select(.record == "metric")) | length == 86 and all(.target == "web1" and .value != null)'
assert_records '.[-1] | .record == "scrape" and .complete and .requests <= 6'
assert_counters "$plain" '.sessions == 0 and .logins == 1'
metrics >wanted
proved "86 sensors of two chassis take at most six requests, and no session is left open"

bmc slow expand=no page=7 shuffle=yes single=yes
scrape 0 --target "web1=$slow" --groups thermal,power
diff wanted <(metrics)
assert_counters "$slow" '.sessions == 0 and .most == 1'
scrape 0 --target "web1=$slow" --groups thermal,power --no-expand --auth basic
diff wanted <(metrics)
assert_counters "$slow" '.logins == 1'
proved "the records are the same with paging, shuffled members, a single connection and basic authentication"

bmc flaky expand=500 expire=30 busy=/Chassis/main/Sensors/s3
scrape 0 --target "web1=$flaky" --groups thermal,power
diff wanted <(metrics)
assert_counters "$flaky" '.sessions == 0 and .logins == 4'
proved "if \$expand is advertised but fails, members are fetched one by one; an expired session is renewed"

bmc full sessions=0
scrape 0 --target "web1=$full" --groups thermal,power --tries 2
diff wanted <(metrics)
scrape 3 --target "web1=$full" --auth session --tries 1
assert_records '.[0] | .error == "busy" and .complete == false'
assert_stderr "RAC0218"
proved "when the BMC has no free session, requests use basic authentication, unless --auth session is given"

bmc faulty expand=no hang=/Chassis/main/Sensors/s1 broken=/Chassis/main/Sensors/s2 html=/Chassis/main/Sensors/s4
scrape 1 --target "web1=$faulty" --groups thermal,power --request-timeout 2s --tries 2
assert_records 'map(select(.record == "metric")) | length == 83'
assert_records '.[-1].missed | map([(.id | split("/") | last), .error]) == [["s1","timeout"],["s2","truncated"],["s4","protocol"]]'
assert_stderr "reading web1: /redfish/v1/Chassis/main/Sensors/s4: it answered with a web page"
assert_counters "$faulty" '.sessions == 0'
proved "a resource that hangs, is truncated or returns HTML is reported, and does not affect the others"

bmc dead hang=/Chassis
status=0
redfish-metrics "${LOGIN[@]}" --target "web1=$dead" --timeout 60s --request-timeout 60s >"$OUT" 2>"$ERR" &
scraper_pid=$!
within 20 counters_match "$dead" '.sessions == 1 and .requests >= 2'
kill -TERM $scraper_pid && wait $scraper_pid || status=$?
[ $status = 3 ] || fail "status $status"
assert_counters "$dead" '.sessions == 0'
scrape 3 --target "web1=$dead" --timeout 2s --request-timeout 60s
assert_records '.[0] | .error == "deadline"'
assert_counters "$dead" '.sessions == 0'
# The timeout ends while the BMC works on the login, its second request.
bmc late delay=1
scrape 3 --target "web1=$late" --timeout 1500ms
within 20 counters_match "$late" '.open <= 1'
assert_counters "$late" '.sessions == 0'
proved "the session is also closed after a signal and after the timeout, even during the login"

closed_url=http://127.0.0.1:$(free_port)
BMC=wrong scrape 2 --target "web1=$plain"
assert_records '.[0].error == "auth"'
assert_stderr "wrong user or password"
scrape 3 --target "web1=$closed_url"
assert_records '.[0].error == "refused"'
! grep -rq "calvin" "$OUT" "$ERR" || fail "the password was printed"
printf '{"name": "web1", "address": "%s"}\n{"name": "web2", "address": "%s"}\n{"name": "web3", "address": "%s"}\n' \
  "$plain" "$closed_url" "$flaky" | scrape 1 --targets-from - --groups system
assert_records 'map(select(.record == "scrape")) | sort_by(.target) | map(.complete) == [true, false, true]'
assert_records 'map(select(.record == "metric" and .name == "power_on")) | length == 2'
proved "a wrong password, a dead machine and one dead machine among several give distinct results"

scrape 0 --target "web1=$slow" --groups logs --state state
assert_records 'map(select(.record == "hardware-event")) | length == 40 and .[0].time == "2026-01-02T02:04:01Z" and .[39].message == "event 40"'
scrape 0 --target "web1=$slow" --groups logs --state state
assert_records 'all(.record != "hardware-event")'
proved "each entry of a paged log is delivered once"

openssl req -x509 -newkey rsa:2048 -nodes -keyout own.key -out own.pem -days 30 -subj /CN=bmc -addext subjectAltName=IP:127.0.0.1 2>/dev/null
bmc secured tls="$WORK/own"
scrape 2 --target "web1=${secured#http://}"
assert_records '.[0].error == "certificate"'
assert_stderr "^hint: .*--ca-file"
scrape 0 --target "web1=${secured#http://}" --ca-file own.pem --groups thermal
proved "a self-signed certificate is refused unless --ca-file names it"

port=$(free_port)
openssl s_server -accept "127.0.0.1:$port" -cert own.pem -key own.key -tls1_1 -cipher ALL:@SECLEVEL=0 -www >old.log 2>&1 &
SERVERS[old]=$!
within 20 is_listening "$port"
scrape 2 --target "web1=127.0.0.1:$port" --ca-file own.pem
assert_records '.[0].error == "tls"'
assert_stderr 'web1: it only supports TLS versions older than 1.2'
assert_stderr '^hint: update its firmware.* http://'
proved "a BMC with only old TLS versions is reported, with a hint"

scrape 0 --target "web1=$plain" --save kept
expect 0 redfish-metrics --replay kept --groups thermal,power
diff wanted <(metrics)
scrape 0 --target "web1=$plain" --groups system --format prometheus --out page.prom
grep -qx 'bareplane_power_on{target="web1",id="/redfish/v1/Systems/1",name="web1"} 1' page.prom || fail "$(cat page.prom)"
proved "--replay gives the same metrics as the saved scrape, and --out writes Prometheus text to a file"
