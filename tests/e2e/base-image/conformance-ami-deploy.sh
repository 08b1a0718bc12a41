#!/bin/bash
# ami-deploy keeps the laws of changing commands.
# Weight: 1
# Needs: need_moto
. "$(dirname "$0")/../lib.sh"
# shellcheck source=tests/e2e/amazon.sh
. "$ROOT/tests/e2e/amazon.sh"

conformance ami-deploy
