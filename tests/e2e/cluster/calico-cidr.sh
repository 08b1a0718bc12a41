#!/bin/bash
# A real API server accepts the manifests that calico-cidr edits, and calico-cidr reports conflicts with a cluster's
# existing IP pools.
# Weight: 0.75
# Needs: need_kubernetes, need etcd=etcd-server
. "$(dirname "$0")/../lib.sh"
uses oracles controlplane
need_kubernetes || skip "Kubernetes is missing"
need etcd=etcd-server jq=jq || skip "etcd or jq is missing"
API=$WORK/api PORT=26463
trap 'status=$?; control_plane_down "$API"; end_test $status' EXIT
control_plane_up "$API" "$PORT" || fail "the control plane does not come up"
kubectl() { "$KUBERNETES/bin/kubectl" --kubeconfig "$API/super-admin.conf" "$@"; }
EXAMPLES=$ROOT/tests/fixtures/examples PLATFORM=$ROOT/tests/fixtures/examples/platform.yaml

# assert_accepted FILE: FILE passes a strict server-side dry run. Writes the resulting objects to FILE.json.
assert_accepted() {
  kubectl apply --dry-run=server --validate=strict -o json -f "$1" >"$1.json" 2>"$1.err" || fail "the API server refuses $1: $(head -3 "$1.err")"
  [ ! -s "$1.err" ] || fail "the API server warns of $1: $(head -3 "$1.err")"
}
# env_of FILE NAME: prints the value of calico-node's environment variable NAME, or "-" if it is absent.
env_of() {
  jq -r --arg name "$2" '[.items[] | select(.kind == "DaemonSet") | .spec.template.spec.containers[] | select(.name == "calico-node")
    | .env[] | select(.name == $name) | .value // "nothing"] | if . == [] then "-" else join(" and ") end' "$1.json"
}

manifests=("$EXAMPLES/calico.yaml")
! is_supplied BAREPLANE_CORPUS public-manifests || manifests+=("$BAREPLANE_CORPUS"/calico/*/calico.yaml)
for manifest in "${manifests[@]}"; do
  expect 0 calico-cidr set --platform "$PLATFORM" --block-size 24 "$manifest"
  cp "$OUT" "$WORK/set.yaml"
  assert_accepted "$WORK/set.yaml"
  cp "$manifest" "$WORK/before.yaml"
  assert_accepted "$WORK/before.yaml"
  values=$(for name in CALICO_IPV4POOL_CIDR CALICO_IPV4POOL_IPIP CALICO_IPV4POOL_VXLAN CALICO_IPV4POOL_BLOCK_SIZE IP_AUTODETECTION_METHOD; do env_of "$WORK/set.yaml" "$name"; done | xargs)
  [ "$values" = "10.244.0.0/16 Never CrossSubnet 24 kubernetes-internal-ip" ] || fail "$manifest: $values"
  # The API server sees no other difference.
  rest='del(.items[] | select(.kind == "DaemonSet") | .spec.template.spec.containers[].env[]? | select(.name | test("^(CALICO_IPV4POOL_|IP_AUTODETECTION_METHOD)"))) | del(.items[].metadata | .uid, .creationTimestamp, .managedFields, .annotations) | .items'
  cmp <(jq -S "$rest" "$WORK/before.yaml.json") <(jq -S "$rest" "$WORK/set.yaml.json") || fail "$manifest: more than the variables differs"
done
proved "the API server accepts ${#manifests[@]} edited manifests, in which only the variables differ"

sed 's/# - name: CALICO_IPV4POOL_CIDR/- name: CALICO_IPV4POOL_CIDR/' "$EXAMPLES/calico.yaml" >"$WORK/half.yaml"
assert_accepted "$WORK/half.yaml"
[ "$(env_of "$WORK/half.yaml" CALICO_IPV4POOL_CIDR)" = nothing ] || fail "the half-uncommented variable has a value"
expect 1 calico-cidr check "$WORK/half.yaml"
assert_records 'any(.[]; .check == "half" and .status == "fail")'
proved "a variable without a value passes strict validation, but check reports it"

expect 0 calico-cidr set --cidr 10.10.0.0/16 "$EXAMPLES/canal.yaml"
cp "$OUT" "$WORK/canal.yaml"
assert_accepted "$WORK/canal.yaml"
jq_check '.items[] | select(.kind == "ConfigMap") | .data["net-conf.json"] | fromjson | .Network == "10.10.0.0/16" and .Backend.Type == "vxlan"' "$WORK/canal.yaml.json" >/dev/null || fail "flannel's net-conf.json is wrong"
proved "flannel's net-conf.json is still valid JSON, with the new network"

expect 0 calico-cidr set --cidr 10.244.0.0/16 --cidr fd44::/48 --autodetect 'interface=^eth[0-9]$' "$EXAMPLES/calico.yaml"
cp "$OUT" "$WORK/dual.yaml"
assert_accepted "$WORK/dual.yaml"
values=$(for name in CALICO_IPV6POOL_CIDR IP6 IP6_AUTODETECTION_METHOD FELIX_IPV6SUPPORT; do env_of "$WORK/dual.yaml" "$name"; done | xargs)
[ "$values" = 'fd44::/48 autodetect interface=^eth[0-9]$ true' ] || fail "dual stack: $values"
proved "dual-stack variables reach the API server unchanged"

kubectl apply -f - >/dev/null <<'END'
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: ippools.crd.projectcalico.org}
spec:
  group: crd.projectcalico.org
  names: {kind: IPPool, plural: ippools, singular: ippool, listKind: IPPoolList}
  scope: Cluster
  versions: [{name: v1, served: true, storage: true, schema: {openAPIV3Schema: {type: object, x-kubernetes-preserve-unknown-fields: true}}}]
END
within 20 kubectl wait --for=condition=Established --timeout=1s crd/ippools.crd.projectcalico.org >/dev/null
kubectl get ippools -o json >"$WORK/none.json"
expect 0 calico-cidr check --pools "$WORK/none.json" "$WORK/dual.yaml"
assert_records 'none(.check == "no-effect")'
apply_pool() {
  echo "{\"apiVersion\":\"crd.projectcalico.org/v1\",\"kind\":\"IPPool\",\"metadata\":{\"name\":\"default-ipv4-ippool\"},\"spec\":$1}" | kubectl apply -f - >/dev/null
  kubectl get ippools -o json >"$WORK/pools.json"
}
apply_pool '{"cidr":"192.168.0.0/16","blockSize":26,"ipipMode":"Always","vxlanMode":"Never","natOutgoing":true}'
expect 1 calico-cidr set --platform "$PLATFORM" --pools "$WORK/pools.json" "$EXAMPLES/calico.yaml"
assert_stderr "no effect after the installation: the pool default-ipv4-ippool already exists"
cp "$OUT" "$WORK/set.yaml"
expect 1 calico-cidr check --platform "$PLATFORM" --pools "$WORK/pools.json" "$WORK/set.yaml"
assert_records 'map(.current) == ["192.168.0.0/16", "ipip"] and all(.[]; .check == "no-effect")'
apply_pool '{"cidr":"10.244.0.0/16","blockSize":26,"ipipMode":"Never","vxlanMode":"CrossSubnet","natOutgoing":true}'
expect 0 calico-cidr check --platform "$PLATFORM" --pools "$WORK/pools.json" "$WORK/set.yaml"
assert_records '. == []'
proved "an existing pool that differs from the manifest is reported, and a matching one passes"
