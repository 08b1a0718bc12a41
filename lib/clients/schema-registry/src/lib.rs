//! Avro and Protobuf messages with a Confluent-compatible schema registry.
