#!/bin/bash
# repo-setup keeps the laws of changing commands, with apt and with dnf.
# Weight: 0.75
. "$(dirname "$0")/../lib.sh"

conformance repo-setup
