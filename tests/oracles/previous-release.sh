# shellcheck shell=bash
# The previous release as an oracle. Two twins follow one story, each in a directory of its name: `old` stays on that
# release, and `new` continues with today's commands after `upgrade_twin`.
#
#   both STATUS COMMAND…                   runs it for each twin; both must end with that status and print the same
#   differ OLD NEW REASON COMMAND…         an intended difference: the twins end with these statuses
#
# The command finds its twin's name in TWIN, and the checkout of its release in RELEASE.

uses oracles

PREVIOUS_COMMIT=0f2a3770
PREVIOUS=$ORACLES_CACHE/release-$PREVIOUS_COMMIT
# The commands under comparison. Naming them here also makes the runner repeat a test when one has changed.
COMPARED_COMMANDS=(bareplane inventory kafka-topics dag-render db-capture copy-diff db-extract kafka-relay stream-agg lake-sink
  kafka-lag log-tail log-parse efk-ship es-query tag-watch helm-bump chart-push)

CLUSTER_BUILDERS=(cluster-flow ssh-fan net-plan node-step hosts-render repo-setup node-prep runtime-config lb-render lb-apply
  kubeadm-init kubeadm-join cluster-verify)

# Builds those commands into $PREVIOUS/bin.
need_previous_release() {
  local names=("${COMPARED_COMMANDS[@]}" "${CLUSTER_BUILDERS[@]}")
  [ "$(cat "$PREVIOUS/commands" 2>/dev/null)" != "${names[*]}" ] || return 0
  say "building the release $PREVIOUS_COMMIT, once, into $PREVIOUS (minutes)"
  rm -rf "$PREVIOUS" && mkdir -p "$PREVIOUS/bin"
  git -C "$ROOT" archive $PREVIOUS_COMMIT | tar -xC "$PREVIOUS" || { say "in a shallow clone, run \`git fetch --unshallow\`" && return 1; }
  # In today's target directory, Cargo would take one release's crates for the other's.
  local target=$PREVIOUS.target
  (cd "$PREVIOUS" && with_real_clock env -u RUSTC_WORKSPACE_WRAPPER CARGO_TARGET_DIR="$target" \
    cargo build --quiet --locked "${names[@]/#/--bin=}") || return 1
  mv "${names[@]/#/$target/debug/}" "$PREVIOUS/bin" && rm -rf "$target"
  echo "${names[*]}" >"$PREVIOUS/commands"
}

IS_UPGRADED=""
upgrade_twin() { IS_UPGRADED=yes; }

# as_twin TWIN COMMAND…: runs it with the twin's commands, and with the variables in its file `environment`.
as_twin() (
  export TWIN=$1 RELEASE=$PREVIOUS
  local commands=$PREVIOUS/bin
  [ "$TWIN$IS_UPGRADED" != newyes ] || RELEASE=$ROOT commands=$BAREPLANE_BIN
  PATH=$commands:$PATH:$RELEASE/scripts
  mkdir -p "$WORK/$TWIN" && cd "$WORK/$TWIN" || exit
  # shellcheck source=/dev/null
  [ ! -e environment ] || . ./environment
  "${@:2}"
)

# run_twins OLD NEW COMMAND…: asserts the statuses, and saves each twin's output.
run_twins() {
  expect "$1" as_twin old "${@:3}"
  cp "$OUT" "$WORK/old.out"
  expect "$2" as_twin new "${@:3}"
}

both() {
  run_twins "$1" "$@"
  diff "$WORK/old.out" "$OUT" >"$WORK/difference" || fail "the twins differ in ${*:2}: $(head -n 20 "$WORK/difference")"
}

differ() {
  run_twins "$1" "$2" "${@:4}"
  [ "$1" != "$2" ] || ! cmp -s "$WORK/old.out" "$OUT" || fail "the twins no longer differ: $3"
  echo "intended difference: $3"
}

# status_of COMMAND…: leaves only its status to compare.
status_of() { "$@" >&2; }

# Runs the tasks of dag.py in their order, and prints the status of each.
run_dag() {
  local id command status
  python3 -c 'import json, shlex, sys
names = {}
exec(open("dag.py").read().split("\nimport ")[0], names)
for step in names["STEPS"]:
    print(step["id"], " | ".join(map(shlex.join, step["programs"])))' >tasks
  while read -r -u 3 id command; do
    status=0
    bash -o pipefail -c "$command" >&2 || status=$?
    echo "$id $status"
  done 3<tasks
}
