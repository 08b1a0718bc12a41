#!/bin/bash
# cert-expiry reports the same dates as kubeadm and openssl for kubeadm's certificates, and finds key mismatches and
# stale certificates on real TLS servers.
# Weight: 0.5
# Needs: need_kubernetes, need etcd=etcd-server etcdctl=etcd-client
. "$(dirname "$0")/../lib.sh"
uses oracles kubernetes etcd
etcd_install || skip "etcd is missing"
need_kubernetes || skip "Kubernetes is missing"
E=$WORK/etcd PKI=$WORK/kubernetes/pki
server_pid=''
trap 'status=$?; etcd_down "$E"; [ -z "$server_pid" ] || kill "$server_pid"; end_test $status' EXIT

cat >"$WORK/kubeadm.yaml" <<END
apiVersion: kubeadm.k8s.io/v1beta4
kind: ClusterConfiguration
kubernetesVersion: v$KUBERNETES_VERSION
certificatesDir: $PKI
controlPlaneEndpoint: 10.77.0.100:6443
apiServer: {certSANs: [10.77.0.100]}
encryptionAlgorithm: ECDSA-P256
---
apiVersion: kubeadm.k8s.io/v1beta4
kind: InitConfiguration
localAPIEndpoint: {advertiseAddress: 10.77.0.21}
nodeRegistration: {name: cp1}
END
kubeadm() { "$KUBERNETES/bin/kubeadm" "$@"; }
kubeadm init phase certs all --config "$WORK/kubeadm.yaml" >/dev/null 2>&1 || fail "kubeadm makes no certificates"
kubeadm init phase kubeconfig all --kubeconfig-dir "$WORK/kubernetes" --config "$WORK/kubeadm.yaml" >/dev/null 2>&1 || fail "kubeadm makes no kubeconfigs"

# The certificates that kubeadm manages, with their expiry dates.
kubeadm certs check-expiration -o json --cert-dir "$PKI" --config "$WORK/kubeadm.yaml" 2>/dev/null |
  jq -r '(.certificates + .certificateAuthorities)[] | select(.missing | not) | "\(.expirationDate) \(.name)"' | sort >"$WORK/expected"
expect 0 cert-expiry scan --platform "$ROOT/tests/fixtures/examples/platform.yaml" "$WORK/kubernetes"
jq -r --arg pki "$PKI/" 'select(.record == "certificate" and (.source | startswith($pki))) |
  "\(.not_after) \(.source | ltrimstr($pki) | rtrimstr(".crt") | gsub("/"; "-"))"' "$OUT" | sort >"$WORK/actual"
diff "$WORK/expected" "$WORK/actual" || fail "kubeadm reports other dates"
[ "$(wc -l <"$WORK/actual")" = 10 ] || fail "expected 10 certificates: $(cat "$WORK/actual")"
proved "the ten kubeadm certificates have the expiry dates that kubeadm reports"

for file in "$PKI"/*.crt "$PKI"/etcd/*.crt; do
  want=$(date -u -d "$(openssl x509 -in "$file" -noout -enddate | cut -d= -f2)" +%FT%TZ)
  assert_records "any(.[]; .source == \"$file\" and .not_after == \"$want\")"
  assert_records "any(.[]; .source == \"$file\" and .serial == \"$(openssl x509 -in "$file" -noout -serial | cut -d= -f2 | tr A-F a-f)\")"
done
for conf in admin super-admin controller-manager scheduler kubelet; do
  pem=$(grep -o 'client-certificate-data: .*' "$WORK/kubernetes/$conf.conf" | cut -d' ' -f2 | base64 -d)
  want=$(openssl x509 -noout -fingerprint -sha256 <<<"$pem" | cut -d= -f2 | tr -d : | tr A-F a-f)
  assert_records "any(.[]; .source == \"$WORK/kubernetes/$conf.conf\" and .sha256 == \"$want\" and (.field | startswith(\"users\")))"
done
proved "openssl reads the same dates, serial numbers and fingerprints, also in kubeconfigs"

year=$(date -u -d '+350 days' +%FT%TZ)
expect 1 cert-expiry scan --at "$year" "$WORK/kubernetes"
assert_records 'map(select(.record == "finding")) | length == 12 and all(.check == "expiry" and .status == "warn")'
expect 1 cert-expiry scan --at "$(date -u -d '+360 days' +%FT%TZ)" "$WORK/kubernetes"
assert_records 'map(select(.record == "finding")) | length == 12 and all(.status == "fail" and .severity == "high")'
expect 1 cert-expiry scan --at "$(date -u -d '+400 days' +%FT%TZ)" "$WORK/kubernetes"
assert_records 'map(select(.record == "finding")) | length == 12 and all(.severity == "critical")'
proved "near the one-year mark, seven leaf certificates and five kubeconfigs warn, then fail, then expire; the CAs do not"

mkdir "$WORK/mixed"
openssl x509 -in "$PKI/apiserver.crt" -outform der -out "$WORK/mixed/apiserver.cer"
openssl req -new -key "$PKI/apiserver.key" -subj /CN=x -out "$WORK/mixed/request.pem"
openssl ecparam -name prime256v1 -out "$WORK/mixed/parameters.pem"
cp "$PKI/sa.key" "$WORK/mixed/key.pem"
expect 0 cert-expiry scan "$WORK/mixed"
assert_records 'length == 1 and (.[0].source | endswith("apiserver.cer"))'
expect 2 cert-expiry scan "$WORK/mixed/key.pem"
proved "DER is read; keys, CSRs and EC parameters are skipped in a directory, and a key given as an argument is rejected"

cp "$PKI/etcd/peer.key" "$PKI/etcd/server.key"
expect 1 cert-expiry scan "$PKI"
assert_records 'map(select(.record == "finding")) | length == 1 and .[0].check == "key-mismatch" and (.[0].target | endswith("etcd/server.crt"))'
proved "a key that does not match its certificate is reported"

# The kubelet's layout: a symlink to the current certificate, next to an older one.
mkdir "$WORK/kubelet"
cp "$PKI/apiserver-kubelet-client.crt" "$WORK/kubelet/kubelet-client-2025-11-26-00-00-00.pem"
cat "$PKI/apiserver-kubelet-client".{crt,key} >"$WORK/kubelet/kubelet-client-2026-11-26-00-00-00.pem"
ln -s kubelet-client-2026-11-26-00-00-00.pem "$WORK/kubelet/kubelet-client-current.pem"
expect 0 cert-expiry scan "$WORK/kubelet"
assert_records 'length == 1 and (.[0].source | endswith("-current.pem")) and (.[0].leads_to | endswith("2026-11-26-00-00-00.pem"))'
proved "only the kubelet's current certificate is reported"

etcd_up "$E" 25700 1 --unsafe-no-fsync || fail "etcd does not come up"
etcd=127.0.0.1:25710
expect 0 cert-expiry scan --warn 1d --crit 1h --file "$E/pki/server.crt" "$etcd" 127.0.0.1:25711 "$E/pki/ca.crt"
assert_records 'map(select(.record == "certificate" and .subject == "CN=server")) | length == 2'
proved "etcd's server certificate is read although etcd requires a client certificate"
expect 1 cert-expiry scan "$etcd"
assert_records 'any(.[]; .check == "expiry" and .status == "fail")'

# Renew the certificate on disk without restarting the server.
sleep 1.1
etcd_certificate "$E/pki" server "subjectAltName=IP:127.0.0.1"$'\nextendedKeyUsage=serverAuth,clientAuth'
etcd_serves_renewed() { cert-expiry scan --warn 1d --crit 1h --file "$E/pki/server.crt" "$etcd" >"$OUT" 2>"$ERR"; }
# etcd reloads its certificate files on every handshake.
within 10 etcd_serves_renewed
openssl s_server -accept 127.0.0.1:25720 -cert "$E/pki/server.crt" -key "$E/pki/server.key" -quiet >/dev/null 2>&1 </dev/zero &
server_pid=$!
server_responds() { cert-expiry scan --warn 1d --crit 1h 127.0.0.1:25720 >"$OUT" 2>"$ERR"; }
within 10 server_responds
sleep 1.1
etcd_certificate "$E/pki" server "subjectAltName=IP:127.0.0.1"
expect 1 cert-expiry scan --warn 1d --crit 1h --file "$E/pki/server.crt" 127.0.0.1:25720
assert_records 'map(select(.record == "finding")) | length == 1 and .[0].check == "stale"'
proved "after a renewal without a restart, openssl s_server is reported as stale, while etcd serves the new certificate"

expect 1 cert-expiry scan --timeout 1m --warn 1d --crit 1h "$etcd" 127.0.0.1:1
assert_records 'any(.[]; .check == "unreachable" and .status == "unknown" and .target == "127.0.0.1:1")'
kill -STOP "$(cat "$E/m1.pid")"
expect 3 timeout 60 cert-expiry scan --timeout 2s "$etcd"
kill -CONT "$(cat "$E/m1.pid")"
proved "an unreachable or hung server does not pass, and the scan times out"
