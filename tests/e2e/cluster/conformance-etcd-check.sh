#!/bin/bash
# Scheduled runs of `etcd-check save` and `prune` against a real etcd lose no key, and delete only their own backups.
# Weight: 0.75
# Needs: need etcd=etcd-server
. "$(dirname "$0")/../lib.sh"
requires etcd
servers=()
trap 'status=$?; kill "${servers[@]}" || true; wait; end_test $status' EXIT

# start NAME PORT: starts a single-member etcd cluster.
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
