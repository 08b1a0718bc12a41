"""Runs a command: with a failing output, a full disk, an overlapping run, or a SIGKILL at a chosen system call."""

import contextlib
import json
import os
import re
import shlex
import signal
import subprocess
import tempfile
import time
from collections import Counter
from collections.abc import Callable, Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any

TIMEOUT_SECONDS = 300
# Calls that change a file, send a request, read its response, or collect a child process. `?` lets
# strace ignore a call that the architecture lacks.
STEPS = "?rename,renameat,renameat2,?unlink,unlinkat,?symlink,symlinkat,fsync,fdatasync,sendto,sendmsg,writev,write,recvfrom,wait4"
# Threads are traced, other programs are not.
STRACE = ("strace", "-qq", "--follow-forks", "--detach-on=execve", "--signal=none")


@dataclass(frozen=True)
class Result:
    argv: Sequence[str]
    status: int
    stdout: str
    stderr: str

    @property
    def was_killed(self) -> bool:
        return self.status == -signal.SIGKILL

    def records(self, kind: str | None = None) -> list[dict[str, Any]]:
        """Returns the JSON objects that were printed: all, or those of one record type."""
        objects = [json.loads(line) for line in self.stdout.split("\n") if line.startswith("{")]
        return [item for item in objects if kind is None or item.get("record") == kind]

    def failures(self) -> list[dict[str, Any]]:
        """Returns the findings and steps that failed."""
        findings = [item for item in self.records("finding") if item["status"] in ("fail", "unknown")]
        return findings + [item for item in self.records("step") if not item["ok"]]

    def __str__(self) -> str:
        return f"\n$ {shlex.join(self.argv)}\n{self.stdout[-3000:]}{self.stderr[-2000:]}status {self.status}"


@contextlib.contextmanager
def open_output(failure: str | None) -> Iterator[int]:
    if failure is None:
        yield subprocess.PIPE
        return
    if failure == "full-disk":
        descriptor = os.open("/dev/full", os.O_WRONLY)
    elif failure == "closed-pipe":
        reader, descriptor = os.pipe()
        os.close(reader)
    else:
        raise ValueError(f"unknown output failure: {failure}")
    try:
        yield descriptor
    finally:
        os.close(descriptor)


# Runs a command line with a standard input.
Execute = Callable[[list[str], str], Result]
# Does the same under adverse conditions.
Condition = Callable[[Execute, list[str], str], Result]
_conditions: dict[str, Condition] = {}


@contextlib.contextmanager
def under(condition: Condition, command: str) -> Iterator[None]:
    """Applies a condition to the first command line in the block that names `command`."""
    _conditions[command] = condition
    try:
        yield
    finally:
        was_unused = _conditions.pop(command, None) is not None
    if was_unused:
        raise ValueError(f"the plug-in does not start {command} with `run`")


def with_file_limit(size: int, argv: Sequence[str]) -> list[str]:
    """Runs a command whose files cannot grow beyond this size, as on a full disk."""
    return ["sh", "-c", 'trap "" XFSZ; exec "$@"', "sh", "prlimit", f"--fsize={size}", *argv]


def on_full_disk(execute: Execute, args: list[str], stdin: str) -> Result:
    return execute(with_file_limit(0, args), stdin)


def beside_slow_run(execute: Execute, args: list[str], stdin: str) -> Result:
    """Starts a run without input that pauses before it saves, and then the real one, which is repeated after status 3."""
    saves = "?rename,renameat,renameat2,fsync,fdatasync"
    slowly = [*STRACE, "--output=/dev/null", f"--trace={saves}", f"--inject={saves}:delay_enter=500ms:when=1"]
    with ThreadPoolExecutor() as pool:
        slow = pool.submit(execute, [*slowly, *args], "")
        time.sleep(0.3)
        results = [execute(args, stdin)]
        results.insert(0, slow.result())
    if results[-1].status == 3:
        results.append(execute(args, stdin))
    return replace(results[-1], stdout="".join(result.stdout for result in results), stderr="".join(result.stderr for result in results))


def run(
    argv: Sequence[str | Path], cwd: Path | None = None, env: Mapping[str, str] | None = None, stdin: str = "", failure: str | None = None
) -> Result:
    """Runs a command. `failure` breaks its standard output: `full-disk` or `closed-pipe`."""

    def execute(args: list[str], text: str) -> Result:
        with open_output(failure) as output:
            done = subprocess.run(
                args, cwd=cwd, env={**os.environ, **(env or {})}, input=text, stdout=output, stderr=subprocess.PIPE,
                encoding="utf-8", errors="replace", timeout=TIMEOUT_SECONDS, check=False,
            )
        return Result(args, done.returncode, done.stdout or "", done.stderr)

    words = [str(arg) for arg in argv]
    command = next((name for name in _conditions if any(name in word for word in words)), None)
    return _conditions.pop(command)(execute, words, stdin) if command else execute(words, stdin)


@dataclass(frozen=True)
class Step:
    """The nth call of a system call in a thread."""

    call: str
    number: int

    def killing_prefix(self) -> list[str]:
        """Returns the arguments that run a command and kill it as it enters this step."""
        return [*STRACE, "--output=/dev/null", f"--trace={self.call}", f"--inject={self.call}:signal=KILL:when={self.number}"]


@contextlib.contextmanager
def trace_steps() -> Iterator[tuple[list[str], list[Step]]]:
    """Yields a command prefix, and a list that holds that command's steps, in order, after the block."""
    steps: list[Step] = []
    with tempfile.NamedTemporaryFile("r", errors="replace") as log:
        yield [*STRACE, f"--output={log.name}", f"--trace={STEPS}"], steps
        counts: Counter[tuple[str, str]] = Counter()
        found: dict[Step, None] = {}
        for thread, call in re.findall(r"(?m)^(\d+) +(\w+)\(", log.read()):
            counts[thread, call] += 1
            found[Step(call, counts[thread, call])] = None
        steps.extend(found)
