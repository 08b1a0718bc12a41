#!/bin/bash
# The pages of the status, a scan, a pipeline and the demo fit a phone and a desktop in Chromium, light and dark. Each starts
# with its verdict, loads nothing, and shows users' text as text. SCREENSHOTS=DIR keeps the pictures.
# Commands: bareplane, img-scan, scan-gate, lake-query, page-render.
# Weight: 1
# Needs: root, need_browser
[ -n "${IS_ISOLATED:-}" ] || [ "$EUID" != 0 ] || IS_ISOLATED=yes exec unshare --net "$0"
. "$(dirname "$0")/../lib.sh"
uses oracles
{ is_root && need_browser; } || skip "root or Chromium is missing"
PATH=$BAREPLANE_BIN:$PATH EXAMPLES=$ROOT/tests/fixtures/examples MARKUP='<img src=x><script>alert(1)</script>'
cd "$WORK" && ip link set lo up

expect 1 bareplane status --format html "$EXAMPLES/platform.yaml"
cp "$OUT" status.html

(cd "$EXAMPLES" && img-scan --db advisories.db --sbom packages.ndjson --at 2026-06-01T00:00:00Z) >scan.ndjson
bareplane init -q scan-policy --out policy.yaml
expect 1 scan-gate policy.yaml scan.ndjson
page-render --title "$MARKUP" "$OUT" >scan.html

bareplane init -q pipeline && sed -i 's/^name:.*/name: shop/' pipeline.yaml && echo 'page: {url: "file:pipeline.html"}' >>pipeline.yaml
jq -nc --arg markup "$MARKUP" '
  {record: "finding", status: "fail", target: "lake", why: "its last error is \($markup)", fix: "run `kafka-lag pipeline.yaml`"},
  {record: "lag", group: "shop.lake", state: "behind", lag: 1200, age_ms: 95000}' >lag.ndjson
expect 0 lake-query page --pipeline pipeline.yaml --in lag.ndjson
grep -q 'Messages waiting.*1.*200' pipeline.html || fail "the step has no lag"

PARTS=demo.ndjson
jq -nc 'range(12) | {at: (1767225600 + . * 60 | todate), missed_ms: (. * 7)}' | add_page_section "Failover" "$MARKUP" line
jq -nc '{scenario: "haproxy-killed", outage_ms: 41, failed_requests: 2, result: "ok"}' | add_page_section "Scenarios" "One run each."
jq -nc '{record: "page-part", title: "balancers", status: "pass", text: "It has run."}' | cat $PARTS - | page-render >demo.html

expect 0 "$PLAYWRIGHT" "$ROOT/tests/oracles/page_layout.py" {status,scan,pipeline,demo}.html
[ -z "${SCREENSHOTS:-}" ] || cp ./*.png "$SCREENSHOTS"
assert_records 'length == 16 and all(.overflow <= 0 and .scrolling_charts == 0 and .is_dark == (.scheme == "dark") and .contrast >= 4.5)'
assert_records 'all(.injected == 0 and .verdict_bottom < 300 and all(.headings[]; test("^[A-Z][^_]*$")))'
proved "each page fits, is legible, starts with its verdict, and has words as headings"
assert_records 'INDEX(.page) | (.status | .tiles == ["lb1", "lb2", "cp1", "cp2", "cp3", "w1", "w2"] and any(.commands[]; startswith("ssh")))
  and any(.scan.links[]; contains("/CVE-")) and (.pipeline | (.tiles | length) >= 3 and .commands == ["kafka-lag pipeline.yaml"])'
proved "hosts and steps are drawn, commands are set apart, and advisories are links"
