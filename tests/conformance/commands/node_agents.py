import json
from types import MappingProxyType

from conformance import TreeCommand
from conformance.tree import read_tree

FOREIGN = ("/etc/hostname", "/etc/machine-id", "/etc/zabbix/", "/etc/systemd/system/zabbix-agent.service.d/10-", "/etc/bareplane/platform.yaml")


class NodeAgents(TreeCommand):
    examples = 5
    exempt = MappingProxyType({"other_owner": "a host belongs to one cluster, and cluster-up refuses a host of another"})

    def clean_files(self):
        return {"/etc/zabbix/zabbix_agentd.conf": "Server=127.0.0.1\n"}

    def generate(self, rng):
        secret = self.work / f"secret-{rng.randrange(3)}"
        secret.write_text(secret.name[-1] * 64)
        login = {"user": rng.choice(["ship", "a b%$"]), "password": f"file:{secret}"}
        return {
            "version": 1,
            "cluster": {"name": "lab", "kubernetes": "1.36.3"},
            "network": {"node_cidrs": ["10.77.0.0/24"], "pod_cidr": "10.244.0.0/16", "service_cidr": "10.96.0.0/16"},
            "hosts": [{"name": "cp1", "roles": ["control-plane", "etcd"], "ip": "10.77.0.21", "bmc": {"address": "10.78.0.21"}}],
            "endpoints": {"zabbix": {"server": f"zabbix.lan:{rng.randint(10051, 10059)}", "api": "https://zabbix.lan"}, "elasticsearch": ["https://es.lan"]},
            "logins": {"zabbix": {"token": "env:UNUSED"}, "bmc": login},
            "monitoring": {"psk": f"file:{secret}"},
            "logging": {"shipper": login} if rng.random() < 0.7 else {},
        }

    def omit(self, rng, document):
        omitted = rng.choice(["monitoring", "logging"])
        return {key: value for key, value in document.items() if key != omitted}

    def argv(self, verb, document):
        (self.work / "platform.json").write_text(json.dumps(document))
        return [self.command, verb, "--root", self.root, *([] if verb == "undo" else ["platform.json"])]

    def managed_state(self):
        return {path: state for path, state in read_tree(self.root).items() if not path.startswith(FOREIGN)}

    def drift(self, rng, document):
        path = rng.choice(sorted(self.managed_state()))
        self.write(path, self.read(path) + "# edited\n")

    def add_foreign(self, rng):
        self.write("/etc/systemd/system/zabbix-agent.service.d/10-limits.conf", f"[Service]\nLimitNOFILE={rng.randint(1024, 4096)}\n")
        self.write("/etc/bareplane/platform.yaml", "version: 1\n")

    def foreign_state(self):
        return {path: state for path, state in read_tree(self.root).items() if path.startswith(FOREIGN)}
