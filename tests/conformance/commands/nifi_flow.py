"""Needs NIFI, the URL of a NiFi. The flows never run, so their databases and brokers need not exist."""

import json
import os
import shutil
import time
import urllib.error
import urllib.request

from conformance import ChangeCommand, require

from ._connections import wait_until_answered

RULES = [{"require": ["id"]}, {"drop": ["card"]}, {"default": {"paid": False}}, {"one_of": {"country": ["DE", "FR"]}}]
NEW = {"revision": {"version": 0}}
POSITION = {"position": {"x": 900, "y": 900}}


def call(method, path, body=None):
    data = None if body is None else json.dumps(body).encode()
    request = urllib.request.Request(f"{os.environ['NIFI']}/nifi-api/{path}", data, {"Content-Type": "application/json"}, method=method)
    try:
        with urllib.request.urlopen(request, timeout=120) as response:
            return json.load(response)
    except urllib.error.HTTPError as error:
        raise AssertionError(f"{method} {path}: {error.read().decode()}") from error


def add(group, kind, component):
    return call("POST", f"process-groups/{group}/{kind}", NEW | {"component": component})


def update(kind, identifier, component):
    revision = call("GET", f"{kind}/{identifier}")["revision"]
    call("PUT", f"{kind}/{identifier}", {"id": identifier, "revision": revision, "component": component | {"id": identifier}})


def children(group):
    return {one["component"]["name"]: one for one in call("GET", f"process-groups/{group}/process-groups")["processGroups"]}


def contexts():
    return call("GET", "flow/parameter-contexts")["parameterContexts"]


def set_parameter(name, value):
    update("parameter-contexts", contexts()[0]["id"], {"parameters": [{"parameter": {"name": name, "value": value, "sensitive": False}}]})


def is_foreign(key):
    return "manual" in key.lower() or key.endswith(("/comments", "/bulletinLevel", "/max.poll.records"))


def flat(group, path):
    """Returns the settings of a downloaded group, by the names of its components."""
    state = {f"{path}/parameterContextName": group.get("parameterContextName")}
    for one in group["processors"] + group["controllerServices"]:
        services = {name for name, descriptor in one["propertyDescriptors"].items() if descriptor["identifiesControllerService"]}
        fields = {name: one.get(name) for name in ("type", "schedulingPeriod", "comments", "bulletinLevel")}
        fields |= {name: value for name, value in one["properties"].items() if name not in services}
        state |= {f"{path}/{one['name']}/{name}": value for name, value in fields.items() if value}
    for one in group["connections"]:
        state[f"{path}/{one['source']['name']} > {one['destination']['name']}/selectedRelationships"] = sorted(one["selectedRelationships"])
    state |= {f"{path}/{one['label']}": True for one in group["labels"]}
    for inner in group["processGroups"]:
        state |= flat(inner, f"{path}/{inner['name']}")
    return state


class NifiFlow(ChangeCommand):
    laws = (*ChangeCommand.laws, "shared_parameters")
    examples = 1
    kills = 3

    def __init__(self, command, work):
        super().__init__(command, work)
        self.env["PASSWORD"] = "secret"

    def generate(self, rng):
        source = {"from": "A", "table": "orders", "to": "V", "mode": "incremental", "cursor": ["id"]}
        source |= {"engine": "nifi", "safe_because": "one writer"}
        orders = source | {"name": "orders", "columns": ["id", "card", "paid", "country"], "clean": rng.sample(RULES, 2)}
        return {
            "version": 1,
            "name": "shop",
            "databases": {"A": {"url": "postgres://app@127.0.0.1:1/shop", "password": "env:PASSWORD"}, "B": {"url": "sqlite:b.db"}},
            "kafka": {"brokers": [f"127.0.0.1:{rng.randint(2, 999)}"]},
            "topics": {"V": {}},
            "sources": [orders, source | {"name": rng.choice(["returns", "stock"]), "from": "B"}],
        }

    def omit(self, rng, document):
        orders = document["sources"][0] | {"clean": document["sources"][0]["clean"][:1]}
        # Rules that hide a column require the list of columns.
        if "drop" not in orders["clean"][0]:
            del orders["columns"]
        return document | {"sources": [orders]}

    def reset(self):
        for kind, entities in (("process-groups", lambda: children("root").values()), ("parameter-contexts", contexts)):
            for one in entities():
                call("DELETE", f"{kind}/{one['id']}?version={one['revision']['version']}")
        shutil.rmtree(self.work / "keep", ignore_errors=True)
        self.parent = add("root", "process-groups", POSITION | {"name": "production"})["id"]

    def argv(self, verb, document):
        (self.work / "pipeline.yaml").write_text(json.dumps(document))
        # check needs no server; diff is what compares with one.
        argv = [self.command, "diff" if verb == "check" else verb, "--pipeline", "pipeline.yaml", "--url", os.environ["NIFI"]]
        return [*argv, "--parent-group", self.parent, *(["--keep", "keep"] if verb in ("apply", "undo") else [])]

    def invoke(self, verb, document, prefix=()):
        result = super().invoke(verb, document, prefix)
        if result.was_killed:
            wait_until_answered(int(os.environ["NIFI"].rsplit(":", 1)[1]))
            # NiFi goes on with a replacement, and has no list of those that are running.
            seen = None
            while seen != (seen := self.state()):
                time.sleep(2)
        return result

    def group(self):
        return children(self.parent)["shop"]["id"]

    def processor(self, name):
        processors = call("GET", f"process-groups/{children(self.group())['orders']['id']}/processors")["processors"]
        return next(one["component"] for one in processors if one["component"]["name"] == name)

    def state(self):
        parameters = [one["parameter"] for context in contexts() for one in context["component"]["parameters"]]
        state = {f"parameters/{one['name']}": one.get("value") for one in parameters}
        for name, group in children(self.parent).items():
            state |= flat(call("GET", f"process-groups/{group['id']}/download")["flowContents"], name)
        return state

    def managed_state(self):
        return {key: value for key, value in self.state().items() if not is_foreign(key)}

    def foreign_state(self):
        state = self.state()
        return {key: value for key, value in state.items() if is_foreign(key) and ("manual" in f"{key} {value}".lower() or value in ("DEBUG", "77"))}

    def is_in_plan(self, key, plan):
        *_, component, field = key.split("/")
        # A component that comes or goes takes its default properties along.
        return field in plan.stdout or f"{component}.type" in plan.stdout

    def drift(self, rng, document):
        update("processors", self.processor("Publish")["id"], {"config": {"properties": {"Topic Name": "elsewhere"}}})
        set_parameter("kafka.brokers", "127.0.0.1:1")

    def add_foreign(self, rng):
        group, read = self.group(), self.processor("Read")
        add(self.parent, "process-groups", POSITION | {"name": "Manual flow"})
        add(group, "labels", POSITION | {"label": "Manual note"})
        add(group, "process-groups", POSITION | {"name": "Manual group"})
        orders, log = read["parentGroupId"], {"type": "org.apache.nifi.processors.standard.LogAttribute", "bundle": read["bundle"]}
        audit = add(orders, "processors", POSITION | log | {"name": "Manual audit"})
        ends = {end: {"id": one["id"], "groupId": orders, "type": "PROCESSOR"} for end, one in (("source", read), ("destination", audit))}
        add(orders, "connections", ends | {"selectedRelationships": ["success"]})
        update("processors", read["id"], {"config": {"comments": "manual comment", "bulletinLevel": "DEBUG"}})
        services = call("GET", f"flow/process-groups/{group}/controller-services")["controllerServices"]
        kafka = next(one["id"] for one in services if one["component"]["name"] == "Kafka")
        update("controller-services", kafka, {"properties": {"max.poll.records": "77"}})
        set_parameter("manual", "kept")

    def apply_as_other_owner(self, document):
        group = add(self.parent, "process-groups", POSITION | {"name": "shop"})["id"]
        add(group, "labels", POSITION | {"label": "The flow of another team"})

    def switch_to_copy(self, document):
        self.parent = add("root", "process-groups", POSITION | {"name": "staging"})["id"]
        (self.work / "keep").rename(self.work / "kept")
        self.expect([0], "apply", document)
        shutil.rmtree(self.work / "keep")
        (self.work / "kept").rename(self.work / "keep")

    def downgrade_journal(self):
        [path] = (self.work / "keep").iterdir()
        journal = json.loads(path.read_text())
        after = {name: value for name, value in journal["after"].items() if "(group)" not in name}
        path.write_text(json.dumps({"before": journal["before"], "after": after, "wanted": None, "had_parameters": journal["had_parameters"]}))

    def shared_parameters(self, rng):
        """A pipeline of the same name in another parent group does not overwrite the parameters."""
        document = self.generate(rng)
        self.reset()
        self.expect([0], "apply", document)
        self.parent = add("root", "process-groups", POSITION | {"name": "staging"})["id"]
        before = self.state()
        refused = self.expect([1], "apply", document | {"kafka": {"brokers": ["127.0.0.1:1"]}})
        require(refused.failures() and self.state() == before, f"the parameters of another flow are changed{refused}")
