#!/bin/bash
# A first scan: vulndb-build downloads every feed from a mirror into the default place, refreshes only what has changed,
# survives feeds that fail, and shares the database through a registry, signed.
# Weight: 0.75
# Needs: need_registry
. "$(dirname "$0")/../lib.sh"
uses registry feeds
requires docker-registry
cd "$WORK"
export XDG_CACHE_HOME=$WORK/cache DOCKER_CONFIG=$WORK
unset BAREPLANE_VULNDB
database=$WORK/cache/bareplane/vulns.db

publish_feeds
port=$(free_port)
python3 "$ROOT/tests/servers/feed-mirror.py" "$port" mirror requests 2>mirror.log &
mirror_pid=$!
trap 'status=$?; kill "$mirror_pid" 2>/dev/null || true; registry_down "$WORK"; end_test "$status"' EXIT
within 20 is_listening "$port"
fetch() { vulndb-build --feed-mirror "http://127.0.0.1:$port" --tries 2 --fetch "$@"; }
scan_options=()
# scan PURL…: scans a list of these packages with the default database.
scan() {
  jq -n '{bomFormat: "CycloneDX", components: [$ARGS.positional[] | {purl: .}]}' --args "$@" | img-scan --sbom - "${scan_options[@]}"
}

expect 2 scan pkg:npm/a@1.0.0
assert_stderr 'vulndb-build --fetch all'
touch "$osv/npm/all.zip.cut"
expect 0 fetch all
assert_records '.[0] | (.feeds | length) == 33 and .failed_feeds == [] and .rejected == 1'
assert_stderr 'CVE-2026-9: the entry is rejected'
# On this day none of these releases has reached its end of life.
scan_options=(--at 2026-12-01T00:00:00Z)
expect 0 scan pkg:npm/a@1.0.0 'pkg:apk/alpine/musl@1.2-r0?distro=3.24.0_alpha20260101' 'pkg:deb/debian/tar@1-1?distro=debian-13' \
  pkg:rpm/{'amazon/tar@1-1.amzn2023?distro=amzn-2023','oracle/tar@1-1.el9?distro=ol-9.6'} \
  pkg:rpm/{'azurelinux/tar@1-1.azl3?distro=azurelinux-3.0','photon/tar@1-1.ph5?distro=photon-5.0'}
assert_records '[.[].matched.feed // empty] | length == 7 and contains(["alpine", "amazon", "azurelinux", "debian", "oracle", "photon"])'
assert_records '[.[] | select(.check == "CVE-2026-2") | [.severity, .exploited, .epss_ppm]] | unique == [["high", true, 500000]]'
proved "one command gets every feed, despite a cut download, a redirect and an invalid entry"

: >requests
publish_osv npm CVE-2026-5
expect 0 fetch all
downloaded=$(grep '^200 ' requests | grep -vE '(/|mirror.list|repomd.xml|versions.json)$')
[ "$downloaded" = "200 /${osv#*/}/npm/all.zip" ] || fail "it downloaded $downloaded"
scan_options=()
expect 0 scan pkg:npm/a@1.0.0
assert_records 'any(.check == "CVE-2026-5")'
proved "a refresh downloads only the file that has changed"

kev=known_exploited_vulnerabilities.json
publish raw.githubusercontent.com/cisagov/kev-data/main/$kev <mirror/www.cisa.gov/sites/default/files/feeds/$kev
rm -r mirror/www.cisa.gov
expect 0 fetch all
proved "the list of exploited vulnerabilities has a second address"

cp "$database" before.db
echo '<html>Log in first</html>' >"$osv/npm/all.zip"
expect 2 fetch all
cmp "$database" before.db || fail "the database lost a feed"
expect 1 fetch npm,go -o first.db
assert_records '.[0] | .failed_feeds == ["npm"] and [.feeds[].name] == ["go"]'
publish_osv npm CVE-2026-5
expect 0 fetch npm,go
kill "$mirror_pid"
wait_child 20 "$mirror_pid" || true
state=$database.feeds/go/.state.json
jq '.checked_at = "2026-01-01T00:00:00Z"' "$state" >state.json && mv state.json "$state"
expect 1 fetch npm,go
assert_stderr 'the feed go stays as of 2026-01-01'
expect 3 fetch npm -o other.db
[ ! -e other.db ] || fail "a database without feeds was written"
proved "a feed that fails is named, and keeps its previous copy with its date"

registry_plain "$WORK"
for name in team other; do
  openssl genpkey -algorithm EC -pkeyopt ec_paramgen_curve:P-256 -out "$name.key" 2>/dev/null
  openssl pkey -in "$name.key" -pubout -out "$name.pub"
done
reference=$PLAIN_REGISTRY/security/vulndb
push() { vulndb-build -o built.db --osv entry.json "$@"; }
expect 2 push --push "$reference:new"
expect 0 push --as-of 2026-01-01 --push "$reference:old" --key team.key
expect 0 push --as-of 2026-02-02 --push "$reference:unsigned" --unsigned
expect 0 push --as-of 2026-02-01 --push "$reference:new" --key team.key
expect 0 img-sign verify --key team.pub "$(jq -r .ref "$OUT")"
expect 1 vulndb-build -o pulled.db --pull "$reference:new" --key other.pub
expect 1 vulndb-build -o pulled.db --pull "$reference:unsigned" --key team.pub
[ ! -e pulled.db ] || fail "a database without the key's signature was installed"
expect 0 img-push --attachments always "$reference:new" oci-archive:transfer.tar
expect 0 img-push oci-archive:transfer.tar "$PLAIN_REGISTRY/site/vulndb:new"
expect 0 vulndb-build -o pulled.db --pull "$PLAIN_REGISTRY/site/vulndb:new" --key team.pub
expect 1 vulndb-build -o pulled.db --pull "$reference:old" --key team.pub
cmp pulled.db built.db || fail "the pulled database is not the pushed one"
proved "the database crosses an air gap with its signature; an unsigned or older one is refused"
