"""Needs IPMI, the address of ipmi_sim as tests/servers/ipmi.sh starts it."""

import os

from conformance import require, run

from ._hardware_log import _HardwareLog


class IpmiMetrics(_HardwareLog):
    field = "id"
    examples = 2

    def ipmitool(self, *args):
        host, port = os.environ["IPMI"].split(":")
        result = run(["ipmitool", "-I", "lanplus", "-C", "3", "-H", host, "-p", port, "-U", "admin", "-E", *args], env={"IPMI_PASSWORD": "adminpw"})
        require(result.status == 0, f"ipmitool failed{result}")
        return result.stdout

    def reset(self):
        (self.work / "state").unlink(missing_ok=True)
        self.env["PASSWORD"] = "monpw"
        self.ipmitool("sel", "clear")

    def add_input(self, rng):
        count = rng.randint(1, 3)
        (self.work / "events").write_text("0x04 0x04 0x04 0x01 0x52 0x00 0xff # a fan\n" * count)
        self.ipmitool("sel", "add", self.work / "events")
        return [f"0x{int(line.split(',')[0], 16):04x}" for line in self.ipmitool("-c", "sel", "list").splitlines()[-count:]]

    def argv(self):
        login = ["--user", "monitor", "--password", "env:PASSWORD"]
        return [self.command, "--target", f"cp1={os.environ['IPMI']}", *login, "--groups", "system,logs", "--state", "state"]
