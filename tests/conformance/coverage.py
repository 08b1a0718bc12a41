"""Fails if a command that the suites apply to has no plug-in, or no end-to-end test runs its plug-in.

    python3 -m conformance.coverage
"""

import re
import sys
import tomllib
from collections.abc import Iterator
from pathlib import Path

from .change import ChangeCommand
from .plugin import Plugin, load
from .scheduled import ScheduledCommand

ROOT = Path(__file__).resolve().parents[2]

# Commands that look as if a suite applied to them, and why it does not.
NOT_APPLICABLE: dict[tuple[str, type[Plugin]], str] = {}
# Commands for cron or a CI schedule that keep their progress elsewhere than in a file of their own.
SCHEDULED_WITHOUT_STATE: set[str] = set()


def suites(crate: Path) -> Iterator[type[Plugin]]:
    """Yields the suites that apply to a command, judging by its manifest and man page."""
    manifest = tomllib.loads((crate / "Cargo.toml").read_text())
    page = (ROOT / f"man/{crate.name}.1").read_text().replace("\\-", "-")
    if "change" in manifest["package"]["metadata"]["bareplane"]["writes"] or f"\\fB{crate.name} apply\\fR" in page:
        yield ChangeCommand
    if re.search(r"(?m)^\.TP\n.*--(state|checkpoint|spool|resume)\\", page) or crate.name in SCHEDULED_WITHOUT_STATE:
        yield ScheduledCommand


def problems() -> Iterator[str]:
    scripts = "".join(path.read_text() for path in ROOT.glob("tests/e2e/*/*.sh"))
    tested = set(" ".join(re.findall(r"(?m)^[^#\n]*\bconformance ([\w -]+)$", scripts)).split())
    unused = set(NOT_APPLICABLE)
    for crate in sorted(ROOT.glob("tools/*/*")):
        name, plugins = crate.name, load(crate.name)
        for suite in suites(crate):
            if any(issubclass(plugin, suite) for plugin in plugins):
                continue
            unused.discard((name, suite))
            if (name, suite) not in NOT_APPLICABLE:
                yield f"{name}: add a {suite.__name__} to tests/conformance/commands/{name.replace('-', '_')}.py"
        if plugins and name not in tested:
            yield f"{name}: no end-to-end test runs `conformance {name}`"
        for plugin in plugins:
            yield from (f"{name}: {plugin.__name__} is exempt from {law}, which is no law" for law in plugin.exempt if law not in plugin.laws)
            if set(plugin.laws) <= set(plugin.exempt):
                yield f"{name}: {plugin.__name__} is exempt from every law"
    yield from (f"{name}: remove its entry for {suite.__name__} from NOT_APPLICABLE" for name, suite in unused)


if __name__ == "__main__":
    sys.exit("\n".join(problems()) or 0)
