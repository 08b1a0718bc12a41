# shellcheck shell=bash
# Small vulnerability feeds in the directory `mirror`, for feed-mirror.py and `vulndb-build --feed-mirror`.

osv=mirror/osv-vulnerabilities.storage.googleapis.com

# publish HOST/PATH: writes standard input to the mirror.
publish() { mkdir -p "mirror/${1%/*}" && cat >"mirror/$1"; }
# publish_osv ECOSYSTEM ID: publishes an export whose only entry is about npm's package `a`.
publish_osv() {
  mkdir -p "$osv/$1"
  echo "{\"id\": \"$2\", \"affected\": [{\"package\": {\"ecosystem\": \"npm\", \"name\": \"a\"}, \"versions\": [\"1.0.0\"]}]}" >entry.json
  python3 -m zipfile -c "$osv/$1/all.zip" entry.json
}

# Publishes every feed of `--fetch all`.
publish_feeds() {
  publish_osv npm CVE-2026-1
  for ecosystem in AlmaLinux Alpaquita Bitnami Chainguard CRAN crates.io Echo Go Julia Mageia Maven MinimOS NuGet openEuler openSUSE \
    Packagist PyPI 'Red Hat' 'Rocky Linux' RubyGems SUSE Ubuntu Wolfi; do
    cp -r "$osv/npm" "$osv/$ecosystem"
  done
  echo '{"distroversion": "edge", "packages": [{"pkg": {"name": "musl", "secfixes": {"1.2-r1": ["CVE-2026-2"]}}}]}' |
    publish secdb.alpinelinux.org/edge/main.json
  echo '{"distroversion": "v3.3", "packages": {}}' | publish secdb.alpinelinux.org/v3.3/main.json
  echo '{"tar": {"CVE-2026-2": {"releases": {"trixie": {"status": "open"}}}, "CVE-2026-9": {"releases": 7}}}' |
    publish security-tracker.debian.org/tracker/data/json
  for release in 2/core/latest al2023/core/mirrors/latest; do
    echo https://cdn.amazonlinux.com/guids/1/ | publish "cdn.amazonlinux.com/$release/x86_64/mirror.list"
  done
  echo '<repomd><data type="updateinfo"><location href="repodata/u.xml.gz"/></data></repomd>' | publish cdn.amazonlinux.com/guids/1/repodata/repomd.xml
  echo '<updates><update type="security"><id>ALAS-1</id><package name="tar" version="1" release="2.amzn2023"/></update></updates>' | gzip |
    publish cdn.amazonlinux.com/guids/1/repodata/u.xml.gz
  echo '<oval_definitions><definition id="oval:com.oracle.elsa:def:1"><title>ELSA-1: tar</title><criteria>
    <criterion comment="Oracle Linux 9 is installed"/><criterion comment="tar is earlier than 0:1-2.el9"/></criteria></definition></oval_definitions>' |
    python3 -c 'import bz2, sys; sys.stdout.buffer.write(bz2.compress(sys.stdin.buffer.read()))' |
    publish linux.oracle.com/security/oval/com.oracle.elsa-all.xml.bz2
  for name in azurelinux-3.0 cbl-mariner-2.0; do
    echo '<oval_definitions><definition id="oval:com.microsoft.azurelinux:def:1"><reference ref_id="CVE-2026-3"/><criterion test_ref="t"/></definition>
      <test id="t"><object object_ref="o"/><state state_ref="s"/></test><object id="o"><name>tar</name></object>
      <state id="s"><evr operation="less than">0:1-2.azl3</evr></state></oval_definitions>' |
      publish "raw.githubusercontent.com/microsoft/AzureLinuxVulnerabilityData/main/$name-oval.xml"
  done
  echo '{"branches": ["5.0"]}' | publish packages.broadcom.com/photon/photon_cve_metadata/photon_versions.json
  echo '[{"cve_id": "CVE-2026-4", "pkg": "tar", "cve_score": 5, "res_ver": "1-2.ph5"}]' |
    publish packages.broadcom.com/photon/photon_cve_metadata/cve_data_photon5.0.json
  for year in $(seq 2002 "$(date -u +%Y)"); do
    echo '{"vulnerabilities": [{"cve": {"id": "CVE-2026-2", "metrics": {"cvssMetricV31": [
      {"cvssData": {"vectorString": "CVSS:3.1/AV:N/AC:L/PR:N/UI:N/S:U/C:H/I:N/A:N"}}]}}}]}' | gzip |
      publish "nvd.nist.gov/feeds/json/cve/2.0/nvdcve-2.0-$year.json.gz"
  done
  echo '{"vulnerabilities": [{"cveID": "CVE-2026-2"}]}' | publish www.cisa.gov/sites/default/files/feeds/known_exploited_vulnerabilities.json
  echo today.csv.gz | publish epss.empiricalsecurity.com/epss_scores-current.csv.gz.moved
  printf 'cve,epss,percentile\nCVE-2026-2,0.5,0.9\n' | gzip | publish epss.empiricalsecurity.com/today.csv.gz
}

# Replaces two feeds by ones that cover a Java application on Debian 12.
publish_java_feeds() {
  echo '{"tar": {"CVE-2026-2": {"releases": {"bookworm": {"status": "resolved", "fixed_version": "1.0-1"}}}}}' | publish security-tracker.debian.org/tracker/data/json
  echo '{"id": "GHSA-jfh8-c2jp-5v3q", "affected": [{"package": {"ecosystem": "Maven", "name": "org.apache.logging.log4j:log4j-core"}, "versions": ["2.14.1"]}]}' >entry.json
  python3 -m zipfile -c "$osv/Maven/all.zip" entry.json
}
