#!/bin/bash
# What our own scripts and recipes pipe from command to command fits, and bash agrees on what is a script.
# Weight: 1
# Suite: smoke
. "$(dirname "$0")/../lib.sh"
requires jq
PATH=$BAREPLANE_BIN:$PATH
cd "$ROOT"

mapfile -t scripts < <(grep -rlE --exclude='*.y*ml' --exclude='*.groovy' '^#!/bin/(ba)?sh' scripts tests/{demo,labs} tests/e2e/*/*.sh)
expect 0 pipe-check "${scripts[@]}"
assert_records 'all(.status != "fail" and .status != "unknown")'
proved "${#scripts[@]} scripts fit"

# The recipes, as somebody copies them from the page.
for name in orders feeds gate balancer; do
  sed -n "/^\.\\\\\" recipe: $name\$/,/^\.fi\$/p" man/bareplane-recipes.7 |
    sed '1,/^\.nf$/d; /^\.fi$/d; s/\\-/-/g; s/\\e/\\/g; s/\\&//g; s/\\(aq/'\''/g' >"$WORK/$name"
  [ -s "$WORK/$name" ] || fail "no recipe $name"
done
expect 0 pipe-check "$WORK"/{orders,feeds,gate,balancer}
proved "the recipes fit"

# A script that was cut off anywhere is refused by both, or read by both.
script=scripts/cluster-up
lines=$(wc -l <"$script")
for ((n = 30; n < lines; n += 7)); do
  head -n "$n" "$script" >"$WORK/part"
  ours=0 bashs=0
  bash -n "$WORK/part" 2>/dev/null || bashs=1
  pipe-check "$WORK/part" >"$OUT" || ours=1
  [ "$ours" = "$bashs" ] || fail "bash says $bashs of the first $n lines of $script, pipe-check $ours"
done
proved "bash reads what pipe-check reads"
