"""Needs KAFKA and OTHER_KAFKA, single brokers of two clusters."""

import json
import os
import struct
import time

from servers.kafka_admin import CREATE_TOPICS, TIMEOUT_MS, delete, request, string, strings

from conformance import ChangeCommand, require, run

LEDGER = "__bareplane-topics"
METADATA, DESCRIBE_CONFIGS, INCREMENTAL_ALTER_CONFIGS = 3, 32, 44
TOPIC_RESOURCE, TOPIC_SOURCE = 2, 1
CONFIGS = {"retention.ms": ["3600000", "-1"], "cleanup.policy": ["compact", "compact,delete"], "compression.type": ["zstd", "lz4"]}
PARTITIONS = {"orders": 1, "clicks": 2, "payments": 1}
FOREIGN_CONFIG = "segment.ms"


def wait_until(condition):
    """A broker learns of a change shortly after the controller has confirmed it."""
    deadline = time.monotonic() + 60
    while not condition():
        require(time.monotonic() < deadline, "the broker does not show a change")
        time.sleep(0.02)


class Broker:
    def __init__(self, address):
        self.address = address

    def partitions(self):
        """Returns the number of partitions of each topic."""
        reply = request(self.address, METADATA, 1, struct.pack(">i", -1))
        for _ in range(reply.number(4)):
            reply.number(4), reply.string(), reply.number(4), reply.string()
        reply.number(4)
        topics = {}
        for _ in range(reply.number(4)):
            _, name, _ = reply.number(2), reply.string(), reply.number(1)
            topics[name] = reply.number(4)
            for _ in range(topics[name]):
                reply.read(10), reply.read(4 * reply.number(4)), reply.read(4 * reply.number(4))
        return topics

    def configs(self, topic):
        """Returns the settings that are set on the topic itself."""
        reply = request(self.address, DESCRIBE_CONFIGS, 1, struct.pack(">ib", 1, TOPIC_RESOURCE) + string(topic) + struct.pack(">i?", -1, False))
        reply.read(10), reply.string(), reply.number(1), reply.string()
        entries = [(reply.string(), reply.string(), reply.read(7)[1]) for _ in range(reply.number(4))]
        return {name: value for name, value, source in entries if source == TOPIC_SOURCE}

    def alter(self, topic, name, value):
        """Sets a setting, or deletes it if the value is None."""
        entry = string(name) + bytes([value is None]) + string(value or "")
        body = struct.pack(">ib", 1, TOPIC_RESOURCE) + string(topic) + struct.pack(">i", 1) + entry + b"\0"
        request(self.address, INCREMENTAL_ALTER_CONFIGS, 0, body)
        wait_until(lambda: self.configs(topic).get(name) == value)

    def create(self, topic, partitions=1):
        request(self.address, CREATE_TOPICS, 4, strings([topic]) + struct.pack(">ihiii?", partitions, 1, 0, 0, TIMEOUT_MS, False))
        wait_until(lambda: topic in self.partitions())

    def delete(self, topics):
        if topics:
            delete(self.address, topics)
            wait_until(lambda: not set(topics) & set(self.partitions()))

    def ledger(self):
        lines = run(["kcat", "-b", self.address, "-C", "-t", LEDGER, "-e", "-q", "-X", "fetch.wait.max.ms=10", "-f", "%k %s\n"]).stdout.splitlines()
        return {key: json.loads(value) for key, value in dict(line.split(" ", 1) for line in lines).items() if value}

    def write_ledger(self, entries):
        lines = "".join(f"{key}|{json.dumps(value)}\n" for key, value in entries.items())
        require(run(["kcat", "-b", self.address, "-P", "-t", LEDGER, "-K", "|"], stdin=lines).status == 0, "kcat failed")


def without_ids(value):
    if isinstance(value, list):
        return [without_ids(item) for item in value]
    return {key: without_ids(item) for key, item in value.items() if key not in ("id", "cluster_id")} if isinstance(value, dict) else value


class KafkaTopics(ChangeCommand):
    laws = (*ChangeCommand.laws, "killed_removal", "shared_topics", "recreated_topic")
    examples = 2
    kills = 3

    def __init__(self, command, work):
        super().__init__(command, work)
        self.brokers = [Broker(os.environ[name]) for name in ("KAFKA", "OTHER_KAFKA")]

    def generate(self, rng):
        topics = {}
        for name in ["orders", *rng.sample(["clicks", "payments"], rng.randint(0, 2))]:
            config = {key: rng.choice(values) for key, values in CONFIGS.items() if key == "retention.ms" or rng.random() < 0.6}
            topics[name] = {"partitions": PARTITIONS[name], "config": config}
        return {"name": "shop", "topics": topics}

    def omit(self, rng, document):
        retained = {name: topic for name, topic in document["topics"].items() if name == "orders" or rng.random() < 0.5}
        some = {name: dict(rng.sample(list(topic["config"].items()), len(topic["config"]) // 2)) for name, topic in retained.items()}
        topics = {name: topic | {"config": some[name]} for name, topic in retained.items()}
        if "clicks" in topics and rng.random() < 0.5:
            del topics["clicks"]["partitions"]
        return document | {"topics": topics}

    def is_reachable(self, old, new):
        return all(topic.get("partitions", 1) == old["topics"].get(name, topic).get("partitions", 1) for name, topic in new["topics"].items())

    def reset(self):
        for broker in self.brokers:
            broker.delete([name for name in broker.partitions() if name != "__consumer_offsets"])
        self.broker = self.brokers[0]

    def argv(self, verb, document):
        pipeline = {"version": 1, "kafka": {"brokers": [self.broker.address]}, "name": document["name"], "topics": document["topics"]}
        (self.work / "pipeline.yaml").write_text(json.dumps(pipeline))
        options = ["--prune", *document.get("options", [])] if verb in ("plan", "apply") else []
        return [self.command, verb, "--pipeline", "pipeline.yaml", *options]

    def invoke(self, verb, document, prefix=()):
        result = super().invoke(verb, document, prefix)
        if result.was_killed:
            # The controller handles requests in order, so this one ends after those of the killed run.
            self.broker.create("__barrier")
            self.broker.delete(["__barrier"])
        return result

    def state(self):
        topics = {name: count for name, count in self.broker.partitions().items() if not name.startswith("__")}
        configs = {f"{topic}/{name}": value for topic in topics for name, value in self.broker.configs(topic).items()}
        return {f"{topic}/partitions": count for topic, count in topics.items()} | configs

    def managed_state(self):
        foreign = self.foreign_state()
        return {key: value for key, value in self.state().items() if key not in foreign}

    def foreign_state(self):
        return {key: value for key, value in self.state().items() if key.startswith("foreign") or key.endswith(FOREIGN_CONFIG)}

    def drift(self, rng, document):
        kind = rng.choice(["set", "reset", "delete", "repartition"])
        if kind in ("set", "reset"):
            self.broker.alter("orders", "retention.ms", "5000" if kind == "set" else None)
            return
        self.broker.delete(["orders"])
        if kind == "repartition":
            self.broker.create("orders", 3)

    def add_foreign(self, rng):
        self.broker.create("foreign")
        self.broker.alter("orders", FOREIGN_CONFIG, "600000")

    def apply_as_other_owner(self, document):
        topics = {name: topic | {"config": {"retention.ms": "42000"}} for name, topic in document["topics"].items()}
        self.expect([0], "apply", {"name": "billing", "topics": topics})

    def switch_to_copy(self, document):
        ledger = self.broker.ledger()
        self.broker = self.brokers[1]
        self.expect([0], "apply", document)
        self.broker.write_ledger({"shop": ledger["shop"]})

    def downgrade_journal(self):
        self.broker.write_ledger(without_ids(self.broker.ledger()))

    def killed_removal(self, rng):
        """The next apply finishes the removals of one that was killed right after it wrote its journal."""
        first = self.generate(rng)
        first["topics"]["clicks"] = {}
        second = {"name": "shop", "topics": {"orders": {}}}
        self.reset()
        self.expect([0], "apply", first)
        self.expect([0], "apply", second)
        want, ledger = self.managed_state(), self.broker.ledger()
        self.expect([0], "undo", second)
        # As earlier releases left it, which dropped their claims before they removed anything.
        self.broker.write_ledger(without_ids({"shop": ledger["shop"] | {"done": False}, "shop/orders": ledger["shop/orders"]}))
        self.expect([1], "check", second, "unfinished removals pass")
        resumed = self.expect([0], "apply", second)
        require(self.managed_state() == want, f"removals are left unfinished{resumed}")

    def shared_topics(self, rng):
        """A second pipeline can use a topic, which then is not pruned, and can change it after --adopt."""
        first = self.generate(rng)
        self.reset()
        self.expect([0], "apply", first)
        self.expect([0], "apply", {"name": "reports", "topics": {"orders": {}}}, "a pipeline cannot read the topic of another")
        self.expect([1], "apply", {"name": "shop", "topics": {"other": {}}}, "a topic that another pipeline uses is pruned")
        self.expect([1], "undo", first, "undo deletes a topic that another pipeline uses")
        changed = {"name": "reports", "topics": {"orders": {"config": {"retention.ms": "7000"}}}}
        self.expect([1], "apply", changed, "the topic of another pipeline is changed")
        self.expect([0], "apply", changed | {"options": ["--adopt"]})
        require(self.broker.configs("orders") == {"retention.ms": "7000"}, "the adopted topic keeps the settings of its old pipeline")

    def recreated_topic(self, rng):
        """A topic that another client created under the name of a deleted one is not pruned or undone."""
        first = self.generate(rng)
        self.reset()
        self.expect([0], "apply", first)
        self.broker.delete(["orders"])
        self.broker.create("orders")
        if rng.random() < 0.5:
            self.expect([1], "undo", first)
        self.expect([0], "apply", {"name": "shop", "topics": {"other": {}}})
        require("orders" in self.broker.partitions(), "a foreign topic is deleted")
