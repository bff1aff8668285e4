"""A shop produces to two Kafka topics with confluent-kafka. The worker reads orders one by one, and clicks in batches."""

import json

import confluent_kafka
import recording
from opentelemetry.instrumentation.confluent_kafka import ConfluentKafkaInstrumentor

ORDERS = ["orders-1", "orders-0", "orders-2"]
CLICKS = ["clicks-1", "clicks-2", "clicks-3", "clicks-4", "clicks-0", "clicks-5"]
BATCH_SIZE = 3


def shop(tally: recording.Tally, port: int) -> None:
    ConfluentKafkaInstrumentor().instrument()
    producer = confluent_kafka.Producer({"bootstrap.servers": f"127.0.0.1:{port}", "message.max.bytes": 10_000})

    def handle(item: str) -> None:
        topic, size = item.split("-")
        with tally.call(f"kafka {topic}"):
            producer.produce(topic, json.dumps({"producer": "shop", "text": "x" * int(size)}))

    # The last record is too large, so the library rejects it.
    recording.serve_requests(tally, handle, [("events", item) for item in [*ORDERS, *CLICKS, "orders-20000"]])
    producer.flush()


def worker(tally: recording.Tally, port: int) -> None:
    ConfluentKafkaInstrumentor().instrument()

    def subscribe(topic: str) -> confluent_kafka.Consumer:
        consumer = confluent_kafka.Consumer({"bootstrap.servers": f"127.0.0.1:{port}", "group.id": topic, "auto.offset.reset": "earliest"})
        consumer.subscribe([topic])
        return consumer

    def handle(topic: str, records: list[confluent_kafka.Message]) -> None:
        tally.overhead("wait", "recv")
        values = [json.loads(record.value() or b"") for record in records]
        for value in values:
            tally.consumed(f"kafka {topic}", value["producer"])
        with recording.reporting_failure(), tally.work(topic):
            if not all(value["text"] for value in values):
                raise ValueError("a record is empty")

    consumer = subscribe("orders")
    for _ in ORDERS:
        record = consumer.poll()
        assert record is not None, "a poll without a timeout returns a record"
        handle("orders", [record])
    consumer.close()

    consumer = subscribe("clicks")
    for _ in range(len(CLICKS) // BATCH_SIZE):
        # Without a timeout, this waits for a full batch.
        handle("clicks", consumer.consume(BATCH_SIZE))
    consumer.close()


if __name__ == "__main__":
    recording.run(shop=shop, worker=worker)
