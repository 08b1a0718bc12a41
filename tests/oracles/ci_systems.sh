# shellcheck shell=bash
# Runs pipelines without a CI server (tests/oracles/ci_systems.py):
#
#   need_ci_systems                                   installs gitlab-ci-local, and Groovy and Ant for the Jenkins model
#   run_pipeline SYSTEM REPOSITORY REF SECRETS STATE  runs the repository's pipeline

need_ci_systems() {
  local runner=$ORACLES_CACHE/gitlab-ci-local@4.75.1 ant=$ORACLES_CACHE/ant-1.10.15.jar
  # gitlab-ci-local needs a newer Node.js than Debian 12 has.
  need git=git rsync=rsync && need_python && need_groovy && need_forge FORGE_NODE nodejs=26 || return 1
  export GITLAB_CI_NODE=$FORGE_NODE/bin/node GITLAB_CI_LOCAL=$runner/node_modules/gitlab-ci-local/dist/index.js JENKINS_CLASSPATH=$GROOVY:$ant
  [ -e "$ant" ] || { need mvn=maven && quietly maven_copy "$ORACLES_CACHE" org.apache.ant:ant:1.10.15; } || return 1
  [ ! -e "$runner/complete" ] || return 0
  say "installing gitlab-ci-local from npm into $runner"
  PATH=$FORGE_NODE/bin:$PATH npm install --prefix "$runner" --ignore-scripts --no-audit --no-fund --silent "${runner##*/}" >&2 &&
    touch "$runner/complete"
}

run_pipeline() { python3 "$ROOT/tests/oracles/ci_systems.py" "$@"; }
