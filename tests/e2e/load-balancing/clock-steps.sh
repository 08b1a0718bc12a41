#!/bin/bash
# `ha-vipcheck --watch` is unaffected when the wall clock jumps forward or back by hours. Namespaces cannot shift the
# wall clock, so the test uses libfaketime.
# Weight: 0.5
# Needs: root, need_lab, need faketime=faketime
# Shares: lab
. "$(dirname "$0")/../lib.sh"
lab_ready ha-vipcheck
library=$(find /usr/lib -name libfaketime.so.1 2>/dev/null | head -1)
[ -n "$library" ] || skip "faketime is missing"

watcher="$WORK/watch.ndjson"
echo "+0" >"$WORK/clock"
LD_PRELOAD=$library FAKETIME_TIMESTAMP_FILE=$WORK/clock FAKETIME_NO_CACHE=1 FAKETIME_DONT_FAKE_MONOTONIC=1 NO_FAKE_STAT=1 \
  on lb1 ha-vipcheck --watch --interval 100ms --timeout 10s --rise 2 --fall 2 --track-file /run/bareplane/stepped.track \
  --url https://127.0.0.1:6443/readyz --cacert "$CA" --server-name kubernetes >"$watcher" 2>"$ERR" &
pid=$!
# $pid is only the wrapper that enters the node, so the watcher is stopped by its command line.
end_watcher() { on lb1 pkill -f stepped.track || true; }
trap 'status=$?; end_watcher; end_test $status' EXIT
track_value() { on lb1 cat /run/bareplane/stepped.track; }
is_good() { [ "$(track_value)" = 0 ]; }
within 5 is_good
lines=$(wc -l <"$watcher")

for step in +7200 +3600 +0 +3600; do
  echo "$step" >"$WORK/clock"
  for _ in 1 2 3 4 5; do
    sleep 0.1
    is_good || fail "a step of $step s made the track file say $(track_value)"
  done
  modified_at=$(on lb1 stat -c %y /run/bareplane/stepped.track)
  heartbeat_advanced() { [ "$(on lb1 stat -c %y /run/bareplane/stepped.track)" != "$modified_at" ]; }
  within 5 heartbeat_advanced
done
[ "$(wc -l <"$watcher")" = "$lines" ] || fail "a clock step caused a state change: $(tail -1 "$watcher")"
proved "clock steps in both directions cause no state change, and the heartbeat continues"

end_watcher
wait "$pid" || true
heal_lab
