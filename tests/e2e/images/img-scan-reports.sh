#!/bin/bash
# img-scan's reports are what those who read them expect: GitHub's code scanning, GitLab, Jenkins.
# Weight: 1
# Needs: need_registry, need_images, need_packages, need_report_validators
. "$(dirname "$0")/../lib.sh"
uses oracles packages registry images scanners
[ "$(id -u)" = 0 ] || skip "only root can take the network from a validator"
need_report_validators || skip "the judges of reports are missing"
cd "$WORK"

# reports NAME STATUS WORD…: scans for each of them.
reports() {
  local name=$1 form
  shift
  for form in sarif gitlab junit; do
    expect "$1" img-scan --db vulns.db --format "$form" "${@:2}"
    cp "$OUT" "$name.$form"
  done
}
# has FILE FILTER
has() { jq -e "$2" "$1" >/dev/null || fail "$1 does not say: $2"; }

vulndb-build -o vulns.db --osv "$ROOT/tests/fixtures/examples/advisories" --as-of "$(date -u +%F)" >"$OUT" 2>"$ERR"
debian_recipe image 3.0.8-1
# One thing in two places, with a name that is no address and no XML.
for place in 'srv/ä & "b" <c>' srv/plain; do
  mkdir -p "image/root/$place/Jinja2-2.10.dist-info"
  printf 'Metadata-Version: 2.1\nName: Jinja2\nVersion: 2.10\n' >"image/root/$place/Jinja2-2.10.dist-info/METADATA"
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

for form in sarif gitlab junit; do
  validate_report "$form" ./*."$form" >wrong || fail "$form: $(grep -m 3 . wrong)"
done
proved "reports keep the rules of SARIF, code scanning, GitLab and Jenkins: with findings, without, of half a scan"

has found.sarif '.runs[0].results | length == 2 and (map(.locations | length) | sort) == [1, 2]'
# What GitLab's schema demands, and its library does not miss.
has found.gitlab '.vulnerabilities | length == 2 and all(.id != "" and (.identifiers | length) > 0)'
has found.gitlab 'all(.vulnerabilities[].location; .image != null and .operating_system == "debian-12" and .dependency.version != null)'
[ "$(xmllint --xpath 'count(//failure)' found.junit)" = 2 ] || fail "JUnit's report lacks a failure"
has harmless.sarif '.runs[0].results | length == 2 and all(.suppressions[0].justification == "nobody <asks>")'
has harmless.gitlab '.vulnerabilities == []'
has unknown.gitlab '.scan.status == "failure"'
has unread.sarif '.runs[0].invocations[0] | .executionSuccessful == false and (.toolExecutionNotifications | length) == 2'
proved "each says all there is to say"
