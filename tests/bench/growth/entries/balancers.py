"""The commands that render, install and watch haproxy and keepalived."""

import os
import socket
import subprocess
import threading
from pathlib import Path
from typing import Any

from ..entry import entry
from ..servers import free_port, start_program, wait_until
from ..trial import Trial
from .documents import BALANCERS, CONTROL_PLANES, platform
from .simulated_hardware import add_cables

LISTENERS = [{"name": "http", "port": 80, "node_port": 30080}, {"name": "https", "port": 443, "node_port": 30443}]
VRRP_INSTANCES = 4


def balanced_platform(trial: Trial) -> dict[str, Any]:
    document = platform(trial, trial.size)
    document["load_balancing"]["listeners"] = LISTENERS
    return document


def expect_all_servers(trial: Trial, configuration: str) -> None:
    worker_count = trial.size - BALANCERS - CONTROL_PLANES
    trial.expect(configuration.count("\n    server "), CONTROL_PLANES + worker_count * len(LISTENERS), "servers")


@entry("lb-render", "render the document", size=50, unit="hosts")
def render(trial: Trial) -> None:
    trial.measure(["lb-render", "--out", "out", trial.write_json("platform.yaml", balanced_platform(trial))])
    [configuration] = trial.directory.glob("out/lb2/**/haproxy.cfg")
    expect_all_servers(trial, configuration.read_text())


@entry("lb-render", "lint a haproxy.cfg", size=50, unit="backends of ten servers")
def lint(trial: Trial) -> None:
    sections = ["defaults\n  mode tcp\n  option redispatch\n  timeout connect 1s\n  timeout client 1h\n  timeout server 1h\n"]
    for number in range(trial.size):
        sections.append(f"frontend app{number}\n  bind *:{10_000 + number}\n  default_backend app{number}\nbackend app{number}\n")
        sections += [f"  server w{worker} 10.0.1.{worker}:{30_000 + number}\n" for worker in trial.random.sample(range(1, 250), 10)]

    output = trial.measure(["lb-render", "lint", trial.write("haproxy.cfg", "".join(sections))], status=1)
    trial.expect(sum(finding["check"] == "check-missing" for finding in output.records("finding")), 10 * trial.size, "servers without a check")


@entry("lb-apply", "replace a tenth of the workers below --root, from a pipe", size=50, unit="hosts")
def replace_workers(trial: Trial) -> None:
    # The daemons' own checks need the interface and the CA file.
    add_cables(trial, [("eth0", "switch0")])
    key = ["-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-keyout", "ca.key"]
    trial.run(["openssl", "req", "-x509", *key, "-subj", "/CN=kubernetes", "-out", "ca.crt"])
    document = balanced_platform(trial)
    document["load_balancing"]["ca_file"] = str(trial.directory / "ca.crt")

    def render_files() -> Path:
        tools = os.environ["BAREPLANE_BIN"]
        return trial.run(["lb-render", "--node", "lb1", "--tools-dir", tools, trial.write_json("platform.yaml", document)]).path

    root = trial.directory / "root"
    root.mkdir()
    trial.run(["lb-apply", "apply", "--root", root], stdin=render_files())
    for host in trial.random.sample(document["hosts"][BALANCERS + CONTROL_PLANES :], trial.size // 10):
        host["name"] += "-new"

    trial.measure(["lb-apply", "apply", "--root", root], stdin=render_files())
    configuration = (root / "etc/haproxy/haproxy.cfg").read_text()
    expect_all_servers(trial, configuration)
    trial.expect(configuration.count("-new "), trial.size // 10 * len(LISTENERS), "new servers")


def start_haproxy(trial: Trial, server_count: int) -> tuple[Path, str]:
    """Returns the stats socket, and a URL at which haproxy itself responds. Its servers get no connection."""
    port = free_port()
    stats_socket = trial.directory / "admin.sock"
    lines = [
        f"global\n  maxconn 1000\n  nbthread 1\n  stats socket {stats_socket} level admin",
        "defaults\n  mode http\n  timeout connect 1s\n  timeout client 1m\n  timeout server 1m",
        f"frontend health\n  bind 127.0.0.1:{port}\n  http-request return status 200",
        "backend workers",
    ]
    for number in range(server_count):
        lines.append(f"  server w{number} 127.0.{1 + number // 250}.{1 + number % 250}:30080 weight {trial.random.randint(1, 9)}")

    start_program(trial, ["haproxy", "-db", "-f", trial.write("haproxy.cfg", "\n".join([*lines, ""]))], port)
    wait_until(stats_socket.exists, "haproxy's socket")
    return stats_socket, f"http://127.0.0.1:{port}/readyz"


@entry("lb-stats", "show the servers of haproxy's socket", size=100, unit="servers")
def show_servers(trial: Trial) -> None:
    stats_socket, _ = start_haproxy(trial, trial.size)
    output = trial.measure(["lb-stats", "show", "--socket", stats_socket, "--timeout", "1m"])
    trial.expect(len(output.records()), trial.size, "servers")


@entry("lb-stats", "assert, and write metrics, from a pipe", size=100, unit="servers")
def write_metrics(trial: Trial) -> None:
    stats_socket, _ = start_haproxy(trial, trial.size)
    with socket.socket(socket.AF_UNIX) as client:
        client.connect(str(stats_socket))
        client.sendall(b"show stat -1 4 -1 typed\n")
        statistics = trial.write("statistics", client.makefile("rb").read())

    assertion = f"up(workers) == {trial.size}"
    trial.measure(["lb-stats", "--stats-file", "-", "--assert", assertion, "--metrics", "page", "--timeout", "1m"], stdin=statistics)
    trial.expect(f'"w{trial.size - 1}"' in (trial.directory / "page").read_text(), True, "the last server has metrics")


@entry("ha-vipcheck", "check once, with haproxy's socket", size=100, unit="servers")
def check_once(trial: Trial) -> None:
    stats_socket, url = start_haproxy(trial, trial.size)
    servers: list[str | Path] = ["--haproxy-socket", stats_socket, "--backend", "workers", "--min-up", str(trial.size)]
    output = trial.measure(["ha-vipcheck", "--url", url, *servers, "--timeout", "1m"])
    trial.expect(output.records()[0]["ok"], True, "the verdict")


@entry("ha-vipcheck", "watch a URL of a stand-in", size=100, unit="rounds", streams=True)
def watch(trial: Trial) -> None:
    listener = trial.cleanup.enter_context(socket.create_server(("127.0.0.1", 0)))
    listener.settimeout(60)

    def respond_to_all() -> None:
        for _ in range(trial.size):
            with listener.accept()[0] as connection:
                connection.recv(4096)
                connection.sendall(b"HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n")

    url = f"http://127.0.0.1:{listener.getsockname()[1]}/readyz"
    track_file = trial.directory / "vip.track"
    options: list[str | Path] = ["--track-file", track_file, "--interval", "10ms", "--timeout", "5s", "--on-exit", "keep"]
    trial.measure(["ha-vipcheck", "--watch", "--url", url, *options], meanwhile=respond_to_all)
    trial.expect(track_file.read_text().strip(), "0", "the track file")


def vrrp_events(trial: Trial) -> str:
    states = ["MASTER", "BACKUP", "FAULT"]
    return "".join(f'INSTANCE "VI_{trial.random.randrange(VRRP_INSTANCES)}" {trial.random.choice(states)} 254\n' for _ in range(trial.size))


@entry("ha-notify", "read a pipe", size=500, unit="events", streams=True)
def read_events(trial: Trial) -> None:
    output = trial.measure(["ha-notify"], stdin=trial.write("events", vrrp_events(trial)))
    trial.expect(len(output.records("vrrp-event")), trial.size, "events")


@entry("ha-notify", "read keepalived's FIFO, with a state file and a hook", size=50, unit="events", streams=True)
def read_fifo(trial: Trial) -> None:
    fifo = trial.directory / "vrrp.fifo"
    os.mkfifo(fifo)
    threading.Thread(target=fifo.write_text, args=[vrrp_events(trial)], daemon=True).start()

    output = trial.measure(["ha-notify", "--fifo", fifo, "--state-file", "state.json", "--hook", "MASTER=/bin/true"])
    trial.expect(len(output.records("vrrp-event")), trial.size, "events")


@entry("vip-status", "ask a link on which another machine has every second address", size=20, unit="addresses")
def find_holders(trial: Trial) -> None:
    peer = trial.cleanup.enter_context(subprocess.Popen(["unshare", "--net", "cat"], stdin=subprocess.PIPE))
    wait_until(lambda: os.readlink(f"/proc/{peer.pid}/ns/net") != os.readlink("/proc/self/ns/net"), "the peer's namespace")
    add_cables(trial, [("eth0", "peer0")])

    addresses = [f"10.79.0.{number}" for number in trial.random.sample(range(2, 255), trial.size)]
    local = [f"link set peer0 netns {peer.pid}", "address add 10.79.0.1/24 dev eth0"]
    local += [f"address add {address}/32 dev eth0" for address in addresses[::2]]
    remote = ["link set peer0 up", *(f"address add {address}/24 dev peer0" for address in addresses[1::2])]
    trial.run(["ip", "-batch", trial.write("local", "\n".join(local))])
    trial.run(["nsenter", "--net", "--target", str(peer.pid), "ip", "-batch", trial.write("remote", "\n".join(remote))])

    # No keepalived runs, so the local addresses are stale.
    output = trial.measure(["vip-status", "--timeout", "1m", *(f"--vip={address}" for address in addresses)], status=1)
    trial.expect([len(record["holders"]) for record in output.records()], [1] * trial.size, "holders")
