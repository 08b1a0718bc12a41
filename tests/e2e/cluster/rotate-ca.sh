#!/bin/bash
# After a leak of a backup, cluster-renew replaces the CAs and the service accounts' key, although it is killed. No
# request to the application fails, and the former credentials are refused.
# Weight: 2
# Needs: root, need_cluster_hosts
. "$(dirname "$0")/../lib.sh"
uses cluster application recovery
cluster_lab safe-ha+
deploy_application
cd "$WORK"
rotate() { flow cluster-renew --rotate-ca "$@" "$WORK/platform.yaml"; }
# status_with HOST CURL-OPTION…: whoever has stolen credentials does not verify the server.
status_with() { client curl -sk --noproxy '*' -o /dev/null -w '%{http_code}' "${@:2}" "https://$(host_address "$1"):6443/api"; }
assert_status() {
  local name
  for name in cp1 cp2 cp3; do
    [ "$(status_with $name --cert "$CLUSTER_STATE/admin.pem")" = "$1" ] || fail "$name: the leaked certificate does not get $1"
    [ "$(status_with $name --oauth2-bearer "$token")" = "$1" ] || fail "$name: the leaked token does not get $1"
  done
}
token=$(kubectl create token default --duration 24h)
assert_status 200

expect 0 flow cluster-backup --out "$WORK/leak.tar" platform.yaml
mkdir leak && tar -xf leak.tar -C leak
# opens CERTIFICATE URL CURL-OPTION…: tries a certificate of the backup from a node, which the firewalls admit.
opens() {
  cat "leak/files/etc/kubernetes/pki/$1".{crt,key} | hosts exec cp1 sh -c 'cat >/run/leak.pem'
  hosts exec cp1 curl -fsk --max-time 10 -o /dev/null --cert /run/leak.pem "${@:3}" "$2"
}
opened_by_backup() {
  local name address
  for name in cp1 cp2 cp3; do
    address=$(host_address $name)
    ! opens front-proxy-client "https://$address:6443/api/v1/secrets" -H 'X-Remote-User: thief' -H 'X-Remote-Group: system:masters' || echo api
    ! opens apiserver-etcd-client "https://$address:2379/version" || echo etcd
    ! opens etcd/peer "https://$address:2380/version" --http1.1 || echo etcd-peer
  done
  for name in cp1 cp2 cp3 w1 w2; do ! opens apiserver-kubelet-client "https://$(host_address $name):10250/pods" || echo kubelet; done
}
[ "$(opened_by_backup | wc -l)" = 14 ] || fail "the backup opens only: $(opened_by_backup | xargs)"

before=$(cluster_fingerprint)
expect 1 rotate plan
expect 2 rotate --select 'name!=w2'
assert_stderr "w2 answers, and would be locked out"
[ "$(cluster_fingerprint)" = "$before" ] || fail "a plan or a refused run has changed a host"
proved "a plan changes nothing, and no living host can be left out"

expect 0 observed kill_at_steps 4 rotate
[ "$(observation '.applications[0] | .requests > 0 and .failed == 0')" = true ] || fail "the page has failed: $(observation_text)"
! grep -q 'PRIVATE KEY' "$OUT" "$ERR" || fail "a key was printed"
assert_status 401
[ -z "$(opened_by_backup)" ] || fail "the backup still opens: $(opened_by_backup | xargs)"
proved "killed at $KILLED steps, the rotation locks the backup's keys out of the API, etcd and the kubelets; $(observation '.applications[0] | "\(.failed) of \(.requests)"') requests to the page failed"

rm "$LAB_KUBECONFIG"
expect 0 flow cluster-up --part verify --kubeconfig-out "$LAB_KUBECONFIG" "$WORK/platform.yaml"
for name in lb1 lb2 cp1 cp2 cp3 w1 w2; do
  ! hosts exec $name grep -qF "$(sed -n 5p "$CLUSTER_STATE/ca.crt")" /etc/kubernetes/pki/ca.crt || fail "$name trusts the former CA"
  hosts exec $name test ! -e /var/lib/bareplane/renew/rotation.json || fail "$name keeps the keys"
done
[ "$(status_with cp2 --oauth2-bearer "$(kubectl create token default)")" = 200 ] || fail "a new token is refused"
assert_deployment_runs after-rotation
expect 0 flow cluster-up plan "$WORK/platform.yaml"
proved "the cluster works with the new keys alone, and matches the document"

expect 0 flow cluster-reset --select name=w2 "$WORK/platform.yaml"
expect 0 flow cluster-up "$WORK/platform.yaml"
proved "a worker joins with the new CA"
