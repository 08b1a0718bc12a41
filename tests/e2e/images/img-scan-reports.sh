#!/bin/bash
# img-scan's SARIF, GitLab and JUnit reports pass the validators for GitHub code scanning, GitLab and Jenkins.
# Weight: 1
# Needs: need_registry, need_images, need_packages, need_report_validators
. "$(dirname "$0")/../lib.sh"
uses oracles packages registry images scanners
[ "$(id -u)" = 0 ] || skip "only root can take the network from a validator"
need_report_validators || skip "the report validators are missing"
cd "$WORK"

# reports NAME STATUS ARG…: scans once per report format, expects STATUS, and writes NAME.FORMAT.
reports() {
  local name=$1 format
  shift
  for format in sarif gitlab junit; do
    expect "$1" img-scan --db vulns.db --max-db-age 36500d --format "$format" "${@:2}"
    cp "$OUT" "$name.$format"
  done
}
# assert_json FILE FILTER: the jq FILTER is true for FILE.
assert_json() { jq_check "$2" "$1" >/dev/null || fail "$1 does not match: $2"; }

vulndb-build -o vulns.db --osv "$ROOT/tests/fixtures/examples/advisories" --as-of "$(date -u +%F)" >"$OUT" 2>"$ERR"
debian_recipe image 3.0.8-1
# Install one package in two directories. One path needs escaping in both URIs and XML.
for dir in 'srv/ä & "b" <c>' srv/plain; do
  mkdir -p "image/root/$dir/Jinja2-2.10.dist-info"
  printf 'Metadata-Version: 2.1\nName: Jinja2\nVersion: 2.10\n' >"image/root/$dir/Jinja2-2.10.dist-info/METADATA"
done
reports found 0 tree:image/root
for id in CVE-2023-2650 CVE-2019-10906; do
  echo "- {id: $id, reason: 'nobody <asks>', expires: '2999-01-01'}"
done | sed '1i version: 1\nwaivers:' >ignore.yaml
reports harmless 0 --ignore ignore.yaml tree:image/root
mkdir -p image/root/app/node_modules/a
echo '{"name":"a","version":"1.0.0"}' >image/root/app/node_modules/a/package.json
reports unknown 3 tree:image/root
echo 'no archive' >image/root/app/broken.jar
reports unread 2 tree:image/root

for format in sarif gitlab junit; do
  validate_report "$format" ./*."$format" >wrong || fail "$format: $(grep -m 3 . wrong)"
done
proved "reports are valid for SARIF, code scanning, GitLab and Jenkins: with findings, with waived ones, and of incomplete scans"

assert_json found.sarif '.runs[0].results | length == 2 and (map(.locations | length) | sort) == [1, 2]'
# GitLab's schema requires these fields, but its library does not check them.
assert_json found.gitlab '.vulnerabilities | length == 2 and all(.id != "" and (.identifiers | length) > 0)'
assert_json found.gitlab 'all(.vulnerabilities[].location; .image != null and .operating_system == "debian-12" and .dependency.version != null)'
[ "$(xmllint --xpath 'count(//failure)' found.junit)" = 2 ] || fail "JUnit's report lacks a failure"
assert_json harmless.sarif '.runs[0].results | length == 2 and all(.suppressions[0].justification == "nobody <asks>")'
assert_json harmless.gitlab '.vulnerabilities == []'
assert_json unknown.gitlab '.scan.status == "failure"'
assert_json unread.sarif '.runs[0].invocations[0] | .executionSuccessful == false and (.toolExecutionNotifications | length) == 2'
proved "each report contains the findings, waivers and scan failures"
