#!/usr/bin/env python3
"""Sets a secured cluster up by the commands in docs/start/running-a-cluster.md, on three machines (network namespaces).
Uses it by curl, requests, a browser and through nginx. Then kills and splits nodes while secrets are sent in all the wrong places, and
looks for them in all that was said.

    tests/chaos/secured.py [--seconds 20]

Needs what run.py needs, curl, nginx, chromium, and requests for Python.
"""
import argparse
import contextlib
import json
import os
import random
import re
import signal
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable
from pathlib import Path

import network
import requests
import run
from support.harness import BINARY, ROOT, say

CA = "certs/ca.pem"
CANARY = "canary-5f0c1e7d9a3b4c6e8d2f"
EVENT = {"app_id": "checkout", "timestamp": "2026-11-22T20:15:03Z", "response_time_ms": 1}
PROXY_PORT = 8443
NGINX = f"""
daemon off; master_process off; pid nginx.pid; error_log nginx.err; events {{}}
http {{
  access_log off;
  client_body_temp_path body; proxy_temp_path proxy; fastcgi_temp_path other; uwsgi_temp_path other; scgi_temp_path other;
  server {{
    listen 127.0.0.1:{PROXY_PORT} ssl; ssl_certificate certs/proxy.pem; ssl_certificate_key certs/proxy.key;
    location / {{
      proxy_pass https://10.0.0.3:3600; proxy_ssl_verify on; proxy_ssl_name node-3; proxy_ssl_trusted_certificate {CA};
    }}
  }}
}}
"""


def url(number: int) -> str:
    return f"https://10.0.0.{number}:3600"


def eventually(what: str, holds: Callable[[], bool]) -> None:
    deadline = time.monotonic() + 90
    while not holds():
        assert time.monotonic() < deadline, f"did not come: {what}"
        time.sleep(0.2)


def documented() -> list[str]:
    """The blocks of commands in the manual: certificates, a node's start, and the first steps with the cluster."""
    page = Path(ROOT, "docs/start/running-a-cluster.md").read_text()
    section = page.split("## Three machines\n")[1].split("\n## ")[0]
    return [re.sub(r"^\$ ", "", block, flags=re.MULTILINE) for block in re.findall(r"```console\n(.*?)```", section, re.DOTALL)]


class Machine:
    def __init__(self, number: int, command: str) -> None:
        self.namespace, self.log = network.Namespace(number), Path(f"node-{number}.log")
        own = command.replace("node-1", f"node-{number}").replace("addr 10.0.0.1", f"addr 10.0.0.{number}")
        # The nodes write debug logs, with which twelve partitions would keep two cores too busy to hold their leaders.
        self.command = own.replace("/var/lib/hourmark", f"data-{number}").replace("--partitions 12", "--partitions 3")
        self.start()

    def start(self) -> None:
        with self.log.open("ab") as log:
            self.process = subprocess.Popen(["bash", "-c", f"exec {self.command}"], stdout=log, stderr=log,
                                            preexec_fn=self.namespace.enter)  # noqa: PLW1509

    def kill(self) -> None:
        self.process.kill()
        self.process.wait()


def hourmark(*arguments: str) -> subprocess.CompletedProcess[str]:
    return subprocess.run(["hourmark", *arguments], capture_output=True, text=True, check=False)


def is_whole(admin: str) -> bool:
    status = hourmark("status", "--server", url(1), "--ca", CA, "--key", admin)
    return status.returncode == 0 and all(len(each["replicas"]) == 3 for each in json.loads(status.stdout)["partitions"])


def only_probes_work_without_a_key(admin: str) -> None:
    paths = requests.get(url(1) + "/openapi.json", auth=("", admin), verify=CA).json()["paths"]
    asked = [(method, re.sub(r"\{.*?\}", "1", path)) for path, item in paths.items() for method in item]
    for number in 1, 2, 3:
        answers = {path: requests.request(method, url(number) + path, verify=CA).status_code for method, path in asked}
        assert {path for path, status in answers.items() if status != 401} == {"/healthz", "/readyz", "/startupz"}, answers
        for probe in url(number) + "/readyz", url(number).replace("https", "http") + "/readyz":
            eventually(probe, lambda probe=probe: requests.get(probe, verify=CA).json() == {"status": "ready"})


def clients(shop: str, stack: contextlib.ExitStack) -> None:
    sent = requests.post(url(1) + "/v1/events", json=EVENT, headers={"Authorization": f"Bearer {shop}"}, verify=CA)
    assert sent.json()["accepted"] == 1, sent.text
    assert hourmark("certs", "proxy").returncode == 0
    Path("nginx.conf").write_text(NGINX)
    stack.callback(subprocess.Popen(["nginx", "-p", os.getcwd(), "-c", "nginx.conf", "-e", "nginx.err"]).kill)
    through = ["query", "checkout", "--step", "total", "--server", f"https://localhost:{PROXY_PORT}", "--ca", CA]
    assert json.loads(hourmark(*through, "--key", shop).stdout)["count"] == 2
    assert "requires an API key" in hourmark(*through).stderr
    # The browser trusts the node's key, as it would the CA after an import.
    pin = "openssl pkey -in certs/node-2.key -pubout -outform der | openssl dgst -sha256 -binary | base64"
    browser = ["chromium", "--headless", "--no-sandbox", "--no-proxy-server", "--disable-gpu", "--disable-background-networking",
               "--user-data-dir=browser", f"--ignore-certificate-errors-spki-list={subprocess.getoutput(pin)}", "--dump-dom"]
    page = subprocess.run([*browser, f"https://me:{shop}@10.0.0.2:3600/v1/apps"], capture_output=True, text=True, timeout=90, check=True)
    assert '"app_id":"checkout"' in page.stdout, page
    page = subprocess.run([*browser, "--virtual-time-budget=10000", "https://10.0.0.2:3600/"], capture_output=True, text=True, timeout=90,
                          check=True)
    assert ">This cluster requires an API key</h2>" in page.stdout, page


def misplace(secrets: list[str], admin: str, number: int) -> str:
    """Sends secrets wherever people put them by mistake. Returns what the command line and the operators' routes say then."""
    node, said = url(number), ""
    for secret in secrets:
        for key in admin, CANARY:
            with contextlib.suppress(requests.RequestException):
                requests.post(f"{node}/v1/events", data=f'{{"password": "{secret}"}}\n{secret}', auth=(secret, key), verify=CA, timeout=2)
                requests.post(f"{node}/v1/keys", json={"name": "x", "can": [secret]}, auth=("", key), verify=CA, timeout=2)
                requests.delete(f"{node}/v1/nodes/9?key={secret}", auth=("", key), verify=CA, timeout=2)
        for server in node.replace("//", f"//me:{secret}@"), node.replace("https://", f"http://me:{secret}@")[:-1] + "1":
            said += hourmark("query", "nobody", "--server", server, "--ca", CA, "--timeout", "300ms").stderr
    for path in "/metrics", "/v1/audit", "/v1/keys", "/v1/cluster", "/readyz":
        with contextlib.suppress(requests.RequestException):
            said += requests.get(node + path, auth=("", admin), verify=CA, timeout=2).text
    return said


def secrets_stay_secret(machines: list[Machine], net: network.Network, admin: str, shop: str, seconds: float) -> None:
    token = hourmark("join-token", "--server", url(1), "--ca", CA, "--key", admin).stdout.strip()
    secrets, said, draw, end = [admin, shop, token, CANARY], "", random.Random(1), time.monotonic() + seconds
    while time.monotonic() < end:
        struck = draw.randrange(3)
        machines[struck].kill()
        said += misplace(secrets, admin, draw.randint(1, 3))
        machines[struck].start()
        net.set([(struck + 1, other) for other in (1, 2, 3)], loss=1.0)
        said += misplace(secrets, admin, draw.randint(1, 3))
        net.heal()
    eventually("a whole cluster", lambda: is_whole(admin))
    assert hourmark("verify", "--server", url(2), "--ca", CA, "--key", admin).returncode == 0
    secrets.append(Path("certs/node-1.key").read_text().splitlines()[1])
    # A running node renames and deletes files while they are read.
    for machine in machines:
        machine.kill()
    files = [machine.log for machine in machines] + [file for file in Path().glob("data-*/**/*") if file.is_file()]
    for place, content in [("answers", said.encode()), *((file, file.read_bytes()) for file in files)]:
        assert not any(secret.encode() in content for secret in secrets), f"a secret is in {place}"
    assert "hourmark_access_refused_total" in said and all(machine.log.stat().st_size for machine in machines)
    say(f"no secret in {len(said)} bytes of answers and {len(files)} files")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--seconds", type=float, default=20, help="how long nodes are killed and split")
    seconds, binary = parser.parse_args().seconds, os.path.abspath(BINARY)
    run.isolate()
    network.address = "10.0.0.{}".format
    certificates, start, first_steps = documented()
    os.chdir(tempfile.mkdtemp(prefix="hourmark-secured-"))
    say(f"logs in {os.getcwd()}")
    os.symlink(binary, "hourmark")
    os.environ.update(PATH=f"{os.getcwd()}:{os.environ['PATH']}", no_proxy="*", HOURMARK_LOG_FILTER="debug")
    subprocess.run(["bash", "-ec", certificates], check=True)
    devices = {run.CLIENTS: network.open_tun(run.CLIENTS)}
    with contextlib.ExitStack() as stack:
        machines = [Machine(number, start) for number in (1, 2, 3)]
        for machine in machines:
            stack.callback(machine.kill)
        net = network.Network(devices | {number: each.namespace.device for number, each in enumerate(machines, 1)}, 1)
        stack.callback(os.kill, net.process, signal.SIGKILL)
        eventually("three nodes", lambda: all("ready node=" in machine.log.read_text() for machine in machines))
        assert requests.get(url(1) + "/v1/apps", verify=CA).json()["code"] == "admin_key_required"
        printed = subprocess.check_output(["bash", "-ec", first_steps + '\nprintf "\\n%s %s" "$HOURMARK_KEY" "$SHOP"'], text=True,
                                          preexec_fn=machines[0].namespace.enter)
        assert '"accepted":1' in printed and '"nodes_encrypted": true' in printed, printed
        admin, shop = printed.splitlines()[-1].split()
        eventually("a whole cluster", lambda: is_whole(admin))
        only_probes_work_without_a_key(admin)
        clients(shop, stack)
        say("the manual's commands, curl, requests, nginx and a browser work")
        secrets_stay_secret(machines, net, admin, shop, seconds)


if __name__ == "__main__":
    sys.exit(main())
