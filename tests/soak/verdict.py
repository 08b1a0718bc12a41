"""Judges the records of a soak. Prints what it has counted, and a line `wrong: …` for each broken promise.

    verdict.py DIR page|logs|alarms|growth
"""

import json
import re
import sys
import time
from collections import Counter
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

from timetable import RECOVERY_SECONDS, Fault, alarm_seconds

# The benchmarks' target for the loss of a host. Other faults may fail no request.
MAX_FAILED_REQUESTS = {"cable": 3, "power": 3}
# A line is in a pipe or a socket for a moment before it is on a disk.
UNWRITTEN_SECONDS = 2
DEAD_HOST = "{host} (is not ready|has stopped reporting)"
PIPELINE = "(shop/|down in the namespace shop)"
SUBJECTS = {
    "cable": DEAD_HOST,
    "power": DEAD_HOST,
    "space": "{host}: / uses",
    "elasticsearch": "Elasticsearch at",
    "zabbix": "Zabbix does not process",
    "registry": "image-update",
    "git": "image-update",
    "kafka": PIPELINE,
    "database": PIPELINE,
}
# How far a figure may exceed its start: by a factor, plus an amount. Memory and state are in KiB.
# A command may write one undo journal for each of the six changes, and none for a fault.
GROWTH_LIMITS = {"memory": (1.25, 4096), "open files": (1, 8), "state": (1, 512), "state files": (1, 8), "undo journals": (1, 6)}


@dataclass(frozen=True)
class Mail:
    time: int
    to: str
    subject: str
    body: str


def clock(seconds: float) -> str:
    return time.strftime("%T", time.localtime(seconds))


def time_of(line: str) -> float:
    return float(line.split("/")[2])


class Soak:
    def __init__(self, directory: Path) -> None:
        self.directory = directory
        self.mails = [Mail(**json.loads(line)) for line in self.read("mails")]
        self.faults: list[Fault] = []
        starts = {}
        for when, action, kind, host in (line.split(" ") for line in self.read("faults")):
            if action == "break":
                starts[kind, host] = float(when)
            elif action == "mend":
                self.faults.append(Fault(kind, host, starts.pop((kind, host)), float(when)))
        self.faults.sort(key=lambda fault: fault.start)

    def read(self, name: str) -> list[str]:
        return (self.directory / name).read_text().splitlines()

    def first_problem(self, subject: str, start: float, end: float) -> Mail | None:
        """Returns the message of a problem that was open at some time between start and end."""
        for index, mail in enumerate(self.mails):
            if re.match(f"Problem: .*{subject}", mail.subject) and mail.time <= end:
                resolved = mail.subject.replace("Problem", "Resolved", 1)
                if not any(later.subject == resolved and later.time < start for later in self.mails[index:]):
                    return mail
        return None

    def page(self) -> Iterator[str]:
        requests = sorted(line.split() for line in self.read("requests"))
        failed = [(time_of(name), result) for name, result in requests if result != "ok"]
        print(f"{len(failed)} of {len(requests)} requests to the page failed")
        if len(requests) < 4 * (self.faults[-1].end - self.faults[0].start):
            yield "the client has not run throughout"
        counts: Counter[Fault] = Counter()
        for when, result in failed:
            causes = [fault for fault in reversed(self.faults) if fault.start - 2 <= when <= fault.end + RECOVERY_SECONDS]
            if cause := next((fault for fault in causes if counts[fault] < MAX_FAILED_REQUESTS.get(fault.kind, 0)), None):
                counts[cause] += 1
                print(f"{clock(when)} {result}, {when - cause.start:.0f} s after the start of {cause}")
            else:
                yield f"{clock(when)} {result}, beside: {', '.join(map(str, causes))}"

    def loss_report(self, line: str) -> str | None:
        """Returns why a line may be missing. Those of the page may be of either worker."""
        when, source = time_of(line), line.split("/")[1]
        host, logs = ("w.", "pods' logs") if source == "page" else (source, "journal")
        for fault in self.faults:
            if not re.fullmatch(host, fault.host):
                continue
            if fault.kind == "power" and abs(when - fault.start) <= UNWRITTEN_SECONDS:
                return f"written at the moment of {fault}"
            reports = f"{fault.host}: .*(new log lines may be|{logs} (were|may have been)) lost"
            if fault.start - 10 <= when <= fault.end + RECOVERY_SECONDS and self.first_problem(reports, when, fault.end + 900):
                return f"reported as lost, during {fault}"
        return None

    def logs(self) -> Iterator[str]:
        written = [line.split()[0] for line in self.read("requests") if line.endswith(" ok")] + self.read("journal-lines")
        stored = Counter(self.read("stored-lines"))
        print(f"{sum(stored[line] == 1 for line in written)} of {len(written)} log lines are stored once")
        if len({line.split("/")[1] for line in stored}) != 8:
            yield "the page or a host has no lines"
        yield from (f"{line} is stored {count} times" for line, count in stored.items() if count > 1)
        missing = {line: self.loss_report(line) for line in written if not stored[line]}
        for reason, count in Counter(filter(None, missing.values())).items():
            print(f"{count} lines were {reason}")
        silent = Counter((line.split("/")[1], clock(time_of(line))[:5]) for line, reason in missing.items() if not reason)
        yield from (f"{count} lines of {source} at {minute} are lost without a report" for (source, minute), count in silent.items())

    def watched_seconds(self, fault: Fault) -> float:
        """Returns the longest part of a fault during which Zabbix ran."""
        start, longest = fault.start, 0.0
        for outage in self.faults:
            if outage.kind == "zabbix" and outage != fault and outage.start < fault.end and outage.end > start:
                start, longest = outage.end, max(longest, outage.start - start)
        return max(longest, fault.end - start)

    def message_about(self, fault: Fault) -> Mail | None:
        """Prefers a new problem to an open one. A step that was already down says nothing about the pipeline's servers."""
        subject, deadline = SUBJECTS[fault.kind].format(host=fault.host), fault.end + 60
        for mail in self.mails:
            if fault.start <= mail.time <= deadline and re.match(f"Problem: .*{subject}", mail.subject):
                return mail
        return self.first_problem("check-health" if subject == PIPELINE else subject, fault.start, deadline)

    def alarms(self) -> Iterator[str]:
        for fault in self.faults:
            mail = self.message_about(fault)
            result = f"after {mail.time - fault.start:.0f} s: {mail.subject}" if mail else "no message"
            print(f"{clock(fault.start)} {fault} for {fault.end - fault.start:.0f} s; {result}")
            if not mail and self.watched_seconds(fault) > alarm_seconds(fault.kind):
                yield f"{fault} has sent no message"
        balance = Counter(mail.subject.split(":")[0] for mail in self.mails if SUBJECTS["zabbix"] in mail.subject)
        if balance["Problem"] != balance["Resolved"]:
            yield "the end of Zabbix's outage was not reported"
        page = (Path(__file__).parents[2] / "docs/alarms.md").read_text()
        for name in {name for mail in self.mails for name in re.findall(r"See ([a-z-]+) in `man bareplane-alarms`", mail.body)}:
            if f"`{name}`" not in page and not name.endswith("-not-checked"):
                yield f"docs/alarms.md lacks {name}"

    def growth(self) -> Iterator[str]:
        before, after = (json.loads(self.read(name)[0]) for name in ("footprint-before", "footprint-after"))
        for kind, (factor, amount) in GROWTH_LIMITS.items():
            pairs = {name: (before.get(name, 0), value) for name, value in after.items() if name.startswith(f"{kind}:")}
            print(f"{kind}: {sum(old for old, _ in pairs.values())} before, {sum(new for _, new in pairs.values())} after")
            if not pairs:
                yield f"{kind} was not measured"
            yield from (f"{name} has grown from {old} to {new}" for name, (old, new) in pairs.items() if new > old * factor + amount)


def main() -> int:
    soak = Soak(Path(sys.argv[1]))
    problems = list({"page": soak.page, "logs": soak.logs, "alarms": soak.alarms, "growth": soak.growth}[sys.argv[2]]())
    for problem in problems[:60]:
        print(f"wrong: {problem}")
    return int(bool(problems))


if __name__ == "__main__":
    sys.exit(main())
