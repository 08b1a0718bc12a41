#!/bin/bash
# nosql-put follows real Sentinels, over TLS, through a crash and a planned failover while it writes. Every counted row
# is on the new primary.
# Weight: 0.5
# Needs: need_redis
. "$(dirname "$0")/../lib.sh"
uses stores
need_redis || skip "Redis is missing"
PATH=$BAREPLANE_BIN:$PATH
cd "$WORK"
trap 'status=$?; touch stop; for dir in s1 s2 s3 a b; do redis_down "$WORK/$dir" KILL; done; end_test $status' EXIT
# Sentinel announces 127.0.0.1, which the certificate does not list.
store_certificates "$WORK/certs" DNS:localhost
export REDIS_TLS=$WORK/certs PASSWORD=app-secret SENTINEL_PASSWORD=sentinel-secret
server_up() {
  redis_up "$WORK/$1" --repl-diskless-sync-delay 0 --masteruser copy --masterauth copy-secret \
    --user copy on '>copy-secret' +@all --user app on ">$PASSWORD" '~*' +@all -@dangerous "${@:2}"
}
server_up a
server_up b --replicaof 127.0.0.1 "$(cat a/redis.port)"
for dir in s1 s2 s3; do
  sentinel_up "$WORK/$dir" a 'sentinel down-after-milliseconds shop 3000' 'sentinel failover-timeout shop 10000' "requirepass $SENTINEL_PASSWORD"
  printf '%s\n' --no-auth-warning -a "$SENTINEL_PASSWORD" >>"$dir/redis.flags"
done
sentinels=localhost:1,localhost:$(cat s1/redis.port),localhost:$(cat s2/redis.port),localhost:$(cat s3/redis.port)
URL=rediss+sentinel://app@$sentinels/shop
put() {
  nosql-put -v --store redis --pk id --version-field v --ca-file certs/ca.crt --cert-file certs/client.pem --password env:PASSWORD "$@"
}
put_via_sentinel() { put --sentinel-password env:SENTINEL_PASSWORD "$@"; }
# is_watched PRIMARY: whether all Sentinels know each other, that primary, and a replica that is in sync.
is_watched() {
  local dir
  for dir in s1 s2 s3; do
    redis_do "$dir" SENTINEL MASTER shop | paste - - >master
    grep -qx "port.$(cat "$1/redis.port")" master && grep -qx 'num-other-sentinels.2' master && grep -qx flags.master master || return 1
    redis_do "$dir" SENTINEL REPLICAS shop | paste - - | grep -x 'master-link-status.ok' >/dev/null || return 1
  done
}
rows() { seq "$1" "$2" | sed 's/.*/{"id":&,"v":2}/'; }
# newest SERVER TABLE: prints the number of keys that have version 2.
newest() { redis_do "$1" EVAL 'local n = 0 for _, k in ipairs(redis.call("KEYS", ARGV[1])) do if cjson.decode(redis.call("GET", k)).row.v == 2 then n = n + 1 end end return n' 0 "$2:*"; }
has() { [ "$(newest "$1" "$2")" -ge "$3" ]; }
within 60 is_watched a

rows 1 1 >row
expect 0 put_via_sentinel --table t --in row --url "$URL/5"
[ "$(redis_do b -n 5 EXISTS t:1)" = 1 ] || fail "the replica lacks a counted row"
expect 2 put --table t --in row --url "$URL"
assert_stderr "use --sentinel-password"
expect 2 put_via_sentinel --table t --in row --url "${URL%shop}other"
assert_stderr "no master named other"
proved "the primary is found through Sentinels that have their own password"

# The primary takes rows that its replica never gets, and crashes. A second writer does not wait for replicas.
mkfifo safe unsafe
put_via_sentinel --table safe --in safe --url "$URL" 2>"$ERR" &
writer=$!
put_via_sentinel --table unsafe --in unsafe --url "$URL?replicas=0" 2>unsafe.log &
unsafe_writer=$!
exec 7>safe 8>unsafe
rows 1 300 | tee unsafe >&7
within 60 eval 'has b safe 300 && has b unsafe 300'
redis_do b CONFIG SET masterauth wrong >/dev/null
redis_do a CLIENT KILL TYPE replica >/dev/null
rows 301 400 | tee unsafe >&7
exec 8>&-
wait "$unsafe_writer" || fail "status $?: $(cat unsafe.log)"
within 60 has a safe 400
redis_down a KILL
redis_do b CONFIG SET masterauth copy-secret >/dev/null
rows 401 700 >&7
exec 7>&-
wait "$writer" || fail "status $?"
assert_stderr "^nosql-put: 700 in = "
[ "$(newest b safe) $(newest b unsafe)" = "700 300" ] || fail "the new primary has $(newest b safe) of 700 rows, and $(newest b unsafe) of those without WAIT"
proved "a crash loses no counted row, while it loses 100 of a writer with ?replicas=0"

# After SENTINEL FAILOVER, the old primary accepts writes for some seconds, and then discards them.
server_up a --replicaof 127.0.0.1 "$(cat b/redis.port)"
within 60 is_watched b
feed_rows stop | put_via_sentinel --table planned --url "$URL" 2>"$ERR" &
writer=$!
within 60 has a planned 100
within 60 eval 'redis_do s2 SENTINEL FAILOVER shop | grep -qx OK'
within 60 eval 'redis_do b ROLE | grep -x connected >/dev/null'
within 60 has a planned $(($(newest a planned) + 100))
touch stop
wait "$writer" || fail "status $?"
keys=$(cat stop)
assert_stderr "^nosql-put: $((2 * keys)) in = "
[ "$(newest a planned)" = "$keys" ] || fail "the new primary has $(newest a planned) of $keys rows"
proved "a planned failover loses none of $((2 * keys)) rows"

for dir in a b; do redis_do "$dir" ACL SETUSER app +info >/dev/null; done
expect 0 put --table hosts --in row --url "rediss://app@localhost:$(cat b/redis.port),localhost:$(cat a/redis.port)"
has a hosts 1 || fail "the row is not on the primary"
proved "of several hosts, the primary is used"

redis_do a ACL SETUSER app -wait >/dev/null
expect 2 put_via_sentinel --table unconfirmed --in row --url "$URL"
assert_stderr "refuses WAIT"
expect 0 put_via_sentinel --table unconfirmed --in row --url "$URL?replicas=0"
redis_do a ACL SETUSER app +wait >/dev/null
proved "a user who may not wait for the replicas must say so in the URL"

# The replica gets no rows, but Sentinel reaches it, and would promote it.
is_unlinked() {
  local dir
  for dir in s1 s2 s3; do
    redis_do "$dir" SENTINEL REPLICAS shop | paste - - | grep -x 'master-link-status.err' >/dev/null || return 1
  done
}
within 60 is_watched a
redis_do b CONFIG SET masterauth wrong >/dev/null
redis_do a CLIENT KILL TYPE replica >/dev/null
within 60 is_unlinked
expect 3 put_via_sentinel --table unlinked --in row --url "$URL" --timeout 3s
assert_stderr "0 of 1 replicas"
redis_do b CONFIG SET masterauth copy-secret >/dev/null
expect 0 put_via_sentinel --table unlinked --in row --url "$URL"
has b unlinked 1 || fail "the replica lacks a counted row"
within 60 is_watched a
proved "no row is counted without a replica, while one could be promoted"

# A replica hangs, and no failover follows.
kill -STOP "$(cat b/redis.pid)"
expect 3 put_via_sentinel --table fixed --in row --url "$URL?replicas=1" --timeout 3s
assert_stderr "0 of 1 replicas"
kill -CONT "$(cat b/redis.pid)"
within 60 is_watched a
put_via_sentinel --table alone --in safe --url "$URL" 2>"$ERR" &
writer=$!
exec 7>safe
rows 1 1 >&7
within 60 has b alone 1
kill -STOP "$(cat b/redis.pid)"
rows 2 2 >&7
exec 7>&-
wait "$writer" || fail "status $?"
assert_stderr "confirms no rows; continuing without it"
assert_stderr "^nosql-put: 2 in = "
proved "a replica that hangs is given up with a warning, unless the URL requires it"
