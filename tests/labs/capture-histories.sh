# shellcheck shell=bash
# Seeded histories (tests/oracles/capture_histories.py) for the pipeline of capture.sh. SOURCE is the directory of the
# primary. A fault does not end the test, so that one run shows them all.

uses capture
export SEED=${SEED:-1}
FAULTS=()
SERVICES=

drive() { "$PYICEBERG" -B "$ROOT/tests/oracles/capture_histories.py" "$SOURCE" "$WORK/pg" "$@"; }

# describe_history URL: writes the document without the steps that would repair or hold back a table, so that the log
# reader alone is judged. Its alarms have the shortest delay.
describe_history() {
  drive prepare
  describe_database "$1"
  publish_new_tables
  { cat pipeline.yaml && echo 'watch: {lag_for: 30s}'; } >initial.yaml
}

start_services() { job drive serve && SERVICES=$JOB; }
stop_services() { [ -z "$SERVICES" ] || end_job "$SERVICES" 30; SERVICES=; }

# begin_event NAME [--services]: writes rows and lets the copies catch up. Without the option, SEED chooses whether
# services run through the event, or bounded runs follow its parts.
begin_event() {
  EVENT=$1
  if [ "${2:-}" = --services ] || [[ $(sha256sum <<<"$SEED $EVENT") == [0-7]* ]]; then start_services; fi
  write_rows before
  catch_up
  : >database.log
}
write_rows() { drive write "$EVENT, $1"; }
# shellcheck disable=SC2120 # tests pass options
catch_up() { drive check "$EVENT${SERVICES:+, under services}" ${SERVICES:+--wait} "$@" || FAULTS+=("$EVENT"); }

# end_event: repairs the stopped tables; then all copies must be equal.
end_event() {
  stop_services
  drive repair "$EVENT" || FAULTS+=("$EVENT, repaired")
  [[ ${FAULTS[*]} == *"$EVENT"* ]] || proved "$EVENT"
}

assert_no_snapshot() { ! grep 'copying t' database.log || FAULTS+=("$EVENT, needless snapshots"); }
assert_no_faults() { [ ${#FAULTS[@]} = 0 ] || fail "SEED=$SEED: $(printf '%s; ' "${FAULTS[@]}")"; }

# Prints how often an event is repeated.
repetitions() { if [ -n "${SOAK:-}" ]; then echo 5; else echo 1; fi; }
