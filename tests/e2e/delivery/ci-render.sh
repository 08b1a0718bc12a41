#!/bin/bash
# ci-render writes a pipeline that GitLab's schema accepts and a Jenkinsfile that Groovy runs, with the same rules for
# failures, secrets and refs. ci-render-generated compares the two on generated documents.
# Weight: 1
# Needs: need busybox=busybox-static, need_ci_systems, need_gitlab_schema
. "$(dirname "$0")/../lib.sh"
uses oracles ci_systems
PATH=$BAREPLANE_BIN:$PATH
requires java jq dash busybox
need_ci_systems || skip "gitlab-ci-local or Groovy is missing"
need_gitlab_schema || skip "check-jsonschema is missing"
export GIT_CONFIG_GLOBAL=/dev/null GIT_{AUTHOR,COMMITTER}_NAME=person GIT_{AUTHOR,COMMITTER}_EMAIL=person@lan TRACE=$WORK/trace
cd "$WORK"

gitlab_accepts() { "$CHECK_JSONSCHEMA" -m check_jsonschema --builtin-schema vendor.gitlab-ci "$@" >"$OUT" 2>"$ERR"; }
git init -q project
# commit_pipeline: renders the document on standard input into the project.
commit_pipeline() {
  cat >ci.yaml
  ci-render --target jenkins --out project/Jenkinsfile ci.yaml && ci-render --target gitlab --out project/.gitlab-ci.yml ci.yaml &&
    git -C project add . && git -C project commit -qm pipeline
}
# assert_build SYSTEM REF STATUS TRACE: the build ends with the status, and its stages write these lines.
assert_build() {
  : >"$TRACE"
  expect "$3" run_pipeline "$1" project "$2" secrets.json state
  [ "$(LC_ALL=C sort "$TRACE" | paste -sd ,)" = "$4" ] || fail "$1 wrote $(paste -sd , "$TRACE") for $2, not $4: $(tail -n 20 "$OUT")"
}
cat >secrets.json <<'END'
{"jenkins": {"kube-test": "test", "kube-live": "live"},
 "gitlab": {"KUBE_TEST": {"type": "file", "values": {"staging": "test"}}, "KUBE_LIVE": {"type": "file", "values": {"production": "live"}}}}
END

# All keys, and characters that end a string or are interpolated in Groovy or YAML.
cat >hard.yaml <<'END'
agent: linux
cache: .m2
pull_credentials: {docker.io: hub}
environment: {TEXT: 'it''s "so" \ n', "ON": "on"}
stages:
  - {name: "on", run: "echo 'a' \"$HOME\" \\n # no: comment", approval: true, junit: reports/}
  - name: "true"
    parallel:
      - name: image
        run: ["cat <<'E'\n  two: \\t $(date) '''\n\n# end\nE", "printf '%s\\n' über", "- x", "a: b", "* y"]
        secrets: {A: a-1, B: {file: b}, C: {login: c}}
        branches: ["feature/**", "a.b"]
        approval: true
        deployment: production/eu
      - {name: b, run: make, image: alpine, user: root, container_options: --init, services: {"no": redis, db: {image: postgres, environment: {A: b}}}, tries: 3, artifacts: .}
END
expect 0 ci-render --target gitlab --out example.yml "$ROOT/tests/fixtures/examples/ci.yaml"
expect 0 ci-render --target gitlab --out gitlab.yml hard.yaml
expect 0 ci-render --target jenkins --out Jenkinsfile hard.yaml
gitlab_accepts example.yml gitlab.yml || fail "GitLab rejects it: $(cat "$OUT")"
echo '{a: {script: 1}}' >broken
! gitlab_accepts broken || fail "the schema validator accepts an invalid pipeline"
proved "GitLab's schema accepts the example, and a pipeline with all keys"

commit_pipeline <<'END'
stages:
  - {name: deploy, run: echo deploy >>"$TRACE", branches: main}
  - {name: preview, run: echo preview >>"$TRACE", branches: '*'}
  - {name: release, run: 'echo "release $CI_COMMIT_BRANCH|$CI_COMMIT_TAG" >>"$TRACE"', branches: 'v*/**', tags: '*'}
END
for system in jenkins gitlab; do
  assert_build $system branch:Main 0 preview
  assert_build $system tag:main 0 'release |main'
  assert_build $system branch:v2/a/b 0 'release v2/a/b|'
done
assert_build jenkins request:MR-4 0 ''
proved "a stage for branches runs for no tag and no merge request"

commit_pipeline <<'END'
stages:
  - {name: staging, run: 'echo "staging $(cat "$KUBECONFIG")" >>"$TRACE"', secrets: {KUBECONFIG: {file: kube-test}}, deployment: staging, branches: "**"}
  - {name: production, run: 'echo "production $(cat "$KUBECONFIG")" >>"$TRACE"', secrets: {KUBECONFIG: {file: kube-live}}, deployment: production, branches: "**"}
  - {name: missing, run: echo missing >>"$TRACE", secrets: {KUBECONFIG: {file: kube-other}}}
END
for system in jenkins gitlab; do assert_build $system branch:main 1 'production live,staging test'; done
proved "two stages get one variable from two secrets, and a missing secret fails its stage"

commit_pipeline <<'END'
stages:
  - name: release
    parallel:
      - {name: items, run: ['ls installable && echo tested >>"$TRACE"', 'echo published >>"$TRACE"']}
      - {name: lines, run: "! echo checked >>\"$TRACE\"\necho published >>\"$TRACE\""}
  - {name: later, run: echo later >>"$TRACE"}
END
for system in jenkins gitlab; do assert_build $system branch:main 1 checked; done
proved "a failure to the left of && or after ! stops the stage and the pipeline"

commit_pipeline <<'END'
stages:
  - {name: use, run: ['text=$(cat "$KEY")', 'echo "$text-secret" >>"$TRACE"'], secrets: {KEY: {file: kube-live}}}
  - {name: deploy, run: echo deploy >>"$TRACE", deployment: live, branches: "**", approval: true, tries: 2}
END
BUILD_NUMBER=3 assert_build jenkins branch:main 0 deploy,live-secret
{ grep -qF '$ text=$(cat "$KEY")' "$OUT" && ! grep -q live-secret "$OUT"; } || fail "the log does not show the commands as they are written"
BUILD_NUMBER=2 assert_build jenkins branch:main 1 live-secret
grep -qP '^lock deploy\tlock\tteam/shop/live$' state/jenkins-build-*/events || fail "Jenkins does not lock the environment"
proved "Jenkins' log has no values, and an older build does not deploy after a newer one"

mkdir dash-as-sh && ln -s "$(command -v dash)" dash-as-sh/sh
echo TARGET=live >project/settings
commit_pipeline <<'END'
stages:
  - {name: deploy, run: [source ./settings, 'if [[ -f settings ]]; then echo "$TARGET $# $GIT_COMMIT $CI_COMMIT_SHA" >>"$TRACE"; fi']}
END
commit=$(git -C project rev-parse HEAD)
PATH=$WORK/dash-as-sh:$PATH assert_build jenkins branch:main 0 "live 0 $commit $commit"
proved "Jenkins runs the commands in bash, with the variables of the checkout"

# An image without bash. The model leaves the script of the last step beside the workspace.
commit_pipeline <<<"stages: [{name: a, run: ['\$FIRST | true', '\$SECOND && true', 'true']}]"
rm -r state
FIRST=true SECOND=true assert_build jenkins branch:main 0 ''
without_bash() { env PATH=/nonexistent "FIRST=$1" "SECOND=$2" "$(command -v busybox)" sh -xe state/jenkins-agent/*@tmp/script.sh; }
expect 0 without_bash true true
expect 1 without_bash false true
expect 1 without_bash true false
proved "the same failures stop a stage in BusyBox's shell"

expect 0 ci-render --target gitlab --check gitlab.yml hard.yaml
sed -i 's/$/\r/' gitlab.yml
expect 0 ci-render --target gitlab --check gitlab.yml hard.yaml
sed -i 's/echo/exho/' gitlab.yml
expect 1 ci-render --target gitlab --check gitlab.yml hard.yaml
assert_records '.[0].diff | test("-.*exho") and test("\\+.*echo")'
proved "--check detects a manual edit, and ignores CRLF line endings"

gitlab_accepts "$ROOT/scripts/ci/bareplane.gitlab-ci.yml" || fail "GitLab rejects the template: $(cat "$OUT")"
cp Jenkinsfile other && echo >>other
expect 0 groovy_do "$ROOT/tests/standins/jenkins_step.groovy" "$ROOT/scripts/ci/vars/bareplane.groovy" \
  ' ' 'ci-render --target jenkins --check Jenkinsfile hard.yaml' 'test -e there || { touch there; exit 3; }' \
  'ci-render --target jenkins --check other hard.yaml >diff' unstable 'ci-render --target jenkins --check other hard.yaml >diff'
diff - "$OUT" <<'END' || fail "the step misinterprets an exit status"
error: bareplane: the command is empty: is a variable unset?
true
sleeps 15
true
error: ci-render --target jenkins --check other hard.yaml >diff: the check failed (status 1)
unstable: ci-render --target jenkins --check other hard.yaml >diff: the check failed (status 1)
false
END
proved "the GitLab template is valid, and the Jenkins step interprets each exit status"
