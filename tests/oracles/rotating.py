"""Writes a log as fast as asked, and rotates it meanwhile.

    rotating.py WAY FILE LINES BYTES KEEP [MB_A_SECOND]

Lines are the kubelet's, each with its number, from 1. The file is rotated whenever it has so many
BYTES; KEEP older ones stay. Ways: `rename` (app.log.1, .2, …; the writer goes on in the renamed file
for a while), `kubelet` (a time behind the name, older ones compressed), `recreate` (deleted, made
anew, once the process READER has it open), `copytruncate`. Prints how often it rotated.
"""

import glob
import gzip
import os
import shutil
import sys
import time

way, path, lines, most, keep = sys.argv[1], sys.argv[2], *map(int, sys.argv[3:6])
rate = float(sys.argv[6]) * 1e6 if len(sys.argv) > 6 else 0
older: list[str] = []
rotations = 0


def rename_all() -> None:
    for n in range(keep, 0, -1):
        if os.path.exists(f"{path}.{n}"):
            os.rename(f"{path}.{n}", f"{path}.{n + 1}")
    if os.path.exists(f"{path}.{keep + 1}"):
        os.unlink(f"{path}.{keep + 1}")


def is_open() -> bool:
    links = glob.glob(f"/proc/{os.environ['READER']}/fd/*")
    return os.path.realpath(path) in map(os.path.realpath, links)


def rotate() -> None:
    global rotations
    rotations += 1
    if way == "rename":
        rename_all()
        os.rename(path, f"{path}.1")
    elif way == "copytruncate":
        rename_all()
        shutil.copy(path, f"{path}.1")
        os.truncate(path, 0)
    elif way == "recreate":
        until = time.monotonic() + 60
        while not is_open() and time.monotonic() < until:
            time.sleep(0.01)
        os.unlink(path)
    elif way == "kubelet":
        if older and not older[-1].endswith(".gz"):
            with open(older[-1], "rb") as plain, gzip.open(older[-1] + ".tmp", "wb", 1) as packed:
                shutil.copyfileobj(plain, packed)
            os.rename(older[-1] + ".tmp", older[-1] + ".gz")
            os.unlink(older[-1])
            older[-1] += ".gz"
        while len(older) >= keep:
            os.unlink(older.pop(0))
        older.append(f"{path}.20260101-{rotations:06}")
        os.rename(path, older[-1])


def piece(first: int, last: int) -> bytes:
    head = "2026-01-01T00:00:00.%09dZ stdout F line %d of many, and what else a program has to say\n"
    return "".join(head % (n, n) for n in range(first, last)).encode()


began, written = time.monotonic(), 0
log = open(path, "ab", 0)
first = 1
while first <= lines:
    last = min(first + 500, lines + 1)
    text = piece(first, last)
    if log.tell() + len(text) > most and log.tell() > 0:
        rotate()
        if way != "copytruncate":
            # Nobody has told the writer yet.
            half = text.find(b"\n", len(text) // 2) + 1
            log.write(text[:half])
            text = text[half:]
            log.close()
            log = open(path, "ab", 0)
    log.write(text)
    written += len(text)
    first = last
    if rate:
        time.sleep(max(0, began + written / rate - time.monotonic()))
print(rotations)
