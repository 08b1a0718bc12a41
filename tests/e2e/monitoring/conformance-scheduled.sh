#!/bin/bash
# redfish-metrics, thresh, zbx-send, trap-recv and `bareplane report` deliver each item once, even after their output failed.
# Weight: 0.75
. "$(dirname "$0")/../lib.sh"

conformance redfish-metrics thresh zbx-send trap-recv bareplane
