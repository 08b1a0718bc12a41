#!/bin/bash
# repo-setup passes the conformance suite for mutating commands, with apt and with dnf.
# Weight: 0.75
. "$(dirname "$0")/../lib.sh"

conformance repo-setup
