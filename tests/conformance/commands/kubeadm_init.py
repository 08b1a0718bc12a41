from types import MappingProxyType

from ._kubeadm import NODE_SETTINGS, KubeadmCommand

API_SERVER = "/etc/kubernetes/manifests/kube-apiserver.yaml"


def flag(name, *values):
    return [{"extraArgs": [{"name": name, "value": value}]} for value in values]


# Settings that a node's files show.
TRACEABLE = NODE_SETTINGS | {
    "name": ["east", "west"],
    "pod_cidr": ["10.200.0.0/16", "10.201.0.0/16"],
    "node_mask": [23, 22],
    "api_port": [7443, 8443],
    "endpoint": ["api.east.test", "api.west.test"],
    "apiServer": [
        *flag("authentication-config", "/etc/kubernetes/pki/a.yaml", "/etc/kubernetes/pki/b.yaml"),
        *flag("enable-admission-plugins", "NodeRestriction,AlwaysPullImages"),
        {"extraVolumes": [{"name": "audit", "hostPath": "/var/log/audit", "mountPath": "/audit", "pathType": "DirectoryOrCreate"}]},
        {"extraEnvs": [{"name": "GOGC", "value": "50"}]},
    ],
    "controllerManager": flag("terminated-pod-gc-threshold", "100", "200"),
    "scheduler": flag("bind-address", "0.0.0.0", "10.77.0.21"),
    "etcd": [{"local": local} for local in [*flag("quota-backend-bytes", "8589934592"), {"dataDir": "/srv/etcd"}]],
    "registration": [{"kubeletExtraArgs": [{"name": "node-labels", "value": f"zone={zone}"}]} for zone in "ab"],
}
# Settings whose removal only the record of the apply shows, in a tree.
RECORDED = {
    "api_name": ["k8s.east.test", "k8s.west.test"],
    "san": ["203.0.113.7", "edge.test"],
    "image_repository": ["mirror.test/k8s", "mirror.test:5000"],
    "validity": ["720h", "1440h"],
    "proxy": [{"mode": "nftables"}, {"mode": "ipvs"}],
}


class KubeadmInit(KubeadmCommand):
    host = "cp1"
    settings = MappingProxyType(TRACEABLE | RECORDED)

    def argv(self, verb, document):
        self.write_platform(document)
        options = {"endpoint": "--endpoint", "san": "--san", "image_repository": "--image-repository", "validity": "--certificate-validity"}
        args = [arg for name, option in options.items() if name in document for arg in (option, document[name])]
        components = {name: document[name] for name in ("apiServer", "controllerManager", "scheduler", "etcd") if name in document}
        args += self.extra("kubeadm.k8s.io/v1beta4", "ClusterConfiguration", components)
        args += self.extra("kubeadm.k8s.io/v1beta4", "InitConfiguration", {"nodeRegistration": document.get("registration", {})})
        if "proxy" in document:
            args += self.extra("kubeproxy.config.k8s.io/v1alpha1", "KubeProxyConfiguration", document["proxy"])
        # RSA keys take seconds to generate.
        return [self.command, verb, "--encryption-algorithm", "ECDSA-P256", *self.node_options(document), *args, "platform.json"]

    def edits(self):
        return [
            *super().edits(),
            (API_SERVER, r"mode=Node,RBAC", "mode=AlwaysAllow"),
            (API_SERVER, r"(?m)^    - --allow-privileged=true", r"\g<0>\n    - --token-auth-file=/tokens"),
            (API_SERVER, r"kube-apiserver:v[\d.]+", "kube-apiserver:v1.35.0"),
            ("/etc/kubernetes/manifests/etcd.yaml", r"--client-cert-auth=true", "--client-cert-auth=false"),
        ]

    def apply_as_other_owner(self, document):
        self.expect([0], "apply", document | {"name": "other"})


class WithoutRecord(KubeadmInit):
    """A node that an earlier release, or kubeadm alone, has set up."""

    laws = ("every_setting", "every_edit")
    examples = 1
    settings = MappingProxyType(TRACEABLE)

    def invoke(self, verb, document, prefix=()):
        (self.root / "var/lib/bareplane/kubeadm/settings.json").unlink(missing_ok=True)
        return super().invoke(verb, document, prefix)
