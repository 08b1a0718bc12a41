#!/bin/bash
# Two teams with three environments each follow a random history of releases, against Git, Helm, Distribution and Gitea.
# After each event, every environment runs what a model expects, and its digest can be pulled. SEED and ROUNDS choose the history.
# Weight: 1
# Needs: need_registry, need_gitea, need_forge HELM kubernetes-helm
. "$(dirname "$0")/../lib.sh"
uses oracles registry gitea
{ need_registry && need_gitea && need_forge HELM kubernetes-helm; } || skip "a component is missing"
PATH=$BAREPLANE_BIN:$HELM/bin:$PATH
: img-build img-push img-sign tag-watch helm-bump chart-push image-update
trap 'status=$?; gitea_down "$WORK"; registry_down "$WORK"; end_test $status' EXIT
cd "$WORK"
registry_plain "$WORK"
gitea_up "$WORK" || fail "Gitea does not start: $(tail "$WORK/gitea.log")"
export GIT_CONFIG_GLOBAL=$WORK/gitconfig GIT_{AUTHOR,COMMITTER}_NAME=person GIT_{AUTHOR,COMMITTER}_EMAIL=person@lan PLAIN_REGISTRY
rounds=${ROUNDS:-3}
[ -z "${SOAK:-}" ] || rounds=30
PYTHONPATH=$ROOT/tests/oracles python3 -B -m release_histories "${SEED:-1}" "$rounds" || fail "seed ${SEED:-1}"
proved "no withdrawn release returns, no other environment changes, and each pinned digest can be pulled"
