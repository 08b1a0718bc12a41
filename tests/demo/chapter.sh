# shellcheck shell=bash
# Shared by the demo's chapters. scripts/demo prepares a chapter before it runs it, with these options:
#
#   --install  only install its packages and servers
#   --build    only compile its commands
#   --prepare  both

# shellcheck source=tests/kit.sh
. "$(dirname "${BASH_SOURCE[0]}")/../kit.sh"

# One of the options above, or empty to run the chapter.
PHASE=""

# With a trap, bash lets a running package installation finish before it exits.
trap 'exit 130' INT TERM

# prepare_chapter COMMAND…: calls the chapter's function need_components and compiles the commands.
# Exits afterwards if PHASE is set.
prepare_chapter() {
  [ "$PHASE" = --build ] || need_components
  [ "$PHASE" = --install ] || need_commands "$@"
  [ -z "$PHASE" ] || exit 0
}
