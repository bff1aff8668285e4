"""The shop with the Prometheus client. Writes each value that it observes to the file that MEASUREMENTS names."""

import json
import os
import time

import shop
from flask import Response, g, request
from prometheus_client import Histogram, make_wsgi_app
from werkzeug.middleware.dispatcher import DispatcherMiddleware

DURATION = Histogram("http_request_duration_seconds", "Duration of requests", ["method", "handler", "code"])


@shop.app.before_request
def start_timer() -> None:
    g.started = time.perf_counter()


@shop.app.after_request
def observe(response: Response) -> Response:
    seconds = time.perf_counter() - g.started
    line = {"end_ms": time.time_ns() // 10**6, "route": f"{request.method} {request.url_rule}", "status": response.status_code}
    with open(os.environ["MEASUREMENTS"], "a") as file:
        file.write(json.dumps(line | {"duration_ms": seconds * 1000}) + "\n")
    DURATION.labels(request.method, request.url_rule, response.status_code).observe(seconds)
    return response


shop.app.wsgi_app = DispatcherMiddleware(shop.app.wsgi_app, {"/metrics": make_wsgi_app()})
# For Gunicorn.
application = shop.app

if __name__ == "__main__":
    shop.serve()
