#!/bin/bash
# journal-tail delivers each entry once and unchanged while a real journald rotates, flushes and vacuums its files and
# journal-tail is killed. Entries deleted before they were read are counted.
# Weight: 0.5
# Needs: root, need journalctl=systemd /lib/systemd/systemd-journal-remote=systemd-journal-remote
. "$(dirname "$0")/../lib.sh"
DAEMON=/lib/systemd/systemd-journald
REMOTE=/lib/systemd/systemd-journal-remote
can_namespace || skip "journald needs a mount namespace"
requires journalctl python3 jq "$DAEMON" "$REMOTE"
if [ -z "${JOURNALD:-}" ]; then
  # Run again in a private mount namespace, so that the mounts below affect only this test.
  rm -rf "$WORK"
  JOURNALD=yes exec unshare --mount --propagation private "$BASH" "$0"
fi
PATH=$BAREPLANE_BIN:$PATH
cd "$WORK"

python3 "$ROOT/tests/oracles/journal_export.py" write 5000 1 >in.export
"$REMOTE" --output=one.journal in.export 2>"$ERR"
expect 0 journal-tail --file one.journal --until end --fields '*'
python3 "$ROOT/tests/oracles/journal_export.py" check in.export "$OUT" || fail "an event differs from its entry"
proved "5,000 entries with binary, multi-line and repeated fields arrive unchanged, to the microsecond"

mount -t tmpfs none /run
mkdir -p /run/log/journal /run/systemd/journald.conf.d log/journal
mount --bind log /var/log
# Leave the host's kernel log and audit settings alone.
cat >/run/systemd/journald.conf.d/story.conf <<'END'
[Journal]
Storage=persistent
ReadKMsg=no
Audit=
RateLimitBurst=0
ForwardToWall=no
SyncIntervalSec=1s
END
"$DAEMON" 2>journald.err &
daemon=$!
trap 'status=$?; kill $daemon 2>/dev/null || true; wait $daemon 2>/dev/null || true; end_test $status' EXIT
within 20 test -S /run/systemd/journal/io.systemd.journal

# log_lines NAME FROM TO [PAUSE]: logs numbered entries over journald's native protocol.
log_lines() {
  python3 - "$@" <<'END'
import socket, sys, time
name, first, last = sys.argv[1], int(sys.argv[2]), int(sys.argv[3])
pause = float(sys.argv[4]) if len(sys.argv) > 4 else 0
with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as journal:
    journal.connect("/run/systemd/journal/socket")
    for n in range(first, last + 1):
        journal.send(f"MESSAGE=line {n}\nSYSLOG_IDENTIFIER={name}\nPRIORITY=6\n".encode())
        if n % 100 == 0:
            time.sleep(pause)
END
}
# journal_has NAME COUNT: succeeds if the journal has COUNT entries with this identifier.
journal_has() { [ "$(journalctl -o cat "SYSLOG_IDENTIFIER=$1" | wc -l)" = "$2" ]; }
mkdir got
# After a kill, the batch is delivered again and overwrites its file.
# shellcheck disable=SC2016 # expanded by the inner shell
follow() { exec journal-tail --state state --roll-bytes 20KiB --roll-age 100ms --into 'cat >"got/$BAREPLANE_BATCH"' "$@"; }
export -f follow
# line_counts NAME: prints the total and the unique number of delivered lines.
line_counts() { cat got/* | jq -r "select(.\"process.name\" == \"$1\") | .message" | sort | awk '{total++} $0 != last {unique++} {last = $0} END {print total + 0, unique + 0}'; }
drain() { (follow --until end) 2>"$ERR"; }

# journald keeps entries in memory until it is flushed, and renumbers them when it moves them to disk.
log_lines boot 1 300
within 20 journal_has boot 300
within 20 drain
[ -z "$(ls -A log/journal/*/ 2>/dev/null)" ] || fail "journald did not begin in memory"
journalctl --flush
log_lines boot 301 400
within 20 journal_has boot 400
within 20 drain
[ "$(line_counts boot)" = "400 400" ] || fail "expected 400 lines; total and unique: $(line_counts boot)"
proved "entries that are flushed from memory to disk arrive once"

log_lines busy 1 30000 0.02 &
writer=$!
killed=0
while [ -e "/proc/$writer" ]; do
  # The children of a killed process finish on their own, and hold the state lock until then.
  setsid bash -c follow 2>>"$ERR" &
  tail=$!
  random_sleep 700
  ! kill -KILL "$tail" 2>/dev/null || killed=$((killed + 1))
  wait "$tail" 2>/dev/null || true
  journalctl --rotate
done
wait "$writer"
within 60 journal_has busy 30000
within 60 drain
[ "$(line_counts busy)" = "30000 30000" ] || fail "expected 30000 lines; total and unique: $(line_counts busy): $(tail -3 "$ERR")"
[ "$(cat got/* | jq -r ._id | sort | uniq -d | wc -l)" = 0 ] || fail "an id is there twice"
proved "30,000 entries over $killed kills and as many rotations: each came once"

# Vacuum the journal while journal-tail is not running.
cursors() { journalctl -o export --cursor="$(jq -r .cursor state)" | grep -a ^__CURSOR= | sort; }
log_lines lost 1 500
within 20 journal_has lost 500
journalctl --rotate
within 20 journal_has lost 500
cursors | sed 1d >before
journalctl --vacuum-files=1 2>/dev/null
log_lines kept 1 10
within 20 journal_has kept 10
journalctl -o export | grep -a ^__CURSOR= | sort >after
deleted=$(comm -23 before after | wc -l)
[ "$deleted" -ge 500 ] || fail "journald has dropped $deleted"
expect 1 drain
assert_stderr "$deleted entries between .* were deleted before they were read"
[ "$(line_counts kept)" = "10 10" ] || fail "later entries, total and unique: $(line_counts kept)"
within 20 drain
proved "journald deleted $deleted entries before they were read: the loss is reported, and reading continues"

# A unit's entries are its own, plus those about it from senders that systemd trusts (PID 1, root).
python3 - >units.export <<'END'
fields = [
    "_SYSTEMD_UNIT=kubelet.service",
    "_SYSTEMD_UNIT=kubelet-extra.service",
    "_PID=1\nUNIT=kubelet.service",
    "_PID=7\nUNIT=kubelet.service",
    "_UID=0\nOBJECT_SYSTEMD_UNIT=kubelet.service",
    "_UID=9\nOBJECT_SYSTEMD_UNIT=kubelet.service",
    "_UID=0\nMESSAGE_ID=fc2e22bc6ee647b6b90729ab34a250b1\nCOREDUMP_UNIT=kubelet.service",
    "_TRANSPORT=kernel",
]
for n, field in enumerate(fields):
    time = 1767182400_000000 + n
    print(f"__REALTIME_TIMESTAMP={time}\n__MONOTONIC_TIMESTAMP={n + 1}\n_BOOT_ID={10:032x}\nMESSAGE={n}\n{field}\n")
END
"$REMOTE" --output=units.journal units.export 2>/dev/null
expect 0 journal-tail --file units.journal --until end --unit kubelet,kublet
[ "$(jq -r .message "$OUT")" = "$(journalctl --file units.journal --unit kubelet -o cat)" ] || fail "journalctl has others of the unit: $(jq -c .message "$OUT" | xargs)"
assert_stderr 'no entry of kublet'
expect 0 journal-tail --file units.journal --until end --unit kernel
assert_records 'length == 1 and .[0].message == "7"'
# One file from a newer systemd, and one with a corrupt entry.
mkdir odd
cp units.journal odd/newer.journal
printf '\377' | dd of=odd/newer.journal bs=1 seek=12 conv=notrunc 2>/dev/null
python3 - <<'END'
with open("one.journal", "rb") as file:
    data = bytearray(file.read())
offset = data.index(b"MESSAGE=2500 ")
data[offset : offset + 8] = b"\xde" * 8
with open("odd/broken.journal", "wb") as file:
    file.write(data)
END
expect 1 journal-tail --until end --directory odd
assert_stderr 'newer.journal uses an unsupported feature'
assert_stderr ' is damaged and skipped'
[ "$(wc -l <"$OUT")" = 4999 ] || fail "$(wc -l <"$OUT") events, and not all but one"
proved "an unreadable file and a damaged entry are reported, and do not block other entries"

expect 1 journal-tail --until end --directory /var/lib
assert_stderr 'no entries'
proved "--unit selects the same entries as journalctl; a unit without entries and an empty journal are reported"
