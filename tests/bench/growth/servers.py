"""The servers of the entries. Their cost does not count."""

import atexit
import functools
import http.server
import shutil
import socket
import subprocess
import tempfile
import threading
import time
from collections.abc import Callable

from .trial import ROOT, Arguments, Failure, Trial

START_TIME_LIMIT_S = 60


def free_port() -> int:
    with socket.create_server(("127.0.0.1", 0)) as listener:
        return int(listener.getsockname()[1])


def wait_until(condition: Callable[[], bool], subject: str, limit_s: float = START_TIME_LIMIT_S) -> None:
    deadline = time.monotonic() + limit_s
    while not condition():
        if time.monotonic() > deadline:
            raise Failure(f"{subject}: not within {limit_s} s")
        time.sleep(0.05)


def is_listening(port: int) -> bool:
    with socket.socket() as client:
        return client.connect_ex(("127.0.0.1", port)) == 0


def serve_http(trial: Trial, handler: type[http.server.BaseHTTPRequestHandler]) -> str:
    """Serves from a thread until the trial ends. Returns the URL."""
    server = trial.cleanup.enter_context(http.server.ThreadingHTTPServer(("127.0.0.1", 0), handler))
    threading.Thread(target=server.serve_forever, args=[0.05], daemon=True).start()
    trial.cleanup.callback(server.shutdown)
    return f"http://127.0.0.1:{server.server_port}"


def start_program(trial: Trial, arguments: Arguments, port: int | None = None) -> None:
    """Runs a program until the trial ends, and waits until it listens on `port`."""
    process = subprocess.Popen(arguments, cwd=trial.directory, env=trial.environment, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
    trial.cleanup.enter_context(process)
    trial.cleanup.callback(process.terminate)
    if port is not None:
        wait_until(lambda: is_listening(port), f"the start of {arguments[0]}")


@functools.cache
def from_kit(parts: str, start: str, result: str, stop: str) -> str:
    """Starts a server with the shell functions of tests/kit.sh, once for all entries. Returns the expansion of `result`.

    `$DIR` is its directory: `from_kit("kafka", 'kafka_up "$DIR"', "$KAFKA", 'kafka_down "$DIR"')`.
    """
    parent = tempfile.mkdtemp()
    script = f"""
        chmod 755 "$2" && WORK=$2 DIR=$2/server && . "$1/tests/kit.sh" && uses oracles {parts} || exit
        {{ {start}; }} >"$2/start.log" 2>&1 </dev/null || {{ tail -n 5 "$2/start.log" >&2; exit 1; }}
        echo "{result}"
        read -r
        {stop}
    """
    shell = subprocess.Popen(["bash", "-c", script, "bash", ROOT, parent], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True, cwd=parent)

    def stop_server() -> None:
        shell.communicate()
        shutil.rmtree(parent, ignore_errors=True)

    atexit.register(stop_server)
    assert shell.stdout is not None
    line: str = shell.stdout.readline()
    if not line:
        raise Failure(f"{start} has failed")
    return line.rstrip("\n")
