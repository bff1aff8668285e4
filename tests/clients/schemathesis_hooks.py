"""Tells schemathesis what the description cannot: how Hourmark's own media types are sent, and what an empty parameter means."""
import schemathesis

schemathesis.serializer.alias("application/x-ndjson", "text/plain")
schemathesis.serializer.alias("text/csv", "text/plain")
schemathesis.serializer.alias("application/vnd.hourmark.batch", "application/octet-stream")


@schemathesis.hook
def filter_case(_context: schemathesis.HookContext, case: schemathesis.Case) -> bool:
    """In a question an empty parameter counts as not given, where schemathesis would expect a refusal."""
    return case.method != "GET" or "" not in (case.query or {}).values()
