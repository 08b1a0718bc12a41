"""The commands that start a build, render its pipeline, and judge its reports."""

import http.client
import json
import re
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from typing import Any
from urllib.parse import parse_qs, urlsplit

from ..entry import entry
from ..servers import free_port, is_listening, serve_http, wait_until
from ..trial import Trial
from . import http_stub
from .oci_images import WORDS, names, only

HOOK_TOKEN = "token-of-the-benchmark"
FINDINGS_PER_FILE = 10


def junit_report(trial: Trial, suite: str, test_count: int, failure_count: int = 0) -> str:
    failing = set(trial.random.sample(range(test_count), failure_count))
    cases = []
    for number, name in enumerate(names(trial, test_count)):
        failure = f'<failure type="AssertionError" message="expected {number}">at {suite}.{name}</failure>' if number in failing else ""
        cases.append(f'<testcase classname="{suite}" name="{name}" time="{trial.random.random():.3f}">{failure}</testcase>\n')
    return f'<testsuite name="{suite}" tests="{test_count}" failures="{failure_count}" errors="0">\n{"".join(cases)}</testsuite>\n'


@entry("junit-gate", "the reports of many modules, by a pattern", size=200, unit="reports")
def judge_many_reports(trial: Trial) -> None:
    modules = names(trial, trial.size // 10)
    for suite in names(trial, trial.size):
        trial.write(f"{trial.random.choice(modules)}/target/surefire-reports/TEST-{suite}.xml", junit_report(trial, suite, 20))

    summary = only(trial.measure(["junit-gate", "**/target/*-reports"]).records("tests"))

    trial.expect(summary["passed"], 20 * trial.size, "passed tests")


@entry("junit-gate", "one report from a pipe, with a baseline for its failures", size=5000, unit="tests")
def judge_with_baseline(trial: Trial) -> None:
    report = trial.write("report.xml", junit_report(trial, "shop", trial.size, trial.size // 10))
    baseline = trial.run(["junit-gate", report], status=1).path

    summary = only(trial.measure(["junit-gate", "--baseline", baseline, "-"], stdin=report).records("tests"))

    trial.expect((summary["tests"], summary["known"]), (trial.size, trial.size // 10), "tests and known failures")


def write_sources(trial: Trial, directory: str, finding_count: int) -> dict[str, list[int]]:
    """Writes source files, and returns the lines of each that have a finding."""
    lines_by_file = {}
    for name in names(trial, finding_count // FINDINGS_PER_FILE):
        path = f"{directory}/{name}.java"
        trial.write(path, "".join(f"    {trial.random.choice(WORDS)}.{method}();\n" for method in names(trial, 100)))
        lines_by_file[path] = sorted(trial.random.sample(range(1, 101), FINDINGS_PER_FILE))
    return lines_by_file


def checkstyle_report(trial: Trial, lines_by_file: dict[str, list[int]], severity: str) -> str:
    files = []
    for path, lines in lines_by_file.items():
        rules = trial.random.choices(WORDS, k=len(lines))
        errors = (f'<error line="{line}" severity="{severity}" message="Bad {rule}." source="checks.{rule}"/>\n' for line, rule in zip(lines, rules))
        files.append(f'<file name="{path}">\n{"".join(errors)}</file>\n')
    return f'<checkstyle version="10.21.0">\n{"".join(files)}</checkstyle>\n'


@entry("lint-gate", "a report of Checkstyle, with its sources and a baseline", size=1000, unit="findings")
def lint_with_baseline(trial: Trial) -> None:
    trial.write("checkstyle.xml", checkstyle_report(trial, write_sources(trial, "src", trial.size), "warning"))
    baseline = trial.run(["lint-gate", "checkstyle.xml"], status=1).path

    summary = only(trial.measure(["lint-gate", "--new-only", baseline, "checkstyle.xml"]).records("lint"))

    trial.expect(summary["known"], trial.size, "known findings")


@entry("lint-gate", "SARIF from a pipe, to GitLab's format", size=1000, unit="findings")
def lint_sarif(trial: Trial) -> None:
    rules = names(trial, trial.size // 20)
    results = []
    for path, lines in write_sources(trial, "src", trial.size).items():
        for line in lines:
            location = {"physicalLocation": {"artifactLocation": {"uri": path}, "region": {"startLine": line}}}
            results.append({"ruleId": trial.random.choice(rules), "message": {"text": "The result is not used."}, "locations": [location]})
    driver = {"name": "linter", "rules": [{"id": rule, "defaultConfiguration": {"level": "warning"}} for rule in rules]}
    report = trial.write_json("report.sarif", {"version": "2.1.0", "runs": [{"tool": {"driver": driver}, "results": results}]})

    output = trial.measure(["lint-gate", "--to=codequality", "-"], stdin=report, status=1)

    trial.expect(len(json.loads(output.text())), trial.size, "findings")


@entry("sonar-gate", "the gate of a scanner's task, from a stand-in", size=500, unit="conditions")
def wait_for_gate(trial: Trial) -> None:
    passed = {"status": "OK", "comparator": "GT", "errorThreshold": "100"}
    conditions = [passed | {"metricKey": name, "actualValue": str(trial.random.randrange(100))} for name in names(trial, trial.size)]
    responses = {
        "/api/ce/task": {"task": {"id": "task", "status": "SUCCESS", "componentKey": "shop", "analysisId": "analysis"}},
        "/api/qualitygates/project_status": {"projectStatus": {"status": "OK", "conditions": conditions}},
    }

    class SonarQube(http_stub.Handler):
        def do_GET(self) -> None:
            self.respond(200, responses[urlsplit(self.path).path])

    trial.write("report-task.txt", "projectKey=shop\nceTaskId=task\n")

    output = trial.measure(["sonar-gate", "--url", serve_http(trial, SonarQube), "--report-task=report-task.txt", "--junit=gate.xml"])

    trial.expect(len(only(output.records())["conditions"]), trial.size, "conditions")


def ci_document(trial: Trial) -> dict[str, Any]:
    """Returns a pipeline that builds all services at once, and then deploys each."""
    services = names(trial, trial.size // 2)
    builds = []
    deployments = []
    for name in services:
        commands = [f"cd {name}", "mvn -B -Dmaven.repo.local=.m2 verify"]
        builds.append({"name": f"build-{name}", "image": "maven:3.10", "run": commands, "artifacts": [f"{name}/target"], "cache": ".m2"})
        secrets = {"KUBECONFIG": {"file": f"kube-{name}"}}
        deployments.append({"name": f"deploy-{name}", "run": f"./deploy {name}", "secrets": secrets, "deployment": name, "branches": ["main"]})
    return {"stages": [{"name": "build", "parallel": builds}, *deployments]}


def expect_stages(trial: Trial, rendered: str) -> None:
    trial.expect(len(set(re.findall(r"(?:build|deploy)-[a-z]+-[a-z]+\d+", rendered))), trial.size, "stages")


@entry("ci-render", "for Jenkins, from a file", size=50, unit="stages")
def render_jenkinsfile(trial: Trial) -> None:
    expect_stages(trial, trial.measure(["ci-render", "--target=jenkins", trial.write_json("ci.yaml", ci_document(trial))]).text())


@entry("ci-render", "for GitLab, from a pipe", size=50, unit="stages")
def render_gitlab(trial: Trial) -> None:
    expect_stages(trial, trial.measure(["ci-render", "--target=gitlab"], stdin=trial.write_json("ci.yaml", ci_document(trial))).text())


@entry("jenkins-run", "the log of a build, from a stand-in", size=50_000, unit="lines", streams=True)
def follow_build(trial: Trial) -> None:
    log = "".join(f"[INFO] Compiling {name} in {trial.random.randrange(1000)} ms\r\n" for name in names(trial, trial.size)).encode()
    build = {"number": 1, "queueId": 1, "url": "http://ci.lan/job/shop/1/", "building": False, "result": "SUCCESS", "duration": 1000}
    documents = {
        "/job/shop/api/json": {"buildable": True, "property": [], "builds": []},
        "/queue/item/1/api/json": {"cancelled": False, "executable": {"number": 1}},
        "/job/shop/1/api/json": build,
    }

    class Jenkins(http_stub.Handler):
        def do_POST(self) -> None:
            self.read_body()
            self.respond(201, b"", {"location": "http://ci.lan/queue/item/1/"})

        def do_GET(self) -> None:
            url = urlsplit(self.path)
            if url.path.endswith("/progressiveText"):
                start = int(parse_qs(url.query)["start"][0])
                self.respond(200, log[start:], {"x-text-size": len(log)})
            elif url.path in documents:
                self.respond(200, documents[url.path])
            else:
                self.respond(404)

    trial.measure(["jenkins-run", "--url", serve_http(trial, Jenkins), "--job=shop", "--follow", "--every=100ms", "--out=build.log"])

    trial.expect((trial.directory / "build.log").read_bytes().count(b"\n"), trial.size, "lines")


def push_event(trial: Trial, project: str, branch: str) -> dict[str, object]:
    before = trial.random.randbytes(20).hex()
    after = trial.random.randbytes(20).hex()
    commit = {"id": after, "message": " ".join(trial.random.choices(WORDS, k=10)), "modified": names(trial, 20)}
    return {
        "object_kind": "push",
        "ref": f"refs/heads/{branch}",
        "before": before,
        "after": after,
        "checkout_sha": after,
        "user_username": "dev",
        "project": {"path_with_namespace": f"shop/{project}"},
        "commits": [commit],
    }


def deliver(port: int, event: dict[str, object]) -> int:
    headers = {"content-type": "application/json", "x-gitlab-event": "Push Hook", "x-gitlab-token": HOOK_TOKEN}
    connection = http.client.HTTPConnection("127.0.0.1", port, timeout=60)
    try:
        connection.request("POST", "/", json.dumps(event), headers)
        return connection.getresponse().status
    finally:
        connection.close()


def measure_receiver(trial: Trial, events: Sequence[dict[str, object]], final_state: str) -> None:
    port = free_port()
    trial.environment["HOOK_TOKEN"] = HOOK_TOKEN

    def count_finished() -> int:
        return sum(event["state"] == final_state for event in trial.run(["hook-recv", "list", "--spool=spool"]).records())

    def deliver_all() -> None:
        wait_until(lambda: is_listening(port), "the start of hook-recv")
        with ThreadPoolExecutor(4) as senders:
            trial.expect(set(senders.map(deliver, [port] * len(events), events)), {202}, "responses")

        if final_state == "done":
            wait_until(lambda: len(list(trial.directory.glob("event.*"))) == len(events), "the commands", limit_s=240)
        wait_until(lambda: count_finished() == len(events), "the results")

    options = ["--spool=spool", f"--listen=127.0.0.1:{port}", "--token=env:HOOK_TOKEN", "--allow-ref=refs/heads/main"]
    trial.measure(["hook-recv", *options, "--", "mktemp", trial.directory / "event.XXXXXX"], meanwhile=deliver_all)


@entry("hook-recv", "webhooks that each start the command", size=15, unit="events", streams=True)
def run_commands(trial: Trial) -> None:
    measure_receiver(trial, [push_event(trial, project, "main") for project in names(trial, trial.size)], "done")


@entry("hook-recv", "webhooks of other branches, which are only stored", size=200, unit="events", streams=True)
def store_events(trial: Trial) -> None:
    measure_receiver(trial, [push_event(trial, trial.random.choice(WORDS), branch) for branch in names(trial, trial.size)], "skipped")
