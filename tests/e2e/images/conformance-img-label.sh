#!/bin/bash
# img-label passes the conformance suite for mutating commands, on an OCI layout and on an archive.
# Weight: 0.75
. "$(dirname "$0")/../lib.sh"

conformance img-label
