"""The kubelets of all nodes of a real API server. A pod does what the tag of its image says, such as `app:start-100`.

Usage: kubelet.py DIR, with `kubectl proxy` on port 8001. DIR has kubelet.crt and kubelet.key, and the page `metrics`. While
DIR/dead-NODE exists, that node is silent; while DIR/outage exists, the pods with the tag `needs_database` crash.
"""

import datetime
import http.client
import json
import pathlib
import ssl
import sys
import threading
import time

import http_stub

STOP_SECONDS = 240
WAITING = {"no_image": "ImagePullBackOff", "bad_name": "InvalidImageName", "no_config": "CreateContainerConfigError", "no_mount": "ContainerCreating"}


def call(method, path, body=None):
    connection = http.client.HTTPConnection("127.0.0.1", 8001, timeout=60)
    kind = "application/strategic-merge-patch+json" if method == "PATCH" else "application/json"
    connection.request(method, path, None if body is None else json.dumps(body), {"Content-Type": kind})
    response = connection.getresponse()
    return response.status, json.load(response)


def stamp(seconds):
    return datetime.datetime.fromtimestamp(seconds, datetime.UTC).strftime("%Y-%m-%dT%H:%M:%SZ")


def running(since, is_ready=True):
    return {"ready": is_ready, "state": {"running": {"startedAt": stamp(since)}}}


def waiting(reason):
    return {"state": {"waiting": {"reason": reason}}}


def ended(start, end, reason):
    code = {"Completed": 0, "OOMKilled": 137}.get(reason, 1)
    return {"terminated": {"exitCode": code, "reason": reason, "startedAt": stamp(start), "finishedAt": stamp(end)}}


def crashing(start, run, reason="Error", crashes=1000):
    """A container that ends after each run. The first restart is immediate, and then the back-off doubles from 10 s to 5 min."""
    now, last = time.time(), {}
    for count in range(crashes):
        if now < start + run:
            return running(start, is_ready=run > 10) | {"restartCount": count, "lastState": last}
        last = ended(start, start + run, reason)
        start += run + (min(5 * 2**count, 300) if count else 0)
        if now < start:
            return waiting("CrashLoopBackOff") | {"restartCount": count, "lastState": last}
    return running(start) | {"restartCount": crashes, "lastState": last}


def container_status(behaviour, start, node, is_first, outage):
    """`is_first` marks the first pod of its owner."""
    name, _, number = behaviour.partition("-")
    limit, age = int(number or 0), time.time() - start
    if name in WAITING:
        return waiting(WAITING[name])
    if name in ("start", "pull", "init") and age < limit:
        return waiting({"start": "ContainerCreating", "pull": "ErrImagePull", "init": "PodInitializing"}[name])
    if name in ("exit", "fail", "retry") and age >= limit:
        return {"state": ended(start, start + limit, "Error" if name == "fail" or (name == "retry" and is_first) else "Completed")}
    if name in ("crash", "init_crash"):
        return crashing(start, 2, crashes=limit or 1000)
    if name in ("oom", "oom_once"):
        return crashing(start, limit, "OOMKilled", 1000 if name == "oom" else 1)
    if name == "needs_database" and outage.exists():
        return crashing(outage.stat().st_mtime, 2)
    is_unready = {"lose": age >= limit, "blip": is_first and age % 180 > 140, "not_on_w2": node == "w2"}.get(name, False)
    return running(start, not is_unready)


def pod_status(pod, start, is_first, outage):
    image = pod["spec"]["containers"][0]["image"]
    behaviour = image.rpartition(":")[2]
    container = {"name": "app", "image": image, "imageID": "", "restartCount": 0, "ready": False}
    status = container | container_status(behaviour, start, pod["spec"]["nodeName"], is_first, outage)
    phase = "Pending" if "waiting" in status["state"] and not status.get("lastState") else "Running"
    statuses = {"containerStatuses": [status]}
    if "terminated" in status["state"]:
        phase = "Failed" if status["state"]["terminated"]["exitCode"] else "Succeeded"
    if behaviour == "init_crash":
        phase, statuses = "Pending", {"initContainerStatuses": [status | {"name": "init"}], "containerStatuses": [container | waiting("PodInitializing")]}
    if behaviour == "evicted" and is_first and time.time() - start > 100:
        phase, statuses = "Failed", {"reason": "Evicted"}
    return {"phase": phase, **statuses}, status["ready"] and phase == "Running"


class Kubelets:
    def __init__(self, directory):
        self.directory, self.starts, self.first_pods, self.reported = directory, {}, {}, {}

    def is_alive(self, node):
        return node and not (self.directory / f"dead-{node}").exists()

    def report_nodes(self):
        condition = {"type": "Ready", "status": "True", "lastHeartbeatTime": stamp(time.time())}
        for node in call("GET", "/api/v1/nodes")[1]["items"]:
            if self.is_alive(node["metadata"]["name"]):
                call("PATCH", f"/api/v1/nodes/{node['metadata']['name']}/status", {"status": {"conditions": [condition]}})

    def report_pod(self, pod):
        metadata = pod["metadata"]
        path, uid = f"/api/v1/namespaces/{metadata['namespace']}/pods/{metadata['name']}", metadata["uid"]
        if "deletionTimestamp" in metadata:
            deleted_for = time.time() - self.starts.setdefault(f"end of {uid}", time.time())
            if not pod["spec"]["containers"][0]["image"].endswith(":slow_stop") or deleted_for > STOP_SECONDS:
                call("DELETE", f"{path}?gracePeriodSeconds=0")
            return
        is_first = self.first_pods.setdefault(metadata.get("ownerReferences", [metadata])[0]["uid"], uid) == uid
        status, is_ready = pod_status(pod, self.starts.setdefault(uid, time.time()), is_first, self.directory / "outage")
        earlier, was_ready = self.reported.get(uid, (None, None))
        if (status, is_ready) != (earlier, was_ready):
            ready = {"type": "Ready", "status": str(is_ready), "lastTransitionTime": stamp(time.time())}
            if call("PATCH", f"{path}/status", {"status": status | ({"conditions": [ready]} if is_ready != was_ready else {})})[0] == 200:
                self.reported[uid] = status, is_ready


def main(directory):
    class Metrics(http_stub.Handler):
        content_type = "text/plain"

        def do_GET(self):
            self.respond(200, (directory / "metrics").read_bytes())

    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(directory / "kubelet.crt", directory / "kubelet.key")
    threading.Thread(target=http_stub.Server(10250, Metrics, context, "10.77.0.21").serve_forever, daemon=True).start()
    kubelets = Kubelets(directory)

    def beat():
        while True:
            kubelets.report_nodes()
            time.sleep(10)

    threading.Thread(target=beat, daemon=True).start()
    while True:
        for pod in call("GET", "/api/v1/pods?resourceVersion=0")[1]["items"]:
            if kubelets.is_alive(pod["spec"].get("nodeName")):
                kubelets.report_pod(pod)
        time.sleep(4)


if __name__ == "__main__":
    main(pathlib.Path(sys.argv[1]))
