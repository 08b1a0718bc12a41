#!/bin/bash
# helm-bump passes the conformance suite for mutating commands.
# Weight: 0.75
# Needs: need_yaml
. "$(dirname "$0")/../lib.sh"
python3 -c 'import yaml' 2>/dev/null || skip "PyYAML is missing"

conformance helm-bump
