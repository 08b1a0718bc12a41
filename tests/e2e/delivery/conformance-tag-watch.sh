#!/bin/bash
# tag-watch reports each new tag of a real registry once, also after a failed output.
# Weight: 0.5
# Needs: need_registry
. "$(dirname "$0")/../lib.sh"
uses oracles registry
requires docker-registry
trap 'status=$?; registry_down "$WORK"; end_test "$status"' EXIT
registry_plain "$WORK"
export PLAIN_REGISTRY

conformance tag-watch
