#!/bin/bash
# Each of twelve faults sends a mail that names it, and another when it ends. Several happen at once,
# so none may hide another. A reboot of all hosts sends none.
# Weight: all
# Needs: root, need_platform
# After: platform/whole-1-cluster
. "$(dirname "$0")/../lib.sh"
uses platform platform/alarms
platform_lab 1

serve_watched_site
await_calm
expect 0 cluster-up apply --part monitoring --test-alarm platform.yaml
has_mail "$WORK/mail" '^Problem: Test of the alarms' || fail "no test message has arrived from Zabbix"
has_mail "$WORK/mail" '^Problem: Test.*outage of Zabbix' || fail "no test message has arrived from the control plane"

assert_alarms crash_loop backup elasticsearch disk haproxy shipper silence certificate
assert_alarms worker ingress scheduler
assert_alarms quorum

since=$EPOCHSECONDS
expect 0 cluster-reboot platform.yaml
# A problem needs two runs of the checks.
sleep 150
expect 0 own_problems event.get "{time_from: $since, value: 1}"
[ ! -s "$OUT" ] || fail "the reboot has raised problems"
! has_mail "$WORK/mail" '^Problem: Zabbix does not' || fail "an outage of Zabbix was reported, although it works"
proved "a reboot of all hosts calls nobody"
