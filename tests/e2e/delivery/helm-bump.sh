#!/bin/bash
# helm-bump on real charts: one line changes, PyYAML reads the rest as before, and what Helm and Kustomize render differs
# in the image alone.
# Weight: 1
# Needs: need_forge HELM kubernetes-helm, need_kubernetes
. "$(dirname "$0")/../lib.sh"
uses oracles kubernetes
PATH=$BAREPLANE_BIN:$PATH
need_forge HELM kubernetes-helm || skip "helm is missing"
PATH=$HELM/bin:$PATH
cd "$WORK"

cp "$ROOT"/tests/fixtures/examples/{values,Chart}.yaml .
if is_supplied BAREPLANE_CORPUS public-charts; then
  python3 "$ROOT/tests/oracles/values.py" helm-bump "$BAREPLANE_CORPUS/values" 6 || fail "an edit did more or less than it should"
fi
mkdir own && cp values.yaml own
python3 "$ROOT/tests/oracles/values.py" helm-bump own 99 || fail "an edit did more or less than it should"
proved "an edit of a real values.yaml changes one line and one value"

mkdir -p templates
cat >templates/api.yaml <<'END'
apiVersion: v1
kind: Pod
metadata: {name: api, labels: {version: {{ .Chart.AppVersion | quote }}}}
spec:
  containers:
    - {name: api, image: "{{ .Values.api.image.repository }}:{{ .Values.api.image.tag }}"}
    - {name: worker, image: {{ .Values.worker.image }}}
END
helm template shop . >before
# Helm would read this version as the number 1.1 if it were written without quotes.
expect 1 helm-bump plan --image registry.lan/shop/api:1.10 --bump patch values.yaml Chart.yaml
assert_records '[.[] | select(.record == "chart-value") | .after] == ["0.3.8", "1.10"]'
expect 0 helm-bump apply --image registry.lan/shop/api:1.10 --bump patch values.yaml Chart.yaml
helm template shop . >after
diff before after >difference && fail "nothing changed"
{ [ "$(grep -c '^>' difference)" = 1 ] && grep -q '^> .*image: "registry.lan/shop/api:1.10"' difference; } || fail "Helm renders something else: $(cat difference)"
helm lint . >"$OUT" 2>&1 || fail "helm lint fails"
expect 0 helm-bump apply --image registry.lan/shop/api:1.10 --bump patch values.yaml Chart.yaml
assert_records 'length == 0'
proved "Helm renders the new image and no other change; a second apply changes nothing"

# Values that some YAML parsers read as a number, a boolean or a date must reach Helm as strings.
mkdir -p odd/templates && cp Chart.yaml odd
echo '{{ range $name, $value := .Values }}{{ kindOf $value }} {{ $value }} {{ end }}' >odd/templates/NOTES.txt
printf 'a: x\nb: 1\nc: "x"\nd: 1.5\ne:\nf: true\ng: !!str 1\n' >odd/values.yaml
expect 0 helm-bump apply --set a=1e5 --set b=on --set c=012 --set d=2024-01-01 --set e=12:30:45 --set f=no --set g=1_000 odd/values.yaml
expect 0 helm install --dry-run=client odd odd
grep -q '^string 1e5 string on string 012 string 2024-01-01 string 12:30:45 string no string 1_000' "$OUT" || fail "Helm reads something else"
proved "values that look like numbers, booleans or dates stay strings"

if need_kubernetes; then
  mkdir kustomize && cd kustomize
  printf 'apiVersion: v1\nkind: Pod\nmetadata: {name: api}\nspec: {containers: [{name: api, image: api}, {name: web, image: web}]}\n' >pod.yaml
  printf 'resources: [pod.yaml]\nimages:\n- name: api\n  newName: registry.lan/shop/api\n  newTag: 1.4.1\n- {name: web, newTag: "7"}\n' >kustomization.yaml
  "$KUBERNETES/bin/kubectl" kustomize . >before
  expect 0 helm-bump apply --image registry.lan/shop/api:1.10 kustomization.yaml
  "$KUBERNETES/bin/kubectl" kustomize . >after
  [ "$(diff before after | sed -n 's/^> *- *//p')" = 'image: registry.lan/shop/api:1.10' ] || fail "Kustomize renders something else: $(diff before after)"
  cd ..
  proved "Kustomize renders the new image and nothing else"
else
  note_missing_oracle kubectl
fi

# A file with a byte order mark and CRLF line endings.
printf '\xef\xbb\xbf' >windows.yaml && sed 's/$/\r/' "$ROOT/tests/fixtures/examples/values.yaml" >>windows.yaml
cp windows.yaml old.yaml
expect 0 helm-bump apply --set api.image.tag=9 windows.yaml
[ "$(diff old.yaml windows.yaml | grep -c '^>')" = 1 ] || fail "more than a line changed"
head -c 3 windows.yaml | cmp -s - <(printf '\xef\xbb\xbf') || fail "the byte order mark is gone"
proved "a byte order mark and CRLF line endings are preserved"
