"""Needs two etcd clusters without TLS, at $ETCD_URL and $OTHER_ETCD_URL."""

import base64
import json
import os
import re
import shutil
import time
import urllib.request
from types import MappingProxyType

from conformance import ChangeCommand, ScheduledCommand, require, run

DAY_SECONDS = 86400


def put(key):
    body = json.dumps({"key": base64.b64encode(key.encode()).decode(), "value": ""}).encode()
    urllib.request.urlopen(f"{os.environ['ETCD_URL']}/v3/kv/put", body, timeout=60).close()


def save(path, url="ETCD_URL"):
    result = run(["etcd-check", "save", "--endpoints", os.environ[url], "--out", path])
    require(result.status == 0, f"no backup{result}")
    return path.read_bytes()


def write(path, content, age_days):
    path.write_bytes(content)
    os.utime(path, (time.time() - age_days * DAY_SECONDS,) * 2)


def foreign_files(work):
    """Another cluster's backups, a member's own database, and a note."""
    other = save(work / "other.db", "OTHER_ETCD_URL")
    return {"other1.db": other, "other2.db": other, "member.db": save(work / "own.db")[:-32], "notes.db": b"restore with etcdutl\n"}


def empty(directory):
    shutil.rmtree(directory, ignore_errors=True)
    directory.mkdir()


class SaveAndPrune(ScheduledCommand):
    """An item is a key. It is delivered when a backup has it."""

    laws = (*ScheduledCommand.laws, "other_cluster")
    examples = 1
    failures = ("unreachable", "killed")

    def reset(self):
        empty(self.work / "backups")
        self.foreign = foreign_files(self.work)
        for name, content in self.foreign.items():
            write(self.work / "backups" / name, content, 30)
        self.runs, self.prefix, self.saved = 0, f"item{time.time_ns()}-", set()

    def add_input(self, rng):
        key = f"{self.prefix}{rng.getrandbits(32):08x}"
        put(key)
        return [key]

    def argv(self):
        job = '$KILL "$0" save --endpoints "$ETCD_URL" --out "backups/$1.db" && "$0" prune apply backups --keep 2'
        return ["sh", "-c", job, self.command, f"own{self.runs}"]

    def run_once(self, failure):
        self.runs += 1
        kill = "strace -qq -f --output=/dev/null --trace=fsync --inject=fsync:signal=KILL" if failure == "killed" else ""
        url = {"ETCD_URL": "http://127.0.0.1:1"} if failure == "unreachable" else {}
        return run(self.argv(), cwd=self.work, env={"KILL": kill, **url})

    def delivered(self, result):
        files = {path.name: path.read_bytes() for path in (self.work / "backups").iterdir()}
        require(self.foreign.items() <= files.items(), f"a foreign file is gone{result}")
        own = [content for name, content in files.items() if name.startswith("own")]
        require(1 <= len(own) <= 2, f"{len(own)} backups are left{result}")
        require(result.status != 0 or not any(name.startswith(".") for name in files), f"a partial file is left{result}")
        keys = {key.decode() for content in own for key in re.findall(f"{self.prefix}[0-9a-f]{{8}}".encode(), content)}
        require(self.saved <= keys, f"the newest backup is gone{result}")
        new, self.saved = keys - self.saved, keys
        return list(new)

    def other_cluster(self, rng):
        """save replaces a backup of the same cluster, and another cluster's only with --force."""
        path = self.work / "shared.db"
        path.unlink(missing_ok=True)
        save(path, "OTHER_ETCD_URL")
        other_backup = save(path, "OTHER_ETCD_URL")
        command = [self.command, "save", "--endpoints", os.environ["ETCD_URL"], "--out", path]
        refused = run(command)
        require(refused.status == 1 and path.read_bytes() == other_backup, f"another cluster's backup was replaced{refused}")
        forced = run([*command, "--force"])
        require(forced.status == 0 and path.read_bytes() != other_backup, f"--force is refused{forced}")


class Prune(ChangeCommand):
    """The target has six daily backups, and the document is the value of --keep."""

    laws = (*ChangeCommand.laws, "latest_revision")
    verbs = ("plan", "apply")
    exempt = MappingProxyType({"undo_target": "deleted backups cannot be restored", "other_owner": "`ownership` has another cluster's backups"})

    def __init__(self, command, work):
        super().__init__(command, work)
        self.directory, self.foreign, self.backup = work / "backups", foreign_files(work), save(work / "own.db")

    def generate(self, rng):
        return rng.randint(2, 5)

    def omit(self, rng, document):
        return document - 1

    def convergence(self, rng):
        """A larger --keep cannot bring backups back, so the second one is smaller."""
        first = self.generate(rng)
        self._state_after_clean_apply(first)
        self._apply_as_planned(first - 1)
        require(set(self.managed_state()) == {f"own{day}.db" for day in range(first - 1)}, "not the newest backups are left")
        self.expect([0], "plan", first - 1)

    def is_reachable(self, old, new):
        return new < old

    def reset(self):
        empty(self.directory)
        for day in range(6):
            write(self.directory / f"own{day}.db", self.backup, day + 1)

    def argv(self, verb, document):
        return [self.command, "prune", verb, self.directory, "--keep", str(document)]

    def managed_state(self):
        return {path.name: "kept" for path in self.directory.glob("own*")}

    def drift(self, rng, document):
        write(self.directory / "own-restored.db", self.backup, 20)

    def add_foreign(self, rng):
        for name, content in self.foreign.items():
            write(self.directory / name, content, rng.choice([1.5, 30]))

    def foreign_state(self):
        return {path.name: hash(path.read_bytes()) for path in self.directory.iterdir() if not path.name.startswith("own")}

    def latest_revision(self, rng):
        """Copying a directory can give its newest backup the oldest time."""
        self.reset()
        for _ in range(40):
            put("x" * 100)
        write(self.directory / "own-latest.db", save(self.work / "own.db"), 20)
        applied = self.expect([0], "apply", 1)
        require(set(self.managed_state()) == {"own0.db", "own-latest.db"}, f"the latest backup is gone{applied}")
