#!/bin/bash
# img-scan and Trivy know the same advisories and see the same image: they find the same, or it is said why not.
# Weight: 1
# Needs: need_registry, need_yaml, need_debian_tree, need_packages, need_trivy
. "$(dirname "$0")/../lib.sh"
uses oracles packages registry scanners
{ need_packages && need_trivy && python3 -c 'import yaml'; } || skip "Trivy or the packages are missing"
cd "$WORK"
judge_scan() { python3 "$ROOT/tests/oracles/trivy.py" "$@"; }

# advisory ID CVE ECOSYSTEM NAME VERSION: every version before this one is affected.
advisory() {
  jq -nc '$ARGS.positional as [$id, $cve, $ecosystem, $name, $fixed] | {$id, modified: "2026-12-01T00:00:00Z", aliases: [$cve], affected: [
    {package: {$ecosystem, $name}, ranges: [{type: "ECOSYSTEM", events: [{introduced: "0"}, {$fixed}]}]}]}' --args "$@"
}
# What the tests' packages have, by their own tools; and what every feed there is speaks of.
{
  advisory GHSA-35jh-r3h4-6jhm CVE-2021-23337 npm lodash 4.17.21
  advisory GHSA-vh95-rmgr-6w4m CVE-2020-7598 npm minimist 0.2.1
  advisory GO-2022-0493 CVE-2022-29526 Go golang.org/x/sys 0.0.0-20220412211240-33da011f77ad
  advisory PYSEC-2021-66 CVE-2020-28493 PyPI jinja2 2.11.3
} >own.ndjson
feeds=(own.ndjson "$ROOT/tests/fixtures/examples/advisories")
if [ -n "${BAREPLANE_CORPUS:-}" ]; then
  for feed in go-vulndb pypa debian-changelog; do
    tar -xJf "$BAREPLANE_CORPUS/advisories/$feed.tar.xz"
    feeds+=("$feed")
  done
fi
judge_scan advisories advisories "${feeds[@]}"
judge_scan packages made advisories
mkdir image
tar -C made -cf image/made.tar .
tar -C "$PACKAGES" --exclude=uv-build -cf image/installed.tar python node java/app.jar java/lib go/app
docker_archive image made.tar installed.tar

{ trivy_database trivy advisories && trivy_scan trivy image/app.docker.tar; } >theirs.json 2>theirs.log &
theirs=$!
expect 0 vulndb-build -o vulns.db "${feeds[@]/#/--osv=}" --as-of "$(date -u +%F)"
expect 0 img-scan --db vulns.db --allow-gaps docker-archive:image/app.docker.tar
wait "$theirs" || fail "Trivy fails: $(tail -3 theirs.log)"
judge_scan compare advisories theirs.json theirs.log "$OUT" >compared || fail "$(grep -c ^unexplained compared) differences: $(grep -m 9 ^unexplained compared)"
cat compared
proved "$(head -1 compared)"
