"""One run of an entry at one size: its directory, its random numbers, and the cost of its command."""

import json
import os
import random
import signal
import subprocess
import threading
from collections.abc import Callable, Iterable, Mapping, Sequence
from contextlib import ExitStack, suppress
from dataclasses import dataclass
from pathlib import Path
from typing import IO, Any

ROOT = Path(__file__).resolve().parents[3]
TIME_LIMIT_S = 300

type Arguments = Sequence[str | Path]


class Failure(Exception):
    """The command has failed, or has not done the whole work. Its cost then means nothing."""


@dataclass(frozen=True)
class Cost:
    cpu_s: float
    peak_mib: float


@dataclass(frozen=True)
class Output:
    path: Path
    stderr: str

    def text(self) -> str:
        return self.path.read_text()

    def records(self, kind: str | None = None) -> list[Any]:
        """Returns the JSON lines; with `kind`, only those of this record type."""
        records = [json.loads(line) for line in self.text().splitlines()]
        return [record for record in records if kind is None or record.get("record") == kind]


class Trial:
    def __init__(self, directory: Path, size: int, seed: int, cleanup: ExitStack) -> None:
        self.directory = directory
        self.size = size
        self.random = random.Random(seed)
        #: Unwinds when the trial ends. A scenario puts its own servers and mounts here.
        self.cleanup = cleanup
        self.environment = dict(os.environ)
        self.cost: Cost | None = None
        self._run_count = 0

    def write(self, name: str, content: str | bytes) -> Path:
        path = self.directory / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_bytes(content.encode() if isinstance(content, str) else content)
        return path

    def write_json(self, name: str, value: object) -> Path:
        """JSON is also YAML, so this writes the documents too."""
        return self.write(name, json.dumps(value, indent=1) + "\n")

    def write_records(self, name: str, records: Iterable[Mapping[str, object]]) -> Path:
        return self.write(name, "".join(json.dumps(record, separators=(",", ":")) + "\n" for record in records))

    def expect(self, actual: object, expected: object, subject: str) -> None:
        if actual != expected:
            raise Failure(f"{subject}: {actual!r:.200} instead of {expected!r:.200}")

    def run(self, arguments: Arguments, *, stdin: Path | None = None, status: int = 0) -> Output:
        """Runs a command that prepares or checks the work, and whose cost does not count."""
        output, _ = self._execute(arguments, stdin, status, None)
        return output

    def measure(
        self, arguments: Arguments, *, stdin: Path | None = None, status: int = 0, meanwhile: Callable[[], None] | None = None
    ) -> Output:
        """Runs the command of the entry. The programs that it starts count too.

        `stdin` arrives through a pipe. For a command that runs until it is stopped, `meanwhile` gives it its work and
        waits for the result; the command then gets SIGTERM.
        """
        if self.cost is not None:
            raise Failure("the scenario measures twice")

        output, self.cost = self._execute(arguments, stdin, status, meanwhile)
        return output

    def _execute(self, arguments: Arguments, stdin: Path | None, status: int, meanwhile: Callable[[], None] | None) -> tuple[Output, Cost]:
        self._run_count += 1
        stdout, stderr, memory = (self.directory.with_suffix(f".{self._run_count}.{name}") for name in ("out", "err", "memory"))

        with stdout.open("wb") as out, stderr.open("wb") as err, ExitStack() as stack:
            # A child inherits the peak memory of its parent, so the small program time stands in between.
            process = subprocess.Popen(
                ["/usr/bin/time", "--quiet", "--format=%M", f"--output={memory}", *arguments],
                stdin=_pipe_from(stdin, stack),
                stdout=out,
                stderr=err,
                cwd=self.directory,
                env=self.environment,
                process_group=0,
            )
            cpu_s = _await_end(process, meanwhile)

        output = Output(stdout, stderr.read_text(errors="replace"))
        if process.returncode == -signal.SIGKILL:
            raise Failure(f"{arguments[0]} has not ended within {TIME_LIMIT_S} s")
        if process.returncode != status:
            raise Failure(f"{arguments[0]} has ended with {process.returncode}: {output.stderr.strip()[-500:]}")
        return output, Cost(cpu_s, int(memory.read_text()) / 1024)


def _pipe_from(path: Path | None, stack: ExitStack) -> IO[bytes] | int | None:
    if path is None:
        return subprocess.DEVNULL
    return stack.enter_context(subprocess.Popen(["cat", path], stdout=subprocess.PIPE)).stdout


def _await_end(timer: subprocess.Popen[bytes], meanwhile: Callable[[], None] | None) -> float:
    """Returns the CPU seconds of the program time and all below it."""
    watchdog = threading.Timer(TIME_LIMIT_S, _kill_group, [timer.pid])
    watchdog.start()
    try:
        if meanwhile is not None:
            meanwhile()
            for child in Path(f"/proc/{timer.pid}/task/{timer.pid}/children").read_text().split():
                os.kill(int(child), signal.SIGTERM)

        _, wait_status, usage = os.wait4(timer.pid, 0)
    except BaseException:
        _kill_group(timer.pid)
        timer.wait()
        raise
    finally:
        watchdog.cancel()

    timer.returncode = os.waitstatus_to_exitcode(wait_status)
    return usage.ru_utime + usage.ru_stime


def _kill_group(leader: int) -> None:
    with suppress(ProcessLookupError):
        os.killpg(leader, signal.SIGKILL)
