"""A chart whose values helm-bump edits, and a Git repository that holds it."""

import fcntl
import os
import shutil
import subprocess

import yaml

from conformance import flatten

CHART = 'apiVersion: v2\nname: shop\nversion: 0.1.0\nappVersion: "1.0.0"\n'
VALUES = """\
api:
  image:
    repository: registry.lan/shop/api
    tag: "1.0.0"  # set by the pipeline
  replicas: 1
worker:
  image: registry.lan/shop/worker:1.0.0
web:
  tag: 1.0.0 # {"$imagepolicy": "flux:web:tag"}
"""
# The values that `generate_options` sets.
MANAGED = ("api/image/tag", "api/replicas", "api/logLevel", "worker/image", "web/tag")


def generate_options(rng):
    """Returns options that set every managed value, each in one of the possible ways."""

    def version():
        return rng.choice([f"{rng.randint(2, 99)}.{rng.randint(1, 99)}0", f"v2.{rng.randint(0, 99)}.1", str(rng.randint(10**7, 10**8))])

    return [
        rng.choice([["--set", f"api.image.tag={version()}"], ["--image", f"registry.lan/shop/api:{version()}"]]),
        rng.choice([["--set", f"worker.image=registry.lan/shop/worker:{version()}"], ["--all", "--image", f"registry.lan/shop/worker:{version()}"]]),
        rng.choice([["--set", f"web.tag={version()}"], ["--policy", f"flux:web=registry.lan/shop/web:{version()}"]]),
        ["--set", f"api.replicas={rng.randint(2, 9)}"],
        ["--create", *rng.choice([["--set", "api.logLevel=debug"], ["--set-literal", "api.logLevel="]])],
        ["--app-version", version()],
    ]


def bump_argv(verb, options):
    return ["helm-bump", verb, *(word for option in options for word in option), "values.yaml", "Chart.yaml"]


def managed_values(read):
    values = flatten(yaml.safe_load(read("values.yaml")))
    return {key: values[key] for key in MANAGED if key in values} | {"appVersion": yaml.safe_load(read("Chart.yaml"))["appVersion"]}


def foreign_lines(read):
    keys = {key.rsplit("/", 1)[-1] for key in MANAGED} | {"appVersion"}
    return {name: [line for line in read(name).splitlines() if line.split(":")[0].strip() not in keys] for name in ("values.yaml", "Chart.yaml")}


def with_foreign_lines(rng, values):
    return f"# Ask the shop team.\n\n{values}cache: {{size: {rng.randint(1, 99)}Mi}}   # tuned by hand\n"


def with_other_replicas(values):
    return values.replace("replicas: ", "replicas: 10")


class Repository:
    """A bare repository with the chart on main, and a person's clone of it."""

    def __init__(self, plugin, path):
        self.path, self.clone, self.temporary = path, plugin.work / "clone", plugin.work / "tmp"
        self.temporary.mkdir()
        identity = {f"GIT_{role}_{field}": "person@lan" for role in ("AUTHOR", "COMMITTER") for field in ("NAME", "EMAIL")}
        self.env = identity | {"GIT_CONFIG_GLOBAL": os.devnull, "TMPDIR": str(self.temporary)}
        plugin.env |= self.env
        self.git(plugin.work, "init", "-q", "-b", "main", self.clone)
        (self.clone / "values.yaml").write_text(VALUES)
        (self.clone / "Chart.yaml").write_text(CHART)
        self.git(self.clone, "add", ".")
        self.git(self.clone, "commit", "-qm", "Add the chart")
        self.template = plugin.work / "template.git"
        self.git(plugin.work, "clone", "-q", "--bare", "--template=", "--config=http.receivepack=true", self.clone, self.template)

    def git(self, directory, *args):
        return subprocess.check_output(["git", "-C", directory, *args], env=os.environ | self.env, text=True)

    def reset(self):
        shutil.rmtree(self.path, ignore_errors=True)
        shutil.copytree(self.template, self.path)

    def reader(self, branch):
        return lambda name: self.git(self.path, "show", f"{branch}:{name}")

    def commit_values(self, branch, edit):
        self.git(self.clone, "fetch", "-q", self.path, branch)
        self.git(self.clone, "reset", "-q", "--hard", "FETCH_HEAD")
        values = self.clone / "values.yaml"
        values.write_text(edit(values.read_text()))
        self.git(self.clone, "commit", "-qam", "Edit by hand")
        self.git(self.clone, "push", "-q", self.path, f"HEAD:refs/heads/{branch}")

    def await_children(self):
        """A push outlives a killed chart-push, and holds the lock of its clone."""
        for path in self.temporary.glob("chart-push-*/lock"):
            with path.open() as lock:
                fcntl.flock(lock, fcntl.LOCK_EX)
