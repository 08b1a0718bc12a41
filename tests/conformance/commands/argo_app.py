"""Needs an API server with Argo CD's Application CRD and the namespace argocd; $KUBE_PROXY is its `kubectl proxy`."""

import copy
import json
import os
import urllib.error
import urllib.request

from standins import http_stub

from conformance import ChangeCommand, flatten

APPLICATIONS = "/apis/argoproj.io/v1alpha1/namespaces/argocd/applications"
CASCADE = "resources-finalizer.argocd.argoproj.io"
FOREIGN = "others.lan/"
NAMES = ("shop", "pay")


def send(method, path, body=None):
    content_type = "application/merge-patch+json" if method == "PATCH" else "application/json"
    request = urllib.request.Request(os.environ["KUBE_PROXY"] + path, body, {"content-type": content_type}, method=method)
    try:
        with urllib.request.urlopen(request, timeout=60) as response:
            return response.status, response.read()
    except urllib.error.HTTPError as error:
        return error.code, error.read()


def call(method, path, body=None):
    status, text = send(method, APPLICATIONS + path, body and json.dumps(body).encode())
    assert status < 300, text
    return json.loads(text)


class OtherCluster(http_stub.Handler):
    """The same API server under another cluster ID."""

    def handle_request(self):
        status, body = send(self.command, self.path, self.read_body() or None)
        if self.path.endswith("/kube-system"):
            body = json.dumps({"metadata": {"name": "kube-system", "uid": "00000000-0000-4000-8000-000000000002"}}).encode()
        self.respond(status, body)


def some(rng, optional):
    return {key: value for key, value in optional.items() if rng.random() < 0.7}


def application(rng, name):
    helm = some(rng, {"valueFiles": ["prod.yaml"], "releaseName": f"r{rng.randint(1, 9)}", "valuesObject": some(rng, {"debug": False, "n": 2}) | {"a": ""}})
    source = {"repoURL": "https://git.lan/charts.git", "path": name, "targetRevision": f"v1.{rng.randint(0, 99)}.0"} | some(rng, {"helm": helm} if helm else {})
    policy = some(rng, {
        "automated": some(rng, {"prune": True, "selfHeal": True}),
        "retry": {"limit": rng.randint(1, 9)},
        "managedNamespaceMetadata": {"labels": {"zone": "a"} | some(rng, {"mesh": ""})},
    })
    spec = {"project": "default", "destination": {"namespace": name} | rng.choice([{"name": "prod"}, {"server": "https://kubernetes.default.svc"}])}
    spec |= rng.choice([{"source": source}, {"sources": [source, {"repoURL": "https://git.lan/values.git", "ref": "own"}]}])
    spec |= some(rng, {
        "syncPolicy": {"syncOptions": ["CreateNamespace=true"]} | policy,
        "revisionHistoryLimit": rng.randint(0, 3),
        "ignoreDifferences": [{"kind": "Deployment", "jsonPointers": ["/spec/replicas"]}],
    })
    metadata = {"name": name, "labels": {"team": "web"} | some(rng, {"tier": rng.choice(["front", ""])})}
    metadata |= some(rng, {"annotations": {"note": f"n{rng.randint(1, 9)}"}, "finalizers": [rng.choice([CASCADE, f"{CASCADE}/background"])]})
    return {"apiVersion": "argoproj.io/v1alpha1", "kind": "Application", "metadata": metadata, "spec": spec}


class ArgoApp(ChangeCommand):
    def __init__(self, command, work):
        super().__init__(command, work)
        self.other = http_stub.Server(0, OtherCluster).start()

    def close(self):
        self.other.shutdown()

    def connect(self, server):
        config = {"current-context": "c", "contexts": [{"name": "c", "context": {"cluster": "c"}}], "clusters": [{"name": "c", "cluster": {"server": server}}]}
        (self.work / "kubeconfig").write_text(json.dumps(config))

    def generate(self, rng):
        return [application(rng, name) for name in NAMES]

    def omit(self, rng, document):
        document = copy.deepcopy(document)
        # One application loses only metadata, the other only a part of its spec.
        metadata, spec = document[0]["metadata"], document[1]["spec"]
        del metadata[rng.choice(sorted(set(metadata) - {"name"}))]
        spec.pop(rng.choice(["syncPolicy", "revisionHistoryLimit", "ignoreDifferences"]), None)
        spec.get("source", {}).pop("helm", None)
        return document

    def reset(self):
        for item in call("GET", "")["items"]:
            call("PATCH", f"/{item['metadata']['name']}", {"metadata": {"finalizers": None}})
            send("DELETE", f"{APPLICATIONS}/{item['metadata']['name']}")
        for path in self.work.iterdir():
            path.unlink()
        self.connect(os.environ["KUBE_PROXY"])

    def argv(self, verb, document):
        (self.work / "apps.yaml").write_text("\n---\n".join(json.dumps(one) for one in document))
        journal = ["--journal", "journal.json"] if verb in ("apply", "undo") else []
        return [self.command, verb, "--kubeconfig", "kubeconfig", *journal, *([] if verb == "undo" else ["apps.yaml"])]

    def state(self):
        state = {}
        for item in call("GET", "")["items"]:
            metadata, name = item["metadata"], item["metadata"]["name"]
            state |= flatten(item["spec"], f"{name}/spec")
            state |= {f"{name}/{section}/{key}": value for section in ("labels", "annotations") for key, value in metadata.get(section, {}).items()}
            state |= {f"{name}/finalizers/{key}": True for key in metadata.get("finalizers", [])}
            state |= {f"{name}/{key}": metadata[key] for key in ("deletionTimestamp", "ownerReferences") if key in metadata}
        return state

    def managed_state(self):
        return {key: value for key, value in self.state().items() if key.split("/")[0] in NAMES and FOREIGN not in key}

    def foreign_state(self):
        return {key: value for key, value in self.state().items() if key.split("/")[0] not in NAMES or FOREIGN in key}

    def is_in_plan(self, key, plan):
        """A map that becomes empty, or stops being so, may be outside the context of the diff."""
        return super().is_in_plan(key, plan) or key.endswith("/automated")

    def drift(self, rng, document):
        change = rng.choice([{"metadata": {"labels": {"team": rng.choice([None, "data"])}}}, {"spec": {"info": [{"name": "by", "value": "hand"}]}}])
        call("PATCH", f"/{rng.choice(NAMES)}", change)

    def add_foreign(self, rng):
        call("POST", "", application(rng, "theirs"))
        for name in NAMES:
            finalizers = [*call("GET", f"/{name}")["metadata"].get("finalizers", []), f"{FOREIGN}backup"]
            call("PATCH", f"/{name}", {"metadata": {"labels": {f"{FOREIGN}cost": "7"}, "annotations": {f"{FOREIGN}by": "x"}, "finalizers": finalizers}})

    def apply_as_other_owner(self, document):
        marks = [
            {"ownerReferences": [{"apiVersion": "argoproj.io/v1alpha1", "kind": "ApplicationSet", "name": "all", "uid": "1", "controller": True}]},
            {"annotations": {"meta.helm.sh/release-name": "apps"}},
            {"annotations": {"argocd.argoproj.io/tracking-id": "root:argoproj.io/Application:argocd/shop"}},
            {"labels": {"bareplane/owner": "another-file"}},
        ]
        for one in document:
            self.mark = (self.mark + 1) % len(marks)
            call("POST", "", one | {"metadata": {"name": one["metadata"]["name"]} | marks[self.mark], "spec": one["spec"] | {"project": "theirs"}})

    mark = 0

    def switch_to_copy(self, document):
        self.connect(f"http://127.0.0.1:{self.other.server_port}")
