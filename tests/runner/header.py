"""End-to-end tests and the headers in which they declare their weight and needs.

    # Weight: 0.75           CPU cores that the test keeps busy; `all` runs it alone
    # Needs: root, need_kafka, need time=time
    # Shares: kafka          a server that it does not harm: kafka, elastic or lab
    # Suite: smoke           plain `scripts/test` runs it; `gate` puts a long test into every release gate
    # After: platform/whole-1-cluster    the stage whose saved disks it continues from
    # Clock: real, since …   `scripts/test --days-ahead` does not shift its clock

Only the weight is required. A need is `root`, or a call that tests/oracles/fetch makes.
"""

import math
import re
from collections.abc import Iterable
from dataclasses import dataclass
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
E2E = ROOT / "tests/e2e"
SERVERS = ("kafka", "elastic", "lab")
# Components that cannot follow a shifted clock. Servers in Go ignore it, and then refuse certificates and signatures from
# the future. The labs' hosts boot without it, and the tests that use faketime set their own.
REAL_CLOCK_NEEDS = re.compile(r"need_(kubernetes|seaweedfs|cluster_hosts|platform|machine|ci_site|stream_site)\b|=(etcd-server|faketime)")


class HeaderError(Exception):
    """A test does not exist, or its header is invalid."""


@dataclass(frozen=True)
class Test:
    name: str
    weight: float
    components: tuple[str, ...] = ()
    needs_root: bool = False
    shares: str | None = None
    suite: str | None = None
    needs_real_clock: bool = False
    after: str | None = None


def parse(name: str, script: str) -> Test:
    comment = re.match(r"(?:#.*\n)*", script)
    fields = dict(re.findall(r"(?m)^# (Weight|Needs|Shares|Suite|Clock|After): *(.*?) *$", comment[0] if comment else ""))
    weight = fields.get("Weight", "")
    if not re.fullmatch(r"all|\d+(\.\d+)?", weight) or (weight != "all" and float(weight) == 0):
        raise HeaderError(f"{name}: expected a header line such as `# Weight: 0.75` or `# Weight: all`")
    if fields.get("Shares") not in (None, *SERVERS):
        raise HeaderError(f"{name}: `Shares` takes one of {', '.join(SERVERS)}")
    if fields.get("Suite") not in (None, "smoke", "gate"):
        raise HeaderError(f"{name}: `Suite` takes smoke or gate")
    if "Clock" in fields and not fields["Clock"].startswith("real, since "):
        raise HeaderError(f"{name}: expected `# Clock: real, since` and the reason")
    needs = [need.strip() for need in fields.get("Needs", "").split(",") if need.strip()]
    # A test has no network, so it can only use what was fetched before it started.
    declared = {need.split()[0] for need in needs}
    undeclared = set(re.findall(r"\bneed_\w+", re.sub(r"(?m)^ *#.*", "", script))) - declared
    if undeclared:
        raise HeaderError(f"{name}: add {', '.join(sorted(undeclared))} to its `Needs` line")
    if re.search(r"\bjq -[a-z]*e", script):
        raise HeaderError(f"{name}: use jq_check, since `jq -e` passes on empty input")
    return Test(
        name=name,
        weight=math.inf if weight == "all" else float(weight),
        components=tuple(need for need in needs if need != "root"),
        needs_root="root" in needs,
        shares=fields.get("Shares"),
        suite=fields.get("Suite"),
        needs_real_clock="Clock" in fields or any(map(REAL_CLOCK_NEEDS.search, needs)),
        after=fields.get("After"),
    )


def load(directory: Path, selectors: Iterable[str]) -> list[Test]:
    """Reads the tests that AREA or AREA/TEST select; all of them if there is no selector."""
    paths: dict[Path, None] = {}
    for selector in list(selectors) or ["*"]:
        pattern = selector.rstrip("/")
        found = sorted(directory.glob(f"{pattern}.sh" if "/" in pattern else f"{pattern}/*.sh"))
        if not found:
            raise HeaderError(f"no such test: {selector}")
        paths.update(dict.fromkeys(found))
    return [parse(f"{path.parent.name}/{path.stem}", path.read_text(encoding="utf-8")) for path in paths]
