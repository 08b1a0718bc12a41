#!/bin/bash
# redfish-metrics, thresh, zbx-send and trap-recv deliver each item once, even after their output failed.
# Weight: 0.75
. "$(dirname "$0")/../lib.sh"

conformance redfish-metrics thresh zbx-send trap-recv
