"""A stand-in for Confluent's Schema Registry. It registers and returns schemas, requires a login, and validates nothing.

It follows Confluent's API for references, GUIDs and contexts. Like Redpanda 25.2, it responds with 501 to `format=resolved`.
"""

import base64
import contextlib
import http.server
import json
import threading
import urllib.parse
import uuid
from typing import Any

USER = "registry-reader"
# The IDs need more than one byte.
FIRST_ID = 100_001
DEFAULT_CONTEXT = "."

Response = tuple[int, dict[str, Any]]


class Registry(contextlib.AbstractContextManager):
    """Listens inside a `with` block. It can be stopped and started again, and keeps its schemas."""

    def __init__(self, port: int, password: str) -> None:
        self.port = port
        self.url = f"http://127.0.0.1:{port}"
        self.password = password
        # The schemas of each context, in the order of their IDs. Each context counts from FIRST_ID.
        self.contexts: dict[str, list[dict[str, Any]]] = {DEFAULT_CONTEXT: []}

    def __enter__(self) -> Registry:
        self.start()
        return self

    def __exit__(self, *_: object) -> None:
        self.stop()

    def start(self) -> None:
        respond = self.respond

        class Handler(http.server.BaseHTTPRequestHandler):
            def do_GET(self) -> None:
                request = self.rfile.read(int(self.headers.get("Content-Length", 0)))
                status, response = respond(self.path, self.headers.get("Authorization"), request)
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

    def register(self, subject: str, schema: dict[str, Any], context: str = DEFAULT_CONTEXT) -> dict[str, Any]:
        """Adds a version to a subject, unless it exists. `schema` is the body of the request. Returns the stored version."""
        schemas = self.contexts.setdefault(context, [])
        versions = [known for known in schemas if known["subject"] == subject]
        for known in versions:
            if schema.items() <= known.items():
                return known
        identity = {"subject": subject, "version": len(versions) + 1, "id": FIRST_ID + len(schemas), "guid": str(uuid.uuid4())}
        schemas.append(schema | identity)
        return schemas[-1]

    def respond(self, target: str, authorization: str | None, request: bytes) -> Response:
        """Returns the status and the body."""
        if authorization != f"Basic {encode_login(self.password)}":
            return 401, {"error_code": 401, "message": "Unauthorized"}
        url = urllib.parse.urlsplit(target)
        query = dict(urllib.parse.parse_qsl(url.query))
        if query.get("format") == "resolved":
            return 501, {"error_code": 501, "message": "Not implemented"}
        path = [urllib.parse.unquote(segment) for segment in url.path.split("/")[1:]]
        context = DEFAULT_CONTEXT
        if path[0] == "contexts":
            _, context, *path = path
        own = self.contexts.get(context, [])
        everywhere = [schema for schemas in list(self.contexts.values()) for schema in schemas]
        match path:
            case ["subjects", subject, "versions"] if request:
                return 200, self.register(subject, json.loads(request), context)
            case ["subjects", subject, "versions", version]:
                return find(own, 40402, subject=subject, version=int(version))
            case ["schemas", "guids", guid]:
                return find(everywhere, 40403, guid=guid)
            case ["schemas", "ids", number] if "subject" in query:
                return find(everywhere if context == DEFAULT_CONTEXT else own, 40403, id=int(number), subject=query["subject"])
            case ["schemas", "ids", number]:
                return find(own, 40403, id=int(number))
        return 404, {"error_code": 404, "message": "HTTP 404 Not Found"}


def find(schemas: list[dict[str, Any]], missing_code: int, **wanted: object) -> Response:
    """Responds with the first schema that has the wanted members."""
    for schema in schemas:
        if wanted.items() <= schema.items():
            return 200, schema
    return 404, {"error_code": missing_code, "message": "Not found"}


def encode_login(password: str) -> str:
    """Returns the credentials as HTTP's basic authentication sends them."""
    return base64.b64encode(f"{USER}:{password}".encode()).decode()
