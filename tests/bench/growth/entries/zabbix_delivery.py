"""The commands and flows that judge readings, and bring them and their hosts to Zabbix."""

import json
import socketserver
import struct
import threading
from collections.abc import Iterator
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any

from ..entry import entry
from ..servers import from_kit
from ..trial import Trial
from .documents import platform
from .simulated_hardware import platform_with_bmcs, serve_sensors

SENSORS_OF_MACHINE = 20
MACHINES_OF_RACK = 10
CRITICAL_CELSIUS = 80
LIMITS = {"version": 1, "limits": [{"metric": "fan_speed_rpm", "below": {"critical": 600}}, {"from": "machine"}]}
#: The protocol's name and flags, the length of the JSON, and a reserved field.
ZABBIX_HEADER = struct.Struct("<5sII")


def start_trapper(trial: Trial) -> tuple[str, list[dict[str, Any]]]:
    """Starts a stand-in for Zabbix's port for values, which has every item. Returns its address, and the values that arrive."""
    values: list[dict[str, Any]] = []

    class Handler(socketserver.StreamRequestHandler):
        def handle(self) -> None:
            protocol, length, _ = ZABBIX_HEADER.unpack(self.rfile.read(ZABBIX_HEADER.size))
            batch = json.loads(self.rfile.read(length))["data"]
            values.extend(batch)

            counts = f"processed: {len(batch)}; failed: 0; total: {len(batch)}; seconds spent: 0.000100"
            response = json.dumps({"response": "success", "info": counts}).encode()
            self.wfile.write(ZABBIX_HEADER.pack(protocol, len(response), 0) + response)

    server = trial.cleanup.enter_context(socketserver.TCPServer(("127.0.0.1", 0), Handler))
    threading.Thread(target=server.serve_forever, args=[0.05], daemon=True).start()
    trial.cleanup.callback(server.shutdown)
    return f"127.0.0.1:{server.server_address[1]}", values


def reading(trial: Trial, machine: int, sensor_count: int, time: datetime) -> Iterator[dict[str, Any]]:
    """Yields the records of one machine, as redfish-metrics prints them. Every fourth sensor is a fan."""
    origin = {"target": f"w{machine}", "time": time.strftime("%FT%TZ")}
    for number in range(sensor_count):
        if number % 4 == 0:
            measure: dict[str, Any] = {"name": "fan_speed_rpm", "unit": "rpm", "value": trial.random.randint(3000, 9000)}
        else:
            limits = {"upper_critical": CRITICAL_CELSIUS}
            measure = {"name": "temperature_celsius", "unit": "celsius", "value": trial.random.randint(20, CRITICAL_CELSIUS + 3), "limits": limits}

        labels = {"chassis": "1", "id": f"/redfish/v1/Chassis/1/Sensors/{number}", "name": f"Sensor {number}"}
        yield {"record": "metric", **origin, **measure, "labels": labels, "state": "enabled", "health": "ok"}

    costs = {"metrics": sensor_count, "requests": 4, "elapsed_ms": trial.random.randint(200, 3000)}
    yield {"record": "scrape", **origin, "source": "redfish", "complete": True, "missed": [], **costs}


def readings(trial: Trial, machine_count: int, sensor_count: int = SENSORS_OF_MACHINE, round_count: int = 1) -> list[dict[str, Any]]:
    times = [datetime(2026, 3, 1, tzinfo=UTC) + timedelta(minutes=minute) for minute in range(round_count)]
    return [record for time in times for machine in range(machine_count) for record in reading(trial, machine, sensor_count, time)]


def stream_of_readings(trial: Trial) -> list[dict[str, Any]]:
    """Returns `trial.size` metrics of a rack that is read every minute."""
    return readings(trial, MACHINES_OF_RACK, round_count=trial.size // (MACHINES_OF_RACK * SENSORS_OF_MACHINE))


def count_too_hot(records: list[dict[str, Any]]) -> int:
    return sum(record.get("unit") == "celsius" and record["value"] > CRITICAL_CELSIUS for record in records)


@entry("thresh", "check a pipe", size=4_000, unit="metrics", streams=True)
def check_stream(trial: Trial) -> None:
    records = stream_of_readings(trial)
    output = trial.measure(["thresh", trial.write_json("limits.yaml", LIMITS)], stdin=trial.write_records("metrics", records), status=1)
    trial.expect(sum(finding["status"] == "fail" for finding in output.records("finding")), count_too_hot(records), "alarms")


@entry("thresh", "check a file, with the state of an earlier run", size=50, unit="machines")
def check_machines(trial: Trial) -> None:
    arguments: list[str | Path] = ["thresh", trial.write_json("limits.yaml", LIMITS), "--state", "state", "--findings-only"]
    trial.run([*arguments, trial.write_records("earlier", readings(trial, trial.size))], status=1)

    records = readings(trial, trial.size)
    output = trial.measure([*arguments, trial.write_records("metrics", records)], status=1)
    trial.expect(sum(finding["status"] == "fail" for finding in output.records("finding")), count_too_hot(records), "alarms")


def count_discovered_sensors(values: list[dict[str, Any]]) -> int:
    rows = [row for value in values for row in json.loads(value["value"])]
    return sum(row["{#METRIC}"] in ("fan_speed_rpm", "temperature_celsius") for row in rows)


@entry("zbx-lld", "discover and pass on a pipe, with a state", size=50, unit="machines")
def discover_machines(trial: Trial) -> None:
    metrics = trial.write_records("metrics", readings(trial, trial.size))
    output = trial.measure(["zbx-lld", "--passthrough", "--state", "state"], stdin=metrics)
    trial.expect(count_discovered_sensors(output.records("zabbix-value")), trial.size * SENSORS_OF_MACHINE, "sensors")


@entry("zbx-lld", "discover one machine, from a file", size=500, unit="sensors")
def discover_sensors(trial: Trial) -> None:
    output = trial.measure(["zbx-lld", trial.write_records("metrics", readings(trial, 1, trial.size))])
    trial.expect(count_discovered_sensors(output.records("zabbix-value")), trial.size, "sensors")


@entry("zbx-send", "send a pipe through the spool, to a stand-in", size=5_000, unit="metrics", streams=True)
def send_metrics(trial: Trial) -> None:
    server, values = start_trapper(trial)
    trial.measure(["zbx-send", "--server", server, "--spool", "spool"], stdin=trial.write_records("metrics", stream_of_readings(trial)))
    trial.expect(sum(value["key"].startswith(("bareplane[fan", "bareplane[temperature")) for value in values), trial.size, "values")


@entry("zbx-send", "send a file of zabbix_sender, to a stand-in", size=10_000, unit="lines", streams=True)
def send_lines(trial: Trial) -> None:
    server, values = start_trapper(trial)
    lines = [f"w{trial.random.randrange(500)} queue.length[{number % 40}] {trial.random.randrange(10_000)}\n" for number in range(trial.size)]
    trial.measure(["zbx-send", "--server", server, trial.write("values", "".join(lines))])
    trial.expect(len(values), trial.size, "values")


def sync_options(trial: Trial) -> list[str]:
    url = from_kit("oracles databases zabbix", 'zabbix_up "$DIR" 7.0', '$(cat "$DIR/url")', 'zabbix_down "$DIR"')
    trial.environment["ZABBIX_PASSWORD"] = "zabbix"
    login = ["--url", url, "--user", "Admin", "--password", "env:ZABBIX_PASSWORD", "--request-timeout", "4m"]
    return [*login, "--group", "Bareplane/{cluster}", "--tag", "role={role}", "--macro", "{$NODE}={name}"]


def write_hosts(trial: Trial, purpose: str) -> Path:
    """Writes the records of `inventory nodes`, with names that no other trial has in the shared Zabbix."""
    document = platform(trial, trial.size)
    cluster = f"{purpose}-{trial.size}"
    document["cluster"]["name"] = cluster
    for host in document["hosts"]:
        host["name"] = f"{cluster}-{host['name']}"
    return trial.run(["inventory", "nodes", trial.write_json("platform.yaml", document)]).path


@entry("zbx-sync", "create hosts from a pipe, in Zabbix 7.0", size=50, unit="hosts")
def create_hosts(trial: Trial) -> None:
    output = trial.measure(["zbx-sync", "apply", "--journal", "undo", *sync_options(trial)], stdin=write_hosts(trial, "new"))
    trial.expect(sum(f"new-{trial.size}-" in change["target"] for change in output.records("change")), trial.size, "hosts")


@entry("zbx-sync", "plan a new tag for the hosts of a file, in Zabbix 7.0", size=50, unit="hosts")
def plan_hosts(trial: Trial) -> None:
    hosts = write_hosts(trial, "old")
    trial.run(["zbx-sync", "apply", "--journal", "undo", *sync_options(trial), hosts])

    output = trial.measure(["zbx-sync", "plan", *sync_options(trial), "--tag", "site=north", hosts], status=1)
    trial.expect([change["action"] for change in output.records("change")], ["update"] * trial.size, "changes")


def poll_bmcs(trial: Trial, arguments: list[str | Path], stdin: Path | None = None) -> None:
    serve_sensors(trial, SENSORS_OF_MACHINE)
    server, values = start_trapper(trial)
    limits = trial.write_json("limits.yaml", LIMITS)

    trial.measure(["monitor-bmc", "--server", server, "--state", "state", "--limits", limits, *arguments], stdin=stdin)
    trial.expect(sum(value["key"].startswith("bareplane[temperature") for value in values), trial.size * SENSORS_OF_MACHINE, "temperatures")


@entry("monitor-bmc", "poll the document's hosts, with stand-ins for BMCs and Zabbix", size=10, unit="hosts")
def poll_document(trial: Trial) -> None:
    poll_bmcs(trial, [trial.write_json("platform.yaml", platform_with_bmcs(trial))])


@entry("monitor-bmc", "poll the hosts of a pipe, with stand-ins for BMCs and Zabbix", size=10, unit="hosts")
def poll_pipe(trial: Trial) -> None:
    hosts = trial.run(["inventory", "nodes", trial.write_json("platform.yaml", platform_with_bmcs(trial))])
    poll_bmcs(trial, ["--user", "root", "--password", "env:BMC_PASSWORD"], stdin=hosts.path)


#: See the help of monitor-check.
MAX_LISTED_PROBLEMS = 200


@entry("monitor-check", "report a command's findings, to a stand-in", size=2_000, unit="findings")
def report_findings(trial: Trial) -> None:
    server, values = start_trapper(trial)
    failure = {"record": "finding", "tool": "cert-expiry", "check": "expiry", "status": "fail", "why": "it expires soon"}
    severities = [trial.random.choice(["low", "medium", "high"]) for _ in range(trial.size)]
    findings = [failure | {"target": f"pki/app-{number}.crt", "severity": severity} for number, severity in enumerate(severities)]

    check = ["cat", str(trial.write_records("findings", findings))]
    output = trial.measure(["monitor-check", "--server", server, "--host", "shop", "--name", "certificates", "--state", "state", "--", *check])
    trial.expect(len(output.records()), trial.size, "printed findings")
    trial.expect(any(f"{trial.size - MAX_LISTED_PROBLEMS} more" in value["value"] for value in values), True, "the rest is counted")
