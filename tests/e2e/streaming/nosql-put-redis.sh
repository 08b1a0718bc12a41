#!/bin/bash
# nosql-put against a real Redis: only newer rows are written. After kills at random moments, the store matches the
# source.
# Weight: 0.75
# Needs: need_redis
. "$(dirname "$0")/../lib.sh"
uses stores
need_redis || skip "Redis is missing"
PATH=$BAREPLANE_BIN:$PATH
cd "$WORK"
trap 'status=$?; redis_down "$WORK"; end_test $status' EXIT
redis_up "$WORK"
URL=redis://127.0.0.1:$(cat redis.port)
put() { nosql-put -v --store redis --url "$URL" --table t "$@"; }
store() { redis_do "$WORK" "$@"; }

printf '{"id":"a","v":%s}\n' 1 3 2 3 >rows
expect 0 put --pk id --version-field v --in rows
assert_stderr "4 in = 2 put + 0 deleted + 1 there already + 1 older + 0 rejected"
expect 0 put --pk id --version-field v <rows
assert_stderr "4 in = 0 put + 0 deleted + 2 there already + 2 older + 0 rejected"
[ "$(store GET t:a)" = '{"v":"00000000000000000003","row":{"id":"a","v":3}}' ] || fail "the store has $(store GET t:a)"
message 9 null | expect 0 put --messages --pk id
assert_stderr "1 deleted"
{ message 8 '{"id":"a","old":true}' && message 9 null; } | expect 0 put --messages --pk id
assert_stderr "2 in = 0 put + 0 deleted + 1 there already + 1 older"
[ "$(store GET t:a)" = '{"v":"00000000000000000009"}' ] || fail "an older row came back"
message 18446744073709551615 '{"id":"a"}' | expect 2 put --messages --pk id
echo '{"id":"a","v":18446744073709551615}' | expect 0 put --pk id --version-field v
echo '{"id":"a","v":9223372036854775808}' | expect 0 put --pk id --version-field v
assert_stderr "1 older"
proved "only newer rows are written, a repeat changes nothing, and a tombstone blocks older rows"

# Without escaping, these keys would collide or inject a command.
{
  echo '{"a":"x:y","b":"z","v":1,"n":1}'
  echo '{"a":"x","b":"y:z","v":1,"n":2}'
  echo '{"a":"x%3Ay","b":"z","v":1,"n":3}'
  printf '%s\n' '{"a":"\r\nFLUSHALL\r\n","b":"é\u0000","v":1,"n":4}'
} >keys
expect 0 put --pk a --sk b --version-field v --in keys
assert_stderr "4 in = 4 put"
[ "$(for key in t:x%3Ay:z t:x:y%3Az t:x%253Ay:z; do store GET "$key" | jq .row.n; done | xargs)" = "1 2 3" ] || fail "keys are mixed up: $(store KEYS 't:*')"
[ "$(store DBSIZE)" = 5 ] || fail "the store has $(store DBSIZE) keys"
printf '%s\n' '{"id":"b","v":1}' '{"v":1}' '{"id":"c","v":-1}' 'x' '{"id":"d","v":1}' >bad
expect 2 put --pk id --version-field v --in bad
assert_stderr "line 2: id: a key is a text or a number, this is missing"
[ "$(store EXISTS t:b t:d)" = 1 ] || fail "expected only the row before the bad one"
expect 0 put --pk id --version-field v --in bad --reject aside
assert_stderr "5 in = 1 put + 0 deleted + 1 there already + 0 older + 3 rejected"
[ "$(jq -r '"\(.line) \(.field) \(.rule)"' aside | paste -sd' ')" = "2 id key 3 v version 4 null null" ] || fail "unexpected rejects: $(cat aside)"
expect 1 put --pk id --version-field v --in bad --reject aside --max-reject 2
store SET t:s x >/dev/null
store LPUSH t:l x >/dev/null
echo '{"id":"s","v":1}' | expect 2 put --pk id --version-field v
assert_stderr FOREIGN
echo '{"id":"l","v":1}' | expect 2 put --pk id --version-field v
assert_stderr WRONGTYPE
proved "keys stay distinct whatever they contain; bad rows are reported or rejected; keys of other writers are left alone"

# The server is busy, loses the script, or requires a password.
store SCRIPT FLUSH >/dev/null
mkfifo slow
put --pk id --version-field v --in slow 2>"$ERR" &
pid=$!
exec 7>slow
echo '{"id":"w1","v":1}' >&7
within 10 eval '[ "$(store EXISTS t:w1)" = 1 ]'
store SCRIPT FLUSH >/dev/null
echo '{"id":"w2","v":1}' >&7
within 10 eval '[ "$(store EXISTS t:w2)" = 1 ]'
(store EVAL 'local t = redis.call("TIME")[1] + 7 while redis.call("TIME")[1] + 0 < t do end' 0 || true) >/dev/null 2>&1 &
busy=$!
echo '{"id":"w3","v":1}' >&7
wait "$busy" || true
within 20 eval '[ "$(store EXISTS t:w3)" = 1 ]'
exec 7>&-
wait "$pid" || fail "status $?: $(cat "$ERR")"
assert_stderr "3 in = 3 put"
mkfifo open
nosql-put -v --store redis --url "$URL" --table t --pk id --version-field v --in open 2>"$ERR" &
pid=$!
exec 7>open
echo '{"id":"o","v":1}' >&7
within 10 eval '[ "$(store EXISTS t:o)" = 1 ]'
kill "$pid"
status=0
wait "$pid" || status=$?
exec 7>&-
[ "$status" = 3 ] || fail "status $status, not 3, after a signal"
assert_stderr interrupted
store CONFIG SET requirepass secret-of-the-tests >/dev/null
expect 2 put --pk id --version-field v --in rows
assert_stderr "auth: NOAUTH"
(umask 077 && echo secret-of-the-tests >pw && echo wrong >wrong)
expect 2 put --password file:wrong --pk id --version-field v --in rows
assert_stderr "auth: "
expect 0 put --password file:pw --pk id --version-field v --in rows
redis-cli -p "$(cat redis.port)" --no-auth-warning -a secret-of-the-tests CONFIG SET requirepass '' >/dev/null
proved "a busy server is retried, a flushed script is reloaded, and passwords and signals are handled"

python3 - <<'END'
import json, random
random.seed(7)
with open("many", "w") as out:
    for version in range(300000):
        print(json.dumps({"id": random.randrange(50000), "v": version, "note": "x" * random.randrange(100)}), file=out)
END
store FLUSHALL >/dev/null
kill_repeatedly nosql-put 200 put --pk id --version-field v --in many
expect 0 put --pk id --version-field v --in many
assert_stderr "300000 in = "
expect 0 put --pk id --version-field v --in many
assert_stderr "300000 in = 0 put + 0 deleted + "
jq -r '"\(.id)\t\(.)"' many | awk -F'\t' '{last[$1] = $2} END {for (id in last) print last[id]}' | sort >want
store --scan --pattern 't:*' | sed 's/^/GET /' | redis-cli -p "$(cat redis.port)" | jq -c .row | sort >got
cmp want got || fail "the store differs from the source after $KILLED kills"
proved "killed $KILLED times: each key has its newest row, nothing else is there"
