# shellcheck shell=bash
# Real Debezium connectors for PostgreSQL and MariaDB, in a standalone Kafka Connect worker on loopback. Requires
# kafka.sh and a running broker.
#
#   need_debezium       installs the jars from Maven Central into the cache
#   debezium_start DIR  starts the worker in the background; sets CONNECT to the URL of its REST API
#   debezium_ready      whether it accepts connectors
#   debezium_down       stops it
#
# The directory holds connect.log. The broker creates no topics by itself, so a connector needs
# `topic.creation.default.partitions` and `topic.creation.default.replication.factor`.

DEBEZIUM_VERSION=3.7.1.Final
DEBEZIUM=$ORACLES_CACHE/debezium-$DEBEZIUM_VERSION

need_debezium() {
  maven_jars "$DEBEZIUM" "org.apache.kafka:connect-runtime:$KAFKA_VERSION" org.apache.logging.log4j:log4j-slf4j-impl:2.25.5 \
    io.debezium:debezium-connector-{postgres,mariadb}:$DEBEZIUM_VERSION
}

debezium_start() {
  CONNECT=http://127.0.0.1:$(free_port)
  mkdir -p "$1"
  cat >"$1/connect.properties" <<END
bootstrap.servers=$KAFKA
listeners=$CONNECT
key.converter=org.apache.kafka.connect.json.JsonConverter
value.converter=org.apache.kafka.connect.json.JsonConverter
offset.storage.file.filename=$1/offsets
offset.flush.interval.ms=200
plugin.discovery=service_load
END
  # shellcheck disable=SC2086 # one word per flag
  java ${DEBEZIUM_FLAGS:--Xmx512m -XX:+UseSerialGC -XX:TieredStopAtLevel=1} -XX:-UsePerfData -Duser.timezone=UTC -Djava.io.tmpdir="$1" -Dlog4j2.level=WARN \
    -cp "$DEBEZIUM/*" org.apache.kafka.connect.cli.ConnectStandalone "$1/connect.properties" >"$1/connect.log" 2>&1 </dev/null &
  DEBEZIUM_PID=$!
}

debezium_ready() { curl -sf -o /dev/null "$CONNECT/health"; }

debezium_down() { [ -z "${DEBEZIUM_PID:-}" ] || { kill -KILL "$DEBEZIUM_PID" && wait_child 120 "$DEBEZIUM_PID"; } 2>/dev/null || true; }
