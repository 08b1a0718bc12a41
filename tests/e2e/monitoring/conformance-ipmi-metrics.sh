#!/bin/bash
# ipmi-metrics delivers each log entry of a real simulator once, also after a failed output.
# Weight: 0.5
# Needs: need ipmitool=ipmitool ipmi_sim=openipmi
. "$(dirname "$0")/../lib.sh"
uses ipmi
requires ipmitool ipmi_sim
trap 'status=$?; ipmi_down "$WORK"; end_test "$status"' EXIT

ipmi_up "$WORK"
export IPMI
conformance ipmi-metrics
