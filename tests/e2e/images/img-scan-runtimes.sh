#!/bin/bash
# Runtimes outside any package, and conda environments, are matched with the advisories of their projects.
# Weight: 0.5
. "$(dirname "$0")/../lib.sh"
cd "$WORK"

# advisory ID ECOSYSTEM NAME FIXED
advisory() {
  jq -nc '$ARGS.positional as [$id, $ecosystem, $name, $fixed] |
    {$id, affected: [{package: {$ecosystem, $name}, ranges: [{type: "ECOSYSTEM", events: [{introduced: "0"}, {$fixed}]}]}]}' --args "$@"
}
put() { mkdir -p "${1%/*}" && cat >"$1"; }
# conda_package NAME VERSION BUILD
conda_package() { jq -n '$ARGS.positional as [$name, $version, $build] | {$name, $version, $build}' --args "$@" | put "conda/opt/conda/conda-meta/$1-$2-$3.json"; }
{ advisory CVE-1 PyPI torch 2.2.0 && advisory CVE-2 PyPI idna 3.7 && advisory CVE-3 PyPI zlib 9; } >pypi.ndjson
{ advisory CVE-4 Bitnami java 8.0.461 && advisory CVE-5 Bitnami python 3.12.9; } >bitnami.ndjson
expect 0 vulndb-build -o pypi.db --osv pypi.ndjson --as-of "$(date -u +%F)"
expect 0 vulndb-build -o all.db --osv pypi.ndjson --osv bitnami.ndjson --as-of "$(date -u +%F)"

echo 'JAVA_VERSION="1.8.0_452"' | put java/opt/java/release
expect 0 img-scan --db all.db tree:java
assert_records '[.[].check // empty] == ["CVE-4"]'
expect 3 img-scan --db pypi.db tree:java
assert_stderr 'the feed bitnami'
cp -r java mixed
printf 'Name: idna\nVersion: 3.6\n' | put mixed/usr/lib/python3/site-packages/idna-3.6.dist-info/METADATA
expect 0 img-scan --db pypi.db tree:mixed
assert_stderr 'the feed bitnami'
assert_records '[.[].check // empty] == ["CVE-2"] and (.[-1].unread | length) == 1'
echo 'JAVA_VERSION="1.8.0_462"' | put java/opt/java/release
expect 0 img-scan --db all.db tree:java
assert_records '.[0].findings == 0'
proved "a Java runtime is compared by its update number, and is named as unchecked without Bitnami's feed"

conda_package pytorch 2.1.0 py312_0
printf 'Name: torch\nVersion: 2.1.0\n' | put conda/opt/conda/lib/python3.12/site-packages/torch-2.1.0.dist-info/METADATA
conda_package idna 3.6 pyhd8ed1ab_0
conda_package python 3.12.8 h9e4cc4f_1_cpython
conda_package zlib 1.3.1 hb9d3cd8_2
expect 0 img-scan --db all.db tree:conda
assert_records '[.[].check // empty] | sort == ["CVE-1", "CVE-2", "CVE-5"]'
assert_stderr 'no feed covers them: zlib$'
expect 0 img-scan --db pypi.db tree:conda
assert_stderr 'no feed covers them: zlib$'
assert_stderr 'lacks the feed bitnami .*: python$'
proved "a conda environment is scanned, and the packages without a feed are named"
