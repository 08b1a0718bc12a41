#!/bin/bash
# pipe-check accepts the pipelines in the repository's scripts and recipes, and agrees with `bash -n` on syntax errors.
# Weight: 1
# Suite: smoke
. "$(dirname "$0")/../lib.sh"
requires jq
PATH=$BAREPLANE_BIN:$PATH
cd "$ROOT"

mapfile -t scripts < <(grep -rlE --exclude='*.y*ml' --exclude='*.groovy' '^#!/bin/(ba)?sh' scripts tests/{demo,labs} tests/e2e/*/*.sh)
expect 0 pipe-check "${scripts[@]}"
assert_records 'all(.status != "fail" and .status != "unknown")'
proved "${#scripts[@]} scripts pass pipe-check"

# Extract the recipes from the man page, as a reader would copy them.
for name in orders feeds gate balancer; do
  sed -n "/^\.\\\\\" recipe: $name\$/,/^\.fi\$/p" man/bareplane-recipes.7 |
    sed '1,/^\.nf$/d; /^\.fi$/d; s/\\-/-/g; s/\\e/\\/g; s/\\&//g; s/\\(aq/'\''/g' >"$WORK/$name"
  [ -s "$WORK/$name" ] || fail "no recipe $name"
done
expect 0 pipe-check "$WORK"/{orders,feeds,gate,balancer}
proved "the recipes pass pipe-check"

# bash and pipe-check must both accept, or both reject, each truncated copy of a script.
script=scripts/examples/build-cluster
lines=$(wc -l <"$script")
for ((n = 30; n < lines; n += 7)); do
  head -n "$n" "$script" >"$WORK/part"
  pipe_check_failed=0 bash_failed=0
  bash -n "$WORK/part" 2>/dev/null || bash_failed=1
  pipe-check "$WORK/part" >"$OUT" || pipe_check_failed=1
  [ "$pipe_check_failed" = "$bash_failed" ] || fail "first $n lines of $script: bash status $bash_failed, pipe-check status $pipe_check_failed"
done
proved "bash and pipe-check agree on truncated scripts"
