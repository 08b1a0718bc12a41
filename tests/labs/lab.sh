# shellcheck shell=bash
# The lab, for scripts that use it as well as for ha-lab itself.

BAREPLANE_BIN=${BAREPLANE_BIN:-$CARGO_TARGET_DIR/release}
export PATH=$BAREPLANE_BIN:$PATH

uses nodes components guide foreign ours faults
