#!/bin/bash
# What a scan cannot know is named, and what a feed says about sources and architectures is used.
# Weight: 0.25
# Needs: need zstd=zstd
. "$(dirname "$0")/../lib.sh"
requires zstd jq
PATH=$BAREPLANE_BIN:$PATH
cd "$WORK"

# advisory ID ECOSYSTEM NAME FIXED [FILTER]: adds an entry, whose `affected` the jq filter edits.
advisory() {
  jq -nc --arg id "$1" --arg ecosystem "$2" --arg name "$3" --arg fixed "$4" '{$id, modified: (now | todate),
    affected: [{package: {$ecosystem, $name}, ranges: [{type: "ECOSYSTEM", events: [{introduced: "0"}, {$fixed}]}]} | '"${5:-.}]}" >>feed.ndjson
}
advisory CVE-2026-1 Ubuntu:24.04:LTS openssl 3.0.13-0ubuntu3.5 '.ecosystem_specific.binaries = [{binary_name: "libssl3t64", binary_version: "3.0.13-0ubuntu3.5"}]'
advisory CVE-2026-2 Chainguard curl 8.1.0-r1 '.package.purl = "pkg:apk/chainguard/curl?arch=x86_64"'
advisory CVE-2026-2 Chainguard curl 8.1.0-r3 '.package.purl = "pkg:apk/chainguard/curl?arch=aarch64"'
advisory CVE-2026-3 Maven org.springframework:spring-web 6.0.0
advisory CVE-2026-4 Maven io.ratpack:ratpack-core 1.7.5
advisory CVE-2026-5 Maven com.google.zxing:core 3.0.0
expect 0 vulndb-build -o db --osv feed.ndjson

mkdir -p chiselled/{etc,var/lib/chisel,app}
printf 'ID=ubuntu\nVERSION_ID="24.04"\n' >chiselled/etc/os-release
jq -nc '{jsonwall: "1.0", schema: "1.0", count: 3}, {kind: "package", name: ("libc6", "libssl3t64"), version: "3.0.13-0ubuntu3.4", arch: "amd64"}' |
  zstd -q >chiselled/var/lib/chisel/manifest.wall
echo sphinx >chiselled/app/requirements.txt
expect 0 img-scan --db db --max-db-age 36500d tree:chiselled
assert_records 'map(.check // .sets[0].packages) == ["CVE-2026-1", 2] and .[0].package.name == "libssl3t64" and .[1].unread[0].location == "app/requirements.txt"'
proved "a chiselled Ubuntu is matched by source package, beside requirements that nobody installed"

scan_curl() { jq -n --arg purl "pkg:apk/chainguard/curl@8.1.0-r2?arch=$1&distro=chainguard-20230214" '{bomFormat: "CycloneDX", components: [{$purl}]}' | img-scan --db db --sbom -; }
expect 0 scan_curl x86_64
assert_records 'last.findings == 0'
expect 0 scan_curl aarch64
assert_records '.[0].want == "8.1.0-r3"'
proved "each architecture has its own fix"

mkdir jars gradle && touch A.class
for name in ratpack-core-1.7.{0,5} core-1.0; do python3 -m zipfile -c "gradle/$name.jar" A.class; done
expect 0 img-scan --db db tree:gradle
assert_records 'map(select(.check) | [.check, .file, .want]) == [["CVE-2026-4", "ratpack-core-1.7.0.jar", "1.7.5"]]'
assert_records 'last | .sets[0].packages == 2 and .guessed == ["core-1.0.jar"]'
proved "a jar that does not reveal its group is matched by an artifact that names its project, and by no other"

for name in spring-web-6.1.0 unheard-of-1.0; do python3 -m zipfile -c jars/$name.jar A.class; done
expect 0 img-scan --db db tree:jars
assert_records 'last | .sets[0].packages == 1 and .guessed == ["unheard-of-1.0.jar"]'
assert_stderr 'unheard-of-1.0.jar: not checked'
cp "$OUT" scan
printf 'version: 1\nexploited: deny\n' >policy.yaml
expect 3 scan-gate policy.yaml scan
assert_stderr 'exploited vulnerabilities is missing'
for age in 1:0 30:3; do
  jq -n --argjson days "${age%:*}" '{dateReleased: (now - $days * 86400 | todate), vulnerabilities: [{cveID: "CVE-2026-3"}]}' >kev.json
  expect 0 vulndb-build -o db --osv feed.ndjson --kev kev.json
  img-scan -q --db db tree:jars | expect "${age#*:}" scan-gate policy.yaml
done
proved "a guess that no feed confirms is not counted as checked, and a rule on exploits needs a current list"
