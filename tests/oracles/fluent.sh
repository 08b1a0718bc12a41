# shellcheck shell=bash
# Third-party implementations of Fluentd's forward protocol:
#
#   need_fluent_loggers     installs npm's logger with its server, PyPI's logger, and the Go logger that Docker uses
#   fluent_js ARG…          runs npm's, through tests/oracles/fluent.js

FLUENT_JS=$ORACLES_CACHE/fluent-org-logger@1.0.10

need_fluent_loggers() {
  need node=nodejs npm=npm && need_wheel FLUENT_PYTHON fluent-logger==0.11.1 fluent && need_go_oracle fluent-logger . || return 1
  [ ! -e "$FLUENT_JS/complete" ] || return 0
  say "installing @fluent-org/logger from npm into $FLUENT_JS"
  rm -rf "$FLUENT_JS"
  { npm install --prefix "$FLUENT_JS" --ignore-scripts --no-audit --no-fund --silent @fluent-org/logger@1.0.10 && touch "$FLUENT_JS/complete"; } >&2 || {
    say "@fluent-org/logger could not be installed"
    return 1
  }
}

fluent_js() { NODE_PATH=$FLUENT_JS/node_modules node "$ROOT/tests/oracles/fluent.js" "$@"; }
