"""The commands that clean and aggregate rows."""

import json
from pathlib import Path

from ..entry import entry
from ..trial import Output, Trial
from .shop import CLEANING_RULES, changes, empty_pipeline, orders, pipeline, rule_options, write_csv
from .stream_servers import Kafka

MINUTES_BY_COUNTRY = ["--window", "tumbling:1m", "--time", "ts", "--watermark", "5s", "--key", "country"]
AGGREGATES = ["--agg", "n=count,sum:amount,p99:amount,distinct:customer"]
WIDE_ROW_COUNT = 200


def expect_masked_rows(trial: Trial, lines: list[str], count: int) -> None:
    trial.expect(sum('"card":"************' in line for line in lines), count, "masked rows")


@entry("record-clean", "JSON lines, from a pipe", size=5000, unit="rows", streams=True)
def clean_pipe(trial: Trial) -> None:
    rows = trial.write_records("orders.ndjson", orders(trial, trial.size))
    output = trial.measure(["record-clean", *rule_options(CLEANING_RULES)], stdin=rows)
    expect_masked_rows(trial, output.text().splitlines(), trial.size)


@entry("record-clean", "a CSV file, with dedupe and jq", size=3000, unit="rows", streams=True)
def clean_csv(trial: Trial) -> None:
    rules = [*CLEANING_RULES, {"dedupe": {"key": ["id"], "last": 1000}}, {"jq": ".is_large = (.amount > 100)"}]
    rows = write_csv(trial, "orders.csv", orders(trial, trial.size))
    output = trial.measure(["record-clean", *rule_options(rules), "--column-type", "card=string", rows])
    expect_masked_rows(trial, output.text().splitlines(), trial.size)


@entry("record-clean", "change records, from a file", size=2000, unit="changes", streams=True)
def clean_changes(trial: Trial) -> None:
    records, _ = changes(trial, trial.size)
    output = trial.measure(["record-clean", *rule_options(CLEANING_RULES), trial.write_records("changes.ndjson", records)])
    expect_masked_rows(trial, output.text().splitlines(), trial.size)


@entry("record-clean", "wide rows, with a rule for every tenth field", size=100, unit="fields")
def clean_wide_rows(trial: Trial) -> None:
    fields = [f"answer_{number}" for number in range(trial.size)]
    rows = [{field: f" {trial.random.randrange(1000)}" for field in fields} for _ in range(WIDE_ROW_COUNT)]
    trimmed_fields = fields[::10]

    output = trial.measure(["record-clean", *rule_options([{"trim": trimmed_fields}]), trial.write_records("survey.ndjson", rows)])
    trial.expect(output.text().count('" '), WIDE_ROW_COUNT * (trial.size - len(trimmed_fields)), "values with a space")


@entry("record-clean", "a few rows, by the document's last transform", size=25, unit="steps")
def clean_by_document(trial: Trial) -> None:
    document = pipeline(trial, trial.size)
    step = ["--pipeline", str(trial.write_json("pipeline.yaml", document)), "--step", document["transforms"][-1]["name"]]
    output = trial.measure(["record-clean", *step, trial.write_records("orders.ndjson", orders(trial, 10))])
    expect_masked_rows(trial, output.text().splitlines(), 10)


@entry("record-clean", "from a topic to a topic", size=3000, unit="messages", streams=True)
def clean_topic(trial: Trial) -> None:
    kafka = Kafka(trial)
    raw, clean = f"{kafka.name}-raw", f"{kafka.name}-clean"
    document = empty_pipeline(kafka.name, kafka.brokers) | {
        "topics": {raw: {"partitions": 4}, clean: {"partitions": 4}},
        "transforms": [{"name": "clean", "from": raw, "clean": CLEANING_RULES, "to": clean}],
    }
    file = trial.write_json("pipeline.yaml", document)
    trial.run(["kafka-topics", "apply", file])
    kafka.produce(raw, orders(trial, trial.size))

    trial.measure(["record-clean", "--kafka", "--until", "end", "--pipeline", file, "--step", "clean"])
    expect_masked_rows(trial, kafka.values(clean), trial.size)


def expect_all_counted(trial: Trial, output: Output, times: int = 1) -> None:
    trial.expect(sum(window["n"] for window in output.records()), times * trial.size, "rows in windows")


def write_orders(trial: Trial) -> Path:
    return trial.write_records("orders.ndjson", orders(trial, trial.size))


@entry("stream-agg", "tumbling windows, from a file", size=10_000, unit="rows", streams=True)
def tumbling_windows(trial: Trial) -> None:
    output = trial.measure(["stream-agg", *MINUTES_BY_COUNTRY, *AGGREGATES, write_orders(trial)])
    expect_all_counted(trial, output)


@entry("stream-agg", "sessions without duplicates, from a pipe", size=5000, unit="rows", streams=True)
def sessions(trial: Trial) -> None:
    windows = ["--window", "session:2m", "--time", "ts", "--watermark", "5s", "--key", "customer", "--dedupe", "id:10m"]
    output = trial.measure(["stream-agg", *windows, "--agg", "n=count,sum:amount"], stdin=write_orders(trial))
    expect_all_counted(trial, output)


@entry("stream-agg", "hopping windows with a key for each row, from CSV", size=3000, unit="keys")
def many_keys(trial: Trial) -> None:
    rows = write_csv(trial, "orders.csv", orders(trial, trial.size))
    windows = ["--window", "hop:1d,12h", "--time", "ts", "--watermark", "5s", "--key", "card"]
    output = trial.measure(["stream-agg", *windows, "--agg", "n=count,sum:amount", rows])
    expect_all_counted(trial, output, times=2)


@entry("stream-agg", "from a topic to a topic", size=5000, unit="messages", streams=True)
def windows_on_topics(trial: Trial) -> None:
    kafka = Kafka(trial)
    source, results = kafka.create_topic("orders"), kafka.create_topic("minutes")
    kafka.produce(source, orders(trial, trial.size))

    topics = ["--from", f"topic:{source}", "--to", f"topic:{results}", "--brokers", kafka.brokers, "--group", kafka.name]
    trial.measure(["stream-agg", *MINUTES_BY_COUNTRY, *AGGREGATES, *topics, "--until", "end", "--at-eof", "flush"])
    trial.expect(sum(json.loads(window)["n"] for window in kafka.values(results)), trial.size, "rows in windows")
