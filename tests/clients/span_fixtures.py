"""Writes and compares the fixtures of record_spans.py."""

import json
import re
from collections import Counter
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from span_runs import TOOLS

Json = dict[str, Any]

# Keeps a fixture small enough to review.
FIXTURE_BYTES_MAX = 100_000
# The directories of a source file in a stack trace. A library's file keeps its path within the package.
DIRECTORIES = re.compile(r'(?:(?<=File ")|(?<=\()|(?<=at )|(?<=at async ))/(?:[^"\n]*/(?:site-packages|node_modules)/|[^"\n]*/)')
# The directory of cargo's downloads, in the source location of a Rust span.
CRATES = re.compile(r"^/.*/registry/src/[^/]+/")
# The directories of a source file in a Ruby backtrace. A gem's file keeps the gem's name and its path within the gem.
RUBY_DIRECTORIES = re.compile(r"(?:^|(?<=\tfrom ))/(?:[^:\n]*/gems/|[^:\n]*/)(?=[^:\n]+:\d+:in )", re.MULTILINE)
# Celery names the sender of a task by its process ID and host.
CELERY_SENDER = re.compile(r"^gen\d+@.*")
# The resource attributes that describe the machine.
MACHINE_ATTRIBUTE = re.compile(r"host\.(name|id)|container\.id|os\.(description|version)|process\.(command.*|executable\.path|owner)")


def paths(directory: Path, library: str) -> tuple[Path, Path]:
    """Returns the files of a library's spans and facts."""
    return directory / f"{library}.json", directory / f"{library}.facts.json"


def write(directory: Path, library: str, outputs: dict[str, Json]) -> None:
    """Joins the outputs of a program's services into one export and one statement of facts."""
    export = {"resourceSpans": [resource for output in outputs.values() for resource in output["export"]["resourceSpans"]]}
    export = json.loads(json.dumps(export), object_hook=without_machine_names)
    facts = {service: output["facts"] for service, output in outputs.items()}
    spans_path, facts_path = paths(directory, library)
    # Each resource, scope and span starts a line, for diffs and grep.
    text = json.dumps(export, separators=(",", ":"))
    for _, span in spans(export):
        compact = json.dumps(span, separators=(",", ":"))
        text = text.replace(compact, "\n" + compact)
    spans_path.write_text(re.sub(r'(?=\{"(?:resource|scope)":)', "\n", text) + "\n")
    facts_path.write_text(json.dumps(facts, indent=2, sort_keys=True) + "\n")

    check_file(spans_path)
    recorded = Counter((service, span["name"]) for service, span in spans(export))
    for service in facts:
        for name, overhead in facts[service]["overhead"].items():
            found = recorded[service, name]
            assert overhead["count"] in (None, found), f"{spans_path}: {service} has {found} spans {name!r}, but counted {overhead}"


def write_batches(directory: Path, library: str, exports: list[Json], outputs: dict[str, Json]) -> None:
    """Like `write`, but keeps the exports as the SDK has cut them."""
    spans_path, facts_path = paths(directory, library)
    facts_path.write_text(json.dumps({service: output["facts"] for service, output in outputs.items()}, indent=2, sort_keys=True) + "\n")
    write_lines(spans_path, exports)


def write_exports(directory: Path, framework: str, exports: list[Json], facts: Json) -> None:
    """Writes the exports of a framework's app, and the driver's facts."""
    spans_path, facts_path = paths(directory, framework)
    sections = [f'  "{name}": [\n    ' + ",\n    ".join(map(json.dumps, rows)) + "\n  ]" for name, rows in facts.items()]
    facts_path.write_text("{\n" + ",\n".join(sections) + "\n}\n")
    write_lines(spans_path, exports)


def write_lines(path: Path, exports: list[Json]) -> None:
    """Writes each export on one line."""
    exports = json.loads(json.dumps(exports), object_hook=without_machine_names)
    path.write_text("".join(json.dumps(export, separators=(",", ":")) + "\n" for export in exports))
    check_file(path)


def check_file(path: Path) -> None:
    assert path.stat().st_size <= FIXTURE_BYTES_MAX, f"{path} exceeds {FIXTURE_BYTES_MAX} bytes"
    for local in [Path.home(), Path(__file__).resolve().parent, TOOLS, path.parent]:
        assert local == Path("/") or f"{local}/" not in path.read_text(), f"{path} contains the path {local}"


def differences(committed: Path, recorded: Path, library: str) -> list[str]:
    """Describes how two recordings of a library differ in their facts and in the shapes of their spans."""
    old_facts, old_shapes = read(committed, library)
    new_facts, new_shapes = read(recorded, library)
    lines = [f"{count} missing: {shape}" for shape, count in (old_shapes - new_shapes).items()]
    lines += [f"{count} new: {shape}" for shape, count in (new_shapes - old_shapes).items()]
    if old_facts != new_facts:
        lines += [f"old facts: {old_facts}", f"new facts: {new_facts}"]
    return lines


def read(directory: Path, library: str) -> tuple[Json, Counter[str]]:
    """Returns the facts without measured times, and the number of spans of each shape. A shape has no IDs, times or attribute values."""
    spans_path, facts_path = paths(directory, library)
    # A timer decides where the exports are cut.
    export = {"resourceSpans": [resource for part in documents(spans_path.read_text()) for resource in part["resourceSpans"]]}
    facts = json.loads(facts_path.read_text(), object_hook=lambda fields: {key: fields[key] for key in fields if key != "observed_ms"})
    names = {span["spanId"]: f"{service}: {span['name']}" for service, span in spans(export)}
    shapes: Counter[str] = Counter()
    for service, span in spans(export):
        parent = span.get("parentSpanId")
        shape = {
            "span": names[span["spanId"]],
            "kind": span["kind"],
            "status": span.get("status", {}).get("code", 0),
            "parent": names.get(parent, "(not recorded)") if parent else None,
            "links": sorted(names.get(link["spanId"], "(not recorded)") for link in span.get("links", [])),
            "events": [event["name"] for event in span.get("events", [])],
            "attributes": sorted(attribute["key"] for attribute in span.get("attributes", [])),
        }
        # Timers repeat housekeeping, so its count depends on the speed of the machine.
        if facts.get(service, {}).get("overhead", {}).get(span["name"], {}).get("role") == "housekeeping":
            shapes[json.dumps(shape)] = 1
        else:
            shapes[json.dumps(shape)] += 1
    return facts, shapes


def documents(text: str) -> Iterator[Json]:
    while text := text.lstrip():
        document, end = json.JSONDecoder().raw_decode(text)
        yield document
        text = text[end:]


def spans(export: Json) -> Iterator[tuple[str, Json]]:
    """Yields each span with the name of its service."""
    for resource in export["resourceSpans"]:
        attributes = {attribute["key"]: attribute["value"] for attribute in resource["resource"]["attributes"]}
        for scope in resource["scopeSpans"]:
            for span in scope["spans"]:
                yield attributes["service.name"]["stringValue"], span


def without_machine_names(fields: Json) -> Json:
    if MACHINE_ATTRIBUTE.fullmatch(fields.get("key", "")):
        fields["value"] = {"stringValue": "removed"}
    for key in ["stringValue", "message"]:
        if key in fields:
            fields[key] = CELERY_SENDER.sub("gen1@host", DIRECTORIES.sub("", RUBY_DIRECTORIES.sub("", CRATES.sub("", fields[key]))))
    return fields
