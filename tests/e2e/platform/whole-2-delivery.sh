#!/bin/bash
# Steps 5 to 7 of docs/whole-platform.md: a commit becomes a signed image, the updater in the cluster writes the chart,
# and Argo CD deploys it.
# Weight: all
# Needs: root, need_platform
# shellcheck disable=SC2016 # for jq and the hosts' shells
. "$(dirname "$0")/../lib.sh"
uses platform
WITHOUT_OBSERVERS=yes platform_lab 1

feeds_up
expect 0 guide 5
openssl pkey -in cosign.key -pubout -out cosign.pub

expect 0 guide 6
[ "$(tail -n 1 "$OUT")" = "Your basket is empty." ] || fail "the first page is missing"
proved "Argo CD deploys the chart and finds it healthy; the page answers through the virtual address"

expect 0 guide 7
[ "$(tail -n 1 "$OUT")" = "Your basket has a book." ] || fail "the new page is missing"
git -C charts pull -q origin main
[ "$(git -C charts log --format=%an | xargs)" = "image-update operator" ] || fail "the updater has not made exactly one commit"
grep -qF 'tag: "1.1.0"  # set by' charts/basket/values.yaml || fail "the chart has another tag, or lost its comment"
expect 0 img-sign verify --key cosign.pub "$(kubectl -n shop get pods --sort-by .metadata.creationTimestamp -o 'jsonpath={.items[-1].status.containerStatuses[0].imageID}')"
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
git -C basket revert --no-edit HEAD >/dev/null
expect 0 release 1.2.1
proved "a commit whose pods crash leaves the old page up, and its revert is rolled out"

if is_supplied CALICO "the chart's NetworkPolicy"; then
  request_from() { kubectl run -n "$1" client --image "$BUSYBOX_IMAGE" --restart Never --rm --attach -q -- sh -c 'sleep 5; timeout 10 wget -qO- http://basket.shop; echo "status $?"'; }
  [[ $(request_from ingress) == *book* && $(request_from default) == *"status 143" ]] || fail "the NetworkPolicy is not enforced"
  hosts exec w1 sh -c 'ip route | grep -q "dev vxlan.calico"' || fail "Calico does not use VXLAN"
  proved "over VXLAN, Calico lets only the ingress controller's namespace reach the application"
fi

platform_save 2
