#!/bin/bash
# A cron job of etcd-check save and prune loses no key, and no file that is not its own backup.
# Weight: 0.75
# Needs: need etcd=etcd-server
. "$(dirname "$0")/../lib.sh"
requires etcd
servers=()
trap 'status=$?; kill "${servers[@]}" || true; wait; end_test $status' EXIT

# start NAME PORT: a cluster of one member.
start() {
  local client=http://127.0.0.1:$2 peer=http://127.0.0.1:$(($2 + 1))
  etcd --name "$1" --data-dir "$WORK/$1" --listen-client-urls "$client" --advertise-client-urls "$client" \
    --listen-peer-urls "$peer" --initial-advertise-peer-urls "$peer" --initial-cluster "$1=$peer" >"$WORK/$1.log" 2>&1 &
  servers+=($!)
  within 60 curl -sf -o /dev/null "$client/health"
}
start own 25610
start other 25620
ETCD_URL=http://127.0.0.1:25610 OTHER_ETCD_URL=http://127.0.0.1:25620 conformance etcd-check
