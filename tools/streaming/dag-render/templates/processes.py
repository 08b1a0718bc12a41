import ctypes
import fcntl
import os
import signal
import subprocess

from airflow.sdk import task
from airflow.sdk.exceptions import AirflowException, AirflowFailException

# What a try again does not change: no, invalid, and a program that cannot be run.
FINAL = (1, 2, 126, 127)
PATIENCE_S = 10


def with_its_parent(last_word=signal.SIGTERM):
    """A worker that is killed takes its task with it, and that its programs, which finish the step in hand."""
    ctypes.CDLL(None).prctl(1, last_word)


def end(children):
    """Programs finish or undo the step in hand, or are killed."""
    for child in children:
        child.terminate()
    for child in children:
        try:
            child.wait(PATIENCE_S)
        except subprocess.TimeoutExpired:
            child.kill()
            child.wait()


def run_programs(programs, lock):
    """Runs programs, each reading what the one before it prints; how they ended."""
    children, reads = [], subprocess.DEVNULL
    try:
        for number, words in enumerate(programs, 1):
            writes = None if number == len(programs) else subprocess.PIPE
            child = subprocess.Popen(words, stdin=reads, stdout=writes, pass_fds=[lock], preexec_fn=with_its_parent)
            children.append(child)
            if reads is not subprocess.DEVNULL:
                reads.close()
            reads = child.stdout
        return [child.wait() for child in children]
    except BaseException:
        end(children)
        raise


def judge(step, statuses):
    """Which answers are tried again: 3, signals, and whatever programs say that are not ours."""
    said = ", ".join(f"{words[0]} answered {status}" for words, status in zip(step["programs"], statuses) if status)
    # Who reads what a killed program has printed gets half a line, and may answer that it is invalid.
    if step["ours"] and min(statuses) >= 0 and any(status in FINAL for status in statuses):
        raise AirflowFailException(f"{said}: trying again would change nothing")
    if said:
        raise AirflowException(said)


# Airflow renders what tasks are given as templates: they are given a number.
@task
def run(number):
    with_its_parent(signal.SIGKILL)
    step, lock = STEPS[number], None
    try:
        os.makedirs(STATE, exist_ok=True)
        lock = os.open(os.path.join(STATE, f"{step['id']}.lock"), os.O_RDWR | os.O_CREAT | os.O_CLOEXEC, 0o600)
        # The programs hold it too: one that outlives its worker is not started a second time beside itself.
        fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
        judge(step, run_programs(step["programs"], lock))
    except BlockingIOError:
        raise AirflowException(f"{step['id']} of another run is still at work") from None
    except (FileNotFoundError, PermissionError) as error:
        raise AirflowFailException(str(error)) from None
    finally:
        if lock is not None:
            os.close(lock)


def create_task(number, **options):
    return run.override(**options)(number)
