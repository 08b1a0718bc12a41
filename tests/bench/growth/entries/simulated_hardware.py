"""Management controllers and network interfaces for the entries of several areas. All stay in the map's network namespace."""

import hashlib
import socket
import ssl
import sys
from pathlib import Path
from typing import Any

from ..servers import start_program, wait_until
from ..trial import ROOT, Trial
from .documents import platform

STANDINS = ROOT / "tests/standins"
BMC_NETWORK = "10.78.0.0/16"
HTTPS_PORT = 443
#: The login of tests/standins/bmc.py.
BMC_LOGIN = {"user": "root", "password": "env:BMC_PASSWORD"}
INTERFACE_GROUP = 77


def bmc_address(number: int) -> str:
    return f"10.78.{1 + number // 250}.{1 + number % 250}"


def platform_with_bmcs(trial: Trial) -> dict[str, Any]:
    """Returns a document whose hosts have BMCs on the loopback interface. Their certificate is bmc.pem, with bmc.key."""
    trial.run(["ip", "address", "add", BMC_NETWORK, "dev", "lo"])
    trial.cleanup.callback(trial.run, ["ip", "address", "delete", BMC_NETWORK, "dev", "lo"])
    trial.environment["BMC_PASSWORD"] = "calvin"

    key = ["-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-keyout", "bmc.key"]
    trial.run(["openssl", "req", "-x509", *key, "-subj", "/CN=bmc", "-out", "bmc.pem"])
    certificate = ssl.PEM_cert_to_DER_cert((trial.directory / "bmc.pem").read_text())

    document = platform(trial, trial.size)
    document["logins"] = {"bmc": BMC_LOGIN}
    for number, host in enumerate(document["hosts"]):
        host["bmc"] = {"address": bmc_address(number), "fingerprint": hashlib.sha256(certificate).hexdigest()}
    return document


def write_redfish_tree(trial: Trial, sensor_count: int) -> Path:
    """Writes the tree of a chassis with temperature sensors, as `redfish-metrics --save` does."""

    def link(path: str) -> dict[str, str]:
        return {"@odata.id": f"/redfish/v1{path}"}

    healthy = {"Status": {"State": "Enabled", "Health": "OK"}}
    sensors = [f"/Chassis/1/Sensors/{number}" for number in range(sensor_count)]
    tree: dict[str, dict[str, Any]] = {
        "": {"Chassis": link("/Chassis")},
        "/Chassis": {"Members": [link("/Chassis/1")]},
        "/Chassis/1": {"Name": "Chassis", "Sensors": link("/Chassis/1/Sensors"), **healthy},
        "/Chassis/1/Sensors": {"Members": [link(path) for path in sensors]},
    }
    for number, path in enumerate(sensors):
        reading = {"ReadingType": "Temperature", "ReadingUnits": "Cel", "Reading": trial.random.randint(20, 60)}
        tree[path] = {"Name": f"Sensor {number}", "Thresholds": {"UpperCritical": {"Reading": 90}}, **reading, **healthy}

    for path, resource in tree.items():
        trial.write_json(f"tree/redfish/v1{path}/index.json", resource | link(path))
    return trial.directory / "tree"


def serve_sensors(trial: Trial, sensor_count: int) -> None:
    """Answers for every BMC of `platform_with_bmcs` with the same tree."""
    tree = write_redfish_tree(trial, sensor_count) / "redfish/v1"
    start_program(trial, [sys.executable, STANDINS / "bmc.py", str(HTTPS_PORT), "listen=0.0.0.0", "tls=bmc", f"tree={tree}"], HTTPS_PORT)


def serve_machines(trial: Trial) -> None:
    """Gives each BMC of `platform_with_bmcs` a machine of its own, which is off."""
    addresses = [bmc_address(number) for number in range(trial.size)]
    start_program(trial, [sys.executable, STANDINS / "bmc_vendors.py", "bmc", *(f"standard={address}" for address in addresses)])

    def has_last_started() -> bool:
        with socket.socket() as client:
            return client.connect_ex((addresses[-1], HTTPS_PORT)) == 0

    wait_until(has_last_started, "the start of the BMCs")


def machine_uuid(number: int) -> str:
    """Returns the UUID that a machine of `serve_machines` reports."""
    return f"4c4c4544-0042-3510-8052-{number + 1:012x}"


def add_cables(trial: Trial, ends: list[tuple[str, str]]) -> None:
    """Adds a veth pair for each two names, until the trial ends."""
    commands = [f"link add {near} group {INTERFACE_GROUP} up type veth peer name {far}\nlink set {far} up\n" for near, far in ends]
    trial.run(["ip", "-batch", trial.write("cables", "".join(commands))])
    trial.cleanup.callback(trial.run, ["ip", "link", "delete", "group", str(INTERFACE_GROUP)])


def await_udp_port(port: int) -> None:
    wait_until(lambda: f":{port:04X} " in Path("/proc/net/udp").read_text(), f"a listener on the UDP port {port}")
