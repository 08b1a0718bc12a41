"""Prints events of a shop: events.py ROWS [mixed] > FILE

One a millisecond, up to 2 s out of order, 1 in 100 late by up to 120 s; 10,000 users and 20 countries, some more
frequent than others. Every value varies. There are optional fields, lists, nested objects, and free text with escapes
and non-ASCII letters. With `mixed`, six producers each have their own order of keys, and two of them write spaces
and escape all that is not ASCII. SEED chooses other events.
"""
# ruff: noqa: SIM905 - words are easier to read without quotes
import json
import os
import random
import sys

COUNTRIES = "US DE GB FR SE BR IT ES PL NL NO DK FI JP IN CN MX CA AU PT".split()
WORDS = """please leave the parcel at door with neighbour call before delivery gift wrap invoice second floor thanks
not after noon ring twice wrong size last time return label missing code for gate is office closed on friday
Müller größer café São Łódź 東京 👍 "fragile" C:\\scans""".split() + ["and\nthen"]
TAGS = "new sale gift express returning b2b app newsletter voucher pickup".split()
KEYS = "ts id session user type amount country paid coupon note tags device items".split()


def make_event(number: int, dice: random.Random) -> dict:
    rand, choice = dice.random, dice.choice
    ms = number + int(rand() * 2000) - (int(rand() * 120_000) if rand() < 0.01 else 0) + 120_000
    second, ms = divmod(ms, 1000)
    session = f"{dice.getrandbits(128):032x}"
    event = {
        "ts": f"2026-01-01T{second // 3600 % 24:02}:{second // 60 % 60:02}:{second % 60:02}.{ms:03}Z",
        "id": number,
        "session": "-".join((session[:8], session[8:12], session[12:16], session[16:20], session[20:])),
        "user": f"user{int(rand() * 10_000)}",
        "type": choice(("order", "order", "refund", "subscription", "preorder")),
        "amount": int(rand() ** 2 * 100_000) / 100,
        "country": COUNTRIES[int(rand() ** 2 * 20)],
        "paid": rand() < 0.8,
    }
    if rand() < 0.3:
        event["coupon"] = f"SAVE{int(rand() * 1000)}" if rand() < 0.7 else None
    if rand() < 0.7:
        event["note"] = " ".join(dice.choices(WORDS, k=1 + int(rand() * 14)))
    event["tags"] = dice.choices(TAGS, k=int(rand() * 4))
    event["device"] = {
        "os": choice(("android", "ios", "linux", "windows")),
        "version": f"{int(rand() * 18)}.{int(rand() * 10)}",
        "ip": f"10.{int(rand() * 256)}.{int(rand() * 256)}.{int(rand() * 256)}",
    }
    if rand() < 0.5:
        event["items"] = [{"sku": f"SKU-{int(rand() * 1e5)}", "count": 1 + int(rand() * 5)} for _ in range(1 + int(rand() * 3))]
    return event


def main(rows: str, layout: str = "") -> None:
    seed = os.environ.get("SEED", "7")
    dice, producer_dice = random.Random(seed), random.Random(seed + "producers")
    compact = json.JSONEncoder(ensure_ascii=False, separators=(",", ":")).encode
    producers = [(producer_dice.sample(KEYS, len(KEYS)), encode) for encode in [compact] * 4 + [json.JSONEncoder().encode] * 2]
    for number in range(int(rows)):
        event, encode = make_event(number, dice), compact
        if layout == "mixed":
            keys, encode = producer_dice.choice(producers)
            event = {key: event[key] for key in keys if key in event}
        sys.stdout.buffer.write(f"{encode(event)}\n".encode())


if __name__ == "__main__":
    main(*sys.argv[1:])
