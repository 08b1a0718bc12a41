#!/bin/bash
# Steps 5 to 7 of docs/whole-platform.md: a commit becomes a signed image, the updater in the cluster writes the chart,
# and Argo CD deploys it.
# Weight: all
# Needs: root, need_platform
# Suite: gate
# After: platform/whole-1-cluster
# shellcheck disable=SC2016 # for jq and the hosts' shells
. "$(dirname "$0")/../lib.sh"
uses platform
WITHOUT_OBSERVERS=yes platform_lab 1

feeds_up
expect 0 guide 5

expect 0 guide 6
[ "$(tail -n 1 "$OUT")" = "Your basket is empty." ] || fail "the first page is missing"
proved "Argo CD deploys the chart and finds it healthy; the page answers through the virtual address"

expect 0 guide 7
[ "$(tail -n 1 "$OUT")" = "Your basket has a book." ] || fail "the new page is missing"
git -C charts pull -q origin main
[ "$(git -C charts log --format=%an -G 1.1.0@)" = image-update ] || fail "the updater has not made exactly one commit for it"
grep -q 'tag: "1.1.0@sha256:.*"  # set by' charts/basket/values.yaml || fail "the chart has another tag, or lost its comment"
expect 0 img-sign verify --key /etc/bareplane/cosign.pub "$(kubectl -n shop get pods --sort-by .metadata.creationTimestamp -o 'jsonpath={.items[-1].status.containerStatuses[0].imageID}')"
proved "a commit is built, scanned, signed and pushed; the updater and Argo CD bring it to the page"

# release TAG: publishes the last commit, and waits for its rollout.
release() {
  mvn -q -f basket verify && image-pipeline --db vulns.db --policy scan-policy.yaml --key cosign.key basket "registry.lan/shop/basket:$1" >image.ndjson || return 9
  rollout-check --kubeconfig admin.conf --namespace shop --deployment basket --wait 10m --timeout 15m \
    --image "registry.lan/shop/basket@$(jq -r 'select(.record == "push").digest' image.ndjson)" image.ndjson
}
sed -i 's/has a book/is broken/; s/8080/80800/' basket/src/main/java/shop/Server.java && git -C basket commit -qam 'Use an invalid port'
expect 1 release 1.2.0
grep -q CrashLoopBackOff "$OUT" "$ERR" || fail "the failure is not that of the new pod"
[ "$(for _ in {1..20}; do page || echo failed; done | sort -u)" = "Your basket has a book." ] || fail "the old page is gone"
proved "a commit whose pods crash leaves the old page up"

image=registry.lan/shop/basket
edit_charts() { chart-push --platform platform.yaml --branch main -m '{changes}' --history -- helm-bump "$@"; }
# is_deployed NAMESPACE TAG
is_deployed() { [[ $(kubectl -n "$1" get deployment basket -o 'jsonpath={..image}') == "$image:$2@sha256:"* ]]; }
updater_jobs() { kubectl -n bareplane-updates get jobs -o json | jq -r '.items[] | select(.status.failed).metadata.name'; }
has_three_failed_jobs() { [ "$(updater_jobs | grep -cvxFf "$WORK/earlier-jobs")" -ge 3 ]; }
expect 0 edit_charts rollback --image $image:1.2.0 basket/values.yaml
updater_jobs >"$WORK/earlier-jobs"
expect 0 img-build --label signed=no -o $image:1.2.1 basket

git -C charts pull -q origin main && cp -r basket/chart charts/live
sed -i 's|path: /,|path: /live,|; s/replicas: 2/replicas: 1/' charts/live/templates/basket.yaml
git -C charts add . && git -C charts commit -qm 'Add an environment' && git -C charts push -q origin HEAD:main
expect 0 edit_charts promote --image $image --from {basket,live}/values.yaml
argo-app render --name live --repo https://git.lan/shop/charts.git --revision main --path live \
  --dest-namespace live --sync-option CreateNamespace=true --auto-sync prune,selfheal >live.yaml
expect 0 argo-app apply --kubeconfig admin.conf live.yaml
expect 0 argo-wait live --kubeconfig admin.conf --timeout 10m
is_deployed live 1.1.0 || fail "the promoted release does not run"
kubectl delete --wait=false -f live.yaml && kubectl delete --wait=false namespace live
proved "a release is promoted by digest"

eventually 300 has_three_failed_jobs
kubectl -n bareplane-updates logs "job/$(updater_jobs | tail -n 1)" | grep '1.2.1: the key has not signed it' || fail "the updater fails for another reason"
eventually 300 is_deployed shop 1.1.0
git -C charts pull -q origin main
[ "$(git -C charts log -1 --format=%an -- basket)" != image-update ] || fail "the updater has committed after the rollback"
git -C basket revert --no-edit HEAD >/dev/null
expect 0 release 1.2.2
proved "the rollback stays through three runs of the updater, which refuses an unsigned tag and takes the next release"

if is_supplied CALICO "the chart's NetworkPolicy"; then
  request_from() { kubectl run -n "$1" client --image "$BUSYBOX_IMAGE" --restart Never --rm --attach -q -- sh -c 'sleep 5; timeout 10 wget -qO- http://basket.shop; echo "status $?"'; }
  [[ $(request_from ingress) == *book* && $(request_from default) == *"status 143" ]] || fail "the NetworkPolicy is not enforced"
  hosts exec w1 sh -c 'ip route | grep -q "dev vxlan.calico"' || fail "Calico does not use VXLAN"
  proved "over VXLAN, Calico lets only the ingress controller's namespace reach the application"
fi

platform_save 2
