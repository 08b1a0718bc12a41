"""The registry, the Git server and the commands, as the teams use them in the current directory."""

import json
import os
import re
import subprocess
import time
import urllib.error
import urllib.request
from pathlib import Path
from typing import Any

from .model import Build

REGISTRY = os.environ["PLAIN_REGISTRY"]
GITEA = os.environ["GITEA_URL"]
CHARTS = f"{GITEA}/shop/charts.git"
REPOSITORY = "repos/shop/charts"
KEYS = Path("trusted-keys.pem").absolute()


def run(*argv: str, status: int = 0) -> subprocess.CompletedProcess[str]:
    result = subprocess.run(argv, capture_output=True, text=True, check=False, stdin=subprocess.DEVNULL)
    assert result.returncode == status, f"{' '.join(argv)}: status {result.returncode}, not {status}\n{result.stdout}{result.stderr}"
    return result


def records(result: subprocess.CompletedProcess[str]) -> list[Any]:
    return [json.loads(line) for line in result.stdout.splitlines()]


def git(clone: str, *args: str) -> str:
    return run("git", "-C", clone, *args).stdout.strip()


def api(method: str, path: str, body: object = None) -> Any:
    headers = {"Authorization": f"token {os.environ['GITEA_TOKEN']}", "Content-Type": "application/json"}
    data = None if body is None else json.dumps(body).encode()
    with urllib.request.urlopen(urllib.request.Request(f"{GITEA}/api/v1/{path}", data, headers, method=method)) as response:
        return json.loads(response.read() or "null")


def create_repository() -> None:
    api("POST", "user/repos", {"name": "charts", "default_branch": "main", "private": True})
    run("git", "config", "--global", "init.defaultBranch", "main")
    run("git", "config", "--global", "credential.helper", '!f() { echo username=shop; echo "password=$GITEA_TOKEN"; }; f')
    run("git", "clone", "-q", CHARTS, "person")


def merge_open_request(style: str) -> None:
    (request,) = api("GET", f"{REPOSITORY}/pulls?state=open")
    # Gitea answers 405 until it has tested the request for conflicts.
    for _ in range(600):
        try:
            api("POST", f"{REPOSITORY}/pulls/{request['number']}/merge", {"Do": style})
        except urllib.error.HTTPError as error:
            if error.code != 405:
                raise
            time.sleep(0.1)
        else:
            return
    raise AssertionError(f"{request['html_url']} cannot be merged")


def helm_bump(*args: str, push_options: tuple[str, ...] = ("--history",), branch: str = "main", status: int = 0) -> subprocess.CompletedProcess[str]:
    push = ["chart-push", "--repo", CHARTS, "--token", "env:GITEA_TOKEN", "--branch", branch, "-m", "{changes}", *push_options]
    return run(*push, "--", "helm-bump", *args, status=status)


def commit_to_import(text: str, parent: str | None) -> str:
    """Returns the input of git fast-import for a commit that changes only a file of notes."""
    header = f"commit refs/heads/main\ncommitter person <person@lan> {int(time.time())} +0000\ndata 5\nNotes\n"
    return header + (f"from {parent}\n" if parent else "") + f"M 100644 inline notes\ndata {len(text)}\n{text}\n"


def new_key(name: str) -> str:
    """Writes NAME.key, and returns its public key."""
    run("openssl", "genpkey", "-algorithm", "EC", "-pkeyopt", "ec_paramgen_curve:P-256", "-out", f"{name}.key")
    return run("openssl", "pkey", "-in", f"{name}.key", "-pubout").stdout


def publish(image: str, tag: str, key: str, number: int) -> Build:
    Path("app").mkdir(exist_ok=True)
    Path("app/Dockerfile").write_text(f"FROM scratch\nCOPY Dockerfile /\nLABEL build={number}\n")
    run("img-build", "--source-date-epoch", "1700000000", "-o", "oci:image:1", "app")
    return Build(tag, records(run("img-push", "--sign-key", f"{key}.key", "oci:image:1", f"{image}:{tag}"))[0]["digest"])


def manifest_request(method: str, image: str, digest: str) -> bool:
    url = f"http://{REGISTRY}/v2/{image.removeprefix(f'{REGISTRY}/')}/manifests/{digest}"
    try:
        urllib.request.urlopen(urllib.request.Request(url, headers={"Accept": "application/vnd.oci.image.manifest.v1+json"}, method=method)).close()
    except urllib.error.HTTPError as error:
        if error.code != 404:
            raise
        return False
    return True


def pull(image: str, digest: str) -> None:
    run("skopeo", "--insecure-policy", "copy", "--quiet", "--src-tls-verify=false", f"docker://{image}@{digest}", "dir:pulled")


def rendered_image(chart: str, values: str) -> str:
    (image,) = re.findall(r'image: "(.*)"', run("helm", "template", f"person/{chart}", "-f", f"person/{values}").stdout)
    return str(image)
