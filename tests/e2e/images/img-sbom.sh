#!/bin/bash
# img-sbom finds the same packages as dpkg, rpm, pip, npm and go report, in file trees and in images.
# Weight: 0.75
# Needs: root, need_debian_tree, need gpg=gpg, need_registry, need_packages, need_sbom_validators, need_go
. "$(dirname "$0")/../lib.sh"
uses oracles packages registry
{ need_registry && need_packages && need_sbom_validators; } || skip "the packages are missing"
debian=$(packages_debian) || skip "the Debian tree is missing"
PATH=$BAREPLANE_BIN:$PATH
cd "$WORK"
trap 'status=$?; registry_down "$WORK"; end_test "$status"' EXIT

# assert_packages LABEL FILTER: the jq FILTER over the package records prints the lines of `wanted`, in any order.
assert_packages() {
  jq -r "select(.record == \"package\") | $2" "$OUT" | LC_ALL=C sort >found
  LC_ALL=C sort wanted >sorted
  [ -s sorted ] || fail "$1: the oracle lists no package"
  diff found sorted >differ || fail "$1: $(head -5 differ)"
}

"$PACKAGES/pip/bin/pip" list --path "$PACKAGES/python" --format json | jq -r '.[] | "\(.name) \(.version)"' >wanted
expect 0 img-sbom "tree:$PACKAGES/python"
assert_packages pip 'select(.type == "pypi") | "\(.name) \(.version)"'
objcopy --dump-section .dep-v0=crates "$PACKAGES/python/bin/uv-build" /dev/null 2>/dev/null
python3 -c 'import json, zlib; [print(p["name"], p["version"]) for p in json.loads(zlib.decompress(open("crates", "rb").read()))["packages"] if p.get("kind") != "build"]' >wanted
assert_packages "cargo auditable" 'select(.type == "cargo") | "\(.name) \(.version)"'
proved "pip's distributions and the crates of a Rust binary are found: $(wc -l <wanted)"

npm ls --prefix "$PACKAGES/node" --all --json | jq -r '.. | .dependencies? // empty | to_entries[] | "\(.key) \(.value.version)"' | sort -u >wanted
expect 0 img-sbom "tree:$PACKAGES/node"
assert_packages npm 'select(.type == "npm") | "\(.name) \(.version)"'

# go version -m: tab, `dep`, module, version; a replacement follows its module.
modules() { go_build_info "$1" | awk -F'\t' '$2 == "mod" || $2 == "dep" { print $3, $4 }'; }
go_build_info() { "$GO" version -m "$1"; }
need_go
modules "$PACKAGES/node/node_modules/esbuild-linux-64/bin/esbuild" >wanted
echo "stdlib 1.16.3" >>wanted
assert_packages "Go before 1.18" 'select(.type == "golang") | "\(.name) \(.version)"'
expect 0 img-sbom "tree:$PACKAGES/go"
assert_records 'any(.name == "example.com/dep" and .version == "(devel)" and .replace == "example.com/dep v1.0.0 => ../dep")'
assert_records "any(.name == \"stdlib\" and .version == \"$(go_build_info "$PACKAGES/go/app" | sed -n '1s/.*: go//p')\")"
proved "npm packages and Go modules are found, in old and new binaries and with a replacement"

for form in sqlite:rpm bdb_ro:rpm-bdb; do
  rpm --root "$PACKAGES/${form#*:}" --dbpath /var/lib/rpm --define "_db_backend ${form%:*}" -qa \
    --qf '%{NAME} %{EPOCHNUM}:%{VERSION}-%{RELEASE} %{ARCH} %{SOURCERPM}\n' 2>/dev/null | grep -v ^gpg-pubkey | sed 's/ 0:/ /' >wanted
  expect 0 img-sbom "tree:$PACKAGES/${form#*:}"
  assert_packages "rpm ${form%:*}" '"\(.name) \(.version) \(.purl | capture("arch=(?<a>[^&]+)").a) \(.source_name)-\(.source_version).src.rpm"'
  assert_records 'all(.[]; .distro == "rocky-9.3")'
done
proved "rpm's packages in SQLite and Berkeley DB, with epoch and source"

dpkg-query --admindir="$debian/var/lib/dpkg" -W -f '${db:Status-Status} ${Package} ${Version} ${Architecture} ${source:Package} ${source:Version}\n' |
  sed -n 's/^installed //p' >wanted
# Two layers: the distribution, then the application.
mkdir image
tar -C "$debian" -cf image/base.tar etc/os-release usr/lib/os-release var/lib/dpkg usr/lib/python3
tar -C "$PACKAGES" -cf image/app.tar python java/app.jar java/lib
docker_archive image base.tar app.tar
expect 0 img-sbom --cache cache docker-archive:image/app.docker.tar
cp "$OUT" first
assert_packages dpkg 'select(.type == "deb") | "\(.name) \(.version) \(.purl | capture("arch=(?<a>[^&]+)").a) \(.source_name) \(.source_version)"'
assert_records 'all(.[] | select(.type == "deb"); .layer.index == 0 and .distro == "debian-12")'
assert_records 'all(.[] | select(.type == "cargo" or .type == "maven"); .layer.index == 1 and .layer.created_by == "app.tar")'
assert_records '[.[] | select(.name == "org.apache.logging.log4j:log4j-core") | .location] == ["java/app.jar!/BOOT-INF/lib/log4j-core-2.14.1.jar", "java/lib/log4j-core-2.14.1.jar"]'
assert_records 'any(.name == "javax.inject:javax.inject" and .confidence == "low")'
proved "$(wc -l <wanted) dpkg packages are found in an image, each with its layer, and each Java archive at all its locations"

expect 0 img-sbom --cache cache docker-archive:image/app.docker.tar
cmp -s first "$OUT" || fail "cached layers give another result"
for format in cyclonedx spdx; do
  expect 0 img-sbom --cache cache --format "$format" docker-archive:image/app.docker.tar
  cp "$OUT" "app.$format.json"
  expect 0 img-sbom --cache cache --format "$format" docker-archive:image/app.docker.tar
  cmp -s "app.$format.json" "$OUT" || fail "$format: other bytes the second time"
  validate_sbom "$format" "app.$format.json" >differ || fail "$format: $(head -3 differ)"
done
proved "cached results are identical; CycloneDX and SPDX output is valid and reproducible"

registry_up "$WORK"
skopeo_do "$WORK" copy -q docker-archive:image/app.docker.tar "docker://$REGISTRY/team/app:1"
expect 0 img-sbom --auth-file config.json --ca-file ca.crt "docker://$REGISTRY/team/app:1"
diff <(jq -c 'select(.record == "package")' first) <(jq -c 'select(.record == "package")' "$OUT") >differ || fail "from a registry: $(head -3 differ)"
echo '{}' >nobody.json
expect 2 img-sbom --auth-file nobody.json --ca-file ca.crt "docker://$REGISTRY/team/app:1"
assert_stderr 'hint: use --login'
proved "a compressed image in a registry has the same packages, and needs credentials"
