#!/bin/bash
# ha-notify reports each transition once, and runs its hooks even if its output fails.
# Weight: 0.5
# Suite: smoke
. "$(dirname "$0")/../lib.sh"

conformance ha-notify
