"""The commands that set up one node. Each gets the whole document through a pipe, as from a flow."""

import hashlib
import shutil
from pathlib import Path
from typing import Any

from ..entry import entry
from ..trial import ROOT, Trial
from .documents import nodes, site


def copy_recorded_input(trial: Trial, command: str, case: str) -> None:
    """Copies the files of a recorded run: the node's root directory, and a stand-in for kubeadm."""
    shutil.copytree(ROOT / "tools/cluster" / command / "tests/cmd" / f"{case}.in", trial.directory, symlinks=True, dirs_exist_ok=True)


def write_site(trial: Trial, **cluster: object) -> Path:
    document = site(trial, trial.size)
    document["cluster"].update(cluster)
    return trial.write_json("platform.yaml", document)


def paths(changes: list[Any]) -> list[str]:
    return [change["path"] for change in changes]


@entry("kubeadm-init", "apply the document, with a stand-in kubeadm", size=50, unit="hosts")
def kubeadm_init(trial: Trial) -> None:
    copy_recorded_input(trial, "kubeadm-init", "apply")
    output = trial.measure(["kubeadm-init", "apply", "--root", "image", "--kubeadm", "./kubeadm"], stdin=write_site(trial))
    trial.expect(len(output.records("credentials")), 1, "credentials")


@entry("kubeadm-join", "apply the document, with a stand-in kubeadm", size=50, unit="hosts")
def kubeadm_join(trial: Trial) -> None:
    copy_recorded_input(trial, "kubeadm-join", "apply")
    credentials = trial.directory / "credentials.json"
    credentials.write_text(credentials.read_text().replace("10.77.0.100", "10.0.0.10"))

    arguments = ["kubeadm-join", "apply", "--root", "image", "--kubeadm", "./kubeadm", "--credentials", credentials.name]
    output = trial.measure(arguments, stdin=write_site(trial))
    trial.expect(paths(output.records("change")), ["/etc/kubernetes"], "changes")


@entry("kubeadm-reconfigure", "plan a setting of the document, with a stand-in kubeadm", size=50, unit="hosts")
def kubeadm_reconfigure(trial: Trial) -> None:
    copy_recorded_input(trial, "kubeadm-reconfigure", "plan")
    document = write_site(trial, max_pods=60, kubelet_certificates="off")

    output = trial.measure(["kubeadm-reconfigure", "plan", "--root", "image", "--kubeadm", "./kubeadm"], stdin=document, status=1)
    trial.expect(paths(output.records("change")), ["/var/lib/kubelet/config.yaml"], "changes")


@entry("kubeadm-renew", "plan the renewal of a worker of the document", size=50, unit="hosts")
def kubeadm_renew(trial: Trial) -> None:
    copy_recorded_input(trial, "kubeadm-renew", "plan-locked-out")
    output = trial.measure(["kubeadm-renew", "plan", "--root", "root", "--host", "w1"], stdin=write_site(trial), status=1)
    trial.expect([finding["check"] for finding in output.records("finding")], ["kubelet-locked-out"], "findings")


@entry("kubeadm-upgrade", "plan the upgrade of a worker of the document", size=50, unit="hosts")
def kubeadm_upgrade(trial: Trial) -> None:
    copy_recorded_input(trial, "kubeadm-upgrade", "plan")
    output = trial.measure(["kubeadm-upgrade", "plan", "--root", "node", "--host", "w1"], stdin=write_site(trial, kubernetes="1.35.4"), status=1)
    trial.expect(paths(output.records("change")), ["/usr/bin/kubeadm", "/usr/bin/kubelet", "/usr/bin/kubectl"], "changes")


@entry("node-prep", "plan the document for a new Debian", size=50, unit="hosts")
def node_prep(trial: Trial) -> None:
    copy_recorded_input(trial, "node-prep", "check-debian")
    output = trial.measure(["node-prep", "plan", "--root", ".", "--host", "w1"], stdin=write_site(trial), status=1)
    trial.expect("/etc/fstab" in paths(output.records("change")), True, "swap is switched off")


@entry("repo-setup", "apply the document to a new Debian", size=50, unit="hosts")
def repo_setup(trial: Trial) -> None:
    copy_recorded_input(trial, "repo-setup", "apply-fresh")
    key = ["--key", "kubernetes.asc", "--fingerprint", "19CCCE946BF80AC4B92E6829CC05DB1D756D2BCE"]

    output = trial.measure(["repo-setup", "apply", "--root", ".", "--host", "cp1", *key], stdin=write_site(trial))
    trial.expect(len(output.records("change")), 3, "files: the key, the source and the pin")


@entry("runtime-config", "apply the document to Debian's containerd", size=50, unit="hosts")
def runtime_config(trial: Trial) -> None:
    copy_recorded_input(trial, "runtime-config", "apply-debian")
    output = trial.measure(["runtime-config", "apply", "--root", ".", "--host", "cp1"], stdin=write_site(trial))
    trial.expect(paths(output.records("change")), ["/etc/containerd/config.toml"], "changes")


@entry("runtime-config", "write the document's mirrors", size=10, unit="registries")
def runtime_mirrors(trial: Trial) -> None:
    copy_recorded_input(trial, "runtime-config", "apply-debian")
    document = site(trial, 7)
    names = [f"registry-{trial.random.getrandbits(32):x}.example.org" for _ in range(trial.size)]
    document["cluster"]["registry_mirrors"] = {name: [f"https://mirror.example.org/v2/{name}"] for name in names}

    output = trial.measure(["runtime-config", "apply", "--root", ".", "--host", "cp1"], stdin=trial.write_json("platform.yaml", document))
    trial.expect(sum(path.endswith("/hosts.toml") for path in paths(output.records("change"))), trial.size, "mirrors")


@entry("node-agents", "plan the agents of the host that polls all BMCs, each with its own password", size=50, unit="hosts")
def node_agents(trial: Trial) -> None:
    document = site(trial, trial.size)
    document["endpoints"] = {"zabbix": {"server": "127.0.0.1:10051", "api": "https://127.0.0.1"}}
    document["logins"] = {"zabbix": {"token": "env:ZABBIX_TOKEN"}}
    document["monitoring"] = {"psk": "env:PSK"}
    trial.environment |= {"PSK": trial.random.randbytes(32).hex(), "ZABBIX_TOKEN": "bench"}

    passwords = {host["name"]: trial.random.randbytes(12).hex() for host in document["hosts"]}
    for host in document["hosts"]:
        secret = trial.write(f"secrets/{host['name']}", passwords[host["name"]])
        host["bmc"] |= {"user": "monitor", "password": f"file:{secret}"}

    path = trial.write_json("platform.yaml", document)
    trial.write("root/etc/hostname", nodes(document)[0]["name"])
    trial.run(["node-agents", "stage", "--out", "staged", path])

    output = trial.measure(["node-agents", "plan", "--root", "root", "--files", "staged"], stdin=path, status=1)
    hashes = {change["after_sha256"] for change in output.records("change")}
    trial.expect(sum(hashlib.sha256(password.encode()).hexdigest() in hashes for password in passwords.values()), trial.size, "passwords")
