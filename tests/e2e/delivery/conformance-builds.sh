#!/bin/bash
# hook-recv and jenkins-run start one build per commit on a Jenkins stand-in, however often they run or fail.
# Weight: 0.5
. "$(dirname "$0")/../lib.sh"
port=$(free_port)
export JENKINS_URL=http://127.0.0.1:$port JENKINS_STATE=$WORK/jenkins
mkdir "$JENKINS_STATE"
job python3 "$ROOT/tests/standins/jenkins.py" "$port" "$JENKINS_STATE"
trap 'status=$?; end_job "$JOB"; end_test $status' EXIT
within 20 is_listening "$port"

conformance hook-recv jenkins-run

build() { "$BAREPLANE_BIN/jenkins-run" --url "$JENKINS_URL" --user timer --password env:PASSWORD --job shop/api --idempotency-param RUN "$@"; }
export PASSWORD=secret
expect 0 build --param RUN=7 --param END=SUCCESS
expect 2 build --param RUN=7 --param END=FAILURE
assert_stderr 'has another END'
expect 0 build --param RUN=8 --empty-param END
grep -qx 'RUN=8&END=' "$JENKINS_STATE/built" || fail "the empty parameter is not sent"
expect 0 build --param RUN=9 --param END=
assert_stderr '--empty-param END'
grep -qx 'RUN=9&END=' "$JENKINS_STATE/built" || fail "the empty value of --param is not sent"
proved "a build with the same key but other parameters is not mistaken for the requested build"
