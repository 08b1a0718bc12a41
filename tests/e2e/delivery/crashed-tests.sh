#!/bin/bash
# The stages `build` and `gates` of `bareplane init ci` fail if the JVM of Surefire or Failsafe is killed, also with a POM
# that ignores test failures.
# Weight: 1.5
# Needs: need_surefire_versions
. "$(dirname "$0")/../lib.sh"
uses oracles maven
need_surefire_versions || skip "Maven is missing"
PATH=$WORK/bin:$BAREPLANE_BIN:$PATH
cd "$WORK"
mkdir bin && printf '#!/bin/sh\nexec %s -o -Dmaven.repo.local=%s "$@"\n' "$(type -P mvn)" "$MAVEN_REPOSITORY" >bin/mvn && chmod +x bin/mvn
cp -r "$ROOT/tests/fixtures/crashing-tests" app && cd app
expect 0 bareplane init ci
sed -n '/^    run: |$/,/^    artifacts/{/^    artifacts/q;/^      /p}' ci.yaml >build.sh
# build CRASHING_CLASS
build() { rm -rf target/*-reports && CRASH=$1 bash -eo pipefail build.sh; }

mkdir .mvn
for version in "${SUREFIRE_VERSIONS[@]}"; do
  echo "-Dsurefire.version=$version" >.mvn/maven.config
  expect 0 build none
  expect 0 junit-gate '**/target/*-reports'
  expect 1 build SecondTest
  expect 1 build SecondIT
  expect 1 junit-gate '**/target/*-reports'
  assert_records '.[0].why | contains("forked VM terminated")'
  proved "with $version, a crash fails the build, and that of Failsafe also the gate"
done
