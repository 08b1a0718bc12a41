#!/bin/bash
# hosts-render keeps the laws of changing commands.
# Weight: 0.75
# Suite: smoke
. "$(dirname "$0")/../lib.sh"

conformance hosts-render
