"""Tells which of the soak's lines have reached the hosts' own logs, where a shipper could read them.

    witness.py DISKS

Holds each log file open until SIGTERM, so that a deleted one can still be read. Then prints the lines' names.
"""

import contextlib
import os
import re
import signal
import subprocess
import sys
from pathlib import Path

POD_LOGS = "*/up/var/log/pods/shop_*/*/*.log*"
JOURNALS = "*/up/var/log/journal/*/*.journal*"
NAME = re.compile(r"(?m)soakline/[a-z0-9]+/[0-9.]+$")

# The descriptor of each file, by its device and inode.
type OpenFiles = dict[tuple[int, int], int]


def open_new_files(disks: Path, pattern: str, files: OpenFiles) -> None:
    for path in disks.glob(pattern):
        with contextlib.suppress(FileNotFoundError):
            status = path.stat()
            if (status.st_dev, status.st_ino) not in files:
                files[status.st_dev, status.st_ino] = os.open(path, os.O_RDONLY)


def read_journal(descriptor: int) -> str:
    """Returns the messages of a journal file. One that a full disk has left without a header has none."""
    command = ["journalctl", "--output=cat", f"--file=/proc/{os.getpid()}/fd/{descriptor}"]
    return subprocess.run(command, capture_output=True, text=True, errors="replace", check=False).stdout


def read_pod_log(descriptor: int) -> str:
    with open(descriptor, encoding="utf-8", errors="replace") as file:
        return file.read()


def main() -> None:
    disks = Path(sys.argv[1])
    pod_logs: OpenFiles = {}
    journals: OpenFiles = {}
    signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGTERM])
    is_stopped = False
    while not is_stopped:
        is_stopped = signal.sigtimedwait([signal.SIGTERM], 1) is not None
        open_new_files(disks, POD_LOGS, pod_logs)
        open_new_files(disks, JOURNALS, journals)

    for text in [*map(read_pod_log, pod_logs.values()), *map(read_journal, journals.values())]:
        for name in NAME.findall(text):
            print(name)


if __name__ == "__main__":
    main()
