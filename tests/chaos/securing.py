#!/usr/bin/env python3
"""Secures a running cluster step by step as docs/operations/security.md says, while clients send and ask.

    tests/chaos/securing.py

As behind a load balancer, the clients leave out the node that is being restarted. No request may fail, and every event
must count once. A client that never gets a key must be refused from the admin key on, and not before.
"""
import collections
import http.client
import json
import signal
import ssl
import subprocess
import tempfile
import threading
import time

from support import harness

BASE_PORT, SENDERS, EVENTS, STEP_SECONDS = 27400, 4, 50, 2


class Clients:
    def __init__(self, cluster: harness.Cluster) -> None:
        self.nodes = list(cluster.nodes)
        self.tls: ssl.SSLContext | None = None
        self.key = ""
        self.stopped = threading.Event()
        self.acked = [0] * SENDERS
        self.longest = 0.0
        self.failures: list[str] = []
        self.keyless: collections.Counter[tuple[str, int]] = collections.Counter()
        self.step = "open"

    def ask(self, turn: int, method: str, path: str, key: str, body: str = "") -> tuple[int, dict]:
        nodes = self.nodes
        port = nodes[turn % len(nodes)].http
        connection = http.client.HTTPConnection("127.0.0.1", port, timeout=30)
        if self.tls:
            connection = http.client.HTTPSConnection("127.0.0.1", port, timeout=30, context=self.tls)
        begun = time.monotonic()
        try:
            connection.request(method, path, body, {"Authorization": f"Bearer {key}"} if key else {})
            answer = connection.getresponse()
            return answer.status, json.load(answer)
        except (OSError, http.client.HTTPException) as error:
            return 0, {"detail": repr(error)}
        finally:
            self.longest = max(self.longest, time.monotonic() - begun)
            connection.close()

    def send(self, number: int) -> None:
        body = (json.dumps({"app_id": f"app-{number}", "timestamp": "2026-11-22T20:00:00Z", "response_time_ms": 1}) + "\n") * EVENTS
        turn = 0
        while not self.stopped.wait(0.01):
            turn += 1
            sent = self.ask(turn, "POST", "/v1/events", self.key, body)
            self.acked[number] += sent[1].get("accepted", 0)
            read = self.ask(turn + 1, "GET", f"/v1/apps/app-{number}/summary", self.key)
            if (sent[0], read[0], read[1].get("count")) != (200, 200, self.acked[number]):
                self.failures.append(f"{self.step}: {sent} {read}")
            step = self.step
            status = self.ask(turn, "GET", "/v1/apps", "")[0]
            self.keyless[step if step == self.step else "closing", status] += 1


def restart(cluster: harness.Cluster, clients: Clients, flags: list[str], admin: list[str]) -> None:
    for node in cluster.nodes:
        clients.nodes = [other for other in cluster.nodes if other is not node]
        time.sleep(STEP_SECONDS)
        node.kill(signal.SIGTERM)
        files = f"{cluster.directory}/certs/node-{node.number}"
        node.extra = ["--tls-cert", f"{files}.pem", "--tls-key", f"{files}.key", "--cluster-ca", ca(cluster), *flags]
        node.start()
        while not all(len(each["replicas"]) == 3 for each in json.loads(hourmark(cluster, node, "status", *admin))["partitions"]):
            time.sleep(0.2)
    clients.nodes = list(cluster.nodes)


def ca(cluster: harness.Cluster) -> str:
    return f"{cluster.directory}/certs/ca.pem"


def hourmark(cluster: harness.Cluster, node: harness.Node, *words: str) -> str:
    command = [harness.BINARY, *words, "--server", node.url.replace("http", "https"), "--ca", ca(cluster)]
    return subprocess.run(command, stdout=subprocess.PIPE, text=True, check=False).stdout.strip()


def secure(cluster: harness.Cluster, clients: Clients) -> None:
    first = cluster.nodes[0]
    subprocess.run([harness.BINARY, "certs", "--dir", f"{cluster.directory}/certs", "node-1", "node-2", "node-3"], check=True)
    restart(cluster, clients, ["--allow-plain-http"], [])
    clients.key = hourmark(cluster, first, "key", "create", "apps", "--can", "write,read", "--apps", "app-*")
    clients.tls = ssl.create_default_context(cafile=ca(cluster))
    time.sleep(STEP_SECONDS)
    clients.step = "closing"
    admin = ["--key", hourmark(cluster, first, "key", "create", "ops", "--can", "admin")]
    clients.step = "closed"
    restart(cluster, clients, [], admin)
    time.sleep(STEP_SECONDS)
    assert json.loads(hourmark(cluster, first, "status", *admin))["nodes_encrypted"]
    assert harness.get(first.url + "/v1/apps")[1]["code"] == "tls_required"


def main() -> None:
    with tempfile.TemporaryDirectory() as directory, harness.Cluster(3, BASE_PORT, directory) as cluster:
        while any(harness.get(url + "/readyz")[0] != 200 for url in cluster.urls):
            time.sleep(0.2)
        clients = Clients(cluster)
        threads = [threading.Thread(target=clients.send, args=[number]) for number in range(SENDERS)]
        for thread in threads:
            thread.start()
        try:
            secure(cluster, clients)
        finally:
            clients.stopped.set()
            for thread in threads:
                thread.join()
    print(f"{sum(clients.acked)} events, {len(clients.failures)} failed requests, longest wait {clients.longest:.2f} s")
    print("without a key:", dict(clients.keyless))
    assert not clients.failures, clients.failures[:5]
    assert {outcome for outcome in clients.keyless if outcome[0] != "closing"} == {("open", 200), ("closed", 401)}


if __name__ == "__main__":
    main()
