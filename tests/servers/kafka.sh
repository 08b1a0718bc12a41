# shellcheck shell=bash
# Real Apache Kafka brokers on loopback (KRaft, plain jars from Maven Central):
#
#   need_kafka                 installs the jars into the cache, and Java and kcat
#   kafka_up DIR [COUNT]       starts one broker or three; sets KAFKA to host:port,…
#   kafka_shared DIR           uses the runner's empty shared broker (`Shares: kafka`), or else starts one
#   kafka_kill DIR N           kill -9 of broker N; its data stays
#   kafka_start DIR N          restarts broker N
#   kafka_ready [COUNT]        whether that many brokers are up
#   kafka_tool CLASS ARG…      runs one of Kafka's tools: TopicCommand, consumer.group.ConsumerGroupCommand, …
#   kafka_topic NAME PARTITIONS
#   kafka_recreate NAME PARTITIONS   deletes a topic and creates it again
#   kafka_coordinator          prints the ID of the group coordinator
#   kafka_down DIR             stops all brokers; the directory stays
#
# The directory holds N.properties, N.log, N.pid and the data directory N of each broker. KAFKA_OPTIONS adds lines to
# the properties of new brokers. KAFKA_LISTENERS adds listeners to a single broker, each as NAME:PROTOCOL:PORT. All
# clusters have the same ID, unless KAFKA_CLUSTER_ID gives another of 22 characters.
#
# Unclean leader election is off by default, so three brokers with min.insync.replicas=2 lose nothing to a kill -9. A
# single broker writes to the page cache, which survives a crash of the process but not of the machine.

KAFKA_VERSION=4.4.0
KAFKA_JARS=$ORACLES_CACHE/kafka-$KAFKA_VERSION
KAFKA_CLASSES=$KAFKA_JARS/classes.jsa

need_kafka() {
  need java=default-jre-headless kcat=kcat || return 1
  [ -e "$KAFKA_JARS/formatted/meta.properties" ] || { need mvn=maven && kafka_install; } || {
    say "Kafka could not be installed"
    rm -rf "$KAFKA_JARS"
    return 1
  }
  [ -e "$KAFKA_CLASSES" ] || kafka_classes
}

# Runs a broker once to create a class data sharing archive, which halves the startup time of later brokers.
kafka_classes() {
  local dir KAFKA java=("${KAFKA_JAVA[@]/-XX:SharedArchiveFile=*/-XX:ArchiveClassesAtExit=$KAFKA_CLASSES.new}")
  local KAFKA_JAVA=("${java[@]}")
  dir=$(mktemp -d)
  kafka_up "$dir" && kill "$(cat "$dir/1.pid")" && { wait_child 120 "$(cat "$dir/1.pid")" || true; } && mv "$KAFKA_CLASSES.new" "$KAFKA_CLASSES"
  rm -rf "$dir"
  [ -e "$KAFKA_CLASSES" ]
}

# kafka_2.13 includes no SLF4J binding, and logs nothing without one.
kafka_install() {
  say "fetching Kafka $KAFKA_VERSION from Maven Central into $KAFKA_JARS"
  rm -rf "$KAFKA_JARS" && mkdir -p "$KAFKA_JARS" || return 1
  cat >"$KAFKA_JARS/pom.xml" <<END
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <groupId>bareplane</groupId><artifactId>kafka-jars</artifactId><version>1</version>
  <dependencies>
    <dependency><groupId>org.apache.kafka</groupId><artifactId>kafka_2.13</artifactId><version>$KAFKA_VERSION</version></dependency>
    <dependency><groupId>org.apache.kafka</groupId><artifactId>kafka-tools</artifactId><version>$KAFKA_VERSION</version></dependency>
    <dependency><groupId>org.apache.logging.log4j</groupId><artifactId>log4j-slf4j-impl</artifactId><version>2.25.5</version></dependency>
  </dependencies>
</project>
END
  mvn -q -B -f "$KAFKA_JARS/pom.xml" dependency:copy-dependencies -DincludeScope=runtime -DoutputDirectory="$KAFKA_JARS/libs" >&2 || return 1
  # Formatting takes as long as starting, so all brokers copy this formatted directory.
  kafka_properties "$KAFKA_JARS" formatted 1 1=127.0.0.1:1 127.0.0.1:2
  "${KAFKA_JAVA[@]}" kafka.tools.StorageTool format -t bareplane-bareplane-00 -c "$KAFKA_JARS/formatted.properties" >&2
}

# A small JVM that starts quickly: tests end before the optimising JIT compiler pays off.
KAFKA_FLAGS=${KAFKA_FLAGS:--Xms64m -Xmx256m -XX:+UseSerialGC -XX:TieredStopAtLevel=1}
# shellcheck disable=SC2206 # one word per flag
KAFKA_JAVA=(java $KAFKA_FLAGS -XX:-UsePerfData -XX:SharedArchiveFile="$KAFKA_CLASSES"
  -Dlog4j2.level=WARN -cp "$KAFKA_JARS/libs/*")

# kafka_properties DIR NAME ID VOTERS BROKER: writes a broker's properties file.
kafka_properties() {
  local replicas=1 listener extra_listeners='' protocols=''
  [[ $4 != *,* ]] || replicas=3
  for listener in ${KAFKA_LISTENERS:-}; do
    extra_listeners+=,${listener%%:*}://127.0.0.1:${listener##*:} protocols+=,${listener%:*}
  done
  cat >"$1/$2.properties" <<END
process.roles=broker,controller
node.id=$3
controller.quorum.voters=$(sed -E 's/([0-9]+)=([^,]+)/\1@\2/g' <<<"$4")
listeners=PLAINTEXT://$5,CONTROLLER://$(sed -E "s/.*\b$3=([^,]+).*/\1/" <<<"$4")$extra_listeners
advertised.listeners=PLAINTEXT://$5$extra_listeners
controller.listener.names=CONTROLLER
inter.broker.listener.name=PLAINTEXT
listener.security.protocol.map=CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT$protocols
log.dirs=$1/$2
auto.create.topics.enable=false
num.partitions=4
default.replication.factor=$replicas
min.insync.replicas=$(((replicas + 1) / 2))
offsets.topic.replication.factor=$replicas
offsets.topic.num.partitions=1
transaction.state.log.replication.factor=$replicas
transaction.state.log.min.isr=$(((replicas + 1) / 2))
transaction.state.log.num.partitions=1
share.coordinator.state.topic.replication.factor=$replicas
share.coordinator.state.topic.min.isr=$(((replicas + 1) / 2))
transaction.max.timeout.ms=3600000
group.initial.rebalance.delay.ms=0
group.min.session.timeout.ms=1000
controller.quorum.election.timeout.ms=1000
broker.session.timeout.ms=6000
broker.heartbeat.interval.ms=500
replica.lag.time.max.ms=5000
controlled.shutdown.enable=false
num.network.threads=2
num.io.threads=2
log.cleaner.dedupe.buffer.size=2097152
log.retention.check.interval.ms=1000
log.segment.delete.delay.ms=1000
${KAFKA_OPTIONS:-}
END
}

kafka_up() {
  local dir=$1 count=${2:-1} n voters=() brokers=() KAFKA_USED_PORTS=()
  mkdir -p "$dir"
  for n in $(seq "$count"); do
    kafka_port && voters+=("$n=127.0.0.1:$KAFKA_PORT")
    kafka_port && brokers+=("127.0.0.1:$KAFKA_PORT")
  done
  export KAFKA
  KAFKA=$(IFS=,; echo "${brokers[*]}")
  for n in $(seq "$count"); do
    kafka_properties "$dir" "$n" "$n" "$(IFS=,; echo "${voters[*]}")" "${brokers[n - 1]}"
    cp -r "$KAFKA_JARS/formatted" "$dir/$n"
    sed -i "s/^node.id=.*/node.id=$n/; s/^directory.id=.*/directory.id=bareplane-folder-$n-000/" "$dir/$n/meta.properties"
    [ -z "${KAFKA_CLUSTER_ID:-}" ] || sed -i "s/^cluster.id=.*/cluster.id=$KAFKA_CLUSTER_ID/" "$dir/$n/meta.properties"
    kafka_start "$dir" "$n"
  done
  wait_for 60 kafka_ready "$count" || {
    tail -n 5 "$dir"/*.log >&2
    return 1
  }
}

kafka_shared() {
  if [ -n "${SHARED_KAFKA:-}" ]; then export KAFKA=$SHARED_KAFKA; else kafka_up "$1"; fi
}

# Deletes all topics and groups. Fails while a group still has members.
kafka_reset() {
  local topics
  topics=$(kafka_user_topics) || return 1
  # shellcheck disable=SC2086 # one word per topic
  kafka_admin delete $topics && wait_for 5 kafka_is_empty
}
kafka_user_topics() { kcat -b "$KAFKA" -L -J -m 5 | jq -r '.topics[].topic | select(IN("__consumer_offsets", "__transaction_state") | not)'; }
kafka_is_empty() { [ -z "$(kafka_user_topics)" ]; }

# Sets KAFKA_PORT to an unused port below the kernel's ephemeral range.
kafka_port() {
  for _ in $(seq 100); do
    KAFKA_PORT=$((20000 + RANDOM % 10000))
    [[ " ${KAFKA_USED_PORTS[*]} " != *" $KAFKA_PORT "* ]] || continue
    ! is_listening "$KAFKA_PORT" || continue
    KAFKA_USED_PORTS+=("$KAFKA_PORT")
    return 0
  done
  return 1
}

kafka_start() {
  # A killed broker leaves its unpacked files behind, so keep them in DIR.
  "${KAFKA_JAVA[@]}" -Djava.io.tmpdir="$1" kafka.Kafka "$1/$2.properties" >>"$1/$2.log" 2>&1 </dev/null &
  echo $! >"$1/$2.pid"
}

kafka_ready() {
  [ "$(kcat -b "$KAFKA" -L -J -m 2 2>/dev/null | jq '.brokers | length')" = "${1:-1}" ]
}

kafka_kill() {
  local dir=$1 n pid
  shift
  for n in "$@"; do
    pid=$(cat "$dir/$n.pid")
    # The redirection hides the shell's "Killed" message.
    { kill -KILL "$pid" && wait_child 120 "$pid"; } 2>/dev/null || true
    rm -f "$dir/$n.pid"
  done
}

kafka_down() {
  local file
  for file in "$1"/*.pid; do
    [ ! -e "$file" ] || kafka_kill "$1" "$(basename "$file" .pid)"
  done
}

kafka_tool() {
  local class=$1
  shift
  "${KAFKA_JAVA[@]}" "org.apache.kafka.tools.$class" --bootstrap-server "$KAFKA" "$@"
}

kafka_admin() { python3 "$ROOT/tests/servers/kafka_admin.py" "${KAFKA%%,*}" "$@"; }

kafka_topic() {
  local broker
  kafka_admin create "$1" "$2" || return 1
  for broker in ${KAFKA//,/ }; do wait_for 30 kafka_has_leaders "$broker" "$1" "$2" || return 1; done
}

kafka_recreate() { kafka_admin delete-topic "$1" && wait_for 30 kafka_lacks_topic "$1" && kafka_topic "$1" "$2" >/dev/null; }
kafka_lacks_topic() { kcat -b "$KAFKA" -L -J -m 5 | jq_check --arg name "$1" 'none(.topics[]; .topic == $name)' >/dev/null; }

# kafka_has_leaders BROKER TOPIC PARTITIONS: whether the broker's metadata has a leader for each partition.
kafka_has_leaders() {
  kcat -b "$1" -L -J -t "$2" -m 5 | jq_check ".topics[0].partitions | length == $3 and all(.leader >= 0)"
}

kafka_coordinator() { kcat -b "$KAFKA" -L -J -t __consumer_offsets 2>/dev/null | jq '.topics[0].partitions[0].leader'; }

# expire_topic TOPIC: deletes the messages of its first partition, as its retention would.
expire_topic() {
  jq -n --arg topic "$1" '{version: 1, partitions: [{$topic, partition: 0, offset: -1}]}' >"$WORK/offsets.json"
  kafka_tool DeleteRecordsCommand --offset-json-file "$WORK/offsets.json" >/dev/null
}
