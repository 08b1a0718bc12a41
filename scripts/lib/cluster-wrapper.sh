# shellcheck shell=bash
# Sourced by each cluster flow, with its name and arguments. Answers --help and --version from the flow's own file, and
# otherwise becomes cluster-flow(1).

# shellcheck source=scripts/lib/common.sh
. "${BASH_SOURCE[0]%/*}/common.sh" || exit 2
for word; do case $word in -h) short_usage && exit ;; --help) usage && exit ;; -V | --version) print_version && exit ;; --) break ;; esac done
command -v cluster-flow >/dev/null ||
  die 2 "not in the PATH: cluster-flow; install the package bareplane-cluster, or run \`scripts/install cluster\` in a checkout"
exec cluster-flow "$1" -- "${@:2}"
