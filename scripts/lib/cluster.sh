# shellcheck shell=bash
# Shared by the cluster-* flows: common options, host lists, commands on hosts, findings, progress and rolls.
#
# A flow calls parse_options, start_flow, copy_documents and find_seed, does its work, and ends with end_flow.
# A host list is a file of host records in $WORK; functions take its name. Records have a fixed order of fields, so
# the frequent steps use grep and awk: jq takes longer to start than they need for a thousand hosts.

LIB=$(dirname "$(readlink -f "${BASH_SOURCE[0]}")")
# shellcheck source=scripts/lib/common.sh
. "$LIB/common.sh"

# The hosts' directory for documents and, during a plan, for commands.
DIR=/run/bareplane
# The commands that node-roll runs on the hosts.
ROLL_COMMANDS=(node-roll)

VERB=apply PLATFORM="" COMMANDS="" SELECT="" FORMAT="" TRAILING_ARGS=()
SSH_OPTIONS=() ACCEPT_NEW=() ROLL_OPTIONS=() SERIAL=()
# A flow's own options, which parse_options passes to the flow's `set_option NAME [VALUE]`.
VALUE_OPTIONS="" FLAG_OPTIONS=""
# A regular expression for messages of the hosts that are not shown.
HIDDEN_MESSAGES=""
STEP_COUNT=0 step_number=0 has_differences=0 is_complete=false has_checked_hosts="" renderer="" CLOSING_LINE=""

usage_error() { die 2 "$1 (\`${0##*/} --help\`)"; }

# parse_options ARG…: sets the variables above. Arguments after `--` go to TRAILING_ARGS.
parse_options() {
  local with_value=" --platform --ssh-config --commands --select --max-unavailable --format $VALUE_OPTIONS " operands=() documents=()
  while [ $# -gt 0 ]; do
    [[ $1 != --*=* || $with_value != *" ${1%%=*} "* ]] || set -- "${1%%=*}" "${1#*=}" "${@:2}"
    [[ $with_value != *" $1 "* || -n ${2:-} ]] || usage_error "$1 takes a value"
    case $1 in
      --plan) VERB=plan ;;
      --platform) documents+=("$2") ;;
      --ssh-config) SSH_OPTIONS+=(--ssh-config "$(readlink -m "$2")") ;;
      --become) SSH_OPTIONS+=(--become) ;;
      --accept-new) ACCEPT_NEW=(--accept-new) ;;
      --commands) COMMANDS=$2 ;;
      --select) SELECT=$2 ;;
      --max-unavailable)
        [[ $2 =~ ^([1-9][0-9]*|([1-9][0-9]?|100)%)$ ]] || usage_error "--max-unavailable takes a number or a percentage, not $2"
        ROLL_OPTIONS+=("$1" "$2")
        ;;
      --allow-downtime) ROLL_OPTIONS+=("$1") ;;
      --format)
        [[ $2 == text || $2 == json ]] || usage_error "--format takes text or json, not $2"
        FORMAT=$2
        ;;
      -h | --help) usage && exit ;;
      -V | --version) print_version && exit ;;
      --) TRAILING_ARGS=("${@:2}") && break ;;
      -*)
        if [[ $with_value == *" $1 "* ]]; then
          set_option "$1" "$2"
        elif [[ " $FLAG_OPTIONS " == *" $1 "* ]]; then
          set_option "$1"
        else
          usage_error "no such option: $1"
        fi
        ;;
      *) operands+=("$1") ;;
    esac
    [[ $with_value != *" $1 "* ]] || shift
    shift
  done
  # A file named like a verb is the document, unless another is given.
  if [[ ${operands[0]:-} =~ ^(plan|apply)$ && ($((${#operands[@]} + ${#documents[@]})) -gt 1 || ! -f ${operands[0]}) ]]; then
    [ "${operands[0]}" = apply ] || VERB=plan
    operands=("${operands[@]:1}")
  fi
  documents+=("${operands[@]}")
  PLATFORM=${documents[0]:-${BAREPLANE_PLATFORM:-}}
  [ -n "$PLATFORM" ] || usage_error "${0##*/} takes a platform document"
  [ ${#documents[@]} -le 1 ] || usage_error "one argument too many: ${documents[1]}"
}

# need_local NAME…: ends the run unless all of these commands are in the local PATH.
need_local() {
  local name missing=()
  for name; do command -v "$name" >/dev/null || missing+=("$name"); done
  [ ${#missing[@]} = 0 ] || die 2 "not in the PATH: ${missing[*]}"
}

# Validates the document, and makes $WORK and the host lists all, nodes, planes, workers and balancers. `selected` has
# the hosts that match --select. BIN is the commands' directory on the hosts; a plan writes nothing outside /run.
start_flow() {
  need_local jq inventory ssh-fan
  # The path of an ssh control socket in $WORK must fit into 104 bytes.
  local parent=${TMPDIR:-/tmp}
  [ ${#parent} -le 24 ] || parent=/tmp
  WORK=$(mktemp -d -p "$parent")
  trap 'clean_up $?' EXIT
  trap 'exit 130' INT
  trap 'exit 143' TERM
  mkdir -m 0700 "$WORK/files"
  touch "$WORK"/{differences,reported,missing,left-out,unseen}
  BIN=${COMMANDS:-/usr/local/bin}
  [ "$VERB" = apply ] || BIN=${COMMANDS:-$DIR/bin}
  [ -n "$FORMAT" ] || [ ! -t 1 ] || FORMAT=text
  [ "$FORMAT" != text ] || start_renderer
  select_hosts all 'name=*'
  with_role nodes all 'control-plane|worker'
  with_role planes all control-plane
  with_role balancers all lb
  except workers nodes planes
  if [ -n "$SELECT" ]; then select_hosts selected "$SELECT"; else cp "$WORK/all" "$WORK/selected"; fi
  [ -s "$WORK/selected" ] || die 2 "no host matches --select $SELECT"
}

# The last command of a flow. It names the workers that were left out. Its status is 3 if one was unavailable, and
# otherwise 1 if a change is pending or a finding remains.
end_flow() {
  is_complete=true
  [ -s "$WORK/left-out" ] || return "$has_differences"
  query -c 'left_out_finding' "$WORK/left-out"
  ! grep -q '"status":3' "$WORK/left-out" || return 3
  return 1
}

# query JQ_ARG… FILTER FILE: jq with the definitions of lib/cluster/findings.jq.
query() { jq -L "$LIB/cluster" --arg tool "${0##*/}" "${@:1:$#-2}" "include \"findings\"; ${*: -2:1}" "${@: -1}"; }

# Sends standard output through lib/cluster/text.jq until the flow ends. If messages go to the same place, they take the
# same way, which keeps the order. Descriptors 7 and 8 keep the original streams.
start_renderer() {
  local size
  { size=$(stty size 2>/dev/null <&3) || true; } 3<&1
  mkfifo "$WORK/records"
  # A record that jq cannot render must not break the pipe, and with it the run.
  (trap '' INT TERM; jq -nrR --unbuffered --arg tool "${0##*/}" --arg verb $VERB --arg format "${FORMAT:-json}" \
    --arg columns "${size#* }" -f "$LIB/cluster/text.jq" || cat) <"$WORK/records" &
  renderer=$!
  exec 7>&1 8>&2
  if [ "$FORMAT" = text ] && [ /dev/stdout -ef /dev/stderr ]; then exec &>"$WORK/records"; else exec >"$WORK/records"; fi
}

# stop_renderer STATUS: has the total printed, and waits for it.
stop_renderer() {
  [ -n "$renderer" ] || return 0
  (echo "{\"record\":\"flow-end\",\"status\":$1,\"is_complete\":$is_complete}") 2>/dev/null || true
  exec >&7 2>&8
  wait_child 60 "$renderer" || true
}

# at_exit FUNCTION: calls it on every exit, while $WORK still exists.
EXIT_FUNCTIONS=()
at_exit() { EXIT_FUNCTIONS+=("$1"); }

clean_up() {
  local name
  trap - EXIT
  for name in "${EXIT_FUNCTIONS[@]}"; do ("$name") || true; done
  # A preflight that ends early still shows what it has found.
  (cat "$WORK/missing") || true
  stop_renderer "$1"
  [ -z "$CLOSING_LINE" ] || say "$CLOSING_LINE"
  rm -rf "$WORK"
  exit "$1"
}

# progress NAME [HOSTS]: announces the next of STEP_COUNT steps, on a terminal or with --format text.
progress() {
  local line
  step_number=$((step_number + 1))
  [ "$FORMAT" = text ] || [ -t 2 ] || return 0
  line="[$step_number/$STEP_COUNT] $1"
  [ -z "${2:-}" ] || line+=": $(plural "$(wc -l <"$WORK/$2")" host)"
  if [ "$FORMAT" = text ]; then echo "$line"; else echo "$line" >&2; fi
  # Records pass unchanged, and are counted for the total.
  [ -n "$FORMAT$renderer" ] || start_renderer
}

# plural COUNT NOUN
plural() { if [ "$1" = 1 ]; then echo "1 $2"; else echo "$1 $2s"; fi; }

# select_hosts NAME EXPRESSION: saves the matching hosts of the document as the host list NAME.
select_hosts() { inventory select "$2" "$PLATFORM" >"$WORK/$1" || [ $? = 1 ]; }

# pick NAME HOSTS FILTER [JQ_ARG…]: saves the hosts that match the jq filter as the host list NAME.
pick() {
  jq -c "${@:4}" "select($3)" "$WORK/$2" >"$WORK/picked"
  mv "$WORK/picked" "$WORK/$1"
}

# with_role NAME HOSTS ROLE|…: saves the hosts that have one of these roles as the host list NAME.
with_role() { grep -E "\"roles\":\[[^]]*\"($3)\"" "$WORK/$2" >"$WORK/$1" || [ $? = 1 ]; }

# among NAME HOSTS OTHERS, except NAME HOSTS OTHERS: save the hosts that are, or are not, in OTHERS as the host list NAME.
# OTHERS is a host list, or a file of records whose second field is `host`.
among() { filter_hosts 1 "$@"; }
except() { filter_hosts 0 "$@"; }
filter_hosts() {
  awk -F'"' -v wanted="$1" -v others="$WORK/$4" '
    BEGIN { while ((getline <others) > 0) names[$4 == "host" ? $12 : $8] } ($12 in names) == wanted' "$WORK/$3" >"$WORK/picked"
  mv "$WORK/picked" "$WORK/$2"
}

# keep_selected HOSTS: removes the hosts that do not match --select from the list.
keep_selected() { among "$1" "$1" selected; }

# names_of HOSTS
names_of() { cut -d'"' -f12 "$WORK/$1"; }

# forget_hosts FILE: removes the hosts of these records from the common host lists.
forget_hosts() {
  local list
  [ -s "$WORK/$1" ] || return 0
  for list in all nodes planes workers balancers selected joined unjoined; do
    [ ! -e "$WORK/$list" ] || except $list $list "$1"
  done
}

# leave_out FILE: the run continues without the workers of these failures (see findings.jq).
leave_out() {
  [ -s "$WORK/$1" ] || return 0
  cat "$WORK/$1" >>"$WORK/left-out"
  forget_hosts "$1"
  query -rs '"\($tool): continuing without \(map(.host) | abridged)"' "$WORK/$1" >&2
}

# ssh_fan HOSTS VERB ARG…: ssh-fan with the common options, and with its own output and status.
ssh_fan() {
  ssh-fan "$2" --hosts "$WORK/$1" "${SSH_OPTIONS[@]}" "${ACCEPT_NEW[@]}" --control-path "$WORK/ssh" --keep 2m "${@:3}"
}

# output_of HOSTS ARG…: runs a command on the list's one host, and prints its standard output, which must be text.
output_of() {
  ssh_fan "$1" run --limit-output 67108864 -- "${@:2}" |
    jq -rj 'if .error then "\(.host): \(.stderr // .reason // .error)\n" | halt_error(3) else .stdout // "" end' || return 3
}

# fan HOSTS VERB ARG…: runs ssh-fan on all hosts of the list in parallel. Prints their records, and the ssh result of
# hosts that failed without one. Status 1 is remembered in plan mode and ends an apply, except under `continuing`. Any
# other failure ends both. After check_hosts, the failure of a host that is only a worker ends the run for that host alone.
fan() {
  local hosts=$1 status=0 mode=$VERB
  [ ! -s "$WORK/left-out" ] || { except remaining "$1" left-out && hosts=remaining; }
  [ -s "$WORK/$hosts" ] || return 0
  ssh_fan "$hosts" "${@:2}" >"$WORK/output" 2>"$WORK/messages" || status=$?
  [ ! -s "$WORK/messages" ] || HIDDEN=$HIDDEN_MESSAGES awk -F'"' -v tool="${0##*/}" -f "$LIB/cluster/messages.awk" "$WORK/$hosts" "$WORK/messages" >&2
  grep -vE '^\{"record":"ssh-result","host":"[^"]*","error":(null|"host-failed","rc":1,.*"stderr":null)' "$WORK/output" || [ $? = 1 ] || exit 3
  [ "$status" != 0 ] || return 0
  grep -E '^\{"record":"ssh-result","host":"[^"]*","error":"' "$WORK/output" >"$WORK/failures" || exit "$status"
  has_differences=1
  [ "$VERB" = apply ] || grep -qv '"error":"host-failed","rc":1,' "$WORK/failures" || return 0
  [ "$VERB" = plan ] || [ -z "${CONTINUING:-}" ] || mode=continuing
  query -sc --arg mode $mode --slurpfile hosts "$WORK/$hosts" 'failures($mode; $hosts)' "$WORK/output" >"$WORK/failures"
  if [ -z "$has_checked_hosts" ] || grep -qE '"is_worker":false|"status":2' "$WORK/failures"; then
    [ ! -s "$WORK/failures" ] || exit "$(jq -s 'map(.status) | if index(2) then 2 else max end' "$WORK/failures")"
  fi
  leave_out failures
}

# continuing COMMAND…: findings that remain after its apply do not end the run; a failed step does.
continuing() { CONTINUING=1 "$@"; }

# run_command HOSTS COMMAND ARG…: runs one of Bareplane's commands on the hosts.
run_command() { fan "$1" run --records "${SERIAL[@]}" -- "$BIN/$2" "${@:3}"; }
# run_step HOSTS ARG…: runs a step of lib/on-host on the hosts.
run_step() { fan "$1" script --records "${SERIAL[@]}" "$LIB/on-host" "$BIN" "${@:2}"; }

# collect FILE COMMAND…: appends the records of a read-only command to $WORK/FILE. Status 1 is not an error.
collect() {
  local status=0
  (VERB=plan "${@:2}") >"$WORK/collected" || status=$?
  [ "$status" = 0 ] || { cat "$WORK/collected" && exit "$status"; }
  grep -v '^{"record":"ssh-result"' "$WORK/collected" >>"$WORK/$1" || [ $? = 1 ]
}

# install_commands HOSTS NAME…: copies these local commands to BIN on the hosts, unless --commands was given.
install_commands() {
  local name files=() VERB=apply CONTINUING=""
  [ -z "$COMMANDS" ] || return 0
  need_local "${@:2}"
  for name in "${@:2}"; do files+=("$(command -v "$name")"); done
  # Debian mounts /run with noexec.
  [ "$BIN" != $DIR/bin ] ||
    fan "$1" run --raw -- "mkdir -p -m 0755 $DIR $BIN && { ! findmnt -no OPTIONS -T $BIN | grep -qw noexec || mount -t tmpfs -o mode=0755 bareplane $BIN; }"
  fan "$1" copy "${files[@]}" "$BIN/"
}

# Logs in to every host, and saves its state. A host that fails leaves the host lists and is added to `unseen`. If it is
# selected, that is a missing prerequisite, but a worker that is down is only left out.
# shellcheck disable=SC2016 # for jq
check_hosts() {
  local status=0
  has_checked_hosts=yes
  ssh_fan all script --host-timeout 2m --retry 1 "$LIB/on-host" "$BIN" state plan >"$WORK/logins" 2>"$WORK/messages" || status=$?
  if ! grep -q '^{"record":"ssh-result"' "$WORK/logins"; then
    cat "$WORK/logins" && cat "$WORK/messages" >&2
    exit $((status ? status : 3))
  fi
  query -c 'node_state' "$WORK/logins" >"$WORK/state"
  except unseen all state
  [ -s "$WORK/unseen" ] || return 0
  query -sc --slurpfile hosts "$WORK/selected" 'login_failures($hosts)' "$WORK/logins" >"$WORK/failures"
  [ "$FORMAT" = text ] || jq -c '.result // empty | select(.error)' "$WORK/failures"
  query -c 'select(.is_worker and .is_down | not) | login_finding' "$WORK/failures" >>"$WORK/missing"
  pick failures failures '.is_worker and .is_down'
  leave_out failures
  forget_hosts unseen
}

# Copies the document, as $DIR/platform.yaml, lib/on-host and the other files in $WORK/files to every host. They are not
# secret.
copy_documents() {
  [ -n "$has_checked_hosts" ] || { check_hosts && VERB=apply report_missing; }
  cp "$PLATFORM" "$WORK/files/platform.yaml"
  cp "$LIB/on-host" "$WORK/files/"
  chmod 0644 "$WORK"/files/*
  VERB=apply fan all copy "$WORK"/files/* $DIR/
}

# Makes the host lists joined, unjoined and seed, and sets `seed` to its name. The seed is the first control plane that
# has joined, or else the first; it is never in `unjoined`.
find_seed() {
  [ -n "$has_checked_hosts" ] || { check_hosts && VERB=apply report_missing; }
  grep '"joined":true' "$WORK/state" >"$WORK/joined-states" || [ $? = 1 ]
  among joined nodes joined-states
  among seed planes joined
  [ -s "$WORK/seed" ] || cp "$WORK/planes" "$WORK/seed"
  sed -i 1q "$WORK/seed"
  # shellcheck disable=SC2034 # for the flows
  seed=$(names_of seed)
  except unjoined nodes joined
  except unjoined unjoined seed
}

# in_cluster NAME: whether that host has joined.
in_cluster() { grep -qF "\"name\":\"$1\",\"roles\":[" "$WORK/joined"; }

# missing HOST CHECK WHY FIX [REF]: notes a missing prerequisite. It forbids an apply; a plan continues.
missing() {
  jq -nc -L "$LIB/cluster" --arg tool "${0##*/}" --arg host "$1" --arg check "$2" --arg why "$3" --arg fix "$4" --arg ref "${5:-}" \
    'include "findings"; finding($host; $check; $why; $fix) + {ref: ($ref | select(. != "") // null)}' >>"$WORK/missing"
}

# Prints the missing prerequisites, and ends an apply if there is one. A failed login ends a plan too.
report_missing() {
  local status=1 checks
  [ -s "$WORK/missing" ] || return 0
  mv "$WORK/missing" "$WORK/reported-missing" && touch "$WORK/missing"
  cat "$WORK/reported-missing"
  checks=$(jq -rs 'map(select(.status == "fail").check) | unique | join(", ")' "$WORK/reported-missing")
  [ -n "$checks" ] || return 0
  [[ ! $checks =~ unreachable|host-key|login|unavailable ]] || status=3
  [[ $VERB == plan && ! $checks =~ unreachable|host-key|login|root|commands ]] || die $status "refused before any change; see the findings: $checks"
  has_differences=1
  CLOSING_LINE="this plan cannot be applied yet; see the findings: $checks"
}

# critical HOST CHECK CURRENT WANT WHY FIX: adds a finding that forbids the run to $WORK/differences.
critical() {
  jq -nc --arg tool "${0##*/}" '$ARGS.positional as [$host, $check, $current, $want, $why, $fix] | {record: "finding", $host, $tool,
    target: $host, $check, status: "fail", severity: "critical", file: null, line: null, $current,
    want: (if $want == "" then null else $want end), $why, $fix, ref: null}' --args "$@" >>"$WORK/differences"
}

# drop_differences FILTER [JQ_ARG…]: removes the findings that match the jq filter, since this run resolves them.
drop_differences() { pick differences differences "($1) | not" "${@:2}"; }

# Prints the new differences. Ends the run if one is critical, or a node has another role.
report_differences() {
  [ -s "$WORK/differences" ] || return 0
  jq -sc --slurpfile reported "$WORK/reported" 'INDEX($reported[]; tojson) as $known
    | map(select($known[tojson] | not)) | unique_by([.host, .target, .check, .why])[]' "$WORK/differences"
  cat "$WORK/differences" >>"$WORK/reported"
  has_differences=1
  ! grep -qE '"severity":"critical"|"check":"stage"' "$WORK/differences" || die 1 "refused: see the findings"
  : >"$WORK/differences"
}

# node_roll VERB [--select EXPR] ARG…: node-roll with the common options, and with its own output and status. It works
# on the hosts that match both EXPR and the flow's --select.
node_roll() {
  local verb=$1 selection=$SELECT args=() exclusions
  shift
  while [ $# -gt 0 ] && [ "$1" != -- ]; do
    if [ "$1" = --select ]; then selection="${selection:+($selection) && }($2)" && shift; else args+=("$1"); fi
    shift
  done
  need_local node-roll
  if [ ! -e "$WORK/roll-commands-${BIN//\//-}" ]; then
    with_role roll-hosts all 'control-plane|etcd|lb'
    except roll-hosts roll-hosts selected
    cat "$WORK/selected" >>"$WORK/roll-hosts"
    install_commands roll-hosts "${ROLL_COMMANDS[@]}"
    touch "$WORK/roll-commands-${BIN//\//-}"
  fi
  exclusions=$(awk -F'"' '{ printf " && name!=%s", $8 }' "$WORK/left-out")
  [ -z "$exclusions" ] || selection="(${selection:-name=*})$exclusions"
  node-roll "$verb" "${SSH_OPTIONS[@]}" "${ACCEPT_NEW[@]}" "${ROLL_OPTIONS[@]}" --commands "$BIN" ${selection:+--select "$selection"} "${args[@]}" "$PLATFORM" "$@"
}

# roll [OPTION…] [-- STEP ARG…]: plans or applies a roll. Status 1 is remembered in plan mode; any other failure ends
# the run.
roll() {
  local status=0
  node_roll "$VERB" "$@" || status=$?
  [ "$status" = 0 ] || { [ "$status $VERB" = "1 plan" ] && has_differences=1; } || exit "$status"
}

# roll_guard [--select EXPR]: adds findings that forbid the run to $WORK/differences if a roll could not start.
roll_guard() {
  local status=0
  node_roll guard "$@" >"$WORK/guard" || status=$?
  [ "$status" != 0 ] || return 0
  if [ "$status" != 1 ] || ! jq -ec 'select(.record == "finding" and .status != "pass") + {severity: "critical"}' "$WORK/guard" >>"$WORK/differences"; then
    cat "$WORK/guard"
    exit "$status"
  fi
}
