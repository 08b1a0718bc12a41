"""Runs tests in network namespaces of their own, and keeps the servers that they share."""

import contextlib
import functools
import itertools
import os
import signal
import subprocess
import tempfile
import threading
import time
from dataclasses import dataclass
from pathlib import Path
from typing import IO

from header import ROOT

TIMED_OUT = 124
# Time for a process's own clean-up between SIGTERM and SIGKILL.
GRACE_SECONDS = 20
IS_ROOT = os.geteuid() == 0
LOOPBACK_UP = ["bash", "-c", 'ip link set lo up && exec "$@"', "-"]
SHIFTED = str(ROOT / "tests/runner/shifted")
LAB_NUMBERS = itertools.count(1)


@functools.cache
def new_network() -> list[str]:
    """Returns the prefix that gives a command a network with loopback alone; empty if the machine forbids it."""
    if IS_ROOT:
        prefix = ["unshare", "--net", "--", *LOOPBACK_UP]
    else:
        # The capabilities of the user namespace serve only to bring loopback up.
        prefix = ["unshare", "--map-current-user", "--keep-caps", "--net", "--", *LOOPBACK_UP, "setpriv", "--inh-caps=-all", "--ambient-caps=-all"]
    try:
        subprocess.run([*prefix, "true"], capture_output=True, check=True)
    except (OSError, subprocess.CalledProcessError):
        return []
    return prefix


def signal_group(leader: int, number: signal.Signals) -> None:
    with contextlib.suppress(ProcessLookupError, PermissionError):
        os.killpg(leader, number)


@dataclass(frozen=True)
class Exit:
    status: int
    seconds: float
    # Of the process and all descendants that it waited for.
    cpu_seconds: float


def run(command: list[str], env: dict[str, str], log: IO[bytes], timeout: float, cancelled: threading.Event) -> Exit:
    """Runs a command as a process group, and kills whatever it leaves behind there."""
    started_at = time.monotonic()
    process = subprocess.Popen(command, env=os.environ | env, stdin=subprocess.DEVNULL, stdout=log, stderr=log, process_group=0)
    terminated_at = None
    while True:
        pid, status, usage = os.wait4(process.pid, os.WNOHANG)
        now = time.monotonic()
        if pid:
            break
        if terminated_at is None and (cancelled.is_set() or now - started_at > timeout):
            terminated_at = now
            signal_group(process.pid, signal.SIGTERM)
        elif terminated_at is not None and now - terminated_at > GRACE_SECONDS:
            signal_group(process.pid, signal.SIGKILL)
        time.sleep(0.05)
    process.returncode = os.waitstatus_to_exitcode(status)
    signal_group(process.pid, signal.SIGKILL)
    return Exit(process.returncode if terminated_at is None else TIMED_OUT, now - started_at, usage.ru_utime + usage.ru_stime)


class Sandbox:
    """The surroundings of a test: a new network, and a name for the lab that it may bring up."""

    def __init__(self) -> None:
        # Another run on this machine has labs of its own. A lab's name has at most ten characters.
        self.env = {"LAB": f"e{os.getpid():x}{next(LAB_NUMBERS):03x}"}

    def enter(self, log: IO[bytes]) -> list[str]:
        """Returns the prefix of a command that runs here."""
        return new_network()

    def reset(self) -> bool:
        """Prepares for the next test; returns false if that is not possible."""
        return True

    def close(self) -> None:
        # A lab's nodes are sessions of their own, and outlive the test's process group.
        if Path(tempfile.gettempdir(), f"bareplane-{self.env['LAB']}").exists():
            subprocess.run([ROOT / "tests/labs/ha-lab", "down"], env=os.environ | self.env, capture_output=True, check=False)


class SharedServer(Sandbox):
    """A network with a server in it, which tests enter one after the other (see tests/servers/shared)."""

    def __init__(self, kind: str) -> None:
        super().__init__()
        self.kind = kind
        self.process: subprocess.Popen[str] | None = None

    def enter(self, log: IO[bytes]) -> list[str]:
        if self.process is None:
            self.process = subprocess.Popen(
                [*new_network(), SHIFTED, str(ROOT / "tests/servers/shared"), self.kind],
                stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=log, text=True, process_group=0,
            )
            # If it did not start, the variable is empty and the test starts a server of its own.
            self.env[f"SHARED_{self.kind.upper()}"] = self.response()
        if not new_network() or self.process.poll() is not None:
            return new_network()
        user = [] if IS_ROOT else ["--user", "--preserve-credentials"]
        return ["nsenter", f"--target={self.process.pid}", "--net", *user, "--"]

    def response(self) -> str:
        return self.process.stdout.readline().strip() if self.process and self.process.stdout else ""

    def reset(self) -> bool:
        if self.process is None or self.process.stdin is None:
            return False
        with contextlib.suppress(BrokenPipeError):
            os.write(self.process.stdin.fileno(), b"reset\n")
        return self.response() == "clean"

    def close(self) -> None:
        if self.process:
            with contextlib.suppress(subprocess.TimeoutExpired):
                # It stops the server at the end of its input.
                self.process.communicate(timeout=GRACE_SECONDS)
            signal_group(self.process.pid, signal.SIGKILL)
        super().close()


def create(shares: str | None) -> Sandbox:
    return Sandbox() if shares in (None, "lab") else SharedServer(str(shares))
