# shellcheck shell=bash
# The lab, for scripts that use it as well as for ha-lab itself.

# The release build if there is one; the demo and the tests leave a debug build.
[ ! -x "$CARGO_TARGET_DIR/release/lb-render" ] || BAREPLANE_BIN=${BAREPLANE_BIN:-$CARGO_TARGET_DIR/release}
BAREPLANE_BIN=${BAREPLANE_BIN:-$CARGO_TARGET_DIR/debug}
export PATH=$BAREPLANE_BIN:$PATH

uses nodes components guide custom bareplane faults
