//! Tests of the public API, compiled into the same program as the unit tests.

mod gpg;
