"""Sources and destinations of the streaming commands. The servers are in POSTGRES_PORT, KAFKA and REDIS_PORT."""

import itertools
import json
import os
import uuid
from collections import Counter

from conformance import ScheduledCommand, require, run

# A command for --into that appends its rows to a file, unless READER_FAILS is set.
READER = """(test -z "$READER_FAILS" && cat >>taken)"""


def output(*argv, stdin=""):
    result = run(argv, stdin=stdin)
    if result.status != 0:
        raise RuntimeError(str(result))
    return result.stdout


def postgres_url():
    return f"postgres://postgres@127.0.0.1:{os.environ['POSTGRES_PORT']}/postgres"


def sql(statements):
    return output("psql", "-XAtq", "-v", "ON_ERROR_STOP=1", postgres_url(), "-c", statements).splitlines()


def new_topic():
    name = f"items-{uuid.uuid4().hex[:8]}"
    admin = os.path.join(os.path.dirname(__file__), "../../servers/kafka_admin.py")
    output("python3", admin, os.environ["KAFKA"], "create", name, "2")
    return name


def produce(topic, names):
    messages = "".join(f"{name}|{json.dumps({'name': name})}\n" for name in names)
    output("kcat", "-b", os.environ["KAFKA"], "-P", "-t", topic, "-K", "|", stdin=messages)


class _Streaming(ScheduledCommand):
    """Names its items, and finds the delivered ones by reading the whole destination after each run."""

    examples = 2

    def reset(self):
        output("find", self.work, "-mindepth", "1", "-delete")
        self.numbers = itertools.count(1)
        self.arrived = Counter()

    def new_names(self, rng):
        return [f"item{next(self.numbers)}" for _ in range(rng.randint(1, 4))]

    def rows_in(self, name):
        """Returns the complete lines of a file."""
        path = self.work / name
        return [json.loads(line) for line in path.read_text().split("\n")[:-1]] if path.exists() else []

    def append(self, name, rows):
        with (self.work / name).open("a") as file:
            file.writelines(json.dumps(row) + "\n" for row in rows)

    def destination(self):
        """Returns all items at the destination, with repeats."""
        raise NotImplementedError

    def delivered(self, result):
        before, self.arrived = self.arrived, Counter(self.destination())
        require(not before - self.arrived, f"items left the destination: {list(before - self.arrived)}{result}")
        return list((self.arrived - before).elements())

    def switch_source(self, rng):
        """Points the command at another source that has as many items, and keeps its state."""
        raise NotImplementedError

    def other_source(self, rng):
        """The state of one source is refused with another."""
        self.reset()
        self.add_input(rng)
        first = self.run_once(None)
        require(first.status == 0 and self.delivered(first), f"nothing was delivered{first}")
        self.switch_source(rng)
        second = self.run_once(None)
        require(second.status == 2 and not self.delivered(second), f"the state is continued with another source{second}")


class _Into:
    """Makes the command of --into fail, instead of standard output."""

    failures = ("reader-fails",)

    def run_once(self, failure):
        return run(self.argv(), cwd=self.work, env={"READER_FAILS": failure or ""})
