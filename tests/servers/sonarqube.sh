# shellcheck shell=bash
# A real SonarQube on loopback (requires oracles.sh and maven.sh). It takes minutes to start:
#
#   need_sonarqube            installs it, its Java and its Maven scanner into the cache
#   sonarqube_up DIR PORT     starts one; admin's password is `admin`
#   sonarqube_scan DIR ARG…   analyses the Java application in DIR
#   sonarqube_down DIR

SONARQUBE_VERSION=26.9.0.129388
SONARQUBE_SCANNER=org.sonarsource.scanner.maven:sonar-maven-plugin:5.9.0.7382
SONARQUBE=$ORACLES_CACHE/sonarqube-$SONARQUBE_VERSION

need_sonarqube() {
  need_forge SONARQUBE_JAVA openjdk=25.0.2 && need_maven || return 1
  [ ! -e "$SONARQUBE/complete" ] || return 0
  { need unzip=unzip && sonarqube_install; } || {
    say "SonarQube could not be installed"
    rm -rf "$SONARQUBE"
    return 1
  }
}

sonarqube_install() {
  say "fetching SonarQube $SONARQUBE_VERSION from Maven Central into $SONARQUBE (a gigabyte)"
  rm -rf "$SONARQUBE" && mkdir -p "$SONARQUBE" &&
    maven_copy "$SONARQUBE" "org.sonarsource.sonarqube:sonar-application:$SONARQUBE_VERSION:zip" >&2 &&
    unzip -q "$SONARQUBE"/*.zip -d "$SONARQUBE" && rm "$SONARQUBE"/*.zip && mv "$SONARQUBE"/sonarqube-* "$SONARQUBE/home" &&
    mvn -q -B -Dmaven.repo.local="$MAVEN_REPOSITORY" "$SONARQUBE_SCANNER:help" >&2 && touch "$SONARQUBE/complete"
}

# SonarQube refuses to run as root and writes into its own directory, and the user `nobody` cannot read root's cache, so
# it runs from a copy. Its Elasticsearch would stop indexing with less than a tenth of the disk free.
sonarqube_up() {
  local home=$1/sonarqube
  chmod a+x "$1" && cp -r "$SONARQUBE/home" "$home" && cp -r "$SONARQUBE_JAVA" "$1/java" || return 1
  cat >>"$home/conf/sonar.properties" <<END
sonar.web.host=127.0.0.1
sonar.web.port=$2
sonar.search.port=$(free_port)
sonar.embeddedDatabase.port=$(free_port)
sonar.search.javaAdditionalOpts=-Dnode.store.allow_mmap=false -Dcluster.routing.allocation.disk.threshold_enabled=false
sonar.telemetry.enable=false
sonar.updatecenter.activate=false
END
  chown -R nobody "$home"
  # The launcher starts child servers, so it gets its own process group.
  (cd "$home" && exec setsid setpriv --reuid nobody --regid nogroup --clear-groups env HOME="$home/temp" \
    "$1/java/bin/java" -jar lib/sonar-application-*.jar >"$1/sonarqube.log" 2>&1 </dev/null) &
  echo $! >"$1/sonarqube.pid"
  wait_for 1800 sonarqube_is_up "$2"
}

sonarqube_is_up() { curl -sS -m 5 "http://127.0.0.1:$1/api/system/status" | grep -q '"status":"UP"'; }
# The scanner downloads its Java runtime from the server, since Maven's may be too old.
sonarqube_scan() { maven "$1" "$SONARQUBE_SCANNER:sonar" "${@:2}"; }
sonarqube_down() {
  local group
  group=$(cat "$1/sonarqube.pid" 2>/dev/null) || return 0
  kill -KILL -- "-$group" 2>/dev/null || true
}
