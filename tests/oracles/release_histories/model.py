"""What an environment should run. It knows nothing of logs, commits or registries."""

from dataclasses import dataclass, field
from typing import NamedTuple


class Build(NamedTuple):
    tag: str
    digest: str

    def __str__(self) -> str:
        return f"{self.tag}@{self.digest}"


@dataclass
class Environment:
    # The builds that it has run and that are not withdrawn, the running one last.
    builds: list[Build]
    # Tags and digests.
    withdrawn: set[str] = field(default_factory=set)

    @property
    def running(self) -> Build:
        return self.builds[-1]

    def is_withdrawn(self, build: Build) -> bool:
        return build.tag in self.withdrawn or build.digest in self.withdrawn

    def release(self, build: Build) -> None:
        if not self.is_withdrawn(build) and build != self.running:
            self.builds.append(build)

    def promote(self, build: Build) -> None:
        if self.is_withdrawn(build):
            return
        if build not in self.builds:
            self.builds.append(build)
        while self.running != build:
            self.revert()

    def revert(self) -> None:
        build = self.builds.pop()
        is_rebuild = any(other.tag == build.tag for other in self.builds)
        self.withdrawn.add(build.digest if is_rebuild else build.tag)

    def roll_back(self) -> bool:
        """Returns False if there is no earlier version."""
        tag = self.running.tag
        others = [build for build in self.builds if build.tag != tag]
        if others:
            self.builds = others
            self.withdrawn.add(tag)
        return bool(others)

    def allow(self, build: Build) -> None:
        self.withdrawn -= set(build)
