"""The commands that configure and search Elasticsearch and Kibana, and the shippers' manifests."""

import sys
from pathlib import Path

from ..entry import entry
from ..servers import free_port, start_program
from ..trial import ROOT, Trial
from .documents import platform
from .elastic_standin import start_elastic
from .log_inputs import LEVELS, NOUNS, PODS_PER_NODE, event_lines, line_count, pods

#: A view is shared. Each dashboard has a search and three visualizations.
OBJECTS_PER_DASHBOARD = 5
BACKING_INDEXES = 30


@entry("es-query", "print all hits; stand-in", size=5000, unit="documents", streams=True)
def es_query(trial: Trial) -> None:
    elastic = start_elastic(trial)
    elastic.hits = list(event_lines(trial, trial.size, pods(trial, PODS_PER_NODE)))

    output = trial.measure(["es-query", "--url", elastic.url, "--index", "logs-*", "--limit", str(trial.size), "--timeout", "5m"])
    trial.expect(line_count(output.path), trial.size, "documents")


def streams_document(trial: Trial, count: int) -> Path:
    def stream(number: int) -> dict[str, object]:
        fields = {f"app.{noun}": trial.random.choice(["keyword", "long"]) for noun in trial.random.sample(NOUNS, 2)}
        return {"names": [f"logs-team{number}-*"], "keep": f"{trial.random.randint(7, 90)}d", "fields": fields}

    return trial.write_json("logs.yaml", {"version": 1, "streams": {f"team{number}": stream(number) for number in range(count)}})


@entry("es-setup", "apply to an empty server; stand-in", size=20, unit="streams")
def es_setup_apply(trial: Trial) -> None:
    elastic = start_elastic(trial)
    trial.measure(["es-setup", "apply", "--url", elastic.url, "--journal", "undo", streams_document(trial, trial.size)])
    trial.expect(len(elastic.objects), 1 + 2 * trial.size, "templates and policies")


@entry("es-setup", "check, with a data stream of 30 older indexes each; stand-in", size=20, unit="streams")
def es_setup_check(trial: Trial) -> None:
    elastic = start_elastic(trial)
    document = streams_document(trial, trial.size)
    trial.run(["es-setup", "apply", "--url", elastic.url, "--journal", "undo", document])
    for number in range(trial.size):
        name = f"logs-team{number}-default"
        elastic.data_streams[name] = [f".ds-{name}-{generation:06}" for generation in range(BACKING_INDEXES)]

    findings = trial.measure(["es-setup", "check", "--url", elastic.url, document], status=1).records("finding")
    trial.expect(sum(finding["check"] == "index-policy" for finding in findings), trial.size, "data streams without their policy")


def dashboards_document(trial: Trial, count: int) -> Path:
    searches = {}
    dashboards = {}
    for number in range(count):
        name = f"team{number}"
        query = f"kubernetes.namespace:{name} AND log.level:{trial.random.choice(LEVELS)}"
        searches[name] = {"title": f"Events of {name}", "query": query, "columns": ["kubernetes.pod.name", "message"]}
        panels = [
            {"title": "Failed requests", "show": "number", "query": query},
            {"title": "Events by level", "show": "count", "by": "log.level"},
            {"title": "Slowest pages", "show": "top", "by": "url.original", "measure": f"max(app.{trial.random.choice(NOUNS)}_ms)"},
            {"show": "lines", "search": name},
        ]
        dashboards[name] = {"title": f"Overview of {name}", "panels": panels}

    document = {"version": 1, "name": "site", "views": {"logs": "logs-*"}, "searches": searches, "dashboards": dashboards}
    return trial.write_json("dashboards.yaml", document)


def start_kibana(trial: Trial) -> list[str]:
    """Starts the stand-in. Returns the options that reach it."""
    port = free_port()
    trial.environment["PASSWORD"] = "bench"
    start_program(trial, [sys.executable, ROOT / "tests/standins/kibana.py", str(port), "kibana"], port)
    return ["--url", f"http://127.0.0.1:{port}", "--user", "admin", "--password", "env:PASSWORD", "--request-timeout", "5m"]


def kibana_with_dashboards(trial: Trial) -> tuple[list[str], Path]:
    server = start_kibana(trial)
    document = dashboards_document(trial, trial.size)
    trial.run(["kibana-objects", "apply", *server, "--journal", "undo", document])
    return server, document


@entry("kibana-objects", "render the document", size=50, unit="dashboards")
def kibana_render(trial: Trial) -> None:
    output = trial.measure(["kibana-objects", "render", dashboards_document(trial, trial.size)])
    trial.expect(line_count(output.path), 1 + OBJECTS_PER_DASHBOARD * trial.size, "objects")


@entry("kibana-objects", "apply to an empty server; stand-in", size=15, unit="dashboards")
def kibana_apply(trial: Trial) -> None:
    server = start_kibana(trial)
    output = trial.measure(["kibana-objects", "apply", *server, "--journal", "undo", dashboards_document(trial, trial.size)])
    trial.expect(len(output.records("change")), 1 + OBJECTS_PER_DASHBOARD * trial.size, "changes")


@entry("kibana-objects", "check; stand-in", size=15, unit="dashboards")
def kibana_check(trial: Trial) -> None:
    server, document = kibana_with_dashboards(trial)
    output = trial.measure(["kibana-objects", "check", *server, document])
    trial.expect(len(output.records("finding")), 1 + OBJECTS_PER_DASHBOARD * trial.size, "findings")


@entry("kibana-objects", "export; stand-in", size=15, unit="dashboards")
def kibana_export(trial: Trial) -> None:
    server, _ = kibana_with_dashboards(trial)
    output = trial.measure(["kibana-objects", "export", *server])
    trial.expect(line_count(output.path), 1 + OBJECTS_PER_DASHBOARD * trial.size, "objects")


@entry("fluentd-render", "render from the document", size=50, unit="hosts")
def fluentd_render(trial: Trial) -> None:
    document = trial.write_json("platform.yaml", platform(trial, trial.size) | {"endpoints": {"elasticsearch": ["https://es.lan:9200"]}})
    output = trial.measure(["fluentd-render", "--engine", "bareplane", "--image", "registry.lan/node-logs:1", document])
    trial.expect(output.text().count("\nkind: DaemonSet\n"), 1, "daemon sets")
