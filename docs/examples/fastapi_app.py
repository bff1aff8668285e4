"""A FastAPI app that records each request in Hourmark. Put hourmark_sender.py beside it, and run `uvicorn fastapi_app:app`."""

import math
import time
from collections.abc import AsyncIterator, Sequence
from contextlib import asynccontextmanager

from fastapi import FastAPI, Request
from fastapi.routing import iter_route_contexts
from hourmark_sender import Sender
from starlette.datastructures import Headers
from starlette.routing import BaseRoute, Match
from starlette.types import ASGIApp, Message, Receive, Scope, Send

sender = Sender(["http://127.0.0.1:3600"])


def find_route(routes: Sequence[BaseRoute], scope: Scope) -> str | None:
    """Returns the full template. scope["route"] lacks the prefixes of routers and mounts."""
    other_method = None
    for route in iter_route_contexts(routes):
        match, child_scope = route.matches(scope)
        if match is Match.FULL and getattr(route, "routes", None):
            inner = find_route(route.routes, {**scope, **child_scope})
            return inner and (route.path or "") + inner
        if match is Match.FULL:
            return route.path_format
        if match is Match.PARTIAL:
            other_method = other_method or route.path_format
    return other_method


class Measure:
    def __init__(self, app: ASGIApp) -> None:
        self.app = app

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        if scope["type"] != "http":
            return await self.app(scope, receive, send)
        started = time.perf_counter()
        fields = {"method": scope["method"], "route": find_route(scope["app"].routes, scope) or "unmatched"}
        status, unsent_bytes, is_recorded = 500, math.inf, False

        async def record_once(status: int) -> None:
            nonlocal is_recorded
            if not is_recorded:
                is_recorded = True
                fields["status"] = 499 if await Request(scope, receive).is_disconnected() else status
                sender.record("checkout", time.time_ns() // 1_000_000, 1000 * (time.perf_counter() - started), **fields)

        async def send_and_record(message: Message) -> None:
            nonlocal status, unsent_bytes
            if message["type"] == "http.response.start":
                status = message["status"]
                is_empty = scope["method"] == "HEAD" or status in (204, 304)
                unsent_bytes = 0 if is_empty else float(Headers(raw=message.get("headers", [])).get("content-length", "inf"))
            elif message["type"] in ("http.response.body", "http.response.pathsend"):
                unsent_bytes = unsent_bytes - len(message.get("body", b"")) if message.get("more_body") else 0
            if unsent_bytes <= 0:  # After the last byte, a disconnect is normal.
                await record_once(status)
            await send(message)

        try:
            await self.app(scope, receive, send_and_record)
        finally:
            await record_once(500)


@asynccontextmanager
async def lifespan(app: FastAPI) -> AsyncIterator[None]:
    yield
    sender.close()  # After SIGTERM, Uvicorn does not run Python's exit handlers.


app = FastAPI(lifespan=lifespan)
app.add_middleware(Measure)


@app.get("/cart/{id}")
async def cart(id: str) -> dict[str, str]:
    return {"id": id}
