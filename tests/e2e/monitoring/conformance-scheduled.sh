#!/bin/bash
# redfish-metrics, thresh, zbx-send and trap-recv deliver each item once, also after a failed output.
# Weight: 0.75
. "$(dirname "$0")/../lib.sh"

conformance redfish-metrics thresh zbx-send trap-recv
