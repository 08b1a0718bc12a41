#!/bin/bash
# A real journald, rotated, written to the disk and cleaned up while journal-tail is killed: each entry comes once, as it is; what is gone is counted.
# Weight: 0.5
# Needs: root, need journalctl=systemd /lib/systemd/systemd-journal-remote=systemd-journal-remote
. "$(dirname "$0")/../lib.sh"
DAEMON=/lib/systemd/systemd-journald
REMOTE=/lib/systemd/systemd-journal-remote
can_namespace || skip "journald needs folders of its own"
requires journalctl python3 jq "$DAEMON" "$REMOTE"
if [ -z "${JOURNALD:-}" ]; then
  # Whatever is mounted here is this story's alone.
  rm -rf "$WORK"
  JOURNALD=yes exec unshare --mount --propagation private "$BASH" "$0"
fi
PATH=$BAREPLANE_BIN:$PATH
cd "$WORK"

python3 "$ROOT/tests/oracles/journal_export.py" write 5000 1 >in.export
"$REMOTE" --output=one.journal in.export 2>"$ERR"
expect 0 journal-tail --file one.journal --until end
python3 "$ROOT/tests/oracles/journal_export.py" check in.export "$OUT" || fail "an event is not what its entry was"
proved "5,000 entries with bytes, lines and doubles in them come as they are, to the microsecond"

mount -t tmpfs none /run
mkdir -p /run/log/journal /run/systemd/journald.conf.d log/journal
mount --bind log /var/log
# The kernel's own log and its audit are not ours to touch.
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

# say_lines NAME FROM TO [PAUSE]: numbered entries by journald's own protocol.
say_lines() {
  python3 - "$@" <<'END'
import socket, sys, time
name, first, last = sys.argv[1], int(sys.argv[2]), int(sys.argv[3])
pause = float(sys.argv[4]) if len(sys.argv) > 4 else 0
with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as to:
    to.connect("/run/systemd/journal/socket")
    for n in range(first, last + 1):
        to.send(f"MESSAGE=line {n}\nSYSLOG_IDENTIFIER={name}\nPRIORITY=6\n".encode())
        if n % 100 == 0:
            time.sleep(pause)
END
}
# written NAME COUNT: journald has them all.
written() { [ "$(journalctl -o cat "SYSLOG_IDENTIFIER=$1" | wc -l)" = "$2" ]; }
mkdir got
# Whoever is killed writes its batch again.
# shellcheck disable=SC2016 # for the shell there
follow() { exec journal-tail --state state --roll-bytes 20KiB --roll-age 100ms --into 'cat >"got/$BAREPLANE_BATCH"' "$@"; }
export -f follow
# numbers NAME: how many lines came, and how many different ones.
numbers() { cat got/* | jq -r "select(.\"process.name\" == \"$1\") | .message" | sort | awk '{all++} $0 != last {one++} {last = $0} END {print all + 0, one + 0}'; }
through() { (follow --until end) 2>"$ERR"; }

# Until the disk is there journald keeps all in memory, and then numbers it anew.
say_lines boot 1 300
within 20 written boot 300
within 20 through
[ -z "$(ls -A log/journal/*/ 2>/dev/null)" ] || fail "journald did not begin in memory"
journalctl --flush
say_lines boot 301 400
within 20 written boot 400
within 20 through
[ "$(numbers boot)" = "400 400" ] || fail "of 400 lines came, and were different: $(numbers boot)"
proved "what was in memory and goes to the disk comes once"

say_lines busy 1 30000 0.02 &
writer=$!
killed=0
while [ -e "/proc/$writer" ]; do
  # What a killed one has left finishes by itself, and holds the state until then.
  setsid bash -c follow 2>>"$ERR" &
  tail=$!
  random_sleep 700
  ! kill -KILL "$tail" 2>/dev/null || killed=$((killed + 1))
  wait "$tail" 2>/dev/null || true
  journalctl --rotate
done
wait "$writer"
within 60 written busy 30000
within 60 through
[ "$(numbers busy)" = "30000 30000" ] || fail "of 30000 lines came, and were different: $(numbers busy): $(tail -3 "$ERR")"
[ "$(cat got/* | jq -r ._id | sort | uniq -d | wc -l)" = 0 ] || fail "an id is there twice"
proved "30,000 entries over $killed kills and as many rotations: each came once"

# Cleaned up by journald while nobody reads.
cursors() { journalctl -o export --cursor="$(jq -r .cursor state)" | grep -a ^__CURSOR= | sort; }
say_lines lost 1 500
within 20 written lost 500
journalctl --rotate
within 20 written lost 500
cursors | sed 1d >before
journalctl --vacuum-files=1 2>/dev/null
say_lines kept 1 10
within 20 written kept 10
journalctl -o export | grep -a ^__CURSOR= | sort >after
gone=$(comm -23 before after | wc -l)
[ "$gone" -ge 500 ] || fail "journald has dropped $gone"
expect 1 through
assert_stderr "$gone entries between .* were deleted before they were read"
[ "$(numbers kept)" = "10 10" ] || fail "what came later: $(numbers kept)"
within 20 through
proved "journald dropped $gone entries before they were read: that is told, and reading goes on"

# Of a unit are its own entries, and those of whom systemd believes about it.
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
# A file of a newer systemd, and one with a hole in it.
mkdir odd
cp units.journal odd/newer.journal
printf '\377' | dd of=odd/newer.journal bs=1 seek=12 conv=notrunc 2>/dev/null
python3 - <<'END'
with open("one.journal", "rb") as file:
    whole = bytearray(file.read())
at = whole.index(b"MESSAGE=2500 ")
whole[at : at + 8] = b"\xde" * 8
with open("odd/broken.journal", "wb") as file:
    file.write(whole)
END
expect 1 journal-tail --until end --directory odd
assert_stderr 'newer.journal uses an unsupported feature'
assert_stderr ' is damaged and skipped'
[ "$(wc -l <"$OUT")" = 4999 ] || fail "$(wc -l <"$OUT") events, and not all but one"
proved "a file that cannot be read, and an entry that is damaged, hold up nothing else, and are told"

expect 1 journal-tail --until end --directory /var/lib
assert_stderr 'no entries'
proved "a unit has the entries that journalctl finds for it; one without any is told, and so is an empty journal"
