# shellcheck shell=bash
# Messages, waits and background jobs for all scripts. A message is one line on standard error, prefixed with the
# script's name.

say() { printf '%s: %s\n' "${0##*/}" "$*" >&2; }
die() {
  local status=$1
  shift
  say "$@"
  exit "$status"
}

# Prints the calling script's header comment as its help text.
# Succeeds even if the reader has gone, so that `usage && exit` never runs on.
usage() { sed '1d;/^#/!Q;s/^# \{0,1\}//' "$0" || true; }
# Prints one screen of it: the first sentence, the synopsis, and the first options.
short_usage() {
  usage | awk -v name="${0##*/}" '
    !is_introduced { is_introduced = sub(/\.( .*|$)/, "."); print; lines++; if (is_introduced) { print ""; lines++ }; next }
    !/^  / { next }
    /^   / { entry = entry "\n" $0; length_of_entry++; next }
    { flush(); entry = $0; length_of_entry = 1 }
    function flush() { if (entry != "" && (lines += length_of_entry) <= 21) print entry }
    END { flush(); print "\nAll options and examples: " name " --help" }' || true
}

# The release of the flows. `cargo xtask lint` compares it with Cargo.toml.
RELEASE=0.4.0
print_version() { echo "${0##*/} $RELEASE" || true; }

# platform_value FILE PATH OPTION: prints a value of the platform document, which stands in for the option.
platform_value() {
  [ -n "$1" ] || die 2 "$3 is missing; or give the platform document with --platform"
  inventory get "$2" "$1" || die 2 "$3 is missing, and $1 has no $2"
}

# zabbix_from_platform FILE: sets `server`, and `psk` if it is empty and the document has a key.
# shellcheck disable=SC2034 # for the flows
zabbix_from_platform() {
  local key
  server=$(platform_value "$1" endpoints.zabbix.server --server)
  [ ${#psk[@]} = 0 ] && key=$(inventory get monitoring.psk "$1") || return 0
  psk=(--psk-identity "bareplane-$(inventory get cluster.name "$1")" --psk "$key")
}

# require_value DESCRIPTION OPTION [VALUE]: exits with a usage error if the option or subcommand has no value.
require_value() { [ -n "${3:-}" ] || die 2 "$2 takes $1"; }

# wait_for SECONDS COMMAND…: polls until the command succeeds; fails on timeout. Polling slows down after 40 tries, to
# leave the CPU to a slow-starting process. TIMEOUT_FACTOR=N multiplies every timeout by N.
wait_for() {
  local deadline=$((SECONDS + $1 * ${TIMEOUT_FACTOR:-1} + 1)) tries=0
  shift
  until "$@" >/dev/null 2>&1; do
    [ "$SECONDS" -lt "$deadline" ] || return 1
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

# avoid_full_tmpdir: moves temporary files to memory if their disk has less than 256 MiB left.
avoid_full_tmpdir() {
  [ "$(df -k --output=avail "${TMPDIR:-/tmp}" | tail -1)" -gt 262144 ] || [ ! -w /dev/shm ] || export TMPDIR=/dev/shm
}
