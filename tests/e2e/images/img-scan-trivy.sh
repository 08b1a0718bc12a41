#!/bin/bash
# With the same advisories and the same image, img-scan and Trivy have the same findings, or each difference has a known
# explanation.
# Weight: 1
# Needs: need_registry, need_debian_tree, need_packages, need_trivy
. "$(dirname "$0")/../lib.sh"
uses oracles packages registry scanners
{ need_packages && need_trivy && python3 -c 'import yaml'; } || skip "Trivy or the packages are missing"
cd "$WORK"
trivy_oracle() { python3 "$ROOT/tests/oracles/trivy.py" "$@"; }

# advisory ID CVE ECOSYSTEM NAME VERSION: prints an OSV advisory that affects every version before VERSION.
advisory() {
  jq -nc '$ARGS.positional as [$id, $cve, $ecosystem, $name, $fixed] | {$id, modified: "2026-12-01T00:00:00Z", aliases: [$cve], affected: [
    {package: {$ecosystem, $name}, ranges: [{type: "ECOSYSTEM", events: [{introduced: "0"}, {$fixed}]}]}]}' --args "$@"
}
# Advisories for the installed test packages. The image also gets generated packages for the advisories of every feed.
{
  advisory GHSA-35jh-r3h4-6jhm CVE-2021-23337 npm lodash 4.17.21
  advisory GHSA-vh95-rmgr-6w4m CVE-2020-7598 npm minimist 0.2.1
  advisory GO-2022-0493 CVE-2022-29526 Go golang.org/x/sys 0.0.0-20220412211240-33da011f77ad
  advisory PYSEC-2021-66 CVE-2020-28493 PyPI jinja2 2.11.3
} >own.ndjson
feeds=(own.ndjson "$ROOT/tests/fixtures/examples/advisories")
if is_supplied BAREPLANE_CORPUS public-feeds; then
  for feed in go-vulndb pypa debian-changelog; do
    tar -xJf "$BAREPLANE_CORPUS/advisories/$feed.tar.xz"
    feeds+=("$feed")
  done
fi
trivy_oracle advisories advisories "${feeds[@]}"
trivy_oracle packages made advisories
mkdir image
tar -C made -cf image/made.tar .
tar -C "$PACKAGES" --exclude=uv-build -cf image/installed.tar python node java/app.jar java/lib go/app
docker_archive image made.tar installed.tar

{ trivy_database trivy advisories && trivy_scan trivy image/app.docker.tar; } >trivy.json 2>trivy.log &
trivy_pid=$!
expect 0 vulndb-build -o vulns.db "${feeds[@]/#/--osv=}" --as-of "$(date -u +%F)"
expect 0 img-scan --db vulns.db --allow-gaps docker-archive:image/app.docker.tar
wait "$trivy_pid" || fail "Trivy fails: $(tail -3 trivy.log)"
trivy_oracle compare advisories trivy.json trivy.log "$OUT" >compared || fail "$(grep -c ^unexplained compared) differences: $(grep -m 9 ^unexplained compared)"
cat compared
proved "$(head -1 compared)"
