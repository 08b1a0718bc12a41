# shellcheck shell=bash
# What stories share. A story sources this, says what it proves as it goes, and
# leaves the lab healthy.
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
  [ "$status" != 0 ] || [ -z "$MISSING_ORACLES" ] || { echo "skipped: all holds, but$MISSING_ORACLES could not judge" && status=77; }
  if [ "$status" != 0 ] && [ "$status" != 77 ]; then
    [ ! -s "$OUT" ] || sed 's/^/stdout: /' "$OUT" | tail -20
    [ ! -s "$ERR" ] || sed 's/^/stderr: /' "$ERR" | tail -20
    # A lab in an unknown state would fail the next story too.
    [ ! -d "$STATE" ] || lab down
  fi
  rm -rf "$WORK"
  exit "$status"
}

proved() { echo "proved: $* ($SECONDS s)"; }

fail() {
  echo "failed: $*"
  exit 1
}

skip() {
  echo "skipped: $*"
  exit 77
}

# note_missing_oracle JUDGE: the story goes on without it, but has not passed.
note_missing_oracle() {
  [ "${CI:-}" != true ] || fail "$1 is missing"
  MISSING_ORACLES+=" $1"
}

# requires PROGRAM…: without them the story is skipped.
requires() {
  local program
  for program; do command -v "$program" >/dev/null || skip "$program is missing"; done
}

# The shared lab, healthy; brought up if it is not there.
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

# expect STATUS COMMAND…: runs it; its output is in $OUT and $ERR.
expect() {
  local want=$1 got=0
  shift
  "$@" >"$OUT" 2>"$ERR" || got=$?
  [ "$got" = "$want" ] || fail "status $got, not $want: $*"
}

# assert_records FILTER: the filter holds for the list of records that were printed.
assert_records() {
  jq -es "$1" "$OUT" >/dev/null || fail "the records do not say: $1"
}

assert_stderr() { grep -q -- "$1" "$ERR" || fail "standard error does not say: $1"; }

# conformance COMMAND…: runs the plug-ins of these commands (tests/conformance). They find their servers
# in exported variables.
conformance() {
  PATH=$BAREPLANE_BIN:$PATH PYTHONPATH=$ROOT/tests TMPDIR=$WORK python3 -B -m conformance "$@" || fail "conformance of $*"
}

# What is in a directory, hidden files as well, on one line.
files_in() { find "$1" -mindepth 1 -maxdepth 1 -printf '%f\n' | LC_ALL=C sort | xargs; }

# within SECONDS COMMAND…: it answers yes in time; on a busy machine any time is a minute.
within() { wait_for $(($1 < 60 ? 60 : $1)) "${@:2}" || fail "not within $1 s: ${*:2}"; }

# random_sleep MS: sleeps for any part of so many milliseconds.
random_sleep() { sleep "$(awk -v most="$1" -v dice="$RANDOM" 'BEGIN {print most / 1000 * dice / 32768}')"; }

# kill_repeatedly NAME MS COMMAND…: starts it again and again and kills its program NAME within so
# many milliseconds, ten times, a hundred with SOAK=1. $KILLED is how often.
kill_repeatedly() {
  local name=$1 most=$2 rounds=10 status pid command
  shift 2
  [ -z "${SOAK:-}" ] || rounds=100
  KILLED=0
  while [ "$KILLED" -lt "$rounds" ]; do
    "$@" >"$OUT" 2>"$ERR" &
    pid=$!
    random_sleep "$most"
    # The command may be a function: its program is a child of it.
    command=$(pgrep -P "$pid" -x "$name" || true)
    [ -z "$command" ] || kill -KILL "$command" 2>/dev/null || true
    status=0
    wait "$pid" 2>/dev/null || status=$?
    case $status in
      137) KILLED=$((KILLED + 1)) ;;
      # It was through: the moments come sooner from now on.
      0) most=$((most / 2 + 1)) ;;
      *) fail "status $status" ;;
    esac
  done
}

# pause_when PID COMMAND…: lets a program run a few milliseconds at a time, and leaves it
# stopped as soon as the command answers yes, however fast either is. Answers no if it ended before.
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

# The balancer that holds the address, and the other one.
vip_holder() { vip_holders "$VIP4" | head -1; }
other_balancer() { [ "$1" = lb1 ] && echo lb2 || echo lb1; }
vip_held_by() { [ "$(vip_holders "$VIP4" | xargs)" = "$1" ]; }
