"""Needs haproxy, keepalived, an interface eth0, and a CA certificate in $CA_FILE."""

import json
import os
import shutil

from conformance import TreeCommand, read_tree, require, run

from . import _platform

FOREIGN = ("/etc/systemd/system/haproxy.service.d/90-admin.conf", "/etc/kubernetes/manifests/etcd.yaml")


class LbApply(TreeCommand):
    """A document is a platform and the options of lb-render."""

    laws = (*TreeCommand.laws, "stale_files")
    verbs = ("plan", "apply", "undo")
    examples = 2

    def __init__(self, command, work):
        """keepalived accepts only a script in a directory of root's."""
        super().__init__(command, work)
        shutil.copy(shutil.which("ha-vipcheck"), work)
        (work / "haproxy").mkdir()

    def clean_files(self):
        return {}

    def generate(self, rng):
        platform = _platform.generate(rng)
        optional = {"check": {"mode": "script", "interval_ms": 1000}, "preempt": True, "advert_ms": 300}
        platform["load_balancing"] |= _platform.some(rng, optional) | {"ca_file": os.environ["CA_FILE"]}
        return platform, rng.choice([[], ["--static-pod", "--keepalived-image=keepalived:2"]])

    def omit(self, rng, document):
        platform, _ = document
        required = {key: platform["load_balancing"][key] for key in ("vrid", "interface", "ca_file")}
        return platform | {"load_balancing": required}, []

    def render(self, document, node="lb1"):
        platform, options = document
        rendered = run(["lb-render", "--node", node, "--tools-dir", self.work, "--run-dir", self.work, *options], stdin=json.dumps(platform))
        require(rendered.status == 0, f"the document is invalid{rendered}")
        (self.work / "files.ndjson").write_text(rendered.stdout)
        return ["--root", self.root, self.work / "files.ndjson"]

    def argv(self, verb, document):
        return [self.command, verb, *(["--root", self.root] if verb == "undo" else ["--prune", *self.render(document)])]

    def managed_state(self):
        return {path: content for path, content in read_tree(self.root).items() if path not in (*FOREIGN, "/etc/machine-id", "/etc/hostname")}

    def drift(self, rng, document):
        path = rng.choice(sorted(self.managed_state()))
        if rng.random() < 0.5:
            self.write(path, self.read(path) + "# edited\n")
        else:
            (self.root / path.lstrip("/")).unlink()

    def add_foreign(self, rng):
        for path in FOREIGN:
            self.write(path, f"# {rng.random()}\n")

    def foreign_state(self):
        return {path: self.read(path) for path in FOREIGN}

    def apply_as_other_owner(self, document):
        run([self.command, "apply", *self.render(document, "lb2")])

    def other_owner(self, rng):
        super().other_owner(rng)
        forced = run([self.command, "apply", "--force", "--prune", *self.render(self.generate(rng))])
        require(forced.status == 0 and " for lb1:" in self.read("/etc/haproxy/haproxy.cfg"), f"--force is refused{forced}")

    def stale_files(self, rng):
        """Without --prune they stay and are named, also without a journal. A part of a render removes nothing."""
        platform, _ = self.generate(rng)
        before = self._state_after_clean_apply((platform, ["--static-pod", "--keepalived-image=keepalived:2"]))
        shutil.rmtree(self.root / "var")
        pods = {path for path in before if "/manifests/" in path}
        for verb in ("apply", "plan"):
            result = run([self.command, verb, *self.render((platform, []))])
            require(result.status == 1 and {finding["file"] for finding in result.failures()} == pods, f"{pods} are not named{result}")
        first_record = (self.work / "files.ndjson").read_text().splitlines()[0]
        partial = run([self.command, "apply", "--prune", "--root", self.root], stdin=first_record)
        require(partial.status == 0 and pods <= set(self.managed_state()), f"a part of a render removed files{partial}")
