"""A stand-in for Confluent's Schema Registry. It registers and returns schemas, requires a login, and checks no compatibility."""

import base64
import contextlib
import http.server
import json
import re
import threading
import urllib.parse

USER = "registry-reader"
# The IDs need more than one byte.
FIRST_ID = 100_001


class Registry(contextlib.AbstractContextManager):
    """Listens inside a `with` block. It can be stopped and started again, and keeps its schemas."""

    def __init__(self, port: int, password: str) -> None:
        self.port = port
        self.url = f"http://127.0.0.1:{port}"
        self.password = password
        self.ids: dict[str, int] = {}

    def __enter__(self) -> "Registry":
        self.start()
        return self

    def __exit__(self, *_: object) -> None:
        self.stop()

    def start(self) -> None:
        respond = self.respond

        class Handler(http.server.BaseHTTPRequestHandler):
            def do_GET(self) -> None:
                request = self.rfile.read(int(self.headers.get("Content-Length", 0)))
                status, response = respond(urllib.parse.urlsplit(self.path).path, self.headers.get("Authorization"), request)
                body = json.dumps(response).encode()
                # The client may have been killed.
                with contextlib.suppress(ConnectionError):
                    self.send_response(status)
                    self.send_header("Content-Type", "application/vnd.schemaregistry.v1+json")
                    self.send_header("Content-Length", str(len(body)))
                    self.end_headers()
                    self.wfile.write(body)

            do_POST = do_GET

            def log_message(self, *_: object) -> None:
                pass

        self.server = http.server.ThreadingHTTPServer(("127.0.0.1", self.port), Handler)
        threading.Thread(target=self.server.serve_forever, daemon=True).start()

    def stop(self) -> None:
        """Closes the port."""
        self.server.shutdown()
        self.server.server_close()

    def respond(self, path: str, authorization: str | None, request: bytes) -> tuple[int, dict[str, object]]:
        """Returns the status and the body."""
        if authorization != f"Basic {encode_login(self.password)}":
            return 401, {"error_code": 401, "message": "Unauthorized"}
        if request and re.fullmatch("/subjects/[^/]+/versions", path):
            return 200, {"id": self.ids.setdefault(json.loads(request)["schema"], FIRST_ID + len(self.ids))}
        for schema, schema_id in list(self.ids.items()):
            if path == f"/schemas/ids/{schema_id}":
                return 200, {"schema": schema}
        return 404, {"error_code": 40403, "message": "Schema not found"}


def encode_login(password: str) -> str:
    """Returns the credentials as HTTP's basic authentication sends them."""
    return base64.b64encode(f"{USER}:{password}".encode()).decode()
