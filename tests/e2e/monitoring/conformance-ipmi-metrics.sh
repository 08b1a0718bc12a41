#!/bin/bash
# ipmi-metrics delivers each event log entry of OpenIPMI's simulator once, even after its output failed.
# Weight: 0.5
# Needs: need ipmitool=ipmitool ipmi_sim=openipmi
. "$(dirname "$0")/../lib.sh"
uses ipmi
requires ipmitool ipmi_sim
trap 'status=$?; ipmi_down "$WORK"; end_test "$status"' EXIT

ipmi_up "$WORK"
export IPMI
conformance ipmi-metrics
