#!/bin/bash
# An interrupted backup of a real etcd (kill -9, SIGTERM, a full disk, a dead member) keeps the previous backup and
# never publishes a partial one.
# Weight: 0.5
# Needs: root, need etcd=etcd-server etcdctl=etcd-client
. "$(dirname "$0")/../lib.sh"
uses etcd
etcd_install || skip "etcd is missing"
[ "$(id -u)" = 0 ] || skip "a small file system needs root"
E=$WORK/etcd B=$WORK/backups
trap 'status=$?; etcd_down "$E"; umount "$WORK/small" 2>/dev/null || true; end_test $status' EXIT
SAVE=(etcd-check save --ca "$E/pki/ca.crt" --cert "$E/pki/client.crt" --key "$E/pki/client.key" --endpoints https://127.0.0.1:25610)
# Succeeds if the temporary file is being written. An unlocked temporary file is a leftover of an earlier run.
backup_started() { draft=$(compgen -G "$B/.a.db.*.draft") && [ -s "$draft" ] && ! flock -n "$draft" true; }
assert_files() { [ "$(files_in "$1")" = "$2" ] || fail "in $1: $(files_in "$1"), not $2"; }

etcd_up "$E" 25600 1 --unsafe-no-fsync || fail "etcd does not come up"
mkdir "$B"
expect 0 "${SAVE[@]}" --out "$B/a.db"
old=$(sha256sum <"$B/a.db")
etcd_fill "$E" 1 100

# interrupt_backup COMMAND…: starts a backup, runs COMMAND while the file is partly written, and sets `status` to the
# backup's exit status.
interrupt_backup() {
  "${SAVE[@]}" --out "$B/a.db" >"$OUT" 2>"$ERR" &
  job=$!
  pause_when "$job" backup_started || fail "the backup did not start"
  "$@"
  kill -CONT "$job" 2>/dev/null || true
  status=0
  { wait "$job" || status=$?; } 2>/dev/null
}

kill_job() { kill -KILL "$job"; }
term_job() { kill -TERM "$job"; }
interrupt_backup kill_job
[ "$status" = 137 ] || fail "it ended before it was killed: $status"
draft=$(compgen -G "$B/.a.db.*.draft")
assert_files "$B" "${draft##*/} a.db"
[ "$(sha256sum <"$B/a.db")" = "$old" ] || fail "the old backup was touched"
[ "$(stat -c %a "$draft")" = 600 ] || fail "other users can read the temporary file"
expect 0 etcd-check verify "$B/a.db"
proved "kill -9: the old backup is intact"

interrupt_backup term_job
[ "$status" = 3 ] || fail "status $status after TERM"
assert_stderr interrupted
assert_files "$B" a.db
[ "$(sha256sum <"$B/a.db")" = "$old" ] || fail "the old backup was touched"
proved "SIGTERM: status 3, and no temporary file is left, including that of the killed run"

interrupt_backup etcd_kill "$E" m1
[ "$status" = 3 ] || fail "status $status after the member died"
assert_files "$B" a.db
proved "the member dies: status 3, nothing is left"
etcd_start "$E" m1 --unsafe-no-fsync
wait_for 20 etcd_ctl "$E" endpoint health || fail "the member does not come back"

mkdir "$WORK/small"
mount -t tmpfs -o size=50m small "$WORK/small"
expect 3 "${SAVE[@]}" --out "$WORK/small/a.db"
assert_stderr 'disk is full'
assert_files "$WORK/small" ""
proved "a disk that is too small: status 3, before it fills up"

# Another process fills the disk during the backup.
mount -o remount,size=220m "$WORK/small"
fill_disk() { head -c 220M /dev/zero >"$WORK/small/other" 2>/dev/null || true; }
B=$WORK/small
interrupt_backup fill_disk
[ "$status" = 3 ] || fail "status $status on a disk that filled"
assert_files "$WORK/small" other
rm "$WORK/small/other"
B=$WORK/backups
proved "a disk that fills up: status 3, nothing is left"

expect 0 "${SAVE[@]}" --out "$B/a.db"
assert_files "$B" a.db
[ "$(sha256sum <"$B/a.db")" != "$old" ] || fail "the backup was not replaced"
expect 0 etcd-check verify "$B/a.db"
proved "afterwards the same command succeeds"
