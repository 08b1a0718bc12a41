# shellcheck shell=bash
# A small Java application (tests/fixtures/java-app), built by real Maven plugins whose reports are the input of the
# gate commands.
#
#   need_maven           installs Maven, and the build's dependencies into the cache
#   need_surefire_versions
#                        the same for tests/fixtures/crashing-tests, with each of SUREFIRE_VERSIONS
#   java_app DIR         copies the application to a new DIR
#   maven DIR GOAL…      builds it offline

MAVEN_REPOSITORY=$ORACLES_CACHE/maven
# Builds end before the optimising JIT compiler pays off.
export MAVEN_OPTS=${MAVEN_OPTS:--XX:TieredStopAtLevel=1 -XX:+UseSerialGC}
JAVA_APP=$ROOT/tests/fixtures/java-app

need_maven() {
  [ "$(cat "$MAVEN_REPOSITORY/made-of" 2>/dev/null)" != "$(maven_fingerprint)" ] || return 0
  { need mvn=maven javac=default-jdk-headless && maven_fetch; } || {
    say "Maven's plugins could not be fetched"
    return 1
  }
}

maven_fingerprint() { sha256sum <"$JAVA_APP/pom.xml"; }

# Some plugins resolve dependencies at run time, so only a complete build fetches everything.
maven_fetch() {
  local dir
  say "fetching Maven's plugins from Maven Central into $MAVEN_REPOSITORY (some 100 megabytes)"
  dir=$(mktemp -d) && java_app "$dir/app" &&
    quietly mvn -q -B -f "$dir/app/pom.xml" -Dmaven.repo.local="$MAVEN_REPOSITORY" verify &&
    maven_fingerprint >"$MAVEN_REPOSITORY/made-of"
  local status=$?
  rm -rf "$dir"
  return $status
}

# Told to ignore failures, Surefire also ignores a crash in the first two, and Failsafe in the first three.
SUREFIRE_VERSIONS=(2.22.0 3.0.0-M5 3.0.0-M7 3.5.4)

need_surefire_versions() {
  local project=$ROOT/tests/fixtures/crashing-tests fingerprint dir version status=0
  fingerprint="$(sha256sum <"$project/pom.xml") ${SUREFIRE_VERSIONS[*]}"
  need mvn=maven javac=default-jdk-headless || return 1
  [ "$(cat "$MAVEN_REPOSITORY/surefire-versions" 2>/dev/null)" != "$fingerprint" ] || return 0
  dir=$(mktemp -d) && cp -r "$project/." "$dir"
  for version in "${SUREFIRE_VERSIONS[@]}"; do
    quietly mvn -q -B -f "$dir/pom.xml" -Dmaven.repo.local="$MAVEN_REPOSITORY" -Dsurefire.version="$version" verify || status=1
  done
  rm -rf "$dir"
  [ $status = 0 ] && echo "$fingerprint" >"$MAVEN_REPOSITORY/surefire-versions"
}

java_app() { mkdir -p "${1%/*}" && cp -r "$JAVA_APP" "$1"; }

maven() { mvn -o -q -B -f "$1/pom.xml" -Dmaven.repo.local="$MAVEN_REPOSITORY" "${@:2}"; }
