import json
import socket
import subprocess
import time
import urllib.request
from pathlib import Path

from servers.ports import free_port

from conformance import Result, ScheduledCommand, require, run

from ._server import SERVER_EXEMPTIONS

TOKEN = "token-of-the-tests"
# Status 3 asks for another try.
BUILD = 'event=$(cat); test ! -e unavailable || exit 3; printf "%s\\n" "$event" >>built'


def wait_until(condition, description):
    deadline = time.monotonic() + 120
    while not condition():
        require(time.monotonic() < deadline, f"timed out: {description}")
        time.sleep(0.05)


class HookRecv(ScheduledCommand):
    """A run is one life of the server on the same spool. GitLab sends it every event so far, as it does after timeouts."""

    failures = ("command-unavailable", "killed")
    exempt = SERVER_EXEMPTIONS
    examples = 1

    def reset(self):
        for path in self.work.iterdir():
            path.unlink()
        (self.work / "built").touch()
        self.env["TOKEN"] = TOKEN
        self.events, self.seen = [], 0

    def add_input(self, rng):
        branches = [f"release/{len(self.events) + number}" for number in range(rng.randint(1, 3))]
        for branch in branches:
            push = {"object_kind": "push", "ref": f"refs/heads/{branch}", "before": "a0", "after": "a1"}
            request = {"iid": len(self.events), "action": "open", "target_branch": branch, "last_commit": {"id": "b1"}}
            # Of these, only the push is a commit on the branch.
            self.events += [push, {"object_kind": "merge_request", "object_attributes": request}, {"object_kind": "build", "ref": branch}]
        return [f"refs/heads/{branch}" for branch in branches]

    def argv(self):
        options = ["--spool", "spool", "--listen", f"127.0.0.1:{self.port}", "--token", "env:TOKEN", "--allow-ref", "release/*"]
        return [self.command, *options, "--", "sh", "-c", BUILD]

    def spooled(self, *states):
        return [event for event in run([self.command, "list", "--spool", "spool"], cwd=self.work).records() if event["state"] in states]

    def is_listening(self):
        with socket.socket() as probe:
            return probe.connect_ex(("127.0.0.1", self.port)) == 0

    def send_all(self):
        for number, event in enumerate(self.events):
            body = json.dumps(event | {"project": {"path_with_namespace": "shop/api"}}).encode()
            request = urllib.request.Request(f"http://127.0.0.1:{self.port}", body, {"x-gitlab-token": TOKEN, "idempotency-key": str(number)})
            urllib.request.urlopen(request, timeout=60).close()

    def run_once(self, failure):
        self.port = free_port()
        unavailable = self.work / "unavailable"
        if failure:
            unavailable.touch()
        else:
            unavailable.unlink(missing_ok=True)
        # This ends the pause before the next try.
        if waiting := self.spooled("pending"):
            run([self.command, "replay", "--spool", "spool", *(event["id"] for event in waiting)], cwd=self.work)
        with Path(self.work, "log").open("w+") as log:
            server = subprocess.Popen(["env", f"TOKEN={TOKEN}", *self.argv()], cwd=self.work, stdout=log, stderr=log)
            try:
                wait_until(self.is_listening, "the server listens")
                self.send_all()
                if failure == "killed":
                    server.kill()
                elif failure:
                    wait_until(lambda: all(event["tries"] for event in self.spooled("pending")), "each event was tried")
                else:
                    wait_until(lambda: not self.spooled("pending", "running"), "all events are done")
            finally:
                server.terminate()
                status = server.wait()
            wait_until(lambda: not self.spooled("running"), "the commands end")
            log.seek(0)
            # A server reports a failed command in the spool, not by its own status.
            statuses = [event["exit_status"] for event in self.spooled("pending", "failed")]
            return Result(self.argv(), status or next(filter(None, statuses), 0), "", log.read())

    def delivered(self, result):
        lines = (self.work / "built").read_text().splitlines()
        new, self.seen = lines[self.seen :], len(lines)
        return [json.loads(line)["ref"] for line in new]
