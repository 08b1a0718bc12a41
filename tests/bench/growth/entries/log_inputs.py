"""Log files, events and journals of any size, for the entries of logging."""

import sys
import uuid
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from pathlib import Path

from ..trial import ROOT, Trial

START = datetime(2026, 1, 31, tzinfo=UTC)
NOUNS = ["order", "payment", "cart", "customer", "shipment", "invoice", "stock", "price"]
WORDS = [*NOUNS, "was", "not", "found", "updated", "after", "retry", "for", "from", "cache", "timeout", "of", "the"]
LEVELS = ["info"] * 6 + ["debug", "warning", "error"]
PODS_PER_NODE = 110


@dataclass(frozen=True)
class Pod:
    namespace: str
    name: str
    uid: str


def sentence(trial: Trial) -> str:
    return " ".join(trial.random.choices(WORDS, k=trial.random.randint(2, 10)))


def timestamp(number: int) -> str:
    return (START + timedelta(milliseconds=number)).strftime("%Y-%m-%dT%H:%M:%S.%fZ")


def pods(trial: Trial, count: int) -> list[Pod]:
    def pod(number: int) -> Pod:
        name = f"{trial.random.choice(NOUNS)}-5d9c7b-{number:05x}"
        return Pod(f"team-{trial.random.randrange(20)}", name, str(uuid.UUID(int=trial.random.getrandbits(128), version=4)))

    return [pod(number) for number in range(count)]


def kubelet_logs(trial: Trial, megabytes: int) -> tuple[str, int]:
    """Writes the logs of tests/bench/logs. Returns their pattern, and the number of events."""
    trial.environment["SEED"] = str(trial.random.getrandbits(32))
    output = trial.run([sys.executable, ROOT / "tests/oracles/log_lines.py", str(megabytes), "pods"])
    return f"{trial.directory}/pods/*/*/*.log", int(output.text())


def plain_lines(trial: Trial, count: int) -> str:
    def line(number: int) -> str:
        return f"{timestamp(number)} {trial.random.choice(LEVELS).upper()} [{trial.random.choice(NOUNS)}] {sentence(trial)}\n"

    return "".join(map(line, range(count)))


def long_log(trial: Trial, count: int) -> Path:
    """Writes a log that repeats a thousand lines, for the commands that only copy them."""
    return trial.write("app.log", plain_lines(trial, 1000) * (count // 1000))


def small_pod_logs(trial: Trial, file_count: int, lines_per_file: int) -> str:
    """Writes a log for each of so many pods, in the kubelet's layout. Returns their pattern."""
    for pod in pods(trial, file_count):
        lines = plain_lines(trial, lines_per_file).splitlines(keepends=True)
        wrapped_lines = [f"{timestamp(number)} stdout F {line}" for number, line in enumerate(lines)]
        trial.write(f"pods/{pod.namespace}_{pod.name}_{pod.uid}/main/0.log", "".join(wrapped_lines))
    return f"{trial.directory}/pods/*/*/*.log"


def event_lines(trial: Trial, count: int, sources: Sequence[Pod]) -> Iterator[str]:
    """Yields events as log-parse prints them."""
    for number in range(count):
        pod = trial.random.choice(sources)
        yield (
            f'{{"_id":"{trial.random.getrandbits(80):020x}","@timestamp":"{timestamp(number)}","message":"{sentence(trial)}",'
            f'"log.level":"{trial.random.choice(LEVELS)}","app":{{"trace_id":"{trial.random.getrandbits(128):032x}",'
            f'"duration_ms":{trial.random.randrange(2000)}}},"stream":"stdout","host.name":"w1","kubernetes.namespace":"{pod.namespace}",'
            f'"kubernetes.pod.name":"{pod.name}","kubernetes.pod.uid":"{pod.uid}","kubernetes.container.name":"main"}}\n'
        )


def events(trial: Trial, count: int) -> Path:
    """Writes events of the pods of one node."""
    return trial.write("events", "".join(event_lines(trial, count, pods(trial, PODS_PER_NODE))))


def journal(trial: Trial, count: int) -> Path:
    """Writes a journal file, by way of systemd's export format."""
    boot_id = f"{trial.random.getrandbits(128):032x}"

    def journal_entry(number: int) -> str:
        unit = trial.random.choice(["kubelet", "containerd", "ssh", "cron"])
        fields = {
            "__REALTIME_TIMESTAMP": int(START.timestamp()) * 1_000_000 + number * 1000,
            "__MONOTONIC_TIMESTAMP": 1 + number * 1000,
            "_BOOT_ID": boot_id,
            "_HOSTNAME": "w1",
            "_SYSTEMD_UNIT": f"{unit}.service",
            "_PID": trial.random.randrange(300, 320),
            "SYSLOG_IDENTIFIER": unit,
            "PRIORITY": trial.random.randint(3, 7),
            "MESSAGE": sentence(trial),
        }
        return "".join(f"{name}={value}\n" for name, value in fields.items()) + "\n"

    export = trial.write("journal.export", "".join(map(journal_entry, range(count))))
    path = trial.directory / "node.journal"
    trial.run(["/lib/systemd/systemd-journal-remote", f"--output={path}", export])
    return path


def line_count(path: Path) -> int:
    with path.open("rb") as lines:
        return sum(1 for _ in lines)
