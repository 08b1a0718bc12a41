"""The platform document of any size, for the entries of several areas."""

import uuid
from typing import Any

from ..trial import Trial

BALANCERS = 2
CONTROL_PLANES = 3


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
