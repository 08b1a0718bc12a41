"""Needs a registry without TLS at $PLAIN_REGISTRY."""

import os
import sys
import uuid
from pathlib import Path

from conformance import ScheduledCommand, require, run

PUSH_EMPTY_IMAGES = Path(__file__).parents[2] / "oracles/push_empty_images.py"


class TagWatch(ScheduledCommand):
    delivers_only_latest = True
    examples = 2

    def reset(self):
        self.repository, self.number = f"shop/{uuid.uuid4().hex}", 0
        (self.work / "state").unlink(missing_ok=True)
        self.push(self.first_tags)
        first = self.run_once(None)
        require(first.status == 0, f"the first run failed{first}")

    first_tags = ("1.0.0",)

    def push(self, tags):
        lines = ""
        for tag in tags:
            self.number += 1
            lines += f"{tag} {2000 + self.number}-01-01T00:00:00Z linux/amd64\n"
        pushed = run([sys.executable, PUSH_EMPTY_IMAGES, os.environ["PLAIN_REGISTRY"], self.repository], stdin=lines)
        require(pushed.status == 0, f"the registry refuses an image{pushed}")

    def add_input(self, rng):
        tags = [f"1.{self.number}.{patch}" for patch in range(rng.randint(1, 3))]
        self.push(tags)
        return tags

    def argv(self):
        return [self.command, "--state", "state", f"{os.environ['PLAIN_REGISTRY']}/{self.repository}"]

    def delivered(self, result):
        return [record["selected"] for record in result.records("tag") if record["changed"]]


class TagWatchByTime(TagWatch):
    examples = 1

    def argv(self):
        return [*super().argv(), "--strategy", "newest", "--require-platform", "linux/amd64"]


class TagWatchByDigest(TagWatch):
    """Two tags of one image share the state file; only one of them moves."""

    first_tags = ("stable", "edge")

    def add_input(self, rng):
        self.push(["edge"])
        return ["edge"]

    def argv(self):
        *args, image = super().argv()
        return [*args, "--strategy", "digest", f"{image}:stable", f"{image}:edge"]
