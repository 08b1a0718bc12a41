"""Generates realistic container logs in the CRI format: log_lines.py MEGABYTES

62 % JSON, 30 % nginx access log, the rest Java stack traces and long lines split into partial lines.
The last line on standard error is the number of events.
"""

import random
import sys

rng = random.Random(7)
max_bytes, size, events, clock_ns = int(sys.argv[1]) * 1_000_000, 0, 0, 0
agents = [
    "Mozilla/5.0 (X11; Linux x86_64) AppleWebKit/537.36 (KHTML, like Gecko) Chrome/126.0 Safari/537.36",
    "curl/8.5.0",
    "kube-probe/1.34",
]
words = ["order", "payment", "cart", "customer", "shipment", "invoice", "stock", "price"]


def next_timestamp() -> str:
    global clock_ns
    clock_ns += rng.randrange(1, 900_000)
    return f"2026-01-31T{clock_ns // 3_600_000_000_000 % 24:02}:{clock_ns // 60_000_000_000 % 60:02}:{clock_ns // 1_000_000_000 % 60:02}.{clock_ns % 1_000_000_000:09}Z"


def event() -> str:
    kind = rng.random()
    if kind < 0.62:
        word = rng.choice(words)
        return (
            f'{next_timestamp()} stdout F {{"time":"{next_timestamp()}","level":"{rng.choice(["info", "info", "warn", "debug"])}","logger":"shop.{word}",'
            f'"msg":"{word} {rng.randrange(10**6)} was handled","trace_id":"{rng.getrandbits(128):032x}",'
            f'"duration_ms":{rng.randrange(2000)},"user":{{"id":{rng.randrange(10**5)},"country":"SE"}}}}\n'
        )
    if kind < 0.92:
        return (
            f'{next_timestamp()} stdout F 10.0.{rng.randrange(256)}.{rng.randrange(256)} - - [31/Jan/2026:12:00:00 +0000] '
            f'"GET /api/{rng.choice(words)}/{rng.randrange(10**6)} HTTP/1.1" 200 {rng.randrange(10**5)} "-" "{rng.choice(agents)}"\n'
        )
    if kind < 0.995:
        lines = [f"{next_timestamp()} stderr F 2026-01-31 12:00:00.123 ERROR [worker-{rng.randrange(64)}] se.shop.Orders - no {rng.choice(words)}\n"]
        lines.append(f"{next_timestamp()} stderr F java.lang.IllegalStateException: closed\n")
        for n in range(rng.randrange(15, 40)):
            lines.append(f"{next_timestamp()} stderr F \tat se.shop.{rng.choice(words)}.Handler.call(Handler.java:{n + 40})\n")
        return "".join(lines)
    chunks = rng.randrange(1, 4)
    text = f'{{"level":"info","msg":"{"x" * (16384 - 40)}'
    return f"{next_timestamp()} stdout P {text}\n" + f"{next_timestamp()} stdout P {'y' * 16384}\n" * (chunks - 1) + f'{next_timestamp()} stdout F end"}}\n'


while size < max_bytes:
    text = event()
    events += 1
    size += len(text)
    sys.stdout.write(text)
print(events, file=sys.stderr)
