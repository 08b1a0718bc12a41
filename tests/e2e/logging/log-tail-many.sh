#!/bin/bash
# log-tail ships the new lines of more logs than it may keep open, from cron and as a service.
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
