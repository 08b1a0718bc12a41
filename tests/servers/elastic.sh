# shellcheck shell=bash
# A real Elasticsearch on loopback, from Maven Central (requires databases.sh):
#
#   need_elasticsearch              installs it into the cache
#   need_elastic_users              also lets it store users
#   elastic_up DIR [SETTING…]       starts one; sets ELASTIC to its URL
#   elastic_shared DIR              uses the runner's empty shared server (`Shares: elastic`), or else starts one
#   elastic_start DIR               restarts it on the same port
#   elastic_kill DIR                kill -9; its data stays
#   elastic_do METHOD PATH [JSON]   sends a request
#   elastic_down DIR
#
# This is the integration test distribution: a complete server except for data streams and lifecycles. It has no handler
# for `GET /`.

ELASTIC_VERSION=8.19.21
ELASTIC_HOME=$ORACLES_CACHE/elasticsearch-$ELASTIC_VERSION

need_elasticsearch() {
  need java=default-jre-headless curl=curl || return 1
  [ ! -e "$ELASTIC_HOME/complete" ] || return 0
  { need mvn=maven unzip=unzip && elastic_install; } || {
    say "Elasticsearch could not be installed"
    rm -rf "$ELASTIC_HOME"
    return 1
  }
}

need_elastic_users() {
  local home=$ELASTIC_HOME/elasticsearch-$ELASTIC_VERSION build=$ELASTIC_HOME/email-analysis
  need_elasticsearch || return 1
  [ ! -d "$home/modules/email-analysis" ] || return 0
  need javac=default-jdk-headless && javac -proc:none -cp "$home/lib/*" -d "$build/classes" "$ROOT/tests/oracles/EmailAnalysis.java" &&
    jar -cf "$build/plugin.jar" -C "$build/classes" . && printf '%s\n' {name,description}=email-analysis classname=EmailAnalysis \
    {,elasticsearch.}version=$ELASTIC_VERSION java.version=17 >"$build/plugin-descriptor.properties" && mv "$build" "$home/modules"
}

elastic_install() {
  say "fetching Elasticsearch $ELASTIC_VERSION from Maven Central into $ELASTIC_HOME (some hundred megabytes)"
  rm -rf "$ELASTIC_HOME" && mkdir -p "$ELASTIC_HOME" || return 1
  {
    maven_copy "$ELASTIC_HOME" "org.elasticsearch.distribution.integ-test-zip:elasticsearch:$ELASTIC_VERSION:zip" &&
      unzip -q "$ELASTIC_HOME"/elasticsearch-*.zip -d "$ELASTIC_HOME" && rm "$ELASTIC_HOME"/elasticsearch-*.zip
  } >&2 && elastic_users "$ELASTIC_HOME/elasticsearch-$ELASTIC_VERSION" >&2 && touch "$ELASTIC_HOME/complete"
}

# Creates the users `admin` and `ship` with the same password. elasticsearch-users is slow, so this runs once, at
# installation.
elastic_users() {
  chmod +x "$1"/bin/*
  ES_PATH_CONF=$1/config ES_JAVA_HOME=$(elastic_java) bash "$1/bin/elasticsearch-users" useradd admin -p elastic-secret -r superuser || return 1
  sed -i 's/^admin:\(.*\)/&\nship:\1/' "$1/config/users"
  echo shipper:ship >>"$1/config/users_roles"
}

elastic_java() { dirname "$(dirname "$(readlink -f "$(command -v java)")")"; }

# elastic_up DIR [SETTING…]: the CA is DIR/elastic/tls/ca.crt. The superuser `admin` and the user `ship`, who may write
# only to logs-*, have the password elastic-secret.
elastic_up() {
  local dir=$1/elastic settings=$1/elastic/config/elasticsearch.yml setting
  database_dir "$dir" "$ELASTIC_USER"
  mkdir "$dir"/{data,logs,tmp}
  cp -r "$ELASTIC_HOME/elasticsearch-$ELASTIC_VERSION/config" "$dir/config"
  # Hard links are fast, but do not work across file systems.
  cp -rl "$ELASTIC_HOME/elasticsearch-$ELASTIC_VERSION" "$dir/home" 2>/dev/null ||
    cp -rf "$ELASTIC_HOME/elasticsearch-$ELASTIC_VERSION/." "$dir/home"
  cp "$dir"/tls/server.{crt,key} "$dir/config/"
  {
    printf 'discovery.type: single-node\nnetwork.host: 127.0.0.1\nhttp.port: %s\ntransport.port: %s\n' "$(cat "$dir/port")" "$(free_port)"
    printf 'path.data: %s\npath.logs: %s\nnode.store.allow_mmap: false\n' "$dir/data" "$dir/logs"
    printf 'cluster.routing.allocation.disk.threshold_enabled: false\nxpack.security.enabled: true\n'
    printf 'xpack.security.transport.ssl.enabled: false\nxpack.security.http.ssl: {enabled: true, key: server.key, certificate: server.crt}\n'
    for setting in "${@:2}"; do echo "$setting"; done
  } >"$settings"
  printf 'shipper:\n  indices:\n    - names: ["logs-*"]\n      privileges: [create_doc, auto_configure]\n' >>"$dir/config/roles.yml"
  # Use a small JVM that starts quickly.
  sed -i '/UseG1GC\|G1HeapRegion\|G1Reserve\|InitiatingHeap\|^-Xlog\|:gc/d' "$dir/config/jvm.options"
  chown -R "$ELASTIC_USER" "$dir"/{config,data,logs,tmp}
  ELASTIC=https://127.0.0.1:$(cat "$dir/port")
  export ELASTIC
  elastic_start "$1"
}

elastic_shared() {
  [ -n "${SHARED_ELASTIC:-}" ] || { elastic_up "$1"; return; }
  mkdir -p "$1/elastic/tls" && cp "$SHARED_ELASTIC/tls/ca.crt" "$1/elastic/tls/" && cp "$SHARED_ELASTIC/port" "$1/elastic/" || return 1
  ELASTIC=https://127.0.0.1:$(cat "$1/elastic/port")
  export ELASTIC
}

# Deletes all indices. Fails if a test has left our templates: data streams use them, and this
# distribution cannot delete a data stream.
elastic_reset() {
  local indices index
  elastic_do GET /_index_template | jq_check 'none(.index_templates[]; .name | startswith("bareplane-"))' >/dev/null || return 1
  indices=$(elastic_do GET '/_cat/indices?h=index') || return 1
  for index in $indices; do elastic_do DELETE "/$index" >/dev/null || return 1; done
}

# Elasticsearch refuses to run as root.
ELASTIC_USER=nobody
is_root || ELASTIC_USER=$(id -un)

elastic_start() {
  local dir=$1/elastic unprivileged=()
  ! is_root || unprivileged=(setpriv --reuid "$ELASTIC_USER" --regid "$(id -g "$ELASTIC_USER")" --clear-groups)
  (cd "$dir" && exec "${unprivileged[@]}" \
    env HOME="$dir/tmp" ES_TMPDIR="$dir/tmp" ES_PATH_CONF="$dir/config" ES_JAVA_HOME="$(elastic_java)" \
    ES_JAVA_OPTS="-Xms512m -Xmx512m -XX:+UseSerialGC -XX:TieredStopAtLevel=1" \
    bash "$dir/home/bin/elasticsearch" >>"$dir/log" 2>&1 </dev/null) &
  echo $! >"$dir/pid"
  for _ in $(seq 480); do
    [ -e "/proc/$(cat "$dir/pid")" ] || break
    ! elastic_do GET /_cluster/health >/dev/null 2>&1 || return 0
    sleep 0.5
  done
  tail -n 5 "$dir/log" >&2
  return 1
}

elastic_do() {
  curl -sSf -m 30 --cacert "$WORK/elastic/tls/ca.crt" -u admin:elastic-secret -X "$1" "$ELASTIC$2" \
    ${3:+-H 'content-type: application/json' --data "$3"}
}

# The server is a child of the launcher process.
elastic_kill() {
  local pid
  pid=$(cat "$1/elastic/pid")
  pkill -KILL -P "$pid" || true
  kill -KILL "$pid" 2>/dev/null || true
  wait_child 120 "$pid" 2>/dev/null || true
}
elastic_down() { [ ! -e "$1/elastic/pid" ] || elastic_kill "$1"; }
