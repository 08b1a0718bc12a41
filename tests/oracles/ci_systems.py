"""Runs a repository's .gitlab-ci.yml in gitlab-ci-local, or its Jenkinsfile in jenkins_pipeline.groovy.

    ci_systems.py gitlab|jenkins REPOSITORY branch:NAME|tag:NAME SECRETS STATE

Approves everything, prints the log, and exits with 0 if the pipeline succeeds. SECRETS is a JSON file with the keys
`jenkins` (ID: text) and `gitlab` (a variables file of gitlab-ci-local). The directory STATE keeps workspaces and caches
between builds. `need_ci_systems` sets the variables that this reads.

Jobs run in their images, in Docker, if HELPER_IMAGE names one with bash and rsync for gitlab-ci-local. Otherwise they
run on this host.
"""

import json
import os
import shlex
import shutil
import subprocess
import sys
import tempfile
from dataclasses import dataclass, field
from itertools import pairwise
from pathlib import Path
from typing import Any

import yaml

BUILD_URL = "https://ci.lan/builds/1"
HELPER_IMAGE = os.environ.get("HELPER_IMAGE")
# A user whom no image knows.
AGENT_UID = "4242"


@dataclass
class Build:
    repository: Path
    # branch:NAME, tag:NAME, or for Jenkins request:NAME.
    ref: str
    secrets: dict[str, Any]
    state: Path
    variables: dict[str, str] = field(default_factory=dict)
    is_approved: bool = True


@dataclass
class Outcome:
    is_success: bool
    log: str
    artifacts: dict[str, bytes]
    # For each stage: timeout, tries, approval, image and services, as the CI system reads them.
    settings: dict[str, dict[str, Any]]


def read_tree(root: Path) -> dict[str, bytes]:
    return {str(path.relative_to(root)): path.read_bytes() for path in root.rglob("*") if path.is_file()}


def default_settings() -> dict[str, Any]:
    return {"timeout": None, "tries": 1, "approval": False, "image": None, "services": {}}


def run_gitlab(build: Build) -> Outcome:
    kind, name = build.ref.split(":")
    clone = build.state / "gitlab"
    subprocess.run(["sh", "-ec", 'git init -q "$0" && cd "$0" && git fetch -q --tags "$1" HEAD && git checkout -qf FETCH_HEAD',
                    clone, build.repository], check=True)
    runner_state = clone / ".gitlab-ci-local"
    for leftover in ("artifacts", "builds"):
        shutil.rmtree(runner_state / leftover, ignore_errors=True)
    (build.state / "variables.yml").write_text(json.dumps(build.secrets["gitlab"]))
    document = yaml.safe_load((clone / ".gitlab-ci.yml").read_text())
    jobs = {key: job for key, job in document.items() if isinstance(job, dict) and "script" in job}
    settings = {key.removesuffix(":job"): gitlab_settings(document, job) for key, job in jobs.items()}
    # gitlab-ci-local would start services even for its shell executor.
    for job in jobs.values():
        job.pop("services", None)
    has_services = any(stage["services"] for stage in settings.values())
    if has_services:
        (clone / "without-services.yml").write_text(json.dumps(document))

    variables = {f"CI_COMMIT_{kind.upper()}": name, "CI_COMMIT_REF_NAME": name, "CI_PIPELINE_URL": BUILD_URL}
    executor = [f"--helper-image={HELPER_IMAGE}", "--network=host"] if HELPER_IMAGE else ["--force-shell-executor", "--shell-isolation"]
    # The runner pulls with this variable.
    (build.state / "config.json").write_text(build.secrets["gitlab"].get("DOCKER_AUTH_CONFIG", "{}"))
    argv = [os.environ["GITLAB_CI_NODE"], os.environ["GITLAB_CI_LOCAL"], *executor, "--no-color",
            "--no-artifacts-to-source", f"--home={build.state}", "--variables-file=../variables.yml",
            f"--ignore-predefined-vars={','.join(variables)}", *(f"--variable={key}={value}" for key, value in variables.items()),
            *(f"--manual={key}" for key in jobs if build.is_approved),
            *(["--unset-variable=CI_COMMIT_BRANCH"] if kind == "tag" else []), *(["--file=without-services.yml"] if has_services else [])]
    result = subprocess.run(argv, cwd=clone, env=os.environ | build.variables | {"DOCKER_CONFIG": str(build.state)}, check=False, text=True,
                            stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
    if "pipeline finished" not in result.stdout:
        raise RuntimeError(f"gitlab-ci-local rejects the pipeline:\n{result.stdout}")
    artifacts: dict[str, bytes] = {}
    for job_artifacts in sorted(runner_state.glob("artifacts/*"), key=lambda path: path.stat().st_mtime_ns):
        artifacts |= read_tree(job_artifacts)
    return Outcome(result.returncode == 0, result.stdout, artifacts, settings)


def gitlab_settings(document: dict[str, Any], job: dict[str, Any]) -> dict[str, Any]:
    """Reads the keys that gitlab-ci-local's shell executor does not act on (https://docs.gitlab.com/ci/yaml/)."""
    amount, unit = job["timeout"].split()
    is_manual = all(rule.get("when") == "manual" for rule in job.get("rules", [job]))
    variables = document["variables"] | job.get("variables", {})
    variables.pop("GIT_DEPTH", None)
    return {
        "timeout": int(amount) * {"minutes": 60, "seconds": 1}[unit],
        "tries": job.get("retry", 0) + 1,
        "approval": is_manual and job.get("allow_failure") is False,
        "image": job.get("image", {}).get("name"),
        "services": {it["alias"]: (it["name"], variables | it.get("variables", {})) for it in job.get("services", [])},
    }


def run_jenkins(builds: list[Build]) -> list[Outcome]:
    """Runs the builds in order, in one JVM."""
    directories = [prepare_jenkins_build(build) for build in builds]
    model = Path(__file__).parents[1] / "standins/jenkins_pipeline.groovy"
    subprocess.run(["java", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-cp", os.environ["JENKINS_CLASSPATH"], "groovy.ui.GroovyMain",
                    model, *directories], env=os.environ | {"LC_ALL": "C.UTF-8"}, check=True)
    return [read_jenkins_outcome(directory) for directory in directories]


def prepare_jenkins_build(build: Build) -> Path:
    kind, name = build.ref.split(":")
    build.state.mkdir(parents=True, exist_ok=True)
    directory = Path(tempfile.mkdtemp(prefix="jenkins-build-", dir=build.state))
    (directory / "credentials").mkdir()
    for key, value in build.secrets["jenkins"].items():
        (directory / "credentials" / key).write_text(value)
    number = os.environ.get("BUILD_NUMBER", "1")
    variables = {"BRANCH_NAME": name, "JOB_NAME": f"team/shop/{name.replace('/', '%2F')}", "BUILD_NUMBER": number,
                 "BUILD_URL": BUILD_URL, **build.variables}
    variables |= {"branch": {}, "tag": {"TAG_NAME": name}, "request": {"CHANGE_ID": "4", "CHANGE_BRANCH": "main"}}[kind]
    properties = {"repository": build.repository, "agent": build.state / "jenkins-agent", "credentials": directory / "credentials",
                  "reject": "" if build.is_approved else "yes", "user": AGENT_UID if HELPER_IMAGE else "",
                  **{f"env.{key}": value for key, value in variables.items()}}
    (directory / "build.properties").write_text("".join(f"{key}={value}\n" for key, value in properties.items()))
    (directory / "log").touch()
    return directory


def read_jenkins_outcome(directory: Path) -> Outcome:
    settings: dict[str, dict[str, Any]] = {}
    containers = {}
    is_success = False
    for line in (directory / "events").read_text().splitlines():
        name, event, value = line.split("\t")
        stage = settings.setdefault(name.rpartition(" ")[2], default_settings())
        if event == "result":
            is_success = value == "SUCCESS"
        elif event == "input":
            stage["approval"] = True
        elif event == "service":
            image, *options = shlex.split(value)
            containers[f"container-of-{image}"] = (image, dict(option.split("=", 1) for option in options[1::2]))
        elif event == "image":
            stage["image"], *options = value.split()
            links = [link.rsplit(":", 1) for option, link in pairwise(options) if option == "--link"]
            stage["services"] = {host: containers[container] for container, host in links}
        elif event != "lock":
            stage[event] = int(value)
    return Outcome(is_success, (directory / "log").read_text(), read_tree(directory / "archive"), settings)


def main() -> None:
    system, repository, ref, secrets, state = sys.argv[1:]
    build = Build(Path(repository).resolve(), ref, json.loads(Path(secrets).read_text()), Path(state).resolve())
    outcome = run_gitlab(build) if system == "gitlab" else run_jenkins([build])[0]
    print(outcome.log)
    sys.exit(0 if outcome.is_success else 1)


if __name__ == "__main__":
    main()
