"""A Flask service without any instrumentation, for opentelemetry_sdks.py. Its argument is its port."""

import sys

from flask import Flask

app = Flask(__name__)


@app.get("/cart/<name>")
def cart(name):
    return ("no such cart", 404) if name == "missing" else "cart"


@app.post("/orders")
def order():
    return "ordered", 201


@app.get("/pay")
def pay():
    raise RuntimeError("the bank is down")


@app.after_request
def log(response):
    sys.stderr.write(f"served {response.status_code}\n")
    return response


app.run("127.0.0.1", int(sys.argv[1]))
