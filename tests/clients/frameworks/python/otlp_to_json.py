"""Converts an export of spans from protobuf on stdin to protobuf's JSON on stdout. The driver itself has only the standard library."""

import sys

from google.protobuf.json_format import MessageToJson
from opentelemetry.proto.collector.trace.v1.trace_service_pb2 import ExportTraceServiceRequest

print(MessageToJson(ExportTraceServiceRequest.FromString(sys.stdin.buffer.read()), use_integers_for_enums=True))
