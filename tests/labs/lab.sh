# shellcheck shell=bash
# Loads the load balancer lab, for ha-lab and for the scripts that use it.

# Use the release build if there is one; the demo and the tests leave a debug build.
[ ! -x "$CARGO_TARGET_DIR/release/lb-render" ] || BAREPLANE_BIN=${BAREPLANE_BIN:-$CARGO_TARGET_DIR/release}
BAREPLANE_BIN=${BAREPLANE_BIN:-$CARGO_TARGET_DIR/debug}
export PATH=$BAREPLANE_BIN:$PATH

uses nodes components guide custom bareplane faults
