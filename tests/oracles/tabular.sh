# shellcheck shell=bash
# The reference implementations of Parquet, Avro, Protobuf and Confluent's wire format. Each function sets the variable
# of its name to a Python that has the package.

need_pyarrow() { need_wheel PYARROW pyarrow==27.0.0 pyarrow; }
need_fastavro() { need_wheel FASTAVRO 'fastavro[snappy,zstandard]==1.16.0' fastavro; }
need_protoc() { need_wheel PROTOC grpcio-tools==1.86.1 grpc_tools; }
need_serdes() { need_wheel SERDES 'confluent-kafka[avro,protobuf,json,schemaregistry]==2.16.2' confluent_kafka; }
