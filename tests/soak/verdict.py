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


def source_of(line: str) -> str:
    return line.split("/")[1]


def hosts_of(source: str) -> str:
    """Returns a pattern for the hosts that log a source's lines. Those of the page may be of either worker."""
    return "w." if source == "page" else source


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

    def reason_not_logged(self, line: str) -> str | None:
        """Returns the fault that has kept a line from its host's log. People must have been told of a full disk."""
        when = time_of(line)
        for fault in self.faults:
            if not re.fullmatch(hosts_of(source_of(line)), fault.host):
                continue
            if fault.kind == "power" and abs(when - fault.start) <= UNWRITTEN_SECONDS:
                return f"at the moment of {fault}"
            if fault.kind == "space" and fault.start - UNWRITTEN_SECONDS <= when <= fault.end + UNWRITTEN_SECONDS:
                is_too_short = self.watched_seconds(fault) <= alarm_seconds(fault.kind)
                if is_too_short or self.first_problem(f"{fault.host}: .*new log lines may be lost", fault.start, fault.end + 60):
                    return f"during {fault}"
        return None

    def counted_loss(self, source: str) -> int:
        """Returns the entries of a journal, or the bytes of the pods' logs, that the shippers have reported as lost."""
        unit = "bytes of the pods' logs" if source == "page" else "entries of the journal"
        pattern = rf"Problem: .*\b{hosts_of(source)}: (\d+) {unit} were lost"
        return sum(int(match[1]) for mail in self.mails if (match := re.match(pattern, mail.subject)))

    def logs(self) -> Iterator[str]:
        written = [line.split()[0] for line in self.read("requests") if line.endswith(" ok")] + self.read("journal-lines")
        logged = set(self.read("logged-lines"))
        stored = Counter(self.read("stored-lines"))
        print(f"{sum(stored[line] == 1 for line in written)} of {len(written)} log lines are stored once")
        if len(set(map(source_of, stored))) != 8:
            yield "the page or a host has no lines"
        if unseen := stored.keys() - logged:
            yield f"the witness has missed {len(unseen)} stored lines, such as {min(unseen)}"
        yield from (f"{line} is stored {count} times" for line, count in stored.items() if count > 1)

        missing = [line for line in written if not stored[line]]
        yield from self.judge_never_logged([line for line in missing if line not in logged])
        yield from self.judge_not_shipped([line for line in missing if line in logged])

    def judge_never_logged(self, lines: list[str]) -> Iterator[str]:
        reasons = {line: self.reason_not_logged(line) for line in lines}
        for reason, count in Counter(filter(None, reasons.values())).items():
            print(f"{count} lines have never reached their host's log, {reason}")
        unexplained = Counter((source_of(line), clock(time_of(line))[:5]) for line, reason in reasons.items() if not reason)
        for (source, minute), count in unexplained.items():
            yield f"{count} lines of {source} at {minute} have never reached their host's log"

    def judge_not_shipped(self, lines: list[str]) -> Iterator[str]:
        for source in sorted(set(map(source_of, lines))):
            own = [line for line in lines if source_of(line) == source]
            lost = sum(map(len, own)) if source == "page" else len(own)
            counted = self.counted_loss(source)
            print(f"{len(own)} lines of {source} were not shipped, the first at {clock(time_of(own[0]))}")
            if counted < lost:
                yield f"{source} has lost at least {lost} entries or bytes, but the shipper has counted {counted}"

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
