# shellcheck shell=bash
# A real Argo CD (requires oracles.sh):
#
#   need_argocd_crds    writes stand-ins for its CRDs into $ARGOCD_CRDS, unless that names upstream's manifests/crds
#   need_argocd         also installs its single binary from conda-forge
#   argocd_up DIR PORT  starts its components for the cluster of $KUBECONFIG; the API is on PORT, without TLS.
#                       Exports the password of `admin` as ARGOCD_PASSWORD
#   argocd_down DIR

# The newest that conda-forge has.
ARGOCD_SERVER_VERSION=3.4.3
OWN_ARGOCD_CRDS=$ORACLES_CACHE/argocd-crds-$(cksum <"${BASH_SOURCE[0]}" | cut -d' ' -f1)
ARGOCD_CRDS=${ARGOCD_CRDS:-$OWN_ARGOCD_CRDS}

# print_crd GROUP KIND VERSION,…: prints a definition that accepts any field. The first version is stored.
print_crd() {
  jq -n --arg group "$1" --arg kind "$2" --arg versions "$3" '($kind | ascii_downcase | sub("s$"; "se") | sub("y$"; "ie") + "s") as $plural |
    {apiVersion: "apiextensions.k8s.io/v1", kind: "CustomResourceDefinition", metadata: {name: "\($plural).\($group)"},
     spec: {$group, scope: "Namespaced", names: {$kind, $plural}, versions: ($versions | split(",") | to_entries | map({name: .value,
       served: true, storage: (.key == 0), schema: {openAPIV3Schema: {type: "object", "x-kubernetes-preserve-unknown-fields": true}}}))}}'
}

# An Application's spec is closed, as upstream's is, down to the fields that argo-app renders.
need_argocd_crds() {
  [ ! -s "$ARGOCD_CRDS/application-crd.yaml" ] || return 0
  need jq=jq && mkdir -p "$ARGOCD_CRDS" && print_crd argoproj.io AppProject v1alpha1 >"$ARGOCD_CRDS/appproject-crd.yaml" &&
    print_crd argoproj.io ApplicationSet v1alpha1 >"$ARGOCD_CRDS/applicationset-crd.yaml" || return 1
  print_crd argoproj.io Application v1alpha1 | jq '
    def fields($schema): split(" ") | map({(.): $schema}) | add;
    def texts: fields({type: "string"});
    def flags: fields({type: "boolean"});
    def open: fields({"x-kubernetes-preserve-unknown-fields": true});
    def object: {type: "object", properties: add};
    def lists: fields({type: "array", items: {type: "string"}});
    ([("releaseName values version" | texts), ("valueFiles" | lists), ("parameters valuesObject" | open), ("skipCrds" | flags)] | object) as $helm |
    ([("repoURL targetRevision path chart ref name" | texts), ("kustomize directory plugin" | open), {$helm}] | object + {required: ["repoURL"]}) as $source |
    .spec.versions[0].schema.openAPIV3Schema.properties.spec = ([("project" | texts), ("ignoreDifferences info revisionHistoryLimit sourceHydrator" | open),
      {$source, sources: {type: "array", items: $source}, destination: (["server name namespace" | texts] | object),
       syncPolicy: ([("syncOptions" | lists), ("retry managedNamespaceMetadata" | open), {automated: (["prune selfHeal allowEmpty enabled" | flags] | object)}] | object)}] |
      object + {required: ["destination", "project"]})' >"$ARGOCD_CRDS/application-crd.yaml"
}

need_argocd() { need_argocd_crds && need_forge ARGOCD_PREFIX argocd-cli=$ARGOCD_SERVER_VERSION; }

# The kubeconfig context must name the namespace. The binary selects its component by the name it is called with.
argocd_up() {
  local dir=$1 port=$2 name
  need redis-server=redis-server git=git && mkdir -p "$dir"/{bin,tls,ssh,gpg/source,cmp,tmp} && install -d -m 700 "$dir/gpg/keys" || return 1
  touch "$dir/ssh/ssh_known_hosts"
  for name in argocd argocd-{server,repo-server,application-controller}; do ln -sf "$ARGOCD_PREFIX/bin/argocd" "$dir/bin/$name"; done
  kubectl create namespace argocd && kubectl config set-context --current --namespace=argocd &&
    kubectl apply --server-side -f "$ARGOCD_CRDS/application-crd.yaml" -f "$ARGOCD_CRDS/appproject-crd.yaml" -f "$ARGOCD_CRDS/applicationset-crd.yaml" || return 1
  kubectl create configmap argocd-cm && kubectl create configmap argocd-rbac-cm && kubectl create secret generic argocd-secret &&
    kubectl label configmaps,secrets --all app.kubernetes.io/part-of=argocd || return 1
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
