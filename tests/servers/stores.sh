# shellcheck shell=bash
# Real key-value stores on loopback.
#
# Redis:
#
#   need_redis                      installs it
#   redis_up DIR [FLAG…]            starts one; DIR/redis.port holds its port
#   redis_do DIR [ARGUMENT…]        runs redis-cli
#   redis_down DIR
#
# MongoDB (requires oracles.sh and databases.sh):
#
#   need_mongodb                    installs it and PyMongo; PYMONGO is the Python that has the client
#   mongodb_up DIR [secure]         starts one; DIR/mongo/port holds its port. `secure` adds TLS from DIR/mongo/tls,
#                                   and the user `app` of the database `shop`, with the password `app-secret`
#   mongodb_down DIR
#
# Test input:
#
#   message OFFSET VALUE            prints a message with the key `a`
#   messages COUNT KEYS             writes COUNT messages over KEYS keys to the file `many`, one in ten a tombstone,
#                                   and the rows that should remain to `want`

need_redis() { need redis-server=redis-server redis-cli=redis-tools; }

redis_up() {
  local dir=$1
  shift
  free_port >"$dir/redis.port"
  redis-server --port "$(cat "$dir/redis.port")" --bind 127.0.0.1 --save '' --dir "$dir" "$@" >"$dir/redis.log" 2>&1 &
  echo $! >"$dir/redis.pid"
  wait_for 30 redis_responds "$dir" || {
    tail -5 "$dir/redis.log" >&2
    return 1
  }
}
redis_responds() { redis_do "$1" PING | grep -E 'PONG|NOAUTH'; }
redis_do() { redis-cli -p "$(cat "$1/redis.port")" "${@:2}"; }
redis_down() {
  [ -e "$1/redis.pid" ] || return 0
  kill "$(cat "$1/redis.pid")" 2>/dev/null || true
  wait_child 120 "$(cat "$1/redis.pid")" 2>/dev/null || true
  rm -f "$1/redis.pid"
}

need_mongodb() { need_forge MONGODB mongodb=8.0.23 && need_wheel PYMONGO pymongo==4.20.0 pymongo; }

mongodb_up() {
  local dir=$1/mongo url
  rm -rf "$dir"
  database_dir "$dir" "$(id -un)"
  mkdir "$dir/data"
  mongodb_start "$dir"
  [ "${2:-}" = secure ] || return 0
  url=mongodb://127.0.0.1:$(cat "$dir/port")/shop
  "$PYMONGO" -c 'import pymongo, sys
pymongo.MongoClient(sys.argv[1]).shop.command("createUser", "app", pwd="app-secret", roles=["readWrite"])' "$url"
  mongodb_down "$1"
  cat "$dir"/tls/server.{crt,key} >"$dir/tls/both"
  mongodb_start "$dir" --auth --tlsMode requireTLS --tlsCertificateKeyFile "$dir/tls/both" --tlsCAFile "$dir/tls/ca.crt" \
    --tlsAllowConnectionsWithoutCertificates
}

mongodb_start() {
  "$MONGODB/bin/mongod" --port "$(cat "$1/port")" --bind_ip 127.0.0.1 --nounixsocket --dbpath "$1/data" "${@:2}" >>"$1/log" 2>&1 &
  echo $! >"$1/pid"
  wait_for 30 is_listening "$(cat "$1/port")" || {
    tail -5 "$1/log" >&2
    return 1
  }
}
mongodb_down() {
  [ -e "$1/mongo/pid" ] || return 0
  kill "$(cat "$1/mongo/pid")" 2>/dev/null || true
  wait_child 120 "$(cat "$1/mongo/pid")" 2>/dev/null || true
  rm -f "$1/mongo/pid"
}

message() { printf '{"record":"message","topic":"P","partition":0,"offset":%s,"key":"a","value":%s}\n' "$1" "$2"; }
messages() {
  python3 - "$@" >many <<'END'
import json, random, sys
random.seed(7)
count, keys = map(int, sys.argv[1:])
for offset in range(count):
    row = {"id": f"k{random.randrange(keys)}", "v": offset, "note": "x" * random.randrange(100)}
    deleted = random.random() < 0.1
    print(json.dumps({"record": "message", "topic": "P", "partition": 0, "offset": offset, "key": row["id"], "value": None if deleted else row}))
END
  jq -rs 'reduce .[] as $m ({}; .[$m.key] = $m.value) | .[] | select(.) | tojson' many | jq -Sc . | LC_ALL=C sort >want
}
