"""Uses the client that openapi-python-client makes of /openapi.json. Its argument is a node's URL."""
import sys
from datetime import UTC, datetime

from hourmark_client import Client
from hourmark_client.api.ingest import post_events
from hourmark_client.api.query import hour
from hourmark_client.models import BadRequest, Consistency, Event, HourAnswer, NotFound, ReceiptAnswer

with Client(sys.argv[1], raise_on_unexpected_status=True) as client:
    event = Event(app_id="py/a", timestamp=datetime(2026, 11, 22, 20, 15, tzinfo=UTC), response_time_ms=12.75)
    for expected in (1, 0), (0, 1):
        receipt = post_events.sync(client=client, body=[event], hourmark_producer="python", hourmark_sequence=1)
        assert isinstance(receipt, ReceiptAnswer) and (receipt.accepted, receipt.duplicate) == expected, receipt

    answer = hour.sync("py/a", "2026-11-22T20", client=client, consistency=Consistency.LOCAL, after=receipt.token)
    assert isinstance(answer, HourAnswer) and (answer.count, answer.median_ms, answer.hour.hour) == (1, 12.75, 20), answer

    missing = hour.sync("py/a", "2026-11-22T21", client=client)
    assert isinstance(missing, NotFound) and missing.code == "no_events", missing
    refused = post_events.sync(client=client, body=[Event(app_id="a", timestamp=0, response_time_ms=-1)])
    assert isinstance(refused, BadRequest) and refused.errors and refused.errors[0].code == "negative", refused
