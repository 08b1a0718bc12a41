"""The commands for Kafka's topics and groups."""

from pathlib import Path

from ..entry import entry
from ..trial import Trial
from .shop import Document, orders, pipeline
from .stream_servers import Kafka

MESSAGES_PER_PARTITION = 20


def topic_of_orders(kafka: Kafka, count: int, partitions: int = 4) -> str:
    topic = kafka.create_topic("orders", partitions)
    kafka.produce(topic, orders(kafka.trial, count))
    return topic


@entry("kafka-relay", "from a pipe to a topic", size=10_000, unit="messages", streams=True)
def relay_to_topic(trial: Trial) -> None:
    kafka = Kafka(trial)
    topic = kafka.create_topic("orders")
    rows = trial.write_records("orders.ndjson", orders(trial, trial.size))

    trial.measure(["kafka-relay", "--raw", "--key", "id", "--to", f"topic:{topic}", "--brokers", kafka.brokers], stdin=rows)
    trial.expect(len(kafka.values(topic)), trial.size, "messages")


@entry("kafka-relay", "from a topic to standard output", size=10_000, unit="messages", streams=True)
def relay_from_topic(trial: Trial) -> None:
    kafka = Kafka(trial)
    topic = topic_of_orders(kafka, trial.size)

    output = trial.measure(["kafka-relay", "--from", f"topic:{topic}", "--until", "end", "--brokers", kafka.brokers])
    trial.expect(len(output.text().splitlines()), trial.size, "messages")


def copy_exactly_once(kafka: Kafka, count: int, partitions: int) -> None:
    source = topic_of_orders(kafka, count, partitions)
    copy = kafka.create_topic("copy", partitions)

    topics = ["--from", f"topic:{source}", "--to", f"topic:{copy}", "--brokers", kafka.brokers]
    kafka.trial.measure(["kafka-relay", *topics, "--group", kafka.name, "--eos", "--txn-id", kafka.name, "--until", "end"])
    kafka.trial.expect(len(kafka.values(copy)), count, "messages")


@entry("kafka-relay", "between topics, exactly once", size=10_000, unit="messages", streams=True)
def relay_between_topics(trial: Trial) -> None:
    copy_exactly_once(Kafka(trial), trial.size, partitions=4)


@entry("kafka-relay", "between topics with many partitions", size=12, unit="partitions")
def relay_partitions(trial: Trial) -> None:
    copy_exactly_once(Kafka(trial), MESSAGES_PER_PARTITION * trial.size, trial.size)


def write_pipeline(kafka: Kafka) -> tuple[Document, Path]:
    document = pipeline(kafka.trial, kafka.trial.size, kafka.name, kafka.brokers)
    return document, kafka.trial.write_json("pipeline.yaml", document)


@entry("kafka-topics", "create the topics of the document", size=25, unit="steps")
def create_topics(trial: Trial) -> None:
    kafka = Kafka(trial)
    document, file = write_pipeline(kafka)

    trial.measure(["kafka-topics", "apply", file])
    trial.expect(set(document["topics"]) - kafka.topics(), set(), "missing topics")


@entry("kafka-topics", "check the topics of the document", size=25, unit="steps")
def check_topics(trial: Trial) -> None:
    kafka = Kafka(trial)
    document, file = write_pipeline(kafka)
    trial.run(["kafka-topics", "apply", file])

    output = trial.measure(["kafka-topics", "check", file])
    checked_topics = {finding["target"] for finding in output.records("finding")}
    trial.expect(set(document["topics"]) - checked_topics, set(), "topics without a finding")


@entry("kafka-lag", "a group that is behind", size=12, unit="partitions")
def lag_of_group(trial: Trial) -> None:
    kafka = Kafka(trial)
    count = MESSAGES_PER_PARTITION * trial.size
    topic = topic_of_orders(kafka, count, trial.size)
    trial.run(["kafka-relay", "--from", f"topic:{topic}", "--group", kafka.name, "--until", "end", "--brokers", kafka.brokers])
    kafka.produce(topic, orders(trial, count))

    output = trial.measure(["kafka-lag", "--group", kafka.name, "--brokers", kafka.brokers])
    trial.expect(sum(partition["lag"] for partition in output.records("lag")), count, "waiting messages")


@entry("kafka-lag", "the steps of the document, before their first run", size=25, unit="steps")
def lag_of_pipeline(trial: Trial) -> None:
    kafka = Kafka(trial)
    document, file = write_pipeline(kafka)
    trial.run(["kafka-topics", "apply", file])

    output = trial.measure(["kafka-lag", "--for", "0s", file])
    groups = {partition["group"] for partition in output.records("lag")}
    trial.expect(len(groups), len(document["transforms"] + document["windows"] + document["queries"]), "groups")
