#!/bin/bash
# A nightly vulndb-build delivers each advisory, and a failed one loses none.
# Weight: 0.75
# Suite: smoke
. "$(dirname "$0")/../lib.sh"

conformance vulndb-build
