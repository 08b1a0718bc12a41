"""The commands that choose a release, and write it to the repository of charts."""

import os
import sys
import time
from urllib.parse import parse_qs, urlsplit

from ..entry import entry
from ..servers import free_port, from_kit, serve_http, start_program
from ..trial import ROOT, Output, Trial
from . import documents, http_stub
from .chart_histories import (
    TRUSTED_KEYS,
    History,
    chart_file,
    commit_time,
    image_of,
    import_commits,
    log_line,
    long_history,
    pinned,
    tag_of,
    use_git,
    values_file,
)
from .oci_images import MANIFEST_TYPE, Image, names, new_repository, only, plain_http

VALUES = "charts/api/values.yaml"
RELEASES_PER_SERVICE = 10
TAGS_PER_PAGE = 1000
DEPLOYMENT_TEMPLATE = """apiVersion: apps/v1
kind: Deployment
metadata: {name: api}
spec:
  template:
    spec:
      containers:
        - name: app
          image: "{{ .Values.image.repository }}:{{ .Values.image.tag }}@{{ .Values.image.digest }}"
"""


def use_helm(trial: Trial) -> None:
    prefix = from_kit("oracles", "need_forge HELM kubernetes-helm", "$HELM", ":")
    trial.environment["PATH"] += f"{os.pathsep}{prefix}/bin"


def clone(trial: Trial) -> None:
    trial.run(["git", "clone", "--quiet", "charts.git", "charts"])


def cloned_history(trial: Trial, moving_tag: str | None = None) -> History:
    history = long_history(trial, moving_tag)
    clone(trial)
    return history


def expect_release(trial: Trial, values: str, number: int) -> None:
    trial.expect(image_of(number).digest in values, True, f"the values have release {number}")


@entry("helm-bump", "release, over Git's history", size=500, unit="releases")
def release(trial: Trial) -> None:
    image = f"{cloned_history(trial).repository}:{tag_of(trial.size + 1)}"

    trial.measure(["helm-bump", "release", plain_http(), f"--image={image}", "--bump=patch", VALUES, "charts/api/Chart.yaml"])

    expect_release(trial, (trial.directory / VALUES).read_text(), trial.size + 1)


@entry("helm-bump", "rollback, over Git's history", size=500, unit="releases")
def roll_back(trial: Trial) -> None:
    image = f"{cloned_history(trial).repository}:{tag_of(trial.size)}"

    trial.measure(["helm-bump", "rollback", plain_http(), f"--image={image}", VALUES])

    expect_release(trial, (trial.directory / VALUES).read_text(), trial.size - 1)


@entry("helm-bump", "rollback of a moving tag, over Git's history", size=500, unit="releases")
def roll_back_moving_tag(trial: Trial) -> None:
    image = f"{cloned_history(trial, 'stable').repository}:stable"

    trial.measure(["helm-bump", "rollback", plain_http(), f"--image={image}", VALUES])

    expect_release(trial, (trial.directory / VALUES).read_text(), trial.size - 1)


@entry("helm-bump", "status, over Git's history", size=500, unit="releases")
def status(trial: Trial) -> None:
    history = cloned_history(trial)

    environment = only(trial.measure(["helm-bump", "status", plain_http(), "charts"]).records())

    trial.expect((environment["tag"], len(environment["withdrawn"])), (tag_of(trial.size), history.withdrawn_count), "tag and withdrawals")


def import_services(trial: Trial) -> dict[str, str]:
    """Creates charts.git with a chart and an image for each service, released in any order. Returns the image of each."""
    use_git(trial)
    repositories = {name: new_repository() for name in names(trial, trial.size)}
    order = list(repositories) * RELEASES_PER_SERVICE
    trial.random.shuffle(order)

    commits = [TRUSTED_KEYS]
    logs = {name: ["version 1\n"] for name in repositories}
    for name in order:
        number = len(logs[name])
        logs[name].append(log_line(len(commits), "released", pinned(repositories[name], number)))
        files = {"Chart.yaml": chart_file(name, number), "values.yaml": values_file(repositories[name], number)}
        files["values.yaml.releases"] = "".join(logs[name])
        commits.append({f"{name}/{path}": text for path, text in files.items()})

    import_commits(trial.directory / "charts.git", commits)
    return repositories


@entry("helm-bump", "status of a repository in which each service has had ten releases, with a stand-in registry", size=10, unit="services")
def status_of_services(trial: Trial) -> None:
    services = import_services(trial)
    clone(trial)
    mirror = serve_tags(trial, [])
    registry = only(list({repository.split("/")[0] for repository in services.values()}))

    output = trial.measure(["helm-bump", "status", f"--registry-mirror={registry}={mirror}", f"--plain-http={mirror}", plain_http(), "charts"])

    trial.expect([len(environment["earlier"]) for environment in output.records()], [5] * trial.size, "earlier releases of each service")


@entry("helm-bump", "apply to a chart's defaults, for which Helm renders each environment", size=2, unit="environments")
def apply_beside_environments(trial: Trial) -> None:
    use_helm(trial)
    repository = "registry.lan/shop/api"
    trial.write("api/Chart.yaml", chart_file("api"))
    trial.write("api/templates/deployment.yaml", DEPLOYMENT_TEMPLATE)
    trial.write("api/values.yaml", values_file(repository, 1))
    for name in names(trial, trial.size):
        trial.write(f"api/values-{name}.yaml", f"replicas: {trial.random.randrange(1, 100)}\nregion: {name}\n")

    output = trial.measure(["helm-bump", "apply", "--render=always", f"--image={pinned(repository, 2)}", "api/values.yaml"])

    trial.expect(output.stderr.count("has no version of its own"), trial.size, "environments that follow")


@entry("helm-bump", "edit of an image that all services have, from a pipe", size=200, unit="services")
def edit_large_file(trial: Trial) -> None:
    services = (f"{name}:\n  replicas: 2\n  image:\n    repository: registry.lan/shop/api\n    tag: 1.0.0\n" for name in names(trial, trial.size))
    values = trial.write("values.yaml", "".join(services))

    output = trial.measure(["helm-bump", "edit", "--all", "--image=registry.lan/shop/api:1.1.0"], stdin=values)

    trial.expect(output.text().count("tag: 1.1.0"), trial.size, "new tags")


def expect_pushed(trial: Trial, output: Output, file_count: int) -> None:
    tip = trial.run(["git", "-C", "charts.git", "rev-parse", "main"]).text().strip()
    trial.expect((only(output.records("chart-push"))["commit"], len(output.records("change"))), (tip, file_count), "commit and changed files")


def chart_push(trial: Trial) -> list[str]:
    return ["chart-push", f"--repo={trial.directory}/charts.git", "--branch=main", "--message=update {files}"]


@entry("chart-push", "an edit of each chart", size=50, unit="charts")
def push_many_files(trial: Trial) -> None:
    use_git(trial)
    files = {f"{name}/values.yaml": values_file(f"registry.lan/shop/{name}", 1) for name in names(trial, trial.size)}
    import_commits(trial.directory / "charts.git", [files])

    output = trial.measure([*chart_push(trial), "--", "sed", "--in-place", "s/replicas: 3/replicas: 4/", *files])

    expect_pushed(trial, output, trial.size)


@entry("chart-push", "an edit of one file, with the history", size=500, unit="releases")
def push_with_history(trial: Trial) -> None:
    long_history(trial)

    output = trial.measure([*chart_push(trial), "--history", "--", "sed", "--in-place", "s/replicas: 3/replicas: 4/", "api/values.yaml"])

    expect_pushed(trial, output, 1)


def serve_tags(trial: Trial, tags: list[str]) -> str:
    """Starts a stand-in registry that lists these tags, and has every tag and digest. Returns its address."""
    positions = {tag: position for position, tag in enumerate(tags)}

    class Registry(http_stub.Handler):
        def do_GET(self) -> None:
            url = urlsplit(self.path)
            if not url.path.endswith("/tags/list"):
                self.respond(200, {})
                return

            last = parse_qs(url.query).get("last")
            start = positions[last[0]] + 1 if last else 0
            page = tags[start : start + TAGS_PER_PAGE]
            has_more = start + len(page) < len(tags)
            self.respond(200, {"tags": page}, {"link": f'<{url.path}?last={page[-1]}>; rel="next"'} if has_more else {})

        def do_HEAD(self) -> None:
            name = self.path.rsplit("/", 1)[1]
            digest = name if name.startswith("sha256:") else image_of(1).digest
            self.respond(200, image_of(1).manifest, {"content-type": MANIFEST_TYPE, "docker-content-digest": digest})

    return serve_http(trial, Registry).removeprefix("http://")


@entry("tag-watch", "the highest version, from a stand-in registry", size=5000, unit="tags")
def watch_many_tags(trial: Trial) -> None:
    suffixes = trial.random.choices(["", "-alpine", "-rc.1"], k=trial.size - 1)
    versions = [f"{1 + number // 1000}.{number // 10 % 100}.{number % 10}{suffix}" for number, suffix in enumerate([*suffixes, ""])]
    registry = serve_tags(trial, sorted(versions))

    choice = only(trial.measure(["tag-watch", f"--plain-http={registry}", f"{registry}/shop/api:1.0.0"]).records())

    trial.expect((choice["selected"], choice["candidates"] + sum(choice["skipped"].values())), (versions[-1], trial.size), "choice and tags")


@entry("tag-watch", "many images with a state file, from a stand-in registry", size=50, unit="images")
def watch_many_images(trial: Trial) -> None:
    registry = serve_tags(trial, [tag_of(number) for number in range(50)])
    images = [f"{registry}/shop/{name}:{tag_of(trial.random.randrange(50))}" for name in names(trial, trial.size)]

    output = trial.measure(["tag-watch", f"--plain-http={registry}", "--state=state", *images])

    trial.expect([choice["selected"] for choice in output.records()], [tag_of(49)] * trial.size, "choices")


@entry("tag-watch", "the newest image, from a registry", size=10, unit="images")
def watch_newest(trial: Trial) -> None:
    repository = new_repository()
    tags = [f"git-{trial.random.randbytes(4).hex()}" for _ in range(trial.size)]
    for number, tag in enumerate(tags):
        Image([], created=time.strftime("%Y-%m-%dT%H:%M:%S.5Z", time.gmtime(commit_time(number)))).push(repository, tag)

    choice = only(trial.measure(["tag-watch", plain_http(), "--strategy=newest", repository]).records())

    trial.expect((choice["selected"], choice["candidates"]), (tags[-1], trial.size), "choice and candidates")


def pushed_values(trial: Trial, chart: str) -> str:
    return trial.run(["git", "-C", "charts.git", "show", f"main:{chart}/values.yaml"]).text()


def serve_charts(trial: Trial) -> dict[str, object]:
    """Serves charts.git over HTTP. Returns the sections of the document that lead to it."""
    port = free_port()
    token = trial.random.randbytes(10).hex()
    trial.environment["CHARTS_TOKEN"] = token
    start_program(trial, [sys.executable, ROOT / "tests/standins/git_server.py", str(port), trial.directory, "oauth2", token], port)
    return {"endpoints": {"charts": f"http://127.0.0.1:{port}/charts.git"}, "logins": {"charts": {"token": "env:CHARTS_TOKEN"}}}


@entry("image-update", "a new release of each service, from the document to a stand-in for GitLab", size=2, unit="images")
def update_services(trial: Trial) -> None:
    services = import_services(trial)
    for repository in services.values():
        image_of(RELEASES_PER_SERVICE + 1).push(repository, tag_of(RELEASES_PER_SERVICE + 1))
    images = [{"name": repository, "file": f"{name}/values.yaml", "chart": f"{name}/Chart.yaml"} for name, repository in services.items()]
    document = documents.platform(trial, 7) | serve_charts(trial)
    document["image_updates"] = {"image": "registry.lan/updater:1", "images": images}

    trial.measure(["image-update", trial.write_json("platform.yaml", document)])

    for name in services:
        expect_release(trial, pushed_values(trial, name), RELEASES_PER_SERVICE + 1)


@entry("image-update", "a new release after a long history, from settings", size=500, unit="releases")
def update_after_history(trial: Trial) -> None:
    history = long_history(trial)
    images = [{"name": history.repository, "file": "api/values.yaml"}]
    trial.write_json("settings.json", {"endpoints": {"charts": str(history.path)}, "image_updates": {"images": images}})

    trial.measure(["image-update", "--settings=settings.json"])

    expect_release(trial, pushed_values(trial, "api"), trial.size + 1)
