"""The objects of a healthy cluster, and a stand-in for the API servers that list them."""

import http.server
import json
import subprocess
import uuid
from collections import defaultdict
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any
from urllib.parse import parse_qs, urlsplit

from ..trial import Arguments, Trial
from .cluster_tls import issue, serve_https
from .documents import nodes, with_role

type Object = dict[str, Any]

API_PORT = 6443
CREATED_AT = "2026-01-01T00:00:00Z"
NAMESPACES = ["shop", "billing", "search", "reports", "internal"]
DEPLOYMENTS_PER_WORKER = 3


@dataclass
class Cluster:
    nodes: list[Object] = field(default_factory=list)
    pods: list[Object] = field(default_factory=list)
    deployments: list[Object] = field(default_factory=list)
    poddisruptionbudgets: list[Object] = field(default_factory=list)
    persistentvolumeclaims: list[Object] = field(default_factory=list)
    persistentvolumes: list[Object] = field(default_factory=list)


def metadata(trial: Trial, name: str, **others: object) -> Object:
    return {"name": name, "uid": str(uuid.UUID(int=trial.random.getrandbits(128))), "creationTimestamp": CREATED_AT, **others}


def node_object(trial: Trial, document: Object, host: Object, number: int) -> Object:
    labels = {"kubernetes.io/hostname": host["name"], "kubernetes.io/os": "linux"}
    spec: Object = {"podCIDRs": [f"10.{64 + number // 256}.{number % 256}.0/24"]}
    if "control-plane" in host["roles"]:
        labels["node-role.kubernetes.io/control-plane"] = ""
        spec["taints"] = [{"key": "node-role.kubernetes.io/control-plane", "effect": "NoSchedule"}]

    status = {
        "addresses": [{"type": "InternalIP", "address": host["ip"]}, {"type": "Hostname", "address": host["name"]}],
        "allocatable": {"cpu": "16", "memory": "64Gi"},
        "conditions": [{"type": "Ready", "status": "True", "reason": "KubeletReady", "message": "", "lastTransitionTime": CREATED_AT}],
        "nodeInfo": {"kubeletVersion": "v" + document["cluster"]["kubernetes"]},
    }
    return {"apiVersion": "v1", "kind": "Node", "metadata": metadata(trial, host["name"], labels=labels), "spec": spec, "status": status}


def node_objects(trial: Trial, document: Object) -> list[Object]:
    """Returns the nodes in the order of their names, as the API does."""
    objects = [node_object(trial, document, host, number) for number, host in enumerate(nodes(document))]
    return sorted(objects, key=lambda node: node["metadata"]["name"])


def pod_object(trial: Trial, namespace: str, name: str, owner: tuple[str, str], labels: dict[str, str], node: str) -> Object:
    reference = {"apiVersion": "apps/v1", "kind": owner[0], "name": owner[1], "uid": owner[1], "controller": True}
    requests = {"cpu": f"{trial.random.randint(1, 10)}00m", "memory": f"{trial.random.randint(1, 16) * 128}Mi"}
    return {
        "metadata": metadata(trial, name, namespace=namespace, labels=labels, ownerReferences=[reference]),
        "spec": {"nodeName": node, "restartPolicy": "Always", "containers": [{"name": "app", "resources": {"requests": requests}}]},
        "status": {"phase": "Running", "conditions": [{"type": "Ready", "status": "True", "lastTransitionTime": CREATED_AT}]},
    }


def add_deployment(trial: Trial, cluster: Cluster, name: str, workers: list[str]) -> None:
    """Adds two to four pods on different nodes, with their disruption budget."""
    namespace = trial.random.choice(NAMESPACES)
    count = trial.random.randint(2, 4)
    selector = {"matchLabels": {"app": name}}
    revision = f"{trial.random.getrandbits(32):08x}"

    for number, node in enumerate(trial.random.sample(workers, count)):
        labels = {"app": name, "pod-template-hash": revision}
        cluster.pods.append(pod_object(trial, namespace, f"{name}-{revision}-{number}", ("ReplicaSet", f"{name}-{revision}"), labels, node))

    cluster.deployments.append({
        "metadata": metadata(trial, name, namespace=namespace),
        "spec": {"replicas": count, "selector": selector},
        "status": dict.fromkeys(["replicas", "readyReplicas", "availableReplicas", "updatedReplicas"], count),
    })
    cluster.poddisruptionbudgets.append({
        "metadata": metadata(trial, name, namespace=namespace),
        "spec": {"maxUnavailable": 1, "selector": selector},
        "status": {"disruptionsAllowed": 1, "currentHealthy": count, "desiredHealthy": count - 1, "expectedPods": count},
    })


def add_database(trial: Trial, cluster: Cluster, name: str, node: str) -> None:
    """Adds a single pod with a local volume."""
    namespace = trial.random.choice(NAMESPACES)
    claim = metadata(trial, f"data-{name}-0", namespace=namespace)
    volume = f"pvc-{claim['uid']}"

    pod = pod_object(trial, namespace, f"{name}-0", ("StatefulSet", name), {"app": name}, node)
    pod["spec"]["volumes"] = [{"name": "data", "persistentVolumeClaim": {"claimName": claim["name"]}}]
    cluster.pods.append(pod)

    term = {"matchExpressions": [{"key": "kubernetes.io/hostname", "operator": "In", "values": [node]}]}
    spec: Object = {"claimRef": claim, "local": {"path": f"/opt/{volume}"}, "nodeAffinity": {"required": {"nodeSelectorTerms": [term]}}}
    spec["persistentVolumeReclaimPolicy"] = "Delete"
    cluster.persistentvolumes.append({"metadata": metadata(trial, volume), "spec": spec, "status": {"phase": "Bound"}})

    request = {"volumeName": volume, "accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "10Gi"}}}
    cluster.persistentvolumeclaims.append({"metadata": claim, "spec": request, "status": {"phase": "Bound"}})


def cluster_of(trial: Trial, document: Object) -> Cluster:
    """Returns a cluster with about ten pods, and one local volume, for each worker."""
    cluster = Cluster(nodes=node_objects(trial, document))
    workers = [host["name"] for host in with_role(document, "worker")]
    for number in range(DEPLOYMENTS_PER_WORKER * len(workers)):
        add_deployment(trial, cluster, f"app{number}", workers)
    for number in range(len(workers)):
        add_database(trial, cluster, f"db{number}", trial.random.choice(workers))
    return cluster


def api_handler(cluster: Cluster, version: str) -> type[http.server.BaseHTTPRequestHandler]:
    lists: dict[str, list[Object]] = defaultdict(list, vars(cluster))
    singles = {f"/api/v1/nodes/{node['metadata']['name']}": node for node in cluster.nodes}
    singles["/version"] = {"gitVersion": f"v{version}"}
    singles["/api/v1/namespaces/kube-system"] = {"metadata": {"name": "kube-system", "uid": "1"}}
    singles["/api/v1/namespaces/kube-system/configmaps/kubeadm-config"] = {"data": {"ClusterConfiguration": f"kubernetesVersion: v{version}"}}

    def page(resource: str, query: dict[str, list[str]]) -> Object:
        items = lists[resource]
        for selector in query.get("fieldSelector", []):
            if selector.startswith("spec.nodeName="):
                items = [pod for pod in items if pod["spec"]["nodeName"] == selector.removeprefix("spec.nodeName=")]

        start = int(query.get("continue", ["0"])[0])
        end = start + int(query.get("limit", [str(len(items))])[0])
        return {"metadata": {"continue": str(end) if end < len(items) else ""}, "items": items[start:end]}

    class Handler(http.server.BaseHTTPRequestHandler):
        protocol_version = "HTTP/1.1"

        def do_GET(self) -> None:
            url = urlsplit(self.path)
            if url.path == "/readyz":
                body = b"[+]etcd ok\nreadyz check passed\n"
            else:
                body = json.dumps(singles.get(url.path) or page(url.path.rpartition("/")[2], parse_qs(url.query))).encode()

            self.send_response(200)
            self.send_header("Content-Length", str(len(body)))
            self.end_headers()
            self.wfile.write(body)

        def log_message(self, *_: object) -> None:
            pass

    return Handler


def serve_api(trial: Trial, document: Object, cluster: Cluster) -> Path:
    """Serves the objects at the control planes' addresses. Returns the kubeconfig, which is in the directory `root`."""
    addresses = [host["ip"] for host in with_role(document, "control-plane")]
    certificate = issue(trial, "kube-apiserver", addresses)
    handler = api_handler(cluster, document["cluster"]["kubernetes"])

    for address in addresses:
        subprocess.run(["ip", "address", "add", f"{address}/32", "dev", "lo"], check=True)
        trial.cleanup.callback(subprocess.run, ["ip", "address", "delete", f"{address}/32", "dev", "lo"], check=True)
        serve_https(trial, handler, certificate, (address, API_PORT))

    kubeconfig = {
        "clusters": [{"name": "bench", "cluster": {"server": f"https://{addresses[0]}:{API_PORT}", "certificate-authority": str(certificate.ca)}}],
        "users": [{"name": "admin", "user": {"token": "bench"}}],
        "contexts": [{"name": "admin", "context": {"cluster": "bench", "user": "admin"}}],
        "current-context": "admin",
    }
    return trial.write_json("root/etc/kubernetes/admin.conf", kubeconfig)


def on_host(trial: Trial, arguments: Arguments) -> Arguments:
    """Returns a command line for a command without `--root`, to which the directory `root` is /etc, /run and /var/lib."""
    for name in ("etc", "run", "var/lib"):
        (trial.directory / "root" / name).mkdir(parents=True, exist_ok=True)

    script = 'for name in etc run var/lib; do mount --no-mtab --bind "root/$name" "/$name"; done; exec "$@"'
    return ["unshare", "--mount", "sh", "-ec", script, "sh", *arguments]
