# shellcheck shell=bash
# Helpers for tests that follow a guide.

# guide_step GUIDE N: prints the commands of a numbered step, or one that fails if there are none.
guide_step() {
  awk -v step="$2." '/^## / {is_step = $2 == step} /^```/ {is_shell = /sh$/; next} is_step && is_shell' "$ROOT/docs/$1.md" | grep . || echo false
}

# edit_document FILTER [JQ_ARG…]: edits platform.yaml, or the file that DOCUMENT names.
edit_document() {
  local file=${DOCUMENT:-platform.yaml}
  python3 -c 'import json, sys, yaml; json.dump(yaml.safe_load(sys.stdin), sys.stdout)' <"$file" | jq "${@:2}" "$1" >"$file.new"
  mv "$file.new" "$file"
}

# eventually SECONDS COMMAND…: like `within`, for a command that is too costly to run without a pause.
eventually() { within "$1" run_or_pause "${@:2}"; }
run_or_pause() { "$@" >"$OUT" 2>"$ERR" || ! sleep 5; }
