"""Prints a cache key for each end-to-end test: a hash of everything that its outcome depends on.

    keys.py COMMANDS TEST…      COMMANDS is the directory of the built commands

The key covers the test, the commands named by it or by a script that it uses, all scripts, oracles
and fixtures, and the packages installed on this machine.
"""
import functools
import hashlib
import pathlib
import re
import subprocess
import sys

ROOT = pathlib.Path(__file__).parents[2]
HELPER_DIRS = ["tests/labs", "tests/servers", "tests/oracles", "tests/standins"]


@functools.cache
def digest(path):
    files = sorted(path.rglob("*")) if path.is_dir() else [path]
    return hashlib.sha256(b"".join(hashlib.sha256(file.read_bytes()).digest() for file in files if file.is_file())).hexdigest()


def key(test, commands, common):
    scripts_read, words = [test], set()
    for path in scripts_read:
        text = path.read_text(encoding="utf-8")
        # The load balancer lab runs the commands that tests/labs/bareplane.sh names.
        parts = " ".join(re.findall(r"(?m)^ *uses ([\w ]+)$", text)).split() + ["bareplane"] * ("lab_ready" in text)
        named = [f"{directory}/{part}.sh" for part in parts for directory in HELPER_DIRS] + re.findall(r"\b(?:scripts|tests/demo|tests/labs)/[\w./-]+\w", text)
        scripts_read += [path for path in map(ROOT.joinpath, named) if path.is_file() and path not in scripts_read]
        words |= set(re.findall(r"[\w-]+", text))
    used = [path for path in commands if path.name in words]
    return hashlib.sha256("".join([common, digest(test), *map(digest, used)]).encode()).hexdigest()


def main(directory, *names):
    packages = subprocess.run(["dpkg-query", "-W"], capture_output=True, text=True, check=False).stdout
    shared = [ROOT / part for part in ["scripts", "tests/kit.sh", "tests/conformance", "tests/demo", "tests/fixtures", "tests/jq", *HELPER_DIRS]]
    common = packages + "".join(map(digest, [*shared, *sorted(ROOT.glob("tests/e2e/*.sh"))]))
    commands = sorted(path for path in pathlib.Path(directory).iterdir() if path.is_file())
    for name in names:
        print(key(ROOT / f"tests/e2e/{name}.sh", commands, common), name)


main(*sys.argv[1:])
