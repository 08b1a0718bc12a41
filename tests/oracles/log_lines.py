"""Writes the logs of a node's pods as the kubelet keeps them: log_lines.py MEGABYTES DIRECTORY

There are 300 containers, of which a few write most of the lines. They log JSON of three libraries with optional fields,
nginx requests, logfmt, klog, and Java's text with stack traces. Long lines are split by the runtime. Prints the number
of events. SEED chooses other logs.
"""

import itertools
import json
import os
import random
import sys
from pathlib import Path

rng = random.Random(os.environ.get("SEED", "7"))
clock_ns = 0
AGENTS = [
    "Mozilla/5.0 (X11; Linux x86_64) AppleWebKit/537.36 (KHTML, like Gecko) Chrome/126.0 Safari/537.36",
    "Mozilla/5.0 (iPhone; CPU iPhone OS 17_5 like Mac OS X) AppleWebKit/605.1.15 Mobile/15E148",
    "curl/8.5.0",
    "kube-probe/1.34",
]
NOUNS = ["order", "payment", "cart", "customer", "shipment", "invoice", "stock", "price"]
WORDS = [*NOUNS, *'was not found updated after retry for from cache timeout of the "default" Müller 東京 C:\\tmp'.split()]  # noqa: SIM905
encode = json.JSONEncoder(ensure_ascii=False, separators=(",", ":")).encode


def number(limit: float) -> int:
    return int(rng.random() * limit)


def now() -> str:
    seconds, nanos = divmod(clock_ns, 10**9)
    return f"2026-01-31T{seconds // 3600 % 24:02}:{seconds // 60 % 60:02}:{seconds % 60:02}.{nanos:09}Z"


def text() -> str:
    return " ".join(rng.choices(WORDS, k=2 + number(9)))


def address() -> str:
    return f"10.{number(4)}.{number(256)}.{number(256)}"


def level() -> str:
    return rng.choice(["info"] * 6 + ["debug", "warn", "error"])


def context() -> dict:
    fields: dict = {"trace_id": f"{rng.getrandbits(128):032x}"} if number(3) else {}
    if number(2):
        fields["duration_ms"] = number(200_000) / 100
    if not number(3):
        fields["user"] = {"id": number(1e5), "roles": rng.sample(NOUNS, number(3))}
    if not number(2000):
        fields["body"] = " ".join(rng.choices(NOUNS, k=3000 + number(4000)))
    return fields


def zap() -> str:
    return encode({"level": level(), "ts": 1769817600 + clock_ns // 1000 / 1e6, "caller": f"{rng.choice(NOUNS)}/api.go:{number(900)}", "msg": text()} | context())


def logback() -> str:
    head = {"@timestamp": now(), "message": text(), "logger_name": f"se.shop.{rng.choice(NOUNS)}.Service", "thread_name": f"worker-{number(64)}"}
    return encode(head | {"level": level().upper()} | context())


def structlog() -> str:
    return json.dumps(context() | {"event": text(), "level": level(), "timestamp": now()})


def nginx() -> str:
    request = f"{rng.choice(['GET', 'GET', 'POST'])} /api/{rng.choice(NOUNS)}/{number(1e6)} HTTP/1.1"
    status = rng.choice([200] * 6 + [304, 404, 502])
    return f'{address()} - - [31/Jan/2026:{now()[11:19]} +0000] "{request}" {status} {number(1e5)} "-" "{rng.choice(AGENTS)}"'


def logfmt() -> str:
    return f"time={now()} level={level()} msg={encode(text())} component={rng.choice(NOUNS)} peer={address()} duration={number(900)}ms"


def klog() -> str:
    return f'{rng.choice("IIIWE")}0131 {now()[11:26]}       1 {rng.choice(NOUNS)}.go:{number(900)}] {encode(text())} pod="shop/web-{number(1e5)}"'


def java() -> str:
    head = f"2026-01-31 {now()[11:23]} %s [worker-{number(64)}] se.shop.{rng.choice(NOUNS)}.Service - "
    if number(20):
        return head % level().upper() + text()
    frames = [f"\tat se.shop.{rng.choice(NOUNS)}.Handler.call(Handler.java:{number(900)})" for _ in range(15 + number(25))]
    return "\n".join([head % "ERROR" + text(), f"java.lang.IllegalStateException: {text()}", *frames])


def wrap(line: str) -> str:
    """Adds the runtime's prefix to each piece of 16 KiB."""
    starts = range(0, len(line), 16384)
    return "".join(f"{now()} stdout {'F' if start == starts[-1] else 'P'} {line[start : start + 16384]}\n" for start in starts)


def main(megabytes: str, directory: str) -> None:
    global clock_ns
    formats, logs = itertools.cycle([logback, nginx, zap, java, structlog, logfmt, zap, nginx, klog]), []
    for index in range(300):
        path = Path(directory, f"shop_app{index}-{number(1e5)}_{rng.getrandbits(128):032x}", "main", "0.log")
        path.parent.mkdir(parents=True)
        logs.append((path.open("wb"), next(formats)))
    size, events, weights = 0, 0, list(itertools.accumulate(1 / (5 + index) for index in range(len(logs))))
    while size < int(megabytes) * 1_000_000:
        file, make_event = rng.choices(logs, cum_weights=weights)[0]
        clock_ns += 1 + number(900_000)
        size += file.write("".join(map(wrap, make_event().split("\n"))).encode())
        events += 1
    for file, _ in logs:
        file.close()
    print(events)


main(*sys.argv[1:])
