import hashlib
import json
from pathlib import Path
from types import MappingProxyType

from conformance import require, run

from . import _platform
from ._files import ManifestCommand

EXAMPLES = Path(__file__).parents[2] / "fixtures/examples"


class _CalicoCidr(ManifestCommand):
    """`set` prints the manifest, so applying is `set >new && mv new manifest`."""

    laws = (*ManifestCommand.laws, "live_pool")
    exempt = MappingProxyType({**ManifestCommand.exempt, "interruption": "set only prints, and writes no file"})
    examples = 6

    def clean_files(self):
        return {"calico.yaml": (EXAMPLES / self.example).read_text()}

    def generate(self, rng):
        document = _platform.generate(rng)
        # Calico has no IP in IP for IPv6.
        if "pod_cidr6" in document["network"]:
            document["cluster"]["cni"]["encap"] = rng.choice(["none", "vxlan", "vxlan-cross-subnet"])
        return document

    def omit(self, rng, document):
        return _platform.omit(rng, document)

    def is_reachable(self, old, new):
        return "pod_cidr6" in new["network"] or "pod_cidr6" not in old["network"]

    def argv(self, verb, document):
        (self.work / "platform.json").write_text(json.dumps(document))
        arguments = ["--platform", "platform.json", "deploy/calico.yaml"]
        if verb == "plan":
            return [self.command, "plan", *arguments]
        # A refusal has no output, so plan supplies its findings.
        return ["sh", "-c", 'if "$0" set "$@" >new; then mv new "$3"; else "$0" plan "$@"; fi', self.command, *arguments]

    def is_in_plan(self, key, plan):
        """The plan has the hash of the whole file."""
        written = hashlib.sha256((self.directory / "calico.yaml").read_bytes()).hexdigest()
        return [change["after_sha256"] for change in plan.records("change")] == [written]

    def drift(self, rng, document):
        self.replace("calico.yaml", document["network"]["pod_cidr"], "10.200.0.0/16")

    def add_foreign(self, rng):
        config = f"---\n# Not Calico's.\napiVersion: v1\nkind: ConfigMap\ndata: {{cidr: 10.{rng.randint(1, 9)}.0.0/16}}\n"
        (self.directory / "calico.yaml").write_text(self.text("calico.yaml") + config)

    def foreign_state(self):
        return {"config": self.text("calico.yaml").partition("# Not Calico's.")[2]}

    def live_pool(self, rng):
        """Calico ignores the manifest once it has a pool, so a difference from that pool fails. Other pools may differ."""
        document = _platform.generate(rng)
        document["cluster"]["cni"] = {"calico": "v3.31.7", "encap": "vxlan"}
        self._state_after_clean_apply(document)
        spec = {"cidr": document["network"]["pod_cidr"], "blockSize": 26, "vxlanMode": "Always"}
        extra = {"metadata": {"name": "extra"}, "spec": {"cidr": "10.1.0.0/16", "ipipMode": "Always"}}
        for difference in ({}, {"cidr": "10.200.0.0/16"}, {"blockSize": 24}):
            pools = json.dumps({"items": [extra, {"metadata": {"name": "default-ipv4-ippool"}, "spec": spec | difference}]})
            for verb in ("check", "plan", "set"):
                result = run([self.command, verb, "--pools=-", "--platform=platform.json", "deploy/calico.yaml"], cwd=self.work, stdin=pools)
                require(result.status == bool(difference), f"the pool differs in {difference}{result}")


class DaemonSet(_CalicoCidr):
    example = "calico.yaml"

    def managed_state(self):
        """The variables in effect, without those that have Calico's default."""
        defaults = {"Never", "26", "122", "first-found"}
        daemon_set = next(item for item in self.load("calico.yaml") if item["kind"] == "DaemonSet")
        variables = daemon_set["spec"]["template"]["spec"]["containers"][0]["env"]
        return {item["name"]: item["value"] for item in variables if item.get("value", "Never") not in defaults}


class Operator(_CalicoCidr):
    example = "custom-resources.yaml"

    def managed_state(self):
        network = self.load("calico.yaml")[0]["spec"]["calicoNetwork"]
        pools = {f"{index}/{key}": value for index, pool in enumerate(network.pop("ipPools")) for key, value in pool.items()}
        # An IPv6 pool has no encapsulation by default.
        return {"1/encapsulation": "None"} | network | pools
