#!/bin/bash
# Both renderings of generated documents have the same outcome: GitLab's in gitlab-ci-local, the Jenkinsfile in Groovy
# with a model of Jenkins' plugins. SEED and DOCUMENTS choose other documents.
# Weight: 1.5
# Needs: need_ci_systems
. "$(dirname "$0")/../lib.sh"
uses oracles ci_systems
PATH=$BAREPLANE_BIN:$PATH
requires java
need_ci_systems || skip "gitlab-ci-local or Groovy is missing"
export GIT_CONFIG_GLOBAL=/dev/null GIT_{AUTHOR,COMMITTER}_NAME=person GIT_{AUTHOR,COMMITTER}_EMAIL=person@lan

python3 "$ROOT/tests/oracles/ci_documents.py" "$WORK" "${SEED:-1}" "${DOCUMENTS:-6}" >"$OUT" || fail "$(cat "$OUT")"
proved "$(cat "$OUT")"
