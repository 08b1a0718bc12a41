"""The base of kubeadm-init's and kubeadm-join's plug-ins: the real kubeadm writes a node's files into a tree.

A document is a map of the optional settings that it has.
"""

import json
import re
from pathlib import Path
from types import MappingProxyType

from conformance import TreeCommand, read_tree, run

KUBEADM = Path(__file__).parents[2] / "standins/kubeadm-tree"
KUBELET_CONFIG = "/var/lib/kubelet/config.yaml"
KUBELET_FLAGS = "/var/lib/kubelet/kubeadm-flags.env"
FOREIGN = {
    "/etc/kubernetes/manifests/agent.yaml": "apiVersion: v1\nkind: Pod\nmetadata: {name: agent}\n",
    "/etc/default/kubelet": "KUBELET_EXTRA_ARGS=--v=3\n",
}
# The values of the settings that reach every node. None is a default.
NODE_SETTINGS = {
    "version": ["1.34.1", "1.33.6"],
    "vip": ["10.77.0.101", "10.77.0.102"],
    "address": [41, 42],
    "service_cidr": ["10.100.0.0/16", "10.101.0.0/20"],
    "dns_domain": ["k8s.test", "svc.test"],
    "max_pods": [60, 90],
    "swap": ["no-swap", "limited-swap"],
    "socket": ["unix:///run/crio/crio.sock"],
    "kubelet": [{"serializeImagePulls": False}, {"shutdownGracePeriod": "2m", "readOnlyPort": 0}, {"evictionHard": {"memory.available": "1Gi"}}],
}


class KubeadmCommand(TreeCommand):
    verbs = ("check", "plan", "apply")
    exempt = MappingProxyType({"undo_target": "there is no undo: only `kubeadm reset` takes a node out of a cluster"})
    examples = 2
    kills = 3
    host = ""
    settings = MappingProxyType(NODE_SETTINGS)

    def clean_files(self):
        return {"/etc/hostname": f"{self.host}\n"}

    def generate(self, rng):
        chosen = {name: rng.choice(values) for name, values in self.settings.items() if rng.random() < 0.5}
        return chosen | {"max_pods": rng.choice(NODE_SETTINGS["max_pods"])}

    def omit(self, rng, document):
        omitted = rng.choice(sorted(document))
        return {name: value for name, value in document.items() if name != omitted}

    def is_reachable(self, old, new):
        return old == new

    def write_platform(self, document):
        def given(*names):
            return {name: document[name] for name in names if name in document}

        addresses = {"lb1": 11, "lb2": 12, "cp1": 21, "w1": 31}
        addresses[self.host] = document.get("address", addresses[self.host])
        roles = {"lb1": "lb", "lb2": "lb", "cp1": "control-plane", "w1": "worker"}
        network = {"node_cidrs": ["10.77.0.0/24"], "pod_cidr": "10.244.0.0/16", "service_cidr": "10.96.0.0/16", "vips": [document.get("vip", "10.77.0.100")]}
        platform = {
            "version": 1,
            "cluster": {"name": document.get("name", "lab"), "kubernetes": document.get("version", "1.34.3")} | given("max_pods", "swap"),
            "network": network | given("pod_cidr", "service_cidr", "dns_domain", "node_mask", "api_port", "api_name"),
            "load_balancing": {"vrid": 51, "interface": "eth0"},
            "hosts": [{"name": name, "roles": [roles[name]], "ip": f"10.77.0.{last}"} for name, last in addresses.items()],
        }
        (self.work / "platform.json").write_text(json.dumps(platform))

    def extra(self, api_version, kind, fields):
        (self.work / f"{kind}.json").write_text(json.dumps({"apiVersion": api_version, "kind": kind} | fields))
        return ["--extra", f"{kind}.json"]

    def kubelet_extra(self, document):
        return self.extra("kubelet.config.k8s.io/v1beta1", "KubeletConfiguration", document.get("kubelet", {}))

    def node_options(self, document):
        socket = ["--cri-socket", document["socket"]] if "socket" in document else []
        return ["--root", self.root, "--kubeadm", KUBEADM, *socket, *self.kubelet_extra(document)]

    def invoke(self, verb, document, prefix=()):
        """kubeadm outlives a killed command. It inherits the lock, so that its end can be waited for."""
        lock = self.work / "lock"
        result = super().invoke(verb, document, ["flock", "--no-fork", lock, *prefix])
        run(["flock", lock, "true"])
        return result

    def _expect_from_checks(self, statuses, document, message):
        """On a machine that is still untouched, check answers whether apply may start."""
        marks = self.root / "var/lib/bareplane/kubeadm"
        is_untouched = not any(path.exists() for path in (self.root / "etc/kubernetes", marks / "init", marks / "join"))
        self.expect([0] if is_untouched else statuses, "check", document, message)
        self.expect(statuses, "plan", document, message)

    def managed_state(self):
        """Keys and certificates differ with every run, so only their names and the servers count."""
        state = {}
        for path, content in read_tree(self.root).items():
            if path.endswith(".conf"):
                state[path] = re.findall(r"server: (.*)", content)
            elif path.endswith("/apiserver.crt"):
                state[path] = run(["openssl", "x509", "-noout", "-ext", "subjectAltName", "-in", self.root / path[1:]]).stdout
            elif path.startswith(("/etc/kubernetes/manifests/", "/var/lib/kubelet/")) and path not in FOREIGN:
                state[path] = content
        return state

    def edits(self):
        """Returns edits by hand: a file, a pattern and its replacement."""
        return [
            (KUBELET_CONFIG, r"maxPods: \d+", "maxPods: 250"),
            (KUBELET_CONFIG, r"mode: Webhook", "mode: AlwaysAllow"),
            (KUBELET_CONFIG, r"\Z", "podPidsLimit: 512\n"),
            (KUBELET_FLAGS, r"node-ip=[\d.]+", "node-ip=10.77.0.99"),
        ]

    def drift(self, rng, document):
        path, pattern, replacement = rng.choice(self.edits())
        self.write(path, re.sub(pattern, replacement, self.read(path), count=1))

    def add_foreign(self, rng):
        for path, content in FOREIGN.items():
            self.write(path, content)

    def foreign_state(self):
        return {path: content for path, content in read_tree(self.root).items() if path in FOREIGN}

    def every_setting(self, rng):
        """Each single setting that is added, changed or removed after the apply is a finding."""
        full = {name: rng.choice(values) for name, values in self.settings.items()}
        changed = [full | {name: value} for name, values in self.settings.items() for value in values if value != full[name]]
        removed = [{name: value for name, value in full.items() if name != omitted} for omitted in full]
        added = [{name: value} for name, value in full.items()]
        for applied, others in ((full, changed + removed), ({}, added)):
            self._state_after_clean_apply(applied)
            self.expect([0], "plan", applied)
            for other in others:
                self.expect([1], "plan", other, f"applied {applied}, and {other} passes")

    def every_edit(self, rng):
        """Each edit by hand is a finding until it is reverted."""
        document = self.generate(rng)
        self._state_after_clean_apply(document)
        self.add_foreign(rng)
        for path, pattern, replacement in self.edits():
            original = self.read(path)
            self.write(path, re.sub(pattern, replacement, original, count=1))
            self.expect([1], "plan", document, f"{pattern} in {path} was replaced, and passes")
            self.write(path, original)
        self.expect([0], "plan", document)

    laws = (*TreeCommand.laws, "every_setting", "every_edit")
