"""Names the state that a test runs on by Git's hashes, so that a result does not depend on the commit that has it."""

import functools
import hashlib
import subprocess

import inputs
from header import ROOT
from ledger import State

PRODUCT = ("lib", "tools", "scripts", ".cargo", "Cargo.toml", "Cargo.lock", "rust-toolchain.toml")


def git(*arguments: str) -> str | None:
    """Returns Git's output; None if it fails, as it does outside a repository."""
    try:
        return subprocess.run(["git", "-C", str(ROOT), *arguments], capture_output=True, text=True, check=True).stdout.strip()
    except (OSError, subprocess.CalledProcessError):
        return None


@functools.cache
def objects_of(commit: str) -> dict[str, str]:
    """Returns the hash of each file and directory of a commit, by its path."""
    objects = {}
    for line in (git("ls-tree", "-r", "-t", "--format=%(objectname) %(path)", commit) or "").splitlines():
        name, _, path = line.partition(" ")
        objects[path] = name
    return objects


def digest(commit: str, paths: list[str]) -> str:
    objects = objects_of(commit)
    listing = "".join(f"{path} {objects[path]}\n" for path in sorted(paths) if path in objects)
    return hashlib.sha256(listing.encode()).hexdigest()[:16]


def state_of(commit: str, test: str) -> State:
    return State(
        product=digest(commit, list(PRODUCT)),
        script=digest(commit, [f"tests/e2e/{test}.sh"]),
        helpers=digest(commit, inputs.helpers_among(inputs.inputs_of(test), objects_of(commit))),
    )


@functools.cache
def changed_since(commit: str) -> list[str] | None:
    """Returns the files that differ between a commit and HEAD; None if this repository lacks the commit."""
    names = git("diff", "--name-only", "--no-renames", commit, "HEAD", "--")
    return None if names is None else names.splitlines()
