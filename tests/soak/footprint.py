"""Prints what our processes and their state occupy on the lab's hosts, as one JSON object.

    footprint.py LAB DISKS COMMANDS

Each figure is the lowest of a minute, which leaves out the batches that are under way.
"""

import contextlib
import json
import os
import re
import sys
import time
from collections import Counter
from pathlib import Path

STATE_DIRS = ["var/lib/bareplane", "var/lib/node-logs", "opt/local-path-provisioner", "tmp"]
# A command keeps a directory for each of its last changes, with a copy of each file that it replaced.
UNDO_JOURNAL = re.compile(r"/bareplane/undo/([^/]+)/\d+/")
MIN_AGE_SECONDS = 30


def process_name(process: Path, host: str) -> str:
    """Returns a name that outlasts a restart: the command, with its pipeline's step or else with its host."""
    words = (process / "cmdline").read_text().replace("\0", " ")
    step = re.search(r"--step[ =](\S+)", words)
    return f"{(process / 'comm').read_text().strip()} of {step[1] if step else 'the pipeline' if '--pipeline' in words else host}"


def sample_processes(lab: str, commands: set[str]) -> Counter[str]:
    figures: Counter[str] = Counter()
    uptime = float(Path("/proc/uptime").read_text().split()[0])
    for process in Path("/proc").glob("[0-9]*"):
        with contextlib.suppress(OSError):
            if (process / "comm").read_text().strip() not in commands:
                continue
            host = re.search(rf"/{lab}/([a-z]+\d)\b", (process / "cgroup").read_text())
            memory = re.findall(r"(?:RssAnon|VmSwap):\s*(\d+)", (process / "status").read_text())
            started = int((process / "stat").read_text().rsplit(")")[-1].split()[19]) / os.sysconf("SC_CLK_TCK")
            if host and uptime - started > MIN_AGE_SECONDS:
                name = process_name(process, host[1])
                figures.update({f"memory: {name}": sum(map(int, memory)), f"open files: {name}": len(os.listdir(process / "fd"))})
    return figures


def sample_state(disks: Path) -> Counter[str]:
    figures: Counter[str] = Counter()
    for disk in disks.iterdir():
        for path in (path for directory in STATE_DIRS for path in (disk / "up" / directory).rglob("*")):
            with contextlib.suppress(OSError):
                if not path.is_file():
                    continue
                figures[f"state: {disk.name}"] += path.stat().st_blocks // 2
                if journal := UNDO_JOURNAL.search(str(path)):
                    figures[f"undo journals: {journal[1]} of {disk.name}"] += path.name == "journal.json"
                else:
                    figures[f"state files: {disk.name}"] += 1
    return figures


def main() -> None:
    # The kernel keeps 15 characters of a name.
    commands = {name[:15] for name in os.listdir(sys.argv[3])}
    samples = []
    for _ in range(10):
        samples.append(sample_processes(sys.argv[1], commands) + sample_state(Path(sys.argv[2])))
        time.sleep(6.1)
    print(json.dumps({name: min(sample[name] for sample in samples) for name in sorted(samples[-1])}))


if __name__ == "__main__":
    main()
