"""Needs tests/standins/jenkins.py at $JENKINS_URL, with its state in $JENKINS_STATE."""

import os
import re
import uuid
from pathlib import Path

from conformance import ScheduledCommand, run


class JenkinsRun(ScheduledCommand):
    """A timer asks for the build of the newest commit; `--idempotency-param` makes that one build for each commit."""

    failures = ("login-refused",)
    delivers_only_latest = True
    examples = 2

    def reset(self):
        self.env["PASSWORD"] = "secret"
        self.commit, self.seen = uuid.uuid4().hex, 0
        self.delivered(self.run_once(None))

    def add_input(self, rng):
        self.commit = uuid.uuid4().hex
        # The record is lost after the build was queued; the next run must not build again.
        self.output_failure = rng.choice([None, "full-disk", "closed-pipe"])
        return [self.commit]

    output_failure = None

    def argv(self):
        return [self.command, "--url", os.environ["JENKINS_URL"], "--job", "shop/api", "--param", f"RUN={self.commit}", "--idempotency-param", "RUN"]

    def run_once(self, failure):
        if failure:
            return run(self.argv(), env=self.env)
        argv = [*self.argv(), "--user", "timer", "--password", "env:PASSWORD"]
        if self.output_failure:
            run(argv, env=self.env, failure=self.output_failure)
        return run(argv, env=self.env)

    def delivered(self, result):
        built = re.findall(r"RUN=(\w+)", Path(os.environ["JENKINS_STATE"], "built").read_text())
        new, self.seen = built[self.seen :], len(built)
        return new
