//! The fields of an Iceberg schema, and the JSON values that they hold. Nothing here knows a table.

pub(crate) mod logical_type;
pub(crate) mod mapping;
pub(crate) mod primitive;
pub(crate) mod shred;
