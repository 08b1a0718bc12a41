#!/bin/bash
# ci-render writes a Jenkinsfile that Groovy parses and a pipeline that GitLab's schema accepts. Both contain the
# document's commands verbatim.
# Weight: 1
# Needs: need_yaml, need busybox=busybox-static, need_groovy, need_gitlab_schema
. "$(dirname "$0")/../lib.sh"
uses oracles
PATH=$BAREPLANE_BIN:$PATH
requires java jq dash busybox
need_groovy || skip "Groovy is missing"
need_gitlab_schema || skip "check-jsonschema is missing"
python3 -c 'import yaml' 2>/dev/null || skip "PyYAML is missing"
cd "$WORK"

gitlab_accepts() { "$CHECK_JSONSCHEMA" -m check_jsonschema --builtin-schema vendor.gitlab-ci "$@" >"$OUT" 2>"$ERR"; }
as_json() { python3 -c 'import json, sys, yaml; print(json.dumps(yaml.safe_load(sys.stdin)))' <"$1"; }

# Realistic commands, plus characters that end a string or are interpolated in Groovy or YAML.
cat >hard.yaml <<'END'
environment: {TEXT: 'it''s "so" \ n', "ON": "on"}
stages:
  - {name: "on", run: "echo 'a' \"$HOME\" \\n ${x:-'''} # no: comment"}
  - name: pipe
    run: "docker run --rm \\\n  alpine cat /etc/os-release |\n  grep ID"
  - name: image
    run: ["cat <<'E'\n  two: \\t $(date) '''\n\n# end\nE", "printf '%s\\n' über", "- x", "a: b", "* y"]
    secrets: {A: a-1, B: {file: b}, C: {login: c}}
    branches: ["feature/**", "a.b"]
END
cp "$ROOT/tests/fixtures/examples/ci.yaml" .
for document in ci hard; do
  expect 0 ci-render --target jenkins --out Jenkinsfile $document.yaml
  expect 0 ci-render --target gitlab --out gitlab.yml $document.yaml
  gitlab_accepts gitlab.yml || fail "GitLab rejects it: $(cat "$OUT")"
  groovy_do "$ROOT/tests/oracles/jenkinsfile.groovy" Jenkinsfile >directives 2>"$ERR" || fail "Groovy rejects it"
  as_json $document.yaml | jq -c '.stages[] | [.run] | flatten | map(rtrimstr("\n")) | join("\n")' >wanted
  jq -c 'select(.[0] | endswith(".sh")) | .[1] | rtrimstr("\n") | sub("^[^\n]*set -o pipefail[^\n]*\n"; "")' directives >jenkins
  as_json gitlab.yml | jq -c 'to_entries[].value | objects | select(.script) | .script | join("\n")' >gitlab
  cmp wanted jenkins || fail "Jenkins would run something else: $(diff wanted jenkins)"
  cmp wanted gitlab || fail "GitLab would run something else: $(diff wanted gitlab)"
  as_json $document.yaml | jq -c '.environment | to_entries[] | [.key, .value]' >wanted
  jq -c 'select(.[0] | startswith("pipeline.environment.")) | [(.[0] | ltrimstr("pipeline.environment.")), .[1]]' directives | cmp wanted - || fail "Jenkins has other variables"
  as_json gitlab.yml | jq -c '.variables | to_entries[] | [.key, .value]' | cmp wanted - || fail "GitLab has other variables"
done
echo '{a: {script: 1}}' >broken
! gitlab_accepts broken || fail "the schema validator accepts an invalid pipeline"
proved "both files are valid, and contain the document's commands verbatim"

cat >refs.yaml <<'END'
stages:
  - {name: deploy, run: make, branches: main}
  - {name: preview, run: make, branches: '*'}
  - {name: release, run: make, branches: 'v*/**', tags: '*'}
END
expect 0 ci-render --target jenkins --out refs refs.yaml
expect 0 groovy_do "$ROOT/tests/oracles/jenkins_when.groovy" refs branch:main branch:Main tag:main request:MR-4 branch:v2/a/b
diff - "$OUT" <<'END' || fail "Jenkins would run other stages"
branch:main checkout deploy preview
branch:Main checkout preview
tag:main checkout release
request:MR-4 checkout
branch:v2/a/b checkout release
END
expect 0 ci-render --target gitlab --out refs refs.yaml
as_json refs >"$OUT"
assert_records '.[0] | (.preview.rules[0].if | startswith("$CI_COMMIT_BRANCH && ")) and (.release.rules[1].if | startswith("$CI_COMMIT_TAG && "))'
proved "a stage for branches runs for no tag and no merge request"

# Jenkins runs scripts with `sh -xe`, so the script must set pipefail. GitLab's runner sets it itself.
for run in 'false | cat' 'true | cat'; do
  expect 0 ci-render --target jenkins --out piped - <<<"stages: [{name: a, run: '$run'}]"
  groovy_do "$ROOT/tests/oracles/jenkinsfile.groovy" piped | jq -r 'select(.[0] | endswith(".sh"))[1]' >script
  for shell in dash bash 'busybox sh'; do
    # shellcheck disable=SC2086 # a program and its word
    expect "$([ "${run%% *}" = true ] && echo 0 || echo 1)" $shell -xe script
  done
done
proved "a failure inside a pipe fails the stage, in every shell"

expect 0 ci-render --target gitlab --check gitlab.yml hard.yaml
sed -i 's/$/\r/' gitlab.yml
expect 0 ci-render --target gitlab --check gitlab.yml hard.yaml
sed -i 's/echo/exho/' gitlab.yml
expect 1 ci-render --target gitlab --check gitlab.yml hard.yaml
assert_records '.[0].diff | test("-.*exho") and test("\\+.*echo")'
proved "--check detects a manual edit, and ignores CRLF line endings"

gitlab_accepts "$ROOT/scripts/ci/bareplane.gitlab-ci.yml" || fail "GitLab rejects the template: $(cat "$OUT")"
cp Jenkinsfile other && echo >>other
expect 0 groovy_do "$ROOT/tests/oracles/jenkins_step.groovy" "$ROOT/scripts/ci/vars/bareplane.groovy" \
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
