"""Needs ZABBIX_6 and ZABBIX_7, the directories of two servers. Each is the other target of the other."""

import json
import os

from conformance import ChangeCommand, flatten

from ._connections import wait_until_answered
from ._zabbix import Zabbix

OPTIONS = {
    "--group": ["Kubernetes/{role}", "Racks/{rack}", "Linux"],
    "--template": ["Plain A", "Plain B"],
    "--tag": ["rack={rack}", "role={role}", "critical=", "query=a=b"],
    "--macro": ["{$RACK}={rack}", "{$LIMIT}=80", "{$BMC}=env:BMC"],
    "--interfaces": ["ipmi"],
}
SNMP_V3 = {"version": "3", "bulk": "0", "securityname": "monitor", "securitylevel": "2", "authpassphrase": "literal-secret", "privpassphrase": "{$P}"}
SETTINGS = {
    "name": "Node in rack 7", "description": "ask Kim", "ipmi_username": "monitor", "ipmi_password": "literal-secret", "ipmi_privilege": "4",
    "tls_accept": "5", "tls_issuer": "CN=ca", "inventory_mode": "0",
}


def is_manual(name):
    return "manual" in name.lower()


class _ZbxSync(ChangeCommand):
    kills = 3

    def __init__(self, command, work):
        super().__init__(command, work)
        self.servers = [Zabbix(os.environ[name]) for name in self.variables]
        for server in self.servers:
            for name in OPTIONS["--template"]:
                server.template(name)
        self.zabbix = self.servers[0]
        self.env["BMC"] = "literal-secret"

    def generate(self, rng):
        names = ["cp1", *rng.sample(["w1", "w2"], rng.randint(0, 2))]
        options = [[option, value] for option, values in OPTIONS.items() for value in values if rng.random() < 0.7]
        hosts = {name: {"ip": f"10.0.0.{rng.randint(2, 250)}", "labels": {"rack": rng.choice(["r1", "r2"])}} for name in names}
        return {"cluster": "prod", "hosts": hosts, "options": options}

    def omit(self, rng, document):
        hosts = {name: host for name, host in document["hosts"].items() if name == "cp1" or rng.random() < 0.5}
        return document | {"hosts": hosts, "options": rng.sample(document["options"], len(document["options"]) // 2)}

    def reset(self):
        for server in self.servers:
            if hosts := server.call("host.get", {"output": ["hostid"]}):
                server.call("host.delete", [host["hostid"] for host in hosts])
        self.zabbix = self.servers[0]
        for journal in self.work.glob("journal.json*"):
            journal.unlink()

    def argv(self, verb, document):
        self.env["TOKEN"] = self.zabbix.token
        argv = [self.command, verb, "--url", self.zabbix.url, "--token", "env:TOKEN"]
        argv += ["--journal", "journal.json"] if verb in ("apply", "undo") else []
        if verb == "undo":
            return [*argv, "--macro", "{$BMC}=env:BMC"]
        common = {
            "record": "host", "cluster": document["cluster"], "roles": ["worker", "etcd"], "bmc": {"address": "10.0.9.1", "kind": "ipmi"},
            "kubernetes": "1.35.0", "ssh": {"port": 22},
        }
        (self.work / "hosts").write_text("".join(json.dumps(common | host | {"name": name}) + "\n" for name, host in document["hosts"].items()))
        return [*argv, "--prune", "--interfaces", "agent,snmp", *(word for option in document["options"] for word in option), "hosts"]

    def invoke(self, verb, document, prefix=()):
        result = super().invoke(verb, document, prefix)
        if result.was_killed:
            wait_until_answered(int(self.zabbix.url.rsplit(":", 1)[1]))
        journals = "".join(path.read_text() for path in self.work.glob("journal.json*"))
        assert "literal-secret" not in result.stdout + result.stderr + journals, f"a secret is revealed{result}"
        return result

    def hosts(self):
        lists = ["selectParentTemplates", "selectTags", "selectMacros", "selectInterfaces", "selectInventory"]
        groups = "selectGroups" if self.zabbix.is_version_6 else "selectHostGroups"
        hosts = self.zabbix.call("host.get", dict.fromkeys(["output", groups, *lists], "extend"))
        return {host["host"]: {"groups": host.get("hostgroups")} | host for host in hosts}

    @staticmethod
    def entries(host):
        """Returns a host's lists, each entry by its name."""
        return {
            "groups": {group["name"].replace("/", " "): True for group in host["groups"]},
            "templates": {template["host"]: True for template in host["parentTemplates"]},
            "tags": {f"{tag['tag']}={tag['value']}": True for tag in host["tags"]},
            "macros": {one["macro"]: [one["type"], one.get("value")] for one in host["macros"] if not one["macro"].startswith("{$BAREPLANE_")},
        }

    def managed_state(self):
        state = {}
        for name, host in self.hosts().items():
            if not is_manual(name):
                for section, entries in self.entries(host).items():
                    state |= {f"{name}/{section}/{key}": value for key, value in entries.items() if not is_manual(key)}
                for one in host["interfaces"]:
                    if one["main"] == "1" and one["type"] != "4":
                        state |= {f"{name}/interface {one['type']}/address": one["ip"], f"{name}/interface {one['type']}/port": one["port"]}
        return state

    def is_in_plan(self, key, plan):
        host, _, name = key.split("/")
        return any(change["target"] == host and name in change["diff"].replace("/", " ") for change in plan.records("change"))

    def drift(self, rng, document):
        host = self.hosts()["cp1"]
        interface = {"interfaceid": rng.choice(host["interfaces"])["interfaceid"]}
        edits = [
            ("hostinterface.update", interface | {"ip": "10.9.9.9"}),
            ("hostinterface.update", interface | {"port": "1234"}),
            ("host.update", {"hostid": host["hostid"], "groups": [self.zabbix.group("Manual")]}),
            ("host.delete", [host["hostid"]]),
        ]
        macros = [one for one in host["macros"] if not one["macro"].startswith("{$BAREPLANE_")]
        edits += [("usermacro.update", {"hostmacroid": one["hostmacroid"], "type": "0", "value": "edited"}) for one in macros]
        self.zabbix.call(*rng.choice(edits))

    def add_foreign(self, rng):
        zabbix, host = self.zabbix, self.hosts()["cp1"]
        group, tags = zabbix.group("Manual"), [{"tag": tag["tag"], "value": tag["value"]} for tag in host["tags"]]
        marker = [{"macro": one["macro"], "value": one["value"]} for one in host["macros"] if one["macro"].startswith("{$BAREPLANE_")]
        zabbix.call("host.create", [
            {"host": "manual", "groups": [group]},
            {"host": "manual clone", "groups": [group], "tags": tags, "macros": marker},
            {"host": "manual staging", "groups": [group], "tags": [{"tag": "bareplane", "value": "staging"}]},
        ])
        proxies = zabbix.call("proxy.get", {})
        new_proxy = {"host": "proxy", "status": 5} if zabbix.is_version_6 else {"name": "proxy", "operating_mode": 0}
        proxy = proxies[0]["proxyid"] if proxies else zabbix.call("proxy.create", new_proxy)["proxyids"][0]
        settings = SETTINGS | ({"proxy_hostid": proxy} if zabbix.is_version_6 else {"monitored_by": 1, "proxyid": proxy})
        hostid = {"hostid": host["hostid"]}
        zabbix.call("host.update", hostid | settings | {"inventory": {"location": "Hall 2"}, "tags": [*tags, {"tag": "manual", "value": "yes"}]})
        zabbix.call("host.massadd", {"hosts": [hostid], "groups": [group], "templates": [zabbix.template("Manual template")]})
        for kind, value in enumerate(["text", "literal-secret", "path/to:key"]):
            zabbix.call("usermacro.create", hostid | {"macro": f"{{$MANUAL_{kind}}}", "type": kind, "value": value, "description": "by Kim"})
        interfaces = {one["type"]: {"interfaceid": one["interfaceid"]} for one in host["interfaces"]}
        zabbix.call("hostinterface.update", [interfaces["1"] | {"dns": "cp1.lan", "useip": 0}, interfaces["2"] | {"details": SNMP_V3}])
        further = hostid | {"useip": 1, "ip": "10.5.0.1", "dns": "", "port": "7"}
        zabbix.call("hostinterface.create", [further | {"type": 1, "main": 0}, further | {"type": 4, "main": 1}])
        zabbix.call("hostinterface.create", further | {"type": 2, "main": 0, "details": {"version": 1, "community": "literal-secret"}})

    def foreign_state(self):
        hosts = self.hosts()
        state = flatten({name: self.entries(host) for name, host in hosts.items() if is_manual(name)})
        host = hosts.get("cp1")
        if host:
            state |= {key: value for key, value in flatten(self.entries(host)).items() if is_manual(key)}
            state |= {name: host.get(name) for name in [*SETTINGS, "status", "proxy_hostid", "proxyid", "inventory"]}
            state |= {one["hostmacroid"]: one for one in host["macros"] if is_manual(one["macro"])}
            for one in host["interfaces"]:
                if one["main"] == "0" or one["type"] == "4":
                    state[f"interface {one['interfaceid']}"] = one
                elif one["type"] != "3":
                    state[f"interface {one['interfaceid']}"] = [one["dns"], one["useip"], one["details"]]
        return state

    def apply_as_other_owner(self, document):
        self.expect([0], "apply", document | {"cluster": "staging", "options": []})

    def switch_to_copy(self, document):
        journal = (self.work / "journal.json").read_text()
        self.zabbix = self.servers[1]
        self.expect([0], "apply", document)
        (self.work / "journal.json").write_text(journal)


class Zabbix7(_ZbxSync):
    variables = ("ZABBIX_7", "ZABBIX_6")
    examples = 2


class Zabbix6(_ZbxSync):
    variables = ("ZABBIX_6", "ZABBIX_7")
    examples = 1
