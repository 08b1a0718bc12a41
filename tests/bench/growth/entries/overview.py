"""The command bareplane, which looks at all hosts at once."""

import json
import re

from ..entry import entry
from ..trial import Output, Trial
from .cluster_hosts import Host, Reply, records, stand_in_hosts
from .documents import nodes, site, with_role

JOURNALS_PER_HOST = 20


def finding(target: str, check: str, status: str, why: str) -> dict[str, object]:
    return {"record": "finding", "tool": "cluster-verify", "target": target, "check": check, "status": status, "severity": "high", "why": why}


def probes(host: Host, of_cluster: dict[str, list[dict[str, object]]]) -> Reply:
    """Returns the results of a host whose disk is filling up."""
    results: dict[str, list[dict[str, object]]] = {name: [] for name in ("login", "units", "ages", "shippers", "steps", "machine", "pods", "certificates")}
    results["disks"] = [{"record": "disk", "mount": "/var", "space_percent": 90, "inodes_percent": 10}]
    results["operation"] = [{"record": "operation", "is_locked": False}]
    results["firewall"] = [{"record": "firewall", "is_open": False}]
    if "control-plane" in host["roles"]:
        results |= of_cluster

    def status(found: list[dict[str, object]]) -> int:
        return int(any(record.get("status") == "fail" for record in found))

    return records({"record": "probe", "check": name, "status": status(found), "records": found, "messages": []} for name, found in results.items())


def measure_status(trial: Trial, form: str) -> tuple[Output, int]:
    """Runs `status` on a bad day: one host in 25 is down, and two workloads for each host fail. Returns how many answer."""
    document = site(trial, trial.size)
    down = trial.random.sample(with_role(document, "worker"), trial.size // 25)

    readiness = [finding(host["name"], "node-ready", "fail" if host in down else "pass", "the node is not ready") for host in nodes(document)]
    workloads = [finding(f"shop/deployment/app{number}", "pod-ready", "fail", "no pod serves") for number in range(2 * trial.size)]
    of_cluster = {"nodes": readiness, "objects": workloads}
    stand_in_hosts(trial, document, {"bash": lambda host: probes(host, of_cluster)}, down)

    output = trial.measure(["bareplane", "status", "--timeout", "4m", "--format", form, trial.write_json("platform.yaml", document)], status=1)
    return output, trial.size - len(down)


@entry("bareplane", "status as text, of stand-in hosts with three findings each", size=50, unit="hosts")
def status_text(trial: Trial) -> None:
    output, reached = measure_status(trial, "text")
    trial.expect(output.text().count("/var uses 90 %"), reached, "disks")
    trial.expect(output.text().count("no pod serves"), 2 * trial.size, "workloads")


@entry("bareplane", "status as a page, of stand-in hosts with three findings each", size=50, unit="hosts")
def status_page(trial: Trial) -> None:
    # The page lists only the first findings, but each host's tile counts its own.
    page = measure_status(trial, "html")[0].text()
    tiles = page[page.rindex(">Hosts<") : page.rindex(">What to do<")]
    trial.expect(len(re.findall(r"\d findings?\b", tiles)), trial.size, "hosts with findings")


@entry("bareplane", "status for Zabbix, of stand-in hosts with three findings each", size=50, unit="hosts")
def status_zabbix(trial: Trial) -> None:
    output, _ = measure_status(trial, "zabbix")
    trial.expect("/var uses 90 %" in output.text(), True, "the disks are reported")


def journals(trial: Trial) -> Reply:
    journal = json.dumps({"state": "done", "files": [{"path": "/etc/hosts"}]})
    times = sorted(trial.random.uniform(1.7e9, 1.8e9) for _ in range(JOURNALS_PER_HOST))
    return Reply("".join(f"{time:.3f}\t/var/lib/bareplane/undo/hosts-render/{number}/journal.json\t{journal}\n" for number, time in enumerate(times, 1)))


@entry("bareplane", "history of stand-in hosts", size=50, unit="hosts")
def history(trial: Trial) -> None:
    document = site(trial, trial.size)
    stand_in_hosts(trial, document, {"bash": lambda _: journals(trial)})
    trial.environment["XDG_STATE_HOME"] = str(trial.directory / "state")

    output = trial.measure(["bareplane", "history", "--timeout", "4m", "--format", "json", trial.write_json("platform.yaml", document)])
    trial.expect(len(output.records()), JOURNALS_PER_HOST * trial.size, "changes")


def facts(host: Host) -> Reply:
    address = f"address 2: eth0 inet {host['ip']}/16 scope global eth0"
    return Reply(f"name {host['name']}\nuser root\nssh 10.0.0.2 40000 {host['ip']} 22\nos debian-13\nroot login\n{address}\n")


@entry("bareplane", "write a first document from stand-in hosts", size=50, unit="hosts")
def init(trial: Trial) -> None:
    document = site(trial, trial.size)
    stand_in_hosts(trial, document, {"sh": facts})
    roles = [f"--{role}=" + ",".join(host["ip"] for host in with_role(document, role)) for role in ("lb", "control-plane", "worker")]

    trial.measure(["bareplane", "init", *roles, "--vip", "10.0.0.10"])
    trial.expect(len(trial.run(["inventory", "nodes", "platform.yaml"]).records()), trial.size, "hosts")
