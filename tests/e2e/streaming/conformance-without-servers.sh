#!/bin/bash
# stream-agg and dag-watch keep the law of scheduled commands.
# Weight: 0.75
# Suite: smoke
. "$(dirname "$0")/../lib.sh"

conformance stream-agg dag-watch
