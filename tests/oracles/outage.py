"""Runs the shipper of pod logs through an outage of its server: outage.py PORT MEGABYTES SECONDS

While the port is closed, pods start, rotate their logs, and are deleted with them. The shipper is killed halfway and
started again. Then the server returns; like Elasticsearch, it stores each `_id` once. The normal speed is that of the
same shipper on files that are already there. Prints the results as JSON.
"""

import contextlib
import json
import os
import re
import shutil
import signal
import subprocess
import sys
import threading
import time
from collections import Counter, deque
from pathlib import Path

import http_stub

PORT, MEGABYTES, SECONDS = sys.argv[1], int(sys.argv[2]), int(sys.argv[3])
LINE = b'2026-01-31T12:00:00.123456789Z stdout F {"level":"info","msg":"line=%09d ' + b"order placed " * 24 + b'"}\n'
LINE_BYTES = len(LINE % 0)
POD_COUNT, PARALLEL_PODS, FILES_PER_POD = 240, 8, 3
LINES_PER_FILE = MEGABYTES * 10**6 // LINE_BYTES // POD_COUNT // FILES_PER_POD
# The time for which the kubelet leaves the logs of a pod that has ended.
DELETION_DELAY_SECONDS = 5
stored_ids: set[bytes] = set()
stored_lines: Counter[bytes] = Counter()
peak_kilobytes = 0


class Handler(http_stub.Handler):
    def do_POST(self) -> None:
        items = []
        for identifier, number in re.findall(rb'"_id":"([^"]+)"[^\n]*\n[^\n]*?line=(\d+)', self.read_body()):
            if identifier in stored_ids:
                items.append(b'{"create":{"status":409,"error":{"type":"version_conflict_engine_exception"}}}')
            else:
                stored_ids.add(identifier)
                stored_lines[number] += 1
                items.append(b'{"create":{"status":201}}')
        self.respond(200, b'{"items":[' + b",".join(items) + b"]}")

    def do_GET(self) -> None:
        self.respond(200, {"version": {"number": "8.19.0"}})

    do_HEAD = do_GET


def start_shipper(directory: str) -> subprocess.Popen[bytes]:
    # By the scaled clock, efk-ship's 15 minutes of retries are about a second.
    ship = f"efk-ship -q --url http://127.0.0.1:{PORT} --index logs-pods-prod --retry-timeout 1s"
    into = f"log-parse -q --checkpoint {directory}/parsed | {ship}"
    command = ["log-tail", "-q", "--state", f"{directory}/state", "--roll-age=2s", "--into", into, f"{directory}/pods/*/*/*.log"]
    return subprocess.Popen(command, start_new_session=True)


def session(leader: int) -> list[Path]:
    members = []
    for process in Path("/proc").glob("[0-9]*"):
        with contextlib.suppress(OSError):
            members += [process] if os.getsid(int(process.name)) == leader else []
    return members


def sleep_and_measure(shipper: subprocess.Popen[bytes]) -> None:
    global peak_kilobytes
    time.sleep(0.1)
    with contextlib.suppress(OSError):
        statuses = "".join((process / "status").read_text() for process in session(shipper.pid))
        peak_kilobytes = max(peak_kilobytes, sum(map(int, re.findall(r"VmRSS:\s+(\d+)", statuses))))
    if shipper.poll() is not None:
        sys.exit(f"the shipper ended with status {shipper.returncode}")


def kill(shipper: subprocess.Popen[bytes]) -> None:
    for process in session(shipper.pid):
        with contextlib.suppress(OSError):
            os.kill(int(process.name), signal.SIGKILL)
    shipper.wait()


def write_file(log: Path, file_number: int) -> None:
    log.parent.mkdir(parents=True, exist_ok=True)
    if log.exists():
        log.rename(f"{log}.20260131-{file_number:06}")
    first = file_number * LINES_PER_FILE
    log.write_bytes(b"".join(LINE % number for number in range(first, first + LINES_PER_FILE)))


def drain(shipper: subprocess.Popen[bytes], line_count: int) -> float:
    """Waits for the lines, or until none has come for a minute. Returns the megabytes per second from the first one."""
    started_at = progressed_at = time.monotonic()
    count = 0
    while count < line_count and time.monotonic() - progressed_at < 60:
        sleep_and_measure(shipper)
        if len(stored_lines) > count:
            count, progressed_at = len(stored_lines), time.monotonic()
        elif count == 0:
            started_at = time.monotonic()
    return round(count * LINE_BYTES / 1e6 / (time.monotonic() - started_at), 1)


def main() -> None:
    file_count, ended_pods = POD_COUNT * FILES_PER_POD, deque[tuple[float, Path]]()
    Path("outage/pods").mkdir(parents=True)
    shipper, started_at = start_shipper("outage"), time.monotonic()
    try:
        for file_number in range(file_count):
            generation, offset = divmod(file_number, PARALLEL_PODS * FILES_PER_POD)
            pod = Path(f"outage/pods/shop_web-{generation}-{offset % PARALLEL_PODS}_uid")
            write_file(pod / "web/0.log", file_number)
            if offset // PARALLEL_PODS == FILES_PER_POD - 1:
                ended_pods.append((time.monotonic() + DELETION_DELAY_SECONDS, pod))
            if file_number == file_count // 2:
                kill(shipper)
                shipper = start_shipper("outage")
            while ended_pods and ended_pods[0][0] < time.monotonic():
                shutil.rmtree(ended_pods.popleft()[1])
            while time.monotonic() < started_at + SECONDS * file_number / file_count:
                sleep_and_measure(shipper)
        threading.Thread(target=http_stub.Server(PORT, Handler).serve_forever, daemon=True).start()
        result = {"mb": MEGABYTES, "pods": POD_COUNT, "lines": file_count * LINES_PER_FILE}
        speeds = {"drain_mb_per_second": drain(shipper, result["lines"])}
        kill(shipper)
        result |= {"once": sum(count == 1 for count in stored_lines.values()), "peak_mb": round(peak_kilobytes * 1.024 / 1000)}
        stored_ids.clear()
        stored_lines.clear()
        for file_number in range(POD_COUNT):
            write_file(Path(f"normal/pods/shop_web-{file_number}_uid/web/0.log"), file_number)
        shipper = start_shipper("normal")
        speeds["normal_mb_per_second"] = drain(shipper, POD_COUNT * LINES_PER_FILE)
        print(json.dumps({**result, **speeds}))
    finally:
        kill(shipper)


main()
