"""Routes for docs/examples/fastapi_app.py. middleware.py describes them."""

import asyncio
from collections.abc import AsyncIterator, Awaitable, Callable

from fastapi import APIRouter, FastAPI, HTTPException, Request, Response
from fastapi.responses import StreamingResponse
from starlette.background import BackgroundTask


def add_routes(app: FastAPI) -> None:
    users = router()
    users.include_router(router(), prefix="/{user}/posts")
    app.include_router(users, prefix="/users")
    app.include_router(router(), prefix="/orders")

    admin = FastAPI()
    admin.add_api_route("/{id}", handle, methods=["GET", "POST", "HEAD"])
    admin.include_router(router(), prefix="/reports")
    app.mount("/admin", admin)

    tenant = FastAPI()
    tenant.include_router(router(), prefix="/items")
    app.mount("/tenants/{tenant}", tenant)


def add_routes_and_middleware(app: FastAPI) -> None:
    """Adds a middleware that turns every response into a stream, whose end comes after the last byte."""
    add_routes(app)

    @app.middleware("http")
    async def forward(request: Request, call_next: Callable[[Request], Awaitable[Response]]) -> Response:
        return await call_next(request)


def router() -> APIRouter:
    routes = APIRouter()
    routes.add_api_route("/{id}", handle, methods=["GET", "POST", "HEAD"])
    return routes


async def handle(id: str, request: Request) -> Response:
    match id:
        case "missing":
            raise HTTPException(404)
        case "busy":
            return Response(status_code=503)
        case "crash":
            crash()
        case "broken":
            return StreamingResponse(broken())
        case "endless":
            return StreamingResponse(endless())
        case "large":
            return Response(bytes(1 << 20))
        case "wait":
            print("waiting", flush=True)
            while (await request.receive())["type"] != "http.disconnect":
                pass
        case "upload":
            print("waiting", flush=True)
            await request.body()
        case "afterwards":
            return Response("ok", background=BackgroundTask(crash))
    return Response("ok")


def crash() -> None:
    raise RuntimeError("planted")


async def broken() -> AsyncIterator[bytes]:
    yield b"start"
    crash()


async def endless() -> AsyncIterator[bytes]:
    while True:
        yield bytes(1 << 16)
        await asyncio.sleep(0)
