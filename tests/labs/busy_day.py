"""What happens in a cluster on a busy day, after Kubernetes' documentation of workloads, and the alerts of kubernetes-mixin.

`busy_day.py play DIR` takes a quarter of an hour. `busy_day.py judge DIR` compares DIR/messages with the lists. Each situation
has a namespace of its own, and is a list of objects and of later changes. standins/kubelet.py explains the images' tags.
"""

import json
import pathlib
import re
import sys
import time

from kubelet import call, stamp

GROUPS = {"apps/v1": "Deployment StatefulSet DaemonSet", "batch/v1": "Job CronJob", "policy/v1": "PodDisruptionBudget", "autoscaling/v2": "HorizontalPodAutoscaler"}
SELECTOR = {"matchLabels": {"app": "app"}}
MINUTES = 16
#: The minute at which running workloads are changed or broken.
LATER = 2
OUTAGE_SECONDS = 300


def version(kind):
    return next((group for group, kinds in GROUPS.items() if kind in kinds.split()), "v1")


def path(namespace, kind):
    return f"/{'apis' if '/' in version(kind) else 'api'}/{version(kind)}/namespaces/{namespace}/{kind.lower()}s"


def create(kind, spec, minute=0, **metadata):
    return minute, "POST", kind, "", {"apiVersion": version(kind), "kind": kind, "metadata": {"name": "app"} | metadata, "spec": spec}


def change(kind, minute=LATER, **spec):
    return minute, "PATCH", kind, "/app", {"spec": spec}


def template(tag, cpu="1m", **spec):
    container = {"name": "app", "image": f"registry.test/app:{tag}", "resources": {"requests": {"cpu": cpu}}}
    init = {"initContainers": [container | {"name": "init"}]} if tag.startswith("init") else {}
    return {"metadata": {"labels": {"app": "app"}}, "spec": {"containers": [container], **init, **spec}}


def deployment(tag="ok", replicas=2, pod=None, **spec):
    return create("Deployment", {"selector": SELECTOR, "replicas": replicas, "template": template(tag, **pod or {}), **spec})


def stateful(tag="ok", replicas=3, pod=None, **spec):
    return create("StatefulSet", {"selector": SELECTOR, "replicas": replicas, "template": template(tag, **pod or {}), **spec})


def daemons(tag="ok", pod=None, **spec):
    return create("DaemonSet", {"selector": SELECTOR, "template": template(tag, **pod or {}), **spec})


def release(kind, tag, minute=LATER, **spec):
    return change(kind, minute, template=template(tag), **spec)


def job(tag, **spec):
    return create("Job", {"template": template(tag, restartPolicy="Never"), **spec})


def cron(tag, schedule="* * * * *", **spec):
    return create("CronJob", {"schedule": schedule, "jobTemplate": {"spec": job(tag, backoffLimit=0)[-1]["spec"]}, **spec})


def pod(tag, name="app", minute=0, metadata=None, **spec):
    return create("Pod", template(tag, **spec)["spec"], minute, name=name, **metadata or {})


def brokers(tag):
    """The garbage collector leaves the pods of an owner whose kind it cannot look up."""
    owner = {"apiVersion": "operator.test/v1", "kind": "PodSet", "name": "app", "uid": "1", "controller": True}
    return [pod(tag, f"app-{number}", metadata={"ownerReferences": [owner]}) for number in range(3)]


def quota(pods, minute=0):
    return create("ResourceQuota", {"hard": {"pods": str(pods)}}, minute)


def autoscaler():
    return create("HorizontalPodAutoscaler", {"maxReplicas": 4, "scaleTargetRef": {"apiVersion": "apps/v1", "kind": "Deployment", "name": "app"}})


def budget(**spec):
    return create("PodDisruptionBudget", {"selector": SELECTOR, **spec})


CLAIM = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}}
ONE_BY_ONE = {"rollingUpdate": {"maxSurge": 1, "maxUnavailable": 0}}
ONE_PER_NODE = {"podAntiAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [{"labelSelector": SELECTOR, "topologyKey": "kubernetes.io/hostname"}]}}
#: The capacity, the used and the available bytes, and the same of the inodes, as a kubelet reports them.
VOLUMES = {
    "ok-half-full-volume": (100, 50, 50, 100, 50, 50),
    "ok-block-volume": (100, 0, 0, 0, 0, 0),
    "ok-volume-without-inodes": (100, 10, 90, 0, 0, 0),
    "bad-full-volume": (100, 99, 1, 100, 5, 95),
    "bad-no-inodes-left": (100, 5, 95, 100, 100, 0),
}

HARMLESS = {
    "steady": [deployment(replicas=3)],
    "no-replicas": [deployment(replicas=0), budget(minAvailable=1), autoscaler()],
    "first-start": [deployment("start-100")],
    "large-image": [deployment("start-400")],
    "long-init-container": [deployment("init-240")],
    "scaled-from-zero": [deployment("start-100", 0), change("Deployment", 11, replicas=2)],
    "scaled-up": [deployment("start-60", 1), change("Deployment", replicas=8)],
    "scaled-down": [deployment(replicas=6), change("Deployment", replicas=1)],
    "quick-rollout": [deployment(), release("Deployment", "start-10")],
    "slow-rollout": [deployment(replicas=8, strategy=ONE_BY_ONE), release("Deployment", "start-110", 1)],
    "paused-rollout": [deployment(), release("Deployment", "start-1", 1, paused=True)],
    "recreate": [deployment(strategy={"type": "Recreate"}), release("Deployment", "start-60", 11)],
    "rolled-back": [deployment(strategy=ONE_BY_ONE), release("Deployment", "no_image"), release("Deployment", "ok", 5)],
    "min-ready-seconds": [deployment(minReadySeconds=300)],
    "waits-for-its-database": [deployment("crash-3")],
    "killed-once": [deployment("oom_once-200")],
    "pull-is-retried": [deployment("pull-60")],
    "probe-fails-at-times": [deployment("blip", 3)],
    "evicted": [deployment("evicted")],
    "long-grace-period": [deployment("slow_stop", pod={"terminationGracePeriodSeconds": 300}), release("Deployment", "ok")],
    "quota-is-used-up": [quota(2), deployment()],
    "budget-allows-nothing": [deployment(), budget(maxUnavailable=0)],
    "ordered-start": [stateful("start-100")],
    "slow-stateful-rollout": [stateful(replicas=7), release("StatefulSet", "start-120", 1)],
    "partition": [stateful(updateStrategy={"rollingUpdate": {"partition": 2}}), release("StatefulSet", "start-1", 1)],
    "stateful-on-delete": [stateful(updateStrategy={"type": "OnDelete"}), release("StatefulSet", "start-1", 1)],
    "stateful-pod-deleted": [stateful("start-30"), (4, "DELETE", "Pod", "/app-1", None)],
    "daemons": [daemons()],
    "daemons-on-delete": [daemons(updateStrategy={"type": "OnDelete"}), release("DaemonSet", "start-1", 1)],
    "daemons-without-nodes": [daemons(pod={"nodeSelector": {"gpu": "yes"}})],
    "slow-daemon-rollout": [daemons(), release("DaemonSet", "start-380", 1)],
    "job": [job("exit-20")],
    "retried-job": [job("retry-20")],
    "suspended-job": [job("exit-20", suspend=True)],
    "long-job": [job("exit-2000")],
    "indexed-job": [job("exit-100", completions=16, parallelism=2, completionMode="Indexed")],
    "job-with-ttl": [job("exit-20", ttlSecondsAfterFinished=10)],
    "cron-job": [cron("exit-10")],
    "cron-job-without-history": [cron("exit-10", successfulJobsHistoryLimit=0)],
    "suspended-cron-job": [cron("exit-10", suspend=True)],
    "cron-job-skips-runs": [cron("exit-200", concurrencyPolicy="Forbid")],
    "cron-job-overlaps": [cron("exit-150")],
    "leap-day-cron-job": [cron("exit-10", "0 0 29 2 *")],
    "ci-runners": [pod("exit-40", f"run-{number}", number // 4, restartPolicy="Never") for number in range(4 * MINUTES)],
    "failed-ci-run": [pod("fail-20", restartPolicy="Never")],
    "scheduling-gate": [pod("ok", schedulingGates=[{"name": "queue.test/wait"}])],
    "operator": brokers("start-100"),
    "unused-claim": [create("PersistentVolumeClaim", CLAIM)],
    **{name[3:]: [] for name in VOLUMES if name.startswith("ok-")},
}

#: No pod serves from this minute on.
OUTAGES = {
    "missing-image": (0, [deployment("no_image")]),
    "invalid-image-name": (0, [deployment("bad_name")]),
    "missing-secret": (0, [deployment("no_config")]),
    "crash-loop": (0, [deployment("crash")]),
    "init-container-crashes": (0, [deployment("init_crash")]),
    "fits-no-node": (0, [deployment(pod={"cpu": "900"})]),
    "daemons-crash": (0, [daemons("crash")]),
    "recreate-with-missing-image": (LATER, [deployment(strategy={"type": "Recreate"}), release("Deployment", "no_image")]),
    "all-probes-fail": (LATER, [deployment("lose-120")]),
    "stateful-probes-fail": (LATER, [stateful("lose-120")]),
    "operator-probes-fail": (LATER, brokers("lose-120")),
    "replacements-refused": (LATER, [deployment(), quota(0, 1), (LATER, "DELETE", "Pod", "", None)]),
    "on-a-dead-node": (LATER, [stateful(replicas=1, pod={"nodeName": "w3"})]),
}
OTHER_FAULTS = {
    "stuck-rollout": [deployment(strategy=ONE_BY_ONE), release("Deployment", "no_config", 1)],
    "replica-without-node": [deployment(replicas=3, pod={"affinity": ONE_PER_NODE})],
    "killed-again-and-again": [deployment("oom-150")],
    "mount-hangs": [deployment("no_mount")],
    "missing-service-account": [deployment(pod={"serviceAccountName": "absent"})],
    "claim-without-volume": [stateful(volumeClaimTemplates=[{"metadata": {"name": "data"}, "spec": CLAIM}])],
    "stuck-stateful-rollout": [stateful(), release("StatefulSet", "crash", 1)],
    "one-daemon-is-not-ready": [daemons("not_on_w2")],
    "bare-pod-crashes": [pod("crash")],
    "finalizer-holds-pod": [pod("ok", metadata={"finalizers": ["operator.test/hold"]}), (1, "DELETE", "Pod", "/app", None)],
    "failed-job": [job("fail-10", backoffLimit=1)],
    "job-misses-deadline": [job("exit-2000", activeDeadlineSeconds=60)],
    "job-without-image": [job("no_image")],
    "job-refused": [quota(0), job("exit-10")],
    "failed-cron-job": [cron("fail-10")],
    "cron-job-always-replaced": [cron("exit-2000", concurrencyPolicy="Replace")],
    "cron-job-refused": [quota(0), cron("exit-10", concurrencyPolicy="Forbid")],
    "quota-exceeded": [deployment(replicas=3), quota(1, 1)],
    "autoscaler-without-metrics": [deployment(), autoscaler()],
    **{name[4:]: [] for name in VOLUMES if name.startswith("bad-")},
}
#: They all need one database, which fails after the day.
SHOPS = {f"shop-{team}": [(*deployment("needs_database", 1)[:4], deployment("needs_database", 1)[4] | {"metadata": {"name": f"app-{number}"}}) for number in range(10)] for team in range(22)}


def must(method, address, body):
    status, response = call(method, address, body)
    if status >= 300:
        sys.exit(f"{method} {address}: {response}")


def add_nodes():
    for name in ("cp1", "w1", "w2", "w3"):
        resources = {"cpu": "64", "memory": "64Gi", "pods": "500"}
        status = {"capacity": resources, "addresses": [{"type": "InternalIP", "address": "10.77.0.21"}], "daemonEndpoints": {"kubeletEndpoint": {"Port": 10250}}}
        status["conditions"] = [{"type": "Ready", "status": "True", "lastTransitionTime": stamp(time.time())}]
        taints = [] if name in ("w1", "w2") else [{"key": "reserved", "effect": "NoSchedule"}]
        must("POST", "/api/v1/nodes", {"metadata": {"name": name, "labels": {"kubernetes.io/hostname": name}}, "spec": {"taints": taints}, "status": status})


def play(directory):
    figures = ("capacity_bytes", "used_bytes", "available_bytes", "inodes", "inodes_used", "inodes_free")
    with open(directory / "metrics", "w") as page:
        for namespace, values in VOLUMES.items():
            for name, value in zip(figures, values, strict=True):
                print(f'kubelet_volume_stats_{name}{{namespace="{namespace}",persistentvolumeclaim="data"}} {value}', file=page)
    faults = OTHER_FAULTS | {name: steps for name, (_, steps) in OUTAGES.items()}
    situations = {f"bad-{name}": steps for name, steps in faults.items()} | {f"ok-{name}": steps for name, steps in HARMLESS.items()} | SHOPS
    add_nodes()
    for namespace in situations:
        must("POST", "/api/v1/namespaces", {"metadata": {"name": namespace}})
    while call("GET", f"/api/v1/namespaces/{namespace}/serviceaccounts/default")[0] != 200:
        time.sleep(1)
    start = time.time()
    (directory / "start").write_text(str(start))
    for now in range(MINUTES + 1):
        time.sleep(max(0, start + 60 * now - time.time()))
        if now == LATER:
            (directory / "dead-w3").touch()
        for namespace, steps in situations.items():
            for _, method, kind, name, body in (step for step in steps if step[0] == now):
                must(method, path(namespace, kind) + name, body)


def judge(directory):
    start = float((directory / "start").read_text())
    messages = [json.loads(line) for line in (directory / "messages").read_text().splitlines()]

    def first_message(namespace):
        return next((message for message in messages if re.search(rf"\b{namespace}[/ ]", message["text"])), None)

    errors = [f"false alarm: {message['subject']}" for name in [*(f"ok-{name}" for name in HARMLESS), *SHOPS] if (message := first_message(name))]
    errors += [f"not named: {name}" for name in OTHER_FAULTS | OUTAGES if not first_message(f"bad-{name}")]
    errors += [f"wrongly ended: {message['subject']}" for message in messages if message["status"] == "RESOLVED" and "bad-" in message["subject"]]
    for name, (minute, _) in OUTAGES.items():
        if message := first_message(f"bad-{name}"):
            print(f"timed: the outage {name}: {message['time'] - start - 60 * minute:.0f} s, promised {OUTAGE_SECONDS} s")
            errors += [f"not critical: {name}"] * (message["severity"] != "High")
    print(f"{len(HARMLESS)} harmless situations, and {len(OTHER_FAULTS) + len(OUTAGES)} faults")
    sys.exit("\n".join(errors) or None)


if __name__ == "__main__":
    {"play": play, "judge": judge}[sys.argv[1]](pathlib.Path(sys.argv[2]))
