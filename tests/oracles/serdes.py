"""Writes and reads the sample messages with Confluent's serializers.

    serdes.py write BROKERS REGISTRY SCHEMAS DESCRIPTORS   fills the topics avro-in, proto-in, json-in, changes-in and linked-in
    serdes.py check BROKERS REGISTRY SCHEMAS DESCRIPTORS   fails unless avro-out and proto-out have the same messages

SCHEMAS is tests/fixtures/schemas, and DESCRIPTORS what protoc makes of its shop/order.proto.
"""
import datetime
import decimal
import json
import pathlib
import sys

from confluent_kafka import Consumer, Producer, TopicPartition
from confluent_kafka.schema_registry import Schema, SchemaReference, SchemaRegistryClient
from confluent_kafka.schema_registry.avro import AvroDeserializer, AvroSerializer
from confluent_kafka.schema_registry.json_schema import JSONSerializer
from confluent_kafka.schema_registry.protobuf import ProtobufDeserializer, ProtobufSerializer
from confluent_kafka.serialization import MessageField, SerializationContext
from google.protobuf import descriptor_pb2, message_factory

verb, brokers, url, schemas, descriptors = sys.argv[1:]
registry = SchemaRegistryClient({"url": url})
files = descriptor_pb2.FileDescriptorSet.FromString(pathlib.Path(descriptors).read_bytes()).file
Order = message_factory.GetMessages(files)["shop.Events"].Order

AT = datetime.datetime(2026, 5, 1, 8, 0, 0, 250, datetime.UTC)
AVRO_ORDERS = [
    {"id": 1, "at": AT, "price": decimal.Decimal("12.50"), "state": "PAID", "note": "Müller", "tags": {"a": [0.1, -2.0]}},
    {"id": 2**63 - 1, "at": AT, "price": decimal.Decimal("-0.07"), "state": "NEW", "note": 7, "tags": {}},
]
PROTO_ORDERS = [Order(id=2**64 - 1, at=AT, unit_price={"currency": "EUR", "cents": -5}, state="PAID", seals=[b"\0\xff"]), Order()]
# Only subjects named after the topic, as registries other than Confluent's newest know them.
CONF = {"subject.name.strategy.type": "TOPIC"}


def avro(name):
    return AvroSerializer(registry, pathlib.Path(schemas, name).read_text(), conf=dict(CONF))


def write():
    producer = Producer({"bootstrap.servers": brokers})

    def send(topic, serializer, value, key=None):
        key = key and avro("key.avsc")(key, SerializationContext(topic, MessageField.KEY))
        producer.produce(topic, serializer(value, SerializationContext(topic, MessageField.VALUE)), key)

    for order in AVRO_ORDERS:
        send("avro-in", avro("order.avsc"), order, {"id": order["id"]})
    for order in PROTO_ORDERS:
        send("proto-in", ProtobufSerializer(Order, registry, dict(CONF)), order)
    any_object = '{"$schema":"http://json-schema.org/draft-07/schema#","title":"T","type":"object"}'
    send("json-in", JSONSerializer(any_object, registry, conf=dict(CONF)), {"a": [1, "é"]})

    row = {"id": 7, "day": 20574, "at": 1777622400000001, "total": decimal.Decimal("3.10")}
    for lsn, change in enumerate([{"op": "c", "after": row}, {"op": "d", "before": row}]):
        send("changes-in", avro("envelope.avsc"), change | {"source": {"table": "orders", "lsn": lsn}}, {"id": 7})
    send("changes-in", avro("envelope.avsc"), None, {"id": 7})

    registry.register_schema("shop.Key", Schema(pathlib.Path(schemas, "key.avsc").read_text(), "AVRO"))
    linked = json.dumps({"type": "record", "name": "Linked", "fields": [{"name": "order", "type": "shop.Key"}]})
    schema = Schema(linked, "AVRO", [SchemaReference("shop.Key", "shop.Key", 1)])
    send("linked-in", AvroSerializer(registry, schema, conf=dict(CONF)), {"order": {"id": 3}})
    assert producer.flush(60) == 0


def read(topic, count):
    consumer = Consumer({"bootstrap.servers": brokers, "group.id": "unused"})
    consumer.assign([TopicPartition(topic, 0, 0)])
    messages = consumer.consume(count, 60)
    consumer.close()
    return messages


def check():
    key, value = (SerializationContext("avro-out", field) for field in (MessageField.KEY, MessageField.VALUE))
    deserialize = AvroDeserializer(registry, conf=dict(CONF))
    found = [(deserialize(message.key(), key), deserialize(message.value(), value)) for message in read("avro-out", 2)]
    assert found == [({"id": order["id"]}, order) for order in AVRO_ORDERS], found

    deserialize, value = ProtobufDeserializer(Order, dict(CONF)), SerializationContext("proto-out", MessageField.VALUE)
    ours, theirs = ([message.value() for message in read(topic, 2)] for topic in ("proto-out", "proto-in"))
    assert [deserialize(message, value) for message in ours] == PROTO_ORDERS, ours
    # After the schema ID come the same indexes and the same payload.
    assert [message[5:] for message in ours] == [message[5:] for message in theirs], (ours, theirs)


{"write": write, "check": check}[verb]()
