#!/usr/bin/env python3
"""Reads Avro with schema references from a real broker, a real Apicurio Registry and Confluent's real serializer, with three nodes.

    HOURMARK_BINARY=target/release/hourmark tests/acceptance/kafka_references.py

Needs Java 25 and Maven. While the source runs, the producer changes to a schema with other references. Every hour and every
route of every app must have the count, the sum and the errors that were sent.

This version of Apicurio has neither GUIDs nor contexts, so kafka_avro.py tests those with a stand-in.
"""

import decimal
import json
import pathlib
import random
from typing import Any

import apicurio_server
from kafka_avro import MILLISECONDS, PARTITIONS, TOPIC, Client, Request, check_exact, enter_environment, record_type, registry_client
from kafka_source import Hourmark, run_script, start_nodes
from support import kafka_cluster
from support.harness import say

# A subject can have characters that a URL must escape.
SUBJECTS = {"Region": "common region", "Timing": "timing", "Http": "com.example.Http"}
REGION = {"type": "enum", "name": "Region", "namespace": "com.example", "symbols": ["EU", "US"]}
# The specification makes the scale optional.
PRICE = {"type": "bytes", "logicalType": "decimal", "precision": 9}
FIELD_FLAGS = ("--app", "service", "--time", "timing.ts", "--value", "timing.duration_ms")
FIELD_FLAGS += ("--route-field", "http.path", "--status-field", "http.status")


class Producer:
    """Registers schemas with their references, and sends records with them."""

    def __init__(self, kafka: kafka_cluster.KafkaCluster, registry_url: str) -> None:
        self.client = Client(kafka, registry_url)
        self.registry = registry_client(registry_url)
        self.chooser = random.Random(1)
        self.sent: list[Request] = []

    def register(self, schema: dict[str, Any], *references: Any) -> Any:
        """Registers a named type as the next version of its subject, and returns a reference to it."""
        from confluent_kafka.schema_registry import Schema, SchemaReference

        subject = SUBJECTS[schema["name"]]
        self.registry.register_schema(subject, Schema(json.dumps(schema), "AVRO", list(references)))
        return SchemaReference(f"com.example.{schema['name']}", subject, max(self.registry.get_versions(subject)))

    def send(self, schema: dict[str, Any], *references: Any) -> None:
        """Sends 300 records. The serializer registers the schema, and ignores the fields that it lacks."""
        from confluent_kafka.schema_registry import Schema
        from confluent_kafka.schema_registry.avro import AvroSerializer

        serializer = AvroSerializer(self.registry, Schema(json.dumps(schema), "AVRO", list(references)))
        requests = [Request.choose(self.chooser) for _ in range(300)]
        fields = [vars(request) | {"region": "US", "price": decimal.Decimal(12)} for request in requests]
        self.client.send_with(serializer, TOPIC, [own | {"timing": own, "http": own} for own in fields])
        self.sent += requests


def check_references(hourmark: Hourmark, producer: Producer, url: str) -> None:
    region = producer.register(REGION)
    timing = producer.register(record_type("Timing", ts=MILLISECONDS, duration_ms="int"))
    http = producer.register(record_type("Http", region="com.example.Region", path=["null", "string"], status=["null", "int"]), region)
    first = record_type("Request", service="string", timing="com.example.Timing", http="com.example.Http")
    producer.send(first, timing, http)

    error = hourmark.add(TOPIC, *FIELD_FLAGS, "--schema-registry", url, code=1)
    assert "/apis/ccompat" in error and "has no schema" not in error, error
    say("ok: a URL without Apicurio's path is explained")

    hourmark.add(TOPIC, *FIELD_FLAGS, "--schema-registry", url + apicurio_server.API_PATH)
    check_exact(hourmark, TOPIC, producer.sent)
    say("ok: a schema is read with its references, and with theirs")

    # Both references now use the region, and the first schema still needs the first version of the timing.
    new_timing = producer.register(record_type("Timing", region="com.example.Region", duration_ms="double", ts=MILLISECONDS), region)
    second = record_type("Request", price=PRICE, http="com.example.Http", timing="com.example.Timing", service="string")
    producer.send(second, http, new_timing)
    producer.send(first, timing, http)
    check_exact(hourmark, TOPIC, producer.sent)
    say("ok: a running source follows a new version of a reference, a shared reference and a decimal without a scale")

    offset = hourmark.offsets(TOPIC)[0]
    producer.client.send(TOPIC, [b"\0" + (999).to_bytes(4, "big") + b"\0"])
    error = hourmark.wait_for_source(TOPIC, state="retrying")["error"]
    assert "has no schema 999" in error, error
    hourmark.run("source", "resume", TOPIC, "--skip-to", f"0:{offset + 1}")
    producer.send(second, http, new_timing)
    check_exact(hourmark, TOPIC, producer.sent)
    say(f"ok: a missing schema is reported and can be skipped; {len(producer.sent)} records were counted once")


def test_references(directory: pathlib.Path, port: int) -> None:
    with kafka_cluster.KafkaCluster(directory, port) as kafka, apicurio_server.run(directory, port + 2) as url:
        kafka.create_topic(TOPIC, PARTITIONS)
        with start_nodes(directory, port + 10, kafka, "--partitions", "3") as hourmark:
            hourmark.cluster.wait_highest_level()
            check_references(hourmark, Producer(kafka, url + apicurio_server.API_PATH), url)


if __name__ == "__main__":
    enter_environment()
    run_script(test_references, __doc__, 25600)
