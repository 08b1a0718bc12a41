#!/bin/bash
# A pipeline continues from the topics, the checkpoint and the lake that a release has stored. It runs kafka-topics,
# db-capture, spark-render, stream-agg, lake-sink, kafka-relay, nosql-put, copy-diff and kafka-lag.
# Weight: 1
# Needs: root, need_kafka, need_spark, need_pyiceberg, need_redis
. "$(dirname "$0")/../lib.sh"
is_root || skip "it needs a mount namespace"
PATH=$BAREPLANE_BIN:$PATH expect 0 env -C "$ROOT/tests/fixtures/stored/pipeline" bash "$ROOT/tests/fixtures/stored/pipeline/goes-on"
proved "each step continues from the state of release 0.3.0"
PATH=$BAREPLANE_BIN:$PATH expect 0 env -C "$ROOT/tests/fixtures/stored/pipeline-records" bash "$ROOT/tests/fixtures/stored/pipeline-records/goes-on"
proved "each step continues from the state of release 0.4.0"
