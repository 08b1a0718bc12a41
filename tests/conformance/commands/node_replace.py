"""The worker w1 in real API servers: $CLUSTER_A and $CLUSTER_B are directories of tests/servers/controlplane.sh.

No kubelet and no controller runs, so a pod without a grace period goes at once, and none comes back.
"""

import http.client
import json
import os
import re
import shutil
import ssl
from pathlib import Path

from conformance import ChangeCommand, require

PODS = "/api/v1/namespaces/default/pods"
NODE = "w1.dc.test"


class Cluster:
    def __init__(self, directory):
        self.kubeconfig = Path(directory, "super-admin.conf")
        context = ssl.create_default_context(cafile=f"{directory}/pki/ca.crt")
        context.load_cert_chain(f"{directory}/pki/admin.pem")
        self.connection = http.client.HTTPSConnection(re.search(r"server: https://(.*)", self.kubeconfig.read_text())[1], context=context, timeout=60)

    def call(self, method, path, body=None):
        content_type = "application/merge-patch+json" if method == "PATCH" else "application/json"
        self.connection.request(method, path, body and json.dumps(body), {"Content-Type": content_type})
        response = self.connection.getresponse()
        reply = json.load(response)
        assert response.status < 300, reply
        return reply

    def add_node(self, name, address):
        self.call("POST", "/api/v1/nodes", {"metadata": {"name": name}})
        status = {"addresses": [{"type": "InternalIP", "address": address}], "conditions": [{"type": "Ready", "status": "True"}]}
        self.call("PATCH", f"/api/v1/nodes/{name}/status", {"status": status})

    def add_pod(self, name, node, owner="ReplicaSet", grace=0):
        owners = [{"apiVersion": "apps/v1", "kind": owner, "name": "app", "uid": "1", "controller": True}]
        spec = {"nodeName": node, "terminationGracePeriodSeconds": grace, "containers": [{"name": "c", "image": "none"}]}
        self.call("POST", PODS, {"metadata": {"name": name, "ownerReferences": owners}, "spec": spec})

    def reset(self, network="10.77.0"):
        self.call("DELETE", PODS, {"gracePeriodSeconds": 0})
        self.call("DELETE", "/api/v1/nodes")
        self.add_node("cp1.dc.test", f"{network}.21")
        self.add_node(NODE, f"{network}.31")
        self.add_pod("web", NODE)

    def state(self):
        nodes = {f"node/{node['metadata']['name']}": node["spec"].get("unschedulable", False) for node in self.call("GET", "/api/v1/nodes")["items"]}
        return nodes | {f"pod/{pod['metadata']['name']}": pod["spec"]["nodeName"] for pod in self.call("GET", PODS)["items"]}


class NodeReplace(ChangeCommand):
    # undo only applies to an unfinished run, which the laws below set up themselves.
    verbs = ("plan", "apply")
    examples = 2
    managed = (f"node/{NODE}", "pod/web", "pod/late")

    def __init__(self, command, work):
        super().__init__(command, work)
        self.own, self.other = Cluster(os.environ["CLUSTER_A"]), Cluster(os.environ["CLUSTER_B"])
        self.cluster = self.own

    def generate(self, rng):
        optional = {"domain": "dc.test", "options": rng.choice([["--force", "--if-on", "warn"], ["--grace", "0"]])}
        return {"node": rng.choice(["w1", NODE, "W1.DC.test.", "10.77.0.31"])} | {name: value for name, value in optional.items() if rng.random() < 0.5}

    def omit(self, rng, document):
        return {"node": document["node"]}

    def reset(self):
        self.cluster = self.own
        self.cluster.reset()
        shutil.rmtree(self.work / "journal", ignore_errors=True)

    def argv(self, verb, document):
        platform = {
            "version": 1,
            "cluster": {"name": "lab", "kubernetes": "1.34.3"},
            "network": {"node_cidrs": ["10.77.0.0/24"], "pod_cidr": "10.244.0.0/16", "service_cidr": "10.96.0.0/16", "domain": document.get("domain")},
            "hosts": [{"name": name, "roles": [role], "ip": f"10.77.0.{last}"} for name, role, last in (("cp1", "control-plane", 21), ("w1", "worker", 31), ("w2", "worker", 32))],
        }
        (self.work / "platform.json").write_text(json.dumps(platform))
        options = ["--node", document["node"], "--kubeconfig", self.cluster.kubeconfig, "--journal", "journal", *document.get("options", [])]
        return [self.command, verb, *options, "platform.json"]

    def managed_state(self):
        return {key: value for key, value in self.cluster.state().items() if key in self.managed}

    def add_foreign(self, rng):
        self.cluster.add_node("w10.dc.test", "10.77.0.40")
        self.cluster.add_pod("neighbour", "w10.dc.test")
        self.cluster.add_pod("agent", NODE, owner="DaemonSet")

    def foreign_state(self):
        return {key: value for key, value in self.cluster.state().items() if key not in self.managed}

    def apply_as_other_owner(self, document):
        self.cluster.reset(network="10.88.0")

    def stop_while_draining(self, document):
        """Leaves a journal of an unfinished run, and a cordoned node."""
        self.reset()
        self.cluster.add_pod("late", NODE, grace=3600)
        self.expect([3], "apply", {"node": document["node"], "options": ["--timeout", "1s"]})
        require(self.managed_state().get(f"node/{NODE}"), "the node was not cordoned")
        self.cluster.call("DELETE", f"{PODS}/late", {"gracePeriodSeconds": 0})

    def drift(self, rng, document):
        self.cluster.call("PATCH", f"/api/v1/nodes/{NODE}", {"spec": {"unschedulable": False}})
        self.cluster.add_pod("late", NODE)

    def no_silent_difference(self, rng):
        """A node that was uncordoned after its drain is cordoned and drained again."""
        document = self.generate(rng)
        self.stop_while_draining(document)
        self.edit_journal(lambda journal: journal | {"steps": [step | {"ended": True} for step in journal["steps"]]})
        self.drift(rng, document)
        applied = self._apply_as_planned(document)
        changes = [change["target"] for change in applied.records("change")]
        require(changes == [f"node/{NODE}", "pod/default/late", f"node/{NODE}"] and not self.managed_state(), f"the node was not drained{applied}")

    def edit_journal(self, edit):
        path = self.work / "journal/journal.json"
        path.write_text(json.dumps(edit(json.loads(path.read_text()))))

    def downgrade_journal(self):
        self.edit_journal(lambda journal: {name: value for name, value in journal.items() if name != "cluster"})

    def expect_refusal_elsewhere(self, verbs, document):
        self.cluster = self.other
        self.other.reset()
        self.other.call("PATCH", f"/api/v1/nodes/{NODE}", {"spec": {"unschedulable": True}})
        before = self.other.state()
        for verb in verbs:
            refused = self.expect([1], verb, document, "another cluster is not refused")
            require(refused.failures() and self.other.state() == before, f"another cluster was changed{refused}")
        self.cluster = self.own

    def undo_target(self, rng):
        """undo and a resumed apply refuse another cluster or node, also with a journal that names no cluster."""
        document = self.generate(rng)
        self.stop_while_draining(document)
        self.expect_refusal_elsewhere(("plan", "apply", "undo"), document)
        self.expect([1], "apply", {"node": "w2"}, "another node's journal is not refused")
        self.downgrade_journal()
        self.expect_refusal_elsewhere(("plan", "apply", "undo"), document)
        self.expect([0], "undo", document, "an old journal does not open")
        require(self.managed_state()[f"node/{NODE}"] is False, "undo left the node cordoned")
        self.expect([0], "apply", document)
        self.expect_refusal_elsewhere(("plan", "apply"), document)
