#!/bin/bash
# The demo's jobs can be stopped, and clean up, when a script starts the demo in the background, where SIGINT is
# ignored.
# Weight: 0.25
# Suite: smoke
. "$(dirname "$0")/../lib.sh"
cd "$WORK"

# Imitates a demo chapter: runs until a signal arrives, and cleans up in a trap.
cat >chapter <<'END'
trap 'sleep 0.5; touch cleaned' EXIT
trap 'exit 130' INT TERM
echo $$ >chapter.pid
while :; do sleep 0.1; done
END
cat >ignores-signals <<'END'
trap '' INT TERM
echo $$ >ignores-signals.pid
while :; do sleep 0.1; done
END
# driver SCRIPT [SECONDS]: starts the script as a job, and ends it.
cat >driver <<'END'
set -euo pipefail
. "$ROOT/scripts/lib/common.sh"
trap -p INT >sigint
job bash "$1"
echo "$JOB" >"$1.group"
wait_for 60 test -s "$1.pid"
end_job "$JOB" "$2"
touch "$1.ended"
END

# end_in_background SCRIPT SECONDS: runs the driver as `nohup scripts/demo &` would.
end_in_background() {
  ROOT=$ROOT nohup bash driver "$@" >"$OUT" 2>"$ERR" &
  wait_for 60 test -e "$1.ended" || {
    kill -KILL -- "-$(cat "$1.group")"
    fail "end_job hangs on $1"
  }
  within 60 is_group_empty "$(cat "$1.group")"
}

end_in_background chapter 50
grep -q "^trap -- '' SIGINT" sigint || fail "SIGINT is not ignored in the background, so this test proves nothing"
[ -e cleaned ] || fail "end_job returned before the job had cleaned up"
proved "a job ends and cleans up although SIGINT is ignored"

end_in_background ignores-signals 1
proved "a job that ignores SIGTERM is killed"

job bash -c 'exit 7'
expect 7 wait_child 60 "$JOB"
job sleep 600
expect 124 wait_child 0 "$JOB"
end_job "$JOB" 2>/dev/null
proved "wait_child returns the child's status, or gives up after its timeout"
