# shellcheck shell=bash
# How the scripts speak: to standard error, one line each, with the script's name.

say() { printf '%s: %s\n' "${0##*/}" "$*" >&2; }
die() {
  local status=$1
  shift
  say "$@"
  exit "$status"
}

# What a script says of itself, at its top.
usage() { sed '1d;/^#/!Q;s/^# \{0,1\}//' "$0"; }

# require_value WHAT OPTION [VALUE]: an option, or a verb, without what it takes is bad usage.
require_value() { [ -n "${3:-}" ] || die 2 "$2 takes $1"; }

# wait_for SECONDS COMMAND…: until it answers yes; no if it does not in time. What takes
# long to come needs the processors itself, and is asked for less often. TIMEOUT_FACTOR=N makes
# every time N times as long.
wait_for() {
  local until=$((SECONDS + $1 * ${TIMEOUT_FACTOR:-1} + 1)) tries=0
  shift
  until "$@" >/dev/null 2>&1; do
    [ "$SECONDS" -lt "$until" ] || return 1
    tries=$((tries + 1))
    if [ $tries -lt 40 ]; then sleep 0.05; else sleep 0.2; fi
  done
}

# job COMMAND…: starts it in the background, in a process group of its own, and sets JOB to its pid.
job() {
  set -m
  # The trap makes the subshell wait for the command's clean-up. Reading the terminal would stop the group.
  (trap 'exit 143' TERM && "$@") </dev/null &
  JOB=$!
  set +m
}

# is_child PID: whether this shell has a child with that pid. A process that reuses the pid does not count.
is_child() {
  local stat
  read -r stat 2>/dev/null <"/proc/$1/stat" || return 1
  stat=${stat##*) ? }
  [ "${stat%% *}" = "$BASHPID" ]
}
has_exited() { ! is_child "$1"; }
# Zombies do not count: process 1 of a container may never reap them.
is_group_empty() { ! grep -qsE "\) [^Z] [0-9]+ $1 " /proc/[0-9]*/stat; }

# wait_child SECONDS PID: like `wait`, with a timeout. Returns the child's status, or 124 if it still runs.
wait_child() {
  wait_for "$1" has_exited "$2" || return 124
  # After pids have wrapped around, bash can miss a child's exit, and `wait` would block.
  [[ $'\n'$(jobs -rp)$'\n' != *$'\n'$2$'\n'* ]] || return 127
  wait "$2"
}

# end_job PID [SECONDS]: sends SIGTERM to the job's process group, and SIGKILL after that time (default 10).
# SIGINT would not do: a script's background commands ignore it, and bash cannot trap an ignored signal.
end_job() {
  kill -TERM -- "-$1" 2>/dev/null || return 0
  kill -CONT -- "-$1" 2>/dev/null || true
  wait_for "${2:-10}" is_group_empty "$1" || kill -KILL -- "-$1" 2>/dev/null || true
  wait_child 5 "$1" 2>/dev/null || true
}
