#!/bin/bash
# kubeadm-join handles bootstrap tokens, CA hashes and cluster-info as a real control plane and the real kubeadm do.
# Weight: 0.5
# Needs: root, need_kubernetes, need etcd=etcd-server
. "$(dirname "$0")/../lib.sh"
uses oracles controlplane
if [ -z "${IN_NAMESPACE:-}" ]; then
  can_namespace || skip "network namespaces need root"
  need_kubernetes || skip "Kubernetes is missing"
  need etcd=etcd-server curl=curl openssl=openssl || skip "etcd or curl is missing"
  rm -rf "$WORK"
  IN_NAMESPACE=1 exec unshare --net "$BASH" "$0"
fi
PATH=$BAREPLANE_BIN:$PATH
D=$WORK/plane PORT=26443
trap 'status=$?; control_plane_down "$D"; end_test $status' EXIT
ip link set lo up
control_plane_up "$D" $PORT || fail "the control plane does not come up"
kubectl() { "$KUBERNETES/bin/kubectl" --kubeconfig "$D/admin.conf" "$@"; }
verify() { kubeadm-join verify-cluster-info --credentials "$1" --timeout 5s; }

pin=sha256:$(openssl x509 -in "$D/pki/ca.crt" -pubkey -noout | openssl pkey -pubin -outform der | sha256sum | cut -c1-64)
[ "$(kubeadm-join ca-hash "$D/pki/ca.crt")" = "$pin" ] || fail "another hash than openssl's"
[ "$(kubeadm-join ca-hash "$D/admin.conf")" = "$pin" ] || fail "another hash from the kubeconfig"
proved "the hash of an ECDSA CA matches openssl's, from the certificate and from a kubeconfig"

expect 0 kubeadm-join mint-token --endpoint "127.0.0.1:$PORT" --ca "$D/pki/ca.crt" --secret "$WORK/secret.yaml" --out "$WORK/minted.json" --ttl 1h
[ "$(stat -c %a "$WORK/secret.yaml" "$WORK/minted.json" | xargs)" = "600 600" ] || fail "others may read the secrets"
secret=$(jq -r .token "$WORK/minted.json" | cut -d. -f2)
! grep -q "$secret" "$OUT" "$ERR" || fail "the secret was printed"
expect 1 verify "$WORK/minted.json"
assert_records '.[0].why | contains("no signature for token")'
proved "a token the cluster does not know yet: cluster-info is not signed with it"
kubectl apply -f "$WORK/secret.yaml" >/dev/null
minted_token_verifies() { verify "$WORK/minted.json" >/dev/null 2>&1; }
within 30 minted_token_verifies
[ "$("$KUBERNETES/bin/kubeadm" token list --kubeconfig "$D/admin.conf" -o json | jq -s "any(.token == \"$(jq -r .token "$WORK/minted.json")\")")" = true ] || fail "kubeadm does not list the token"
proved "once its Secret is applied, the controller signs with it, and kubeadm lists it"

"$KUBERNETES/bin/kubeadm" token create --print-join-command --kubeconfig "$D/admin.conf" >"$WORK/printed" 2>/dev/null
expect 0 kubeadm-join parse --out "$WORK/parsed.json" "$WORK/printed"
assert_records ".[0].ca_cert_hash == \"$pin\" and .[0].endpoint == \"127.0.0.1:$PORT\""
parsed_token_verifies() { verify "$WORK/parsed.json" >/dev/null 2>&1; }
within 30 parsed_token_verifies
proved "kubeadm's join command is parsed into valid credentials"

jq '.token = (.token[0:7] + "0000000000000000")' "$WORK/parsed.json" >"$WORK/wrong.json"
expect 1 verify "$WORK/wrong.json"
assert_records '.[0].why | contains("another secret")'
jq ".ca_cert_hash = \"sha256:$(printf '1%.0s' {1..64})\"" "$WORK/parsed.json" >"$WORK/other.json"
expect 1 verify "$WORK/other.json"
assert_records '.[0].why | contains("CA is")'
proved "a wrong token secret and a wrong CA hash give different errors"

id=$(jq -r .token "$WORK/parsed.json" | cut -d. -f1)
"$KUBERNETES/bin/kubeadm" token delete "$id" --kubeconfig "$D/admin.conf" >/dev/null 2>&1
parsed_token_fails() { ! verify "$WORK/parsed.json" >/dev/null 2>&1; }
within 30 parsed_token_fails
expect 1 verify "$WORK/parsed.json"
proved "a deleted token fails verification"

control_plane_kill "$D" kube-apiserver
expect 3 verify "$WORK/minted.json"
proved "an unreachable API server gives status 3"
