"""confluent-kafka, kafka-python and aiokafka, with the command line that kafka_harness.py describes after the library's name.

Only confluent-kafka consumes. Each function imports its own library, because importing all three is slow.
"""

import asyncio
import contextlib
import importlib.metadata
import json
import os
import sys


def fail(error):
    """Ends the process, also from a library's thread or callback."""
    print(f"error: {error!r}", file=sys.stderr, flush=True)
    os._exit(1)


def values():
    return (line.removesuffix(b"\n") for line in sys.stdin.buffer)


def confluent_kafka(action, topic, settings):
    from confluent_kafka import Consumer, KafkaError, Producer, TopicPartition

    # librdkafka reports a rejected login only here, and keeps trying.
    settings["error_cb"] = lambda error: (error.fatal() or error.code() == KafkaError._AUTHENTICATION) and fail(error)
    if action in ["produce", "offer"]:
        on_error = fail if action == "produce" else print
        producer = Producer(settings)
        if "transactional.id" in settings:
            producer.init_transactions()
        for value in values():
            producer.produce(topic, value, on_delivery=lambda error, _: error and on_error(error))
            producer.poll(0)
        producer.flush()
        return
    # The library requires a group's name even if it does not join the group.
    consumer = Consumer({"group.id": "unused"} | settings)
    if action == "subscribe":
        consumer.subscribe([topic])
    else:
        consumer.assign([TopicPartition(topic, 0, 0)])
    fail(consumer.poll().error())


def as_keywords(settings):
    def parse(value):
        return json.loads(value) if value.isdigit() or value in ["true", "false"] else value

    return {name.replace(".", "_"): parse(value) for name, value in settings.items() if value != "none"}


def kafka_python(_action, topic, settings):
    from kafka import KafkaProducer

    producer = KafkaProducer(**as_keywords(settings))
    for value in values():
        producer.send(topic, value).add_errback(fail)
    producer.flush()
    producer.close()


def aiokafka(_action, topic, settings):
    from aiokafka import AIOKafkaProducer
    from aiokafka.errors import KafkaTimeoutError

    async def send(producer, value):
        while True:
            # This error means that the library's buffer is still full, and that it has not accepted the record.
            with contextlib.suppress(KafkaTimeoutError):
                return await producer.send(topic, value)

    async def produce():
        async with AIOKafkaProducer(**as_keywords(settings)) as producer:
            while lines := await asyncio.to_thread(sys.stdin.buffer.readlines, 1024):
                for line in lines:
                    delivery = await send(producer, line.removesuffix(b"\n"))
                    delivery.add_done_callback(lambda done: done.exception() and fail(done.exception()))
            await producer.flush()

    asyncio.run(produce())


def main(library, action, brokers=None, topic=None, *pairs):
    if action == "version":
        print(importlib.metadata.version(library))
        return
    settings = {"bootstrap.servers": brokers}
    run = {"confluent-kafka": confluent_kafka, "kafka-python": kafka_python, "aiokafka": aiokafka}[library]
    try:
        run(action, topic, settings | dict(pair.split("=", 1) for pair in pairs))
    except Exception as error:
        fail(error)


if __name__ == "__main__":
    main(*sys.argv[1:])
