#!/bin/bash
# On a busy day, no harmless situation sends a message, and each fault is named. Then one cause breaks 220 workloads and the
# site. Zabbix, the API server, the controllers and the scheduler are real, and the kubelets a stand-in.
# Commands: bareplane monitor, cluster-verify, zbx-sync, zbx-send.
# Weight: 1
# Needs: root, need_zabbix, need_kubernetes
[ -n "${IS_ISOLATED:-}" ] || [ "$EUID" != 0 ] || IS_ISOLATED=yes exec unshare --mount --net "$0"
. "$(dirname "$0")/../lib.sh"
uses reporter controlplane
{ is_root && need_zabbix && need_kubernetes; } || skip "root or a component is missing"
trap 'status=$?; reporter_down; control_plane_down /etc/kubernetes; end_test $status' EXIT
cd "$WORK" && reporter_isolate
export PATH=$BAREPLANE_BIN:$KUBERNETES/bin:$PATH PYTHONPATH=$ROOT/tests/standins KUBECONFIG=/etc/kubernetes/admin.conf

CONTROL_PLANE_SANS=10.77.0.100 CONTROL_PLANE_API_FLAGS=(--bind-address=0.0.0.0 --kubelet-preferred-address-types=InternalIP)
CONTROL_PLANE_MANAGER_FLAGS=(--kube-api-qps=200 --kube-api-burst=400)
rm -rf /etc/kubernetes
control_plane_up /etc/kubernetes 6443 || fail "the control plane does not come up"
kube-scheduler --kubeconfig $KUBECONFIG --leader-elect=false --bind-address=127.0.0.1 >scheduler.log 2>&1 &
kubectl proxy >/dev/null &
within 60 is_listening 8001
openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=kubelet -keyout kubelet.key -out kubelet.crt 2>/dev/null
reporter_up
python3 -B "$ROOT/tests/standins/kubelet.py" . &
python3 -B "$ROOT/tests/labs/busy_day.py" play . &
day=$!
within 120 test -e start
reporter_runs &
wait_child 1200 $day
sleep 30
python3 -B "$ROOT/tests/labs/busy_day.py" judge . >verdict 2>errors || true
cat verdict errors

count=$(wc -l <messages) && touch outage
sleep 420
tail -n "+$((count + 1))" messages | jq -c 'select(.text | test("shop"))' >"$OUT"
jq -r .subject "$OUT"
[ ! -s errors ] || { jq -r .subject messages && fail "the day's messages are wrong"; }
proved "harmless situations are quiet, and each fault is named"
assert_records 'length <= 5 and (.[0].subject | contains("/shop")) and any(.subject | test("2[0-9]{2} workloads are down"))'
proved "one cause sends $(wc -l <"$OUT") messages, and the first names the site"

items=$(zabbix_sql "$ZABBIX" "SELECT count(*) FROM items WHERE key_ LIKE 'bareplane.problem[%' AND name ~ '(ok|shop)-'")
[ "$items" = 0 ] || fail "$items items are about passing states, or about members of a group"
proved "only what has sent a message has an item"
