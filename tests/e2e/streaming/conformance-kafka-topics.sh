#!/bin/bash
# kafka-topics passes the plan/apply/undo conformance checks against real Kafka brokers.
# Weight: 1
# Needs: need_kafka
. "$(dirname "$0")/../lib.sh"
uses oracles kafka
need_kafka || skip "Kafka is missing"
trap 'status=$?; kafka_down "$WORK/kafka"; kafka_down "$WORK/other"; end_test $status' EXIT

KAFKA_CLUSTER_ID=bareplane-other-one-00 kafka_up "$WORK/other" || fail "Kafka does not start"
export OTHER_KAFKA=$KAFKA
kafka_up "$WORK/kafka" || fail "Kafka does not start"
conformance kafka-topics
