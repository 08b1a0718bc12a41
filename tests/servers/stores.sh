# shellcheck shell=bash
# Real key-value stores on loopback.
#
# Redis:
#
#   need_redis                      installs it
#   redis_up DIR [FLAG…]            starts one; DIR/redis.port holds its port. With REDIS_TLS, a directory of
#                                   store_certificates, it speaks only TLS
#   sentinel_up DIR PRIMARY [LINE…] starts a Sentinel for the server in the directory PRIMARY, named `shop`
#   redis_do DIR [ARGUMENT…]        runs redis-cli
#   redis_rows DIR TABLE            prints the rows that nosql-put has stored on that server, without deleted ones
#   redis_down DIR [SIGNAL]
#
# MongoDB (requires oracles.sh and databases.sh):
#
#   need_mongodb                    installs it and PyMongo; PYMONGO is the Python that has the client
#   mongodb_up DIR [secure]         starts one; DIR/mongo/port holds its port. `secure` adds TLS from DIR/mongo/tls,
#                                   and the user `app` of the database `shop`, with the password `app-secret`
#   mongodb_start DIR/mongo [FLAG…] starts one in a directory that has `port` and `data`
#   mongodb_down DIR [SIGNAL]
#
# Both:
#
#   store_certificates DIR [NAMES]  writes ca.crt, and server and client as .crt, .key and .pem, which has both. NAMES are
#                                   the server's subject alternative names
#
# Test input:
#
#   message OFFSET VALUE            prints a message with the key `a`
#   messages COUNT KEYS             writes COUNT messages over KEYS keys to the file `many`, one in ten a tombstone,
#                                   and the rows that should remain to `want`
#   feed_rows STOP                  prints versions 1 and 2 of the keys 0, 1, … at a steady rate, until the file STOP
#                                   exists; then writes the number of keys to it

need_redis() { need redis-server=redis-server redis-cli=redis-tools; }

store_certificates() {
  local dir=$1 name new=(openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 2)
  mkdir -p "$dir"
  "${new[@]}" -subj /CN=stores-ca -addext keyUsage=critical,keyCertSign -keyout "$dir/ca.key" -out "$dir/ca.crt" 2>/dev/null
  for name in server client; do
    "${new[@]}" -subj "/O=$name/CN=$name" -CA "$dir/ca.crt" -CAkey "$dir/ca.key" -addext basicConstraints=CA:FALSE \
      -addext "subjectAltName=${2:-IP:127.0.0.1}" -keyout "$dir/$name.key" -out "$dir/$name.crt" 2>/dev/null
    cat "$dir/$name".{crt,key} >"$dir/$name.pem"
  done
}

redis_up() { redis_start "$1" --save '' "${@:2}"; }

sentinel_up() {
  mkdir -p "$1"
  printf '%s\n' "sentinel monitor shop 127.0.0.1 $(cat "$2/redis.port") 2" "${@:3}" >"$1/sentinel.conf"
  redis_start "$1" "$1/sentinel.conf" --sentinel
}

# redis_start DIR ARGUMENT…: starts redis-server, on the port of an earlier one in DIR if there was one.
redis_start() {
  local dir=$1 tls=${REDIS_TLS:-} listen
  shift
  mkdir -p "$dir"
  [ -e "$dir/redis.port" ] || free_port >"$dir/redis.port"
  listen=(--port "$(cat "$dir/redis.port")")
  : >"$dir/redis.flags"
  if [ -n "$tls" ]; then
    listen=(--port 0 --tls-port "${listen[1]}" --tls-cert-file "$tls/server.crt" --tls-key-file "$tls/server.key"
      --tls-ca-cert-file "$tls/ca.crt" --tls-replication yes --tls-cluster yes)
    printf '%s\n' --tls --cacert "$tls/ca.crt" --cert "$tls/client.crt" --key "$tls/client.key" >"$dir/redis.flags"
  fi
  redis-server "$@" "${listen[@]}" --bind 127.0.0.1 --dir "$dir" >>"$dir/redis.log" 2>&1 &
  echo $! >"$dir/redis.pid"
  wait_for 30 redis_responds "$dir" || {
    tail -5 "$dir/redis.log" >&2
    return 1
  }
}
redis_responds() { redis_do "$1" PING | grep -E 'PONG|NOAUTH'; }
redis_do() {
  local flags
  mapfile -t flags <"$1/redis.flags"
  redis-cli -p "$(cat "$1/redis.port")" "${flags[@]}" "${@:2}"
}
redis_rows() { redis_do "$1" KEYS "$2:*" | sed -n 's/^./GET &/p' | redis_do "$1" | sed -n 's/^{"v":"[0-9]*",\("pos":"\([^"\\]\|\\.\)*",\)\?"row":\(.*\)}$/\3/p'; }
redis_down() { stop_store "$1/redis.pid" "${2:-TERM}"; }

# stop_store PID_FILE SIGNAL: ends a server, also one that is suspended.
stop_store() {
  [ -e "$1" ] || return 0
  { kill "-$2" "$(cat "$1")" && kill -CONT "$(cat "$1")"; } 2>/dev/null || true
  wait_child 120 "$(cat "$1")" 2>/dev/null || true
  rm -f "$1"
}

need_mongodb() { need_forge MONGODB mongodb=8.0.23 && need_wheel PYMONGO pymongo==4.21.0 pymongo; }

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
mongodb_down() { stop_store "$1/mongo/pid" "${2:-TERM}"; }

feed_rows() {
  python3 - "$1" <<'END'
import os, sys, time
count = 0
while not os.path.exists(sys.argv[1]) and count < 1_000_000:
    keys = range(count, count + 20)
    print(*(f'{{"id":{key},"v":{version}}}' for version in (1, 2) for key in keys), sep="\n", flush=True)
    count += len(keys)
    time.sleep(0.05)
with open(sys.argv[1], "w") as stop:
    print(count, file=stop)
END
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
