"""A Flask service without any instrumentation. Its argument is its port. tests/data/histograms/README.md has its contract."""

import sys
import time

from flask import Flask, request

app = Flask(__name__)


@app.get("/items/<slug>")
@app.post("/orders")
def respond(slug: str = "") -> tuple[str, int]:
    time.sleep(float(request.headers["Sleep-Ms"]) / 1000)
    return slug, int(request.headers["Status"])


def serve() -> None:
    app.run("127.0.0.1", int(sys.argv[1]))


if __name__ == "__main__":
    serve()
