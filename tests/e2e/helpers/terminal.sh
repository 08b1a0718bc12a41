#!/bin/bash
# A slow command shows a progress line on a terminal, and its messages have a priority in the journal.
# Weight: 0.25
. "$(dirname "$0")/../lib.sh"
cd "$WORK"
PATH=$BAREPLANE_BIN:$PATH

# on_terminal LINE: runs a line of shell in the foreground of a terminal, and saves what that receives.
on_terminal() { TERM=xterm script -qec "$1" /dev/null </dev/null >"$OUT"; }
slowly="{ sleep 5; echo '{\"a\":1}'; } | record-clean --rule 'keep: [a]'"
has_progress() { grep -q 'record-clean: running ([3-9]s)' "$OUT"; }

on_terminal "$slowly"
has_progress || fail "there is no progress line"
grep -qF $'\r\e[K{"a":1}' "$OUT" || fail "the line is not erased before the record"
on_terminal "$slowly >rows"
has_progress || fail "there is no progress line beside a file"
[ "$(cat rows)" = '{"a":1}' ] || fail "the file has more than the record"
proved "a silent command shows that it runs, and makes room for its output"

for line in "$slowly --quiet" "stty -echo; $slowly" "$slowly 2>&1 | cat"; do
  on_terminal "$line"
  grep -qF '{"a":1}' "$OUT" || fail "no record from: $line"
  ! has_progress || fail "a progress line with: $line"
done
proved "there is none with --quiet, at a password prompt, or in a log"

# systemd names the device and the inode of the journal's stream.
touch journal
JOURNAL_STREAM=$(stat -c %d:%i journal) && export JOURNAL_STREAM
record-clean --rule 'keep: [a]' absent 2>journal || true
grep -q '^<3>record-clean: .*absent' journal || fail "the error has no priority: $(cat journal)"
expect 2 record-clean --rule 'keep: [a]' absent
assert_stderr '^record-clean: .*absent'
proved "only the journal gets a priority"
