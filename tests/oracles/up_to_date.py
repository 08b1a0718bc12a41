"""Simulates an up-to-date system of each release in a feed, and counts what img-scan finds in it.

    python3 up_to_date.py FEEDS        see tests/bench/images-up-to-date

The system has every package that the release's own repositories have a fix for, in its highest version, once for each
module stream. rpm's and apt's libraries order the versions. Any finding that names a fixed version is false, except
that fixes from paid extended support are counted apart: the package is vulnerable, but the fix needs a subscription.
As a control, a second system has each package in its second-highest version, where it must be found if the
highest fixes another CVE.
"""

import collections
import functools
import json
import pathlib
import re
import subprocess
import sys
import tempfile
import urllib.parse
import xml.etree.ElementTree
import zipfile

import apt_pkg
import rpm

apt_pkg.init_system()

Fix = collections.namedtuple("Fix", "advisory title release name source version support cves", defaults=[None])
MAX_EXAMPLES = 25
REGULAR, EXTENDED = "regular", "extended"
# OSV's ecosystems: the release and the kind of support. The first match counts; other products are in no system.
ECOSYSTEMS = [
    (r"AlmaLinux:(\d+)", r"almalinux-\1", REGULAR),
    (r"Debian:(1\d)", r"debian-\1", REGULAR),
    (r"Red Hat:enterprise_linux:([7-9])::(?!fastdatapath|hypervisor).*", r"rhel-\1", REGULAR),
    (r"Red Hat:enterprise_linux:(1\d)\.\d+", r"rhel-\1", REGULAR),
    (r"Rocky Linux:(\d+)", r"rocky-\1", REGULAR),
    (r"Ubuntu:([\d.]+)(:LTS)?", r"ubuntu-\1", REGULAR),
    (r"Ubuntu:Pro:([\d.]+):LTS", r"ubuntu-\1", EXTENDED),
    (r"Wolfi", "wolfi", REGULAR),
    (r"openSUSE:Leap ([\d.]+)", r"opensuse-leap-\1", REGULAR),
    (r"openSUSE:Tumbleweed", "opensuse-tumbleweed", REGULAR),
    (r"SUSE:Linux Enterprise (?:Server|Module for .*|Software Development Kit|.* Extension) (1[25]) SP(\d)", r"sles-\1.\2", REGULAR),
    # SLES for SAP Applications includes extended support.
    (r"SUSE:Linux Enterprise Server (?:LTSS Extended Security |for SAP Applications )?(1[25]) SP(\d)(-LTSS)?", r"sles-\1.\2", EXTENDED),
]
# Builds for other architectures and products that the feeds list under the regular release.
FOREIGN_BUILD = re.compile(r"\.el7a|\.ael7b|\.cloud")
APK_SUFFIXES = ["alpha", "beta", "pre", "rc", "", "cvs", "svn", "git", "hg", "p"]


def package_type(release):
    return {"debian": "deb", "ubuntu": "deb", "alpine": "apk", "wolfi": "apk"}.get(release.split("-")[0], "rpm")


def rpm_label(version):
    epoch, _, rest = version.rpartition(":")
    return (epoch or "0", *rest.partition("-")[::2])


def apk_key(version):
    numbers, letter, suffixes, revision = re.match(r"([\d.]*)([a-z]?)((?:_[a-z]+\d*)*)(?:-r(\d+))?", version).groups()
    suffixes = [(APK_SUFFIXES.index(word), int(n or 0)) for word, n in re.findall(r"_([a-z]+)(\d*)", suffixes) if word in APK_SUFFIXES]
    return [int(n) for n in numbers.split(".") if n], letter, [*suffixes, (APK_SUFFIXES.index(""), 0)], int(revision or 0)


VERSION_KEYS = {
    "apk": apk_key,
    "deb": functools.cmp_to_key(apt_pkg.version_compare),
    "rpm": functools.cmp_to_key(lambda a, b: rpm.labelCompare(rpm_label(a), rpm_label(b))),
}


@functools.cache
def release_of(ecosystem):
    for pattern, release, support in ECOSYSTEMS:
        if match := re.fullmatch(pattern, ecosystem):
            return match.expand(release), support
    return None, None


def read_osv(path):
    archive = zipfile.ZipFile(path)
    for entry in (json.loads(archive.read(name)) for name in archive.namelist()):
        fixes = {}
        cves = frozenset(re.findall(r"CVE-[\d-]+", str([entry.get(key) for key in ("id", "aliases", "upstream", "related")])))
        for affected in [] if "withdrawn" in entry else entry.get("affected", []):
            package = affected.get("package", {})
            release, support = release_of(package.get("ecosystem", ""))
            events = [event for one in affected.get("ranges", []) if one["type"] != "GIT" for event in one["events"]]
            for fixed in (event["fixed"] for event in events if release and event.get("fixed", "0") != "0"):
                builds = [(package["name"], package["name"], fixed)]
                if release.startswith(("sles", "opensuse-leap")):
                    # The binaries of all sources are in one list. Those of this source mostly have its version.
                    lists = affected.get("ecosystem_specific", {}).get("binaries", [])
                    builds = [(n, package["name"] if v == fixed else n, v) for binaries in lists for n, v in binaries.items()]
                for name, source, version in builds:
                    if (release, name, version, support) not in fixes or source != name:
                        fixes[release, name, version, support] = source
        title = entry.get("summary", "")
        yield from (Fix(entry["id"], title, r, name, source, v, support, cves) for (r, name, v, support), source in fixes.items())


def read_secdb(path):
    for repository in (json.loads(file.read_bytes()) for file in sorted(path.rglob("*.json"))):
        release = "alpine-" + repository["distroversion"].removeprefix("v")
        for package in (item["pkg"] for item in repository["packages"] or []):
            versions = [version for version, ids in (package.get("secfixes") or {}).items() if ids and version != "0"]
            yield from (Fix(version, "", release, package["name"], package["name"], version, REGULAR) for version in versions)


def read_updateinfo(path):
    for update in (update for file in sorted(path.glob("*.xml")) for update in xml.etree.ElementTree.parse(file).getroot()):
        for package in update.iter("package"):
            if update.get("type") == "security" and (tag := re.search(r"\.amzn(2\d*)", package.get("release"))):
                version = "{epoch}:{version}-{release}".format(**package.attrib)
                yield Fix(update.findtext("id"), "", f"amzn-{tag[1]}", package.get("name"), package.get("name"), version, REGULAR)


def module_streams(fixes):
    """Returns the streams of each erratum on a module: those in its title, or else the one with most of its versions."""
    streams, contents = {}, collections.defaultdict(set)
    for fix in (fix for fix in fixes if ".module" in fix.version):
        streams[fix.advisory] = {name.replace("-devel:", ":") for name in re.findall(r"[\w-]*[a-z][\w.-]*:[\w.]+(?![\w.:])", fix.title)}
        for owner in [fix.advisory, *streams[fix.advisory]]:
            contents[owner].add((fix.release, fix.name, fix.version.partition("-")[0]))
    named = sorted(set().union(*streams.values()))
    for advisory in [advisory for advisory, names in streams.items() if not names]:
        common, stream = max(((len(contents[advisory] & contents[name]), name) for name in named), default=(0, ""))
        streams[advisory] = {stream} if common else set()
    return streams


def simulate(fixes):
    """Returns three lists of a fix and its module stream: the highest builds, their siblings, and outdated builds."""
    lines, streams = collections.defaultdict(list), module_streams(fixes)
    for fix in fixes:
        if fix.support == REGULAR and not FOREIGN_BUILD.search(fix.version) and not re.search("-debug(info|source)", fix.name):
            for stream in streams[fix.advisory] if ".module" in fix.version else [""]:
                lines[fix.release, fix.name, stream].append(fix)
    current, siblings, outdated = [], [], []
    for (release, _, stream), line in lines.items():
        key = VERSION_KEYS[package_type(release)]
        line.sort(key=lambda fix, key=key: key(fix.version))
        newest = line[-1]
        current.append((newest, stream))
        # A module is built once for each stream that it depends on, and in AlmaLinux for each architecture.
        source = newest.version.rsplit("+", 2)[0]
        builds = {f.version: f for f in line if stream and f.advisory == newest.advisory and f.version.rsplit("+", 2)[0] == source}
        siblings += [(fix, stream) for version, fix in builds.items() if version != newest.version]
        older = [fix for fix in line if all(key(fix.version) < key(version) for version in [newest.version, *builds])]
        # An erratum may repeat CVEs that an earlier minor release has fixed.
        if older and not (newest.cves and newest.cves <= frozenset().union(*(fix.cves for fix in older))):
            outdated.append((older[-1], stream))
    return current, siblings, outdated


def write_list(path, packages):
    counts = collections.Counter()
    with path.open("w") as out:
        for fix, stream in packages:
            kind = package_type(fix.release)
            counts[kind] += 1
            name, version, label = (urllib.parse.quote(text, safe="") for text in (fix.name, fix.version, f"{stream}:1:a"))
            purl = f"pkg:{kind}/{fix.release}/{name}@{version}" + (f"?rpmmod={label}" if stream else "")
            names = {"name": fix.name, "version": fix.version, "source_name": fix.source, "source_version": fix.version}
            record = {"record": "package", "purl": purl, "type": kind, **names, "distro": fix.release}
            print(json.dumps({**record, "location": "", "confidence": "high"}), file=out)
        print(json.dumps({"record": "package-list", "target": path.stem, "packages": counts, "unread": []}), file=out)


def scan(database, path):
    """Returns the number of packages, and the findings that name a fixed version."""
    command = ["img-scan", "-q", "--db", database, "--allow-gaps", "--sbom", path]
    with subprocess.Popen(command, stdout=subprocess.PIPE) as process:
        findings, coverage = [], None
        for record in map(json.loads, process.stdout):
            if record["record"] != "finding":
                coverage = record
            elif record["want"]:
                package = record["package"]
                findings.append((package["distro"], package["name"], record["current"], record["want"], record["check"]))
    if process.returncode != 0 or any(part["data"] == "none" for part in coverage["sets"]):
        sys.exit(f"{path}: the scan failed, or the database lacks a release")
    return sum(part["packages"] for part in coverage["sets"]), findings


def measure(feed, option, fixes, work):
    """Yields a row of the table for each real list and each simulated one."""
    database, packages = work / "v.db", work / "packages.ndjson"
    command = ["vulndb-build", "-q", "--allow-shrink", "-o", database, option, feed]
    entries = json.loads(subprocess.run(command, check=True, stdout=subprocess.PIPE).stdout)["records"]
    extended = {(fix.release, fix.name, fix.version) for fix in fixes if fix.support == EXTENDED}
    extended -= {(fix.release, fix.name, fix.version) for fix in fixes if fix.support == REGULAR}
    current, siblings, outdated = simulate(fixes)
    write_list(packages, outdated)
    count, findings = scan(database, packages)
    found = {finding[:3] for finding in findings}
    missed = [fix for fix, _ in outdated if (fix.release, fix.name, fix.version) not in found]
    for fix in missed[:: len(missed) // MAX_EXAMPLES + 1]:
        print("missed:", fix.release, fix.name, fix.version, file=sys.stderr)
    controls = {"simulated": f"{count - len(missed)} of {count}"}
    systems = {path.stem: path for path in sorted(feed.parent.glob(f"installed/{feed.stem}-*.ndjson"))}
    for name, builds in ("simulated", current), ("other builds of modules", siblings):
        if builds:
            systems[name] = work / f"{name}.ndjson"
            write_list(systems[name], builds)
    for name, path in systems.items():
        count, findings = scan(database, path)
        false = [finding for finding in findings if (*finding[:2], finding[3]) not in extended]
        examples = list({finding[:2]: finding for finding in false}.values())
        for example in examples[:: len(examples) // MAX_EXAMPLES + 1]:
            print("false:", *example, file=sys.stderr)
        yield f"{feed.stem}: {name}", entries, count, len(false), len(findings) - len(false), controls.get(name, "")


def main(directory):
    feeds = [(path, "--osv", read_osv) for path in sorted(directory.glob("*.zip"))]
    feeds += [(directory / "secdb", "--secdb", read_secdb), (directory / "updateinfo", "--updateinfo", read_updateinfo)]
    print("| system | entries | packages | false findings | fixed only in extended support | outdated packages found |")
    print("|---|---|---|---|---|---|")
    false_count = 0
    with tempfile.TemporaryDirectory() as work:
        for path, option, read in feeds:
            # A feed of language packages has no release.
            if path.exists() and (fixes := list(read(path))):
                for row in measure(path, option, fixes, pathlib.Path(work)):
                    print("|", " | ".join(map(str, row)), "|", flush=True)
                    false_count += row[3]
    return int(false_count > 0)


if __name__ == "__main__":
    sys.exit(main(pathlib.Path(sys.argv[1])))
