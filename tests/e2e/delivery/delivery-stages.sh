#!/bin/bash
# delivery-stages puts only commits of the delivered branch into the chart. Git, chart-push and helm-bump are real;
# delivery-pipeline has the real build, registry and cluster.
# Weight: 0.5
# Needs: need git=git, need_registry
. "$(dirname "$0")/../lib.sh"
uses registry
requires git docker-registry
trap 'status=$?; registry_down "$WORK"; end_test $status' EXIT
export GIT_CONFIG_GLOBAL=/dev/null GIT_{AUTHOR,COMMITTER}_NAME=person GIT_{AUTHOR,COMMITTER}_EMAIL=person@lan
cd "$WORK"
mkdir bin copy && cp "$ROOT/scripts/delivery-stages" copy
PATH=$WORK/copy:$WORK/bin:$BAREPLANE_BIN:$PATH
for command in junit-gate lint-gate rollout-check; do ln -s "$(type -P true)" bin/$command; done
registry_plain "$WORK"
signing_keys own
cat >bin/image-pipeline <<END
#!/bin/bash
grep -qx "the operator's" "\$4" || { echo "\$4 is \$(cat "\$4")" >&2 && exit 2; }
img-push --sign-key "$WORK/own.key" "$ROOT/tests/fixtures/examples/images/app" "\${@: -2:1}"
END
cat >bin/tag-watch <<'END'
#!/bin/bash
jq -n --arg tag "${NEWEST:-${1##*:}}" '{selected: $tag}'
END
cat >bin/img-check <<'END'
#!/bin/sh
! grep misfit "$2/values.yaml" >&2 && [ -f "$2/Chart.yaml" ]
END
chmod +x bin/{image-pipeline,tag-watch,img-check}

git init -q -b trunk sources/web/mail.git
echo "the operator's" >policy
echo "the application's" >sources/web/mail.git/policy && git -C sources/web/mail.git add policy
commit() { git -C sources/web/mail.git commit -q --allow-empty -m "$1" && git -C sources/web/mail.git rev-parse HEAD; }
first=$(commit first) second=$(commit second)
git -C sources/web/mail.git switch -qc draft
unreviewed=$(commit unreviewed)
git -C sources/web/mail.git switch -q trunk
git init -q -b main seed && mkdir -p seed/web/mail
echo "image: $PLAIN_REGISTRY/web/mail:0.9.0" >seed/web/mail/values.yaml
echo '{apiVersion: v2, name: mail, version: 1.0.0, appVersion: 0.9.0}' >seed/web/mail/Chart.yaml
git -C seed add . && git -C seed commit -qm start && git clone -q --bare seed charts.git
echo "SOURCES=$WORK/sources IMAGES=$PLAIN_REGISTRY CHARTS=$WORK/charts.git DB=db POLICY=policy KEY=key MAVEN=(true) REPORTS=reports" >settings

# send_event REF COMMIT: runs delivery-stages for a webhook event.
send_event() { jq -n --arg ref "$1" --arg sha "$2" '{project: "web/mail", $ref, $sha} | map_values(select(. != ""))' | delivery-stages settings; }
assert_chart_version() { [ "$(git -C charts.git show main:web/mail/values.yaml | cut -d@ -f1)" = "image: $PLAIN_REGISTRY/web/mail:$1" ] || fail "the chart does not have $1"; }

for ref in refs/merge-requests/4/head refs/heads/draft refs/tags/trunk refs/heads/trunk ''; do
  expect 0 send_event "$ref" "$unreviewed"
  assert_stderr 'not delivered'
done
expect 0 send_event refs/merge-requests/4/head "$second"
expect 0 send_event refs/heads/draft "$second"
expect 0 send_event refs/heads/trunk ''
assert_chart_version 0.9.0
proved "merge requests, other branches, tags off the branch and deletions deliver nothing"

expect 0 send_event refs/tags/v1 "$first"
assert_chart_version 1.0.1
NEWEST=1.0.2 expect 0 send_event refs/heads/trunk "$first"
NEWEST=1.0.9 expect 1 send_event refs/heads/trunk "$second"
assert_stderr '1.0.9 is newer'
expect 0 send_event refs/heads/trunk "$second"
assert_chart_version 1.0.2
echo BRANCH=draft >>settings
expect 0 send_event refs/heads/draft "$unreviewed"
assert_chart_version 1.0.3
proved "a push of the branch is delivered, and a stray newer image does not stop it silently"

git init -q -b main job && git -C job commit -q --allow-empty -m start && cp policy job
echo "PROJECT=web/mail VERSION=git-a1 CHARTS=$WORK/jobs.git" | cat settings - >job/delivery.conf
git clone -q --bare charts.git jobs.git
for stage in gates image deploy; do expect 0 env -C job delivery-stages --stage $stage delivery.conf; done
git clone -q jobs.git changed
grep -q :git-a1@ changed/web/mail/values.yaml || fail "the stages have not committed the release"
echo '# misfit' >>changed/web/mail/values.yaml && git -C changed commit -qam misfit && git -C changed push -q
echo VERSION=git-b2 >>job/delivery.conf
expect 1 env -C job delivery-stages --stage deploy delivery.conf
[ "$(git -C jobs.git log -1 --format=%s)" = misfit ] || fail "an image that does not fit the deployed chart was committed"
proved "a CI system runs the same stages, and the chart that is checked is the one that is deployed"

rm bin/junit-gate
# build_reports FAILING: Maven writes reports for a module and for a project of an integration test.
build_reports() {
  cat >bin/maven <<END
for project in api api/target/it/broken; do
  mkdir -p \$project/target/surefire-reports
  failure=\$([ \$project != $1 ] || echo '<failure/>')
  echo "<testsuite name='s'><testcase name='t'>\$failure</testcase></testsuite>" >\$project/target/surefire-reports/TEST-s.xml
done
END
}
echo "MAVEN=(sh $WORK/bin/maven)" >>settings
build_reports api
expect 1 send_event refs/heads/draft "$unreviewed"
assert_stderr 'test answered 1'
build_reports api/target/it/broken
expect 0 send_event refs/heads/draft "$unreviewed"
assert_stderr 'not judged.*api/target/it/broken'
cp bin/maven bin/passing-maven
echo 'echo "[ERROR] org.apache.maven.surefire.booter.SurefireBooterForkException: The forked VM terminated"' >>bin/maven
expect 1 send_event refs/heads/draft "$unreviewed"
assert_stderr 'the JVM of the tests has crashed'
mv bin/passing-maven bin/maven
proved "a crashed JVM or a module's failed test stops the delivery, but not that of a project in a build directory"

cp settings plain-settings
echo "PUBLIC_KEY=own.pub CHARTS=$WORK/signed.git" >>settings
git clone -q --bare seed signed.git
expect 0 send_event refs/heads/draft "$unreviewed"
git clone -q signed.git person && git -C person revert --no-edit HEAD >/dev/null && git -C person push -q
expect 1 send_event refs/heads/draft "$unreviewed"
grep -q '1.0.3 is withdrawn' "reports/$unreviewed/charts.log" || fail "another reason: $(cat "reports/$unreviewed/charts.log")"
mv plain-settings settings
proved "with a public key, a repeated event does not bring back a reverted release"

echo '=secret-3' | tee key kubeconfig >password
cat settings - >secret-settings <<END
MAVEN=(sh -c 'env >$WORK/environment; cat $WORK/key $WORK/kubeconfig $WORK/password >>$WORK/environment')
CHARTS_OPTIONS=(--token env:CHARTS_TOKEN) CLUSTER_OPTIONS=(--kubeconfig kubeconfig) REGISTRY_OPTIONS=(--login ci@$PLAIN_REGISTRY=file:password)
END
jq -n --arg sha "$unreviewed" '{project: "web/mail", ref: "refs/heads/draft", $sha}' |
  CHARTS_TOKEN=secret-1 COSIGN_PASSWORD=secret-2 OWN=plain expect 1 delivery-stages secret-settings
{ grep -q ^OWN=plain environment && ! grep '=secret-' environment; } || fail "the build gets a secret, or lacks its own variable"
proved "the build gets no variable and no file that holds a secret of the pipeline"

echo changed >policy
expect 2 send_event refs/heads/draft "$unreviewed"
assert_stderr 'image answered 2: policy is changed'
echo "MAVEN=(sh -c 'echo \"[ERROR] no compiler\"; echo \"[ERROR] more\"; exit 1')" >>settings
expect 1 send_event refs/heads/draft "$unreviewed"
assert_stderr 'build answered 1: .ERROR. no compiler'
proved "the gate reads the operator's policy, and a failed stage says why"

echo 'IMAGES=' >>settings
expect 2 send_event refs/heads/draft "$unreviewed"
assert_stderr 'IMAGES is empty'
proved "an empty setting is refused"
