"""The commands that read the objects of a running cluster."""

import json

from ..entry import entry
from ..trial import Output, Trial
from .cluster_hosts import stand_in_hosts, write_program
from .cluster_objects import Cluster, cluster_of, node_objects, on_host, serve_api
from .documents import nodes, site, with_role


def count_findings(output: Output, check: str) -> int:
    return sum(finding["check"] == check for finding in output.records("finding"))


@entry("cluster-verify", "check saved nodes, from a pipe", size=50, unit="hosts")
def verify_objects(trial: Trial) -> None:
    document = site(trial, trial.size)
    objects = trial.write_json("cluster.json", {"kind": "List", "items": node_objects(trial, document)})
    path = trial.write_json("platform.yaml", document)

    output = trial.measure(["cluster-verify", "run", "--checks", "nodes,addresses", "--objects", "-", path], stdin=objects)
    trial.expect(count_findings(output, "node-ready"), len(nodes(document)), "nodes")


@entry("cluster-verify", "check nodes, workloads and redundancy, with ten pods a node in a stand-in API", size=50, unit="hosts")
def verify_cluster(trial: Trial) -> None:
    document = site(trial, trial.size)
    cluster = cluster_of(trial, document)
    kubeconfig = serve_api(trial, document, cluster)
    path = trial.write_json("platform.yaml", document)

    checks = "nodes,versions,addresses,api,redundancy,workloads"
    output = trial.measure(["cluster-verify", "run", "--checks", checks, "--timeout", "4m", "--kubeconfig", kubeconfig, path])
    trial.expect(count_findings(output, "node-ready"), len(cluster.nodes), "nodes")
    trial.expect(count_findings(output, "local-volume"), len(cluster.persistentvolumes), "local volumes")


@entry("node-roll", "plan drains, with ten pods a node in a stand-in API", size=50, unit="hosts")
def node_roll(trial: Trial) -> None:
    document = site(trial, trial.size)
    cluster = cluster_of(trial, document)
    serve_api(trial, document, cluster)
    stand_in_hosts(trial, document, {})

    output = trial.measure(["node-roll", "plan", "--drain", "--reboot", trial.write_json("platform.yaml", document)], status=1)
    trial.expect(len(output.records("roll-host")), trial.size, "turns")
    trial.expect(count_findings(output, "no-ready-replica"), len(cluster.persistentvolumes), "workloads with one pod")


@entry("node-replace", "plan the removal of a worker, with ten pods a node in a stand-in API", size=50, unit="hosts")
def node_replace(trial: Trial) -> None:
    document = site(trial, trial.size)
    cluster = cluster_of(trial, document)
    kubeconfig = serve_api(trial, document, cluster)
    node = trial.random.choice(with_role(document, "worker"))["name"]
    pod_count = sum(pod["spec"]["nodeName"] == node for pod in cluster.pods)
    path = trial.write_json("platform.yaml", document)

    output = trial.measure(["node-replace", "plan", "--node", node, "--journal", "journal", "--kubeconfig", kubeconfig, path], status=1)
    trial.expect(sum(change["action"] == "delete" for change in output.records("change")), pod_count + 1, "deletions of the pods and the node")


@entry("kubeadm-upgrade", "check the versions of all nodes, in a stand-in API", size=50, unit="hosts")
def upgrade_skew(trial: Trial) -> None:
    document = site(trial, trial.size)
    cluster = Cluster(nodes=node_objects(trial, document))
    workers = [node for node in cluster.nodes if node["metadata"]["name"].startswith("w")]
    outdated = trial.random.sample(workers, trial.size // 10)
    for node in outdated:
        node["status"]["nodeInfo"]["kubeletVersion"] = "v1.33.4"
    serve_api(trial, document, cluster)

    output = trial.measure(["kubeadm-upgrade", "skew", "--root", "root", "--host", "cp1", trial.write_json("platform.yaml", document)], status=1)
    trial.expect(count_findings(output, "kubernetes-version"), len(outdated), "outdated kubelets")


@entry("node-step", "plan the labels of all nodes, with a stand-in kubectl", size=50, unit="hosts")
def node_groups(trial: Trial) -> None:
    document = site(trial, trial.size)
    listing = trial.write("nodes.json", json.dumps({"items": node_objects(trial, document)}))
    write_program(trial, "kubectl", f"#!/bin/sh\nexec cat {listing}\n")
    trial.write("root/etc/kubernetes/admin.conf", "")

    names = [host["name"] for host in nodes(document)]
    arguments = ["node-step", "--host", "cp1", "--document", "-", "node-groups", "plan", *names]
    output = trial.measure(on_host(trial, arguments), stdin=trial.write_json("platform.yaml", document), status=1)
    trial.expect(len(output.records("change")), len(names), "nodes")


@entry("backup-store", "survey the claims, with ten pods a node in a stand-in API", size=50, unit="hosts")
def survey_claims(trial: Trial) -> None:
    document = site(trial, trial.size)
    cluster = cluster_of(trial, document)
    serve_api(trial, document, cluster)

    output = trial.measure(on_host(trial, ["backup-store", "claims", "survey", trial.write_json("platform.yaml", document)]))
    trial.expect(sum(not state["volume"]["is_stranded"] for state in output.records()), len(cluster.persistentvolumes), "claims")
