#!/bin/bash
# The registry commands and img-build's buildah reach real registries through a real proxy, with every kind of trust
# and with client certificates, and read through mirrors.
# Weight: 0.5
# Needs: root, need_registry, need_proxy
. "$(dirname "$0")/../lib.sh"
uses oracles registry proxy
requires docker-registry buildah skopeo busybox htpasswd tinyproxy
[ "$(id -u)" = 0 ] || skip "network namespaces need root"
PATH=$BAREPLANE_BIN:$PATH
trap 'status=$?; proxy_down; registry_down "$WORK"; end_test $status' EXIT
cd "$WORK"
PROXY_HOSTS=mirror.example proxy_up "$WORK"
store_up "$WORK"

registry_pki "$WORK"
# issue NAME EXTENSION: writes NAME.key, and NAME.crt from the CA.
issue() {
  openssl req -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout "$1.key" -subj "/CN=$1" 2>/dev/null |
    openssl x509 -req -CA ca.crt -CAkey ca.key -days 2 -out "$1.crt" -extfile <(echo "$2") 2>/dev/null
}
issue server "subjectAltName=DNS:$FAR_HOST,DNS:$UNKNOWN_HOST,DNS:$NEAR_HOST,DNS:mirror.example,IP:127.0.0.1"
issue client extendedKeyUsage=clientAuth
FAR=$FAR_HOST:5001 MUTUAL=$FAR_HOST:5002 PLAIN=$FAR_HOST:5003 CACHE=mirror.example:5004
for host in "$FAR" "$UNKNOWN_HOST:5001" "$NEAR_HOST:5001"; do registry_login "$WORK" "$host"; done
tls="certificate: $WORK/server.crt, key: $WORK/server.key"
registry_serve "$WORK" closed 5001 "
http: {addr: ':5001', secret: any, tls: {$tls}}
auth: {htpasswd: {realm: tests, path: $WORK/htpasswd}}"
registry_serve "$WORK" mutual 5002 "http: {addr: ':5002', secret: any, tls: {$tls, clientcas: [$WORK/ca.crt]}}"
registry_serve "$WORK" plain 5003 "http: {addr: ':5003', secret: any}"
within 30 is_listening 5003
registry_serve "$WORK" cache 5004 "
http: {addr: ':5004', secret: any, tls: {$tls}}
proxy: {remoteurl: 'http://127.0.0.1:5003'}"
for port in 5001 5002 5004; do within 30 is_listening $port; done
# Only now, because the servers take REGISTRY_ variables for their own settings.
export HOME=$WORK REGISTRY_AUTH_FILE=$WORK/config.json

mkdir base app
cp "$(command -v busybox)" base/sh
printf 'FROM scratch\nCOPY sh /bin/sh\n' >base/Dockerfile
expect 0 img-build -o oci:layout:1 base
digest=$(jq -r .digest "$OUT")
CA=(--ca-file ca.crt)
# pull STATUS IMAGE OPTION…: copies the image from behind the proxy into a new layout.
pull() {
  rm -rf copy
  expect "$1" behind_proxy img-push --tries 2 "${@:3}" "docker://$2" oci:copy:1
  [ "$1" != 0 ] || diff -r layout/blobs copy/blobs || fail "the copy of $2 differs"
}

expect 3 without_proxy img-push "${CA[@]}" --tries 1 oci:layout:1 "$FAR/team/base:1.0.0"
expect 0 behind_proxy img-push "${CA[@]}" oci:layout:1 "$FAR/team/base:1.0.0"
assert_proxied "$FAR"
pull 0 "$UNKNOWN_HOST:5001/team/base:1.0.0" "${CA[@]}"
assert_proxied "$UNKNOWN_HOST"
openssl genpkey -algorithm EC -pkeyopt ec_paramgen_curve:P-256 -out sign.key 2>/dev/null
openssl pkey -in sign.key -pubout -out sign.pub
printf 'apiVersion: v1\nkind: Pod\nmetadata:\n  name: p\nspec:\n  containers:\n    - name: c\n      image: %s\n' "$FAR/team/base:1.0.0" >pod.yaml
expect 0 behind_proxy img-sign sign "${CA[@]}" --key sign.key "$FAR/team/base@$digest"
expect 0 behind_proxy img-sign verify "${CA[@]}" --key sign.pub "$FAR/team/base@$digest"
expect 0 behind_proxy tag-watch "${CA[@]}" "$FAR/team/base:0.9.0"
assert_records '.[0].selected == "1.0.0"'
expect 0 behind_proxy img-sbom "${CA[@]}" "$FAR/team/base:1.0.0"
expect 0 behind_proxy pull-policy apply "${CA[@]}" --pin pod.yaml
grep -q "$digest" pod.yaml || fail "the image is not pinned"
expect 0 behind_proxy img-push --plain-http "$PLAIN" oci:layout:1 "$PLAIN/team/base:1.0.0"
assert_proxied "$PLAIN"
proved "images are pushed, pulled, signed, listed and pinned through the proxy of the environment, with and without TLS"

pull 0 "$NEAR_HOST:5001/team/base:1.0.0" "${CA[@]}"
assert_not_proxied
pull 0 "$NEAR_HOST:5001/team/base:1.0.0" "${CA[@]}" --proxy "$PROXY_URL"
assert_proxied "$NEAR_HOST"
pull 3 "$FAR/team/base:1.0.0" "${CA[@]}" --proxy none
expect 3 without_proxy env HTTPS_PROXY="$PROXY_URL" NO_PROXY="$FAR_HOST" tag-watch --tries 1 "$FAR/team/base:1.0.0"
assert_not_proxied
pull 3 "$FAR_HOST:1/team/base:1.0.0"
assert_stderr "proxy $PROXY_URL"
pull 3 "$FAR_HOST:1/team/base:1.0.0" --plain-http "$FAR_HOST:1"
assert_stderr "proxy $PROXY_URL"
proved "a private address, NO_PROXY and --proxy none bypass the proxy, --proxy URL forces it, and errors name it"

fingerprint() { openssl x509 -noout -fingerprint -sha256 -in "$1" | cut -d= -f2; }
pull 2 "$FAR/team/base:1.0.0"
assert_stderr "^hint: .*--ca-file.*--fingerprint $(fingerprint server.crt)"
pull 0 "$FAR/team/base:1.0.0" --fingerprint "$(fingerprint server.crt)"
pull 2 "$FAR/team/base:1.0.0" --fingerprint "$(fingerprint client.crt)"
pull 0 "$FAR/team/base:1.0.0" --insecure
assert_stderr "not verified"
pull 2 "$PLAIN/team/base:1.0.0"
assert_stderr "^hint: .*--plain-http"
expect 0 tag-watch 127.0.0.1:5003/team/base:0.9.0
expect 2 tag-watch --fingerprint "$(fingerprint server.crt)" 127.0.0.1:5003/team/base:0.9.0
expect 2 behind_proxy img-push "${CA[@]}" oci:layout:1 "$MUTUAL/team/base:1.0.0"
assert_stderr "client certificate"
expect 0 behind_proxy img-push "${CA[@]}" --cert-file client.crt --key-file client.key oci:layout:1 "$MUTUAL/team/base:1.0.0"
mkdir -p "certs.d/$MUTUAL"
cp ca.crt client.key "certs.d/$MUTUAL"
cp client.crt "certs.d/$MUTUAL/client.cert"
pull 0 "$MUTUAL/team/base:1.0.0" --hosts-dir certs.d
pull 2 "$FAR/team/base:1.0.0" --hosts-dir certs.d
proved "a registry is trusted by CA, fingerprint, --insecure or its own certs.d entry, and gets a client certificate"

# No server has these names, so only a mirror can have served them.
pull 0 "gone.example/team/base:1.0.0" "${CA[@]}" --registry-mirror "gone.example=$FAR_HOST:1" --registry-mirror "gone.example=$CACHE"
assert_stderr "skipping the mirror $FAR_HOST:1"
[ -d cache/docker/registry/v2/repositories/team/base ] || fail "the pull-through cache was not used"
pull 0 "gone.example/base@$digest" "${CA[@]}" --registry-mirror "*=$FAR/team"
pull 0 "gone.example/old/base:1.0.0" --registry-mirror "gone.example/old=http://$PLAIN/team"
pull 0 "$FAR/team/base:1.0.0" "${CA[@]}" --registry-mirror "$FAR=http://$PLAIN/empty"
! grep -q mirror "$ERR" || fail "a mirror that lacks the image is reported"
expect 0 behind_proxy img-sign verify "${CA[@]}" --tries 1 --registry-mirror "gone.example=$FAR" --key sign.pub "gone.example/team/base@$digest"
expect 0 behind_proxy img-sign verify "${CA[@]}" --registry-mirror "$FAR=http://$PLAIN" --key sign.pub "$FAR/team/base@$digest"
expect 0 behind_proxy img-push "${CA[@]}" --registry-mirror "$FAR=http://$PLAIN" oci:layout:1 "$FAR/team/new:1"
[ -d closed/docker/registry/v2/repositories/team/new ] || fail "the registry did not get the push"
[ ! -e plain/docker/registry/v2/repositories/team/new ] || fail "the mirror got the push"
# The registry's password would be right for this mirror, which is the same server under another name.
pull 3 "$FAR_HOST:1/team/base:1.0.0" "${CA[@]}" --login "ci@$FAR_HOST:1=env:REGISTRY_PASSWORD" --registry-mirror "$FAR_HOST:1=mirror.example:5001"
assert_stderr "skipping the mirror mirror.example:5001: .*401"
pull 0 "$FAR_HOST:1/team/base:1.0.0" "${CA[@]}" --login ci@mirror.example:5001=env:REGISTRY_PASSWORD --registry-mirror "$FAR_HOST:1=mirror.example:5001"
proved "mirrors are asked in order before the registry, never for a push, and only with their own logins"

mkdir certs.d/_default
cat >certs.d/_default/hosts.toml <<END
[host."http://$PLAIN"]
  capabilities = ["pull"]
END
pull 0 "gone.example/team/base@$digest" --hosts-dir certs.d
pull 3 "gone.example/team/base:1.0.0" --hosts-dir certs.d
cat >certs.d/_default/hosts.toml <<END
server = "https://$MUTUAL/v2/team"
override_path = true
ca = "../../ca.crt"
client = [["../../client.crt", "../../client.key"]]
END
proxy_requests >/dev/null
pull 0 "gone.example/base:1.0.0" --hosts-dir certs.d
pull 2 "gone.example/absent:1.0.0" --hosts-dir certs.d
! proxy_requests | grep gone.example || fail "the registry was asked although a server replaces it"
proved "containerd's hosts.toml gives mirrors with their capabilities, paths and certificates"

layer=$(skopeo_do "$WORK" inspect --raw oci:layout:1 | jq -r '.layers[0].digest[7:]')
printf X | dd of="plain/docker/registry/v2/blobs/sha256/${layer:0:2}/$layer/data" bs=1 seek=100 conv=notrunc status=none
rm -rf copy
! behind_proxy img-push --registry-mirror "gone.example=http://$PLAIN" gone.example/team/base:1.0.0 oci:copy:1 >"$OUT" 2>"$ERR" ||
  fail "a corrupt layer was accepted"
grep -q "$layer" "$OUT" "$ERR" || fail "the corrupt layer is not named"
[ ! -e "copy/blobs/sha256/$layer" ] || fail "the corrupt layer was stored"
proved "a layer from a mirror is verified against its digest"

# build STATUS BASE OPTION…: builds on the image BASE, which buildah must pull.
build() {
  buildah rmi --all --force >/dev/null
  printf 'FROM %s\nLABEL a=b\n' "$2" >app/Dockerfile
  expect "$1" without_proxy env "${BUILD_PROXY:-UNSET}=$PROXY_URL" img-build -o oci:built:1 "${@:3}" app -- --retry 0
}
build 2 "$FAR/team/base:1.0.0" --proxy "$PROXY_URL"
assert_stderr "unknown authority"
build 0 "$FAR/team/base:1.0.0" --proxy "$PROXY_URL" "${CA[@]}"
assert_proxied "$FAR"
BUILD_PROXY=HTTPS_PROXY build 0 "$FAR/team/base:1.0.0" --insecure
assert_proxied "$FAR"
BUILD_PROXY=HTTPS_PROXY build 0 "$NEAR_HOST:5001/team/base:1.0.0" --proxy none "${CA[@]}"
assert_not_proxied
build 0 gone.example/team/base:1.0.0 --proxy "$PROXY_URL" "${CA[@]}" --cert-file client.crt --key-file client.key \
  --registry-mirror "gone.example=$MUTUAL"
[ -z "$(find . -name '.img-build.*')" ] || fail "the client's key was left behind"
proved "buildah pulls through the proxy and a mirror, with the CA and the client certificate"
