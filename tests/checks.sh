# shellcheck shell=bash
# The checks of the repository that belong to no area, as steps of scripts/test (tests/report.sh).

# prints_nothing COMMAND…: for linters that exit with 0 after a warning.
prints_nothing() {
  local output
  output=$("$@" 2>&1)
  [ -z "$output" ] || { echo "$output" && return 1; }
}

lint_shell() {
  local scripts
  mapfile -t scripts < <(grep -rlE --exclude-dir=fixtures --exclude='*.py' --exclude='*.rs' '^#!/bin/(ba)?sh|^# shellcheck shell=' scripts tests tools/cluster/cluster-flow/src .ci)
  python3 -B tests/runner/shell_lint.py "$CACHE/shellcheck-passed" "${scripts[@]}"
}

# Tests are linted, but need no type annotations.
lint_python() {
  local mypy=("${MYPY%/*}/mypy" --cache-dir "$CACHE/mypy")
  "${RUFF%/*}/ruff" check --no-cache . && "${mypy[@]}" --check-untyped-defs tests/demo tests/oracles/forge.py &&
    "${mypy[@]}" --disallow-untyped-defs --ignore-missing-imports --disable-error-code name-defined tools/*/dag-render/templates/{definition,job_pods,job_processes,jobs,pods}.py \
      tools/*/spark-render/templates/{columns,common,comparisons,computation,increments,layers,marks,plans,query,repeats,rows,stores}.py \
      tools/*/spark-render/templates/{table_results,table_snapshots,tables,window_snapshots}.py &&
    "${mypy[@]}" --strict --exclude 'test_' tests/runner tests/servers tests/standins/{http_stub,idle_pods,kafka_coordinator}.py tests/conformance/*.py &&
    "${mypy[@]}" --strict --exclude 'test_' tests/soak tests/oracles/release_histories tests/bench/growth && "${mypy[@]}" --strict --disable-error-code import-untyped tests/keys
}

# install_or_skip NAME COMMAND…: runs the command that installs a linter; the step is skipped if it fails.
install_or_skip() {
  local output
  output=$("${@:2}" 2>&1 </dev/null) || { skipped "$1" "could not install: ${output##*: }" && return 1; }
  # Run it again to set its variable, which the subshell could not do.
  "${@:2}"
}
need_shellcheck() { need shellcheck=shellcheck && need_python; }
need_python_linters() { need_wheel RUFF ruff==0.17.9 ruff && need_wheel MYPY mypy==2.5.0 mypy; }

# Runs the linters that need no compiled code.
lint_scripts() {
  install_or_skip "man pages" need mandoc=mandoc && step "man pages" prints_nothing mandoc -T lint man/*.[1-8]
  install_or_skip "shell scripts" need_shellcheck && step "shell scripts" lint_shell
  install_or_skip "Python scripts" need_python_linters && step "Python scripts" lint_python
  # New advisories would fail old commits, so only a release checks them (tests/advisories).
  install_or_skip dependencies need_cargo_deny &&
    step dependencies "$DENY/bin/cargo-deny" check --hide-inclusion-graph bans licenses sources
  return 0
}

check_repository() {
  local generated
  step "repository rules" "$BAREPLANE_BIN/xtask" lint
  for generated in man schemas docs; do step "generated $generated" "$BAREPLANE_BIN/xtask" "$generated" --check; done
  # The build has compiled the fuzz targets, through tests/fuzz-check.
  step "lock file of the fuzz targets" cargo update --workspace --locked --manifest-path tests/fuzz/Cargo.toml
  # The check imports every plug-in, and some of them use PyYAML.
  install_or_skip "conformance plug-ins" need_python && step "conformance plug-ins" env PYTHONPATH=tests python3 -B -m conformance.coverage
  install_or_skip "cases of secrets" need_python && step "cases of secrets" python3 -B tests/keys/secret_files.py
  step "test runner" python3 -B -m unittest discover -s tests/runner
  step "verdicts of the soaks" python3 -B -m unittest discover -s tests/soak
  return 0
}
