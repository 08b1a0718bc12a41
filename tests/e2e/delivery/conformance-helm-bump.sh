#!/bin/bash
# helm-bump keeps the laws of changing commands.
# Weight: 0.75
# Needs: need_yaml
. "$(dirname "$0")/../lib.sh"
python3 -c 'import yaml' 2>/dev/null || skip "PyYAML is missing"

conformance helm-bump
