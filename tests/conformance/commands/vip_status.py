"""Needs keepalived, and an interface eth0 that is up."""

import json
import os
import subprocess
import time
from pathlib import Path
from types import MappingProxyType

from conformance import ChangeCommand, require, run

VIPS = [f"10.77.0.{number}" for number in (100, 101, 102)]


def ip(*args):
    result = run(["ip", "-json", *args])
    require(result.status == 0, f"ip failed{result}")
    return result.stdout


def addresses():
    return {address["local"]: address["prefixlen"] for link in json.loads(ip("-4", "address", "show", "eth0")) for address in link["addr_info"]}


class Release(ChangeCommand):
    """The target has three leftover addresses, and the document lists those to release."""

    verbs = ("plan", "apply")
    exempt = MappingProxyType(
        {"convergence": "release has no desired state for addresses that it is not given", "undo_target": "there is no undo"}
    )
    laws = (*ChangeCommand.laws, "secondary_address")
    examples = 2

    def generate(self, rng):
        return rng.sample(VIPS, rng.randint(1, 2))

    def omit(self, rng, document):
        return document[:1]

    def is_reachable(self, old, new):
        return set(old) < set(new)

    def reset(self):
        ip("-4", "address", "flush", "eth0")
        for address in ["10.77.0.11/24", *VIPS]:
            ip("address", "add", address, "dev", "eth0")

    def argv(self, verb, document):
        return [self.command, "release", verb, *(f"--vip={vip}" for vip in document)]

    def managed_state(self):
        return {address: prefix for address, prefix in addresses().items() if address in VIPS}

    def drift(self, rng, document):
        ip("address", "add", document[0], "dev", "eth0")

    def add_foreign(self, rng):
        ip("address", "add", f"10.77.0.{rng.randint(20, 99)}/24", "dev", "eth0")

    def foreign_state(self):
        return {address: prefix for address, prefix in addresses().items() if address not in VIPS}

    def other_owner(self, rng):
        """An address of a running keepalived is refused."""
        self.reset()
        vip = rng.choice(VIPS)
        ip("address", "delete", f"{vip}/32", "dev", "eth0")
        instance = f"vrrp_instance VI {{\nstate MASTER\npriority 255\ninterface eth0\nvirtual_router_id 7\nvirtual_ipaddress {{\n{vip}\n}}\n}}\n"
        (self.work / "keepalived.conf").write_text(instance)
        files = [f"--{option}={self.work / name}" for option, name in (("use-file", "keepalived.conf"), ("pid", "pid"), ("vrrp_pid", "vrrp.pid"))]
        with subprocess.Popen(["keepalived", "--dont-fork", "--vrrp", *files], env={"TMPDIR": self.work, "PATH": os.environ["PATH"]}) as keepalived:
            try:
                deadline = time.monotonic() + 60
                while vip not in addresses():
                    require(time.monotonic() < deadline and keepalived.poll() is None, "keepalived does not take the address")
                    time.sleep(0.1)
                refused = self.expect([1], "apply", [vip])
                require(vip in addresses(), f"the address is gone{refused}")
            finally:
                keepalived.terminate()

    def secondary_address(self, rng):
        """The kernel removes the secondary addresses of a network with the primary one, unless it promotes them."""
        for promotes, status in (("0", 1), ("1", 0)):
            self.reset()
            for name in ("all", "eth0"):
                Path(f"/proc/sys/net/ipv4/conf/{name}/promote_secondaries").write_text(promotes)
            for address in ("10.78.0.100/24", "10.78.0.11/24"):
                ip("address", "add", address, "dev", "eth0")
            applied = self.expect([status], "apply", ["10.78.0.100"])
            require("10.78.0.11" in addresses(), f"the host's own address is gone{applied}")
