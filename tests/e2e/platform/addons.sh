#!/bin/bash
# cluster-up installs manifests and charts in order, repairs and prunes them, and removes them only on request.
# Weight: 1
# Needs: root, need_cluster_hosts, need_forge HELM kubernetes-helm, need_forge HELM3 kubernetes-helm=3.19.0
. "$(dirname "$0")/../lib.sh"
uses cluster
{ need_forge HELM kubernetes-helm && need_forge HELM3 kubernetes-helm=3.19.0; } || skip "helm is missing"
PATH=$HELM/bin:$PATH
cluster_lab small
cd "$WORK"
cp platform.yaml base.yaml
pause=$(hosts exec w1 ctr -n k8s.io images list -q | grep /pause: | sort | tail -n 1)
up() { flow cluster-up --part addons "$@" "$WORK/platform.yaml"; }
addons() { { cat base.yaml && echo "addons: [$1]"; } >platform.yaml; }
assert_changes() { assert_records "map(select(.record == \"change\") | \"\(.action) \(.path)\") == $1"; }

cat >operator.yaml <<END
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: queues.example.org}
spec:
  group: example.org
  scope: Namespaced
  names: {plural: queues, kind: Queue}
  versions: [{name: v1, served: true, storage: true, schema: {openAPIV3Schema: {type: object, x-kubernetes-preserve-unknown-fields: true}}}]
---
{apiVersion: example.org/v1, kind: Queue, metadata: {name: first}}
---
{apiVersion: v1, kind: ConfigMap, metadata: {name: elsewhere, namespace: default}, data: {a: b}}
END
mkdir -p chart/templates
printf 'apiVersion: v2\nname: shop\nversion: 1.2.3\n' >chart/Chart.yaml
cat >chart/templates/all.yaml <<END
apiVersion: example.org/v1
kind: Queue
metadata: {name: orders}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: shop}
spec:
  replicas: {{ .Values.replicas | default 1 }}
  selector: {matchLabels: {app: shop}}
  template:
    metadata: {labels: {app: shop}}
    spec: {containers: [{name: shop, image: "$pause"}]}
END
mkdir chart/crds launcher
for kind in Topic Pool; do sed "/^---/Q; s/Queue/$kind/; s/queues/${kind,}s/" operator.yaml >chart/crds/$kind.yaml; done
printf '#!/bin/sh\nexec "%s" "$@"\n' "$HELM3/bin/helm" >launcher/helm && chmod +x launcher/helm
up_with_helm_3() { PATH=$WORK/launcher:$PATH up apply; }
operator="{name: operator, namespace: operators, manifest: operator.yaml}"
shop() { echo "{name: shop, namespace: shop, chart: chart, version: '${2:-1.2.3}', values: {replicas: $1}}"; }

addons "{name: operator, manifest: operator.yaml, sha256: '$(echo other | sha256sum | cut -c1-64)'}, $(shop 1 1.2.4)"
expect 2 up
assert_stderr "add-on operator: its sha256" && assert_stderr "does not have the version 1.2.4"
addons "$operator, $(shop 2)"
expect 1 up plan
assert_changes '["create add-on operator", "create add-on shop"]'
[ -z "$(kubectl get namespace operators shop --ignore-not-found)" ] || fail "something was installed"
proved "wrong checksums and versions are all named, and a plan installs nothing"

expect 0 up_with_helm_3
assert_changes '["create add-on operator", "create add-on shop"]'
kubectl get crd {topics,pools}.example.org || fail "Helm 3 has lost a definition"
ready() { kubectl -n shop get deployment shop -o 'jsonpath={.status.readyReplicas}'; }
[ "$(ready)" = 2 ] || fail "the run did not wait for the pods"
expect 0 up
assert_changes '[]'
proved "a chart that needs an earlier add-on's definition is installed and waited for, once"

kubectl -n shop scale deployment shop --replicas 0
kubectl delete configmap elsewhere
expect 1 up plan
assert_records 'any(.path == "add-on shop" and (.diff | contains("+  replicas: 2")))'
expect 0 up
{ [ "$(ready)" = 2 ] && kubectl get configmap elsewhere; } || fail "the edits are not repaired"
kubectl delete crd pools.example.org
expect 0 up_with_helm_3
kubectl get crd pools.example.org || fail "a missing definition stays missing"
proved "edits by hand are planned and repaired, by Helm 4 after Helm 3 behind a launcher, and the reverse"

sed -i '1,/^---/d; /name: elsewhere/d' operator.yaml
addons "$operator, $(shop 1)"
# As Helm leaves a release when it is killed.
helm_secret=$(kubectl -n shop get secret -l owner=helm,status=deployed -o name)
kubectl -n shop label --overwrite "$helm_secret" status=pending-upgrade
expect 0 up
[ "$(kubectl -n shop get deployment shop -o 'jsonpath={.spec.replicas}')" = 1 ] || fail "the values are not in effect"
[ -z "$(kubectl get configmap elsewhere --ignore-not-found)" ] || fail "an object that left the manifest stays"
kubectl get crd queues.example.org || fail "a definition was deleted with its data"
proved "objects that leave a manifest are deleted, unless they hold data"

cat >chart/templates/settings.yaml <<'END'
apiVersion: v1
kind: ConfigMap
metadata: {name: settings}
data:
  url: {{ printf "pg://shop:%s@db" .Values.db.word | quote }}
  licence: {{ .Values.db.licence | b64enc }}
  {{ if eq .Values.db.word "marker-refused" }}{{ fail (print "too weak: " .Values.db.word) }}{{ end }}
END
addons "$operator, {name: shop, namespace: shop, chart: chart, values: {db: {licence: marker-licence}}, secret_values: {db: {word: 'env:WORD'}}}"
assert_no_marker() { ! grep -ra -e marker- -e "$(printf marker | base64)" -e 73915528 "$OUT" "$ERR" "$@" || fail "a value was shown"; }
expect 2 up apply
assert_stderr env:WORD
WORD=marker-old expect 0 up apply
assert_no_marker
[ "$(kubectl -n shop get configmap settings -o 'jsonpath={.data.url}')" = pg://shop:marker-old@db ] || fail "the chart lacks its secret"
WORD=marker-new expect 1 up plan
assert_records 'any(.path == "add-on shop" and (.diff | contains("+  url: ")))' && assert_no_marker
WORD=marker-refused expect 1 up apply
assert_records 'any(.check == "addon-invalid" and (.current | contains("too weak")))' && assert_no_marker
expect 0 flow cluster-bundle --out "$WORK/bundle.tar.gz" "$WORK/platform.yaml"
mkdir bundle && tar -xf bundle.tar.gz -C bundle
grep -q licence bundle/*/platform.json || fail "the bundle lacks the keys of the values"
assert_no_marker bundle
printf 'apiVersion: v1\nkind: Secret\nmetadata: {name: pin}\nstringData: {pin: 73915528}\n' >pin.yaml
addons "{name: pin, manifest: pin.yaml, timeout_s: 3}"
expect 1 up apply
assert_records 'any(.check == "addon-invalid" and (.current | contains("stringData")))' && assert_no_marker
proved "a chart gets a secret by reference; no value is in a diff, an error or a bundle"

kubectl create configmap theirs --from-literal a=theirs
echo '{"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "theirs"}, "data": {"a": "ours"}}' >theirs.json
addons "{name: theirs, manifest: theirs.json}"
expect 1 up
assert_records 'any(.check == "addon-owner")'
[ "$(kubectl get configmap theirs -o 'jsonpath={.data.a}')" = theirs ] || fail "a foreign object was changed"
sed "s|$pause|lab.example/missing:1|; /replicas/d; 1,/^---/d" chart/templates/all.yaml >broken.yaml
addons "{name: broken, manifest: broken.yaml, timeout_s: 3}, {name: shop, remove: true}"
expect 1 up
assert_records 'any(.check == "addon-ready") and all(.path != "add-on shop")'
expect 1 up plan
proved "a foreign object is refused, and an add-on that is not ready stops the later ones and stays pending"

cp base.yaml platform.yaml
expect 0 up
assert_records 'map(select(.check == "addon-left-over").current) | sort == ["broken", "operator", "shop"]'
addons "{name: shop, remove: true}, {name: broken, remove: true}, {name: operator, remove: true}"
expect 0 up
assert_records 'map(select(.action == "delete").path) | map(select(startswith("add-on "))) == ["add-on shop", "add-on broken", "add-on operator"] and index("deployment/shop of add-on shop")'
[ "$(kubectl get deployments,queues -A -o name)" = deployment.apps/coredns ] || fail "objects are left"
proved "add-ons are removed on request only"

mkdir -p ledger/templates
printf 'apiVersion: v2\nname: ledger\nversion: 1.0.0\n' >ledger/Chart.yaml
cat >ledger/templates/all.yaml <<'END'
{{ range .Values.claims }}
---
{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {name: {{ . }} }, spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}}
---
{apiVersion: v1, kind: ConfigMap, metadata: {name: {{ . }} }}
{{ end }}
END
ledger() { addons "{name: ledger, namespace: ledger, chart: ledger, values: {claims: [$1]}}"; }
assert_objects() {
  local found
  found=$(kubectl -n ledger get pvc,configmap -o json | jq -r '.items[] | select(.metadata | .deletionTimestamp or .name == "kube-root-ca.crt" | not) | "\(.kind[:1])/\(.metadata.name)"' | xargs)
  [ "$found" = "$1" ] || fail "the namespace has $found, not $1"
}
# Helm waits for a claim to be bound.
for name in a b c d e f; do
  kubectl create -f - <<<"{apiVersion: v1, kind: PersistentVolume, metadata: {name: $name}, spec: {capacity: {storage: 1Gi}, accessModes: [ReadWriteOnce], hostPath: {path: /srv/$name}}}" >/dev/null
done
for program in "$HELM/bin" "$WORK/launcher"; do
  PATH=$program:$PATH
  ledger 'a, b, c'
  expect 0 up apply
  ledger c
  expect 1 up plan --delete-data ledger/persistentvolumeclaim/b
  assert_changes '["update add-on ledger", "delete configmap/a of add-on ledger", "delete configmap/b of add-on ledger", "delete persistentvolumeclaim/b of add-on ledger"]'
  assert_records 'map(select(.check == "data-kept").fix) == ["to delete it, add `--delete-data ledger/persistentvolumeclaim/a`"]'
  expect 0 up apply --delete-data ledger/persistentvolumeclaim/b
  assert_objects "P/a P/c C/c"
  addons "{name: ledger, remove: true}"
  expect 1 up plan
  assert_records '.[0] == {record: "change-summary", class: "deletes-data", keys: ["addons[ledger].remove"]}'
  expect 0 up apply
  assert_objects "P/a P/c"
  [ -z "$(kubectl -n ledger get secret -l owner=helm -o name)" ] || fail "the release remains"
done
proved "with Helm 4 and 3, claims outlast an upgrade and a removal unless they are named, and a new installation takes them over"
