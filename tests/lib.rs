//! Empty library target. The tests of the built commands are in `tests/`.

// Only their features are wanted (Cargo.toml).
use {serde_core as _, similar as _};
