#!/bin/bash
# stream-agg and dag-watch pass the conformance checks for scheduled runs, without real servers.
# Weight: 0.75
# Suite: smoke
. "$(dirname "$0")/../lib.sh"

conformance stream-agg dag-watch
