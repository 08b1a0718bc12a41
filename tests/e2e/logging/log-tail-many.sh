#!/bin/bash
# log-tail ships the lines of more files than it may keep open, from cron and as a service.
# Weight: 0.25
. "$(dirname "$0")/../lib.sh"
PATH=$BAREPLANE_BIN:$PATH
cd "$WORK"
mkdir logs
limited=(prlimit --nofile=100 log-tail --state state --into 'cat >>shipped' 'logs/*.log')
write() { for name; do echo "event $((++written)) of a job whose lines are long enough to identify its file" >>"logs/$name.log"; done; }
has_each_once() { [ "$(awk '/^event/ {print $2}' shipped | sort -n | xargs)" = "$(seq $written | xargs)" ]; }

written=0
for first in 0 40 80 120 160; do
  for number in $(seq $((first + 1)) $((first + 40))); do write "$number"; done
  write 1 2
  expect 0 "${limited[@]}" --until end
  has_each_once || fail "lines are missing or repeated with $((first + 40)) logs"
done
cp logs/3.log logs/3.log.1
expect 0 "${limited[@]}" --until end
has_each_once || fail "the copy of a closed log was shipped"
proved "a run opens only the logs that have new lines"

job "${limited[@]}" 2>messages
for number in 50 150; do write $number && within 30 has_each_once; done
write 60 && mv logs/60.log logs/60.log.1 && write 60 201
within 30 has_each_once
grep -q 'limit on open files' messages || fail "the limit is not named"
proved "a service notices new lines and rotations of closed logs"

rm logs/70.log
within 30 grep -q '70.log: .*may be lost' messages
end_job "$JOB"
proved "the deletion of a closed log is reported"

# by_log FILE: prints the lines without their records, sorted by the first word alone.
by_log() { grep -v '^{"record"' "$@" | sort -s -k1,1; }

mkdir history
mapfile -t names < <(seq -f 'app%03g' 300)
for name in "${names[@]}"; do
  echo "$name event 1" >"history/$name.log.3"
  echo "$name event 2" >"history/$name.log.2"
  echo "$name event 3" >"history/$name.log"
done
gzip history/*.3
limited=(prlimit --nofile=100 log-tail --until end)
expect 0 "${limited[@]}" --state history.state --into 'cat >>history.out' 'history/*.log'
for name in "${names[@]}"; do
  echo "$name event 4" >>"history/$name.log"
  mv "history/$name.log" "history/$name.log.1"
  echo "$name event 5" >"history/$name.log"
done
expect 0 "${limited[@]}" --state history.state --into 'cat >>history.out' 'history/*.log'
for name in "${names[@]}"; do printf "$name event %s\n" 1 2 3 4 5; done >expected
by_log history.out | cmp - expected || fail "the histories are not complete and in order"

mkdir long
for number in $(seq 300); do echo "event $number" >"long/app.log.$((301 - number))"; done
echo "event 301" >long/app.log
expect 0 "${limited[@]}" long/app.log
seq -f 'event %g' 301 | cmp - <(by_log "$OUT") || fail "the long history is not complete and in order"
proved "more unread files than the limit arrive in each log's order"

# The first log fills the pipe, so that log-tail has scanned the last one but not read it.
seq 200000 >history/app000.log
status=0
"${limited[@]}" 'history/*.log' 2>messages | { read -r && rm history/app300.log.2 && cat >rest; } || status=$?
[ $status = 1 ] || fail "status $status after a loss"
grep -q 'app300.log: 15 bytes were deleted' messages || fail "the loss is not counted"
[ "$(grep -c ' event ' rest)" = 1499 ] || fail "other lines are missing"
proved "a file that is deleted before its turn is counted as lost"
