//! Loads rows into a PostgreSQL table with `COPY`, inside a transaction.

pub use crate::postgres::{Column, CopyIn, Session, Target, ValueType, quote_identifier, quote_literal};
