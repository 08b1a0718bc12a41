# shellcheck shell=bash
# The steps of scripts/test and .ci/run, and their summary. Each prints one line, and its output only if it fails.
#
# Steps may run in the background, so they count in the file RESULTS, as tests/e2e/run does. A line
# there has five fields, separated by tabs: outcome, number of tests, seconds, name, detail.

mkdir -p "$CACHE/logs"
LOGS=$(mktemp -d "$CACHE/logs/test-XXXXXX")
export RESULTS=$LOGS/results
: >"$RESULTS"

use_clippy
export BAREPLANE_BIN=$CARGO_TARGET_DIR/debug
# Build progress goes to the terminal, bypassing the step's log.
exec {PROGRESS_FD}>&2
# The modules of tests/tests that cover every command.
COMMON_TESTS=(former_keys:: connection_options:: contract:: recorded:: examples::)

record() { printf '%s\t%s\t%s\t%s\t%s\n' "$1" "$2" "$3" "$4" "${5:-}" >>"$RESULTS"; }
log_of() { local name=${1%%,*} && echo "$LOGS/${name// /-}.log"; }

# failed NAME SECONDS DETAIL [COUNT]
failed() {
  record failed "${4:-1}" "$2" "$1" "$3"
  echo "FAILED: $1 ($3)"
}

# skipped NAME REASON: a failure with CI=true, except for the corpus, which is not part of the checkout.
skipped() {
  if [ "${CI:-}" = true ] && [[ $2 != BAREPLANE_CORPUS* ]]; then
    failed "$1" 0 "$2; CI=true allows no skip"
  else
    record skipped 1 0 "$1" "$2"
    echo "skipped: $1 ($2)"
  fi
}

# left_out DESCRIPTION COMMAND: records tests that this run omits, and the command that runs them.
left_out() { record left-out 0 0 "$1" "$2"; }

# step NAME COMMAND…: counts as one test.
step() {
  local name=$1 started=$SECONDS log
  log=$(log_of "$name")
  if "${@:2}" >"$log" 2>&1 </dev/null; then
    record passed 1 $((SECONDS - started)) "$name"
    echo "ok: $name ($((SECONDS - started)) s)"
    rm "$log"
  else
    tail -n 60 "$log" | sed 's/^/  /'
    failed "$name" $((SECONDS - started)) "log: $log"
    return 1
  fi
}

# runner_config PROGRAM…: prints cargo's option that starts each test program through these of tests/runner.
runner_config() { echo "--config=target.'cfg(unix)'.runner = [$(printf '"%s",' "${@/#/"$ROOT"/tests/runner/}")]"; }

# Under nohup the tests would inherit ignored signals, and some of them send SIGINT.
cargo_test() { env --default-signal=INT,QUIT cargo test --quiet --no-fail-fast "$@" </dev/null; }

# Like cargo_test, with several test programs at a time. Its output must be read to the end.
cargo_test_overlapped() {
  mkdir -p "$LOGS/slots"
  local -x SLOTS=$LOGS/slots
  # Without a selection cargo would run the doc tests last, one crate at a time.
  if [ "$1" = -- ]; then
    tests/runner/overlap cargo test --quiet --no-fail-fast "$(runner_config shifted)" --doc "$@" </dev/null
    set -- --tests "$@"
  fi
  cargo_test "$(runner_config overlap shifted)" "$@"
}

# Reads the output of cargo test, and prints at most a line every half minute.
test_progress() {
  local line printed_at=$SECONDS passed=0
  while read -r line; do
    [[ $line =~ ^test\ result:.*\ ([0-9]+)\ passed ]] || continue
    passed=$((passed + BASH_REMATCH[1]))
    [ $((SECONDS - printed_at)) -lt 30 ] || { say "$passed tests have passed" && printed_at=$SECONDS; }
  done
}

# harness_count LOG OUTCOME: the sum over all test programs.
harness_count() { sed -En "s/^test result: .* ([0-9]+) $2;.*/\1/p" "$1" | awk '{sum += $1} END {print sum + 0}'; }

# failure_details LOG: the reports of the harness and of recorded runs; without any, the end of the log.
# Passing tests print too, and would push a failure out of the last lines.
failure_details() {
  awk '/^Testing / {on = / \.\.\. .*failed/} /^failures:$/ {on = 1} /^test result:/ {on = 0}
    on && ++lines <= 200 {print} END {exit lines == 0}' "$1" || tail -n 60 "$1"
}

# rust_tests NAME CARGO_OPTION… [-- FILTER…]: a test that fails is run once more, alone.
rust_tests() {
  local name=$1 started=$SECONDS status=0 log arg line passed selection=() targets failures=() skips=() is_clean=yes
  log=$(log_of "$name")
  shift
  for arg; do if [ "$arg" = -- ]; then break; else selection+=("$arg"); fi; done
  cargo_test_overlapped "$@" 2>&1 | tee "$log" | test_progress || status=$?
  ! grep -qE '^error: (doc)?test failed' "$log" || status=1
  # A test that lacks a component returns early, and its harness counts it as passed. It may give several reasons.
  mapfile -t skips < <(sed -n 's/^SKIPPED: //p' "$log" | sort -u)
  mapfile -t failures < <(awk '/^failures:$/ {n = 0} /^    [^ ]/ {names[n++] = substr($0, 5)}
    /^test result: FAILED/ {for (i = 0; i < n; i++) print names[i]}' "$log")
  passed=$(($(harness_count "$log" passed) - $(sed -n 's/^SKIPPED: \([^ ]*\) .*/\1/p' "$log" | sort -u | wc -l)))
  record passed "$passed" $((SECONDS - started)) "$name"
  [ $status != 0 ] || echo "ok: $name ($passed tests, $((SECONDS - started)) s)"
  for line in "${skips[@]}"; do skipped "${line%%: *}" "${line#*: }"; done
  [ $status != 0 ] || { rm "$log" && return 0; }

  failure_details "$log" | sed 's/^/  /'
  # A program that crashed, or did not compile, has tests that never ran.
  if [ "$(grep -c '^test result: FAILED' "$log")" != "$(grep -cE '^error: (doc)?test failed' "$log")" ] || [ ${#failures[@]} = 0 ]; then
    failed "$name" 0 "a test program ended early; log: $log"
    is_clean=
  fi
  for line in "${failures[@]}"; do
    # A doc test's name has spaces. Compiling the doc tests in search of another name would take long.
    [[ $line == *" "* ]] && targets=(--doc) || targets=("${selection[@]:---tests}")
    if cargo_test "$(runner_config shifted)" "${targets[@]}" -- --exact "$line" >"$log.retry" 2>&1 && [ "$(harness_count "$log.retry" passed)" -gt 0 ]; then
      record flaky 1 0 "$line" "failed, then passed alone; log: $log"
      echo "FLAKY: $line (failed, then passed alone; log: $log)"
    else
      failed "$line" 0 "log: $log"
      is_clean=
    fi
  done
  rm -f "$log.retry"
  [ -n "$is_clean" ]
}

# end_to_end ARG…: runs tests/e2e/run, which counts its tests itself.
end_to_end() {
  local before status=0
  before=$(grep -c '^failed' "$RESULTS")
  tests/e2e/run "$@" || status=$?
  [ $status != 130 ] || exit 130
  [ $status = 0 ] || [ "$(grep -c '^failed' "$RESULTS")" != "$before" ] || failed "end-to-end tests" 0 "the runner ended with status $status"
}

# Prints the end of the run; returns 1 if a test failed.
summary() {
  local status=0
  echo
  echo "slowest, of $SECONDS s in all:"
  sort -t $'\t' -k 3,3rn "$RESULTS" | awk -F '\t' 'NR <= 5 && $3 > 0 {printf "%6d s  %s\n", $3, $4}'
  awk -F '\t' '
    { count[$1] += $2 }
    $1 == "failed" || $1 == "flaky" { problems = problems toupper($1) ": " $4 " (" $5 ")\n" }
    $1 == "skipped" { skips[$5] = skips[$5] " " $4 }
    $1 == "blocked" { problems = problems "not run: " $4 " (" $5 ")\n" }
    $1 == "real-clock" { unshifted = unshifted " " $4 }
    $1 == "left-out" { omitted = omitted "not run: " $4 "; use `" $5 "`\n" }
    END {
      printf "%s", problems
      for (reason in skips) print "skipped (" reason "):" skips[reason]
      if (count["skipped"] && !is_root) print "to run what was skipped for root or for a package, repeat this command as root"
      if (count["unchanged"]) print "not run: " count["unchanged"] " end-to-end tests whose inputs are unchanged since they passed; use CI=true"
      if (unshifted) print "with the real clock:" unshifted
      printf "%s", omitted
      printf "%d passed, %d failed, %d skipped, %d flaky\n", count["passed"], count["failed"], count["skipped"], count["flaky"]
      exit count["failed"] > 0
    }' is_root=$((EUID == 0)) "$RESULTS" || status=1
  return $status
}

# Only the logs of failed and flaky tests stay.
clean_up_logs() {
  rm -rf "$RESULTS" "$LOGS/slots"
  rmdir --ignore-fail-on-non-empty "$LOGS"
}
