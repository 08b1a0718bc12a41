"""The target is the tree of a control plane that the real kubeadm has set up without optional settings."""

import json
import os
import re
import shutil
from types import MappingProxyType

from conformance import read_tree, run

from ._kubeadm import KUBEADM, KubeadmCommand

API_SERVER = "/etc/kubernetes/manifests/kube-apiserver.yaml"
CLUSTER_SETTINGS = {
    "max_pods": [60, 90],
    "swap": ["no-swap"],
    "image_repository": ["mirror.test/k8s", "mirror.test:5000"],
    "api_server": [{"flags": {"event-ttl": "2h"}}, {"extra_names": ["edge.test", "203.0.113.7"], "flags": {"enable-admission-plugins": "AlwaysPullImages"}}],
    "controller_manager": [{"flags": {"terminated-pod-gc-threshold": 100}}],
    "scheduler": [{"flags": {"bind-address": "0.0.0.0"}}, {"flags": {"v": 2}}],
    "etcd": [{"flags": {"quota-backend-bytes": 8589934592}}],
    "kubelet": [{"flags": {"housekeeping-interval": "15s"}}, {"flags": {"v": 2}}],
    "audit": ["off", {"level": "request"}, {"policy": {"rules": [{"level": "None"}]}, "log_path": "-"}],
    "oidc": [{"issuer_url": "https://id.test", "client_id": "a", "required_claims": {"a": "b", "c": "d"}}],
}
KUBELET_EXTRAS = [{"serializeImagePulls": False}, {"shutdownGracePeriod": "2m"}]


class KubeadmReconfigure(KubeadmCommand):
    exempt = MappingProxyType({"undo_target": "there is no undo: the earlier documents are applied instead"})
    host = "cp1"
    settings = MappingProxyType(CLUSTER_SETTINGS | {"kubelet_extra": KUBELET_EXTRAS})

    def is_reachable(self, old, new):
        return True

    def options(self, document):
        self.write_platform({"name": document.get("name", "lab")})
        platform = json.loads((self.work / "platform.json").read_text())
        platform["cluster"] |= {name: value for name, value in document.items() if name in CLUSTER_SETTINGS}
        (self.work / "platform.json").write_text(json.dumps(platform))
        extra = self.kubelet_extra({"kubelet": document.get("kubelet_extra", {})})
        # RSA keys take seconds to generate.
        return ["--root", self.root, "--encryption-algorithm", "ECDSA-P256", *extra, "platform.json"]

    def argv(self, verb, document):
        return [self.command, verb, "--kubeadm", os.environ["KUBEADM"], *self.options(document)]

    def initialise(self, name):
        saved = self.work / f"initialised-{name}"
        if not saved.exists():
            super().reset()
            result = run(["kubeadm-init", "apply", "--kubeadm", KUBEADM, *self.options({"name": name})], cwd=self.work)
            assert result.status == 0, result
            shutil.copytree(self.root, saved, symlinks=True)
        shutil.rmtree(self.root)
        shutil.copytree(saved, self.root, symlinks=True)

    def reset(self):
        self.initialise("lab")

    def apply_as_other_owner(self, document):
        self.initialise("other")

    def managed_state(self):
        """A hidden file is the draft of a killed run, which the kubelet ignores."""
        state = {path: content for path, content in super().managed_state().items() if "/." not in path}
        certificate = "/etc/kubernetes/pki/apiserver.crt"
        state[certificate] = sorted(re.findall(r"(?:DNS|Address):([^,\s]+)", state[certificate]))
        return state | {path: content for path, content in read_tree(self.root).items() if path == "/etc/kubernetes/audit/policy.yaml"}

    def edits(self):
        return [
            *super().edits(),
            (API_SERVER, r"mode=Node,RBAC", "mode=AlwaysAllow"),
            (API_SERVER, r"(?m)^    - --allow-privileged=true\n", ""),
            (API_SERVER, r"(?m)^    - --allow-privileged=true", r"\g<0>\n    - --token-auth-file=/tokens"),
        ]
