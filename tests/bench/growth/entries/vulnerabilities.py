"""The commands that list an image's packages, and find and judge their vulnerabilities."""

import json
import zipfile
from collections.abc import Sequence
from pathlib import Path
from typing import Any

from ..entry import entry
from ..trial import Output, Trial
from .oci_images import (
    WORDS,
    Image,
    debian_system,
    names,
    new_repository,
    node_modules,
    only,
    plain_http,
    spring_boot_jar,
    write_files,
    write_keys,
    write_layout,
)

FEED_DATE = "2026-06-01"
AT_FEED_DATE = f"--at={FEED_DATE}T12:00:00Z"
WAIVER_TERMS = {"reason": "the code is never called", "expires": "2026-12-31"}


def cve(number: int) -> str:
    return f"CVE-2026-{10000 + number}"


def cvss_vector(trial: Trial) -> str:
    choices = {"AV": "NALP", "AC": "LH", "PR": "NLH", "UI": "NR", "S": "UC", "C": "HL", "I": "HLN", "A": "HLN"}
    return "CVSS:3.1/" + "/".join(f"{metric}:{trial.random.choice(values)}" for metric, values in choices.items())


def advisories(trial: Trial, ecosystem: str, packages: Sequence[str], first_number: int = 0) -> list[dict[str, Any]]:
    """Returns an entry in OSV format for each item of `packages`. It affects version 1.2.3."""
    entries = []
    for number, package in enumerate(packages, first_number):
        events = [{"introduced": "0"}, {"fixed": f"1.{trial.random.randrange(3, 30)}.{trial.random.randrange(10)}"}]
        entries.append(
            {
                "id": f"OSV-2026-{number}",
                "modified": f"{FEED_DATE}T00:00:00Z",
                "aliases": [cve(number)],
                "summary": f"{package}: " + " ".join(trial.random.choices(WORDS, k=8)),
                "details": " ".join(trial.random.choices(WORDS, k=60)),
                "severity": [{"type": "CVSS_V3", "score": cvss_vector(trial)}],
                "affected": [{"package": {"ecosystem": ecosystem, "name": package}, "ranges": [{"type": "ECOSYSTEM", "events": events}]}],
            }
        )
    return entries


def build_database(trial: Trial, entries: Sequence[dict[str, Any]], date: str = FEED_DATE) -> None:
    """Writes vulns.db. The one exploited vulnerability is none of the entries."""
    trial.write_records("feed.ndjson", entries)
    trial.write_json("kev.json", {"vulnerabilities": [{"cveID": "CVE-2021-44228", "dateAdded": "2021-12-10"}]})
    trial.run(["vulndb-build", "--out=vulns.db", "--osv=feed.ndjson", "--kev=kev.json", f"--as-of={date}"])


def npm_feed(trial: Trial) -> list[dict[str, Any]]:
    return advisories(trial, "npm", trial.random.choices(names(trial, trial.size // 3), k=trial.size))


def expect_entries(trial: Trial, output: Output) -> None:
    trial.expect(only(output.records("database"))["records"], trial.size, "entries in the database")


@entry("vulndb-build", "OSV entries, from a file of lines", size=1000, unit="entries")
def build_from_lines(trial: Trial) -> None:
    trial.write_records("feed.ndjson", npm_feed(trial))
    expect_entries(trial, trial.measure(["vulndb-build", "--out=vulns.db", "--osv=feed.ndjson"]))


@entry("vulndb-build", "OSV entries from a zip, with EPSS scores, over the previous database", size=1000, unit="entries")
def refresh_from_zip(trial: Trial) -> None:
    with zipfile.ZipFile(trial.directory / "all.zip", "w", zipfile.ZIP_DEFLATED) as archive:
        for advisory in npm_feed(trial):
            archive.writestr(f"{advisory['id']}.json", json.dumps(advisory))
    scores = (f"{cve(number)},{trial.random.random():.5f},{trial.random.random():.5f}\n" for number in range(trial.size))
    trial.write("epss.csv", "cve,epss,percentile\n" + "".join(scores))
    command = ["vulndb-build", "--out=vulns.db", "--osv=all.zip", "--epss=epss.csv", f"--as-of={FEED_DATE}"]
    trial.run(command)

    expect_entries(trial, trial.measure(command))


@entry("vulndb-build", "Debian's tracker, in which the kernel has a third of the entries", size=1000, unit="entries")
def build_from_tracker(trial: Trial) -> None:
    packages = names(trial, trial.size // 10)
    tracker: dict[str, dict[str, object]] = {}
    for number in range(trial.size):
        package = "linux" if number % 3 == 0 else trial.random.choice(packages)
        state = {"status": "resolved", "fixed_version": f"1.{trial.random.randrange(3, 30)}-1", "urgency": "not yet assigned"}
        description = " ".join(trial.random.choices(WORDS, k=30))
        tracker.setdefault(package, {})[cve(number)] = {"description": description, "releases": {"bookworm": state, "trixie": state}}
    trial.write_json("tracker.json", tracker)

    expect_entries(trial, trial.measure(["vulndb-build", "--out=vulns.db", "--debian-tracker=tracker.json", f"--as-of={FEED_DATE}"]))


@entry("vulndb-build", "a signed database, from a registry", size=1000, unit="entries")
def pull_database(trial: Trial) -> None:
    reference = f"{new_repository()}:latest"
    write_keys(trial, "own")
    trial.write_records("feed.ndjson", npm_feed(trial))
    trial.run(["vulndb-build", "--out=built.db", "--osv=feed.ndjson", plain_http(), f"--push={reference}", "--key=own.key"])

    expect_entries(trial, trial.measure(["vulndb-build", "--out=vulns.db", plain_http(), f"--pull={reference}", "--key=own.pub"]))


def expect_packages(trial: Trial, output: Output, kind: str, count: int) -> None:
    trial.expect(only(output.records("package-list"))["packages"].get(kind), count, f"packages of the type {kind}")


@entry("img-sbom", "packages of Debian and npm, from a layout to CycloneDX", size=500, unit="packages")
def list_packages(trial: Trial) -> None:
    half = trial.size // 2
    image = Image([debian_system(names(trial, half)), node_modules(names(trial, half))])

    document = json.loads(trial.measure(["img-sbom", "--format=cyclonedx", write_layout(trial, image)]).text())

    trial.expect(sum("purl" in component for component in document["components"]), trial.size, "components")


@entry("img-sbom", "an archive whose layers each install 20 packages", size=12, unit="layers")
def list_many_layers(trial: Trial) -> None:
    packages = names(trial, 20 * trial.size)
    image = Image(node_modules(packages[start : start + 20]) for start in range(0, len(packages), 20))
    write_layout(trial, image)
    trial.run(["tar", "--create", "--file=image.tar", "--directory=layout", "."])

    expect_packages(trial, trial.measure(["img-sbom", "oci-archive:image.tar"]), "npm", len(packages))


@entry("img-sbom", "a jar of Spring Boot, in a registry", size=50, unit="nested jars")
def list_nested_jars(trial: Trial) -> None:
    repository = new_repository()
    Image([{"app/app.jar": spring_boot_jar(trial, trial.size)}]).push(repository, "1")

    packages = trial.measure(["img-sbom", plain_http(), f"docker://{repository}:1"]).records("package")

    trial.expect(sum(package["name"].startswith("org.example:") for package in packages), trial.size, "libraries")


@entry("img-sbom", "a root directory", size=300, unit="packages")
def list_tree(trial: Trial) -> None:
    write_files(trial, "root", node_modules(names(trial, trial.size)))
    expect_packages(trial, trial.measure(["img-sbom", "tree:root"]), "npm", trial.size)


def vulnerable_image(trial: Trial) -> str:
    """Writes vulns.db and an image with `trial.size` findings, in half as many packages."""
    system = names(trial, trial.size // 4)
    modules = names(trial, trial.size // 4)
    half = trial.size // 2
    entries = advisories(trial, "Debian:13", trial.random.choices(system, k=half))
    entries += advisories(trial, "npm", trial.random.choices(modules, k=half), half)
    build_database(trial, entries)
    return write_layout(trial, Image([debian_system(system), node_modules(modules)]))


def waivers(trial: Trial) -> list[dict[str, str]]:
    """Returns waivers for a tenth of the findings."""
    return [{"id": cve(number), **WAIVER_TERMS} for number in trial.random.sample(range(trial.size), trial.size // 10)]


@entry("img-scan", "a layout, to SARIF", size=500, unit="findings")
def scan_image(trial: Trial) -> None:
    output = trial.measure(["img-scan", "--db=vulns.db", AT_FEED_DATE, "--format=sarif", vulnerable_image(trial)])

    trial.expect(len(only(json.loads(output.text())["runs"])["results"]), trial.size, "results")


@entry("img-scan", "packages from a pipe, with a waiver and a VEX statement for each tenth finding", size=500, unit="findings")
def scan_with_exceptions(trial: Trial) -> None:
    image = vulnerable_image(trial)
    packages = trial.run(["img-sbom", image]).path
    ignored = waivers(trial)
    trial.write_json("ignore.yaml", {"version": 1, "waivers": ignored})

    findings = trial.run(["img-scan", "--db=vulns.db", AT_FEED_DATE, image]).records("finding")
    harmless = trial.random.sample(findings, trial.size // 10)
    verdict = {"status": "not_affected", "justification": "vulnerable_code_not_in_execute_path"}
    statements = [{"vulnerability": {"name": found["check"]}, "products": [{"@id": found["package"]["purl"]}], **verdict} for found in harmless]
    trial.write_json("vex.json", {"@context": "https://openvex.dev/ns/v0.2.0", "timestamp": f"{FEED_DATE}T00:00:00Z", "statements": statements})

    output = trial.measure(["img-scan", "--db=vulns.db", AT_FEED_DATE, "--ignore=ignore.yaml", "--vex=vex.json", "--sbom=-"], stdin=packages)

    excepted = {waiver["id"] for waiver in ignored} | {found["check"] for found in harmless}
    statuses = [finding["status"] for finding in output.records("finding")]
    trial.expect((len(statuses), statuses.count("not_applicable")), (trial.size, len(excepted)), "findings and exceptions")


@entry("img-scan", "a package with many vulnerabilities, as the kernel's headers are", size=500, unit="findings")
def scan_one_package(trial: Trial) -> None:
    build_database(trial, advisories(trial, "Debian:13", ["linux"] * trial.size))
    image = write_layout(trial, Image([debian_system(["linux"])]))

    output = trial.measure(["img-scan", "--db=vulns.db", AT_FEED_DATE, image])

    trial.expect(len(output.records("finding")), trial.size, "findings")


def scan_of(trial: Trial) -> Path:
    return trial.run(["img-scan", "--db=vulns.db", AT_FEED_DATE, vulnerable_image(trial)]).path


@entry("scan-gate", "a scan from a pipe, with a waiver for each tenth finding", size=500, unit="findings")
def judge_large_scan(trial: Trial) -> None:
    scan = scan_of(trial)
    trial.write_json("policy.yaml", {"version": 1, "waivers": waivers(trial)})

    verdict = only(trial.measure(["scan-gate", AT_FEED_DATE, "--junit=gate.xml", "policy.yaml"], stdin=scan, status=1).records("verdict"))

    counts = (len(verdict["waived"]), len(verdict["violations"]) + verdict["tolerated"])
    trial.expect(counts, (trial.size // 10, trial.size - trial.size // 10), "waived and other findings")


# It does not stream: it prints no verdict before it knows that all of its input is valid.
@entry("scan-gate", "the scans of many images, from a file", size=30, unit="images")
def judge_many_scans(trial: Trial) -> None:
    modules = names(trial, 30)
    build_database(trial, advisories(trial, "npm", modules))
    scan = trial.run(["img-scan", "--db=vulns.db", AT_FEED_DATE, write_layout(trial, Image([node_modules(modules)]))]).records()
    trial.write_records("scans.ndjson", (record | {"target": f"shop/{name}:1"} for name in names(trial, trial.size) for record in scan))
    trial.write_json("policy.yaml", {"version": 1, "max": {"medium": 0, "low": 0}})

    output = trial.measure(["scan-gate", AT_FEED_DATE, "policy.yaml", "scans.ndjson"], status=1)

    trial.expect([len(verdict["violations"]) for verdict in output.records("verdict")], [len(modules)] * trial.size, "violations of each image")
