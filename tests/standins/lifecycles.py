"""Adds index lifecycle APIs to the test servers, which lack them: lifecycles.py PORT URL [CA]

A proxy for the server at URL that implements ILM and ISM as documented, except that no time passes:

- Policies come back with the defaults that the servers add. ISM replaces one only if the request names its version.
- The setting `index.lifecycle.name` is stored here, and an index gets it from its template.
- ISM attaches a copy of the policy to a new index. `change_policy` replaces the copy at the next run of ISM.
- `GET /` and `GET /_data_stream`, which the test archive of Elasticsearch lacks, are answered from other APIs.

`PUT /_test` takes `{"uuid": TEXT}`, to pose as another cluster, and `{"ism_paused": true}`, to delay ISM's runs.
"""

import copy
import fnmatch
import http.client
import json
import ssl
import sys
import threading
import time
import urllib.parse

import http_stub

PORT, URL = int(sys.argv[1]), urllib.parse.urlsplit(sys.argv[2])
TLS_CONTEXT = ssl.create_default_context(cafile=sys.argv[3]) if len(sys.argv) > 3 else None
ILM, ISM, TEMPLATE = "/_ilm/policy/", "/_plugins/_ism/policies/", "/_index_template/"
POLICIES: dict[str, tuple[int, dict]] = {}
# `index.lifecycle` by template.
TEMPLATE_LIFECYCLES: dict[str, dict] = {}
# By backing index: its `data_stream`, its `ilm` setting, its copy of an `ism` policy, and a `pending` policy ID.
INDEXES: dict[str, dict] = {}
CONTROL: dict = {}
LOCK = threading.Lock()


def best_match(name: str, templates: list[tuple[str, dict]]) -> str | None:
    matching = [(template.get("priority", 0), key) for key, template in templates
                if any(fnmatch.fnmatchcase(name, pattern) for pattern in template["index_patterns"])]
    return max(matching)[1] if matching else None


def ism_templates() -> list[tuple[str, dict]]:
    return [(path, template) for path, (_, policy) in POLICIES.items() for template in policy.get("ism_template") or []]


def with_defaults(path: str, policy: dict) -> dict:
    if path.startswith(ILM):
        if "delete" in policy["phases"]:
            policy["phases"]["delete"]["actions"]["delete"].setdefault("delete_searchable_snapshot", True)
        return policy
    now = time.time_ns() // 1_000_000
    for action in (action for state in policy["states"] for action in state["actions"]):
        action.setdefault("retry", {"count": 3, "backoff": "exponential", "delay": "1m"})
        action.get("rollover", {}).setdefault("copy_alias", False)
    templates = [template | {"last_updated_time": now} for template in policy.get("ism_template") or []]
    added = {"policy_id": path.removeprefix(ISM), "last_updated_time": now, "schema_version": 21, "ism_template": templates or None}
    return {"error_notification": None} | policy | added


def error(status: int, kind: str, reason: str) -> tuple[int, dict]:
    return status, {"error": {"type": kind, "reason": reason}, "status": status}


class Handler(http_stub.Handler):
    upstream: http.client.HTTPConnection | None = None

    def request_upstream(self, method: str, path: str, body: bytes = b"") -> tuple[int, bytes]:
        if self.upstream is None:
            connection_class = http.client.HTTPSConnection if TLS_CONTEXT else http.client.HTTPConnection
            self.upstream = connection_class(URL.hostname or "", URL.port, timeout=60, **({"context": TLS_CONTEXT} if TLS_CONTEXT else {}))
        names = ("authorization", "content-type")
        self.upstream.request(method, path, body or None, {name: self.headers[name] for name in names if self.headers[name]})
        response = self.upstream.getresponse()
        return response.status, response.read()

    def get(self, path: str) -> dict:
        return json.loads(self.request_upstream("GET", path)[1])

    def templates(self) -> list[tuple[str, dict]]:
        return [(entry["name"], entry["index_template"]) for entry in self.get(TEMPLATE + "*").get("index_templates", [])]

    def sync_indexes(self) -> list[dict]:
        """Attaches policies to the indexes that were created since the last call; returns the data streams."""
        streams = self.get("/_resolve/index/*").get("data_streams", [])
        existing = {index: stream["name"] for stream in streams for index in stream["backing_indices"]}
        for index in INDEXES.keys() - existing.keys():
            del INDEXES[index]
        for index in existing.keys() - INDEXES.keys():
            stream, policy = existing[index], best_match(existing[index], ism_templates())
            ilm = TEMPLATE_LIFECYCLES.get(best_match(stream, self.templates()) or "", {})
            INDEXES[index] = {"data_stream": stream, "ilm": ilm, "ism": policy and POLICIES[policy][1]}
        for state in INDEXES.values():
            if "pending" in state and not CONTROL.get("ism_paused"):
                state["ism"] = POLICIES[ISM + state.pop("pending")][1]
        return streams

    def policy(self, path: str, query: dict[str, list[str]], body: bytes) -> tuple[int, dict]:
        seq_no, stored = POLICIES.get(path, (0, None))
        name = path.rsplit("/", 1)[1]
        users = sorted({state["data_stream"] for state in INDEXES.values() if state["ilm"].get("name") == name})
        if self.command == "PUT":
            if path.startswith(ISM) and stored and query.get("if_seq_no") != [str(seq_no)]:
                return error(409, "version_conflict_engine_exception", f"[{name}]: already exists")
            policy = with_defaults(path, json.loads(body)["policy"])
            for template in policy.get("ism_template") or []:
                same_priority = [(other, existing) for other, existing in ism_templates() if other != path and existing["priority"] == template["priority"]]
                if any(best_match(pattern, same_priority) for pattern in template["index_patterns"]):
                    return error(400, "index_management_exception", f"New policy {name} has an ISM template matching existing policy templates")
            POLICIES[path] = (seq_no + 1, policy)
            return 200, {"acknowledged": True}
        if not stored:
            return error(404, "resource_not_found_exception", f"no policy {name}")
        if self.command == "DELETE":
            if users:
                return error(400, "illegal_argument_exception", f"Cannot delete policy [{name}]. It is in use by one or more indices")
            del POLICIES[path]
            return 200, {"acknowledged": True}
        if path.startswith(ILM):
            return 200, {name: {"version": seq_no, "modified_date": "2026-01-01T00:00:00.000Z", "policy": stored, "in_use_by": {"data_streams": users}}}
        return 200, {"_id": name, "_seq_no": seq_no, "_primary_term": 1, "policy": stored}

    def managed_indexes(self, api: str, names: str, body: bytes) -> tuple[int, dict]:
        selected = {index: state for index, state in INDEXES.items() if {index, state["data_stream"]} & set(names.split(","))}
        if api == "explain":
            explained = {index: {"policy_id": state["ism"]["policy_id"], "policy": state["ism"]} if state["ism"] else {"enabled": None}
                         for index, state in selected.items()}
            return 200, explained | {"total_managed_indices": sum(bool(state["ism"]) for state in selected.values())}
        failed = [index for index, state in selected.items() if bool(state["ism"]) == (api == "add")]
        for index in selected.keys() - failed:
            selected[index] |= {"ism": None} if api == "remove" else {"pending": json.loads(body)["policy_id"]}
        reason = "This index already has a policy" if api == "add" else "This index is not being managed"
        failures = [{"index_name": index, "reason": reason} for index in failed]
        return 200, {"updated_indices": len(selected) - len(failed), "failures": bool(failed), "failed_indices": failures}

    def template(self, name: str, body: bytes) -> tuple[int, dict]:
        sent = json.loads(body or "{}")
        lifecycle = sent.get("template", {}).get("settings", {}).get("index", {}).pop("lifecycle", {})
        status, text = self.request_upstream(self.command, self.path, body and json.dumps(sent).encode())
        response = json.loads(text)
        if status == 200 and self.command != "GET":
            TEMPLATE_LIFECYCLES[name] = lifecycle
        for entry in response.get("index_templates", []):
            if TEMPLATE_LIFECYCLES.get(entry["name"]):
                settings = entry["index_template"]["template"].setdefault("settings", {})
                settings.setdefault("index", {})["lifecycle"] = TEMPLATE_LIFECYCLES[entry["name"]]
        return status, response

    def settings(self, name: str, body: bytes) -> tuple[int, dict]:
        if policy := json.loads(body or "{}").get("index.lifecycle.name"):
            for state in (state for state in INDEXES.values() if state["data_stream"] == name):
                state["ilm"] = {"name": policy}
            return 200, {"acknowledged": True}
        status, text = self.request_upstream(self.command, self.path, body)
        response = json.loads(text)
        for index in response.keys() & INDEXES.keys():
            if INDEXES[index]["ilm"]:
                response[index]["settings"]["index"]["lifecycle"] = INDEXES[index]["ilm"]
        return status, response

    def route(self, path: str, query: dict[str, list[str]], body: bytes) -> tuple[int, dict] | None:
        # Reading a template or an ISM policy does not depend on the indexes.
        if self.command != "GET" and path.startswith((ILM, ISM, TEMPLATE)) or path.startswith(ILM) or path.endswith("/_settings"):
            self.sync_indexes()
        match self.command, path.split("/")[1:]:
            case "GET", [""]:
                state = self.get("/_cluster/state/version")
                if "error" in state:
                    return state["status"], state
                return 200, {"cluster_uuid": CONTROL.get("uuid") or state["cluster_uuid"]}
            case "PUT", ["_test"]:
                CONTROL.update(json.loads(body))
                return 200, CONTROL
            case "GET", ["_data_stream", "*"]:
                streams = self.sync_indexes()
                templates = self.templates() if streams else []
                return 200, {"data_streams": [
                    {"name": stream["name"], "template": best_match(stream["name"], templates),
                     "indices": [{"index_name": index} for index in stream["backing_indices"]]} for stream in streams
                ]}
            case "GET", ["_ilm", "policy"]:
                return 200, {key.removeprefix(ILM): {"policy": policy} for key, (_, policy) in POLICIES.items() if key.startswith(ILM)}
            case "GET", ["_plugins", "_ism", "policies"]:
                return 200, {"policies": [{"_id": policy["policy_id"], "policy": policy} for key, (_, policy) in POLICIES.items() if key.startswith(ISM)]}
            case _, ["_ilm", "policy", _] | ["_plugins", "_ism", "policies", _]:
                return self.policy(path, query, body)
            case _, ["_plugins", "_ism", api, names]:
                self.sync_indexes()
                return self.managed_indexes(api, names, body)
            case _, ["_index_template", name]:
                return self.template(name, body)
            case _, [name, "_settings"]:
                return self.settings(name, body)
        return None

    def handle_request(self) -> None:
        body = self.read_body()
        url = urllib.parse.urlsplit(self.path)
        with LOCK:
            routed = copy.deepcopy(self.route(urllib.parse.unquote(url.path), urllib.parse.parse_qs(url.query), body))
        if routed:
            self.respond(routed[0], json.dumps(routed[1]).encode())
        else:
            self.respond(*self.request_upstream(self.command, self.path, body))


http_stub.Server(PORT, Handler).serve_forever()
