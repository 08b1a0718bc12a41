# shellcheck shell=bash
# What the benchmarks of streaming share. They take `--rows N` and `--runs N`, print a Markdown table, also to
# `--out FILE`, and exit 1 if a target is missed. CPU time is user plus system time. Peers run in turns with our
# commands, and their start-up is left out.
set -euo pipefail
shopt -s inherit_errexit

# shellcheck source=tests/kit.sh
. "$(dirname "${BASH_SOURCE[0]}")/../kit.sh"
uses oracles

rows=${rows:-2000000} runs=${runs:-5} megabytes=200 out='' only=()
while [ $# -gt 0 ]; do
  case $1 in
    --only) only+=("${2:?--only takes a part}") ;;
    --rows) rows=$2 ;;
    --runs) runs=$2 ;;
    --megabytes) megabytes=$2 ;;
    --out) out=$(realpath "$2") ;;
    *) die 2 "no such option: $1" ;;
  esac
  shift 2
done
{ need_python && need jq=jq time=time; } || die 3 "a component is missing"
WORK=$(mktemp -d)
clean_up() { :; }
trap 'clean_up; rm -rf "$WORK"' EXIT
trap 'exit 130' INT TERM
cd "$WORK"
printf '| measurement | target | ours | peer | met |\n|---|---|---|---|---|\n' | tee table

# events_file fixed|mixed: prints the path of a file from events.py, which is kept for later runs.
events_file() {
  local file && file=$CACHE/events-$rows-$1-${SEED:-}-$(cksum <"$ROOT/tests/bench/events.py" | cut -d' ' -f1).ndjson
  [ -s "$file" ] || { python3 "$ROOT/tests/bench/events.py" "$rows" "$1" >"$file.new" && mv "$file.new" "$file"; }
  echo "$file"
}

# measure NAME COMMAND…: appends the command's CPU and wall seconds to NAME.costs. Its output is in NAME.out.
measure() {
  local TIMEFORMAT='%U %S %R'
  { time "${@:2}" >"$1.out" 2>"$1.err"; } 2>"$1.time" || die 1 "${*:2}: $(tail -n 3 "$1.err")"
  awk '{print $1 + $2, $3}' "$1.time" >>"$1.costs"
}

# duckdb NAME THREADS SQL: the same for a statement. Prints the first value of its result.
duckdb() {
  "$DUCKDB" - "$@" <<'END'
import duckdb, sys, time
name, threads, statement = sys.argv[1:]
db = duckdb.connect()
db.execute(f"set threads = {threads}; set enable_progress_bar = false; set timezone = 'UTC'")
cpu, wall = time.process_time(), time.monotonic()
print(db.execute(statement).fetchone()[0])
print(time.process_time() - cpu, time.monotonic() - wall, file=open(f"{name}.costs", "a"))
END
}

# assert_same_rows QUERY QUERY
assert_same_rows() { [ "$(duckdb check 2 "select count(*) from (($1 except all $2) union all ($2 except all $1))")" = 0 ] || die 1 "the two wrote different rows"; }

median() { sort -g | awk '{value[NR] = $1} END {printf "%.3f", value[int((NR + 1) / 2)]}'; }
cpu() { cut -d' ' -f1 "$1.costs" | median; }
wall() { cut -d' ' -f2 "$1.costs" | median; }
# peak_mib COMMAND…
peak_mib() { /usr/bin/time -f %M -o peak "$@" >peak.out && echo $(($(cat peak) / 1024)); }

add_row() { printf '| %s | %s | %s | %s | %s |\n' "$@" | tee -a table; }
verdict() { if awk "BEGIN {exit !($1)}"; then echo yes; else echo '**no**'; fi; }
# compare MEASUREMENT FACTOR OURS PEER [UNIT]: the peer's cost must be FACTOR times ours, unless FACTOR is empty.
compare() { add_row "$1" "${2:+≥ $2×}" "$3 ${5:-s}" "$4 ${5:-s}: $(awk "BEGIN {printf \"%.2f\", $4 / $3}")×" "${2:+$(verdict "$4 >= $2 * $3")}"; }
# limit MEASUREMENT LIMIT OURS UNIT
limit() { add_row "$1" "≤ $2 $4" "$3 $4" "" "$(verdict "$3 <= $2")"; }

finish() {
  [ -z "$out" ] || cp table "$out"
  ! grep -qF '**no**' table
}
