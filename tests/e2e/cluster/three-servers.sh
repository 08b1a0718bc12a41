#!/bin/bash
# The examples three-servers.yaml and bgp-peers.yaml build a cluster with an ingress, whose node groups then change and leave.
# Weight: 1.5
# Needs: root, need_cluster_hosts, need_forge HELM kubernetes-helm, need_forge TRAEFIK traefik=3.7.1
# shellcheck disable=SC2016 # for jq and the hosts' shells
. "$(dirname "$0")/../lib.sh"
uses cluster rejections guide-steps platform/images
{ need_forge HELM kubernetes-helm && need_forge TRAEFIK traefik=3.7.1; } || skip "helm or Traefik is missing"
PATH=$HELM/bin:$PATH
trap 'status=$?; cluster_down; end_test $status' EXIT
cd "$WORK"
cp "$ROOT/tests/fixtures/examples/three-servers.yaml" platform.yaml
expect 0 inventory validate platform.yaml
# The lab has no internet, and so its own Kubernetes, containerd and pod network.
edit_document 'del(.packages, .addons[1:], .cluster.runtime, .cluster.cni) | .cluster += {$kubernetes, max_open_files: 4000}' --arg kubernetes "$KUBERNETES_VERSION"
cluster bare platform.yaml
import_programs docker.io/library/traefik:lab "$TRAEFIK/bin/traefik"
package_charts platform.downloads traefik
mv platform.downloads/{,addon-}traefik-41.3.0.tgz
up() { flow cluster-up "$@" platform.yaml; }
expect 1 up plan
assert_records 'any(.path == "node/s3" and .diff == "+label rack=b\n")'
expect 0 up apply --kubeconfig-out "$LAB_KUBECONFIG"
# assert_nodes JSON: each node's rack, room for pods, and taints other than Kubernetes' own.
assert_nodes() {
  expect 0 kubectl get nodes -o json
  assert_records "[.[0].items[] | [.metadata.labels.rack, .status.capacity.pods, (.spec.taints[]?.key | select(startswith(\"node.\") | not))]] == $1"
}
assert_nodes '[["a", "110"], ["a", "110"], ["b", "50"]]'
expect 0 kubectl run limit --image "$BUSYBOX_IMAGE" --restart Never --rm --attach -q -- sh -c 'sleep 2; ulimit -n'
grep -qx 4000 "$OUT" || fail "a pod has another limit on open files"
expect 0 up plan
proved "three servers have all roles, their groups' labels and flags, and the limit on open files"

ingress_status() { [ "$(client curl -s --noproxy '*' --max-time 5 -o /dev/null -w '%{http_code}' http://10.77.0.100/)" = "$1" ]; }
select_ingress() { expect 0 kubectl -n ingress patch service traefik --patch "{\"spec\": {\"selector\": {\"typo\": $1}}}"; }
within 120 ingress_status 404
select_ingress '"yes"'
within 60 ingress_status 000
polls=$(polls_per_rejection hosts exec s1)
[ "$polls" -lt 1000 ] || fail "haproxy polls $polls times for each rejected check"
select_ingress null
within 120 ingress_status 404
proved "the ingress answers; while it has no endpoints, haproxy polls $polls times for each rejected check"

if is_supplied BAREPLANE_CORPUS "Calico's definitions"; then
  manifest=$(printf '%s\n' "$BAREPLANE_CORPUS"/calico/v*/calico.yaml | sort -V | tail -n 1)
  awk 'BEGIN {RS = "\n---\n"} /name: bgp(peers|configurations).crd/ {print "---\n" $0}' "$manifest" >definitions.yaml
  cp "$ROOT/tests/fixtures/examples/bgp-peers.yaml" .
  edit_document '.addons += [("definitions", "bgp-peers") | {name: ., manifest: "\(.).yaml"}]'
  expect 0 up apply --part addons
  expect 0 kubectl get bgppeers -o json
  assert_records '[.[0].items[].spec | [.peerIP, .asNumber, has("nodeSelector")]] == [["10.77.0.1", 64513, true], ["10.77.0.2", 64514, true]]'
  proved "Calico's definitions accept the BGP peers"
fi

expect 0 kubectl taint node s3 by-hand:PreferNoSchedule
edit_document '.cluster.node_groups = [{select: "name=s3", taints: ["db=yes:NoSchedule"], kubelet: {flags: {"max-pods": 60}}}]'
kubelet=$(hosts exec s1 pgrep -ox kubelet)
expect 0 up apply --part reconfigure,groups
assert_nodes '[[null, "110"], [null, "110"], [null, "60", "by-hand", "db"]]'
[ "$(hosts exec s1 pgrep -ox kubelet)" = "$kubelet" ] || fail "a node outside the group was restarted"
edit_document 'del(.cluster.node_groups)'
expect 1 up apply --part groups
assert_records 'map(select(.status == "fail") | [.host, .check]) == [["s3", "kubelet-flags"]]'
assert_nodes '[[null, "110"], [null, "110"], [null, "60", "by-hand"]]'
proved "a change rolls only the group; what leaves the document is removed, and a taint made by hand stays"

# A later kubeadm may write a flag that this release does not know. A flag that it does not write is still an edit.
hosts exec s2 sh -c 'cat >/usr/local/bin/kubeadm && chmod +x /usr/local/bin/kubeadm' <<'END'
#!/bin/sh
/usr/bin/kubeadm "$@" && { sed -i 's/.*--leader-elect=.*/&\n    - --v=1/' "$KUBEADM_INIT_DRYRUN_DIR/kube-scheduler.yaml" || true; }
END
hosts exec s2 sed -i 's/.*--leader-elect=.*/&\n    - --v=1\n    - --profiling=false/' /etc/kubernetes/manifests/kube-scheduler.yaml
expect 1 up plan --part reconfigure
assert_records 'map(select(.check == "kube-scheduler").why) | any(contains("--profiling")) and none(contains("--v "))'
proved "the node's own kubeadm decides what is a default"
