//! What the log shippers share: [`fluent`] is Fluentd's forward protocol, and [`masks`] hides secrets in a line.

pub mod fluent;
pub mod masks;
