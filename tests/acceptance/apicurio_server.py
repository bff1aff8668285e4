"""Installs Apicurio Registry from Maven Central, and runs it on loopback with its schemas in memory.

Needs Java 25 and Maven. Running this file only installs the registry.
"""

import contextlib
import hashlib
import pathlib
import subprocess
import sys
import tempfile
from collections.abc import Iterator

from support import harness, kafka_cluster
from support.waiting import wait_until

VERSION = "2.3.1.Final"
SHA256 = "be3a1b4358cf0e4a1b11a8a4dca04ea9c25f575fb70a9fc93d3f2df0f8fbbfd8"
DIRECTORY = kafka_cluster.JARS / f"apicurio-{VERSION}"
# Where this version offers Confluent's API.
API_PATH = "/apis/ccompat/v6"


def install() -> pathlib.Path:
    """Downloads and unpacks the server, unless it is cached. Returns its main jar."""
    if not DIRECTORY.exists():
        harness.say(f"downloading Apicurio Registry {VERSION}")
        DIRECTORY.parent.mkdir(parents=True, exist_ok=True)
        with tempfile.TemporaryDirectory(dir=DIRECTORY.parent) as pending:
            goal = ["dependency:copy", f"-Dartifact=io.apicurio:apicurio-registry-app:{VERSION}:tar.gz:all", f"-DoutputDirectory={pending}"]
            subprocess.run(["mvn", "-q", "-B", *goal], cwd=pending, check=True, stdout=sys.stderr)
            archive = pathlib.Path(pending, f"apicurio-registry-app-{VERSION}-all.tar.gz")
            if hashlib.sha256(archive.read_bytes()).hexdigest() != SHA256:
                raise SystemExit(f"{archive.name} does not have the expected checksum")
            unpacked = pathlib.Path(pending, "server")
            unpacked.mkdir()
            subprocess.run(["tar", "--extract", "--file", archive, "--directory", unpacked], check=True)
            unpacked.rename(DIRECTORY)
    return DIRECTORY / f"apicurio-registry-app-{VERSION}-runner.jar"


@contextlib.contextmanager
def run(directory: pathlib.Path, port: int) -> Iterator[str]:
    """Runs the registry inside a `with` block, with its log in `directory`. Yields its URL, without API_PATH."""
    url, log_path = f"http://127.0.0.1:{port}", directory / "apicurio.log"
    settings = ["-Dquarkus.http.host=127.0.0.1", f"-Dquarkus.http.port={port}", f"-Djava.io.tmpdir={directory}"]
    command = ["java", *kafka_cluster.JVM_FOR_TESTS, "-XX:+PerfDisableSharedMem", *settings, "-jar", install()]
    with log_path.open("wb") as log, subprocess.Popen(command, cwd=directory, stdout=log, stderr=log) as process:

        def is_ready() -> bool:
            assert process.poll() is None, f"the registry has ended: {log_path.read_text()[-3000:]}"
            return harness.get(f"{url}{API_PATH}/subjects")[0] == 200

        try:
            wait_until("the registry", is_ready)
            yield url
        finally:
            process.kill()


if __name__ == "__main__":
    install()
