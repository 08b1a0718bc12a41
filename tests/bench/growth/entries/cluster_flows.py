"""ssh-fan and the cluster's flows, against stand-in hosts. What the real hosts run has entries of its own."""

import base64
import io
import json
import tarfile
from collections.abc import Callable
from pathlib import Path
from typing import Any

from ..entry import entry
from ..trial import ROOT, Arguments, Output, Trial
from .backup import USUAL_KEY_COUNT, add_store, write_archive
from .cluster_hosts import Host, Replies, Reply, records, stand_in_hosts
from .cluster_objects import Cluster, node_objects, serve_api
from .documents import nodes, site, with_role

EXAMPLES = ROOT / "tests/fixtures/examples"
BACKUPS_PER_CLAIM = 7
#: A control plane with these has the safe defaults whose absence stops cluster-up.
API_SERVER_FLAGS = (
    "apiserver--admission-control-config-file=/etc/kubernetes/api-server/pod-security.yaml"
    " apiserver--service-account-extend-token-expiration=false"
)


def change(host: Host, path: str) -> dict[str, object]:
    return {"record": "change", "target": host["name"], "path": path, "action": "update", "before_sha256": None, "after_sha256": None, "diff": None}


def pending(path: str) -> Callable[[Host], Reply]:
    return lambda host: records([change(host, path)], status=1)


def state(host: Host) -> Reply:
    """Returns the reply of a host of a running cluster to the login of a flow."""
    is_plane = "control-plane" in host["roles"]
    machine = {"hostname": host["name"], "addresses": [host["ip"]], "instance": host["uuid"], "cluster": "bench" if is_plane else ""}
    ca = base64.b64encode((EXAMPLES / "ca.crt").read_bytes()).decode()
    settings = {"endpoint": "10.0.0.10:6443", "files": "/etc/bareplane/firewall.nft", "flags": API_SERVER_FLAGS if is_plane else ""}
    return records([{"record": "node-state", "joined": "lb" not in host["roles"], "ca": ca, "uid": 0, "machine": machine, **settings}])


def measure_flow(trial: Trial, document: dict[str, Any], replies: Replies, arguments: Arguments, status: int) -> Output:
    """Runs a flow on hosts that have the commands installed."""
    logins: Replies = {
        "' state plan'": state,
        "' find_step '": lambda _: records([{"record": "node-step", "is_beside": True, "is_current": True}]),
        # The first step of `ssh-fan copy`: the host lacks the file.
        "'sha256sum'*'stat -c'": lambda _: Reply("-\n"),
    }
    stand_in_hosts(trial, document, {**logins, **replies})

    document["defaults"] = {"commands": "/usr/local/bin"}
    trial.environment["XDG_STATE_HOME"] = str(trial.directory / "state")
    return trial.measure([*arguments, trial.write_json("platform.yaml", document)], status=status)


def write_host_records(trial: Trial, document: dict[str, Any]) -> Path:
    return trial.run(["inventory", "nodes", trial.write_json("platform.yaml", document)]).path


@entry("ssh-fan", "run a command on stand-in hosts from a pipe, and pass its records on", size=50, unit="hosts")
def fan_run(trial: Trial) -> None:
    document = site(trial, trial.size)
    stand_in_hosts(trial, document, {"node-prep": lambda host: records(change(host, f"/etc/file{number}") for number in range(20))})

    output = trial.measure(["ssh-fan", "run", "--records", "--", "node-prep", "apply", "--host", "{name}"], stdin=write_host_records(trial, document))
    trial.expect(len(output.records("change")), 20 * trial.size, "changes")


@entry("ssh-fan", "copy a file to the stand-in hosts of the document", size=50, unit="hosts")
def fan_copy(trial: Trial) -> None:
    source = trial.write("program", trial.random.randbytes(1 << 20))
    document = site(trial, trial.size)
    stand_in_hosts(trial, document, {"'sha256sum'*'stat -c'": lambda _: Reply("-\n")})

    output = trial.measure(["ssh-fan", "copy", "--platform", trial.write_json("platform.yaml", document), source, "/usr/local/bin/"])
    trial.expect(sum(result["changed"] for result in output.records()), trial.size, "copies")


@entry("cluster-up", "plan all parts of a running cluster, on stand-in hosts", size=50, unit="hosts")
def up(trial: Trial) -> None:
    document = site(trial, trial.size)
    listing = trial.write("nodes.json", json.dumps({"items": node_objects(trial, document)}))
    replies = {
        "kubectl*' nodes'": lambda _: Reply(listing),
        "kubectl*ippools": lambda _: Reply('{"items": []}'),
        "systemd-analyze": lambda _: Reply("From now: 3h left\n"),
        "vip-status": lambda host: records([{"record": "vip", "vip": "10.0.0.10", "local": host["name"] == "lb1", "holders": []}]),
        "'hosts-render plan'": pending("/etc/hosts"),
    }

    sources: Arguments = ["--key", EXAMPLES / "kubernetes.asc", "--calico", EXAMPLES / "calico.yaml"]
    output = measure_flow(trial, document, replies, ["cluster-up", "plan", *sources], status=1)
    trial.expect([record["path"] for record in output.records("change")], ["/etc/hosts"] * trial.size, "changes")


@entry("cluster-reboot", "plan the hosts that need it, on stand-in hosts", size=50, unit="hosts")
def reboot(trial: Trial) -> None:
    document = site(trial, trial.size)
    serve_api(trial, document, Cluster(nodes=node_objects(trial, document)))

    output = measure_flow(trial, document, {}, ["cluster-reboot", "plan", "--if-needed"], status=1)
    trial.expect(len(output.records("roll-host")), trial.size, "turns")


@entry("cluster-renew", "plan the nodes that are due, on stand-in hosts", size=50, unit="hosts")
def renew(trial: Trial) -> None:
    document = site(trial, trial.size)
    serve_api(trial, document, Cluster(nodes=node_objects(trial, document)))

    output = measure_flow(trial, document, {}, ["cluster-renew", "plan", "--within", "30d"], status=1)
    trial.expect(len(output.records("roll-host")), len(nodes(document)), "turns")


def identity(host: Host) -> Reply:
    return records([{"record": "node-identity", "cluster": "bench" if "control-plane" in host["roles"] else "", "ca": "sha256:0"}])


@entry("cluster-reset", "plan the end of a cluster, on stand-in hosts", size=50, unit="hosts")
def destroy(trial: Trial) -> None:
    replies = {"' identify'": identity, "' reset plan'": pending("/etc/kubernetes"), "'stop-balancer plan'": pending("/etc/haproxy")}
    output = measure_flow(trial, site(trial, trial.size), replies, ["cluster-reset", "plan", "--destroy", "bench"], status=1)
    trial.expect(len(output.records("change")), trial.size, "hosts")


@entry("cluster-flow", "plan cluster-reset for a tenth of the hosts, on stand-in hosts", size=50, unit="hosts")
def remove(trial: Trial) -> None:
    document = site(trial, trial.size)
    leaving = trial.random.sample(with_role(document, "worker"), trial.size // 10)
    expression = " || ".join(f"name={host['name']}" for host in leaving)
    replies = {"' identify'": identity, "' reset plan'": pending("/etc/kubernetes")}

    output = measure_flow(trial, document, replies, ["cluster-flow", "cluster-reset", "--", "plan", "--select", expression], status=1)
    trial.expect(len(output.records("change")), len(leaving), "hosts")


@entry("cluster-kubeconfig", "list the roles, on a stand-in control plane", size=500, unit="bindings")
def kubeconfig(trial: Trial) -> None:
    roles = trial.random.choices(["view", "edit", "admin"], k=trial.size)
    bindings = [{"record": "cluster-access", "user": f"user{number}", "role": role, "binding": f"user{number}-{role}"} for number, role in enumerate(roles)]
    listing = trial.write_records("access.ndjson", bindings)

    output = measure_flow(trial, site(trial, 7), {"' access'": lambda _: Reply(listing)}, ["cluster-kubeconfig", "--list"], status=0)
    trial.expect(len(output.records("cluster-access")), trial.size, "bindings")


@entry("cluster-kubeconfig", "issue a kubeconfig, on a stand-in control plane of the document", size=50, unit="hosts")
def issue_kubeconfig(trial: Trial) -> None:
    replies = {"' issue '": lambda _: Reply("kind: Config\n")}
    measure_flow(trial, site(trial, trial.size), replies, ["cluster-kubeconfig", "--user", "ada", "--out", "ada.conf"], status=0)
    trial.expect((trial.directory / "ada.conf").read_text().endswith("kind: Config\n"), True, "the kubeconfig is saved")


def diagnostics(trial: Trial, host: Host) -> Reply:
    journal = "".join(f"kubelet[812]: pod {trial.random.getrandbits(64):x} is ready\n" for _ in range(500)).encode()
    member = tarfile.TarInfo("kubelet.log")
    member.size = len(journal)

    path = trial.write(f"diagnostics/{host['name']}.tgz", b"")
    with tarfile.open(path, "w:gz") as archive:
        archive.addfile(member, io.BytesIO(journal))
    return Reply(path)


@entry("cluster-bundle", "collect from stand-in hosts", size=50, unit="hosts")
def bundle(trial: Trial) -> None:
    replies = {"' collect '": lambda host: diagnostics(trial, host)}
    measure_flow(trial, site(trial, trial.size), replies, ["cluster-bundle", "--out", "bundle.tgz"], status=0)

    with tarfile.open(trial.directory / "bundle.tgz") as archive:
        trial.expect(sum(name.endswith("/kubelet.log") for name in archive.getnames()), trial.size, "journals")


@entry("cluster-backup", "fetch and verify an archive, from a stand-in control plane", size=USUAL_KEY_COUNT, unit="keys", streams=True)
def back_up(trial: Trial) -> None:
    archive = write_archive(trial, "remote.tar")
    description = trial.run(["etcd-check", "verify", archive]).path
    replies = {"'etcd-check backup'": lambda _: Reply(description), "'cat -- '": lambda _: Reply(archive)}

    measure_flow(trial, site(trial, 7), replies, ["cluster-backup", "--out", "backup.tar"], status=0)
    trial.expect((trial.directory / "backup.tar").stat().st_size, archive.stat().st_size, "bytes")


@entry("cluster-restore", "verify and send an archive for a plan, to stand-in control planes", size=USUAL_KEY_COUNT, unit="keys")
def restore(trial: Trial) -> None:
    archive = write_archive(trial, "backup.tar")
    replies = {
        "'kubeadm-restore status'": lambda _: records([{"record": "etcd-restore", "is_set_up": True}]),
        "'kubeadm-restore plan'": pending("/var/lib/etcd/member"),
    }

    document = site(trial, 7)
    output = measure_flow(trial, document, replies, ["cluster-restore", "plan", "--from", archive], status=1)
    trial.expect(len(output.records("change")), len(with_role(document, "control-plane")), "members")


def volume_backup(trial: Trial, claim: dict[str, Any], day: int) -> dict[str, object]:
    return {
        "record": "volume-backup",
        "claim": claim["claim"],
        "created_at": f"2026-01-{day + 1:02}T02:00:00Z",
        "size_bytes": trial.random.randrange(1 << 30),
        "content": "files",
        "is_consistent": True,
        "repository": f"{claim['volume']['node']}/1",
        "snapshot": trial.random.randbytes(32).hex(),
        "origin": claim["volume"]["origin"],
        "storage_class": "local-path",
        "storage": "10Gi",
        "access_modes": ["ReadWriteOnce"],
    }


def lost_claim(trial: Trial, number: int) -> dict[str, Any]:
    origin = trial.random.randbytes(16).hex()
    volume = {"name": f"pvc-{origin}", "origin": origin, "node": f"w{trial.random.randint(1, 50)}", "is_stranded": True}
    claim = f"shop/data-db{number}-0"
    return {"record": "claim-state", "claim": claim, "volume": volume, "is_opted_out": False, "has_restore_command": False, "unreachable_nodes": []}


@entry("cluster-restore-volume", "plan all lost claims, each with a week of backups, on a stand-in control plane", size=200, unit="claims")
def restore_volumes(trial: Trial) -> None:
    claims = [lost_claim(trial, number) for number in range(trial.size)]
    survey = trial.write_records("claims.ndjson", claims)
    listing = trial.write_records("backups.ndjson", (volume_backup(trial, claim, day) for day in range(BACKUPS_PER_CLAIM) for claim in claims))
    replies = {"list-volumes": lambda _: Reply(listing), "'claims survey'": lambda _: Reply(survey)}

    document = site(trial, 7)
    key = add_store(trial, document)
    output = measure_flow(trial, document, replies, ["cluster-restore-volume", "plan", "--lost", "--identity", key], status=1)
    trial.expect(len(output.records("volume-restore")), trial.size, "restores")
