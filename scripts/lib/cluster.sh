# shellcheck shell=bash
# Shared by the cluster-* flows: common options, commands on hosts, progress and rolls.
#
# A flow calls start_flow, puts its steps in order, and ends with end_flow. cluster-flow(1) reads the options, keeps the
# run's state, chooses the hosts and judges the commands' output. HOSTS is a list of its groups, such as selected,planes.
# shellcheck disable=SC2153,SC2154 # cluster-flow's options.rs defines the constants, such as VERB, PLATFORM and BIN
set -euo pipefail
shopt -s inherit_errexit
LIB=$(dirname "$(readlink -f "${BASH_SOURCE[0]}")")
# shellcheck source=scripts/lib/common.sh
. "$LIB/common.sh"

# The hosts' directory for documents and, during a plan, for commands.
DIR=/run/bareplane
# It stands for DIR in all that is sent to the hosts. A plan has its own, so that no apply reads its files.
OWN_DIR=$DIR
# shellcheck disable=SC2034 # for the flows
HOST_ARGS=(--host '{name}' "$DIR/platform.yaml")
# The meaning of a host's status 1 (see `cluster-flow results`), more options of ssh-fan, and a decision's subject.
MODE=step FAN_OPTIONS=() SUBJECT=""
STEP_COUNT=0 step_number=0 is_complete=false renderer="" EXIT_FUNCTIONS=() is_traffic_due=""

# need_local NAME…: ends the run unless all of these commands are in the local PATH.
need_local() {
  local name missing=()
  for name; do command -v "$name" >/dev/null || missing+=("$name"); done
  [ ${#missing[@]} != 0 ] || return 0
  say "not in the PATH: ${missing[*]}"
  case ${missing[0]} in
    ssh | tar | gzip | helm) echo "hint: install ${missing[0]} on this machine" ;;
    *) echo "hint: install the package bareplane-cluster, or run \`scripts/install cluster\` in a checkout" ;;
  esac >&2
  exit 2
}

# ask VERB ARG…: cluster-flow, which prints its messages under this flow's name. With `flow`, a failure ends the run.
ask() { (exec -a "${0##*/}" cluster-flow --dir "$WORK" "$@"); }
flow() { ask "$@" || exit; }
# is CONDITION, has HOSTS: the latter leaves their records in $WORK/hosts.
is() { ask is "$1" || { [ $? = 1 ] || exit 3; return 1; }; }
has() { ask hosts "$1" >"$WORK/hosts" || { [ $? = 1 ] || exit 3; return 1; }; }
# load ARRAY QUERY
load() { flow get --null "$2" >"$WORK/values" && mapfile -d '' -t "$1" <"$WORK/values"; }
# with QUERY COMMAND…: runs the command with these values as its last arguments, unless there are none.
with() { local values && load values "$1" && { [ ${#values[@]} = 0 ] || "${@:2}" "${values[@]}"; }; }
# each N QUERY COMMAND…: runs the command for every N values.
each() {
  local values index && load values "$2"
  for ((index = 0; index < ${#values[@]}; index += $1)); do "${@:3}" "${values[@]:index:$1}"; done
}
# decide DECISION [SUBJECT]: one that needs no command's output.
decide() { flow decide "$1" 0 "${@:2}" </dev/null; }

# judge DECISION COMMAND…: runs the command, and decides by its output and status.
judge() {
  local status=0
  (MODE=query "${@:2}") >"$WORK/$1.out" || status=$?
  flow decide -- "$1" $status ${SUBJECT:+"$SUBJECT"} <"$WORK/$1.out"
}

# start_flow NAME ARG…: validates the options and the document, and makes $WORK.
start_flow() {
  local word file parent=${TMPDIR:-/tmp}
  for word; do case $word in -h | --help) usage && exit ;; -V | --version) print_version && exit ;; --) break ;; esac done
  need_local cluster-flow ssh-fan ssh
  # The path of an ssh control socket in $WORK must fit into 104 bytes.
  [ ${#parent} -le 24 ] || parent=/tmp
  WORK=$(mktemp -d -p "$parent")
  trap 'rm -rf "$WORK"' EXIT
  trap 'exit 130' INT
  trap 'exit 143' TERM
  flow start "$1" -- "${@:2}"
  for file in "$WORK"/variables/*; do mapfile -d '' -t "${file##*/}" <"$file"; done
  trap 'clean_up $?' EXIT
  [ "$VERB" = apply ] || { OWN_DIR=$DIR/plan-${WORK##*.} && at_exit remove_own_dir; }
  [ "$FORMAT" != text ] || start_renderer
}

# The last command of a flow. A status other than 0 ends it at once.
end_flow() { is_complete=true && flow end; }

# Sends standard output through `cluster-flow render` until the flow ends. If messages go to the same place, they take
# the same way, which keeps the order. Descriptors 7 and 8 keep the original streams.
start_renderer() {
  local size && { size=$(stty size 2>/dev/null <&3) || size="0 0"; } 3<&1
  mkfifo "$WORK/records"
  # A failure to print must not break the pipe, and with it the run.
  (trap '' INT TERM; ask render "${size#* }" || cat) <"$WORK/records" &
  renderer=$!
  exec 7>&1 8>&2
  if [ "$FORMAT" = text ] && [ /dev/stdout -ef /dev/stderr ]; then exec &>"$WORK/records"; else exec >"$WORK/records"; fi
}

# at_exit FUNCTION: calls it on every exit, while $WORK still exists.
at_exit() { EXIT_FUNCTIONS+=("$1"); }

clean_up() {
  local name line
  trap - EXIT
  for name in "${EXIT_FUNCTIONS[@]}"; do ("$name") || true; done
  (decide leftovers) || true
  if [ -n "$renderer" ]; then
    (echo "{\"record\":\"flow-end\",\"status\":$1,\"is_complete\":$is_complete}") 2>/dev/null || true
    exec >&7 2>&8
    wait_child 60 "$renderer" || true
  fi
  line=$(ask get closing-line) || true
  [ -z "$line" ] || say "$line"
  rm -rf "$WORK"
  exit "$1"
}

# progress NAME [HOSTS]: announces the next of STEP_COUNT steps, on a terminal or with --format text.
progress() {
  local line
  step_number=$((step_number + 1))
  [ "$FORMAT" = text ] || [ -t 2 ] || return 0
  line="[$step_number/$STEP_COUNT] $1${2:+: $(flow count "$2")}"
  if [ "$FORMAT" = text ]; then echo "$line"; else echo "$line" >&2; fi
  # Records pass unchanged, and are counted for the total.
  [ -n "$FORMAT$renderer" ] || start_renderer
}

# ssh_fan HOSTS VERB ARG…: ssh-fan with the common options, and with its own output and status.
ssh_fan() { ! has "$1" || fan_out "${@:2}"; }
fan_out() {
  local args=("${@:2}")
  ssh-fan "$1" --hosts "$WORK/hosts" "${SSH_OPTIONS[@]}" --control-path "$WORK/ssh" --keep 2m "${args[@]//$DIR\//$OWN_DIR/}"
}
remove_own_dir() { ssh_fan all run --raw -- "umount $DIR/bin; rm -rf $DIR/" &>/dev/null; }

# output_of HOST ARG…: runs a command on the one host, and prints its standard output, which must be text.
output_of() { { ssh_fan "$1" run --limit-output 67108864 -- "${@:2}" || true; } | ask stdout; }

# fan HOSTS VERB ARG…: runs ssh-fan, and prints the hosts' records. A failure ends the run, or leaves a worker out.
fan() {
  local status=0
  has "$1" || return 0
  fan_out "${@:2}" >"$WORK/output" 2>"$WORK/messages" || status=$?
  flow results "$MODE" $status
}

# continuing COMMAND…: findings do not end an apply. strictly COMMAND…: status 1 ends a plan too.
continuing() { MODE=continuing "$@"; }
strictly() { MODE=strict "$@"; }
# quietly COMMAND…: keeps its messages in $WORK/messages.
quietly() { "$@" 2>"$WORK/messages"; }
# slowly COMMAND…: for steps that pull images, and have long time limits of their own.
slowly() { local FAN_OPTIONS=(--host-timeout 45m) && "$@"; }

# run_command HOSTS COMMAND ARG…: runs one of Bareplane's commands on the hosts.
run_command() { fan "$1" run --records "${FAN_OPTIONS[@]}" -- "$BIN/$2" "${@:3}"; }
# run_step HOSTS ARG…: runs a step of node-step(1) on the hosts.
run_step() {
  local dir=()
  [[ $VERB = apply || $2 = commands || $2 = runnable ]] || dir=(--dir "$DIR/")
  fan "$1" script --records "${FAN_OPTIONS[@]}" "$LIB/on-host" "$BIN" "${dir[@]}" "${@:2}"
}
# run_lone_step HOSTS ARG…: the same, for a flow that installs nothing.
run_lone_step() { local BIN=$TEMPORARY_BIN && install_commands "$1" node-step && run_step "$@"; }

# install_commands HOSTS NAME…: copies these local commands to BIN on the hosts, unless --commands was given.
install_commands() {
  local name files=() MODE=strict
  [ -z "$COMMANDS" ] || return 0
  need_local "${@:2}"
  for name in "${@:2}"; do files+=("$(command -v "$name")"); done
  # Debian mounts /run with noexec.
  [ "$BIN" != $DIR/bin ] ||
    fan "$1" run --raw -- "mkdir -p -m 0755 $DIR $BIN && { ! findmnt -no OPTIONS -T $BIN | grep -qw noexec || mount -t tmpfs -o mode=0755 bareplane $BIN; }"
  fan "$1" copy "${files[@]}" "$BIN/"
}

# Logs in to every host, which forms the groups joined, new and seed.
check_hosts() { judge logins quietly ssh_fan all script --host-timeout 2m --retry 1 "$LIB/on-host" "$BIN" state plan; }
require_hosts() { check_hosts && decide report-missing; }

# Copies the document, as $DIR/platform.yaml, and the other files in $WORK/files to every host. They are not secret.
copy_documents() { strictly fan all copy "$WORK"/files/* $DIR/; }

# node_roll HOSTS VERB ARG…: node-roll on the selected ones of these hosts, with its own output and status.
node_roll() {
  local args=("$2" "${SSH_OPTIONS[@]}" "${ROLL_OPTIONS[@]}" "${ALLOW_DOWNTIME[@]}" --commands "$BIN" --select "$(flow selector "selected,$1")")
  need_local node-roll
  [ -e "$WORK/node-roll${BIN//\//-}" ] || { install_commands rolling node-roll && touch "$WORK/node-roll${BIN//\//-}"; }
  shift 2
  while [ $# -gt 0 ] && [ "$1" != -- ]; do args+=("$1") && shift; done
  node-roll "${args[@]//$DIR\//$OWN_DIR/}" "$PLATFORM" "$@"
}

# roll HOSTS [OPTION…] [-- STEP ARG…]: plans or applies a roll. Any failure but a plan's status 1 ends the run.
roll() {
  local status=0
  is_traffic_due=yes
  node_roll "$1" "$VERB" "${@:2}" || status=$?
  if [ "$status $VERB" = "1 plan" ]; then decide pending; elif [ $status != 0 ]; then exit $status; fi
}

# roll_or_abort HOSTS NAME ARG…: applies a roll whose step leaves a node as it was if it refuses. So that node can serve
# again; node-roll keeps it out if it is not ready.
roll_or_abort() {
  local status=0
  is_traffic_due=yes
  node_roll "$1" apply --name "$2" "${@:3}" || status=$?
  [ $status != 1 ] || { judge roll-status node_roll all status --name "$2" && is step-refused && node_roll all abort --name "$2"; } || true
  [ $status = 0 ] || exit $status
}

# verify_cluster ARG…: runs cluster-verify on the first control plane, and prints what it finds wrong.
verify_cluster() {
  local args && load args verify-args
  judge verdict strictly slowly run_command seed cluster-verify run --kubeconfig /etc/kubernetes/admin.conf "${args[@]}" "$@" "$DIR/platform.yaml"
}

# Sends traffic through the pod network, after a roll or the part verify. A quick failure is tried again.
verify_traffic() {
  local status=0
  [ -n "$is_traffic_due" ] && is traffic-allowed || return 0
  install_commands seed cluster-verify
  # A reboot empties $DIR.
  strictly fan seed copy "$WORK/files/platform.yaml" $DIR/
  (verify_cluster --checks traffic --wait 20s) || status=$?
  [ $status -le 1 ] || exit $status
  [ $status = 0 ] || decide pending
}

# command_line WORD…: prints them for a check of node-roll, which fills in {name}.
command_line() { local line="${*@Q}" && echo "${line//\'\{name\}\'/\{name\}}"; }
