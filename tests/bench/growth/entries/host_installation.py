"""The commands that take a host from switched off to an installed system."""

import json
import os
from pathlib import Path
from typing import Any

from ..entry import entry
from ..trial import Trial
from .documents import platform
from .simulated_hardware import machine_uuid, platform_with_bmcs, serve_machines

#: Stand-ins for all that needs a Debian mirror, or packs the system.
BUILD_PROGRAMS = {
    "mmdebstrap": 'for tree; do case $tree in */tree) mkdir -p "$tree/boot" && cd "$tree/boot" && touch vmlinuz-1 initrd.img-1 ;; esac; done',
    "mksquashfs": ': >"$2"',
    "cpio": "cat",
    "xorriso": 'until [ "$1" = -o ]; do shift; done; : >"$2"',
    **dict.fromkeys(["node-prep", "os-audit", "os-harden", "img-sbom", "mkfs.vfat", "mmd", "mcopy"], ""),
}
#: Replies to every login with the file that is named as the host's address.
SSH = 'for argument; do case $argument in *10.0.*) exec cat "replies/${argument#*@}" ;; esac; done; exit 255'
DISK_BYTES = 960 << 30


def install_programs(trial: Trial, scripts: dict[str, str]) -> None:
    for name, script in scripts.items():
        trial.write(f"bin/{name}", f"#!/bin/sh\n{script}\n").chmod(0o755)

    trial.environment["PATH"] = os.pathsep.join([str(trial.directory / "bin"), *os.get_exec_path(trial.environment)])


def make_installable(trial: Trial, document: dict[str, Any]) -> Path:
    """Adds the settings of the installation to the document, and writes it."""
    trial.run(["ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", "login"])
    document["defaults"] = {"ssh": {"user": "root"}}
    document["host_image"] = {"authorized_keys": "login.pub", "gateways": ["10.0.0.1"], "dns": ["10.0.0.1"], "url": "http://files.lan/hosts"}
    for host in document["hosts"]:
        host["install"] = {"macs": [f"52:{trial.random.randbytes(5).hex(':')}"], "disks": [f"S{trial.random.getrandbits(48):012X}"]}
    return trial.write_json("platform.yaml", document)


@entry("bmc-control", "pin all hosts of the document, with stand-ins", size=50, unit="hosts")
def pin_machines(trial: Trial) -> None:
    document = platform_with_bmcs(trial)
    hosts = document.pop("hosts")
    lines = [f"{key}: {json.dumps(value)}" for key, value in document.items()] + ["hosts:"]
    for host in hosts:
        del host["uuid"]
        lines.append(f"  - {json.dumps(host)}")
    path = trial.write("platform.yaml", "\n".join([*lines, ""]))
    serve_machines(trial)

    trial.measure(["bmc-control", "apply", "pin", path])
    trial.expect(path.read_text().count("uuid: "), trial.size, "UUIDs")


@entry("host-image", "make each host's image, with stand-ins for the packers", size=10, unit="hosts")
def build_images(trial: Trial) -> None:
    install_programs(trial, BUILD_PROGRAMS)
    trial.measure(["host-image", make_installable(trial, platform(trial, trial.size))])
    trial.expect(len(list(trial.directory.glob("platform.hosts/*.iso"))), trial.size, "images")


def plan_installation(trial: Trial, host_count: int, disk_count: int) -> None:
    """Plans for the last host, which runs its live system."""
    install_programs(trial, BUILD_PROGRAMS | {"ssh": SSH})
    document = platform(trial, host_count)
    path = make_installable(trial, document)
    host = document["hosts"][-1]
    [image] = trial.run(["host-image", "--host", host["name"], path]).records("host-image")

    serials = [f"D{trial.random.getrandbits(48):012X}" for _ in range(disk_count - 1)] + host["install"]["disks"]
    disks = {f"/dev/nvme{number}n1": serial for number, serial in enumerate(serials)}
    survey = {
        "uuid": host["uuid"],
        "boot_id": "1",
        "description": "a server",
        "is_uefi": True,
        "is_usb_forbidden": True,
        "settings_sha256": image["settings_sha256"],
        "lsblk": {"blockdevices": [{"path": disk, "type": "disk", "size": DISK_BYTES, "serial": serial} for disk, serial in disks.items()]},
        "probes": {disk: {"identity": serial, "is_blank": True} for disk, serial in disks.items()},
        "links": [{"ifname": "eth0", "address": host["install"]["macs"][0], "parentbus": "pci", "flags": ["UP", "LOWER_UP"]}],
    }
    trial.write_json(f"replies/{host['ip']}", survey)

    output = trial.measure(["host-install", "plan", "--host", host["name"], path], status=1)
    trial.expect(len(output.records("machine")[0]["disks"]), disk_count, "disks")
    trial.expect(len(output.records("change")), 1, "changes")


@entry("host-install", "plan for one host of the document, with a stand-in for ssh", size=50, unit="hosts")
def plan_among_hosts(trial: Trial) -> None:
    plan_installation(trial, host_count=trial.size, disk_count=4)


@entry("host-install", "plan for one host, with a stand-in for ssh", size=12, unit="disks")
def plan_among_disks(trial: Trial) -> None:
    plan_installation(trial, host_count=7, disk_count=trial.size)


@entry("host-up", "plan for hosts that have a system, with a stand-in for ssh", size=50, unit="hosts")
def plan_installed_hosts(trial: Trial) -> None:
    install_programs(trial, {"ssh": SSH})
    document = platform(trial, trial.size)
    for host in document["hosts"]:
        trial.write_json(f"replies/{host['ip']}", {"uuid": host["uuid"], "settings_sha256": "", "table_id": ""})

    output = trial.measure(["host-up", "plan", make_installable(trial, document)])
    trial.expect([finding["check"] for finding in output.records()], ["installed"] * trial.size, "findings")


@entry("host-up", "plan for hosts that are off, with stand-ins for ssh and BMCs", size=50, unit="hosts")
def plan_new_hosts(trial: Trial) -> None:
    install_programs(trial, {"ssh": "exit 255"})
    document = platform_with_bmcs(trial)
    for number, host in enumerate(document["hosts"]):
        host["uuid"] = machine_uuid(number)
    serve_machines(trial)

    output = trial.measure(["host-up", "plan", make_installable(trial, document)], status=1)
    trial.expect(len({change["target"].split("/")[0] for change in output.records("change")}), trial.size, "hosts to boot")
