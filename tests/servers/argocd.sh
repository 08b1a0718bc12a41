# shellcheck shell=bash
# A real Argo CD (requires oracles.sh):
#
#   need_argocd_crds    fetches its CRDs into $ARGOCD_CRDS; takes seconds
#   need_argocd         also installs its single binary from conda-forge
#   argocd_up DIR PORT  starts its components for the cluster of $KUBECONFIG; the API is on PORT, without TLS.
#                       Exports the password of `admin` as ARGOCD_PASSWORD
#   argocd_down DIR

ARGOCD_VERSION=3.6.6
# The newest that conda-forge has.
ARGOCD_SERVER_VERSION=3.4.3
ARGOCD=$ORACLES_CACHE/argocd-$ARGOCD_VERSION
ARGOCD_CRDS=$ARGOCD/manifests/crds
# The toolchain that its go.mod requires.
ARGOCD_GO=go1.27.3

need_argocd_crds() {
  local source
  [ ! -e "$ARGOCD/complete" ] || return 0
  need_go && need jq=jq && mkdir -p "$ARGOCD" || return 1
  say "fetching Argo CD's definitions into $ARGOCD"
  { source=$(argocd_module github.com/argoproj/argo-cd/v3) && rm -rf "${ARGOCD:?}"/{hack,manifests} && mkdir "$ARGOCD/hack" &&
    cp -r "$source/manifests" "$ARGOCD" && cp "$source"/hack/{git-verify,gpg}-wrapper.sh "$ARGOCD/hack" &&
    argocd_remove_modules && chmod -R u+w "$ARGOCD" && touch "$ARGOCD/complete"; } || {
    say "Argo CD's definitions could not be fetched"
    return 1
  }
}

need_argocd() { need_argocd_crds && need_forge ARGOCD_PREFIX argocd-cli=$ARGOCD_SERVER_VERSION; }

# argocd_module PATH: downloads the Go module and prints its source directory.
argocd_module() (
  cd / && GOMODCACHE=$ARGOCD/modules GOTOOLCHAIN=$ARGOCD_GO GOFLAGS="" "$GO" mod download -json "$1@v$ARGOCD_VERSION" | jq -er .Dir
)

# Go makes the modules read-only.
argocd_remove_modules() { chmod -R u+w "$ARGOCD/modules" && rm -rf "$ARGOCD/modules"; }

# The kubeconfig context must name the namespace. The binary selects its component by the name it is called with.
argocd_up() {
  local dir=$1 port=$2 name file
  need redis-server=redis-server git=git && mkdir -p "$dir"/{bin,tls,ssh,gpg/source,cmp,tmp} && install -d -m 700 "$dir/gpg/keys" || return 1
  touch "$dir/ssh/ssh_known_hosts"
  for name in argocd argocd-{server,repo-server,application-controller}; do ln -sf "$ARGOCD_PREFIX/bin/argocd" "$dir/bin/$name"; done
  install -m 755 "$ARGOCD"/hack/{git-verify,gpg}-wrapper.sh "$dir/bin/"
  kubectl create namespace argocd && kubectl config set-context --current --namespace=argocd &&
    kubectl apply --server-side -f "$ARGOCD_CRDS/application-crd.yaml" -f "$ARGOCD_CRDS/appproject-crd.yaml" -f "$ARGOCD_CRDS/applicationset-crd.yaml" || return 1
  for file in "$ARGOCD"/manifests/base/config/argocd-*.yaml; do kubectl -n argocd apply -f "$file" || return 1; done
  argocd_run "$dir" redis redis-server --port $((port + 1)) --bind 127.0.0.1 --save '' --dir "$dir"
  argocd_run "$dir" repo-server argocd-repo-server --redis "127.0.0.1:$((port + 1))" --address 127.0.0.1 --port $((port + 2)) --metrics-port $((port + 3)) --disable-tls
  argocd_run "$dir" server argocd-server --redis "127.0.0.1:$((port + 1))" --repo-server "127.0.0.1:$((port + 2))" --repo-server-plaintext \
    --insecure --address 127.0.0.1 --port "$port" --metrics-port $((port + 4))
  argocd_run "$dir" controller argocd-application-controller --redis "127.0.0.1:$((port + 1))" --repo-server "127.0.0.1:$((port + 2))" --repo-server-plaintext --metrics-port $((port + 5))
  wait_for 120 curl -fsS --max-time 3 "http://127.0.0.1:$port/api/version" || return 1
  ARGOCD_PASSWORD=$(kubectl -n argocd get secret argocd-initial-admin-secret --output 'jsonpath={.data.password}' | base64 -d)
  export ARGOCD_PASSWORD
}

# argocd_run DIR NAME COMMAND…
argocd_run() {
  local dir=$1 name=$2
  shift 2
  PATH=$dir/bin:$PATH HOME=$dir TMPDIR=$dir/tmp ARGOCD_FAKE_IN_CLUSTER=true ARGOCD_GPG_ENABLED=false ARGOCD_TLS_DATA_PATH=$dir/tls \
    ARGOCD_SSH_DATA_PATH=$dir/ssh ARGOCD_GPG_DATA_PATH=$dir/gpg/source ARGOCD_GNUPGHOME=$dir/gpg/keys ARGOCD_PLUGINSOCKFILEPATH=$dir/cmp \
    setsid -f bash -c 'echo $$ >"$1"; shift; exec "$@"' - "$dir/$name.pid" "$@" >"$dir/$name.log" 2>&1 </dev/null
}

argocd_down() {
  local file
  # SIGKILL, because the server waits for its streams to close before it exits.
  for file in "$1"/*.pid; do [ ! -e "$file" ] || kill -KILL "$(cat "$file")" 2>/dev/null || true; done
}
