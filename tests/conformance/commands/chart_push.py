"""Needs tests/standins/git_server.py at $GIT_SERVER, with the repositories in $GIT_ROOT and the token in $TOKEN."""

import json
import os
import urllib.request
from pathlib import Path
from types import MappingProxyType

from conformance import ChangeCommand, ScheduledCommand, run

from . import _charts


class ChartPush(ChangeCommand):
    verbs = ("plan", "apply")
    examples = 2
    exempt = MappingProxyType({
        "other_owner": "a branch has many writers; `ownership` checks that their commits stay",
        "undo_target": "there is no undo: Git has the history",
    })

    def __init__(self, command, work):
        super().__init__(command, work)
        self.repository = _charts.Repository(self, work / "charts.git")

    def generate(self, rng):
        return _charts.generate_options(rng)

    def omit(self, rng, document):
        """The command is an edit, so a value that it omits stays, as `ownership` checks. This sets one in another way."""
        return [["--set", f"api.image.tag=3.{rng.randint(0, 9)}.0"], *document[1:]]

    def reset(self):
        self.repository.reset()

    def destination(self):
        return ["--repo", self.repository.path]

    def branch(self):
        """Returns the branch that has the edits."""
        return "main"

    def argv(self, verb, document):
        options = ["--branch", "main", "--message", "{changes}", *(["--plan"] if verb == "plan" else [])]
        return [self.command, *self.destination(), *options, "--", *_charts.bump_argv("apply", document)]

    def invoke(self, verb, document, prefix=()):
        result = super().invoke(verb, document, prefix)
        self.repository.await_children()
        return result

    def managed_state(self):
        return _charts.managed_values(self.repository.reader(self.branch()))

    def drift(self, rng, document):
        self.repository.commit_values(self.branch(), _charts.with_other_replicas)

    def add_foreign(self, rng):
        self.repository.commit_values(self.branch(), lambda values: _charts.with_foreign_lines(rng, values))

    def foreign_state(self):
        commits = self.repository.git(self.repository.path, "log", "--format=%H", "--grep=by hand", self.branch())
        return _charts.foreign_lines(self.repository.reader(self.branch())) | {"commits": commits}


class ChartPushWithMergeRequest(ChartPush):
    """The state is what main would have after the open merge request."""

    def __init__(self, command, work):
        super().__init__(command, work)
        self.repository.path = Path(os.environ["GIT_ROOT"], "shop/charts.git")

    def api(self, path, body=None):
        url = f"{os.environ['GIT_SERVER']}/api/v4/projects/shop%2Fcharts/merge_requests{path}"
        headers = {"authorization": f"Bearer {os.environ['TOKEN']}"}
        request = urllib.request.Request(url, body and json.dumps(body).encode(), headers, method="PUT" if body else "GET")
        with urllib.request.urlopen(request, timeout=60) as response:
            return json.load(response)

    def close_requests(self):
        for request in self.api("?state=opened"):
            self.api(f"/{request['iid']}", {"state_event": "close"})

    def reset(self):
        self.close_requests()
        super().reset()
        # Otherwise a run could repeat, within a second, the very commit of a request that was just closed.
        self.repository.commit_values("main", lambda values: f"{values}# round {len(self.api('?state=all'))}\n")

    def destination(self):
        # `reset` and `drift` close requests whose edits must then be proposed again.
        return ["--repo", f"{os.environ['GIT_SERVER']}/shop/charts.git", "--token", "env:TOKEN", "--merge-request", "--allow-closed"]

    def branch(self):
        return next((request["source_branch"] for request in self.api("?state=opened")), "main")

    def drift(self, rng, document):
        if rng.random() < 0.5:
            self.close_requests()
        else:
            super().drift(rng, document)


class ScheduledChartPush(ScheduledCommand):
    """A scheduled GitLab pipeline of the charts repository, whose commit is the tip of main, writes the newest tag."""

    failures = ("refused", "command-fails")
    delivers_only_latest = True
    examples = 2

    def __init__(self, command, work):
        super().__init__(command, work)
        self.repository = _charts.Repository(self, work / "charts.git")

    def reset(self):
        self.repository.reset()
        self.number = 0
        (self.work / "newest").write_text("1.0.0")

    def add_input(self, rng):
        self.number += 1
        (self.work / "newest").write_text(f"1.{self.number}.0")
        return [f"1.{self.number}.0"]

    def argv(self):
        edit = 'test -z "$FAILS" && helm-bump apply --set "api.image.tag=$(cat "$0")" values.yaml'
        return [self.command, "--repo", self.repository.path, "--branch", "main", "-m", "{changes}", "--", "sh", "-c", edit, self.work / "newest"]

    def run_once(self, failure):
        hook = self.repository.path / "hooks/pre-receive"
        hook.parent.mkdir(exist_ok=True)
        hook.write_text(f"#!/bin/sh\nexit {int(failure == 'refused')}\n")
        hook.chmod(0o755)
        self.tip = self.repository.git(self.repository.path, "rev-parse", "main").strip()
        pipeline = {"CI_PIPELINE_SOURCE": "schedule", "CI_COMMIT_SHA": self.tip, "FAILS": "yes" if failure == "command-fails" else ""}
        return run(self.argv(), cwd=self.work, env=self.env | pipeline)

    def delivered(self, result):
        subjects = self.repository.git(self.repository.path, "log", "--format=%s", f"{self.tip}..main")
        return [subject.removeprefix("api.image.tag ") for subject in subjects.splitlines()]
