#!/bin/bash
# img-label keeps the laws of changing commands, in a layout and in an archive.
# Weight: 0.75
. "$(dirname "$0")/../lib.sh"

conformance img-label
