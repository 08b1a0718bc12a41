"""ha-drill. No entry breaks anything."""

import http.server
import json
import urllib.parse
from pathlib import Path
from typing import Any

from ..entry import entry
from ..servers import serve_http
from ..trial import Trial
from .balancers import start_haproxy
from .documents import platform
from .host_installation import install_programs

CLIENTS_PER_SECOND = 500
PODS_OF_NODE = 10
REPLICAS = 3


@entry("ha-drill", "run without a fault, against haproxy", size=500, unit="clients")
def send_clients(trial: Trial) -> None:
    _, url = start_haproxy(trial, 0)
    schedule = ["--rate", str(CLIENTS_PER_SECOND), "--duration", f"{trial.size // CLIENTS_PER_SECOND}s", "--at", "200ms", "--deadline", "1s"]
    output = trial.measure(["ha-drill", "run", "none", "--target", url, *schedule])
    trial.expect(output.records("drill-run")[0]["requests"] >= trial.size, True, "all clients have run")


def serve_api(trial: Trial, lists: dict[str, list[dict[str, Any]]]) -> Path:
    """Starts a stand-in for the API server, with these lists and with ConfigMaps that it stores. Returns the kubeconfig."""
    config_maps: dict[str, dict[str, Any]] = {}

    class Handler(http.server.BaseHTTPRequestHandler):
        protocol_version = "HTTP/1.1"
        disable_nagle_algorithm = True

        def log_message(self, format: str, *args: Any) -> None:
            pass

        def handle_request(self) -> None:
            request = json.loads(self.rfile.read(int(self.headers.get("Content-Length", 0))) or "{}")
            name = urllib.parse.urlsplit(self.path).path.rpartition("/")[2]
            if self.command == "POST":
                name = request["metadata"]["name"]
                config_maps[name] = request
            elif self.command == "PATCH":
                config_maps[name]["data"] |= request["data"]

            body = json.dumps(config_maps.get(name) or {"metadata": {}, "items": lists.get(name, [])}).encode()
            self.send_response(200)
            self.send_header("Content-Length", str(len(body)))
            self.end_headers()
            self.wfile.write(body)

        do_GET = do_POST = do_PATCH = do_DELETE = handle_request

    kubeconfig = {
        "current-context": "bench",
        "contexts": [{"name": "bench", "context": {"cluster": "bench", "user": "admin"}}],
        "clusters": [{"name": "bench", "cluster": {"server": serve_http(trial, Handler)}}],
        "users": [{"name": "admin", "user": {}}],
    }
    return trial.write_json("admin.conf", kubeconfig)


@entry("ha-drill", "observe a stand-in for the API server", size=1, unit="seconds", streams=True)
def observe(trial: Trial) -> None:
    output = trial.measure(["ha-drill", "observe", "--kubeconfig", serve_api(trial, {}), "--rate", "20", "--duration", f"{trial.size}s"])
    trial.expect(output.records("drill-observation")[0]["requests"] >= 20 * trial.size, True, "the clients keep half their rate")


def node(host: dict[str, Any]) -> dict[str, Any]:
    status = {
        "addresses": [{"type": "InternalIP", "address": host["ip"]}],
        "allocatable": {"cpu": "32", "memory": "128Gi"},
        "conditions": [{"type": "Ready", "status": "True"}],
    }
    return {"metadata": {"name": host["name"]}, "spec": {}, "status": status}


def pod(trial: Trial, number: int, node_name: str) -> dict[str, Any]:
    replica_set = f"app-{number // REPLICAS}-5d9c7"
    owner = {"apiVersion": "apps/v1", "kind": "ReplicaSet", "name": replica_set, "uid": replica_set, "controller": True}
    metadata = {"name": f"{replica_set}-{number}", "namespace": "shop", "labels": {"pod-template-hash": "5d9c7"}, "ownerReferences": [owner]}
    requests = {"cpu": f"{trial.random.randint(1, 10) * 100}m", "memory": f"{trial.random.randint(1, 16) * 128}Mi"}
    spec = {"nodeName": node_name, "containers": [{"name": "main", "resources": {"requests": requests}}]}
    return {"metadata": metadata, "spec": spec, "status": {"phase": "Running", "conditions": [{"type": "Ready", "status": "True"}]}}


@entry("ha-drill", "plan a turn for each host of the document, with stand-ins for the API server and ssh", size=10, unit="hosts")
def plan_turns(trial: Trial) -> None:
    install_programs(trial, {"ssh": "cat >/dev/null"})
    document = platform(trial, trial.size)
    hosts = [host for host in document["hosts"] if "lb" not in host["roles"]]
    placements = [host for _ in range(trial.size * PODS_OF_NODE // REPLICAS) for host in trial.random.sample(hosts, REPLICAS)]
    pods = [pod(trial, number, host["name"]) for number, host in enumerate(placements)]
    kubeconfig = serve_api(trial, {"nodes": [node(host) for host in hosts], "pods": pods})

    output = trial.measure(["ha-drill", "hosts", "--plan", "--kubeconfig", kubeconfig, trial.write_json("platform.yaml", document)])
    trial.expect(len(output.records("drill-host")), trial.size, "turns")
