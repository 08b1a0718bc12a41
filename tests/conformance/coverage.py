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
NOT_APPLICABLE: dict[tuple[str, type[Plugin]], str] = {
    ("bmc-control", ChangeCommand): "it switches a machine, and has no objects or undo; base-image/bmc-control repeats and interrupts it",
    ("host-install", ChangeCommand): "it needs real disks, and has no undo; slow-oracles/bare-metal checks ownership, interruption and the second run",
    ("host-up", ChangeCommand): "it passes on the changes of the commands that it runs",
    ("ci-render", ChangeCommand): "it renders one whole file; its change record is the diff that --check prints",
    ("cluster-flow", ChangeCommand): "it passes on the changes of the commands that a flow runs",
    ("cluster-verify", ScheduledCommand): "every run prints all problems; --state only has recent counters",
    ("dag-render", ScheduledCommand): "--state is written into the DAG, for the commands that Airflow runs",
    ("db-capture", ScheduledCommand): "--state is only imported; streaming/capture and capture-sources kill and overlap its runs",
    ("image-update", ChangeCommand): "it passes on the changes of chart-push; delivery/release-histories repeats it in random histories",
    ("node-roll", ChangeCommand): "it runs any step and manages no state of a document; its unit tests kill it before each change",
    ("node-step", ChangeCommand): "it runs single steps of the flows, without a journal; the flows' tests repeat them",
    ("spark-render", ScheduledCommand): "--checkpoint is written into the job, for Spark",
    ("vip-status", ScheduledCommand): "--state is the file of ha-notify, which it only reads",
    ("zbx-lld", ScheduledCommand): "every run prints the whole discovery; --state only adds what a reading missed",
}
# Commands for cron or a CI schedule that keep their progress elsewhere than in a file of their own.
SCHEDULED_WITHOUT_STATE = {"chart-push", "etcd-check", "img-push", "img-sign", "jenkins-run", "nosql-put", "trap-recv", "vulndb-build", "warehouse-load"}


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
    tested = set(" ".join(re.findall(r"(?m)^[^#\n]*\bconformance ([\w -]+)'?$", scripts)).split())
    unused = set(NOT_APPLICABLE)
    for crate in sorted(ROOT.glob("tools/*/*")):
        name, plugins = crate.name, load(crate.name)
        for suite in suites(crate):
            if of_suite := [plugin for plugin in plugins if issubclass(plugin, suite)]:
                yield from (f"{name}: no plug-in checks {law}" for law in suite.laws if all(law not in plugin.laws for plugin in of_suite))
                continue
            unused.discard((name, suite))
            if (name, suite) not in NOT_APPLICABLE:
                yield f"{name}: add a {suite.__name__} to tests/conformance/commands/{name.replace('-', '_')}.py"
        if plugins and name not in tested:
            yield f"{name}: no end-to-end test runs `conformance {name}`"
        for plugin in plugins:
            if set(plugin.laws) <= set(plugin.exempt):
                yield f"{name}: {plugin.__name__} is exempt from every law"
    yield from (f"{name}: remove its entry for {suite.__name__} from NOT_APPLICABLE" for name, suite in unused)


if __name__ == "__main__":
    sys.exit("\n".join(problems()) or 0)
