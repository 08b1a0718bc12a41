# shellcheck shell=bash
# Helpers for end-to-end tests. A test sources this file, reports each result with `proved`, and leaves the lab healthy.
set -euo pipefail
shopt -s inherit_errexit

# shellcheck source=tests/kit.sh
. "$(dirname "${BASH_SOURCE[0]}")/../kit.sh"
export LAB=${LAB:-bpe2e}
uses lab

WORK=$(mktemp -d)
OUT=$WORK/out
ERR=$WORK/err
trap 'end_test $?' EXIT
trap 'echo "cut off at: $BASH_COMMAND"; exit 143' TERM INT

lab() { "$ROOT/tests/labs/ha-lab" "$@"; }

MISSING_ORACLES=

end_test() {
  local status=$1
  trap - EXIT
  [ "$status" != 0 ] || [ -z "$MISSING_ORACLES" ] || { echo "skipped: all checks passed, but these oracles are missing:$MISSING_ORACLES" && status=77; }
  if [ "$status" != 0 ] && [ "$status" != 77 ]; then
    [ ! -s "$OUT" ] || sed 's/^/stdout: /' "$OUT" | tail -20
    [ ! -s "$ERR" ] || sed 's/^/stderr: /' "$ERR" | tail -20
    # A lab in an unknown state would fail the next test too.
    [ ! -d "$STATE" ] || lab down
  fi
  rm -rf "$WORK"
  exit "$status"
}

proved() { echo "proved: $* ($SECONDS s)"; }

# record_time WHAT SECONDS PROMISED: the ledger keeps a time that a manual promises, and the verdict names it if it is
# late. It fails no test, since the machine may be loaded.
record_time() { echo "timed: $1: $2 s, promised $3 s"; }

fail() {
  echo "failed: $*"
  exit 1
}

skip() {
  echo "skipped: $*"
  exit 77
}

# note_missing_oracle NAME: the test continues without the oracle, and ends as skipped. Fails with CI=true.
note_missing_oracle() {
  [ "${CI:-}" != true ] || fail "$1 is missing"
  MISSING_ORACLES+=" $1"
}

# is_supplied VARIABLE PART: whether the variable is set. It names a program or data that the tests cannot install.
# Without it, the runner counts PART of the test as a skip, also with CI=true.
is_supplied() { [ -n "${!1:-}" ] || { echo "skipped part: $2: $1 is not set" && return 1; }; }

# requires PROGRAM…: skips the test if one is missing.
requires() {
  local program
  for program; do command -v "$program" >/dev/null || skip "$program is missing"; done
}

# Starts the shared lab if necessary, and makes sure that it is healthy.
lab_ready() {
  [ "$(id -u)" = 0 ] || skip "network namespaces need root"
  requires haproxy keepalived ip socat jq "$@"
  [ -d "$STATE" ] || lab up
  lab ready 2>/dev/null || heal_lab
}

heal_lab() {
  lab heal
  lab settle 30 || fail "the lab does not settle: $(lab status 2>&1)"
}

# expect STATUS COMMAND…: runs the command and asserts its exit status. Its output is in $OUT and $ERR.
expect() {
  local want=$1 got=0
  shift
  "$@" >"$OUT" 2>"$ERR" || got=$?
  [ "$got" = "$want" ] || fail "status $got, not $want: $*"
}

# assert_records FILTER: asserts that the jq filter is true for the array of records in $OUT. See jq_check.
assert_records() {
  jq_check -s "$1" "$OUT" >/dev/null || fail "the records do not match: $1"
}

assert_stderr() { grep -q -- "$1" "$ERR" || fail "standard error does not contain: $1"; }

# conformance COMMAND…: runs the plug-ins of these commands (tests/conformance). They find their servers
# in exported variables.
conformance() {
  PATH=$BAREPLANE_BIN:$PATH PYTHONPATH=$ROOT/tests TMPDIR=$WORK python3 -B -m conformance "$@" || fail "conformance of $*"
}

# Prints a directory's entries on one line, including hidden ones.
files_in() { find "$1" -mindepth 1 -maxdepth 1 -printf '%f\n' | LC_ALL=C sort | xargs; }

# within SECONDS COMMAND…: asserts that the command succeeds in time. Waits at least a minute, to allow for a busy
# machine.
within() { wait_for $(($1 < 60 ? 60 : $1)) "${@:2}" || fail "not within $1 s: ${*:2}"; }

# random_sleep MS: sleeps for a random time of up to MS milliseconds.
random_sleep() { sleep "$(awk -v max_ms="$1" -v random="$RANDOM" 'BEGIN {print max_ms / 1000 * random / 32768}')"; }

# kill_repeatedly NAME MS COMMAND…: starts the command and kills its process NAME after up to MS milliseconds. Repeats
# until ten kills have hit, or a hundred with SOAK=1. Sets KILLED to their number.
kill_repeatedly() {
  local name=$1 max_ms=$2 rounds=10 attempts=0 status pid command
  shift 2
  [ -z "${SOAK:-}" ] || rounds=100
  KILLED=0
  while [ "$KILLED" -lt "$rounds" ]; do
    [ $((attempts++)) -lt $((rounds * 100)) ] || fail "$name finishes before it can be killed: only $KILLED kills hit"
    "$@" >"$OUT" 2>"$ERR" &
    pid=$!
    random_sleep "$max_ms"
    # The command may be a shell function, whose child is the program.
    command=$(pgrep -P "$pid" -x "$name" || true)
    [ -z "$command" ] || kill -KILL "$command" 2>/dev/null || true
    status=0
    wait "$pid" 2>/dev/null || status=$?
    case $status in
      137) KILLED=$((KILLED + 1)) ;;
      # The command finished before the kill, so shorten the delay.
      0) max_ms=$((max_ms / 2 + 1)) ;;
      *) fail "status $status" ;;
    esac
  done
}

# pause_when PID COMMAND…: lets the process run a few milliseconds at a time, and leaves it stopped as soon as the
# command succeeds, however fast either is. Fails if the process exits first.
pause_when() {
  local pid=$1 end=$((SECONDS + 60))
  shift
  while kill -STOP "$pid" 2>/dev/null; do
    ! "$@" || return 0
    [ "$SECONDS" -lt "$end" ] || fail "not within a minute: $*"
    kill -CONT "$pid"
    sleep 0.02
  done
  return 1
}

vipcheck_on() { on "$1" ha-vipcheck --url https://127.0.0.1:6443/readyz --cacert "$CA" --server-name kubernetes --vip "$VIP4" "${@:2}"; }
both_hold_vip() { vip_held_by "lb1 lb2"; }

# Prints the balancer that holds the VIP.
vip_holder() { vip_holders "$VIP4" | head -1; }
other_balancer() { [ "$1" = lb1 ] && echo lb2 || echo lb1; }
vip_held_by() { [ "$(vip_holders "$VIP4" | xargs)" = "$1" ]; }
