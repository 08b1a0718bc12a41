"""Checks that commands end within ten seconds of SIGTERM or SIGINT while they connect.

    python3 -m conformance.termination DIRECTORY <CASES

Each line of CASES is a shell command, or `COMMAND…: reason` for commands that have none. A command runs in a copy of
DIRECTORY, once for each kind of dead server. `@PORT@` in the line and in the files becomes that server's port.
Fails too if a command that contains a client of lib/clients is not in CASES.
"""

import itertools
import os
import re
import select
import shutil
import signal
import socket
import subprocess
import sys
import tempfile
import threading
import time
import tomllib
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, suppress
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
LIMIT_SECONDS = 10
START_TIMEOUT_SECONDS = 60
SYN_SENT = "02"
SIGNALS = {"closed": signal.SIGTERM, "silent": signal.SIGTERM, "full": signal.SIGINT}
# The test has its own network, and the kernel gives clients higher ports.
PORTS = itertools.count(20000)
# Commands that wait cost nothing, but many that start at once would delay those that are ending.
STARTING = threading.Semaphore(4)
SECONDS_TO_END: list[float] = []


class DeadServer:
    """A port that refuses connections (`closed`), accepts them (`silent`), or has a full backlog (`full`)."""

    def __init__(self, kind: str, stack: ExitStack) -> None:
        self.kind = kind
        self.tcp = stack.enter_context(socket.socket())
        self.udp = stack.enter_context(socket.socket(type=socket.SOCK_DGRAM))
        self.port = next(PORTS)
        self.tcp.bind(("127.0.0.1", self.port))
        if kind != "closed":
            self.udp.bind(("127.0.0.1", self.port))
            self.tcp.listen(0 if kind == "full" else 100)
        if kind == "full":
            stack.enter_context(socket.create_connection(("127.0.0.1", self.port)))

    def has_client(self) -> bool:
        poll = select.poll()
        for listener in [self.udp, self.tcp] if self.kind == "silent" else [self.udp]:
            poll.register(listener, select.POLLIN)
        is_dialled = self.kind == "full" and f":{self.port:04X} {SYN_SENT} " in Path("/proc/net/tcp").read_text()
        return is_dialled or bool(poll.poll(0))


def signal_group(process: subprocess.Popen[bytes], number: signal.Signals) -> None:
    with suppress(ProcessLookupError):
        os.killpg(process.pid, number)


def start(line: str, template: Path, port: int, stack: ExitStack) -> tuple[subprocess.Popen[bytes], Path]:
    """Returns the process, and the file with its messages."""
    directory = Path(stack.enter_context(tempfile.TemporaryDirectory()))
    shutil.copytree(template, directory, dirs_exist_ok=True)
    for file in filter(Path.is_file, directory.rglob("*")):
        file.write_bytes(file.read_bytes().replace(b"@PORT@", b"%d" % port))
    # A script's background commands inherit an ignored SIGINT.
    script = f"exec env --default-signal {line.replace('@PORT@', str(port))} >/dev/null 2>messages"
    process = subprocess.Popen(["bash", "-c", script], cwd=directory, stdin=subprocess.DEVNULL, start_new_session=True)
    stack.callback(process.wait)
    stack.callback(signal_group, process, signal.SIGKILL)
    return process, directory / "messages"


def check(line: str, template: Path) -> list[str]:
    with ExitStack() as stack:
        with STARTING:
            servers = [DeadServer(kind, stack) for kind in SIGNALS]
            runs = [(server, *start(line, template, server.port, stack)) for server in servers]
            deadline = time.monotonic() + START_TIMEOUT_SECONDS
            for server, process, messages in runs[1:]:
                while not server.has_client():
                    if process.poll() is not None or time.monotonic() > deadline:
                        return [f"{line}: does not connect to a {server.kind} port: {messages.read_text().strip()}"]
                    time.sleep(0.05)
        for server, process, _ in runs:
            # Ctrl-C reaches the whole job.
            send = signal_group if SIGNALS[server.kind] == signal.SIGINT else subprocess.Popen.send_signal
            send(process, SIGNALS[server.kind])
        signalled_at = time.monotonic()
        deadline = signalled_at + LIMIT_SECONDS
        problems = []
        for server, process, _ in runs:
            try:
                process.wait(max(deadline - time.monotonic(), 0))
            except subprocess.TimeoutExpired:
                problems.append(f"{line}: still runs after {SIGNALS[server.kind].name}, with a {server.kind} port")
        SECONDS_TO_END.append(time.monotonic() - signalled_at)
        return problems


def has_client(crate: Path) -> bool:
    manifest = tomllib.loads((crate / "Cargo.toml").read_text())
    names = [name for section in [manifest, *manifest.get("target", {}).values()] for name in section.get("dependencies", {})]
    libraries = [library for name in names for library in ROOT.glob(f"lib/*/{name}")]
    return any(library.parent.name == "clients" or has_client(library) for library in libraries)


def main(template: Path) -> list[str]:
    lines = [line for line in sys.stdin.read().splitlines() if line]
    exemptions = {line: match[1].split() for line in lines if (match := re.match(r"([a-z0-9 -]+): ", line))}
    cases = [line for line in lines if line not in exemptions]
    listed = {case.split()[0] for case in cases}.union(*exemptions.values())
    problems = [f"{crate.name}: add a case" for crate in ROOT.glob("tools/*/*") if crate.name not in listed and has_client(crate)]
    with ThreadPoolExecutor(len(cases)) as pool:
        problems += [problem for found in pool.map(lambda case: check(case, template), cases) for problem in found]
    print(f"timed: the slowest end after a signal: {max(SECONDS_TO_END, default=0):.1f} s, promised {LIMIT_SECONDS} s")
    return problems


if __name__ == "__main__":
    sys.exit("\n".join(main(Path(sys.argv[1]))) or 0)
