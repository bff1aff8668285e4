"""A shop publishes to two RabbitMQ queues with pika. The worker handles each message in a callback, and rejects those that fail."""

import json

import pika
import recording
from opentelemetry.instrumentation.pika import PikaInstrumentor
from pika.adapters.blocking_connection import BlockingChannel
from pika.spec import Basic, BasicProperties

QUEUES = ["invoices", "refunds"]
REQUESTS = [("orders", item) for item in ["invoices-1", "invoices-0", "invoices-2", "invoices-3", "refunds-1", "refunds-0"]]


def connect(port: int) -> BlockingChannel:
    PikaInstrumentor().instrument()
    channel = pika.BlockingConnection(pika.ConnectionParameters("127.0.0.1", port, heartbeat=0, stack_timeout=None)).channel()
    for queue in QUEUES:
        channel.queue_declare(queue, durable=True)
    return channel


def shop(tally: recording.Tally, port: int) -> None:
    channel = connect(port)
    channel.confirm_delivery()

    def handle(item: str) -> None:
        queue, amount = item.split("-")
        with tally.call(f"rabbitmq {queue}"):
            body = json.dumps({"producer": "shop", "amount": int(amount)})
            channel.basic_publish("", queue, body, BasicProperties(message_id=item), mandatory=True)

    # The last message has no queue, so the broker returns it.
    recording.serve_requests(tally, handle, [*REQUESTS, ("orders", "missing-1")])
    channel.connection.close()


def worker(tally: recording.Tally, port: int) -> None:
    channel = connect(port)
    channel.basic_qos(prefetch_count=1)

    def handle(_channel: BlockingChannel, method: Basic.Deliver, _properties: BasicProperties, body: bytes) -> None:
        message = json.loads(body)
        tally.consumed(f"rabbitmq {method.routing_key}", message["producer"])
        with tally.work(method.routing_key):
            if message["amount"] == 0:
                channel.basic_reject(method.delivery_tag, requeue=False)
                raise ValueError("the amount is zero")
            channel.basic_ack(method.delivery_tag)

    # One queue at a time, because an exception interrupts pika's dispatch of other deliveries.
    for queue in QUEUES:
        total = tally.total("work") + sum(item.startswith(queue) for _, item in REQUESTS)
        channel.basic_consume(queue, handle)
        while tally.total("work") < total:
            try:
                channel.connection.process_data_events(time_limit=None)
            except ValueError as error:
                print(error)
    channel.connection.close()


if __name__ == "__main__":
    recording.run(shop=shop, worker=worker)
