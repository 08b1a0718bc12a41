"""Generates journal entries, and compares log events with them.

    journal_export.py write COUNT SEED       prints entries in the journal's export format
    journal_export.py check EXPORT EVENTS    compares all fields, byte by byte

Values include words, multiple lines, invalid UTF-8 and empty strings; some fields are repeated.
<https://systemd.io/JOURNAL_EXPORT_FORMATS/>
"""

import base64
import datetime
import json
import random
import sys
from collections.abc import Iterator

VALUES = [b"", b"word", b"two\nlines", b"\n\n", b"a=b", b"caf\xc3\xa9", b"\xff\xfe", b"\x1b[31mred\x00", b'"\\']
JOURNAL_FIELDS = {
    "message": "MESSAGE",
    "process.name": "SYSLOG_IDENTIFIER",
    "process.pid": "_PID",
    "systemd.unit": "_SYSTEMD_UNIT",
    "host.name": "_HOSTNAME",
}
START = 1767182400_000000


def write(count: int, seed: int) -> None:
    rng, out = random.Random(seed), sys.stdout.buffer
    for n in range(count):
        # Three consecutive entries share a timestamp.
        time = START + n // 3 * 1001
        fields = [
            ("__REALTIME_TIMESTAMP", b"%d" % time),
            ("__MONOTONIC_TIMESTAMP", b"%d" % (time - START + 1)),
            ("_BOOT_ID", b"%032x" % 10),
            ("MESSAGE", b"%d " % n + rng.choice(VALUES)),
        ]
        names = ["SYSLOG_IDENTIFIER", "_PID", "_HOSTNAME", "_SYSTEMD_UNIT", "ONE", "TWO", "TWO", "TWO"]
        fields += [(name, rng.choice(VALUES)) for name in names if rng.random() < 0.7]
        for name, value in fields:
            # systemd-journal-remote rejects an empty binary field.
            if b"\n" in value or value and rng.random() < 0.1 and not name.startswith("__"):
                out.write(name.encode() + b"\n" + len(value).to_bytes(8, "little") + value + b"\n")
            else:
                out.write(name.encode() + b"=" + value + b"\n")
        out.write(b"\n")


def read(text: bytes) -> Iterator[dict[str, set[bytes]]]:
    offset = 0
    entry: dict[str, set[bytes]] = {}
    while offset < len(text):
        end = text.index(b"\n", offset)
        name, equals, value = text[offset:end].partition(b"=")
        offset = end + 1
        if not name:
            yield entry
            entry = {}
            continue
        if not equals:
            length = int.from_bytes(text[offset : offset + 8], "little")
            value = text[offset + 8 : offset + 8 + length]
            offset += 9 + length
        entry.setdefault(name.decode(), set()).add(value)


def field_values(value: object) -> set[bytes]:
    if isinstance(value, list):
        return set().union(*map(field_values, value))
    if isinstance(value, dict):
        return {base64.b64decode(value["base64"], validate=True)}
    return {str(value).encode()}


def check(export: str, events: str) -> None:
    with open(export, "rb") as file:
        entries = list(read(file.read()))
    with open(events, encoding="utf-8") as file:
        rows = [json.loads(line) for line in file]
    assert len(entries) == len(rows), f"{len(rows)} events of {len(entries)} entries"
    assert len({row["_id"] for row in rows}) == len(rows), "an id is there twice"
    for number, (entry, row) in enumerate(zip(entries, rows, strict=True)):
        micros = int(next(iter(entry["__REALTIME_TIMESTAMP"])))
        since_epoch = datetime.datetime.fromisoformat(row["@timestamp"]) - datetime.datetime.fromtimestamp(0, datetime.UTC)
        assert since_epoch // datetime.timedelta(microseconds=1) == micros, f"{number}: {row['@timestamp']}"
        actual = {name: field_values(row[event_field]) for event_field, name in JOURNAL_FIELDS.items() if event_field in row}
        actual |= {name: field_values(value) for name, value in row.get("app", {}).items()}
        expected = {name: values for name, values in entry.items() if not name.startswith("__")}
        assert actual == expected, f"{number}: {actual} is not {expected}"


if __name__ == "__main__":
    if sys.argv[1] == "write":
        write(*map(int, sys.argv[2:4]))
    else:
        check(*sys.argv[2:4])
