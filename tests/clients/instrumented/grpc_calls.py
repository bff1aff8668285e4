"""A shop calls two unary gRPC methods of a stock service, while a server stream stays open and reports each call.

The messages are plain bytes, so no code is generated. The server stops when its stdin is closed.
"""

import queue
import sys
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor

import grpc
import recording
from opentelemetry.instrumentation.grpc import GrpcInstrumentorClient, GrpcInstrumentorServer

SERVICE = "shop.Stock"
TARGET = f"grpc {SERVICE}"
REQUESTS = [("items", item) for item in ["Get-pen", "Get-ink", "Get-broken", "Get-cap", "Reserve-pen", "Reserve-broken"]]


def shop(tally: recording.Tally, port: int) -> None:
    GrpcInstrumentorClient().instrument()
    with grpc.insecure_channel(f"127.0.0.1:{port}") as channel, ThreadPoolExecutor(1) as watcher:

        def handle(item: str) -> None:
            method, name = item.split("-")
            with tally.call(TARGET):
                channel.unary_unary(f"/{SERVICE}/{method}")(f"shop {name}".encode(), wait_for_ready=True)

        # The stream has its own thread, or its span would become the parent of the requests.
        updates = channel.unary_stream(f"/{SERVICE}/Watch")(b"", wait_for_ready=True)
        watcher.submit(next, updates).result()
        tally.overhead("stream", f"/{SERVICE}/Watch")
        recording.serve_requests(tally, handle, REQUESTS)
        assert len(watcher.submit(list, updates).result()) == len(REQUESTS)


def stock(tally: recording.Tally, port: int) -> None:
    GrpcInstrumentorServer().instrument()
    updates: queue.Queue[bytes] = queue.Queue(len(REQUESTS))

    def unary(method: str) -> grpc.RpcMethodHandler:
        def handle(request: bytes, context: grpc.ServicerContext) -> bytes:
            producer, name = request.decode().split()
            tally.consumed(TARGET, producer)
            updates.put(request)
            with tally.work(f"{SERVICE}/{method}"):
                if name == "broken":
                    context.abort(grpc.StatusCode.INTERNAL, "the stock record is damaged")
                return b"1"

        return grpc.unary_unary_rpc_method_handler(handle)

    def watch(_request: bytes, _context: grpc.ServicerContext) -> Iterator[bytes]:
        tally.overhead("stream", f"/{SERVICE}/Watch")
        yield b"open"
        for _ in REQUESTS:
            yield updates.get()

    methods = {"Get": unary("Get"), "Reserve": unary("Reserve"), "Watch": grpc.unary_stream_rpc_method_handler(watch)}
    with ThreadPoolExecutor(4) as pool:
        server = grpc.server(pool, handlers=[grpc.method_handlers_generic_handler(SERVICE, methods)])
        server.add_insecure_port(f"127.0.0.1:{port}")
        server.start()
        sys.stdin.read()
        server.stop(None).wait()


if __name__ == "__main__":
    recording.run(shop=shop, stock=stock)
