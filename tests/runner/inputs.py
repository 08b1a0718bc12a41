"""Finds the files and commands that a test uses: for its cache key, its state, and the tests that a change can affect."""

import functools
import hashlib
import re
import subprocess
from collections.abc import Collection
from dataclasses import dataclass
from pathlib import Path

from header import E2E, ROOT

HELPER_DIRS = ("tests/labs", "tests/servers", "tests/oracles", "tests/standins")
# Scripts also reach the files in these directories by computed paths.
SHARED_DIRS = ("scripts", "tests/conformance", "tests/demo", "tests/fixtures", "tests/jq", *HELPER_DIRS)
KEY_TABLES = ROOT / "tests/keys"
# Every test depends on these.
COMMON = re.compile(r"tests/kit\.sh|tests/e2e/[^/]+\.sh|scripts/lib/.*|Cargo\.lock|rust-toolchain\.toml|\.python-version|\.cargo/.*")
# Nearly every command uses these libraries, so the short tests cover them.
PLUMBING = ("lib/command-line/", "lib/formats/", "lib/foundation/", "lib/records/", "scripts/lib/")
# Figures are written down after the tests that measure them, and no test reads them.
FIGURES = "docs/benchmarks/"
NAMED_PATH = re.compile(r"\b(?:(?:scripts|tests|tools|docs|man|schemas)/[\w./-]*|README\.md)")
# The variables in these paths have known values: the first argument of `guide_step`, and the stage in the header `After`.
RESOLVED_PATH = re.compile(r'"\$ROOT/(?:docs/\$1\.md|tests/e2e/platform/whole-\$1)"')
# A path in an error message is not read, unless the message runs a command.
MESSAGE = re.compile(r'\bdie \d+ "[^"(`]*"')
COMMENT = re.compile(r"(?m)^ *#.*")


@dataclass(frozen=True)
class Inputs:
    # The test, and the files and directories that it or one of its scripts names.
    paths: frozenset[Path]
    # The words of those scripts, among them the commands that they run.
    words: frozenset[str]


def named_paths(text: str) -> list[Path]:
    """Returns the paths in a script. One that a variable or a pattern completes stands for its directory."""
    # The load balancer lab runs the commands that tests/labs/bareplane.sh names.
    parts = " ".join(re.findall(r"(?m)^ *uses ([\w /-]+)$", text)).split() + ["bareplane"] * ("lab_ready" in text)
    paths = [path for part in parts for directory in HELPER_DIRS if (path := ROOT / directory / f"{part}.sh").exists()]
    named = [ROOT / name.rstrip(".") for name in NAMED_PATH.findall(RESOLVED_PATH.sub("", MESSAGE.sub("", text)))]
    paths += [path if path.exists() else path.parent for path in named]
    guides = [ROOT / "docs" / f"{guide}.md" for guide in re.findall(r"\bguide_step (\S+)", text)]
    paths += [guide if guide.exists() else ROOT / "docs" for guide in guides]
    # The programs in tests/keys read the tables beside them.
    paths += [KEY_TABLES] * any(path.parent == KEY_TABLES for path in named)
    return [path for path in paths if path.exists() and path not in (ROOT / "tests", ROOT / "tools", E2E)]


@functools.cache
def read_script(path: Path) -> tuple[list[Path], set[str]]:
    if not path.is_file():
        return [], set()
    text = path.read_text(encoding="utf-8", errors="replace")
    # A guide's commands are run, but the pages that it links to are not.
    if path.suffix == ".md":
        return [], set(re.findall(r"[\w-]+", text))
    code = COMMENT.sub("", text)
    words = set(re.findall(r"[\w-]+", code))
    # Flows are on the PATH, and Python imports its siblings.
    called = [ROOT / "scripts" / word for word in words if "-" in word]
    imported = [path.with_name(f"{name}.py") for name in re.findall(r"(?m)^(?:from|import) (\w+)", code)]
    predecessors = [E2E / f"{name}.sh" for name in re.findall(r"(?m)^# After: *(\S+)", text)]
    return named_paths(code) + [path for path in called + imported + predecessors if path.is_file()], words


@functools.cache
def started_commands() -> dict[str, set[str]]:
    """Returns, for each command, the others that its sources name in quotes, and so may start."""
    crates = {crate.name: crate for crate in ROOT.glob("tools/*/*")}

    def quoted_words(crate: Path) -> set[str]:
        texts = [source.read_text(encoding="utf-8").partition("#[cfg(test)]\nmod tests {")[0] for source in crate.glob("src/**/*.rs")]
        return {word for text in texts for word in re.findall(r'"([a-z0-9]+-[a-z0-9-]+)"', text)}

    return {name: quoted_words(crate) & crates.keys() for name, crate in crates.items()}


@functools.cache
def inputs_of(test: str) -> Inputs:
    paths, words = [E2E / f"{test}.sh"], set[str]()
    for path in paths:
        named, own_words = read_script(path)
        paths += [other for other in dict.fromkeys(named) if other not in paths]
        words |= own_words
    commands = list(words & started_commands().keys())
    for command in commands:
        commands += started_commands()[command] - set(commands)
    words.update(commands)
    return Inputs(frozenset(paths), frozenset(words))


@functools.cache
def digest(path: Path) -> str:
    files = [file for file in (sorted(path.rglob("*")) if path.is_dir() else [path]) if file.is_file() and file.suffix != ".pyc"]
    return hashlib.sha256(b"".join(hashlib.sha256(file.read_bytes()).digest() for file in files)).hexdigest()


def cache_keys(tests: Collection[str], commands: Path) -> dict[str, str]:
    """Returns a hash for each test, of its inputs, of all shared scripts and fixtures, and of this machine's packages."""
    packages = subprocess.run(["dpkg-query", "-W"], capture_output=True, text=True, check=False).stdout
    shared = [*(ROOT / part for part in (*SHARED_DIRS, "tests/kit.sh")), *sorted(E2E.glob("*.sh"))]
    common = packages + "".join(map(digest, shared))
    programs = sorted(path for path in commands.iterdir() if path.is_file())

    def key(inputs: Inputs) -> str:
        used = sorted(inputs.paths) + [path for path in programs if path.name in inputs.words]
        return hashlib.sha256("".join([common, *map(digest, used)]).encode()).hexdigest()

    return {test: key(inputs_of(test)) for test in tests}


def sources_by_command(commands: Path) -> dict[str, list[Path]]:
    """Returns the source files of each command that was built from this checkout, as Cargo has recorded them beside it."""
    records = [commands / f"{crate.name}.d" for crate in ROOT.glob("tools/*/*")]
    texts = {record.stem: record.read_text(encoding="utf-8").partition(": ")[2].strip() for record in records if record.exists()}
    sources = {name: [Path(word.replace("\\ ", " ")).resolve() for word in re.split(r"(?<!\\) ", text)] for name, text in texts.items()}
    # Checkouts may share Cargo's directory.
    return {name: files for name, files in sources.items() if any(file.is_relative_to(ROOT) for file in files)}


def unbuilt_commands(sources: dict[str, list[Path]]) -> set[str]:
    """Returns the commands whose sources are unknown, so that any change may affect them."""
    return {crate.name for crate in ROOT.glob("tools/*/*")} - sources.keys()


def stale_commands(commands: Path) -> set[str]:
    """Returns the commands of a directory that were not built from this checkout's present sources."""
    sources = sources_by_command(commands)

    def is_current(program: Path) -> bool:
        built_at, own = program.stat().st_mtime, sources.get(program.name, [])
        return bool(own) and all(source.exists() and source.stat().st_mtime <= built_at for source in own)

    programs = [commands / crate.name for crate in ROOT.glob("tools/*/*")]
    return {program.name for program in programs if program.exists() and not is_current(program)}


def is_affected(inputs: Inputs, changed: Collection[str], sources: dict[str, list[Path]]) -> bool:
    """Whether a change of these files, given by their paths in the repository, can change a test's outcome."""
    used = {*inputs.paths, *(source for name in inputs.words & sources.keys() for source in sources[name])}

    def affects(name: str) -> bool:
        path = ROOT / name
        # Cargo's record of a command's sources lacks the manifests.
        if path.name == "Cargo.toml" and any(path.parent in source.parents for source in used):
            return True
        is_named = path in used or not inputs.paths.isdisjoint(path.parents)
        is_shared = name.startswith(tuple(f"{directory}/" for directory in SHARED_DIRS))
        return is_named or bool(COMMON.fullmatch(name)) or (is_shared and not inputs.words.isdisjoint([path.stem, path.stem.replace("_", "-")]))

    return any(affects(name) for name in changed if not name.startswith(FIGURES))


def helpers_among(inputs: Inputs, names: Collection[str]) -> list[str]:
    """Returns those of these paths in the repository that a test's scripts use."""
    named = {str(path.relative_to(ROOT)) for path in inputs.paths}
    return [name for name in names if (name in named or COMMON.fullmatch(name)) and not name.startswith(FIGURES)]


def covers(test: str, changed: Collection[str], sources: dict[str, list[Path]]) -> bool:
    """Whether one of these files is a test's script, or code of the commands and flows that it runs."""
    inputs = inputs_of(test)
    code = {source for name in inputs.words & sources.keys() for source in sources[name]}
    code |= {path for path in inputs.paths if path.is_relative_to(ROOT / "scripts")}
    code.add(E2E / f"{test}.sh")
    return any(ROOT / name in code for name in changed if not name.startswith(PLUMBING))
