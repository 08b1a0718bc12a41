"""The commands that read, parse and ship logs, and the flow logs-up."""

import json
from http.server import BaseHTTPRequestHandler
from pathlib import Path
from typing import Any

from ..entry import entry
from ..servers import free_port, is_listening, serve_http, start_program, wait_until
from ..trial import TIME_LIMIT_S, Output, Trial
from .elastic_standin import start_elastic
from .log_inputs import PODS_PER_NODE, Pod, event_lines, events, journal, kubelet_logs, line_count, long_log, plain_lines, pods, small_pod_logs

INDEX = "logs-pods-default"
LINES_PER_FILE = 5


def tailed_lines(output: Output) -> int:
    with output.path.open("rb") as lines:
        return sum(not line.startswith(b'{"record":"log-lines"') for line in lines)


def parsed_events(trial: Trial, blocks: Path) -> int:
    return line_count(trial.measure(["log-parse"], stdin=blocks).path)


@entry("log-tail", "read one log", size=200_000, unit="lines", streams=True)
def log_tail_lines(trial: Trial) -> None:
    output = trial.measure(["log-tail", "--until", "end", long_log(trial, trial.size)])
    trial.expect(tailed_lines(output), trial.size, "lines")


@entry("log-tail", "read the logs of pods through the spool", size=1000, unit="files")
def log_tail_pods(trial: Trial) -> None:
    pattern = small_pod_logs(trial, trial.size, LINES_PER_FILE)
    output = trial.measure(["log-tail", "--until", "end", "--state", "state", "--into", "cat", pattern])
    trial.expect(tailed_lines(output), trial.size * LINES_PER_FILE, "lines")


@entry("log-tail", "resume in one directory, after each log was rotated once", size=1000, unit="logs")
def log_tail_rotated_directory(trial: Trial) -> None:
    log_count = trial.size
    logs = [trial.write(f"logs/app-{number}.log", plain_lines(trial, LINES_PER_FILE)) for number in range(log_count)]
    command = ["log-tail", "--until", "end", "--state", "state", "logs/*.log"]
    trial.run(command)

    for log in logs:
        with log.open("a") as file:
            file.write(plain_lines(trial, 1))
        log.rename(f"{log}.1")
        log.write_text(plain_lines(trial, LINES_PER_FILE))

    trial.expect(tailed_lines(trial.measure(command)), log_count * (1 + LINES_PER_FILE), "lines")


@entry("log-tail", "read one log with its rotated files", size=100, unit="files")
def log_tail_rotated_files(trial: Trial) -> None:
    for number in range(trial.size - 1, 0, -1):
        trial.write(f"app.log.{number}", plain_lines(trial, LINES_PER_FILE))
    trial.write("app.log", plain_lines(trial, LINES_PER_FILE))

    output = trial.measure(["log-tail", "--until", "end", "app.log"])
    trial.expect(tailed_lines(output), trial.size * LINES_PER_FILE, "lines")


@entry("log-parse", "parse the logs of 300 pods, from a pipe", size=1, unit="MB", streams=True)
def log_parse_bytes(trial: Trial) -> None:
    pattern, event_count = kubelet_logs(trial, trial.size)
    blocks = trial.run(["log-tail", "--until", "end", pattern])
    trial.expect(parsed_events(trial, blocks.path), event_count, "events")


@entry("log-parse", "parse the logs of many pods, from a pipe", size=1000, unit="files")
def log_parse_pods(trial: Trial) -> None:
    blocks = trial.run(["log-tail", "--until", "end", small_pod_logs(trial, trial.size, LINES_PER_FILE)])
    trial.expect(parsed_events(trial, blocks.path), trial.size * LINES_PER_FILE, "events")


@entry("log-parse", "parse a file by a grok rule", size=3000, unit="lines", streams=True)
def log_parse_rule(trial: Trial) -> None:
    log = trial.write("app.log", plain_lines(trial, trial.size))
    rule = r"^%{TIMESTAMP_ISO8601:time} %{LOGLEVEL:level} \[%{WORD:part}\] %{GREEDYDATA:message}"
    output = trial.measure(["log-parse", "--rule", rule, log])
    trial.expect(sum("part" in event["app"] for event in output.records()), trial.size, "matched lines")


@entry("journal-tail", "read a journal file, with journalctl", size=2000, unit="entries")
def journal_tail(trial: Trial) -> None:
    # journalctl maps the file, so the peak says nothing about streaming.
    output = trial.measure(["journal-tail", "--until", "end", "--state", "state", "--file", journal(trial, trial.size)])
    trial.expect(line_count(output.path), trial.size, "events")


def pod_object(pod: Pod) -> dict[str, Any]:
    app, template_hash, _ = pod.name.split("-")
    owner = {"apiVersion": "apps/v1", "kind": "ReplicaSet", "name": f"{app}-{template_hash}", "uid": pod.uid[::-1], "controller": True}
    labels = {"app": app, "pod-template-hash": template_hash}
    return {
        "metadata": {"name": pod.name, "namespace": pod.namespace, "uid": pod.uid, "labels": labels, "ownerReferences": [owner]},
        "spec": {"nodeName": "w1", "containers": [{"name": "main", "image": f"registry.lan/{app}:1"}]},
        "status": {"phase": "Running"},
    }


def serve_pods(trial: Trial, cluster_pods: list[Pod]) -> Path:
    """Starts a stand-in for the API server, whose watches end without an event. Returns its kubeconfig."""
    pod_list = json.dumps({"metadata": {"resourceVersion": "1"}, "items": [pod_object(pod) for pod in cluster_pods]}).encode()

    class Handler(BaseHTTPRequestHandler):
        def do_GET(self) -> None:
            content = b"" if "watch=" in self.path else pod_list
            self.send_response(200)
            self.send_header("content-type", "application/json")
            self.send_header("content-length", str(len(content)))
            self.end_headers()
            self.wfile.write(content)

        def log_message(self, format: str, *args: Any) -> None:
            pass

    kubeconfig = {
        "current-context": "bench",
        "contexts": [{"name": "bench", "context": {"cluster": "bench", "user": "bench"}}],
        "clusters": [{"name": "bench", "cluster": {"server": serve_http(trial, Handler)}}],
        "users": [{"name": "bench", "user": {}}],
    }
    return trial.write_json("kubeconfig", kubeconfig)


def enrich(trial: Trial, pod_count: int, event_count: int) -> None:
    cluster_pods = pods(trial, pod_count)
    kubeconfig = serve_pods(trial, cluster_pods)
    pod_events = trial.write("events", "".join(event_lines(trial, event_count, cluster_pods)))

    output = trial.measure(["kube-enrich", "--kubeconfig", kubeconfig, "--state", "pods", "--wait", "1m"], stdin=pod_events)
    trial.expect(output.text().count('"kubernetes.deployment.name"'), event_count, "enriched events")


@entry("kube-enrich", "a node's events from a pipe; stand-in", size=5000, unit="events", streams=True)
def kube_enrich_events(trial: Trial) -> None:
    enrich(trial, PODS_PER_NODE, trial.size)


@entry("kube-enrich", "a cluster's pods, with two events for each; stand-in", size=1000, unit="pods")
def kube_enrich_pods(trial: Trial) -> None:
    enrich(trial, trial.size, 2 * trial.size)


@entry("efk-ship", "send from a pipe; stand-in", size=30_000, unit="events", streams=True)
def efk_ship_pipe(trial: Trial) -> None:
    elastic = start_elastic(trial)
    trial.measure(["efk-ship", "--url", elastic.url, "--index", INDEX], stdin=events(trial, trial.size))
    trial.expect(elastic.document_count, trial.size, "documents")


@entry("efk-ship", "route by namespace, from a pipe through the spool; stand-in", size=5000, unit="events", streams=True)
def efk_ship_spool(trial: Trial) -> None:
    elastic = start_elastic(trial)
    # Requests of the default size would hold all of the usual input.
    options = ["--index", "logs-{kubernetes.namespace}-default", "--spool", "spool", "--bulk", "512KiB"]
    trial.measure(["efk-ship", "--url", elastic.url, *options], stdin=events(trial, trial.size))
    trial.expect(elastic.document_count, trial.size, "documents")


@entry("fluent-out", "send from a pipe to fluent-in", size=50_000, unit="events", streams=True)
def fluent_out(trial: Trial) -> None:
    port = free_port()
    start_program(trial, ["sh", "-c", f"exec fluent-in --listen 127.0.0.1:{port} >received"], port)

    trial.measure(["fluent-out", "--to", f"127.0.0.1:{port}"], stdin=events(trial, trial.size))
    trial.expect(line_count(trial.directory / "received"), trial.size, "events")


def receive(trial: Trial, *options: str) -> None:
    port = free_port()
    sent_events = events(trial, trial.size)

    def send() -> None:
        wait_until(lambda: is_listening(port), "the start of fluent-in")
        trial.run(["fluent-out", "--to", f"127.0.0.1:{port}", *options, sent_events])

    output = trial.measure(["fluent-in", "--listen", f"127.0.0.1:{port}"], meanwhile=send)
    trial.expect(line_count(output.path), trial.size, "events")


@entry("fluent-in", "receive packed chunks from fluent-out", size=5000, unit="events", streams=True)
def fluent_in_packed(trial: Trial) -> None:
    receive(trial)


@entry("fluent-in", "receive single messages from fluent-out", size=1000, unit="events", streams=True)
def fluent_in_messages(trial: Trial) -> None:
    receive(trial, "--mode", "message")


def ship_all(trial: Trial, pattern: str, event_count: int) -> None:
    elastic = start_elastic(trial)
    # The flow sends a test event first.
    document_count = 1 + event_count

    def await_documents() -> None:
        wait_until(lambda: elastic.document_count >= document_count, "the arrival of all events", TIME_LIMIT_S)

    trial.measure(["logs-up", "--url", elastic.url, "--index", INDEX, "--state", "state", pattern], meanwhile=await_documents)
    trial.expect(elastic.document_count, document_count, "documents")


@entry("logs-up", "follow the logs of 300 pods; stand-in", size=1, unit="MB")
def logs_up_bytes(trial: Trial) -> None:
    ship_all(trial, *kubelet_logs(trial, trial.size))


@entry("logs-up", "follow the logs of many pods; stand-in", size=1000, unit="files")
def logs_up_pods(trial: Trial) -> None:
    ship_all(trial, small_pod_logs(trial, trial.size, LINES_PER_FILE), trial.size * LINES_PER_FILE)
