"""A shop sends two kinds of Celery tasks through one queue in Redis. The worker also uses Redis as a cache, and waits in BRPOP."""

import recording
import redis
from celery import Celery, signals
from celery.worker import state
from opentelemetry.instrumentation.celery import CeleryInstrumentor
from opentelemetry.instrumentation.redis import RedisInstrumentor

QUEUE = "celery celery"
REQUESTS = [("mails", "anna"), ("mails", "nobody"), ("mails", "ben"), ("mails", "cleo"), ("reports", "2026"), ("reports", "1900")]
# Celery's own Redis commands.
CONNECTING = ["PING", "LLEN LLEN LLEN LLEN", "SADD SADD"]
TRACKING_DELIVERIES = ["ZADD HSET", "SET", "ZRANGE", "EVALSHA", "SCRIPT LOAD"]


def connect(port: int) -> Celery:
    CeleryInstrumentor().instrument()
    RedisInstrumentor().instrument()
    app = Celery("shop", broker=f"redis://127.0.0.1:{port}/0")
    app.conf.update(worker_enable_remote_control=False)
    return app


def shop(tally: recording.Tally, port: int) -> None:
    app = connect(port)
    tally.housekeeping(*CONNECTING)

    @app.task(name="mail.send")
    def send_mail(producer: str, recipient: str) -> None:
        raise AssertionError("only the worker runs tasks")

    def handle(item: str) -> None:
        # The producer span is the parent of LPUSH only if the sender has declared the task, so both ways are recorded.
        with tally.call(QUEUE):
            if item.isdigit():
                app.send_task("report.build", ["shop", item])
            else:
                send_mail.delay("shop", item)
        tally.overhead("transport", "LPUSH")

    recording.serve_requests(tally, handle, REQUESTS)


def worker(tally: recording.Tally, port: int) -> None:
    app = connect(port)
    cache = redis.Redis("127.0.0.1", port, db=1)
    tally.housekeeping(*CONNECTING, *TRACKING_DELIVERIES)

    @app.task(name="mail.send")
    def send_mail(producer: str, recipient: str) -> None:
        tally.consumed(QUEUE, producer)
        with tally.work("mail.send"):
            with tally.call("redis 1"):
                cache.get(f"address:{recipient}")
            if recipient == "nobody":
                raise ValueError("unknown recipient")

    @app.task(name="report.build")
    def build_report(producer: str, year: str) -> None:
        tally.consumed(QUEUE, producer)
        with tally.work("report.build"):
            if year == "1900":
                raise ValueError("no orders in this year")

    @signals.task_postrun.connect
    def finish_task(**_: object) -> None:
        tally.overhead("acknowledgement", "ZREM HDEL")
        if tally.total("work") == len(REQUESTS):
            state.should_stop = 0

    # Celery's own BRPOP bypasses the instrumented client, so this one stands for a worker that reads a list itself.
    for _ in range(2):
        cache.brpop(["urgent"], timeout=1)
        tally.overhead("wait", "BRPOP")
    app.Worker(hostname="worker@host", pool="solo", without_gossip=True, without_mingle=True, without_heartbeat=True).start()


if __name__ == "__main__":
    recording.run(shop=shop, worker=worker)
