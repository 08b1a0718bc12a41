import json
import os
import re
import sys
from typing import Optional

from py4j.protocol import Py4JJavaError
from pyspark.sql import SparkSession

NAME = f'{STEP["pipeline"]}.{STEP["name"]}'
DAY_US = 86_400_000_000
RECENT_ROWS = 1024


def start_session(settings: dict[str, str]) -> SparkSession:
    settings = {"spark.sql.session.timeZone": "UTC", **settings}
    if endpoint := os.environ.get("AWS_ENDPOINT_URL_S3") or os.environ.get("AWS_ENDPOINT_URL"):
        settings |= {"spark.hadoop.fs.s3a.endpoint": endpoint, "spark.hadoop.fs.s3a.path.style.access": "true",
                     "spark.hadoop.fs.s3a.endpoint.region": os.environ.get("AWS_REGION", "us-east-1")}
    return SparkSession.builder.appName(NAME).config(map=settings).getOrCreate()


def start_local_session(settings: dict[str, str]) -> SparkSession:
    spark = start_session({"spark.master": "local[2]", "spark.ui.enabled": "false", "spark.sql.shuffle.partitions": "2",
                           "spark.driver.host": "127.0.0.1", "spark.driver.bindAddress": "127.0.0.1", **settings})
    spark.sparkContext.setLogLevel("ERROR")
    return spark


def stop_local_session(spark: SparkSession) -> None:
    """Also ends the JVM, which holds standard output open."""
    jvm = spark.sparkContext._gateway.proc
    spark.stop()
    jvm.stdin.close()
    jvm.wait(30)


# Kafka: librdkafka's names, as the document has them, in those of the Java client.

SAME = re.compile(r"security\.protocol|client\.id|ssl\.(?:endpoint.*|cipher.*|key\.password)|sasl\.kerberos\.service\.name|"
                  r"(?:request|session|metadata|fetch|max|retry|reconnect|connections)\..*|compression\.type|linger\.ms|batch\.size")


def secret(place: Optional[str]) -> str:
    if place is None:
        return ""
    how, where = place.split(":", 1)
    if how == "env":
        if where not in os.environ:
            raise SystemExit(f"the variable {where} is not set")
        return os.environ[where]
    with open(where, encoding="utf-8") as file:
        return file.read()


def password_of(place: Optional[str]) -> str:
    return secret(place).lstrip("\ufeff").rstrip("\r\n")


def quoted(text: str) -> str:
    return '"' + text.replace("\\", "\\\\").replace('"', '\\"') + '"'


def kafka_options(brokers: str) -> dict[str, str]:
    config = dict(STEP["config"])
    for line in secret(STEP["security"]).splitlines():
        name, found, value = line.partition("=")
        if found and not line.lstrip().startswith("#"):
            config[name.strip()] = value.strip()
    if "password" in STEP:
        config["sasl.password"] = password_of(STEP["password"])
    options = {"kafka.bootstrap.servers": brokers}
    user, password = config.pop("sasl.username", None), config.pop("sasl.password", None)
    mechanism = config.pop("sasl.mechanism", None) or config.pop("sasl.mechanisms", None)
    if mechanism:
        options["kafka.sasl.mechanism"] = mechanism
    if user is not None and password is not None:
        login = "scram.Scram" if (mechanism or "").startswith("SCRAM") else "plain.Plain"
        options["kafka.sasl.jaas.config"] = (
            f"org.apache.kafka.common.security.{login}LoginModule required username={quoted(user)} password={quoted(password)};")
    if trusted := config.pop("ssl.ca.location", None):
        # What it says, not where it is: executors have other files.
        options |= {"kafka.ssl.truststore.type": "PEM", "kafka.ssl.truststore.certificates": secret(f"file:{trusted}")}
    chain, key = config.pop("ssl.certificate.location", None), config.pop("ssl.key.location", None)
    if chain and key:
        options |= {"kafka.ssl.keystore.type": "PEM", "kafka.ssl.keystore.certificate.chain": secret(f"file:{chain}"),
                    "kafka.ssl.keystore.key": secret(f"file:{key}")}
    if config.get("ssl.endpoint.identification.algorithm") == "none":
        config["ssl.endpoint.identification.algorithm"] = ""
    for name, value in config.items():
        if SAME.fullmatch(name):
            options[f"kafka.{name}"] = value
        else:
            print(f"{NAME}: {name} has no name in the Java client, and is not used", file=sys.stderr)
    return options


def add_recent(recent: dict[str, int], batch: dict[str, int]) -> dict[str, int]:
    """Adds the counts of a batch, and scales the sums down to about the last thousand rows."""
    sums = {name: recent.get(name, 0) + batch.get(name, 0) for name in ("rows", "late", "rejected")}
    return {name: count * RECENT_ROWS // max(sums["rows"], RECENT_ROWS) for name, count in sums.items()}


def publish_offsets(spark: SparkSession, options: dict[str, str], ends: dict[str, dict[str, int]], counts: dict[str, dict[str, int]]) -> None:
    """Copies each topic's offsets and counts of rows to a consumer group, for kafka-lag. The job does not resume from them."""
    java, kafka, group = spark._jvm.java.util, spark._jvm.org.apache.kafka, f"{NAME}.spark"
    settings, offsets = java.Properties(), java.HashMap()
    for name, value in options.items():
        settings.put(name[len("kafka."):], value)
    admin = kafka.clients.admin.AdminClient.create(settings)
    try:
        earlier = admin.listConsumerGroupOffsets(group).partitionsToOffsetAndMetadata().get()
        for topic, partitions in ends.items():
            stored = earlier.get(kafka.common.TopicPartition(topic, 0))
            recent = add_recent(json.loads(stored and stored.metadata() or "{}").get("recent", {}), counts.get(topic, {}))
            for partition, end in partitions.items():
                metadata = json.dumps({"recent": recent}) if partition == "0" else ""
                offsets.put(kafka.common.TopicPartition(topic, int(partition)), kafka.clients.consumer.OffsetAndMetadata(end, metadata))
        admin.alterConsumerGroupOffsets(group, offsets).all().get()
    except Py4JJavaError as error:
        print(f"{NAME}: the lag is not published: {error.java_exception}", file=sys.stderr)
    finally:
        admin.close()
