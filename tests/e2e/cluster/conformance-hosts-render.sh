#!/bin/bash
# hosts-render passes the conformance suite for mutating commands.
# Weight: 0.75
# Suite: smoke
. "$(dirname "$0")/../lib.sh"

conformance hosts-render
