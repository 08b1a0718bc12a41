import json
import re

from conformance import TreeCommand

BLOCK = re.compile(r"(?ms)^# BEGIN bareplane lab\n(.*?)^# END bareplane lab\n")


class HostsRender(TreeCommand):
    examples = 10

    def clean_files(self):
        return {"/etc/hosts": "127.0.0.1 localhost\n"}

    def generate(self, rng):
        network = {"node_cidrs": ["10.77.0.0/24"], "pod_cidr": "10.244.0.0/16", "service_cidr": "10.96.0.0/16", "vips": ["10.77.0.100"]}
        optional = {"domain": rng.choice(["lan", "example.org"]), "api_name": "api.lan"}
        addresses = iter(rng.sample(range(2, 99), 9))
        names = {"lb1": "lb", "lb2": "lb", "cp1": "control-plane"} | {f"w{n}": "worker" for n in rng.sample(range(9), rng.randint(1, 4))}
        return {
            "version": 1,
            "cluster": {"name": "lab", "kubernetes": "1.36.3"},
            "network": network | {key: value for key, value in optional.items() if rng.random() < 0.7},
            "load_balancing": {"vrid": 51, "interface": "eth0"},
            "hosts": [{"name": name, "roles": [role], "ip": f"10.77.0.{next(addresses)}"} for name, role in names.items()],
        }

    def omit(self, rng, document):
        omitted = rng.choice(["domain", "api_name"])
        network = {key: value for key, value in document["network"].items() if key != omitted}
        return document | {"network": network, "hosts": document["hosts"][:-1]}

    def argv(self, verb, document):
        (self.work / "platform.json").write_text(json.dumps(document))
        return [self.command, verb, "--root", self.root, *([] if verb == "undo" else ["platform.json"])]

    def managed_state(self):
        lines = "".join(BLOCK.findall(self.read("/etc/hosts"))).splitlines()
        return {name: line.split()[0] for line in lines for name in line.split()[1:]}

    def drift(self, rng, document):
        address = rng.choice(document["hosts"])["ip"]
        self.write("/etc/hosts", self.read("/etc/hosts").replace(f"{address} ", rng.choice(["10.77.0.200 ", f"{address} extra "])))

    def add_foreign(self, rng):
        lines = f"# printers\n192.0.2.{rng.randint(1, 99)}\tprinter  # third floor\n"
        other_cluster = "# BEGIN bareplane other\n192.0.2.200 other1\n# END bareplane other\n"
        self.write("/etc/hosts", lines + self.read("/etc/hosts") + other_cluster)

    def foreign_state(self):
        return {"/etc/hosts": BLOCK.sub("", self.read("/etc/hosts"))}

    def apply_as_other_owner(self, document):
        self.write("/etc/hosts", self.read("/etc/hosts") + "# BEGIN bareplane other\n192.0.2.200 cp1\n# END bareplane other\n")

    def other_owner(self, rng):
        """The blocks of two clusters share the file, so a name that both claim is a finding, and the other block stays."""
        document = self.generate(rng)
        self.reset()
        self.apply_as_other_owner(document)
        foreign = self.foreign_state()
        applied = self.expect([1], "apply", document)
        assert [finding["check"] for finding in applied.failures()] == ["hosts-conflict"], applied
        assert self.foreign_state() == foreign
