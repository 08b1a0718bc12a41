#!/bin/bash
# The real containerd 1.x and 2.x pull through the mirrors and the proxy that runtime-config writes, and from a private
# registry.
# Weight: 0.5
# Needs: root, need containerd=containerd, need_containerd2, need_registry
. "$(dirname "$0")/../lib.sh"
[ "$(id -u)" = 0 ] || skip "containerd needs root"
uses oracles registry
need containerd=containerd
need_containerd2
cd "$WORK"
ip address add 10.1.0.1/32 dev lo
port=$(free_port)
mkdir empty
# It has no image. It logs a request to a proxy with the whole URL, and one to a mirror with its path.
job python3 -u -m http.server -d empty "$port" 2>requests
server=$JOB daemon=
trap 'status=$?; end_job $server; registry_down "$WORK"; [ -z "$daemon" ] || end_job $daemon; end_test $status' EXIT
within 20 is_listening "$port"

registry_up "$WORK"
expect 0 img-push --ca-file ca.crt --auth-file config.json "$ROOT/tests/fixtures/examples/images/app" "$REGISTRY/app:1"
registries="'$REGISTRY': {user: $REGISTRY_USER, password: 'env:ELSEWHERE', ca_file: /elsewhere/ca.crt}"
jq -n --arg host "$REGISTRY" --rawfile ca ca.crt '{($host): {password: env.REGISTRY_PASSWORD, $ca}}' >secrets.json

# document MIRRORS
document() {
  cat >platform.yaml <<END
version: 1
cluster: {name: lab, kubernetes: "1.34.3", registry_mirrors: {$1}, registries: {$registries}}
network: {node_cidrs: [10.1.0.0/24], pod_cidr: 10.2.0.0/16, service_cidr: 10.3.0.0/16, proxy: {url: "http://10.1.0.1:$port"}}
hosts: [{name: cp1, roles: [control-plane], ip: 10.1.0.1}]
END
}
configure() { runtime-config apply "$@" --root tree --host cp1 --containerd-version "$("$program" --version | cut -d' ' -f3)" platform.yaml; }
# cri METHOD [IMAGE]: calls the CRI's image service, with the image as the first field of the first field.
cri() {
  python3 -c 'import sys
message = sys.argv[1].encode()
for _ in range(2 if message else 0): message = bytes([10, len(message)]) + message
sys.stdout.buffer.write(len(message).to_bytes(5, "big") + message)' "${2:-}" >message
  curl -s --max-time 60 --http2-prior-knowledge --unix-socket run/containerd/containerd.sock -D - -o /dev/null \
    -H 'content-type: application/grpc' --data-binary @message "http://localhost/runtime.v1.ImageService/$1"
}
is_serving() { [[ $(cri ListImages) == *"grpc-status: 0"* ]]; }
assert_pull() {
  cri PullImage "$1" >response
  grep -qF "HEAD $2" requests || fail "$program pulls $1 otherwise: $(cat requests response)"
}

mirrors="'*': ['http://cache.example']"
for program in "$(command -v containerd)" "$CONTAINERD2/containerd"; do
  rm -rf tree run && mkdir -p tree/etc/containerd run
  # What `containerd config default` of 2.2 has.
  printf 'version = 2\n[plugins."io.containerd.grpc.v1.cri"]\n%s\n%s\n' 'containerd.snapshotter = "native"' \
    'registry.config_path = "/etc/containerd/certs.d:/etc/docker/certs.d"' >tree/etc/containerd/config.toml
  document "$mirrors, docker.io: ['http://10.1.0.1:$port/v2/hub']"
  expect 0 configure --registry-secrets secrets.json
  ! grep -F "$REGISTRY_PASSWORD" "$OUT" "$ERR" || fail "the password was printed"
  [ "$(stat -c %a tree/etc/containerd/config.toml)" = 600 ] || fail "others can read the password"
  mapfile -t variables < <(sed -n 's/^Environment="\(.*\)"$/\1/p' tree/etc/systemd/system/containerd.service.d/*.conf)
  # shellcheck disable=SC2016 # for the shell in there
  job env "${variables[@]}" unshare --mount sh -c \
    'mount --bind tree/etc /etc && mount --bind run /run && mount -t tmpfs lib /var/lib && mount -t tmpfs opt /opt && exec "$0"' "$program" 2>containerd.log
  daemon=$JOB
  within 60 is_serving
  tag=$RANDOM
  assert_pull "docker.io/library/a:$tag" "/v2/hub/library/a/manifests/$tag"
  assert_pull "quay.example/b:$tag" "http://cache.example/v2/b/manifests/$tag"
  document "$mirrors"
  expect 0 configure
  assert_pull "docker.io/library/c:$tag" "http://cache.example/v2/library/c/manifests/$tag"
  document "private.example: ['https://$REGISTRY']"
  expect 0 configure
  for image in {"$REGISTRY",private.example}/app:1; do
    cri PullImage "$image" >response
    grep -q 'grpc-status: 0' response || fail "$program cannot pull $image: $(cat response)"
  done
  end_job "$daemon"
  daemon=
done
proved "a mirror among the nodes is reached directly, another through the proxy, and a change needs no restart"

grep -qF "$REGISTRY_PASSWORD" tree/etc/containerd/config.toml || fail "a run without the secrets has removed the login"
registries=""
document ""
expect 0 configure
! grep -rF -e "$REGISTRY_PASSWORD" -e CERTIFICATE tree/etc || fail "the login or the CA is left"
! grep -F "$REGISTRY_PASSWORD" "$OUT" || fail "the old password was printed"
proved "a private registry serves with its CA and login, also as a mirror; both leave with their key"

mkdir tree/etc/containerd/certs.d/ghcr.io
echo 'ca = "own.crt"' | tee own >tree/etc/containerd/certs.d/ghcr.io/hosts.toml
document "ghcr.io: ['https://m.example']"
expect 1 configure
assert_records '.[-1].check == "registry-mirror"'
cmp own tree/etc/containerd/certs.d/ghcr.io/hosts.toml || fail "the user's file was replaced"
proved "a hosts.toml of the user is named, and stays"
