//! Tests of the public API, compiled into the same binary as the unit tests.

mod formats;
mod roundtrip;
mod vex;
