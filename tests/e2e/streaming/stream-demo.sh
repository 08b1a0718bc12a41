#!/bin/bash
# A small run of the streaming demo: SQLite to windows to a lake, with commands killed at random and every count
# verified.
# Weight: 0.75
. "$(dirname "$0")/../lib.sh"
for script in scripts/demo tests/demo/stream-demo scripts/stream-up; do
  expect 0 "$ROOT/$script" --help
  grep -q "$script \[--" "$OUT" || fail "$script --help does not show how it is used"
done
expect 0 "$ROOT/tests/demo/stream-demo" --rows 20000
grep -q 'Every count adds up' "$OUT" || fail "it does not say that its counts add up"
[ "$(grep -o '^[0-9]* commands' "$OUT" | cut -d' ' -f1)" -ge 1 ] || fail "no command was killed"
proved "$(grep -o '^[0-9]* commands were killed. Every count adds up' "$OUT")"
