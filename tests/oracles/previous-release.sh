# shellcheck shell=bash
# The previous release as an oracle. Two twins follow one story, each in a directory of its name: `old` stays on that
# release, and `new` continues with today's commands after `upgrade_twin`.
#
#   both STATUS COMMAND…                   runs it for each twin; both must end with that status and print the same
#   differ OLD NEW REASON COMMAND…         an intended difference: the twins end with these statuses
#
# The command finds its twin's name in TWIN, and the checkout of its release in RELEASE.

uses oracles

PREVIOUS_COMMIT=8db72d66
PREVIOUS=$ORACLES_CACHE/release-$PREVIOUS_COMMIT
# The commands under comparison. Naming them here also makes the runner repeat a test when one has changed.
COMPARED_COMMANDS=(bareplane inventory kafka-topics dag-render db-capture copy-diff db-extract kafka-relay stream-agg lake-sink
  kafka-lag log-tail log-parse efk-ship es-query tag-watch helm-bump chart-push)

need_previous_release() { need_release $PREVIOUS_COMMIT "${COMPARED_COMMANDS[@]}"; }

# The last release that built a cluster without the safe defaults.
FORMER_CLUSTER_COMMIT=0f2a3770
need_former_cluster_commands() {
  need_release $FORMER_CLUSTER_COMMIT cluster-flow ssh-fan inventory net-plan node-step hosts-render repo-setup node-prep \
    runtime-config lb-render lb-apply kubeadm-init kubeadm-join cluster-verify
}

# need_release COMMIT COMMAND…: builds these commands into $ORACLES_CACHE/release-COMMIT/bin.
need_release() {
  local release=$ORACLES_CACHE/release-$1 names=("${@:2}")
  [ "$(cat "$release/commands" 2>/dev/null)" != "${names[*]}" ] || return 0
  say "building the release $1, once, into $release (minutes)"
  rm -rf "$release" && mkdir -p "$release/bin"
  git -C "$ROOT" archive "$1" | tar -xC "$release" || { say "in a shallow clone, run \`git fetch --unshallow\`" && return 1; }
  # In today's target directory, Cargo would take one release's crates for the other's.
  local target=$release.target
  (cd "$release" && with_real_clock env -u RUSTC_WORKSPACE_WRAPPER CARGO_TARGET_DIR="$target" \
    cargo build --quiet --locked "${names[@]/#/--bin=}") || return 1
  mv "${names[@]/#/$target/debug/}" "$release/bin" && rm -rf "$target"
  echo "${names[*]}" >"$release/commands"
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
