import fcntl
import os
import signal
import subprocess
import time
from pathlib import Path
from typing import Any

from airflow.sdk import task
from airflow.sdk.exceptions import AirflowException

WATCH_SECONDS = 2


def read_definition() -> list[bytes]:
    return [Path(path).read_bytes() for path in (DOCUMENT, __file__)]


@task
def keep_running(number: int) -> None:
    """Runs a job until it fails, or until the document or this file changes. Airflow then starts the next run."""
    with_its_parent(signal.SIGKILL)
    job, definition = JOBS[number], read_definition()
    os.makedirs(STATE, exist_ok=True)
    with open(os.path.join(STATE, f"{job['id']}.lock"), "a") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
        child = subprocess.Popen(job["programs"][0], stdin=subprocess.DEVNULL, pass_fds=[lock.fileno()], preexec_fn=with_its_parent)
        try:
            while read_definition() == definition:
                if child.poll() is not None:
                    raise AirflowException(f"the job has ended with status {child.returncode}")
                time.sleep(WATCH_SECONDS)
        finally:
            end([child])


def create_job(number: int, **options: Any) -> None:
    keep_running.override(**options)(number)
