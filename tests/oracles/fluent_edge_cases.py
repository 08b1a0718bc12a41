"""Sends edge cases of the Forward protocol to fluent-in, and prints the actual and expected responses of each.

    fluent_edge_cases.py PORT     needs msgpack

`events` is the number of events that fluent-in should emit for the case.
"""

import gzip
import json
import socket
import sys
from typing import Any

import msgpack

PORT = int(sys.argv[1])
NOON = 1769860800
CLOSED = "closed"


def exchange(data: bytes, response_count: int) -> list[Any]:
    """Sends `data` and returns the responses, until there are `response_count` or the server closes the connection."""
    responses, unpacker = [], msgpack.Unpacker(raw=False)
    with socket.create_connection(("127.0.0.1", PORT), timeout=30) as connection:
        # The server may close the connection after the first bytes.
        try:
            connection.sendall(data)
        except (BrokenPipeError, ConnectionResetError):
            return [CLOSED]
        while len(responses) < response_count:
            try:
                data_read = connection.recv(4096)
            except ConnectionResetError:
                data_read = b""
            if not data_read:
                return [*responses, CLOSED]
            unpacker.feed(data_read)
            responses += list(unpacker)
    return responses


def case(name: str, data: bytes, want: list[Any], events: int) -> None:
    print(json.dumps({"case": name, "got": exchange(data, max(1, len(want))) if want else exchange(data, 0), "want": want, "events": events}))


def message(name: str, time: Any, **option: Any) -> bytes:
    return msgpack.packb(["odd", time, {"case": name}, {"chunk": name, **option}])


def packed_forward(name: str, entries: list[Any], **option: Any) -> bytes:
    return msgpack.packb(["odd", b"".join(map(msgpack.packb, entries)), {"chunk": name, **option}])


def ack(name: str) -> dict[str, str]:
    return {"ack": name}


case("text", b"hello\r\n", [CLOSED], 0)
case("tls", b"\x16\x03\x01\x02\x00\x01\x00", [CLOSED], 0)
case("json", b'["odd",1,{"case":"json"}]\n', [CLOSED], 0)
case("balancer", b"", [], 0)
case("half", message("half", NOON)[:9], [], 0)
for name, time in {
    "seconds": NOON,
    "milliseconds": NOON * 1000 + 500,
    "float": NOON + 0.5,
    "text time": "2026-01-31 13:00:00+01:00",
    "number as text": str(NOON),
    "no time": None,
    "zero": 0,
    "msgpack's time": msgpack.Timestamp(NOON, 500_000_000),
}.items():
    case(name, msgpack.packb(None) + message(name, time), [ack(name)], 1)
# Older Fluentd versions end chunk IDs with a newline.
case("name\n", message("name\n", NOON), [ack("name\n")], 1)
case("empty", packed_forward("empty", []) + msgpack.packb(["odd", [], {"chunk": "list"}]), [ack("empty"), ack("list")], 0)
case("size", message("size", NOON, size=7), [ack("size")], 1)
record = {"case": "bad"}
case("bad", packed_forward("bad", [[NOON, record], 7]), [CLOSED], 0)
case("good, then bad", message("good, then bad", NOON) + packed_forward("bad", [7]), [ack("good, then bad"), CLOSED], 1)
case("lz4", packed_forward("lz4", [[NOON, record]], compressed="lz4"), [CLOSED], 0)
case("too long", packed_forward("too long", [[NOON, {"case": "x" * (1 << 20)}]]), [CLOSED], 0)
bomb = gzip.compress(msgpack.packb([NOON, {"case": "x" * (8 << 20)}]))
case("bomb", msgpack.packb(["odd", bomb, {"chunk": "bomb", "compressed": "gzip"}]), [CLOSED], 0)
# A client resends a chunk when the acknowledgement was lost.
case("twice", packed_forward("twice", [[NOON, {"case": "twice"}]] * 3) * 2, [ack("twice")] * 2, 3)
case("twice", packed_forward("twice", [[NOON, {"case": "twice"}]] * 3), [ack("twice")], 0)
case("same name", packed_forward("same", [[NOON, {"case": "same name"}]]) + packed_forward("same", [[NOON + 1, {"case": "same name"}]] * 2), [ack("same")] * 2, 3)
with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as heartbeat:
    heartbeat.settimeout(30)
    heartbeat.sendto(b"\0", ("127.0.0.1", PORT))
    print(json.dumps({"case": "heartbeat", "got": list(heartbeat.recv(16)), "want": [0], "events": 0}))
case("last", message("last", NOON), [ack("last")], 1)
