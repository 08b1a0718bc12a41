"""The commands that write Argo CD's applications, and wait for a release in the cluster."""

import json
import uuid
from collections.abc import Callable
from typing import Any
from urllib.parse import parse_qs, urlsplit

from ..entry import entry
from ..servers import serve_http
from ..trial import ROOT, Trial
from . import http_stub
from .oci_images import digest_of, names

type Object = dict[str, Any]
#: The objects of each collection, by its path and their names.
type Collections = dict[str, dict[str, Object]]

APPLICATIONS = "/apis/argoproj.io/v1alpha1/namespaces/argocd/applications"
IMAGE = f"registry.lan/shop/api@{digest_of(b'api')}"


def has_labels(item: Object, selector: str) -> bool:
    labels = item["metadata"].get("labels", {})
    terms = (term.split("=") for term in selector.split(",") if term)
    return all(labels.get(key) == value for key, value in terms)


def serve_cluster(trial: Trial, current_collections: Callable[[], Collections]) -> str:
    """Starts a stand-in for the API server, which gets, lists and creates objects. Returns the option that selects it."""

    class ApiServer(http_stub.Handler):
        def do_GET(self) -> None:
            url = urlsplit(self.path)
            collections = current_collections()
            parent, name = url.path.rsplit("/", 1)
            if url.path in collections:
                selector = parse_qs(url.query).get("labelSelector", [""])[0]
                items = [item for item in collections[url.path].values() if has_labels(item, selector)]
                self.respond(200, {"metadata": {"resourceVersion": "1"}, "items": items})
            elif name in collections.get(parent, {}):
                self.respond(200, collections[parent][name])
            else:
                self.respond(404, {"kind": "Status", "reason": "NotFound", "message": "not found", "code": 404})

        def do_POST(self) -> None:
            url = urlsplit(self.path)
            item = json.loads(self.read_body())
            item["metadata"] |= {"uid": str(uuid.uuid4()), "resourceVersion": "1"}
            if "dryRun" not in parse_qs(url.query):
                current_collections()[url.path][item["metadata"]["name"]] = item
            self.respond(201, item)

    kubeconfig = {
        "current-context": "bench",
        "contexts": [{"name": "bench", "context": {"cluster": "bench", "user": "bench"}}],
        "clusters": [{"name": "bench", "cluster": {"server": serve_http(trial, ApiServer)}}],
        "users": [{"name": "bench", "user": {}}],
    }
    return f"--kubeconfig={trial.write_json('kubeconfig', kubeconfig)}"


def application_manifests(trial: Trial) -> str:
    manifests = []
    for name in names(trial, trial.size):
        source = {"repoURL": "https://git.lan/charts.git", "targetRevision": "main", "path": name, "helm": {"valueFiles": ["values-prod.yaml"]}}
        spec = {"project": "default", "source": source, "destination": {"server": "https://kubernetes.default.svc", "namespace": name}}
        metadata = {"name": name, "namespace": "argocd", "labels": {"bareplane/owner": "shop"}}
        manifests.append(json.dumps({"apiVersion": "argoproj.io/v1alpha1", "kind": "Application", "metadata": metadata, "spec": spec}, indent=1))
    return "\n---\n".join(manifests)


@entry("argo-app", "apply, from a file to a stand-in", size=50, unit="applications")
def create_applications(trial: Trial) -> None:
    collections: Collections = {APPLICATIONS: {}}
    cluster = serve_cluster(trial, lambda: collections)

    trial.measure(["argo-app", "apply", cluster, "--journal=journal", trial.write("apps.yaml", application_manifests(trial))])

    trial.expect(len(collections[APPLICATIONS]), trial.size, "applications")


@entry("argo-app", "plan of a new revision, from a pipe to a stand-in", size=50, unit="applications")
def plan_applications(trial: Trial) -> None:
    collections: Collections = {APPLICATIONS: {}}
    cluster = serve_cluster(trial, lambda: collections)
    manifests = application_manifests(trial)
    trial.run(["argo-app", "apply", cluster, "--journal=journal"], stdin=trial.write("before.yaml", manifests))

    output = trial.measure(["argo-app", "plan", cluster], stdin=trial.write("after.yaml", manifests.replace('"main"', '"next"')), status=1)

    trial.expect(len(output.records("change")), trial.size, "changes")


def recorded_application(state: str) -> Object:
    application: Object = json.loads((ROOT / f"tests/fixtures/argocd/{state}.json").read_text())
    return application


@entry("argo-wait", "all applications with a label, in a stand-in for the cluster", size=100, unit="applications")
def wait_for_selected(trial: Trial) -> None:
    synced = recorded_application("synced")
    applications = {name: synced | {"metadata": synced["metadata"] | {"name": name, "labels": {"team": "shop"}}} for name in names(trial, trial.size)}
    cluster = serve_cluster(trial, lambda: {APPLICATIONS: applications})

    output = trial.measure(["argo-wait", cluster, "--selector=team=shop", "--revision", synced["status"]["sync"]["revision"]])

    trial.expect({record["target"] for record in output.records("app")}, set(applications), "applications")


@entry("argo-wait", "the watch of one application, from a stand-in for Argo CD", size=200, unit="events", streams=True)
def watch_application(trial: Trial) -> None:
    progressing = recorded_application("progressing")
    resource = progressing["status"]["resources"][0]
    states = [progressing | {"status": progressing["status"] | {"resources": [resource | {"name": name}]}} for name in names(trial, trial.size)]
    states.append(recorded_application("synced"))
    stream = "".join(json.dumps({"result": {"type": "MODIFIED", "application": state}}) + "\n" for state in states).encode()

    class ArgoCd(http_stub.Handler):
        def do_GET(self) -> None:
            self.respond(200, stream if self.path.startswith("/api/v1/stream/") else progressing)

    output = trial.measure(["argo-wait", "shop", "--url", serve_http(trial, ArgoCd)])

    trial.expect(output.records("app")[-1]["health"], "healthy", "the health in the last event")


def deployments(deployment_names: list[str], pod_count: int, image: str) -> Collections:
    """Returns finished rollouts in the namespace shop, with their replica sets and pods."""
    revision = {"deployment.kubernetes.io/revision": "1"}
    pod_spec = {"containers": [{"name": "app", "image": image}]}
    pod_status = {"phase": "Running", "containerStatuses": [{"name": "app", "ready": True, "imageID": image, "state": {"running": {}}}]}
    status = {"observedGeneration": 1, "replicas": pod_count, "updatedReplicas": pod_count, "availableReplicas": pod_count}

    workloads = {}
    replica_sets = {}
    pods = {}
    for name in deployment_names:
        metadata = {"name": name, "namespace": "shop", "generation": 1, "labels": {"app": name, "team": "shop"}, "annotations": revision}
        spec = {"replicas": pod_count, "selector": {"matchLabels": {"app": name}}, "template": {"spec": pod_spec}}
        workloads[name] = {"metadata": metadata, "spec": spec, "status": status}
        replica_sets[name] = {"metadata": metadata | owned_by("Deployment", name), "spec": spec, "status": status}
        for number in range(pod_count):
            pod_metadata = metadata | owned_by("ReplicaSet", name) | {"name": f"{name}-{number}"}
            pods[f"{name}-{number}"] = {"metadata": pod_metadata, "spec": pod_spec, "status": pod_status}

    return {
        "/apis/apps/v1/namespaces/shop/deployments": workloads,
        "/apis/apps/v1/namespaces/shop/replicasets": replica_sets,
        "/api/v1/namespaces/shop/pods": pods,
    }


def owned_by(kind: str, name: str) -> Object:
    return {"ownerReferences": [{"apiVersion": "apps/v1", "kind": kind, "name": name, "uid": name, "controller": True}]}


def measure_rollouts(trial: Trial, collections: Collections, selection: str, pod_count: int) -> None:
    cluster = serve_cluster(trial, lambda: collections)

    output = trial.measure(["rollout-check", cluster, "--namespace=shop", selection, f"--image={IMAGE}"])

    trial.expect(sum(container["pass"] for container in output.records("running-image")), pod_count, "containers with the image")


@entry("rollout-check", "one deployment, in a stand-in", size=500, unit="pods")
def check_large_deployment(trial: Trial) -> None:
    measure_rollouts(trial, deployments(["api"], trial.size, IMAGE), "--deployment=api", trial.size)


@entry("rollout-check", "all deployments with a label, in a stand-in", size=30, unit="deployments")
def check_selected(trial: Trial) -> None:
    measure_rollouts(trial, deployments(names(trial, trial.size), 3, IMAGE), "--selector=team=shop", 3 * trial.size)
