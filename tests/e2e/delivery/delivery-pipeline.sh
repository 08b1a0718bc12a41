#!/bin/bash
# tests/demo/delivery-pipeline: a push whose tests fail is not deployed, and the next push is deployed by digest. Git,
# Maven, the registry and the API server are real.
# Weight: 1
# Needs: root, need git=git, need_registry, need_maven, need_kubernetes, need etcd=etcd-server, need_forge HELM kubernetes-helm, need_argocd_crds
. "$(dirname "$0")/../lib.sh"
expect 2 "$ROOT/scripts/delivery-stages"
assert_stderr 'hook-recv --token'
expect 0 "$ROOT/tests/demo/delivery-pipeline"
grep -q 'test answered 1: 1 failed' "$OUT" || fail "a failing test did not stop the first push"
grep -qE ': 1\.0\.[0-9]+ runs as sha256:[0-9a-f]{64}$' "$OUT" || fail "the second push was not deployed"
grep -q 'none is lost' "$OUT" || fail "no concurrent push was reported"
grep -q "stages: \[build, gates, image, deploy\]" "$OUT" || fail "no pipeline for GitLab"
proved "$(grep 'runs as' "$OUT" | xargs)"
