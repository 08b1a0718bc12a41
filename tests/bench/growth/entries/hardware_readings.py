"""The commands that read machines over Redfish, IPMI and SNMP, and that receive their traps."""

import socket
import sys
from pathlib import Path

from ..entry import entry
from ..servers import free_port, start_program
from ..trial import Output, Trial
from .simulated_hardware import STANDINS, add_cables, await_udp_port, platform_with_bmcs, serve_sensors, write_redfish_tree

SENSORS_OF_MACHINE = 20
PORTS_OF_SWITCH = 8
#: The simulators serve one request at a time, so their clients may wait long.
TIME_LIMITS = ["--timeout", "4m", "--request-timeout", "1m"]


def count_metrics(output: Output, name: str, label_prefix: str) -> int:
    return sum(metric["name"] == name and metric["labels"]["name"].startswith(label_prefix) for metric in output.records("metric"))


def write_targets(trial: Trial, address: str, count: int) -> Path:
    return trial.write_records("targets", ({"name": f"m{number}", "address": address} for number in range(count)))


@entry("redfish-metrics", "read the document's hosts, from a pipe, with a stand-in", size=50, unit="machines")
def read_redfish_machines(trial: Trial) -> None:
    document = trial.write_json("platform.yaml", platform_with_bmcs(trial))
    hosts = trial.run(["inventory", "nodes", document])
    serve_sensors(trial, SENSORS_OF_MACHINE)

    login = ["--user", "root", "--password", "env:BMC_PASSWORD"]
    output = trial.measure(["redfish-metrics", "--targets-from", "-", "--state", "state", *login, *TIME_LIMITS], stdin=hosts.path)
    trial.expect(count_metrics(output, "temperature_celsius", "Sensor "), trial.size * SENSORS_OF_MACHINE, "temperatures")


@entry("redfish-metrics", "make a page for Prometheus from a saved tree", size=200, unit="sensors")
def read_redfish_sensors(trial: Trial) -> None:
    output = trial.measure(["redfish-metrics", "--replay", write_redfish_tree(trial, trial.size), "--format", "prometheus", *TIME_LIMITS])
    trial.expect(output.text().count("\nbareplane_temperature_celsius{"), trial.size, "temperatures")


def read_ipmi(trial: Trial, machine_count: int, sensor_count: int) -> None:
    port = free_port()
    trial.run([sys.executable, STANDINS / "ipmi_machine.py", "sim", str(port), str(sensor_count)])
    start_program(trial, ["ipmi_sim", "-c", "sim/lan.conf", "-f", "sim/machine.emu", "-s", "sim", "-n"])
    await_udp_port(port)

    trial.environment["BMC_PASSWORD"] = "monpw"
    login = ["--user", "monitor", "--password", "env:BMC_PASSWORD"]
    targets = write_targets(trial, f"127.0.0.1:{port}", machine_count)
    # All targets are one simulator, and a reader of its sensor list cancels the reservation of any other.
    output = trial.measure(["ipmi-metrics", "--targets-from", "-", "--jobs", "1", *login, "--timeout", "4m"], stdin=targets)
    trial.expect(count_metrics(output, "temperature_celsius", "Temp "), machine_count * sensor_count, "temperatures")


@entry("ipmi-metrics", "read targets from a pipe, with ipmi_sim", size=10, unit="machines")
def read_ipmi_machines(trial: Trial) -> None:
    read_ipmi(trial, trial.size, SENSORS_OF_MACHINE)


@entry("ipmi-metrics", "read one machine, with ipmi_sim", size=20, unit="sensors")
def read_ipmi_sensors(trial: Trial) -> None:
    read_ipmi(trial, 1, trial.size)


def read_snmp(trial: Trial, machine_count: int, port_count: int) -> None:
    add_cables(trial, [(f"port{number}", f"port{number + 1}") for number in range(0, port_count, 2)])
    port = free_port()
    configuration = trial.write("snmpd.conf", f"agentAddress udp:127.0.0.1:{port}\nrocommunity public 127.0.0.1\n")
    trial.environment |= {"MIBS": "", "SNMP_PERSISTENT_DIR": str(trial.directory / "agent")}
    start_program(trial, ["snmpd", "-f", "-Lo", "-C", "-c", configuration, "-I", "-smux"])
    await_udp_port(port)

    targets = write_targets(trial, f"127.0.0.1:{port}", machine_count)
    output = trial.measure(["snmp-metrics", "--targets-from", "-", "--profile", "interfaces", *TIME_LIMITS], stdin=targets)
    trial.expect(count_metrics(output, "link_up", "port"), machine_count * port_count, "links")


@entry("snmp-metrics", "read targets from a pipe, with snmpd", size=20, unit="machines")
def read_snmp_machines(trial: Trial) -> None:
    read_snmp(trial, trial.size, PORTS_OF_SWITCH)


@entry("snmp-metrics", "read one switch, with snmpd", size=48, unit="ports")
def read_snmp_ports(trial: Trial) -> None:
    read_snmp(trial, 1, trial.size)


#: The tags of BER and of RFC 3416.
INTEGER, OCTET_STRING, OBJECT_IDENTIFIER, SEQUENCE, TIME_TICKS, INFORM, TRAP = 0x02, 0x04, 0x06, 0x30, 0x43, 0xA6, 0xA7
SNMP_V2C = b"\x01"
SYS_UP_TIME, SNMP_TRAP_OID, LINK_DOWN, IF_INDEX = "2.1.1.3.0", "6.3.1.1.4.1.0", "6.3.1.1.5.3", "2.1.2.2.1.1"
SENDERS = 200
MESSAGES_FOR_EACH_INFORM = 50


def encode(tag: int, *parts: bytes) -> bytes:
    """Encodes a value of less than 128 bytes."""
    content = b"".join(parts)
    return bytes([tag, len(content)]) + content


def internet_oid(arcs: str) -> bytes:
    """Encodes an OID below 1.3.6.1, whose arcs are less than 128."""
    return encode(OBJECT_IDENTIFIER, bytes([43, 6, 1, *map(int, arcs.split("."))]))


def link_down(trial: Trial, kind: int, number: int) -> bytes:
    interface = trial.random.randint(1, 48)
    bindings = [
        encode(SEQUENCE, internet_oid(SYS_UP_TIME), encode(TIME_TICKS, trial.random.randrange(1 << 24, 1 << 31).to_bytes(4))),
        encode(SEQUENCE, internet_oid(SNMP_TRAP_OID), internet_oid(LINK_DOWN)),
        encode(SEQUENCE, internet_oid(f"{IF_INDEX}.{interface}"), encode(INTEGER, bytes([interface]))),
    ]
    request_id = encode(INTEGER, ((1 << 24) + number).to_bytes(4))
    no_error = encode(INTEGER, b"\0") * 2
    pdu = encode(kind, request_id, no_error, encode(SEQUENCE, *bindings))
    return encode(SEQUENCE, encode(INTEGER, SNMP_V2C), encode(OCTET_STRING, b"public"), pdu)


@entry("trap-recv", "receive traps and informs, also into a file for Zabbix", size=2_000, unit="messages", streams=True)
def receive_traps(trial: Trial) -> None:
    port = free_port()
    senders = [trial.cleanup.enter_context(socket.socket(type=socket.SOCK_DGRAM)) for _ in range(SENDERS)]
    for number, sender in enumerate(senders, 1):
        sender.bind((f"127.0.1.{number}", 0))
        sender.settimeout(60)

    def send_all() -> None:
        await_udp_port(port)
        for number in range(1, trial.size + 1):
            # The wait for an inform's response keeps the receiver's buffer from overflowing.
            is_inform = number % MESSAGES_FOR_EACH_INFORM == 0
            sender = trial.random.choice(senders)
            sender.sendto(link_down(trial, INFORM if is_inform else TRAP, number), ("127.0.0.1", port))
            if is_inform:
                sender.recv(1500)

    output = trial.measure(["trap-recv", "--listen", f"127.0.0.1:{port}", "--zabbix-file", "traps.log"], meanwhile=send_all)
    trial.expect(len(output.records("trap")), trial.size, "traps")
