# shellcheck shell=bash
# A real Trino on loopback, with only its Iceberg connector:
#
#   need_trino       installs it into the cache, with its own Java (750 MB)
#   trino_start DIR  starts it in the background; sets TRINO to its URL
#   trino_ready      whether it accepts queries
#   trino_down       stops it
#
# The directory holds trino.log. The catalog `lake` reads a table after `CALL lake.system.register_table(…)`: from the
# file system, or from the server that S3 names at the start.

need_trino() { need_forge TRINO_HOME trino-server=434; }

trino_start() {
  local dir=$1 server=$TRINO_HOME/opt/trino-server
  TRINO=http://127.0.0.1:$(free_port)
  mkdir -p "$dir"/{etc/catalog,plugin,metastore}
  ln -s "$server/plugin/iceberg" "$dir/plugin/iceberg"
  cat >"$dir/etc/config.properties" <<END
node.environment=tests
node.bind-ip=127.0.0.1
node.internal-address=127.0.0.1
http-server.http.port=${TRINO##*:}
http-server.log.enabled=false
discovery.uri=$TRINO
plugin.dir=$dir/plugin
web-ui.enabled=false
query.max-history=10
query.min-expire-age=10s
END
  # With a key of its own, the S3 client does not look for an instance's credentials.
  cat >"$dir/etc/catalog/lake.properties" <<END
connector.name=iceberg
iceberg.catalog.type=TESTING_FILE_METASTORE
iceberg.register-table-procedure.enabled=true
hive.metastore.catalog.dir=file://$dir/metastore
hive.s3.endpoint=${S3:-http://127.0.0.1:1}
hive.s3.path-style-access=true
hive.s3.aws-access-key=${AWS_ACCESS_KEY_ID:-none}
hive.s3.aws-secret-key=${AWS_SECRET_ACCESS_KEY:-none}
END
  (cd "$dir" && AWS_EC2_METADATA_DISABLED=true exec "$TRINO_HOME/bin/java" -Xmx1g -XX:+UseSerialGC -XX:TieredStopAtLevel=1 -XX:-UsePerfData \
    -XX:ReservedCodeCacheSize=256m -Duser.timezone=UTC -Dfile.encoding=UTF-8 -Djava.io.tmpdir="$dir" -Djdk.attach.allowAttachSelf=true \
    -Dconfig=etc/config.properties -cp "$server/lib/*" io.trino.server.TrinoServer) >"$dir/trino.log" 2>&1 </dev/null &
  TRINO_PID=$!
}

# The server accepts queries before it has discovered its own worker.
trino_ready() {
  curl -sf "$TRINO/v1/info" | grep -q '"starting":false' && trino 'SELECT count(*) FROM system.runtime.nodes' &>/dev/null
}

trino_down() { [ -z "${TRINO_PID:-}" ] || { kill -KILL "$TRINO_PID" && wait_child 120 "$TRINO_PID"; } 2>/dev/null || true; }

# trino SQL: prints the rows as JSON arrays.
trino() {
  local page next
  page=$(curl -sf -H 'X-Trino-User: tests' -H 'X-Trino-Time-Zone: Asia/Tokyo' -d "$1" "$TRINO/v1/statement")
  while :; do
    jq -c 'if .error then error(.error.message) else .data[]? end' <<<"$page" || return 1
    next=$(jq_check -r .nextUri <<<"$page") || return 0
    page=$(curl -sf -H 'X-Trino-User: tests' "$next")
  done
}
