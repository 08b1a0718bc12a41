"""Prints a key for each story: a hash of all its outcome hangs on.

    keys.py COMMANDS STORY…     COMMANDS is the folder of the built commands

That is the story, the commands that it or a script it uses names, all scripts, judges and
fixtures together, and the packages of this machine.
"""
import functools
import hashlib
import pathlib
import re
import subprocess
import sys

ROOT = pathlib.Path(__file__).parents[2]
KIT = ["tests/labs", "tests/servers", "tests/oracles"]


@functools.cache
def digest(path):
    files = sorted(path.rglob("*")) if path.is_dir() else [path]
    return hashlib.sha256(b"".join(hashlib.sha256(file.read_bytes()).digest() for file in files if file.is_file())).hexdigest()


def key(story, commands, common):
    texts, words = [story], set()
    for path in texts:
        text = path.read_text(encoding="utf-8")
        # The lab of the balancers has theirs.
        parts = " ".join(re.findall(r"(?m)^ *uses ([\w ]+)$", text)).split() + ["bareplane"] * ("lab_ready" in text)
        named = [f"{folder}/{part}.sh" for part in parts for folder in KIT] + re.findall(r"\b(?:scripts|tests/demo|tests/labs)/[\w./-]+\w", text)
        texts += [path for path in map(ROOT.joinpath, named) if path.is_file() and path not in texts]
        words |= set(re.findall(r"[\w-]+", text))
    used = [path for path in commands if path.name in words]
    return hashlib.sha256("".join([common, digest(story), *map(digest, used)]).encode()).hexdigest()


def main(folder, *stories):
    packages = subprocess.run(["dpkg-query", "-W"], capture_output=True, text=True, check=False).stdout
    shared = [ROOT / part for part in ["scripts", "tests/kit.sh", "tests/conformance", "tests/demo", "tests/fixtures", *KIT]]
    common = packages + "".join(map(digest, [*shared, *sorted(ROOT.glob("tests/e2e/*.sh"))]))
    commands = sorted(path for path in pathlib.Path(folder).iterdir() if path.is_file())
    for name in stories:
        print(key(ROOT / f"tests/e2e/{name}.sh", commands, common), name)


main(*sys.argv[1:])
