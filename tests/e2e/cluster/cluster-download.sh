#!/bin/bash
# cluster-download gets keys, manifests and charts over TLS and through the document's proxy, refuses files that are
# not the expected ones, and later needs no network. Upstream's names lead to a server on loopback.
# Weight: 0.5
# Needs: root, need_proxy, need socat=socat gpg=gnupg, need_forge HELM kubernetes-helm
# Clock: real, since helm would refuse the certificate of the chart repository
. "$(dirname "$0")/../lib.sh"
[ "$(id -u)" = 0 ] || skip "the proxy needs root"
uses proxy tls_front oracles
need_proxy
need socat=socat gpg=gnupg
need_forge HELM kubernetes-helm || skip "helm is missing"
PATH=$HELM/bin:$PATH
cd "$WORK"
export GNUPGHOME=$WORK/gnupg HELM_CACHE_HOME=$WORK/helm HELM_CONFIG_HOME=$WORK/helm
mkdir -m 0700 gnupg
trap 'status=$?; gpgconf --kill all; proxy_down; tls_fronts_down; end_test $status' EXIT

# make_key NAME [OPTION…]: writes NAME.asc, which is valid for a year, and prints its fingerprint.
make_key() {
  gpg -q --batch --passphrase '' "${@:2}" --quick-generate-key "$1" ed25519 sign 1y 2>/dev/null
  gpg -q --armor --export "$1" >"$1.asc"
  gpg --show-keys --with-colons "$1.asc" | awk -F: '$1 == "fpr" { print $10 }'
}
first=$(make_key first --faked-system-time 20200101T000000)
other=$(make_key other)
# The server redirects to a directory's index, as pkgs.k8s.io does to its CDN.
key=www/core:/stable:/v1.35/deb/Release.key/index.html
calico=www/projectcalico/calico/v3.99.1/manifests/calico.yaml
install -D first.asc $key
install -D other.asc www/linux/debian/gpg
echo 'kind: DaemonSet' | install -D /dev/stdin $calico
install -D $calico ${calico/v3.99.1/v3.31.7}
mkdir chart && printf 'apiVersion: v2\nname: web\nversion: 1.2.3\n' >chart/Chart.yaml
helm package -d www chart >/dev/null && helm repo index www

PROXY_HOSTS='pkgs.k8s.io download.docker.com raw.githubusercontent.com'
proxy_up .
make_ca ca
make_certificate server ca "subjectAltName=DNS:$FAR_HOST,DNS:${PROXY_HOSTS// /,DNS:}"
python3 -m http.server -b 127.0.0.1 -d www 80 2>/dev/null &
FRONT_PIDS+=($!)
socat OPENSSL-LISTEN:443,bind=127.0.0.1,fork,reuseaddr,cert=server.crt,key=server.key,verify=0 TCP:127.0.0.1:80 2>/dev/null &
FRONT_PIDS+=($!)
for port in 80 443; do within 20 is_listening $port; done

# document CALICO [SECTION]
document() {
  mkdir -p site
  cat >site/platform.yaml <<END
version: 1
cluster: {name: lab, kubernetes: "1.35.4", cni: {calico: $1}}
network: {node_cidrs: [10.1.0.0/24], pod_cidr: 10.2.0.0/16, service_cidr: 10.3.0.0/16, proxy: {url: "$PROXY_URL"}}
hosts: [{name: cp1, roles: [control-plane], ip: 10.1.0.1}]
addons: [{name: web, namespace: web, chart: web, version: "1.2.3", repo: "https://$FAR_HOST"}]
${2:-}
END
}
download() { without_proxy cluster-download --ca-file ca.crt "$@" site/platform.yaml; }

document v3.99.1
expect 3 without_proxy cluster-download site/platform.yaml
assert_stderr certificate
expect 0 download --out planned
[ "$(files_in site)" = platform.yaml ] || fail "something was written beside the document: $(files_in site)"
expect 0 download
assert_records 'map(.name) == ["kubernetes-key", "calico", "addons/web"] and all(.verified_by == "first-use")'
assert_proxied pkgs.k8s.io
for identity in "$first" "$(sha256sum <$calico | cut -c1-64)"; do
  grep -q "$identity" site/platform.lock || fail "the lock file lacks $identity"
done
proved "downloads need a trusted certificate, use the proxy, and are recorded unless --out is given"

cp -r site remote
expect 0 unshare --net cluster-download remote/platform.yaml
assert_records 'length == 3 and all(.verified_by == "lock" and (.path | contains("/remote/platform.downloads/")))'
cmp "$(jq -r 'select(.name == "calico").path' "$OUT")" $calico || fail "the saved manifest differs"
echo '# edited' >>remote/platform.downloads/calico-v3.99.1.yaml
expect 1 unshare --net cluster-download --only calico remote/platform.yaml
proved "a copy works without a network, and is verified again"

expect 0 unshare --net cluster-download --only addons remote/platform.yaml
assert_stderr "could not be compared"
expect 0 download --only addons
[ ! -s "$ERR" ] || fail "an unchanged chart gets a message: $(cat "$ERR")"
saved=$(sha256sum <www/web-1.2.3.tgz | cut -c1-64)
echo 'replicas: 2' >chart/values.yaml && helm package -d www chart >/dev/null && helm repo index www
for _ in 1 2; do
  expect 0 download --only addons
  assert_stderr "addons/web: the repository now has another chart"
  assert_records ".[0].sha256 == \"$saved\""
done
sed "s/chart: web,/& sha256: '$saved',/" site/platform.yaml >pinned.yaml
expect 0 download --only addons --snapshot pinned.yaml
[ ! -s "$ERR" ] || fail "a pinned chart gets a message: $(cat "$ERR")"
rm site/platform.downloads/addon-web-1.2.3.tgz
jq '.downloads |= with_entries(select(.key | endswith(" web 1.2.3") | not))' remote/platform.lock >site/platform.lock
expect 0 download --only addons
cmp site/platform.downloads/addon-web-1.2.3.tgz www/web-1.2.3.tgz || fail "the hint does not lead to the new chart"
proved "a chart that is published again is named in each run, until the user takes it or pins the saved one"

expect 0 unshare --net cluster-download --only kubernetes-key remote/platform.yaml
assert_stderr "the saved kubernetes-key has expired"
cp other.asc $key
expect 0 download --only kubernetes-key
assert_stderr "hint: .*packages.kubernetes.fingerprints"
cmp {site,remote}/platform.downloads/kubernetes-v1.35.key || fail "another key has replaced the expired one"
proved "an expired key that cannot be renewed stays, with a warning"

gpg -q --batch --quick-set-expire "$first" 1y && gpg -q --armor --export first >$key
expect 0 download --only kubernetes-key
cmp site/platform.downloads/kubernetes-v1.35.key $key || fail "the expired key was not renewed"
rm -r site/platform.downloads
cat other.asc >>$key
echo '# edited' >>$calico
expect 1 download --only kubernetes-key,calico
assert_records 'map(.check) == ["key-fingerprint", "checksum"]'
[ ! -e site/platform.downloads ] || fail "a refused file was saved"
proved "an extended key passes, but neither a second key nor a changed manifest"

document v3.31.7 'packages: {docker: {}}'
expect 1 download --only docker-key,calico
assert_records 'map(.check) == ["key-fingerprint", "checksum"]'
expect 1 download --only docker-key --docker-mirror "http://$FAR_HOST"
assert_records 'map(.check) == ["unverified"]'
document v3.31.7 "packages: {docker: {mirror: 'http://$FAR_HOST', fingerprints: ['$other']}}"
expect 0 download --only docker-key
assert_records '.[0].verified_by == "document"'
proved "upstream's files must be those that we know, and a mirror without TLS needs the document's fingerprint"
