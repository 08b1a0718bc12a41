//! Empty library target. The tests of the built commands are in `tests/`.
