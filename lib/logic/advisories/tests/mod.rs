//! Tests of the public API, compiled into the same program as the unit tests.

mod database;
mod debian;
mod up_to_date;
mod vendors;
