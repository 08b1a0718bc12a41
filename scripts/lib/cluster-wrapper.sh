# shellcheck shell=bash
# Sourced by each cluster flow, with its name and arguments. Becomes cluster-flow(1), which prints the flow's help or
# version when it is started under the flow's name.

# shellcheck source=scripts/lib/common.sh
. "${BASH_SOURCE[0]%/*}/common.sh" || exit 2
command -v cluster-flow >/dev/null ||
  die 2 "not in the PATH: cluster-flow; install the package bareplane-cluster, or run \`scripts/install cluster\` in a checkout"
for word; do
  case $word in
    -h | --help | -V | --version) exec -a "$1" cluster-flow "$word" ;;
    --) break ;;
  esac
done
exec cluster-flow "$1" -- "${@:2}"
