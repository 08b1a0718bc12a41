//! Table metadata, manifests and partition transforms of Apache Iceberg.
