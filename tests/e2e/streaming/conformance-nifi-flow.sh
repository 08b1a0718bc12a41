#!/bin/bash
# nifi-flow passes the plan/apply/undo conformance checks against a real NiFi.
# Weight: 1.25
# Needs: need_nifi
. "$(dirname "$0")/../lib.sh"
uses oracles nifi
need_nifi || skip "NiFi is missing"
trap 'status=$?; nifi_down "$WORK/nifi"; end_test $status' EXIT

nifi_up "$WORK/nifi" || fail "NiFi does not start"
conformance nifi-flow
