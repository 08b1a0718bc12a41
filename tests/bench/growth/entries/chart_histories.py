"""Repositories of charts with a history of any length."""

import atexit
import functools
import os
import random
import shutil
import subprocess
import tempfile
import time
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path

from ..trial import Failure, Trial
from .oci_images import Image, registry

FIRST_COMMIT_TIME = 1_700_000_000
#: The shares of the releases that `helm-bump rollback` and `git revert` take back.
ROLLBACK_SHARE = 0.02
REVERT_SHARE = 0.01
#: The last releases are all good, and only they are in the registry.
PUSHED_RELEASES = 7
TRUSTED_KEYS = {"trusted-keys.pem": "unsigned: *\n"}


def use_git(trial: Trial) -> None:
    """Gives Git an author in place of the user's configuration."""
    trial.environment["GIT_CONFIG_GLOBAL"] = str(trial.write("gitconfig", "[user]\nname = Dev\nemail = dev@example.org\n"))


def import_commits(repository: Path, commits: Sequence[Mapping[str, str | bytes]]) -> None:
    """Creates a bare repository whose branch main has a commit for each set of changed files."""
    subprocess.run(["git", "init", "--quiet", "--bare", "--initial-branch=main", repository], check=True)
    _fast_import(repository, (_commit(number, {path: _inline(path, text) for path, text in files.items()}) for number, files in enumerate(commits)))


def _fast_import(repository: Path, commands: Iterator[bytes]) -> None:
    with subprocess.Popen(["git", "-C", repository, "fast-import", "--quiet"], stdin=subprocess.PIPE) as git:
        assert git.stdin is not None
        git.stdin.writelines(commands)
    if git.returncode != 0:
        raise Failure("git fast-import has failed")


def _data(content: str | bytes) -> bytes:
    content = content.encode() if isinstance(content, str) else content
    return b"data %d\n%s\n" % (len(content), content)


def _inline(path: str, content: str | bytes) -> bytes:
    mode = "100755" if "/bin/" in path else "100644"
    return f"M {mode} inline {path}\n".encode() + _data(content)


def _commit(number: int, changes: Mapping[str, bytes]) -> bytes:
    header = f"commit refs/heads/main\ncommitter Dev <dev@example.org> {commit_time(number)} +0000\n"
    return header.encode() + _data("release") + b"".join(changes.values())


def commit_time(number: int) -> int:
    return FIRST_COMMIT_TIME + 3600 * number


def tag_of(number: int) -> str:
    return f"1.{number}.0"


@functools.cache
def image_of(number: int) -> Image:
    return Image([], {"Labels": {"org.opencontainers.image.version": tag_of(number)}})


def values_file(repository: str, number: int, tag: str | None = None) -> str:
    image = f'image:\n  repository: {repository}\n  tag: "{tag or tag_of(number)}"\n  digest: {image_of(number).digest}\n'
    return image + "replicas: 3\nresources:\n  requests: {cpu: 100m, memory: 256Mi}\n"


def chart_file(name: str, patch: int = 0) -> str:
    return f"apiVersion: v2\nname: {name}\nversion: 0.1.{patch}\n"


def log_line(commit_number: int, action: str, reference: str) -> str:
    return f"{time.strftime('%Y-%m-%dT%H:%M:%S.000Z', time.gmtime(commit_time(commit_number)))} {action:9} {reference}\n"


def pinned(repository: str, number: int, tag: str | None = None) -> str:
    return f"{repository}:{tag or tag_of(number)}@{image_of(number).digest}"


@dataclass(frozen=True)
class History:
    """The chart api, in which the releases from 1 on have run. The registry also has the next one."""

    path: Path
    repository: str
    withdrawn_count: int


@dataclass(frozen=True)
class _State:
    release: int
    #: The log is a prefix of this list, which later states share.
    lines: list[str]
    line_count: int


def _states(repository: str, release_count: int, choices: random.Random, moving_tag: str | None) -> tuple[list[_State], int]:
    """Returns the state after each commit, and the number of withdrawn releases."""
    bad_count = round(release_count * (ROLLBACK_SHARE + REVERT_SHARE))
    bad = choices.sample(range(2, release_count - PUSHED_RELEASES), bad_count)
    reverted = set(bad[: round(release_count * REVERT_SHARE)])

    states: list[_State] = []
    lines = ["version 1\n"]
    for number in range(1, release_count + 1):
        reference = pinned(repository, number, moving_tag)
        lines.append(log_line(len(states), "followed" if moving_tag else "released", reference))
        states.append(_State(number, lines, len(lines)))
        if number not in bad:
            continue

        good = states[-2]
        withdrawal = log_line(len(states), "withdrawn", reference if moving_tag else f"{repository}:{tag_of(number)}")
        if number in reverted:
            states.append(good)
            # The next release adds the withdrawal that the log lacks.
            lines = [*good.lines[: good.line_count], withdrawal]
        else:
            lines += [withdrawal, log_line(len(states), "restored", pinned(repository, good.release, moving_tag))]
            states.append(_State(good.release, lines, len(lines)))

    return states, bad_count


def _history_commands(repository: str, states: Sequence[_State], moving_tag: str | None) -> Iterator[bytes]:
    # fast-import stores a blob as a delta of the one before, so all logs go first.
    for mark, state in enumerate(states, 1):
        yield b"blob\nmark :%d\n" % mark + _data("".join(state.lines[: state.line_count]))

    for number, state in enumerate(states):
        files = {"api/values.yaml": values_file(repository, state.release, moving_tag), "api/Chart.yaml": chart_file("api", number)}
        if number == 0:
            files |= TRUSTED_KEYS
        changes = {path: _inline(path, text) for path, text in files.items()}
        yield _commit(number, changes | {"log": b"M 100644 :%d api/values.yaml.releases\n" % (number + 1)})


@functools.cache
def _shared_history(release_count: int, seed: int, moving_tag: str | None) -> History:
    path = Path(tempfile.mkdtemp())
    atexit.register(shutil.rmtree, path)
    repository = f"{registry()}/shop/api-{release_count}-{moving_tag or 'versions'}"
    states, withdrawn_count = _states(repository, release_count, random.Random(seed), moving_tag)
    import_commits(path, [])
    _fast_import(path, _history_commands(repository, states, moving_tag))

    for number in range(release_count - PUSHED_RELEASES + 1, release_count + 2):
        image_of(number).push(repository, moving_tag or tag_of(number))
    return History(path, repository, withdrawn_count)


def long_history(trial: Trial, moving_tag: str | None = None) -> History:
    """Creates the bare repository charts.git with `trial.size` releases. Its import is slow, so the entries share it."""
    use_git(trial)
    shared = _shared_history(trial.size, trial.random.getrandbits(32), moving_tag)
    path = shutil.copytree(shared.path, trial.directory / "charts.git", copy_function=os.link)
    return History(path, shared.repository, shared.withdrawn_count)
