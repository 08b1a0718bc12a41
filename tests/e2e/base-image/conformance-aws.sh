#!/bin/bash
# The Systems Manager and Image Builder commands pass the conformance suite for mutating commands, against moto.
# Weight: 1
# Needs: need_moto
. "$(dirname "$0")/../lib.sh"
# shellcheck source=tests/e2e/amazon.sh
. "$ROOT/tests/e2e/amazon.sh"

conformance ssm-params ssm-associate imagebuilder-render
