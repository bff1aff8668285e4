#!/usr/bin/env python3
"""Holds a node against its /openapi.json: clients that are generated from it work, and schemathesis finds nothing.

    tests/clients/description.py TOOLS [--examples 25] [--seed 1]

TOOLS is the directory in which tests/clients/run has installed the generators and schemathesis.
"""
import argparse
import os
import re
import shutil
import subprocess
import tempfile
import urllib.request
from pathlib import Path

from support import harness

HERE = Path(__file__).resolve().parent
BASE_PORT = 27100
# The usual run takes less than a minute.
SECONDS_MAX = 600


def python_client(tools: Path, work: Path, url: str) -> None:
    programs = tools / "python/bin"
    generate = [programs / "openapi-python-client", "generate", "--path", "openapi.json", "--meta", "none"]
    # The generator looks for its formatter there.
    environment = os.environ | {"PATH": f"{programs}{os.pathsep}{os.environ['PATH']}", "PYTHONPATH": str(work)}
    said = subprocess.check_output([*generate, "--output-path", "hourmark_client"], cwd=work, env=environment, text=True,
                                   stderr=subprocess.STDOUT)
    # It knows neither NDJSON nor CSV nor batches, and must understand all else.
    assert said.count("WARNING") == said.count("Unsupported content type") <= 3, said
    subprocess.run([programs / "python", HERE / "generated/use.py", url], env=environment, check=True)


def typescript_client(tools: Path, work: Path, url: str) -> None:
    for name in "package.json", "use.ts":
        shutil.copy(HERE / "generated" / name, work)
    (work / "node_modules").symlink_to(tools / "node_modules")
    for command in (
        ["node_modules/.bin/openapi-typescript", "openapi.json", "--output", "api.d.ts"],
        ["node_modules/.bin/tsc", "--strict", "--skipLibCheck", "--module", "nodenext", "--target", "esnext", "use.ts"],
        ["node", "--input-type=module", "--eval", "await (await import('./use.js')).run(process.argv[1])", url],
    ):
        subprocess.run(command, cwd=work, check=True)


def go_client(work: Path, url: str) -> None:
    """Generates the client with the commands of the manual."""
    module = work / "go"
    module.mkdir()
    for name in "go.mod", "use.go":
        shutil.copy(HERE / "generated" / name, module)
    blocks = re.findall(r"```sh\n(.*?)```", Path(harness.ROOT, "docs/reference/http-api.md").read_text(), re.DOTALL)
    [script] = [block.replace("http://127.0.0.1:3600", url) for block in blocks if "oapi-codegen" in block]
    for command in ["sh", "-euc", script], ["go", "vet", "."], ["go", "run", ".", url]:
        subprocess.run(command, cwd=module, check=True, timeout=SECONDS_MAX)


def schemathesis(options: argparse.Namespace, work: Path, url: str) -> None:
    command = [options.tools / "python/bin/schemathesis", "--config-file", HERE / "schemathesis.toml", "run", "openapi.json"]
    command += ["--url", url, "--seed", options.seed, "--max-examples", options.examples, "--warnings", "off"]
    subprocess.run(command, cwd=work, env=os.environ | {"PYTHONPATH": str(HERE)}, check=True, timeout=SECONDS_MAX)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("tools", type=Path)
    parser.add_argument("--examples", default="25")
    parser.add_argument("--seed", default="1")
    options = parser.parse_args()
    # Each erasure waits for a checkpoint.
    quick = ["--checkpoint-interval", "100ms"]
    with tempfile.TemporaryDirectory() as directory, harness.Cluster(1, BASE_PORT, directory, quick) as cluster:
        work, url = Path(directory), cluster.urls[0]
        urllib.request.urlretrieve(url + "/openapi.json", work / "openapi.json")
        python_client(options.tools, work, url)
        typescript_client(options.tools, work, url)
        go_client(work, url)
        harness.say("the generated clients work")
        schemathesis(options, work, url)


if __name__ == "__main__":
    main()
