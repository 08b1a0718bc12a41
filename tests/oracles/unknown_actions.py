"""Compares unknown-action findings with Parliament's: python unknown_actions.py FINDINGS FOLDER"""

import importlib.util
import json
import pathlib
import sys
import types


def resource_filename(module, name):
    return f"{importlib.util.find_spec(module).submodule_search_locations[0]}/{name}"


# Parliament imports pkg_resources, which setuptools no longer ships.
sys.modules["pkg_resources"] = types.SimpleNamespace(resource_filename=resource_filename)  # type: ignore[assignment]
import parliament

reported: dict[str, set] = {}
for line in open(sys.argv[1]):
    record = json.loads(line)
    if record["check"] == "unknown-action":
        reported.setdefault(pathlib.Path(record["file"]).stem, set()).add(record["current"].lower())


def is_known(action):
    try:
        return bool(parliament.expand_action(action))
    except (parliament.UnknownActionException, parliament.UnknownPrefixException):
        return False


mismatches = []
cache: dict[str, bool] = {}
for path in sorted(pathlib.Path(sys.argv[2]).iterdir()):
    expected = set()
    statements = json.loads(path.read_text())["Statement"]
    for statement in [statements] if isinstance(statements, dict) else statements:
        actions = statement.get("Action", statement.get("NotAction"))
        for action in [actions] if isinstance(actions, str) else actions:
            if action != "*" and action not in cache:
                cache[action] = is_known(action)
            if not cache.get(action, True):
                expected.add(action.lower())
    if expected != reported.get(path.stem, set()):
        mismatches.append(f"{path.stem}: {sorted(expected ^ reported.get(path.stem, set()))}")
print("\n".join(mismatches[:20]))
sys.exit(bool(mismatches))
