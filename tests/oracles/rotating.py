"""Writes a log at a given rate while rotating it.

    rotating.py METHOD FILE LINES BYTES KEEP [MB_A_SECOND]

Lines are in the CRI format and numbered from 1. The file is rotated when it reaches BYTES, and KEEP rotated files
are retained. Methods: `rename` (app.log.1, .2, …; the writer briefly continues in the renamed file), `kubelet`
(timestamp suffix, older files compressed), `recreate` (deleted and recreated once the process $READER has it
open), `copytruncate`. Prints the number of rotations.
"""

import glob
import gzip
import os
import shutil
import sys
import time

method, path, lines, max_bytes, keep = sys.argv[1], sys.argv[2], *map(int, sys.argv[3:6])
rate = float(sys.argv[6]) * 1e6 if len(sys.argv) > 6 else 0
rotated_paths: list[str] = []
rotations = 0


def shift_rotated_files() -> None:
    for n in range(keep, 0, -1):
        if os.path.exists(f"{path}.{n}"):
            os.rename(f"{path}.{n}", f"{path}.{n + 1}")
    if os.path.exists(f"{path}.{keep + 1}"):
        os.unlink(f"{path}.{keep + 1}")


def is_open_in_reader() -> bool:
    links = glob.glob(f"/proc/{os.environ['READER']}/fd/*")
    return os.path.realpath(path) in map(os.path.realpath, links)


def rotate() -> None:
    global rotations
    rotations += 1
    if method == "rename":
        shift_rotated_files()
        os.rename(path, f"{path}.1")
    elif method == "copytruncate":
        shift_rotated_files()
        shutil.copy(path, f"{path}.1")
        os.truncate(path, 0)
    elif method == "recreate":
        deadline = time.monotonic() + 60
        while not is_open_in_reader() and time.monotonic() < deadline:
            time.sleep(0.01)
        os.unlink(path)
    elif method == "kubelet":
        if rotated_paths and not rotated_paths[-1].endswith(".gz"):
            with open(rotated_paths[-1], "rb") as plain, gzip.open(rotated_paths[-1] + ".tmp", "wb", 1) as compressed:
                shutil.copyfileobj(plain, compressed)
            os.rename(rotated_paths[-1] + ".tmp", rotated_paths[-1] + ".gz")
            os.unlink(rotated_paths[-1])
            rotated_paths[-1] += ".gz"
        while len(rotated_paths) >= keep:
            os.unlink(rotated_paths.pop(0))
        rotated_paths.append(f"{path}.20260101-{rotations:06}")
        os.rename(path, rotated_paths[-1])


def format_lines(first: int, last: int) -> bytes:
    head = "2026-01-01T00:00:00.%09dZ stdout F line %d of many, and what else a program has to say\n"
    return "".join(head % (n, n) for n in range(first, last)).encode()


started_at, written = time.monotonic(), 0
log = open(path, "ab", 0)
first = 1
while first <= lines:
    last = min(first + 500, lines + 1)
    text = format_lines(first, last)
    if log.tell() + len(text) > max_bytes and log.tell() > 0:
        rotate()
        if method != "copytruncate":
            # The writer has not reopened the file yet, so half of this chunk goes to the rotated one.
            half = text.find(b"\n", len(text) // 2) + 1
            log.write(text[:half])
            text = text[half:]
            log.close()
            log = open(path, "ab", 0)
    log.write(text)
    written += len(text)
    first = last
    if rate:
        time.sleep(max(0, started_at + written / rate - time.monotonic()))
print(rotations)
