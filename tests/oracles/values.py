"""Judges edits of YAML files beside PyYAML: values.py COMMAND FOLDER MOST

Every value that stands on one line is set by COMMAND edit --set PLACE=TEXT FILE: first all of a file at once, then up
to MOST of them one after the other. Right is an edit after which PyYAML reads the same file with other values there,
and nothing else; a single one changes exactly one line. Prints how many were right, and each that was not.
"""

import pathlib
import subprocess
import sys
from collections.abc import Iterator

import yaml

COMMAND, FOLDER, MOST = sys.argv[1], pathlib.Path(sys.argv[2]), int(sys.argv[3])
LOADER = getattr(yaml, "CSafeLoader", yaml.SafeLoader)
# What readers take for something else without quotes, in turn.
TEXTS = ["1.4.2", "1.10", "012", "1e5", "on", "2024-01-01", "12:30:45", "v2", "it's: #1", ""]


def leaves(node: yaml.Node, path: str = "", steps: tuple = ()) -> Iterator[tuple[str, tuple]]:
    """Every single value, with its place as the command wants it and as Python does."""
    if isinstance(node, yaml.MappingNode):
        for key, below in node.value:
            if key.tag == "tag:yaml.org,2002:str" and "=" not in key.value:
                name = key.value.replace("\\", "\\\\").replace(".", "\\.").replace("[", "\\[")
                yield from leaves(below, f"{path}.{name}" if path else name, (*steps, key.value))
    elif isinstance(node, yaml.SequenceNode):
        for number, below in enumerate(node.value):
            yield from leaves(below, f"{path}[{number}]", (*steps, number))
    elif node.style not in ("|", ">") and node.start_mark.line == node.end_mark.line:
        yield path, steps


def put(tree: object, steps: tuple, text: object) -> object:
    """Puts a text there, and gives back what was."""
    for step in steps[:-1]:
        tree = tree[step]  # type: ignore[index]
    old, tree[steps[-1]] = tree[steps[-1]], text  # type: ignore[index]
    return old


def edit(file: pathlib.Path, wanted: list) -> tuple[str, str]:
    """What comes out, and what is said."""
    words = [word for (place, _), text in wanted for word in ("--set" if text else "--set-literal", f"{place}={text}")]
    done = subprocess.run([COMMAND, "edit", *words, str(file)], capture_output=True, text=True, check=False)
    return done.stdout, done.stderr


at_once = right = 0
wrong = []
for file in sorted(FOLDER.glob("*.yaml")):
    before = file.read_text(encoding="utf-8")
    tree = yaml.load(before, LOADER)
    places = [(leaf, TEXTS[number % len(TEXTS)]) for number, leaf in enumerate(leaves(yaml.compose(before, LOADER)))]
    after, said = edit(file, places)
    olds = [put(tree, steps, text) for (_, steps), text in places]
    if after and before.count("\n") == after.count("\n") and yaml.load(after, LOADER) == tree:
        at_once += len(places)
    else:
        wrong.append(f"{file.name}: all at once: {said.strip()}")
    for ((_, steps), _), old in zip(places, olds, strict=True):
        put(tree, steps, old)
    for one in places[:: -(-len(places) // MOST)]:
        (place, steps), text = one
        after, said = edit(file, [one])
        lines = sum(a != b for a, b in zip(before.split("\n"), after.split("\n"), strict=False))
        old = put(tree, steps, text)
        if before.count("\n") == after.count("\n") and lines == (old != text) and yaml.load(after, LOADER) == tree:
            right += 1
        else:
            wrong.append(f"{file.name}: {place}={text!r}: {lines} lines: {said.strip()}")
        put(tree, steps, old)
print(*wrong, f"right: {at_once} values at once, {right} one by one; wrong: {len(wrong)}", sep="\n")
sys.exit(bool(wrong) or not right)
