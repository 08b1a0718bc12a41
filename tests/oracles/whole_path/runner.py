"""Runs the commands of a path, kills them at random points, and reruns them to completion."""
import os
import pathlib
import random
import signal
import subprocess
import time

# Seconds after which a command counts as hung, even on a slow machine.
TIMEOUT_SECONDS = 300


class CommandFailed(RuntimeError):
    """A command failed or timed out."""


class Runner:
    def __init__(self, directory, seed, log_name="log"):
        self.directory, self.log_path, self.rng = directory, directory / log_name, random.Random(f"{seed} kills")
        self.kills = {}

    def start(self, argv):
        self.log = open(self.log_path, "ab")
        self.log.write(f"$ {' '.join(argv)}\n".encode())
        self.log.flush()
        self.log_offset = self.log.tell()
        # A new session lets `session_pids` find all of the command's descendants.
        return subprocess.Popen(argv, cwd=self.directory, stdin=subprocess.DEVNULL, stdout=self.log, stderr=subprocess.STDOUT, start_new_session=True)

    def wait(self, process):
        try:
            return process.wait(TIMEOUT_SECONDS)
        except subprocess.TimeoutExpired:
            for pid in session_pids(process.pid):
                kill(pid)
            process.wait()
            raise CommandFailed(f"not done in {TIMEOUT_SECONDS} s: {process.args}") from None
        finally:
            self.log.write(f"status {process.returncode}\n".encode())
            self.log.close()

    def output_tail(self):
        text = self.log_path.read_bytes()[self.log_offset :].decode(errors="replace")
        return text[-2000:]

    def run(self, argv):
        return self.wait(self.start(argv))

    def run_and_kill(self, argv, max_delay, other_statuses=()):
        """Runs the command, and kills a random one of its processes within `max_delay` seconds."""
        process = self.start(argv)
        time.sleep(self.rng.random() * max_delay)
        if pids := session_pids(process.pid):
            pid = self.rng.choice(pids)
            name = comm(pid)
            if kill(pid):
                self.kills[name] = self.kills.get(name, 0) + 1
        status = self.wait(process)
        if status not in (0, 3, -signal.SIGKILL, 128 + signal.SIGKILL, *other_statuses):
            raise CommandFailed(f"status {status} of {argv}: {self.output_tail()}")
        return status

    def run_to_completion(self, argv):
        """Runs the command, retrying on status 3: survivors of a killed run may hold the state lock for a while."""
        deadline = time.monotonic() + TIMEOUT_SECONDS
        while True:
            status = self.run(argv)
            if status == 0:
                return
            if status != 3 or time.monotonic() > deadline:
                raise CommandFailed(f"status {status} of {argv}: {self.output_tail()}")
            time.sleep(0.2)


def session_pids(leader):
    """Returns the live processes of the session led by `leader`."""
    pids = []
    for path in pathlib.Path("/proc").glob("[0-9]*/stat"):
        try:
            fields = path.read_text().rpartition(")")[2].split()
        except OSError:
            continue
        if int(fields[3]) == leader and fields[0] != "Z":
            pids.append(int(path.parent.name))
    return sorted(pids)


def comm(pid):
    try:
        return pathlib.Path(f"/proc/{pid}/comm").read_text().strip()
    except OSError:
        return "?"


def kill(pid):
    try:
        os.kill(pid, signal.SIGKILL)
    except ProcessLookupError:
        return False
    return True
