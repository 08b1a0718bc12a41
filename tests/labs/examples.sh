# shellcheck shell=bash
# Cargo examples that benchmarks measure.

# need_example NAME: sets EXAMPLES to a directory with that example, built for release. Uses $BAREPLANE_BIN/examples if
# the example is there.
need_example() {
  EXAMPLES=$PREBUILT_BIN/examples
  if [ -z "$PREBUILT_BIN" ] || [ ! -x "$EXAMPLES/$1" ]; then
    need_cargo
    # No --package: another selection of packages would unify features differently, and compile shared crates again.
    compile_release --example "$1" || die 3 "cannot build the example $1"
    EXAMPLES=$CARGO_TARGET_DIR/release/examples
  fi
}
