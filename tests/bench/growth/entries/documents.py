"""The platform document of any size, for the entries of several areas."""

import uuid
from typing import Any

from ..trial import Trial

BALANCERS = 2
CONTROL_PLANES = 3
HOSTS_PER_RACK = 20


def host(trial: Trial, number: int) -> dict[str, Any]:
    if number < BALANCERS:
        name, role = f"lb{number + 1}", "lb"
    elif number < BALANCERS + CONTROL_PLANES:
        name, role = f"cp{number - BALANCERS + 1}", "control-plane"
    else:
        name, role = f"w{number - BALANCERS - CONTROL_PLANES + 1}", "worker"

    address = f"10.0.{1 + number // 250}.{1 + number % 250}"
    return {"name": name, "ip": address, "roles": [role], "interface": "eth0", "uuid": str(uuid.UUID(int=trial.random.getrandbits(128), version=4))}


def platform(trial: Trial, host_count: int) -> dict[str, Any]:
    """Returns a document with two balancers, three control planes, and workers."""
    return {
        "version": 1,
        "cluster": {"name": "bench", "kubernetes": "1.37.4"},
        "network": {"node_cidrs": ["10.0.0.0/16"], "vips": ["10.0.0.10"], "pod_cidr": "10.64.0.0/12", "service_cidr": "10.96.0.0/16"},
        "load_balancing": {"vrid": 51},
        "hosts": [host(trial, number) for number in range(host_count)],
    }


def site(trial: Trial, host_count: int) -> dict[str, Any]:
    """Returns `platform` as a data centre has it: each host has a BMC, a zone and a rack, and each rack a group of nodes."""
    document = platform(trial, host_count)
    document["network"]["bmc_cidrs"] = ["10.1.0.0/16"]

    for number, machine in enumerate(document["hosts"]):
        machine["bmc"] = {"address": machine["ip"].replace("10.0.", "10.1.", 1)}
        machine["labels"] = {"zone": "abc"[number % 3], "rack": f"r{number // HOSTS_PER_RACK + 1}"}

    racks = dict.fromkeys(machine["labels"]["rack"] for machine in document["hosts"])
    document["cluster"]["node_groups"] = [{"select": f"rack={rack}", "labels": {"example.org/rack": rack}} for rack in racks]
    return document


def with_role(document: dict[str, Any], *roles: str) -> list[dict[str, Any]]:
    """Returns the hosts that have one of these roles."""
    return [machine for machine in document["hosts"] if set(roles) & set(machine["roles"])]


def nodes(document: dict[str, Any]) -> list[dict[str, Any]]:
    return with_role(document, "control-plane", "worker")
