# shellcheck shell=bash
# A real schema registry on loopback: Apicurio Registry from Maven Central, in memory, with its Confluent-compatible API.
#
#   need_schema_registry       installs it into the cache, and Java
#   schema_registry_start DIR  starts it in the background; sets SCHEMA_REGISTRY to its URL, and SCHEMA_REGISTRY_PORT
#   schema_registry_ready      whether it responds
#   schema_registry_down       stops it; its schemas are lost

# Maven Central has this release as an archive with its libraries.
APICURIO_VERSION=2.3.1.Final
APICURIO=$ORACLES_CACHE/apicurio-$APICURIO_VERSION

need_schema_registry() {
  need java=default-jre-headless || return 1
  [ ! -e "$APICURIO/complete" ] || return 0
  say "fetching Apicurio Registry $APICURIO_VERSION from Maven Central into $APICURIO"
  rm -rf "$APICURIO"
  need mvn=maven &&
    quietly mvn -q -B dependency:copy -Dartifact="io.apicurio:apicurio-registry-app:$APICURIO_VERSION:tar.gz:all" -DoutputDirectory="$APICURIO" &&
    tar -C "$APICURIO" -xzf "$APICURIO"/*.tar.gz && rm "$APICURIO"/*.tar.gz && touch "$APICURIO/complete"
}

schema_registry_start() {
  SCHEMA_REGISTRY_PORT=$(free_port)
  SCHEMA_REGISTRY=http://127.0.0.1:$SCHEMA_REGISTRY_PORT/apis/ccompat/v6
  java -Xmx256m -XX:+UseSerialGC -XX:TieredStopAtLevel=1 -Dquarkus.http.host=127.0.0.1 -Dquarkus.http.port="$SCHEMA_REGISTRY_PORT" \
    -jar "$APICURIO/apicurio-registry-app-$APICURIO_VERSION-runner.jar" >"$1/schema-registry.log" 2>&1 &
  SCHEMA_REGISTRY_PID=$!
}

schema_registry_ready() { curl -sf -o /dev/null "$SCHEMA_REGISTRY/subjects"; }

schema_registry_down() { [ -z "${SCHEMA_REGISTRY_PID:-}" ] || kill "$SCHEMA_REGISTRY_PID" 2>/dev/null || true; }
