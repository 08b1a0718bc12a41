"""The commands that hand a pipeline to Airflow, Kubernetes, systemd, Spark or NiFi."""

import http.server
import json
import re
from urllib.parse import parse_qs, urlsplit

from ..entry import entry
from ..servers import serve_http
from ..trial import Trial
from .shop import CLEANING_RULES, Document, empty_pipeline, pipeline, step_names

IMAGE = "registry.lan/bareplane:1"
QUERIES_PER_LAYER = 5
TASK_STATES = ["queued", "running", "success"]


def expect_all_steps(trial: Trial, document: Document, rendered_names: list[str]) -> None:
    rendered_steps = set(step_names(document)) & set(rendered_names)
    trial.expect(len(rendered_steps), trial.size, "steps")


def render_dag(trial: Trial, document: Document, *options: str) -> None:
    output = trial.measure(["dag-render", *options, trial.write_json("pipeline.yaml", document)])
    expect_all_steps(trial, document, re.findall(r'"id": "([^"]+)"', output.text()))


@entry("dag-render", "a DAG, from the document", size=25, unit="steps")
def dag_of_processes(trial: Trial) -> None:
    render_dag(trial, pipeline(trial, trial.size))


@entry("dag-render", "a DAG of pods", size=25, unit="steps")
def dag_of_pods(trial: Trial) -> None:
    render_dag(trial, pipeline(trial, trial.size), "--image", IMAGE)


@entry("dag-render", "a DAG of queries in layers", size=25, unit="queries")
def dag_of_layers(trial: Trial) -> None:
    rows = {"columns": "id bigint, ts timestamp", "time": {"field": "ts", "watermark": "1m"}}
    topics = [f"events{number}" for number in range(QUERIES_PER_LAYER)]
    queries = []
    for layer in range(trial.size // QUERIES_PER_LAYER):
        previous_layer = topics[-QUERIES_PER_LAYER:]
        for number in range(QUERIES_PER_LAYER):
            name = f"layer{layer}query{number}"
            left, right = trial.random.sample(previous_layer, 2)
            sql = f"SELECT * FROM {left} UNION ALL SELECT * FROM {right}"
            queries.append({"name": name, "from": {left: rows, right: rows}, "sql": sql, "to": name})
            topics.append(name)

    render_dag(trial, empty_pipeline() | {"topics": {topic: {} for topic in topics}, "queries": queries})


@entry("dag-render", "a manifest for Kubernetes", size=25, unit="steps")
def kubernetes_manifest(trial: Trial) -> None:
    document = pipeline(trial, trial.size)
    output = trial.measure(["dag-render", "--target", "kubernetes", "--image", IMAGE, trial.write_json("pipeline.yaml", document)])
    expect_all_steps(trial, document, re.findall(r'kind: "?Deployment"?\nmetadata:\n  name: "?shop-([\w-]+)', output.text()))


@entry("dag-render", "units for systemd, from a pipe", size=25, unit="steps")
def systemd_units(trial: Trial) -> None:
    document = pipeline(trial, trial.size)
    trial.measure(["dag-render", "--target", "systemd", "--out", "units"], stdin=trial.write_json("pipeline.yaml", document))

    units = (trial.directory / "units").glob("*.service")
    expect_all_steps(trial, document, [unit.stem.removeprefix("bareplane-shop.") for unit in units])


@entry("spark-render", "the files of the document's last query", size=25, unit="steps")
def spark_job(trial: Trial) -> None:
    document = pipeline(trial, trial.size)
    query = document["queries"][-1]
    trial.measure(["spark-render", "--step", query["name"], "--out", "job", "--pipeline", trial.write_json("pipeline.yaml", document)])

    job = (trial.directory / f"job/shop.{query['name']}.py").read_text()
    trial.expect(job.count(query["sql"]), 1, "copies of the query")


@entry("spark-render", "a query over the tables of a capture", size=20, unit="tables")
def spark_query_over_tables(trial: Trial) -> None:
    tables = [f"orders_{trial.random.getrandbits(32):08x}" for _ in range(trial.size)]
    all_orders = " UNION ALL ".join(f"SELECT country, amount FROM {table}" for table in tables)
    document = empty_pipeline() | {
        "databases": {"shop": {"url": "postgres://app@db.lan/shop"}},
        "captures": [{"name": "database", "from": "shop", "tables": ["*"]}],
        "queries": [{"name": "totals", "key": ["country"], "sql": f"SELECT country, sum(amount) FROM ({all_orders}) GROUP BY 1"}],
    }

    output = trial.measure(["spark-render", "--step", "totals", "--pipeline", trial.write_json("pipeline.yaml", document)])
    trial.expect(set(re.findall(r'"(orders_\w+)"', output.text())), set(tables), "inputs")


@entry("nifi-flow", "render, from the document", size=25, unit="sources")
def nifi_flow(trial: Trial) -> None:
    tables = [f"orders{trial.random.getrandbits(32):08x}" for _ in range(trial.size)]
    reading = {"engine": "nifi", "from": "shop", "mode": "incremental", "cursor": ["ts", "id"], "overlap": "1m"}
    cleaning = {"columns": ["id", "ts", "customer", "amount", "card"], "clean": CLEANING_RULES}
    document = empty_pipeline() | {
        "databases": {"shop": {"url": "postgres://app@db.lan/shop", "password": "env:SHOP_PASSWORD"}},
        "topics": {table: {"key": ["id"]} for table in tables},
        "sources": [{"name": table, "table": table, "to": table, **reading, **cleaning} for table in tables],
    }

    output = trial.measure(["nifi-flow", "render", "--pipeline", trial.write_json("pipeline.yaml", document)])
    trial.expect(len(json.loads(output.text())["flowContents"]["processGroups"]), trial.size, "process groups")


def airflow(task_ids: list[str]) -> type[http.server.BaseHTTPRequestHandler]:
    """Returns the API of a run whose tasks all reach their next state with each poll."""
    coming_states = list(TASK_STATES)
    state = coming_states[0]

    class Handler(http.server.BaseHTTPRequestHandler):
        protocol_version = "HTTP/1.1"
        disable_nagle_algorithm = True

        def do_GET(self) -> None:
            nonlocal state
            url = urlsplit(self.path)
            if url.path.endswith("/taskInstances"):
                query = parse_qs(url.query)
                page = task_ids[int(query["offset"][0]) :][: int(query["limit"][0])]
                tasks = [{"task_id": task, "state": state, "try_number": 1, "map_index": -1} for task in page]
                self.respond({"task_instances": tasks, "total_entries": len(task_ids)})
            elif "/dagRuns/" in url.path:
                state = coming_states.pop(0) if coming_states else state
                self.respond({"state": state})
            else:
                self.respond({"is_paused": False})

        def respond(self, body: object) -> None:
            content = json.dumps(body).encode()
            self.send_response(200)
            self.send_header("Content-Length", str(len(content)))
            self.end_headers()
            self.wfile.write(content)

        def log_message(self, format: str, *args: object) -> None:
            pass

    return Handler


@entry("dag-watch", "follow a run, in a stand-in for Airflow", size=500, unit="tasks")
def follow_run(trial: Trial) -> None:
    url = serve_http(trial, airflow([f"orders-{trial.random.getrandbits(64):016x}" for _ in range(trial.size)]))
    output = trial.measure(["dag-watch", "--url", url, "--dag", "shop", "--run", "today", "--every", "100ms"])

    task_changes = [record for record in output.records() if record.get("task")]
    trial.expect(len(task_changes), len(TASK_STATES) * trial.size, "changes of tasks")
