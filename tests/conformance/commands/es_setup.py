"""Needs LIFECYCLES, the URL of tests/standins/lifecycles.py before a server, its SERVER_KIND, and admin's PASSWORD."""

import copy
import json
import os

from conformance import ChangeCommand, flatten, require

from ._json_api import JsonApi

IS_OPENSEARCH = os.environ.get("SERVER_KIND") == "opensearch"
POLICY = "/_plugins/_ism/policies/" if IS_OPENSEARCH else "/_ilm/policy/"
STREAMS = ("audit", "node", "web")
FOREIGN_KEYS = ("refresh_interval", "team_field", "phases/warm", "error_notification")


class EsSetup(ChangeCommand):
    # Only OpenSearch's test archive can delete a data stream.
    laws = ChangeCommand.laws + (("existing_indexes",) if IS_OPENSEARCH else ())
    examples = 2
    kills = 3

    def __init__(self, command, work):
        super().__init__(command, work)
        self.api = JsonApi(os.environ["LIFECYCLES"], "admin", os.environ["PASSWORD"])

    def close(self):
        self.reset()

    def generate_stream(self, rng, patterns):
        fields = {"client": "ip", "app.ms": "long", "app.user": "keyword", "order.total": "double", "message": "keyword"}
        rollover = {"size": rng.choice(["512MiB", "10GiB"]), "age": rng.choice(["12h", "7d"])}
        optional = {
            "keep": rng.choice(["7d", "36h", "400d"]),
            "rollover": dict(rng.sample(sorted(rollover.items()), rng.randint(1, 2))),
            "shards": 2,
            "replicas": rng.choice([0, 2]),
            "priority": rng.choice([150, 300]),
            "fields": dict(rng.sample(sorted(fields.items()), rng.randint(1, 4))),
        }
        return {"names": patterns} | {key: value for key, value in optional.items() if rng.random() < 0.7}

    def generate(self, rng):
        """`logs-extra-*` moves between streams; one of them may be removed."""
        names = rng.sample(STREAMS, rng.randint(2, 3))
        streams = {name: self.generate_stream(rng, [f"logs-{name}-*"]) for name in names}
        streams[names[0]]["names"].append("logs-extra-*")
        return {"version": 1, "name": "shop", "streams": dict.fromkeys(STREAMS) | streams}

    def omit(self, rng, document):
        document = copy.deepcopy(document)
        for stream in filter(None, document["streams"].values()):
            stream["names"] = stream["names"][:1]
            for key in [key for key in stream if key != "names"]:
                if rng.random() < 0.5:
                    del stream[key]
                elif isinstance(stream[key], dict):
                    stream[key].popitem()
        return document

    def templates(self):
        listed = self.api.call("GET", "/_index_template/*", statuses=(200, 404)).get("index_templates", [])
        return {one["name"]: one["index_template"] for one in listed if one["name"].startswith(("bareplane-", "team-"))}

    def policies(self):
        listed = self.api.call("GET", POLICY.rstrip("/"))
        return {one["_id"]: one["policy"] for one in listed["policies"]} if IS_OPENSEARCH else {name: one["policy"] for name, one in listed.items()}

    def put_policy(self, name, policy):
        version = self.api.call("GET", POLICY + name, statuses=(200, 404)).get("_seq_no")
        self.api.call("PUT", POLICY + name + (f"?if_seq_no={version}&if_primary_term=1" if version else ""), {"policy": policy})

    def reset(self):
        if IS_OPENSEARCH:
            self.api.call("DELETE", "/_data_stream/logs-*")
        for name in self.templates():
            self.api.call("DELETE", f"/_index_template/{name}")
        for name in self.policies():
            self.api.call("DELETE", POLICY + name)
        self.api.call("DELETE", "/_component_template/bareplane-logs", statuses=(200, 404))
        self.api.call("PUT", "/_test", {"uuid": None})
        (self.work / "journal.json").unlink(missing_ok=True)

    def argv(self, verb, document):
        (self.work / "logs.json").write_text(json.dumps(document))
        server = ["--kind", os.environ["SERVER_KIND"], "--url", self.api.url, "--user", "admin", "--password", "env:PASSWORD", "--request-timeout", "2m"]
        journal = ["--journal", "journal.json"] if verb in ("apply", "undo") else []
        return [self.command, verb, *server, *journal, *([] if verb == "undo" else ["logs.json"])]

    @staticmethod
    def lifecycle(policy):
        """Returns the effect of an ISM policy on an index."""
        return {state["name"]: {"actions": [{kind: action[kind]} for action in state["actions"] for kind in ("rollover", "delete") if kind in action],
                                "transitions": state["transitions"]} for state in policy["states"]}

    def full_state(self):
        templates, policies = self.templates(), {}
        for name, policy in self.policies().items():
            # The policy of a removed stream stays, as documented, but must not apply to new indexes.
            if name not in templates and not policy.get("ism_template"):
                continue
            if IS_OPENSEARCH:
                attaches = [(one["index_patterns"], one["priority"]) for one in policy["ism_template"] or []]
                policy = {"states": self.lifecycle(policy), "ism_template": attaches} | {key: policy[key] for key in ("description", "error_notification")}
            policies[name] = policy
        components = self.api.call("GET", "/_component_template/bareplane-logs", statuses=(200, 404)).get("component_templates", [])
        return flatten({"template": templates, "policy": policies, "component": {one["name"]: one["component_template"] for one in components}})

    @staticmethod
    def is_foreign(key):
        return "/team-" in key or any(name in key for name in FOREIGN_KEYS)

    def managed_state(self):
        return {key: value for key, value in self.full_state().items() if not self.is_foreign(key) and value != {}}

    def foreign_state(self):
        return {key: value for key, value in self.full_state().items() if self.is_foreign(key) and value is not None}

    def is_in_plan(self, key, plan):
        """The server fills in defaults, so this looks for the object; `convergence` compares the fields."""
        return any(key.split("/")[1] in change["target"] for change in plan.records("change"))

    def drift(self, rng, document):
        name = "bareplane-" + rng.choice([name for name, stream in document["streams"].items() if stream])
        template, policy = self.templates()[name], self.policies()[name]
        match rng.choice(["replicas", "type", "retention", "rollover", "deleted"]):
            case "replicas":
                template["template"]["settings"]["index"]["number_of_replicas"] = "5"
            case "type":
                template["template"]["mappings"]["properties"]["app"] = {"type": "text"}
            case "retention" if IS_OPENSEARCH:
                policy["states"][0]["transitions"] = [{"state_name": "deleted", "conditions": {"min_index_age": "1h"}}]
                policy["states"][1:] = [{"name": "deleted", "actions": [{"delete": {}}], "transitions": []}]
            case "retention":
                policy["phases"]["delete"] = {"min_age": "1h", "actions": {"delete": {}}}
            case "rollover" if IS_OPENSEARCH:
                policy["states"][0]["actions"][0]["rollover"]["min_doc_count"] = 5
            case "rollover":
                policy["phases"]["hot"]["actions"]["rollover"]["max_docs"] = 5
            case "deleted":
                self.api.call("DELETE", f"/_index_template/{name}")
                return
        self.api.call("PUT", f"/_index_template/{name}", template)
        self.put_policy(name, policy)

    def add_foreign(self, rng):
        self.api.call("PUT", "/_index_template/team-metrics", {"index_patterns": ["metrics-*"], "priority": 900, "data_stream": {}})
        policies = self.policies()
        self.put_policy("team-metrics", policies[min(policies)] | ({"ism_template": None} if IS_OPENSEARCH else {}))
        for name, template in self.templates().items():
            if not name.startswith("bareplane-"):
                continue
            template["template"]["settings"]["index"]["refresh_interval"] = f"{rng.randint(2, 30)}s"
            template["template"]["mappings"]["properties"]["team_field"] = {"type": "keyword"}
            self.api.call("PUT", f"/_index_template/{name}", template)
            policy = policies[name]
            if IS_OPENSEARCH:
                policy["error_notification"] = {"channel": {"id": "on-call"}, "message_template": {"source": "failed"}}
            else:
                policy["phases"]["warm"] = {"min_age": "1h", "actions": {"readonly": {}}}
            self.put_policy(name, policy)

    def ownership(self, rng):
        """`NAME: null` deletes a template with all that others added, so here every document has all streams."""
        generate = self.generate
        self.generate = lambda rng: generate(rng) | {"streams": {name: self.generate_stream(rng, [f"logs-{name}-*"]) for name in STREAMS}}
        try:
            super().ownership(rng)
        finally:
            del self.generate

    def apply_as_other_owner(self, document):
        streams = {name: {"names": [f"logs-blog-{name}-*"], "keep": "1d"} for name in STREAMS}
        self.expect([0], "apply", {"version": 1, "name": "blog", "streams": streams})

    def switch_to_copy(self, document):
        self.api.call("PUT", "/_test", {"uuid": "a-restored-snapshot"})

    def existing_indexes(self, rng):
        """An index gets the new policy, and apply passes exactly if the index is like one created afterwards."""
        first = {"version": 1, "streams": {"web": self.generate_stream(rng, ["logs-web-*"])}}
        kept_longer = {"version": 1, "streams": {"web": first["streams"]["web"] | {"keep": "999d"}}}
        for second in (self.omit(rng, first), kept_longer):
            self.reset()
            self.expect([0], "apply", first)
            self.api.call("PUT", "/_data_stream/logs-web-old")
            applied = self.invoke("apply", second)
            self.api.call("PUT", "/_data_stream/logs-web-new")
            (old_policy, old), (new_policy, new) = self.index_state("logs-web-old"), self.index_state("logs-web-new")
            require(old_policy == new_policy, f"an existing index runs the old policy{applied}")
            require(applied.status == (0 if old == new else 1), f"the old index has {old}, a new one {new}{applied}")
            self.expect([applied.status], "check", second)

    def index_state(self, data_stream):
        ((index, about),) = self.api.call("GET", f"/{data_stream}").items()
        settings = about["settings"]["index"]
        policy = self.api.call("GET", f"/_plugins/_ism/explain/{index}")[index]["policy"]
        return self.lifecycle(policy), (settings["number_of_shards"], settings["number_of_replicas"], about["mappings"]["properties"])
