"""Scales OSV feeds up to the size of the public ones, by copying their entries under other IDs and package names.

    python3 scale-feeds.py FEEDS OUT [FRACTION]

Reads FEEDS/NAME.zip, writes OUT/NAME.zip without compression, and prints the same advisories for Trivy, as the rows
that tests/oracles/trivy-db reads. The first copy of an entry keeps its names, and all copies keep their CVEs.
"""

import itertools
import json
import math
import pathlib
import sys
import zipfile

# Name, the feed that it is made from, entries, and the least packages per entry. The sizes are rounded from what users
# of OSV.dev reported in 2026; those of npm, SUSE and Wolfi are estimates.
SIZES = [
    ("alma", "alma", 5_700, 0),
    ("chainguard", "wolfi", 1_370_000, 0),
    ("debian", "debian", 74_000, 0),
    ("maven", "maven", 7_000, 0),
    ("minimos", "wolfi", 130_000, 0),
    ("npm", "npm", 230_000, 0),
    ("redhat", "redhat", 24_000, 0),
    ("rocky", "rocky", 4_000, 0),
    ("suse", "suse", 35_000, 0),
    ("ubuntu", "ubuntu", 74_000, 39),
    ("wolfi", "wolfi", 750_000, 0),
]
COPY = "@copy@"
# Products that neither scanner has in its database.
UNUSED = ("Red Hat:", "SUSE:")
USED = ("Red Hat:enterprise_linux:", "SUSE:Linux Enterprise Server 1", "SUSE:Linux Enterprise Module")


def read(path):
    archive = zipfile.ZipFile(path)
    entries = (json.loads(archive.read(name)) for name in archive.namelist())
    for entry in (entry for entry in entries if entry.get("affected") and "withdrawn" not in entry):
        entry["affected"] = [affected for affected in entry["affected"] if "ecosystem" in affected.get("package", {})]
        if not entry["id"].startswith("CGA-"):
            yield entry
            continue
        # Since 2026, Chainguard has an advisory for each package.
        related = entry.pop("related", [])
        entry.setdefault("upstream", [name for name in related if not name.startswith("CGA-")])
        for number, name in enumerate(sorted({affected["package"]["name"] for affected in entry["affected"]})):
            own = [affected for affected in entry["affected"] if affected["package"]["name"] == name]
            yield {**entry, "id": f"{entry['id']}-{number}", "affected": own}


def template(entry, width):
    """Returns the entry's JSON and its rows for Trivy, with a marker where the copies differ."""
    entry["id"] += COPY
    entry["affected"] = [
        {**affected, "package": {**affected["package"], "name": affected["package"]["name"] + (f"-w{n}" if n else "") + COPY}}
        for n in range(width)
        for affected in entry["affected"]
    ]
    names = [entry["id"], *entry.get("aliases", []), *entry.get("upstream", [])]
    ids = [name for name in names if name.startswith("CVE-")] or [name for name in entry.get("related", []) if name.startswith("CVE-")]
    ids = ids or [entry["id"]]
    title = json.dumps({"Title": entry.get("summary", ""), "Description": entry.get("details", "")[:300], "Severity": "UNKNOWN"})
    rows = set() if entry["id"].startswith("CGA-") else {f"vulnerability\t\t{name}\t{title}\n" for name in ids[:3]}
    for affected in entry["affected"]:
        ecosystem, name = affected["package"]["ecosystem"], affected["package"]["name"]
        specific = affected.get("ecosystem_specific", {})
        if ecosystem.startswith(("SUSE", "openSUSE")) and "binaries" in specific:
            binaries = [{binary + COPY: version for binary, version in part.items()} for part in specific["binaries"]]
            affected["ecosystem_specific"] = {"binaries": binaries}
        if ecosystem.startswith(UNUSED) and not ecosystem.startswith(USED):
            continue
        events = [event for one in affected.get("ranges", []) if one["type"] != "GIT" for event in one["events"]]
        fixed = events[-1].get("fixed", "") if events else ""
        is_language = ecosystem in ("npm", "Maven")
        bucket = ecosystem.lower() + "::OSV" if is_language else ecosystem.lower().split("::")[0].replace(":", " ")
        advisory = json.dumps({"VulnerableVersions": [f"<{fixed}" if fixed else ">=0"]} if is_language else {"FixedVersion": fixed})
        rows |= {f"{bucket}\t{name}\t{cve}\t{advisory}\n" for cve in ids}
    return json.dumps(entry, separators=(",", ":")), "".join(sorted(rows))


def main(feeds, out, fraction):
    out.mkdir(exist_ok=True)
    templates = {}
    for name, source, count, packages in SIZES:
        if source not in templates:
            entries = list(read(feeds / f"{source}.zip"))
            width = max(1, math.ceil(packages * len(entries) / sum(len(entry["affected"]) for entry in entries)))
            templates = {"wolfi": templates["wolfi"]} if "wolfi" in templates else {}
            templates[source] = [template(entry, width) for entry in entries]
        copies = ((f"-c{number}" if number else "", texts) for number in itertools.count() for texts in templates[source])
        with zipfile.ZipFile(out / f"{name}.zip", "w") as archive:
            for number, (suffix, (text, rows)) in enumerate(itertools.islice(copies, round(count * fraction))):
                archive.writestr(zipfile.ZipInfo(f"entry-{number:012}.json"), text.replace(COPY, suffix))
                sys.stdout.write(rows.replace(COPY, suffix))


if __name__ == "__main__":
    main(pathlib.Path(sys.argv[1]), pathlib.Path(sys.argv[2]), float(sys.argv[3]) if sys.argv[3:] else 1)
