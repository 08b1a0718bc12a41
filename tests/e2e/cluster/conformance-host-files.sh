#!/bin/bash
# node-prep and runtime-config pass the conformance suite for mutating commands, on an image tree.
# Weight: 0.75
. "$(dirname "$0")/../lib.sh"

conformance node-prep runtime-config
