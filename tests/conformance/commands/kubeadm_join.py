import json

from conformance import run

from ._kubeadm import KubeadmCommand


class KubeadmJoin(KubeadmCommand):
    host = "w1"

    def __init__(self, command, work):
        super().__init__(command, work)
        # A worker's version is that of its packages, which the tree has before the join.
        self.settings = {name: values for name, values in self.settings.items() if name != "version"}
        self.pins = {}
        for name in ("ours", "theirs"):
            (work / name).mkdir()
            key = ["-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-keyout", "ca.key"]
            run(["openssl", "req", "-x509", *key, "-subj", "/CN=kubernetes", "-out", "ca.crt"], cwd=work / name)
            self.pins[name] = run([command, "ca-hash", work / name / "ca.crt"]).stdout.strip()

    def clean_files(self):
        return super().clean_files() | {"/var/lib/dpkg/status": "Package: kubelet\nStatus: install ok installed\nVersion: 1.34.3-1.1\n"}

    def argv(self, verb, document):
        """The cluster is as the document says."""
        self.write_platform(document)
        owner = document.get("owner", "ours")
        self.env["CLUSTER"] = str(self.work / owner)
        render = ["kubeadm-init", "render", "--host", "cp1", "--encryption-algorithm", "ECDSA-P256", *self.kubelet_extra(document), "platform.json"]
        (self.work / owner / "kubeadm.yaml").write_text(run(render, cwd=self.work).stdout.split("---\n", 1)[1])
        credentials = {"endpoint": f"{document.get('vip', '10.77.0.100')}:6443", "ca_cert_hash": self.pins[owner], "token": "abcdef.0123456789abcdef"}
        (self.work / "credentials.json").write_text(json.dumps(credentials))
        return [self.command, verb, "--credentials", "credentials.json", *self.node_options(document), "platform.json"]

    def edits(self):
        return [*super().edits(), ("/var/lib/dpkg/status", r"1\.34\.3", "1.34.4")]

    def managed_state(self):
        return super().managed_state() | {"packages": self.read("/var/lib/dpkg/status")}

    def apply_as_other_owner(self, document):
        self.expect([0], "apply", document | {"owner": "theirs"})
