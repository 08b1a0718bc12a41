#!/bin/bash
# Real Ansible reads the platform document's labels from the inventory as literal text and as groups.
# Weight: 1
# Needs: need_ansible
. "$(dirname "$0")/../lib.sh"
uses oracles
need_ansible || skip "Ansible is missing"
sed "s/0.31}, labels: {zone: a}/0.31}, labels: {zone: '{{ item }}', place: Łódź}/" "$ROOT/tests/fixtures/examples/platform.yaml" >"$WORK/platform.yaml"
ln -s "$BAREPLANE_BIN/inventory" "$WORK/lab"
export BAREPLANE_PLATFORM=$WORK/platform.yaml ANSIBLE_HOME=$WORK/ansible ANSIBLE_NOCOLOR=1

expect 0 "$ANSIBLE/ansible" -i "$WORK/lab" place_Łódź -c local -m debug -a 'var=node_labels.zone'
grep -q '"node_labels.zone": "{{ item }}"' "$OUT" || fail "Ansible expanded the braces in a label: $(cat "$OUT")"
[ "$(grep -c SUCCESS "$OUT")" = 1 ] || fail "another host is in the group: $(cat "$OUT")"
proved "a label is literal text, and its group contains only the hosts with that label"
