"""Generates documents for ci-render, runs both renderings, and compares the outcomes: ci_documents.py DIR SEED COUNT

Each document is built twice, the second time on the first's workspaces and caches. Both systems must run the stages and
commands that the generator predicts, and agree on variables, secrets, visible files, artifacts and settings.
"""

import json
import random
import shutil
import subprocess
import sys
from collections import Counter
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from ci_systems import Build, Outcome, read_tree, run_gitlab, run_jenkins

REFS = ["branch:main", "branch:Main", "branch:release/1.2", "branch:v1", "tag:v1", "tag:main"]
# Conditions, and the refs that they select.
CONDITIONS: list[tuple[dict[str, Any], list[str]]] = [
    ({"branches": "main"}, ["branch:main"]),
    ({"branches": "*"}, ["branch:main", "branch:Main", "branch:v1"]),
    ({"branches": ["main", "rel**"]}, ["branch:main", "branch:release/1.2"]),
    ({"tags": "v*"}, ["tag:v1"]),
    ({"branches": "release/*", "tags": "*"}, ["branch:release/1.2", "tag:v1", "tag:main"]),
]
# Items of `run`.
PASSING = [
    ["true && true"], ["false || true"], ["! false"], ["false && true || true"], ["true | cat"], ["source ./settings", 'test "$TARGET" = live'],
    ["if [[ -f settings ]]; then x=1; fi", 'test "$x" = 1'], ["if false && true; then", "false", "fi"], ["false && exit 1"],
    ["set +e", "(exit 7)", "status=$?", "set -e", "test $status = 7"], ["a=(1 2); diff <(echo ${a[1]}) <(echo 2)"],
    ["cat >>\"$T\" <<'E'\n  two: \\t $(date) ''' && \"\n\n# end\nE"], ["printf '%s\\n' über 'a: b' \"\\\\u0041\" ${none:-'${x}'} >>\"$T\" # no: comment"],
    ["(cd src && test -f main.c)"], ["true &&\n  true"], ["mkdir -p sub && cd sub", 'test "${PWD##*/}" = sub', "cd .."],
]
FAILING = [
    ["false"], ["false && true"], ["true && false && true"], ["! true"], ["false | cat"], ["true\nfalse && true\ntrue"], ["false && true; true"],
    ["if true; then false && true; fi"], ["x=$(false)"], ["(false && true)"], ["exit 3"], ["false && cat <<E\ntext\nE"], ["no-such-command"],
    ["{ false && true; } >/dev/null"],
]
VALUES = ["plain", "it's \"so\" \\ n", "on", "0123", "a: b # c", "über", ""]
NAMES = ["A", "ON", "no_proxy", "NO_PROXY", "TOKEN"]
SECRETS = [{"TOKEN": "token-a"}, {"TOKEN": "token-b"}, {"KEY": {"file": "key-test"}}, {"KEY": {"file": "key-live"}}, {"LOGIN": {"login": "push"}}]
CREDENTIALS = {"token-a": "text a", "token-b": "text b", "key-test": "file test", "key-live": "file live", "push": "user\npassword"}
STAGE_NAMES = ["build", "test", "image", "on", "default", "lint", "pack", "deploy", "y", "e2e", "scan", "docs"]
OBSERVE = [
    'declare -p A ON no_proxy NO_PROXY CI_COMMIT_{SHA,SHORT_SHA,BRANCH,TAG,REF_NAME} CI_PIPELINE_URL 2>/dev/null >>"$T" || true',
    'git rev-list --count HEAD >>"$T"',
]
LIST_FILES = "find . -name '.git*' -prune -o -name .cache -prune -o -type f -printf '%p %m\\n' | sed 's/ 7.*/ x/; s/ 6.*//' | sort >>\"$T\""


@dataclass
class Case:
    document: dict[str, Any]
    ref: str
    # The stages that run, and whether they reach their last command.
    expected: dict[str, bool] = field(default_factory=dict)


def generate_stage(rng: random.Random, name: str, case: Case, is_reached: bool) -> dict[str, Any]:
    stage: dict[str, Any] = {"name": name, "environment": {key: rng.choice(VALUES) for key in rng.sample(NAMES, rng.randint(0, 2))}}
    run = [f'T="$TRACE/{name}"; : >"$T"', *OBSERVE]
    # In a shared workspace, Jenkins also shows files that are no artifacts.
    if case.document["workspace"] == "fresh" or not case.expected:
        run.append(LIST_FILES)
    if rng.random() < 0.5:
        stage["secrets"] = rng.choice(SECRETS)
        for key in stage["secrets"]:
            stage["environment"].pop(key, None)
            run.append({"TOKEN": "printenv TOKEN", "KEY": 'cat "$KEY"', "LOGIN": "printenv LOGIN_USER LOGIN_PASSWORD"}[key] + ' >>"$T"')
    if "TOKEN" in stage["environment"]:
        run.append('printenv TOKEN >>"$T"')
    run.append(f"mkdir -p out/{name}/deep && touch out/{name}/{{a.jar,b~,deep/.hidden,deep/tool}} {name}.tmp && chmod +x out/{name}/deep/tool")
    if rng.random() < 0.6:
        stage["artifacts"] = rng.sample([f"out/{name}", f"./out/{name}/", f"out/{name}/*.jar", f"*/{name}/deep", f"out/{name}/**", "missing"], 2)
    if rng.random() < 0.3:
        stage["junit"] = rng.choice([f"{name}.xml", "missing.xml"])
        run.append(f"echo '<testsuite><testcase><failure/></testcase></testsuite>' >{name}.xml")
    is_passing = rng.random() < 0.85
    snippets = rng.sample(PASSING, 3) + ([] if is_passing else [rng.choice(FAILING)])
    rng.shuffle(snippets)
    for index, snippet in enumerate(snippets):
        run += [*snippet, f'echo step {index} >>"$T"']
    run.append('echo done >>"$T"')
    stage["run"] = run if rng.random() < 0.5 else "\n".join(run)
    options: dict[str, Any] = {"timeout": rng.choice(["90s", "2h"]), "tries": 2, "approval": True, "image": "alpine:3", "deployment": "staging"}
    stage |= {key: value for key, value in options.items() if rng.random() < 0.25}
    if "image" in stage and rng.random() < 0.5:
        stage["environment"].pop("TOKEN", None)
        stage["run"] = [command for command in run if "TOKEN" in stage.get("secrets", {}) or "printenv TOKEN" not in command]
        stage["services"] = {"db": {"image": "postgres:17", "environment": {"A": rng.choice(VALUES)}}, "queue": "redis:7"}
    condition, refs = rng.choice(CONDITIONS) if rng.random() < 0.35 else ({}, REFS)
    if "deployment" in stage and not condition:
        condition = {"branches": "**", "tags": "**"}
    if is_reached and case.ref in refs:
        case.expected[name] = is_passing
    return stage | condition


def generate(rng: random.Random) -> Case:
    environment = {key: rng.choice(VALUES) for key in rng.sample(NAMES[:-1], 2)}
    case = Case({"workspace": rng.choice(["fresh", "fresh", "shared"]), "timeout": "45m", "environment": environment}, rng.choice(REFS))
    names = rng.sample(STAGE_NAMES, len(STAGE_NAMES))
    count_builds = 'mkdir -p .cache && echo build >>.cache/builds && cp .cache/builds "$TRACE/.cache"'
    stages: list[dict[str, Any]] = [{"name": "warm", "cache": ".cache", "run": count_builds}]
    for _ in range(rng.randint(2, 4)):
        is_reached = all(case.expected.values())
        members = [generate_stage(rng, names.pop(), case, is_reached) for _ in range(rng.choice([1, 1, 2]))]
        stages.append(members[0] if len(members) == 1 else {"name": names.pop(), "parallel": members})
    case.document["stages"] = stages
    return case


def create_repository(path: Path, document: dict[str, Any]) -> None:
    (path / "src").mkdir(parents=True)
    (path / "src/main.c").touch()
    (path / "settings").write_text("TARGET=live\n")
    (path / "ci.yaml").write_text(json.dumps(document, indent=1))
    subprocess.run(["sh", "-ec", """
        ci-render --target jenkins --out Jenkinsfile ci.yaml && ci-render --target gitlab --out .gitlab-ci.yml ci.yaml
        git init -q && git add . && git commit -qm start"""], cwd=path, check=True)


def secrets_for(document: dict[str, Any]) -> dict[str, Any]:
    """Sets up the secrets as ci-render(1) describes."""
    ids: dict[str, set[str]] = {}
    for item in document["stages"]:
        for stage in item.get("parallel", [item]):
            for name, secret in stage.get("secrets", {}).items():
                ids.setdefault(name, set()).update(secret.values() if isinstance(secret, dict) else [secret])
    variables: dict[str, Any] = {"LOGIN_USER": "user", "LOGIN_PASSWORD": "password"}
    for name in ids.keys() - {"LOGIN"}:
        for key in ids[name]:
            value = {"type": "file", "values": {"*": CREDENTIALS[key]}} if name == "KEY" else CREDENTIALS[key]
            variables[name if len(ids[name]) == 1 else key.upper().replace("-", "_")] = value
    return {"jenkins": CREDENTIALS, "gitlab": variables}


def differences(case: Case, number: int, jenkins: tuple[Outcome, Path], gitlab: tuple[Outcome, Path]) -> list[str]:
    observed = []
    problems = []
    for system, (outcome, trace_dir) in {"Jenkins": jenkins, "GitLab": gitlab}.items():
        traces = {name: content.decode() for name, content in read_tree(trace_dir).items()}
        builds = traces.pop(".cache", "").count("build")
        actual = ({name: trace.endswith("done\n") for name, trace in traces.items()}, outcome.is_success, builds)
        expected = (case.expected, all(case.expected.values()), number)
        if actual != expected:
            problems.append(f"{system}: stages, success and cached builds are {actual}, not {expected}\n{outcome.log[-1500:]}")
        settings = {f"settings of {name}": outcome.settings.get(name) for name in case.expected}
        observed.append({**traces, **settings, "artifacts": outcome.artifacts})
    return problems + [f"{key}:\nJenkins: {value}\nGitLab: {observed[1].get(key)}" for key, value in observed[0].items() if value != observed[1].get(key)]


def main() -> None:
    work, seed, count = Path(sys.argv[1]).resolve(), sys.argv[2], int(sys.argv[3])
    cases = [generate(random.Random(f"{seed}/{index}")) for index in range(count)]
    for index, case in enumerate(cases):
        create_repository(work / f"{index}/repository", case.document)
    runs = [(index, number) for index in range(count) for number in (1, 2)]

    def trace_dir(system: str, index: int, number: int) -> Path:
        return work / f"{index}/trace-{system}-{number}"

    def build(system: str, index: int, number: int) -> Build:
        trace_dir(system, index, number).mkdir()
        variables = {"TRACE": str(trace_dir(system, index, number))}
        return Build(work / f"{index}/repository", cases[index].ref, secrets_for(cases[index].document), work / f"{index}/state", variables)

    failed = set()
    for run, jenkins in zip(runs, run_jenkins([build("jenkins", *run) for run in runs]), strict=True):
        index, number = run
        gitlab = run_gitlab(build("gitlab", *run))
        for problem in differences(cases[index], number, (jenkins, trace_dir("jenkins", *run)), (gitlab, trace_dir("gitlab", *run))):
            print(f"seed {seed}, {work}/{index}/repository/ci.yaml, {cases[index].ref}, build {number}: {problem}", file=sys.stderr)
            failed.add(index)
        if number == 2 and index not in failed:
            shutil.rmtree(work / str(index))
    stages = Counter(is_passing for case in cases for is_passing in case.expected.values())
    print(f"{count - len(failed)} of {count} documents agree, with {stages[True]} passing and {stages[False]} failing stages")
    sys.exit(1 if failed else 0)


if __name__ == "__main__":
    main()
