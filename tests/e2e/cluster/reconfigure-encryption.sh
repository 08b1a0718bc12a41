#!/bin/bash
# cluster-up switches the encryption of Secrets on, rotates the key although a node's step is killed, and switches it off.
# Weight: 1
# Needs: root, need_cluster_hosts
. "$(dirname "$0")/../lib.sh"
uses cluster settings
cluster_lab small
cd "$WORK"
cp platform.yaml original.yaml
KEYS=/etc/kubernetes/pki/encryption.yaml
up() { flow cluster-up --allow-downtime --part reconfigure "$@" platform.yaml; }
is_in_clear() { [[ $(stored_secret "$1" | tr -d '\0') == *"$1-in-clear"* ]]; }

create_secret early
kubectl patch secret early -p '{"immutable": true}' >/dev/null
is_in_clear early || fail "the Secret is not in clear at first"
add_cluster_setting 'encryption: {}'
expect 1 up plan
assert_records 'any(.diff == "-providers: identity\n+providers: secretbox:key1\n")'
expect 0 up
assert_encrypted early secretbox key1
[[ $(uploaded kubeadm-config) == *"$KEYS"* ]] || fail "kubeadm-config lacks the flag"
first_key=$(hosts exec cp1 sed -n 's/^ *secret: //p' $KEYS | tr -d '"')
! grep -qF "$first_key" "$OUT" "$ERR" || fail "the key is printed"
! hosts exec cp1 grep -rlF "$first_key" /run/bareplane /var/lib/bareplane || fail "a copy of the key is left"
proved "a Secret from before is ciphertext"

# The node's step dies while the API server is stopped for the second round, in which it starts to write with the new key.
is_stopped_with_both_keys() {
  hosts exec cp1 sh -c 'test -e /etc/kubernetes/manifests/.kube-apiserver.yaml.stopped &&
    grep -qs key2 /var/lib/bareplane/kubeadm/reconfigure-node.json'
}
add_cluster_setting 'encryption: {provider: aescbc, key_generation: 2}'
job up >killed.log 2>&1
within 900 is_stopped_with_both_keys
hosts exec cp1 kill -KILL "$(hosts exec cp1 pgrep -f '^[^ ]*kubeadm-reconfigure apply')"
! wait_child 300 "$JOB" || fail "the run has not noticed the kill"
expect 0 up
assert_encrypted early aescbc key2
! hosts exec cp1 grep -qF "$first_key" $KEYS || fail "the old key is left"
expect 0 up
assert_records 'length == 0'
proved "a rotation finishes after a kill that left the API server stopped"

cp original.yaml platform.yaml
expect 1 up
assert_records 'any(.check == "removes-protection") and none(.record == "change")'
expect 0 up --accept cluster.encryption
{ is_in_clear early && hosts exec cp1 test ! -e $KEYS && [[ $(uploaded kubeadm-config) != *encryption-provider* ]]; } || fail "encryption is still on"
assert_readable early
proved "switched off, Secrets are decrypted before the key goes"
