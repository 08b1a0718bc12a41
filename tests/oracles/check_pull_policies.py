"""Checks edits of image pull policies with PyYAML: check_pull_policies.py POLICY BEFORE AFTER

BEFORE and AFTER are directories with the same file names. A file passes if it parses to the same data except for policies
that changed to POLICY, with one changed line per policy. Prints the violations and the number of changed policies.
"""

import pathlib
import sys
from collections import Counter
from collections.abc import Iterator

import yaml

POLICY, BEFORE, AFTER = sys.argv[1], pathlib.Path(sys.argv[2]), pathlib.Path(sys.argv[3])
LOADER = getattr(yaml, "CSafeLoader", yaml.SafeLoader)
KEYS = ("imagePullPolicy", "pullPolicy")


def differences(old: object, new: object, path: str = "") -> Iterator[str]:
    """Yields the paths of changed policies, and of any other difference with the prefix `wrong:`."""
    if isinstance(old, dict) and isinstance(new, dict):
        for key in {**old, **new}:
            if key in KEYS and new.get(key) == POLICY != old.get(key):
                yield f"{path}.{key}"
            elif key not in old or key not in new:
                yield f"wrong: {path}.{key}"
            else:
                yield from differences(old[key], new[key], f"{path}.{key}")
    elif isinstance(old, list) and isinstance(new, list) and len(old) == len(new):
        for number, (old_item, new_item) in enumerate(zip(old, new, strict=True)):
            yield from differences(old_item, new_item, f"{path}[{number}]")
    elif old != new:
        yield f"wrong: {path}"


files = changed = 0
violations = []
for file in sorted(BEFORE.glob("*.yaml")):
    before, after = (directory.joinpath(file.name).read_bytes().decode() for directory in (BEFORE, AFTER))
    files += 1
    if before == after:
        continue
    trees = [list(yaml.load_all(text, LOADER)) for text in (before, after)]
    paths = list(differences(*trees))
    violations += [f"{file.name}: {path}" for path in paths if path.startswith("wrong")]
    new = list((Counter(after.splitlines()) - Counter(before.splitlines())).elements())
    if len(new) != len(paths) or not all(any(key in line for key in KEYS) for line in new):
        violations.append(f"{file.name}: {len(new)} lines for {len(paths)} policies")
    changed += len(paths)
print(*violations, f"{changed} policies in {files} files; wrong: {len(violations)}", sep="\n")
sys.exit(bool(violations) or not changed)
