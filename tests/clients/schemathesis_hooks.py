"""Tells schemathesis how bodies of Hourmark's own media types are sent."""
import schemathesis

schemathesis.serializer.alias("application/x-ndjson", "text/plain")
schemathesis.serializer.alias("application/vnd.hourmark.batch", "application/octet-stream")
