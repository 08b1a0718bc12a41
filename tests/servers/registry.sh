# shellcheck shell=bash
# Container registries on loopback, and third-party clients for them:
#
#   need_registry           installs Debian's registry, skopeo and buildah
#   registry_up DIR         starts a registry with TLS and a password. REGISTRY is its host and port, DIR/ca.crt
#                           its CA, and DIR/config.json holds the credentials REGISTRY_USER and REGISTRY_PASSWORD
#   registry_plain DIR      starts one without TLS or password, at PLAIN_REGISTRY
#   registry_modern DIR     starts olareg (OCI 1.1) without TLS, at MODERN_REGISTRY; it has token
#                           authentication, the referrers API and resumable uploads
#   registry_cut DIR HOST:PORT BYTES TIMES
#                           starts a proxy at CUT_REGISTRY that drops the connection TIMES times, after BYTES from the client
#   registry_down DIR       stops all of them
#   signing_keys NAME       writes NAME.key and NAME.pub
#   store_up DIR            configures buildah's storage through the environment
#   need_docker, docker_up DIR, docker_down DIR
#                           Docker Engine on a private socket, without networking
#   need_buildkit, buildkit_up DIR, buildkit_down DIR
#                           the same for BuildKit's daemon; its client is in $ORACLES/buildkit
#   skopeo_do DIR ARG…      runs skopeo with this CA and these credentials

REGISTRY_USER=ci

need_registry() {
  need docker-registry=docker-registry skopeo=skopeo buildah=buildah htpasswd=apache2-utils openssl=openssl curl=curl jq=jq \
    busybox=busybox-static && need_python
}

# Debian has no olareg, so it is built from tests/oracles into the cache.
need_olareg() { need_go_oracle olareg github.com/olareg/olareg/cmd/olareg; }

# registry_serve DIR NAME PORT SETTINGS: starts Debian's docker-registry.
registry_serve() {
  cat >"$1/$2.yml" <<EOF
version: 0.1
log: {level: warn, accesslog: {disabled: true}}
storage: {filesystem: {rootdirectory: $1/$2}, delete: {enabled: true}, redirect: {disable: true}}
$4
EOF
  docker-registry serve "$1/$2.yml" >"$1/$2.log" 2>&1 &
  echo $! >"$1/$2.registry-pid"
}

registry_up() {
  local port
  port=$(free_port)
  REGISTRY=127.0.0.1:$port
  registry_pki "$1"
  registry_login "$1" "$REGISTRY"
  registry_serve "$1" closed "$port" "
http: {addr: '$REGISTRY', host: 'https://$REGISTRY', secret: any, tls: {certificate: $1/server.crt, key: $1/server.key}}
auth: {htpasswd: {realm: tests, path: $1/htpasswd}}"
  registry_wait --cacert "$1/ca.crt" "https://$REGISTRY/v2/"
}

# registry_login DIR HOST: generates a password, and writes it to the server's htpasswd and the client's config.json.
registry_login() {
  [ -n "${REGISTRY_PASSWORD:-}" ] || REGISTRY_PASSWORD=$(head -c 12 /dev/urandom | base64 | tr -d /+=)
  export REGISTRY_PASSWORD
  htpasswd -Bbn "$REGISTRY_USER" "$REGISTRY_PASSWORD" >"$1/htpasswd" 2>/dev/null
  [ -e "$1/config.json" ] || (umask 077 && echo '{}' >"$1/config.json")
  jq --arg host "$2" --arg auth "$(printf '%s:%s' "$REGISTRY_USER" "$REGISTRY_PASSWORD" | base64 -w0)" \
    '.auths[$host].auth = $auth' "$1/config.json" >"$1/config.new" && cat "$1/config.new" >"$1/config.json"
}

# registry_pki DIR [DNS:NAME,…]: creates a CA, and a server certificate for loopback and these names.
registry_pki() {
  # skopeo and buildah ignore a shifted clock, so the certificates are valid by both.
  local name days=$((${DAYS_AHEAD:-0} + 90))
  for name in ca server; do
    openssl genpkey -algorithm EC -pkeyopt ec_paramgen_curve:P-256 -quiet -out "$1/$name.key" 2>/dev/null
  done
  with_real_clock openssl req -x509 -new -key "$1/ca.key" -subj /CN=tests -days $days -out "$1/ca.crt" \
    -addext basicConstraints=critical,CA:TRUE -addext keyUsage=critical,keyCertSign
  openssl req -new -key "$1/server.key" -subj /CN=registry |
    with_real_clock openssl x509 -req -CA "$1/ca.crt" -CAkey "$1/ca.key" -days $days -out "$1/server.crt" \
      -extfile <(echo subjectAltName=IP:127.0.0.1,DNS:localhost"${2:+,$2}") 2>/dev/null
}

registry_plain() {
  local port
  port=$(free_port)
  PLAIN_REGISTRY=127.0.0.1:$port
  registry_serve "$1" open "$port" "http: {addr: '$PLAIN_REGISTRY', secret: any}"
  registry_wait "http://$PLAIN_REGISTRY/v2/"
}

registry_modern() {
  local port
  port=$(free_port)
  MODERN_REGISTRY=127.0.0.1:$port
  mkdir -p "$1/modern"
  registry_login "$1" "$MODERN_REGISTRY"
  printf 'users: {%s: {cred: "%s"}}\nacls: [{repo: "*", members: [%s], access: ["*"]}, {repo: "", members: [%s], access: ["*"]}]\n' \
    "$REGISTRY_USER" "$(cut -d: -f2 "$1/htpasswd")" "$REGISTRY_USER" "$REGISTRY_USER" >"$1/modern.yml"
  "$ORACLES/olareg" serve --addr 127.0.0.1 --port "$port" --dir "$1/modern" --api-delete --auth-token-opaque "$1/modern.yml" \
    --external-url "http://$MODERN_REGISTRY" >"$1/modern.log" 2>&1 &
  echo $! >"$1/modern.registry-pid"
  registry_wait "http://$MODERN_REGISTRY/v2/"
}

registry_cut() {
  local port
  port=$(free_port)
  CUT_REGISTRY=127.0.0.1:$port
  python3 "$ROOT/tests/standins/cut.py" "$port" "$2" "$3" "$4" >"$1/cut.log" 2>&1 &
  echo $! >"$1/cut.registry-pid"
  registry_wait "http://$CUT_REGISTRY/v2/"
}

# registry_wait CURL_ARG…: waits up to 30 seconds for any HTTP response.
registry_wait() {
  wait_for 30 curl -s -o /dev/null --max-time 1 "$@" || {
    say "no registry answers: curl $*"
    return 1
  }
}

registry_down() {
  local file
  for file in "$1"/*.registry-pid; do
    [ -e "$file" ] || continue
    kill "$(cat "$file")" 2>/dev/null || true
    wait_child 120 "$(cat "$file")" 2>/dev/null || true
    rm -f "$file"
  done
}

signing_keys() {
  openssl genpkey -algorithm EC -pkeyopt ec_paramgen_curve:P-256 -quiet -out "$1.key" && openssl pkey -in "$1.key" -pubout -out "$1.pub"
}

store_up() {
  mkdir -p "$1/store"
  printf '[storage]\ndriver="vfs"\ngraphroot="%s/graph"\nrunroot="%s/run"\n' "$1/store" "$1/store" >"$1/storage.conf"
  export CONTAINERS_STORAGE_CONF=$1/storage.conf BUILDAH_ISOLATION=chroot
}

need_docker() { need dockerd=docker.io docker=docker.io; }

docker_up() {
  export DOCKER_HOST=unix://$1/docker.sock
  dockerd --host "$DOCKER_HOST" --data-root "$1/docker" --exec-root "$1/docker-run" --pidfile "$1/docker.pid" \
    --bridge none --iptables=false --ip6tables=false --ip-forward=false --ip-masq=false >"$1/docker.log" 2>&1 &
  wait_for 20 docker info
}

docker_down() {
  [ -e "$1/docker.pid" ] || return 0
  kill "$(cat "$1/docker.pid")" 2>/dev/null || true
  wait_for 10 test ! -e "$1/docker.pid"
  umount "$1/docker-run/netns/default" 2>/dev/null || true
}

need_buildkit() { need runc=runc && need_go_oracle buildkit github.com/moby/buildkit/cmd/{buildctl,buildkitd}; }

buildkit_up() {
  export BUILDKIT_HOST=unix://$1/buildkit.sock
  "$ORACLES/buildkit/buildkitd" --addr "$BUILDKIT_HOST" --otel-socket-path "$1/buildkit-traces.sock" --root "$1/buildkit" \
    --containerd-worker=false --oci-worker-snapshotter=native --oci-worker-net=host >"$1/buildkit.log" 2>&1 &
  echo $! >"$1/buildkit.pid"
  wait_for 20 "$ORACLES/buildkit/buildctl" debug workers
}

buildkit_down() {
  [ -e "$1/buildkit.pid" ] || return 0
  kill "$(cat "$1/buildkit.pid")" 2>/dev/null || true
  wait_child 120 "$(cat "$1/buildkit.pid")" 2>/dev/null || true
  rm "$1/buildkit.pid"
}

# skopeo_do DIR ARG…
skopeo_do() {
  local dir=$1
  shift
  [ -e "$dir/policy.json" ] || echo '{"default":[{"type":"insecureAcceptAnything"}]}' >"$dir/policy.json"
  SSL_CERT_FILE=$dir/ca.crt REGISTRY_AUTH_FILE=$dir/config.json skopeo --policy "$dir/policy.json" "$@"
}
