#!/bin/bash
# Malware flags and distributions' severity ratings reach scan-gate, in every notation that the feeds use.
# Weight: 0.5
# Suite: smoke
. "$(dirname "$0")/../lib.sh"
PATH=$BAREPLANE_BIN:$PATH
cd "$WORK"

LOW='{type: "CVSS_V3", score: "CVSS:3.1/AV:L/AC:H/PR:H/UI:R/S:U/C:L/I:N/A:N"}'
HIGH='{type: "CVSS_V3", score: "CVSS:3.1/AV:N/AC:L/PR:N/UI:N/S:U/C:N/I:N/A:H"}'
# advisory ID ECOSYSTEM PACKAGE FILTER: adds an entry without a fix, which FILTER completes.
advisory() {
  jq -cn --arg id "$1" --arg ecosystem "$2" --arg name "$3" '{$id, affected: [{package: {$ecosystem, $name},
    ranges: [{type: "ECOSYSTEM", events: [{introduced: "0"}]}]}]} | '"$4" >>feed.ndjson
}
# scan PURL…: writes the scan of these packages.
scan() {
  jq -n '{bomFormat: "CycloneDX", specVersion: "1.6", components: [$ARGS.positional[]
    | capture("(?<purl>.*/(?<name>[^/@]+)@(?<version>[^?]+).*)") + {type: "library"}]}' --args "$@" >sbom.json
  expect 0 img-scan --db db --at 2026-06-02T00:00:00Z --sbom sbom.json
  cp "$OUT" scan
}
# assert_severities PURL SEVERITY…: the package's findings, sorted by ID, have these severities.
assert_severities() {
  scan "$1"
  assert_records "map(select(.record == \"finding\")) | sort_by(.check) | map(.severity) | join(\" \") == \"${*:2}\""
}
gate() { printf 'version: 1\nexploited: as_others\n%b\n' "$2" >policy.yaml && expect "$1" scan-gate --at 2026-06-02T00:00:00Z policy.yaml scan; }
deb() { echo "pkg:deb/${1%-*}/$2@1.0-1?distro=$1&upstream=$2"; }
rpm() { echo "pkg:rpm/$1/$3@1.0-1?distro=$2&upstream=$3-1.0-1.src.rpm"; }

advisory MAL-2026-1 npm by-id .
advisory GHSA-2 npm by-alias '.aliases = ["MAL-2026-2"]'
advisory GHSA-3 npm by-cwe ".database_specific = {cwe_ids: [\"CWE-506\"], severity: \"LOW\"} | .severity = [$LOW]"
advisory GHSA-4 npm by-title '.summary = "Malware in by-title"'
advisory X-5 npm by-origin '.database_specific["malicious-packages-origins"] = []'
advisory X-6 npm by-category '.affected[0].database_specific.categories = ["malicious"]'
advisory X-7 npm by-other-feed '.aliases = ["GHSA-3"] | .affected[0].ecosystem_specific.severity = "low"'
advisory GHSA-8 npm victim ".summary = \"Malicious input crashes victim\" | .severity = [$LOW]"
advisory GHSA-9 npm unrated .
advisory ALSA-2026:1 AlmaLinux:9 alma '.summary = "Important: alma security update"'
advisory ALSA-2026:2 AlmaLinux:9 alma '.summary = "Low: alma:2 security update"'
advisory ALSA-2026:3 AlmaLinux:9 alma '.summary = "alma security update (Critical)"'
advisory RLSA-2026:1 'Rocky Linux:9' rocky ".summary = \"Moderate: rocky security update\" | .severity = [$HIGH]"
advisory RHSA-2026:1 'Red Hat:enterprise_linux:9::baseos' rhel \
  ".references = [{url: \"https://example.org/security/updates/classification/#important\"}] | .severity = [$LOW]"
advisory SUSE-SU-2026:1-1 'SUSE:Linux Enterprise Server 15 SP6' suse '.database_specific.severity = "important"'
advisory MGASA-2026-1 Mageia:9 mageia '.affected[0].ecosystem_specific.severity = "Critical"'
advisory UBUNTU-CVE-2026-1 Ubuntu:24.04:LTS ubuntu '.upstream = ["CVE-2026-1"] | .affected[0].ecosystem_specific.ubuntu_priority = "high"'
advisory LSN-1 Ubuntu:24.04:LTS ubuntu '.upstream = ["CVE-2026-1"]'
advisory USN-1-1 Ubuntu:24.04:LTS ubuntu '.upstream = ["CVE-2026-2", "CVE-2026-3"] | .affected[0].database_specific.cves_map.cves =
  [{id: "CVE-2026-2", severity: [{type: "Ubuntu", score: "low"}]}, {id: "CVE-2026-3", severity: [{type: "Ubuntu", score: "critical"}]}]'
advisory DEBIAN-1 Debian:12 debian '.affected[0].ecosystem_specific.urgency = "high"'
advisory DEBIAN-2 Debian:12 debian ".affected[0].ecosystem_specific.urgency = \"not yet assigned\" | .severity = [$LOW]"
advisory X-10 npm scored ".affected[0].severity = [$HIGH]"
advisory X-11 npm scored '.severity = [{type: "CVSS_V2", score: "AV:N/AC:L/Au:N/C:P/I:P/A:P"}]'
advisory X-12 npm scored ".severity = [{type: \"CVSS_V4\", score: \"CVSS:4.0/AV:N\"}, $HIGH]"
advisory X-13 npm scored ".severity = [$HIGH | .score += \"/E:H/RL:U/RC:C\"]"
echo '{"tracked": {"CVE-2026-4": {"releases": {"bookworm": {"status": "open", "urgency": "high**"}}}}}' >tracker.json
printf '[01 Jun 2026] DSA-1-1 announced - security update\n\t{CVE-2026-5}\n\t[bookworm] - announced 2.0-1 (bug #1; medium)\n' >list
expect 0 vulndb-build -o db --osv feed.ndjson --debian-tracker tracker.json --dsa list --as-of 2026-06-01

for name in by-{id,alias,cwe,title,origin,category,other-feed}; do
  assert_severities "pkg:npm/$name@1.0.0" critical
  assert_records ".[0] | .malware and .fix == \"remove $name\""
  gate 1 'max: {critical: 0, high: 0}\nonly_fixed: true'
done
assert_severities pkg:npm/victim@1.0.0 low
gate 0 'max: {critical: 0, high: 0}'
proved "malware is critical and fails the gate even without a fix; a package vulnerable to malicious input is not malware"

assert_severities "$(rpm almalinux almalinux-9.4 alma)" high low critical
gate 1 'max: {high: 0}'
assert_severities "$(rpm rocky rocky-9.4 rocky)" medium
gate 0 'max: {high: 0}'
assert_severities "$(rpm redhat rhel-9.4 rhel)" high
assert_severities "$(rpm suse sles-15.6 suse)" high
assert_severities "$(rpm mageia mageia-9 mageia)" critical
assert_severities "$(deb ubuntu-24.04 ubuntu)" high low critical
assert_severities "$(deb debian-12 debian)" high low
assert_severities "$(deb debian-12 tracked)" high
assert_severities "$(deb debian-12 announced)" medium
assert_severities pkg:npm/scored@1.0.0 high high high high
proved "a distribution's rating is read from every field that feeds use, and from every kind of CVSS vector"

assert_severities pkg:npm/unrated@1.0.0 unknown
gate 1 'max: {critical: 0, high: 0}'
gate 0 'max: {critical: 0, unknown: 1}'
gate 1 'max: {critical: 0, unknown: 0}'
proved "an unknown severity does not pass a limit silently"

# Written by a release that knew neither malware nor the titles of errata.
cp "$ROOT/tests/fixtures/examples/unrated.db" db
assert_severities pkg:npm/by-id@1.0.0 critical
assert_severities pkg:npm/by-alias@1.0.0 critical
assert_severities "$(rpm almalinux almalinux-9.4 alma)" high
proved "malware and errata ratings are also recognized in a database of an earlier release"

echo 'cveID,vendorProject' >kev.csv
: >epss.csv
for list in kev epss; do
  expect 2 vulndb-build -o db --osv feed.ndjson "--$list" "$list.csv"
  assert_stderr "lists no CVE"
done
proved "an empty list of exploited vulnerabilities or scores is refused"
