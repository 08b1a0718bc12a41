"""Changes each key of a document, and finds its effect in what a command prints.

    run.py platform|pipeline

A table has these lines. Paths have dots, also before an index, and values are YAML.

    $ COMMAND              starts a group with the example document, which the shell line reads as doc.json
    + PATH VALUE           changes the document for the rest of the group
    PATH VALUE => TEXT     the output has the text with this value, and not without it
    PATH VALUE =>! TEXT    the reverse
    - PATTERN… : REASON    keys that no row changes

Each key of the schema needs a row or a reason. The unit tests of cluster-flow run the rows of platform-flows.txt.
"""

import copy
import fnmatch
import functools
import json
import re
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import yaml

TABLES = Path(__file__).resolve().parent
ROOT = TABLES.parents[1]
ROW = re.compile(r"(\S+) (.*?) =>(!?) (.*)")


def schema_members(schema: Any, definitions: dict[str, Any], prefix: str = "") -> Iterator[tuple[str, Any]]:
    """Yields the path and the schema of each key."""
    if not isinstance(schema, dict):
        return
    referenced = definitions.get(schema.get("$ref", "").rpartition("/")[2])
    for variant in [referenced, *schema.get("anyOf", []), *schema.get("oneOf", [])]:
        yield from schema_members(variant, definitions, prefix)
    for name, member in schema.get("properties", {}).items():
        yield prefix + name, member
        yield from schema_members(member, definitions, f"{prefix}{name}.")
    for keyword in ("items", "additionalProperties"):
        yield from schema_members(schema.get(keyword), definitions, f"{prefix}*.")


def with_value(document: Any, path: str, value: str) -> Any:
    changed = parent = copy.deepcopy(document)
    *steps, last = [int(step) if step.isdigit() else step for step in path.split(".")]
    for step in steps:
        parent = parent[step] if isinstance(step, int) else parent.setdefault(step, {})
    parent[last] = yaml.safe_load(value)
    return changed


@functools.cache
def output_of(command: str, document: str) -> str:
    Path("doc.json").write_text(document, encoding="utf-8")
    return subprocess.run(["bash", "-c", command], input="", stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, timeout=300, check=False).stdout


def failed_rows(lines: list[str], example: Any) -> Iterator[str]:
    command, document = "", example
    for line in lines:
        if line.startswith("$ "):
            command, document = line[2:], example
        elif line.startswith("+ "):
            document = with_value(document, *line[2:].split(" ", 1))
        elif row := ROW.fullmatch(line):
            path, value, negation, text = row.groups()
            before, after = (output_of(command, json.dumps(version)) for version in (document, with_value(document, path, value)))
            # The parser's refusal may quote the value, and is no effect.
            if "doc.json: line" in after or (text in before, text in after) != (bool(negation), not negation):
                new_lines = [new for new in after.splitlines() if new not in before.splitlines()]
                yield f"{line}\n    {' | '.join(new_lines) or 'the same output: ' + after[-300:]:.600}"
        elif line and not line.startswith(("#", "- ")):
            yield f"not a row: {line}"


def main(name: str) -> int:
    example = yaml.safe_load((ROOT / f"tests/fixtures/examples/{name}.yaml").read_text(encoding="utf-8"))
    failures = list(failed_rows((TABLES / f"{name}.txt").read_text(encoding="utf-8").splitlines(), example))
    schema = json.loads((ROOT / f"schemas/{name}.json").read_text(encoding="utf-8"))
    paths = {path for path, _ in schema_members(schema, schema["$defs"])}
    keys = {path for path in paths if not any(other.startswith(f"{path}.") for other in paths)}
    lines = [line for table in TABLES.glob(f"{name}*.txt") for line in table.read_text(encoding="utf-8").splitlines()]
    changed = [row[1] for row in map(ROW.fullmatch, lines) if row]
    excused = [pattern for line in lines if line.startswith("- ") for pattern in line[2:].split(" : ")[0].split()]
    unchanged = sorted(key for key in keys if not any(re.fullmatch(key.replace("*", "[^.]+"), path) for path in changed))
    failures += [f"no row changes {key}" for key in unchanged if not any(fnmatch.fnmatch(key, pattern) for pattern in excused)]
    print(*failures, f"{len(keys) - len(unchanged)} of {len(keys)} keys of {name}.yaml have a row", sep="\n")
    return int(bool(failures))


if __name__ == "__main__":
    sys.exit(main(sys.argv[1]))
