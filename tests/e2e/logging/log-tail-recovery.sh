#!/bin/bash
# A following shipper goes on after damaged state, a refused login and a full disk. A noisy pod costs others nothing.
# Weight: 1
# Needs: root
. "$(dirname "$0")/../lib.sh"
is_root || skip "a small disk needs root"
[ -n "${IS_ISOLATED:-}" ] || { rmdir "$WORK" && IS_ISOLATED=yes exec unshare --mount "$0"; }
PATH=$BAREPLANE_BIN:$PATH
trap 'status=$?; jobs -p | xargs -r kill; umount -l "$WORK/state"; end_test $status' EXIT
cd "$WORK" && mkdir state && mount -t tmpfs -o size=8m disk state
port=$(free_port)
PYTHONPATH=$ROOT/tests/standins python3 -B - "$port" >stored <<'END' &
import os, sys, http_stub
class Handler(http_stub.Handler):
    def do_POST(self):
        events = self.read_body().decode().splitlines()[1::2]
        if os.path.exists("refusing"):
            return self.respond(401, b'{"error":{"type":"security_exception","reason":"unable to authenticate"}}')
        print(*events, sep="\n", flush=True)
        self.respond(200, b'{"items":[' + b",".join([b'{"create":{"status":201}}'] * len(events)) + b"]}")
http_stub.Server(sys.argv[1], Handler).serve_forever()
END
# After a refused connection, efk-ship would take status 401 for a server that starts, and retry for five minutes.
within 10 is_listening "$port"

follow() {
  rm -f metrics
  log-tail --state state/pods --metrics metrics --roll-age 200ms "$@" 'pods/*/*/*.log' 2>>"$ERR" &
  pid=$!
}
ship() { follow --into "log-parse --checkpoint state/parsed | efk-ship --url http://127.0.0.1:$port --index logs-a-b"; }
stop() { kill "$pid" && { wait "$pid" || [ $? = 1 ]; }; }
# log POD: appends standard input to the pod's log.
log() { mkdir -p "pods/shop_$1_1/main" && sed 's/^/2026-01-01T00:00:00Z stdout F /' >>"pods/shop_$1_1/main/0.log"; }
is_positive() { grep -q "^log_tail_$1 [1-9]" metrics; }
is_spooled() { grep -l "$1" state/*.batch; }

touch refusing && ship
printf '%s\n' "of a short job" end | log job
within 60 is_spooled "short job" && rm -r pods/shop_job_1
within 60 is_positive delivery_failures
rm refusing
within 60 grep "short job" stored
stop
proved "a refused login is an outage, which the metrics show"

round=0
# shellcheck disable=SC2016 # for eval
for damage in 'rm "$batch"' 'sed -i s/waiting/WAITING/ "$batch"' 'truncate -s 40 state/pods' 'rm state/pods' 'truncate -s 9 state/parsed{,.next}'; do
  touch refusing && ship
  round=$((round + 1))
  printf '%s\n' "waiting $round" more | log api
  within 60 is_spooled "waiting $round"
  stop
  # shellcheck disable=SC2034 # for eval
  batch=$(is_spooled "waiting $round")
  eval "$damage"
  rm refusing && ship
  printf '%s\n' "after $round" more | log api
  within 60 grep "after $round" stored
  stop
  [[ $damage == *parsed* ]] || is_positive lost_bytes_total || fail "no loss is counted after $damage"
done
! grep WAITING stored || fail "a damaged batch was delivered"
ls state/{pods,parsed,pods.*.batch}.damaged >/dev/null || fail "damaged files were not kept"
proved "damaged and missing files are put aside and counted, and later lines arrive"

touch refusing && ship
seq -f 'order %g' 20000 | log api
within 60 is_spooled "order 20000"
stop
head -c 8M /dev/zero >state/filler 2>/dev/null || true
rm refusing && ship
within 60 grep 'order 19999"' stored
stop
proved "a spool drains although another program has filled its disk"

umount state && mount -t tmpfs -o size=256m disk state && rm -r pods
# The pipeline takes 200 kB a second.
# shellcheck disable=SC2016 # for its shell
follow --into '{ sleep $(($(tee -a taken | wc -c) / 200000)); }'
echo first | log quiet
within 60 grep first taken
seq 500000 | log noisy
within 60 grep 'F 1$' taken
echo second | log quiet
within 60 grep second taken
! grep -q 'F 250000$' taken || fail "the quiet pod has waited behind the backlog"
stop
proved "a quiet pod overtakes the backlog of a noisy one"

rm -r pods state/* taken
seq 10000 | log a
follow --max-spool-bytes 1KiB --max-deleted-bytes "$(($(wc -c <pods/shop_a_1/main/0.log) + 10))B" --into '{ test -e up || exit 3; cat >>taken; }'
within 60 is_spooled 'F 1$'
seq 10000 | log noisy
echo "done" | log quiet
is_open() { readlink "/proc/$pid/fd/"* | grep shop_quiet; }
within 60 is_open && rm -r pods/shop_{noisy,quiet}_1
within 60 grep 'shop_noisy.*were deleted' "$ERR"
touch up
within 60 grep 'F done' taken
stop
proved "among deleted files, only the largest backlog is lost"
