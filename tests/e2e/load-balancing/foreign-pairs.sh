#!/bin/bash
# Pairs that others have set up do what `lb-render lint` says of them: in each
# single failure the address is where it said, whatever the time it took.
# Weight: 0.5
# Needs: root, need_lab
LAB=${LAB:-bpe2e}
# A lab of its own, beside the shared one.
export LAB=f${LAB#?}
. "$(dirname "$0")/../lib.sh"
[ "$(id -u)" = 0 ] || skip "network namespaces need root"
requires haproxy keepalived ip socat jq curl pidof lb-render

# foreign NAME: the pair of this folder, up, with what is said of it.
foreign() {
  local folder=$ROOT/tests/fixtures/balancers/$1
  lab up --profile "$folder"
  lb-render lint "$folder"/* >"$WORK/said" || [ $? = 1 ] || fail "lint does not read $1"
}

# said CASE: who holds the address then. The files are keepalived.conf and keepalived-backup.conf.
said() {
  jq -r --arg case "$1" 'select(.record == "prediction" and .case == $case) | .holders_after[0]' "$WORK/said" |
    sed 's/^keepalived-backup$/lb2/; s/^keepalived$/lb1/'
}

foreign version-3
for fault in haproxy-killed haproxy-hung carrier host-killed keepalived-stopped; do
  vip_held_by lb1 || fail "$fault: it begins on $(vip_holders "$VIP4" | xargs)"
  [ "$(said $fault)" = lb2 ] || fail "$fault: lint says $(said $fault)"
  lab break $fault lb1
  served_by_lb2() { [[ " $(vip_holders "$VIP4" | xargs) " == *" lb2 "* ]] && probe_vip; }
  within 20 served_by_lb2
  # It preempts: healed, the better one takes the address back.
  [ "$(said failback)" = lb1 ] || fail "failback: lint says $(said failback)"
  heal_lab
done
proved "of a pair with VRRP version 3: the address moves in each failure, and back"
lab down

foreign weak-weight
[ "$(said haproxy-killed)" = lb1 ] || fail "lint says $(said haproxy-killed)"
jq -es 'any(.check == "pair-weight" and .status == "fail")' "$WORK/said" >/dev/null || fail "lint lets it pass"
lab break haproxy-killed lb1
lowered() { grep -q 'Changing effective priority from 150 to 130' "$STATE/lb1/keepalived.log"; }
within 20 lowered
# Longer than three adverts and the skew: by then the other one would have it, if it wanted it.
sleep 5
vip_held_by lb1 || fail "the address is on $(vip_holders "$VIP4" | xargs)"
! probe_vip 2>/dev/null || fail "somebody answers"
proved "a weight smaller than the distance leaves the address where haproxy is dead, as lint said"
lab down
