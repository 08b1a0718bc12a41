#!/bin/bash
# For third-party haproxy and keepalived configurations, `lb-render lint` predicts which balancer holds the VIP after
# each single failure. Failover time is not checked.
# Weight: 0.5
# Needs: root, need_lab
LAB=${LAB:-bpe2e}
# Use a separate lab, so that the shared one is not disturbed.
export LAB=f${LAB#?}
. "$(dirname "$0")/../lib.sh"
[ "$(id -u)" = 0 ] || skip "network namespaces need root"
requires haproxy keepalived ip socat jq curl pidof lb-render

# start_pair NAME: starts the lab with the fixture NAME, and saves lint's predictions for it.
start_pair() {
  local folder=$ROOT/tests/fixtures/balancers/$1
  lab up --profile "$folder"
  lb-render lint "$folder"/* >"$WORK/lint" || [ $? = 1 ] || fail "lint does not read $1"
}

# predicted_holder CASE: prints the predicted VIP holder. lb1 has keepalived.conf, and lb2 keepalived-backup.conf.
predicted_holder() {
  jq -r --arg case "$1" 'select(.record == "prediction" and .case == $case) | .holders_after[0]' "$WORK/lint" |
    sed 's/^keepalived-backup$/lb2/; s/^keepalived$/lb1/'
}

start_pair version-3
for fault in haproxy-killed haproxy-hung carrier host-killed keepalived-stopped; do
  vip_held_by lb1 || fail "$fault: it begins on $(vip_holders "$VIP4" | xargs)"
  [ "$(predicted_holder $fault)" = lb2 ] || fail "$fault: lint says $(predicted_holder $fault)"
  lab break $fault lb1
  served_by_lb2() { [[ " $(vip_holders "$VIP4" | xargs) " == *" lb2 "* ]] && probe_vip; }
  within 20 served_by_lb2
  # This pair preempts, so the higher-priority balancer takes the VIP back after recovery.
  [ "$(predicted_holder failback)" = lb1 ] || fail "failback: lint says $(predicted_holder failback)"
  heal_lab
done
proved "with VRRP version 3, the VIP moves after each failure and then moves back"
lab down

start_pair weak-weight
[ "$(predicted_holder haproxy-killed)" = lb1 ] || fail "lint says $(predicted_holder haproxy-killed)"
jq_check -s 'any(.check == "pair-weight" and .status == "fail")' "$WORK/lint" >/dev/null || fail "lint lets it pass"
lab break haproxy-killed lb1
lowered() { grep -q 'Changing effective priority from 150 to 130' "$STATE/lb1/keepalived.log"; }
within 20 lowered
# Wait longer than three advertisement intervals plus the skew time, after which the backup would have taken over.
sleep 5
vip_held_by lb1 || fail "the VIP is on $(vip_holders "$VIP4" | xargs)"
! probe_vip 2>/dev/null || fail "the VIP still responds"
proved "a weight smaller than the priority gap leaves the VIP on the dead haproxy, as lint predicted"
lab down
