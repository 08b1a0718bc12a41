# shellcheck shell=bash
# A real OpenSearch on loopback, with authentication and TLS, from Maven Central (requires databases.sh and elastic.sh):
#
#   need_opensearch                    installs it into the cache
#   opensearch_up DIR [SETTING…]       starts one; sets OPENSEARCH to its URL
#   opensearch_do METHOD PATH [JSON]   sends a request
#   opensearch_down DIR
#
# This is the integration test distribution: a complete server without its modules. The lifecycle plugin (ISM) is not
# published there.

OPENSEARCH_VERSION=2.19.6
# The newest published security plugin. It works once its descriptor names this server version.
OPENSEARCH_SECURITY=2.19.4.0
OPENSEARCH_HOME=$ORACLES_CACHE/opensearch-$OPENSEARCH_VERSION

need_opensearch() {
  { need_debian_java && need curl=curl; } || return 1
  [ ! -e "$OPENSEARCH_HOME/complete" ] || return 0
  { need mvn=maven unzip=unzip && opensearch_install; } || {
    say "OpenSearch could not be installed"
    rm -rf "$OPENSEARCH_HOME"
    return 1
  }
}

opensearch_install() {
  local home=$OPENSEARCH_HOME/opensearch-$OPENSEARCH_VERSION
  say "fetching OpenSearch $OPENSEARCH_VERSION from Maven Central into $OPENSEARCH_HOME (some hundred megabytes)"
  rm -rf "$OPENSEARCH_HOME" && mkdir -p "$OPENSEARCH_HOME" || return 1
  {
    maven_copy "$OPENSEARCH_HOME" "org.opensearch.distribution.integ-test-zip:opensearch:$OPENSEARCH_VERSION:zip" \
      "org.opensearch.plugin:opensearch-security:$OPENSEARCH_SECURITY:zip" &&
      unzip -q "$OPENSEARCH_HOME/opensearch-$OPENSEARCH_VERSION.zip" -d "$OPENSEARCH_HOME" &&
      unzip -q "$OPENSEARCH_HOME/opensearch-security-$OPENSEARCH_SECURITY.zip" -d "$home/plugins/opensearch-security" &&
      rm "$OPENSEARCH_HOME"/*.zip
  } >&2 && opensearch_users "$home" >&2 && touch "$OPENSEARCH_HOME/complete"
}

# Creates the users `admin` and `ship` with the same password. Hashing is slow, so this runs once, at installation.
opensearch_users() {
  local plugin=$1/plugins/opensearch-security config=$1/config/opensearch-security hash
  chmod +x "$1"/bin/*
  sed -i "s/^opensearch.version=.*/opensearch.version=$OPENSEARCH_VERSION/" "$plugin/plugin-descriptor.properties"
  mkdir -p "$config" && cp "$plugin"/config/*.yml "$config/" || return 1
  hash=$(OPENSEARCH_JAVA_HOME=$DEBIAN_JAVA bash "$plugin/tools/hash.sh" -p elastic-secret | tail -1)
  [[ $hash == '$2'* ]] || return 1
  cat >"$config/internal_users.yml" <<END
_meta: {type: internalusers, config_version: 2}
admin: {hash: "$hash", backend_roles: [admin]}
ship: {hash: "$hash"}
END
  cat >>"$config/roles.yml" <<'END'
shipper:
  index_permissions: [{index_patterns: ["logs-*"], allowed_actions: [create_index, "indices:data/write/*", "indices:admin/mapping/auto_put"]}]
  cluster_permissions: ["indices:data/write/bulk"]
END
  printf 'shipper: {users: [ship]}\n' >>"$config/roles_mapping.yml"
}

# opensearch_up DIR [SETTING…]: as elastic_up, with the same users and password.
opensearch_up() {
  local dir=$1/opensearch setting
  database_dir "$dir" "$ELASTIC_USER"
  mkdir "$dir"/{data,logs,tmp}
  cp -r "$OPENSEARCH_HOME/opensearch-$OPENSEARCH_VERSION/config" "$dir/config"
  # Hard links are fast, but do not work across file systems.
  cp -rl "$OPENSEARCH_HOME/opensearch-$OPENSEARCH_VERSION" "$dir/home" 2>/dev/null ||
    cp -rf "$OPENSEARCH_HOME/opensearch-$OPENSEARCH_VERSION/." "$dir/home"
  cp "$dir"/tls/{server.crt,server.key,ca.crt} "$dir/config/"
  {
    printf 'discovery.type: single-node\nnetwork.host: 127.0.0.1\nhttp.port: %s\ntransport.port: %s\n' "$(cat "$dir/port")" "$(free_port)"
    printf 'path.data: %s\npath.logs: %s\nnode.store.allow_mmap: false\n' "$dir/data" "$dir/logs"
    printf 'cluster.routing.allocation.disk.threshold_enabled: false\nplugins.security.ssl.http.enabled: true\n'
    printf 'plugins.security.ssl.%s.pemcert_filepath: server.crt\n' http transport
    printf 'plugins.security.ssl.%s.pemkey_filepath: server.key\n' http transport
    printf 'plugins.security.ssl.%s.pemtrustedcas_filepath: ca.crt\n' http transport
    printf 'plugins.security.allow_default_init_securityindex: true\nplugins.security.authcz.admin_dn: [CN=nobody]\n'
    for setting in "${@:2}"; do echo "$setting"; done
  } >"$dir/config/opensearch.yml"
  # Use a small JVM that starts quickly.
  sed -i '/UseG1GC\|G1HeapRegion\|G1Reserve\|InitiatingHeap\|^-Xlog\|:gc/d' "$dir/config/jvm.options"
  chown -R "$ELASTIC_USER" "$dir"/{config,data,logs,tmp}
  OPENSEARCH=https://127.0.0.1:$(cat "$dir/port")
  export OPENSEARCH
  (cd "$dir" && exec setpriv --reuid "$ELASTIC_USER" --regid "$(id -g "$ELASTIC_USER")" --clear-groups \
    env HOME="$dir/tmp" OPENSEARCH_TMPDIR="$dir/tmp" OPENSEARCH_PATH_CONF="$dir/config" OPENSEARCH_JAVA_HOME="$DEBIAN_JAVA" \
    OPENSEARCH_JAVA_OPTS="-Xms512m -Xmx512m -XX:+UseSerialGC -XX:TieredStopAtLevel=1" \
    bash "$dir/home/bin/opensearch" >>"$dir/log" 2>&1 </dev/null) &
  echo $! >"$dir/pid"
  for _ in $(seq 480); do
    [ -e "/proc/$(cat "$dir/pid")" ] || break
    # The users become available some seconds after the port opens.
    ! opensearch_do GET /_cluster/health >/dev/null 2>&1 || return 0
    sleep 0.5
  done
  tail -n 5 "$dir/log" >&2
  return 1
}

opensearch_do() {
  curl -sSf -m 30 --cacert "$WORK/opensearch/tls/ca.crt" -u admin:elastic-secret -X "$1" "$OPENSEARCH$2" \
    ${3:+-H 'content-type: application/json' --data "$3"}
}

# The server may be a child of the launcher process.
opensearch_down() {
  local pid
  [ -e "$1/opensearch/pid" ] || return 0
  pid=$(cat "$1/opensearch/pid")
  pkill -KILL -P "$pid" || true
  kill -KILL "$pid" 2>/dev/null || true
  wait_child 120 "$pid" 2>/dev/null || true
}
