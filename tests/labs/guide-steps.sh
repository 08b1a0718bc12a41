# shellcheck shell=bash
# Helpers for tests that follow a guide.

# The command that gives pipeline.yaml the key for brokers without TLS, as those of the labs are.
PLAIN_BROKERS="sed -i 's/^kafka: {brokers/kafka: {config: {security.protocol: plaintext}, brokers/' pipeline.yaml"

# guide_step GUIDE N: prints the commands of a numbered step, or one that fails if there are none. Where the step shows
# the whole pipeline.yaml, they edit it as a reader would: the part above the sinks stays as `init` has written it.
guide_step() {
  awk -v step="$2." '
    /^## / { is_step = $2 == step }
    /^```/ { if (is_copied) print "END"; is_shell = /sh$/; is_document = is_copied = 0; next }
    !is_step { next }
    /^# pipeline.yaml$/ { is_document = 1 }
    is_document && /^sinks:/ {
      is_copied = 1
      print "sed -i \047/^sinks:/,$d\047 pipeline.yaml && sed \"s|s3://lake/shop|$LAKE|\" >>pipeline.yaml <<\047END\047"
    }
    is_shell || is_copied' "$ROOT/docs/$1.md" | grep . | sed "/^bareplane init pipeline/s@\$@ \&\& $PLAIN_BROKERS@" || echo false
}

# edit_document FILTER [JQ_ARG…]: edits platform.yaml, or the file that DOCUMENT names.
edit_document() {
  local file=${DOCUMENT:-platform.yaml}
  # PyYAML would read `off` as a boolean.
  python3 -c 'import json, sys, yaml
del yaml.SafeLoader.yaml_implicit_resolvers["o"]
json.dump(yaml.safe_load(sys.stdin), sys.stdout)' <"$file" | jq "${@:2}" "$1" >"$file.new"
  mv "$file.new" "$file"
}

# eventually SECONDS COMMAND…: like `within`, for a command that is too costly to run without a pause.
eventually() { within "$1" run_or_pause "${@:2}"; }
run_or_pause() { "$@" >"$OUT" 2>"$ERR" || ! sleep 5; }
