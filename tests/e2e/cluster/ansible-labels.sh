#!/bin/bash
# Labels of the platform document, as real Ansible sees them.
# Weight: 1
# Needs: need_ansible
. "$(dirname "$0")/../lib.sh"
uses oracles
need_ansible || skip "Ansible is missing"
sed "s/0.31}, labels: {zone: a}/0.31}, labels: {zone: '{{ item }}', place: Łódź}/" "$ROOT/tests/fixtures/examples/platform.yaml" >"$WORK/platform.yaml"
ln -s "$BAREPLANE_BIN/inventory" "$WORK/lab"
export BAREPLANE_PLATFORM=$WORK/platform.yaml ANSIBLE_HOME=$WORK/ansible ANSIBLE_NOCOLOR=1

expect 0 "$ANSIBLE/ansible" -i "$WORK/lab" place_Łódź -c local -m debug -a 'var=node_labels.zone'
grep -q '"node_labels.zone": "{{ item }}"' "$OUT" || fail "braces in a label are no text to Ansible: $(cat "$OUT")"
[ "$(grep -c SUCCESS "$OUT")" = 1 ] || fail "another host is in the group: $(cat "$OUT")"
proved "a label is text, whatever it holds, and its group is of its machines alone"
