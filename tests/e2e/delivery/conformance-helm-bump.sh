#!/bin/bash
# helm-bump passes the conformance suite for mutating commands.
# Weight: 0.75
. "$(dirname "$0")/../lib.sh"

conformance helm-bump
