"""A shop sends to two SQS queues with boto3. The worker reads each queue with long polls until it is empty.

Both instrumentations that apply to boto3's SQS client are on: botocore for each API request, and boto3sqs for each message.
"""

import json
from typing import Any

import boto3
import recording
from botocore.config import Config
from opentelemetry.instrumentation.boto3sqs import Boto3SQSInstrumentor
from opentelemetry.instrumentation.botocore import BotocoreInstrumentor

QUEUES = ["images", "videos"]
# The last message has no queue.
REQUESTS = [("uploads", item) for item in ["images-1", "images-0", "images-2", "videos-1", "videos-0", "missing-1"]]


def connect(port: int) -> tuple[Any, str]:
    """Returns an instrumented client, and the prefix of the queues' URLs."""
    session = boto3.Session(aws_access_key_id="test", aws_secret_access_key="test", region_name="us-east-1")
    config = Config(retries={"total_max_attempts": 1}, read_timeout=None)
    client = session.client("sqs", endpoint_url=f"http://127.0.0.1:{port}", config=config)
    urls = [client.create_queue(QueueName=queue)["QueueUrl"] for queue in QUEUES]
    BotocoreInstrumentor().instrument()
    Boto3SQSInstrumentor().instrument()
    return client, urls[0].removesuffix(QUEUES[0])


def shop(tally: recording.Tally, port: int) -> None:
    client, prefix = connect(port)

    def handle(item: str) -> None:
        queue, size = item.split("-")
        tally.overhead("transport", "SQS.SendMessage")
        with tally.call(f"aws.sqs {queue}"):
            client.send_message(QueueUrl=prefix + queue, MessageBody=json.dumps({"producer": "shop", "size": int(size)}))

    recording.serve_requests(tally, handle, REQUESTS)


def worker(tally: recording.Tally, port: int) -> None:
    client, prefix = connect(port)

    def receive(queue: str) -> list[dict[str, Any]]:
        tally.overhead("wait", f"{queue} receive")
        tally.overhead("wait", "SQS.ReceiveMessage")
        response = client.receive_message(QueueUrl=prefix + queue, MaxNumberOfMessages=10, WaitTimeSeconds=1, VisibilityTimeout=3600)
        return response.get("Messages", [])

    for queue in QUEUES:
        while messages := receive(queue):
            for message in messages:
                body = json.loads(message["Body"])
                tally.consumed(f"aws.sqs {queue}", body["producer"])
                with recording.reporting_failure(), tally.work(queue):
                    if body["size"] == 0:
                        raise ValueError("the file is empty")
                # A failed message is deleted too, because only that ends its span.
                client.delete_message(QueueUrl=prefix + queue, ReceiptHandle=message["ReceiptHandle"])
                tally.overhead("acknowledgement", "SQS.DeleteMessage")


if __name__ == "__main__":
    recording.run(shop=shop, worker=worker)
