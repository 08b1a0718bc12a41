import codecs
import json
import os
import re
import sys
import time
from pathlib import Path
from typing import Callable, Mapping

from py4j.protocol import Py4JJavaError
from pyspark.sql import Column, DataFrame, SparkSession

NAME = f'{STEP["pipeline"]}.{STEP["name"]}'
DAY_US = 86_400_000_000
CLOCK_SKEW_MS = 600_000
# The consumer group in which kafka-lag finds the offsets.
GROUP = f"{NAME}.spark"
# Spark prints options in plans and errors, unless they have a word such as password, secret or token.
REDACTION = "spark.sql.redaction.options.regex"
SECRET_OPTIONS = "(?i)keystore|jaas|credential"


def start_session(settings: dict[str, str]) -> SparkSession:
    settings = {"spark.sql.session.timeZone": "UTC", "spark.ui.enabled": str(STEP.get("ui", False)).lower(), **settings}
    spark = SparkSession.builder.appName(NAME).config(map=settings).getOrCreate()
    if endpoint := os.environ.get("AWS_ENDPOINT_URL_S3") or os.environ.get("AWS_ENDPOINT_URL"):
        use_endpoint(spark, endpoint)
    spark.conf.set(REDACTION, f"{spark.conf.get(REDACTION)}|{SECRET_OPTIONS}")
    return spark


def use_endpoint(spark: SparkSession, endpoint: str) -> None:
    """Points s3a: at the endpoint, unless Spark's own settings name one."""
    hadoop = spark.sparkContext._jsc.hadoopConfiguration()
    if not (configured := hadoop.get("fs.s3a.endpoint")):
        hadoop.set("fs.s3a.endpoint", endpoint)
        hadoop.set("fs.s3a.path.style.access", "true")
        hadoop.set("fs.s3a.endpoint.region", os.environ.get("AWS_REGION") or hadoop.get("fs.s3a.endpoint.region") or "us-east-1")
    if configured != endpoint:
        source = "Spark's fs.s3a.endpoint, not AWS_ENDPOINT_URL" if configured else "AWS_ENDPOINT_URL"
        print(f"{NAME}: s3a: uses {source}", file=sys.stderr)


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
LOCAL_BROKER = re.compile(r"(localhost|127(\.\d+){3}|\[::1\]):\d+")
SETTING = re.compile(r"[a-z0-9_]+(?:\.[a-z0-9_]+)+|acks|debug|partitioner|retries")


def read_text(place: str) -> str:
    """Reads env:NAME or file:PATH. It may be in UTF-16, and a byte order mark is no part of it."""
    how, where = place.split(":", 1)
    source = f"the variable {where}" if how == "env" else f"the file {where}"
    try:
        data = os.environb[os.fsencode(where)] if how == "env" else Path(where).read_bytes()
        text = data.decode("utf-16" if data.startswith((codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE)) else "utf-8-sig")
    except KeyError:
        raise SystemExit(f"{source} is not set") from None
    except OSError as error:
        raise SystemExit(f"{source}: {error.strerror}") from None
    except UnicodeDecodeError:
        raise SystemExit(f"{source} is not text; save a password as UTF-8, and a certificate or key as PEM") from None
    if not text.strip():
        print(f"{NAME}: {source} is empty", file=sys.stderr)
    return text


def password_of(place: str) -> str:
    return re.sub(r"\r?\n\Z", "", read_text(place))


def pem_blocks(path: str, label: str) -> str:
    """Returns only the blocks whose label ends so, since one file may have both certificates and a key."""
    pattern = rf"-----BEGIN ((?:[A-Z]+ )?{label})-----[A-Za-z0-9+/=\s]+-----END \1-----"
    blocks = [block.group() + "\n" for block in re.finditer(pattern, read_text(f"file:{path}"))]
    if not blocks:
        raise SystemExit(f"the file {path} has no {label.lower()} in PEM format")
    return "".join(blocks)


def quoted(text: str) -> str:
    """A line end would end the text, and the Java client would print the rest in its error."""
    return '"' + text.replace("\\", "\\\\").replace('"', '\\"').replace("\n", "\\n").replace("\r", "\\r") + '"'


def kafka_options(brokers: str) -> dict[str, str]:
    config = dict(STEP["config"])
    for line in read_text(STEP["security"]).splitlines() if STEP["security"] else []:
        name, found, value = line.partition("=")
        if found and not line.lstrip().startswith("#"):
            config[name.strip()] = value.strip()
    if "password" in STEP:
        config["sasl.password"] = password_of(STEP["password"])
    if not all(LOCAL_BROKER.fullmatch(broker) for broker in brokers.split(",")):
        config.setdefault("security.protocol", "SSL")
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
        options |= {"kafka.ssl.truststore.type": "PEM", "kafka.ssl.truststore.certificates": pem_blocks(trusted, "CERTIFICATE")}
    chain, key = config.pop("ssl.certificate.location", None), config.pop("ssl.key.location", None)
    if chain and key:
        options |= {"kafka.ssl.keystore.type": "PEM", "kafka.ssl.keystore.certificate.chain": pem_blocks(chain, "CERTIFICATE"),
                    "kafka.ssl.keystore.key": pem_blocks(key, "PRIVATE KEY")}
    if config.get("ssl.endpoint.identification.algorithm") == "none":
        config["ssl.endpoint.identification.algorithm"] = ""
    for name, value in config.items():
        if SAME.fullmatch(name):
            options[f"kafka.{name}"] = value
        else:
            # A line of a key in Base64 may end with `=`.
            shown = name if SETTING.fullmatch(name) else "a line of `security`"
            print(f"{NAME}: {shown} has no name in the Java client, and is not used", file=sys.stderr)
    return options


def read_sent(spark: SparkSession, options: dict[str, str], topics: str, since_ms: int, identity: Column) -> DataFrame | None:
    """Returns the `topic` and the `id` of each message that was written since that time, or None if the job may not read them."""
    reader = spark.read.format("kafka").options(
        **options, subscribe=topics, includeHeaders=True, failOnDataLoss=False,
        startingTimestamp=since_ms - CLOCK_SKEW_MS, startingOffsetsByTimestampStrategy="latest")
    try:
        return reader.load().select("topic", identity.alias("id")).localCheckpoint()
    except Py4JJavaError as error:
        if "AuthorizationException" not in str(error):
            raise
        print(f"{NAME}: messages may be repeated, since the job may not read {topics}", file=sys.stderr)
        return None


def add_dropped(totals: dict[str, int], batch: Mapping[str, int]) -> dict[str, int]:
    """Adds the counts of a batch to the totals that kafka-lag reads. Lost rows count until a rebuild."""
    sums = {f"{name}_total": totals.get(f"{name}_total", 0) + batch.get(name, 0) for name in ("late", "rejected")}
    return sums | {"lost": batch.get("lost", 0) + (0 if batch.get("forgets_lost") else totals.get("lost", 0))}


def add_counts(counts: Mapping[str, Mapping[str, int]], topic: str, totals: dict[str, int]) -> dict[str, int]:
    return add_dropped(totals, counts.get(topic, {}))


def publish_offsets(spark: SparkSession, options: dict[str, str], ends: dict[str, dict[str, int]],
                    update_totals: Callable[[str, dict[str, int]], dict[str, int]], is_once: bool, job: Mapping[str, object]) -> bool:
    """Copies each topic's offsets, its totals of dropped rows and the facts of the `job` to a consumer group, for kafka-lag and
    kafka-topics. The job does not resume from them.

    Returns whether that has worked.
    """
    java, kafka = spark._jvm.java.util, spark._jvm.org.apache.kafka
    settings, offsets = java.Properties(), java.HashMap()
    for name, value in options.items():
        settings.put(name[len("kafka."):], value)
    last_commit = {"at_ms": time.time_ns() // 1_000_000, "is_continuous": not is_once}

    admin = kafka.clients.admin.AdminClient.create(settings)
    try:
        earlier = admin.listConsumerGroupOffsets(GROUP).partitionsToOffsetAndMetadata().get()
        for topic, partitions in ends.items():
            stored = earlier.get(kafka.common.TopicPartition(topic, 0))
            totals = update_totals(topic, json.loads(stored and stored.metadata() or "{}").get("recent", {}))
            for partition, end in partitions.items():
                metadata = json.dumps({"last_commit": last_commit} | ({"recent": totals, "job": job} if partition == "0" else {}))
                offsets.put(kafka.common.TopicPartition(topic, int(partition)), kafka.clients.consumer.OffsetAndMetadata(end, metadata))
        admin.alterConsumerGroupOffsets(GROUP, offsets).all().get()
        return True
    except Py4JJavaError as error:
        print(f"{NAME}: the lag is not published: {error.java_exception}", file=sys.stderr)
        return False
    finally:
        admin.close()
