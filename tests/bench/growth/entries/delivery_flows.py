"""The flows that take a commit to a signed image, and to the cluster."""

import json
import os
from datetime import UTC, datetime

from ..entry import entry
from ..trial import Trial
from . import documents
from .builds import checkstyle_report, junit_report, write_sources
from .chart_histories import chart_file, import_commits, use_git, values_file
from .oci_images import (
    JAVA,
    JAVA_RUNTIME,
    MIB,
    Image,
    names,
    new_repository,
    node_modules,
    only,
    plain_http,
    program_bytes,
    pushed_digest,
    registry,
    spring_boot_jar,
    write_files,
    write_keys,
)
from .releases import DEPLOYMENT_TEMPLATE, use_helm
from .rollouts import deployments, serve_cluster
from .vulnerabilities import advisories, build_database

SHIPPER_COMMANDS = ["log-tail", "log-parse", "kube-enrich", "efk-ship"]


def prepare_scan(trial: Trial, ecosystem: str, packages: list[str]) -> None:
    """Writes a database of today with a vulnerability of each package, a policy that tolerates them, and the keys."""
    build_database(trial, advisories(trial, ecosystem, packages), datetime.now(UTC).date().isoformat())
    trial.write_json("policy.yaml", {"version": 1, "max": {"critical": len(packages), "high": len(packages)}})
    write_keys(trial, "own")


@entry("image-pipeline", "from a context to a registry; each tenth package is vulnerable", size=200, unit="packages")
def publish_image(trial: Trial) -> None:
    modules = names(trial, trial.size)
    prepare_scan(trial, "npm", trial.random.sample(modules, trial.size // 10))
    write_files(trial, "context", node_modules(modules))
    trial.write("context/Containerfile", "FROM scratch\nCOPY app /app\n")
    repository = new_repository()

    options = ["--db=vulns.db", "--policy=policy.yaml", "--key=own.key", "--set=org.opencontainers.image.version=1"]
    output = trial.measure(["image-pipeline", *options, "context", f"{repository}:1", "--", plain_http()])

    trial.expect(only(output.records("verdict"))["tolerated"], trial.size // 10, "findings")
    trial.run(["img-sign", "verify", plain_http(), "--key=own.pub", f"{repository}@{pushed_digest(repository, '1')}"])


@entry("platform-images", "the shippers' image, from the document, with stand-ins for its commands", size=4, unit="MiB of commands", streams=True)
def publish_shipper_image(trial: Trial) -> None:
    for name in SHIPPER_COMMANDS:
        trial.write(f"bin/{name}", b"#!/bin/sh\n#" + program_bytes(trial, trial.size * MIB // len(SHIPPER_COMMANDS))).chmod(0o755)
    # The flow needs the system's install and test, which the project's scripts of these names would hide.
    trial.environment["PATH"] = os.pathsep.join([f"{trial.directory}/bin", os.defpath, trial.environment["PATH"]])
    repository = new_repository()
    logging = {"endpoints": {"elasticsearch": ["https://logs.lan:9200"]}, "logging": {"image": f"{repository}:1"}}

    output = trial.measure(["platform-images", trial.write_json("platform.yaml", documents.platform(trial, 7) | logging), "--", plain_http()])

    pushed = only(output.records("push"))
    trial.expect(pushed_digest(repository, "1"), pushed["digest"], "the digest in the registry")
    trial.expect(pushed["transferred_bytes"] > trial.size * MIB / 2, True, "the image has the commands")


def write_settings(trial: Trial, *lines: str) -> None:
    common = [f"IMAGES={registry()}", f"CHARTS={trial.directory}/charts.git", "DB=vulns.db POLICY=policy.yaml KEY=own.key REPORTS=reports"]
    trial.write("settings", "\n".join([*common, *lines]) + "\n")


@entry("delivery-stages", "the stage gates, on the reports of a checkout", size=20, unit="modules")
def judge_modules(trial: Trial) -> None:
    for module in names(trial, trial.size):
        for suite in names(trial, 5):
            trial.write(f"{module}/target/surefire-reports/TEST-{suite}.xml", junit_report(trial, f"{module}.{suite}", 20))
        trial.write(f"{module}/target/checkstyle-result.xml", checkstyle_report(trial, write_sources(trial, f"{module}/src", 20), "info"))
    write_settings(trial, "PROJECT=shop/api VERSION=1 LINT_REPORTS=(checkstyle-result.xml)")
    trial.environment["CI_COMMIT_SHA"] = trial.random.randbytes(20).hex()

    output = trial.measure(["delivery-stages", "--stage", "gates", "settings"])

    counts = (only(output.records("tests"))["passed"], only(output.records("lint"))["findings"])
    trial.expect(counts, (100 * trial.size, 20 * trial.size), "tests and findings")


def import_project(trial: Trial, project: str, base: str) -> str:
    """Creates the repository of a project that has the results of its build. Returns its commit."""
    files: dict[str, str | bytes] = {
        "Containerfile": f"FROM {base}\nCOPY target/app.jar /app/\nENTRYPOINT {json.dumps([JAVA, '-jar', '/app/app.jar'])}\n",
        "target/app.jar": spring_boot_jar(trial, trial.size),
        "target/surefire-reports/TEST-shop.xml": junit_report(trial, "shop", 10 * trial.size),
    }
    import_commits(trial.directory / f"{project}.git", [files])
    return trial.run(["git", "-C", f"{project}.git", "rev-parse", "main"]).text().strip()


@entry("delivery-stages", "an event from a pipe, to the rollout; stand-ins for Maven and the cluster", size=30, unit="nested jars")
def deliver_commit(trial: Trial) -> None:
    use_git(trial)
    use_helm(trial)
    prepare_scan(trial, "Maven", ["org.example:unused"])
    repository = new_repository()
    project = repository.split("/", 1)[1]
    Image([JAVA_RUNTIME]).push(repository, "1.0.0")
    commit = import_project(trial, project, f"{repository}:1.0.0")

    chart = {"Chart.yaml": chart_file("api"), "values.yaml": values_file(repository, 0), "templates/deployment.yaml": DEPLOYMENT_TEMPLATE}
    chart["Chart.yaml"] += "appVersion: 1.0.0\n"
    import_commits(trial.directory / "charts.git", [{f"{project}/{path}": text for path, text in chart.items()}])

    cluster = serve_cluster(trial, lambda: deployments([project.split("/")[1]], 3, f"{repository}@{pushed_digest(repository, '1.0.1')}"))
    write_settings(
        trial,
        f"SOURCES={trial.directory} PUBLIC_KEY=own.pub MAVEN=(true) IS_MAVEN_ISOLATED=yes LINT_REPORTS=()",
        f"REGISTRY_OPTIONS=({plain_http()}) CLUSTER_OPTIONS=({cluster})",
    )
    event = trial.write_json("event.json", {"project": project, "sha": commit, "ref": "refs/heads/main"})

    output = trial.measure(["delivery-stages", "settings"], stdin=event)

    trial.expect(f"1.0.1 runs as {pushed_digest(repository, '1.0.1')}" in output.stderr, True, "the release runs")
