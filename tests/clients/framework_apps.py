"""How record_spans.py builds and starts the apps in frameworks/. All settings that are not in an app's source are here."""

import hashlib
import os
import shutil
import subprocess
import sys
from collections.abc import Sequence
from dataclasses import dataclass, field
from pathlib import Path

from span_runs import TOOLS

SOURCES = Path(__file__).resolve().parent / "frameworks"
BUILDS = TOOLS / "frameworks"
PYTHON_BIN = BUILDS / "python/venv/bin"
MYSQL_SERVER = BUILDS / "mysql/server/bin/mysqld"
JAVA_AGENT = "io.opentelemetry.javaagent:opentelemetry-javaagent:2.34.0"

# The commands that build each folder of frameworks/, in a copy of it. MySQL has no sources.
RECIPES: dict[str, list[Sequence[str]]] = {
    "mysql": [["micromamba", "create", "-qy", "--prefix", "./server", "--override-channels", "-c", "conda-forge", "mysql-server=9.6.0"]],
    "python": [
        [sys.executable, "-m", "venv", "venv"],
        ["venv/bin/pip", "install", "--quiet", "--disable-pip-version-check", "--requirement", "requirements.txt"],
    ],
    "node": [
        ["npm", "install", "--loglevel", "error", "--no-audit", "--no-fund", "--ignore-scripts", "--prefer-offline"],
        ["node_modules/.bin/next", "build", "nextjs"],
    ],
    "spring": [
        ["rm", "-rf", "plain", "tracing", "agent"],
        ["mvn", "-q", "-B", "dependency:copy-dependencies", "-DoutputDirectory=plain"],
        ["mvn", "-q", "-B", "dependency:copy-dependencies", "-DoutputDirectory=tracing", "-Ptracing"],
        ["mvn", "-q", "-B", "dependency:copy", "-DoutputDirectory=agent", f"-Dartifact={JAVA_AGENT}", "-Dmdep.stripVersion"],
        ["javac", "-cp", "plain/*", "-d", ".", "Shop.java"],
    ],
    "go": [["go", "build", "-buildvcs=false", "-o", "shop", "."], ["go", "vet", "."]],
    "axum": [["cargo", "build", "--quiet", "--locked", "--examples", "--target-dir", "target"]],
}

# Without these, Next.js reports to its vendor, and resource detectors query the metadata addresses of cloud providers.
NO_OTHER_HOSTS = {
    "NEXT_TELEMETRY_DISABLED": "1",
    "OTEL_NODE_RESOURCE_DETECTORS": "env",
    **{f"OTEL_RESOURCE_PROVIDERS_{cloud}_ENABLED": "false" for cloud in ["AWS", "AZURE", "GCP"]},
}
COMMON_SETTINGS = NO_OTHER_HOSTS | {
    "OTEL_SERVICE_NAME": "shop",
    "OTEL_EXPORTER_OTLP_ENDPOINT": "$ENDPOINT",
    "OTEL_METRICS_EXPORTER": "none",
    "OTEL_LOGS_EXPORTER": "none",
}


@dataclass
class App:
    """An app with one kind of instrumentation. The driver replaces `$PORT` and `$ENDPOINT` in the command and the settings."""

    folder: str
    command: Sequence[object]
    # The path of the templated route, in the framework's syntax.
    template: str
    settings: dict[str, object] = field(default_factory=dict)
    not_found_route: str = "(unmatched)"


def spring(libraries: str, *options: str) -> App:
    folder = BUILDS / "spring"
    jvm = ["-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-XX:+PerfDisableSharedMem", "-Djava.io.tmpdir=."]
    command = ["java", *jvm, *options, "-cp", f"{folder}:{folder / libraries}/*", "shop.Shop"]
    # Spring's handler for static files matches every other path.
    return App("spring", command, "/items/{slug}", not_found_route="GET /**")


NODE = ["node", "--require", "@opentelemetry/auto-instrumentations-node/register"]
NODE_SETTINGS = {"NODE_PATH": BUILDS / "node/node_modules"}
NEXT = [BUILDS / "node/node_modules/.bin/next", "start", BUILDS / "node/nextjs", "--hostname", "127.0.0.1"]
INSTRUMENT = PYTHON_BIN / "opentelemetry-instrument"
PYTHON_SETTINGS = {"PYTHONPATH": BUILDS / "python", "OTEL_EXPORTER_OTLP_PROTOCOL": "http/protobuf"}
SPRING_TRACING = [
    "-Dmanagement.opentelemetry.tracing.export.otlp.endpoint=$ENDPOINT/v1/traces",
    "-Dmanagement.tracing.sampling.probability=1.0",
    "-Dmanagement.otlp.metrics.export.enabled=false",
]

APPS = {
    "nextjs": App("node", ["node", *NEXT], "/items/[slug]", NODE_SETTINGS | {"SHOP_SDK": "vercel"}),
    "nextjs-node-sdk": App("node", [*NODE, *NEXT], "/items/[slug]", NODE_SETTINGS),
    "express": App("node", [*NODE, BUILDS / "node/express.cjs"], "/items/:slug", NODE_SETTINGS),
    "fastify": App("node", [*NODE, BUILDS / "node/fastify.cjs"], "/items/:slug", NODE_SETTINGS),
    "nestjs": App("node", [*NODE, BUILDS / "node/nestjs.cjs"], "/items/:slug", NODE_SETTINGS),
    "django": App(
        "python",
        [INSTRUMENT, PYTHON_BIN / "gunicorn", "--bind", "127.0.0.1:$PORT", "--timeout", "0", "django_shop"],
        "items/<slug>",
        PYTHON_SETTINGS | {"DJANGO_SETTINGS_MODULE": "django_settings"},
    ),
    "fastapi": App("python", [INSTRUMENT, PYTHON_BIN / "uvicorn", "--port", "$PORT", "fastapi_shop:app"], "/items/{slug}", PYTHON_SETTINGS),
    "spring": spring("tracing", *SPRING_TRACING),
    "spring-conventions": spring("tracing", *SPRING_TRACING, "-Dmanagement.observations.conventions=opentelemetry"),
    "spring-agent": spring("plain", f"-javaagent:{BUILDS}/spring/agent/opentelemetry-javaagent.jar"),
    "net-http": App("go", [BUILDS / "go/shop", "net-http"], "/items/{slug}"),
    "gin": App("go", [BUILDS / "go/shop", "gin"], "/items/:slug"),
    "axum": App("axum", [BUILDS / "axum/target/debug/examples/shop"], "/items/{slug}"),
}


def install(names: Sequence[str]) -> None:
    """Builds these apps, their database and the converter of exports."""
    for folder in dict.fromkeys(["mysql", "python", *(APPS[name].folder for name in names)]):
        build(folder)


def build(folder: str) -> None:
    """Builds a folder outside the repository, unless its sources and its recipe are unchanged."""
    source = SOURCES / folder
    copy = BUILDS / folder
    files = [(path.relative_to(source), path.read_bytes()) for path in sorted(source.rglob("*")) if path.is_file()]
    digest = hashlib.sha256(repr((RECIPES[folder], files)).encode()).hexdigest()
    built = copy / "built"
    if built.exists() and built.read_text() == digest:
        return
    print(f"building: {copy}", file=sys.stderr, flush=True)
    built.unlink(missing_ok=True)
    copy.mkdir(parents=True, exist_ok=True)
    if files:
        shutil.copytree(source, copy, dirs_exist_ok=True, copy_function=shutil.copy)
    for command in RECIPES[folder]:
        try:
            subprocess.run(command, cwd=copy, env=os.environ | NO_OTHER_HOSTS, stdout=sys.stderr, check=True)
        except FileNotFoundError:
            raise SystemExit(f"{command[0]} is missing: install it, and run this script again") from None
    built.write_text(digest)
