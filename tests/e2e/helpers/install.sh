#!/bin/bash
# On a minimal Debian with only Bareplane's packages, the examples of Getting started work, also beside Debian's retry,
# and removal leaves no files. A release can be verified, and its CI image runs the examples for CI.
# Weight: 1
# Needs: root, need dpkg-shlibdeps=dpkg-dev lintian=lintian objdump=binutils systemd-analyze=systemd, need_registry, need_debian_tree, need_debian_packages retry git buildah openssh-client libnss-wrapper
. "$(dirname "$0")/../lib.sh"
# shellcheck source=tests/e2e/tree.sh
. "$ROOT/tests/e2e/tree.sh"
uses oracles registry images
need_registry || skip "no registry, buildah or skopeo"
requires dpkg-shlibdeps lintian objdump
trap 'status=$?; registry_down "$WORK"; unmount_trees; end_test $status' EXIT
TREE=$(tree host)
need_debian_packages retry git buildah openssh-client libnss-wrapper || skip "Debian's packages are missing"
DEBIAN_PACKAGES=$(debian_packages retry git buildah openssh-client libnss-wrapper)

mkdir "$WORK/packages" "$TREE/packages"
# Compression would dominate the run time, and is not under test.
DPKG_DEB_COMPRESSOR_TYPE=none expect 0 "$ROOT/scripts/deb" "$WORK/packages"
mount --bind "$WORK/packages" "$TREE/packages"
proved "the packages build"
expect 0 lintian --allow-root --suppress-tags uses-no-compression-for-control-tarball,uses-no-compression-for-data-tarball "$WORK"/packages/bareplane-ha_*
[ ! -s "$OUT" ] || fail "lintian: $(cat "$OUT")"
proved "lintian reports no problems"

# Lists every file in the tree except the state, logs and caches of apt and dpkg.
list_files() {
  find "$TREE" -regextype egrep -regex "$TREE/(packages|var/(log|cache|lib/(apt|dpkg)))" -prune -o \( -type d -printf '%p %m %U:%G\n' -o -printf '%p %y %m %U:%G %s %l\n' \) | LC_ALL=C sort
}
apt() { expect 0 in_tree "$TREE" env DEBIAN_FRONTEND=noninteractive apt-get -y --no-install-recommends "$@"; }
list_files >"$WORK/before"
apt install "/$(cd "$TREE" && echo packages/bareplane-ha_*)"
expect 0 in_tree "$TREE" lb-render --node lb1 <"$ROOT/tests/fixtures/examples/platform.yaml"
assert_records 'any(.[]; .path == "/etc/systemd/system/bareplane-vipcheck.service" and (.content | contains("=/usr/bin/ha-vipcheck")))'
proved "bareplane-ha alone runs lb-render, and the rendered unit uses the installed path"

# files PATTERN…: prints these packages as the tree sees them.
files() { (cd "$TREE" && for pattern; do compgen -G "packages/$pattern"; done | sed 's|^|/|'); }
apt install "$(files 'bareplane-common_*')"
expect 2 in_tree "$TREE" bareplane cluster-up
assert_stderr "install the package bareplane-cluster"
expect 7 in_tree "$TREE" bareplane-retry --attempts 1 -- sh -c 'exit 7'
cp "$DEBIAN_PACKAGES"/retry_* "$WORK/packages"
apt install "$(files 'retry_*')"
expect 0 in_tree "$TREE" retry --times 1 -- true
expect 0 in_tree "$TREE" bareplane retry --attempts 1 -- true
apt remove retry
proved "bareplane-retry is installed beside Debian's retry"

mapfile -t all < <(files 'bareplane*')
apt install "${all[@]}"
expect 0 in_tree "$TREE" bareplane --format json
assert_records "length > 0 and map(select(.path == null).name) - [\"${BAREPLANE_SKIP:-}\"] == []"
expect 0 in_tree "$TREE" bash -c '. /usr/share/bash-completion/completions/cluster-up && COMP_WORDS=(cluster-up --pl) COMP_CWORD=1 && _cluster__up cluster-up --pl cluster-up && echo "${COMPREPLY[@]}"'
[ "$(cat "$OUT")" = --platform ] || fail "cluster-up's completion: $(cat "$OUT")"
# Extract the examples of Getting started: each command and its expected output.
awk '/^```console$/ {on = 1; next} /^```$/ {on = 0} on' "$ROOT/docs/getting-started.md" >"$WORK/readme"
[ "$(grep -c '^\$ ' "$WORK/readme")" -ge 3 ] || fail "Getting started has no examples"
sed -n 's/^\$ //p' "$WORK/readme" | expect 0 in_tree "$TREE" bash -c 'cp -r /usr/share/bareplane/examples /tmp/bareplane && cd /tmp/bareplane &&
  while IFS= read -r line; do printf "$ %s\n" "$line"; bash -c "$line" </dev/null 2>&1; done'
diff "$WORK/readme" "$OUT" >&2 || fail "the examples print something else"
proved "the examples of Getting started print what it shows"

expect 2 in_tree "$TREE" cluster-up
assert_stderr "cluster-up takes a platform document"
expect 0 systemd-analyze verify --root="$TREE" --man=no bareplane-logs.service bareplane-bmc.timer
proved "the installed scripts and systemd units find their commands"

apt remove 'bareplane*'
list_files >"$WORK/after"
diff "$WORK/before" "$WORK/after" >&2 || fail "files were left behind or lost"
proved "removing the packages leaves no files"

PATH=$BAREPLANE_BIN:$PATH
use_lenient_scanner
registry_up "$WORK"
store_up "$WORK"
access=(--auth-file "$WORK/config.json" --ca-file "$WORK/ca.crt")
# Build a Debian base image without its large, unneeded files. Its only repository has what the CI image needs.
mkdir "$WORK/base"
tar -C "$DEBIAN" --exclude=./usr/share/{doc,locale,man} --exclude=./usr/bin/{containerd,ctr,etcd}* --exclude=./usr/sbin/runc --exclude=./usr/lib/python3* \
  --exclude=./var/cache/apt -cf "$WORK/base/tree.tar" .
cp -r "$DEBIAN_PACKAGES" "$WORK/base/debian"
echo 'deb [trusted=yes] file:/opt/debian ./' >"$WORK/base/debian/sources.list"
printf 'FROM scratch\nADD tree.tar /\nCOPY debian /opt/debian\nCOPY debian/sources.list /etc/apt/\n' >"$WORK/base/Containerfile"
expect 0 buildah build --quiet --tag localhost/debian:12 "$WORK/base"
openssl_history "$WORK/history" "$DEBIAN"
expect 0 vulndb-build -o "$WORK/vulns.db" --osv "$WORK/history"
printf 'version: 1\nincomplete_scan: warn\n' >"$WORK/policy.yaml"
openssl genpkey -algorithm EC -pkeyopt ec_paramgen_curve:P-256 -quiet -out "$WORK/key.pem"
openssl pkey -in "$WORK/key.pem" -pubout -out "$WORK/key.pub"
PACKAGES=$WORK/packages BASE=localhost/debian:12 expect 0 "$ROOT/scripts/image" --ci --db "$WORK/vulns.db" --policy "$WORK/policy.yaml" --key "$WORK/key.pem" \
  --reports "$WORK/reports" "$REGISTRY/bareplane:1" -- "${access[@]}"
assert_records 'any(.record == "verdict" and .pass)'
digest=$(jq -r 'select(.record == "push").digest' "$OUT")
jq_check -s 'any(.name == "bareplane-delivery")' "$WORK/reports/packages.ndjson" >/dev/null || fail "the image's SBOM lacks bareplane-delivery"
expect 0 img-sign verify --key "$WORK/key.pub" "${access[@]}" "$REGISTRY/bareplane@$digest"
proved "the CI image gets an SBOM, and is scanned, pushed and signed"

# The jobs of the GitLab template's header and the example's stages, in a project as Maven leaves it.
mkdir -p "$WORK"/project/target/surefire-reports && cd "$WORK/project"
echo '<testsuite name="a" tests="1"><testcase classname="a" name="b"/></testsuite>' >target/surefire-reports/TEST-a.xml
cp "$ROOT"/tests/fixtures/examples/{scan-policy.yaml,scan.ndjson,delivery.conf} .
install -D "$WORK/ca.crt" "$WORK/certificates/ca.crt"
container=$(buildah from --quiet --cert-dir "$WORK/certificates" --authfile "$WORK/config.json" "docker://$REGISTRY/bareplane:1")
in_image() { buildah run --volume "$PWD:/project" --workingdir /project "$container" sh -ec "$1"; }
template_job() {
  sed -n "/^#   $1:/,/script:/s/.*script: //p" "$ROOT/scripts/ci/bareplane.gitlab-ci.yml" |
    python3 -c 'import sys, yaml; print(*yaml.safe_load(sys.stdin), sep=" && ")'
}
stages() { python3 -c 'import sys, yaml; print(*(stage["run"] for stage in yaml.safe_load(sys.stdin)["stages"] if stage["name"] in sys.argv), sep="\n")' "$@" <"$ROOT/tests/fixtures/examples/ci.yaml"; }
expect 0 in_image "export CI_COMMIT_SHA=a1 CI_COMMIT_SHORT_SHA=a1 && $(template_job gate) && $(stages gates) && git --version && buildah --version && image-pipeline --version && chart-push --version"
expect 1 in_image "$(template_job scan)"
assert_stderr "upgrade th"
stages gates image deploy | expect 0 pipe-check
proved "the CI image runs the template's jobs and the example's gate"

DPKG_DEB_COMPRESSOR_TYPE=none expect 0 "$ROOT/scripts/release" --key "$WORK/key.pem" --arch "$(dpkg --print-architecture)" --package bareplane-common "$WORK/release"
cd "$WORK/release"
expect 0 openssl dgst -sha256 -verify "$WORK/key.pub" -signature SHA256SUMS.sig SHA256SUMS
expect 0 sha256sum --check SHA256SUMS
[ "$(wc -l <"$OUT")" = 3 ] || fail "not a package, a tar file and an SBOM"
jq_check 'any(.components[]; .name == "clap") and all(.components[]; .name != "rdkafka")' ./*.cdx.json >/dev/null || fail "the SBOM is not that of the package"
tar -xf ./*.tar.gz -C "$TREE/usr/local" --strip-components=1
expect 0 in_tree "$TREE" sh -c 'bareplane-retry -- bareplane inventory validate /usr/local/share/bareplane/examples/platform.yaml'
proved "a release has signed checksums, and its tar file works below /usr/local"
