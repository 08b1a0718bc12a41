import json
import re
from pathlib import Path

from conformance import TreeCommand, read_tree, require

KEY = Path(__file__).parents[2] / "fixtures/examples/kubernetes.asc"
PIN = "/etc/apt/preferences.d/kubernetes"
OTHER_PIN = "\nPackage: helm\nPin: version 3.*\nPin-Priority: 900\n"
OTHER_REPO = "\n[tools]\nbaseurl=https://tools.test/el9\ngpgcheck=0\n"


class _RepoSetup(TreeCommand):
    """--mirror is always given, because a source keeps its mirror without it. --repos only selects."""

    examples = 3
    os_release = ""

    def clean_files(self):
        return {"/etc/os-release": self.os_release}

    def generate(self, rng):
        optional = {"host_version": rng.choice(["1.33.2", "1.33.5"]), "minor": rng.choice(["1.32", "1.35"])}
        return {
            "version": rng.choice(["1.34.1", "1.34.3", "1.33.7"]),
            "mirror": rng.choice(["https://docker.mirror.test", "http://docker.cache.test:3142/k8s/"]),
        } | {name: value for name, value in optional.items() if rng.random() < 0.5}

    def omit(self, rng, document):
        return {name: document[name] for name in ("version", "mirror")}

    def argv(self, verb, document):
        if verb == "undo":
            return [self.command, verb, "--root", self.root]
        host = {"name": "cp1", "roles": ["control-plane"], "ip": "10.77.0.21", "kubernetes": document.get("host_version")}
        platform = {
            "version": 1,
            "cluster": {"name": "lab", "kubernetes": document["version"]},
            "network": {"node_cidrs": ["10.77.0.0/24"], "pod_cidr": "10.244.0.0/16", "service_cidr": "10.96.0.0/16"},
            "hosts": [host],
        }
        (self.work / "platform.json").write_text(json.dumps(platform))
        options = ["--repos", "kubernetes,docker", "--key", KEY, "--docker-key", KEY, "--mirror", document["mirror"]]
        minor = ["--minor", document["minor"]] if "minor" in document else []
        return [self.command, verb, "--root", self.root, *options, *minor, "platform.json"]

    def managed_state(self):
        files = {path: content for path, content in read_tree(self.root).items() if re.search(r"kubernetes|docker", path)}
        return {path: content.replace(OTHER_PIN, "").replace(OTHER_REPO, "") for path, content in files.items()}

    def drift(self, rng, document):
        path, pattern, replacement = rng.choice(self.edits)
        self.write(path, re.sub(pattern, replacement, self.read(path), count=1))

    def apply_as_other_owner(self, document):
        """The machine has joined a cluster of another version."""
        self.expect([0], "apply", {"version": "1.31.4", "mirror": document["mirror"]})
        self.write("/etc/kubernetes/kubelet.conf", "kind: Config\n")


class Apt(_RepoSetup):
    os_release = 'ID=debian\nVERSION_ID="12"\nVERSION_CODENAME=bookworm\n'
    edits = (
        ("/etc/apt/sources.list.d/kubernetes.sources", r"v1\.\d+", "v1.29"),
        ("/etc/apt/sources.list.d/docker.sources", r"bookworm", "bullseye"),
        (PIN, r"999", "100"),
        ("/etc/apt/keyrings/kubernetes-apt-keyring.asc", r"BEGIN", "BEGUN"),
    )
    laws = (*TreeCommand.laws, "joined_node", "shared_keyring", "rival_pin")

    def add_foreign(self, rng):
        self.write("/etc/apt/sources.list.d/company.list", "deb https://apt.company.test/ kubernetes-tools main\n")
        self.write(PIN, self.read(PIN) + OTHER_PIN)

    def foreign_state(self):
        return {"source": self.read("/etc/apt/sources.list.d/company.list"), "pin": OTHER_PIN in self.read(PIN)}

    def joined_node(self, rng):
        """A joined node keeps its patch version too, unless --force is given."""
        document = self.omit(rng, self.generate(rng))
        before = self._state_after_clean_apply(document)
        self.write("/etc/kubernetes/kubelet.conf", "kind: Config\n")
        self.write("/var/lib/dpkg/status", f"Package: kubelet\nStatus: install ok installed\nVersion: {document['version']}-1.1\n")
        self.expect([0], "apply", document)
        other = document | {"version": rng.choice([document["version"] + "0", "1.35.0", "1.32.9"])}
        refused = self.expect([1], "apply", other)
        require([finding["check"] for finding in refused.failures()] == ["kubernetes-version"], f"another finding{refused}")
        require(before.items() <= self.managed_state().items(), "a refused apply changed files")
        require(self.invoke("apply", other, ["sh", "-c", '"$@" --force', "-"]).status == 0, "--force is refused")
        require(f"version {other['version']}-*" in self.read(PIN), "--force did not change the pin")

    def shared_keyring(self, rng):
        """The key does not replace a keyring that another repository uses too."""
        self.reset()
        self.write("/etc/apt/keyrings/all.asc", "the mirror's keys\n")
        sources = ["https://mirror.test/debian bookworm main", "https://mirror.test/core:/stable:/v1.34/deb/ /"]
        self.write("/etc/apt/sources.list", "".join(f"deb [signed-by=/etc/apt/keyrings/all.asc] {source}\n" for source in sources))
        self.expect([0], "apply", self.generate(rng))
        require(self.read("/etc/apt/keyrings/all.asc") == "the mirror's keys\n", "the shared keyring was replaced")

    def rival_pin(self, rng):
        """A stronger pin of another version is left to the administrator."""
        self.reset()
        self.write("/etc/apt/preferences.d/10-old", "Package: kubelet\nPin: version 1.30.*\nPin-Priority: 1001\n")
        applied = self.expect([1], "apply", self.generate(rng))
        require([finding["file"] for finding in applied.failures()] == ["/etc/apt/preferences.d/10-old"], f"another finding{applied}")


class Dnf(_RepoSetup):
    os_release = 'ID=rocky\nID_LIKE="rhel"\nVERSION_ID="9.4"\n'
    repo = "/etc/yum.repos.d/kubernetes.repo"
    edits = ((repo, r"v1\.\d+", "v1.29"), (repo, r"gpgcheck=1", "gpgcheck=0"), (repo, r"enabled=1", "enabled=0"), (repo, r"exclude=.*", "exclude="))
    laws = (*TreeCommand.laws, "old_section")

    def add_foreign(self, rng):
        self.write(self.repo, self.read(self.repo) + OTHER_REPO)

    def foreign_state(self):
        return {"section": OTHER_REPO in self.read(self.repo)}

    def old_section(self, rng):
        """The section of the frozen repository is reused, with the administrator's exclusions."""
        self.reset()
        self.write(self.repo, "[kubernetes]\nbaseurl=https://packages.cloud.google.com/yum/repos/kubernetes-el7-x86_64\nexclude=cri-o\n")
        self.expect([0], "apply", self.generate(rng))
        text = self.read(self.repo)
        require(text.count("[kubernetes]") == 1 and "google" not in text and "enabled=0" not in text, f"dnf reads the old section:\n{text}")
        require("exclude=cri-o kubelet" in text, f"an exclusion was lost:\n{text}")
