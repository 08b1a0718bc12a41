#!/bin/bash
# os-harden passes the conformance suite for mutating commands, and its script makes the same changes as apply.
# Weight: 1
# Needs: root
. "$(dirname "$0")/../lib.sh"
[ "$(id -u)" = 0 ] || skip "the owners of files need root"

conformance os-harden
