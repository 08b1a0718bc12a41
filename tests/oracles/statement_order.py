"""Checks that iam-lint's findings do not depend on the order of statements: python statement_order.py FOLDER

Writes copies of each policy in FOLDER with the statements reversed and shuffled, and compares the findings
without their positions. Prints the policies whose findings differ, and a count.
"""

import collections
import json
import pathlib
import random
import subprocess
import sys
import tempfile

ORDERS = 4

Findings = dict[str, list[tuple[str, str, str]]]


def lint(folder: pathlib.Path) -> Findings:
    result = subprocess.run(["iam-lint", str(folder)], capture_output=True, text=True, check=False)
    if result.returncode not in (0, 1):
        sys.exit(result.stderr)
    findings: Findings = collections.defaultdict(list)
    for record in map(json.loads, result.stdout.splitlines()):
        current = (record["current"] or "").partition(" (by ")[0]
        findings[pathlib.Path(record["file"]).name].append((record["check"], record["status"], current))
    return {name: sorted(found) for name, found in findings.items()}


def main(folder: pathlib.Path) -> None:
    policies = {path.name: json.loads(path.read_text()) for path in sorted(folder.iterdir())}
    expected = lint(folder)
    changed: set[str] = set()
    for order in range(ORDERS):
        with tempfile.TemporaryDirectory() as directory:
            for name, policy in policies.items():
                if order == 0 and isinstance(policy["Statement"], list):
                    policy["Statement"].reverse()
                elif isinstance(policy["Statement"], list):
                    random.Random(order).shuffle(policy["Statement"])
                pathlib.Path(directory, name).write_text(json.dumps(policy))
            actual = lint(pathlib.Path(directory))
        changed.update(name for name in policies if actual.get(name) != expected.get(name))
    escalating = [name for name, found in expected.items() if any(check == "escalation" for check, _, _ in found)]
    print(*sorted(changed), f"{len(changed)} of {len(policies)} policies change; {len(escalating)} have an escalation", sep="\n")
    sys.exit(bool(changed) or not escalating)


if __name__ == "__main__":
    main(pathlib.Path(sys.argv[1]))
