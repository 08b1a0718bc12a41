#!/bin/bash
# pt-online-schema-change migrates public, masked and excluded tables of MariaDB while rows change, and db-capture sees its
# shadow tables. Each copy equals its source or has an alarm, and no private value reaches a topic.
# Weight: 1
# Needs: need_capture, need pt-online-schema-change=percona-toolkit
# Shares: kafka
. "$(dirname "$0")/../lib.sh"
uses capture-histories
{ need_capture && need pt-online-schema-change=percona-toolkit; } || skip "a required server or oracle is missing"
trap 'status=$?; kafka_down "$WORK/kafka"; postgres_down "$WORK/pg"; mariadb_down "$WORK/source"; end_test $status' EXIT
cd "$WORK"
kafka_shared "$WORK/kafka" && postgres_up "$WORK/pg" && mariadb_up "$WORK/source"
SOURCE=source
describe_history "mysql://app@127.0.0.1:$(cat source/port)/shop"
drive rebuild || fail "the rebuilds of SEED=$SEED"
proved "pt-online-schema-change leaves no wrong copy without an alarm, and publishes no private value"
