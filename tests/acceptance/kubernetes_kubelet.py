"""Stands in for the kubelets, the storage driver and the DNS of six machines in three zones.

A pod is a Hourmark process with the pod's arguments, variables, user and volumes, a read-only root, and a new address on a private bridge.
Its readiness comes only from the probes in its specification.
"""
import base64
import contextlib
import http.client
import itertools
import os
import random
import re
import shlex
import shutil
import subprocess
import threading
import time
import urllib.error
from pathlib import Path

from kubernetes_plane import ControlPlane, Json, run
from support.harness import ROOT

MACHINES = [f"machine-{number}" for number in range(6)]
GATEWAY = "10.78.0.1"
HOSTNAME = "kubernetes.io/hostname"
# A real kubelet starts with this delay, and then doubles it.
RESTART_SECONDS = 10
HOSTS_BYTES = 4000
EXIT_REMOVED = 5


class Kubelet(threading.Thread):
    """Runs the pods that the scheduler has placed. `images` has the binary of each image name."""

    def __init__(self, plane: ControlPlane, directory: Path, images: dict[str, Path]) -> None:
        super().__init__(daemon=True)
        self.plane = plane
        self.directory = directory
        self.images = images
        # Every pod that has ever started, oldest first.
        self.pods: list[Pod] = []
        # Limits the traffic to the pods that start while it is set, in the notation of `tc`.
        self.link_rate: str | None = None
        self.volumes: set[str] = set()
        self.stopped = threading.Event()
        self.numbers = itertools.count(2)
        self.hosts = directory / "hosts"
        self.hosts.touch()
        run("mount", "--bind", self.hosts, "/etc/hosts")
        run("ip", "-batch", "-", stdin=f"link add name pods address 02:00:00:00:00:01 up type bridge\naddr add {GATEWAY}/24 dev pods\n")
        self.register_machines()

    def current(self) -> list[Pod]:
        return [pod for pod in self.pods if pod.is_alive()]

    def pod(self, name: str) -> Pod:
        """Returns the newest pod with this name."""
        return next(pod for pod in reversed(self.pods) if pod.name == name)

    def stop(self) -> None:
        self.stopped.set()
        self.join()

    def run(self) -> None:
        while not self.stopped.wait(1):
            self.sync_volumes()
            self.sync_pods()
            self.sync_names()

    def register_machines(self) -> None:
        for number, name in enumerate(MACHINES):
            labels = {HOSTNAME: name, "topology.kubernetes.io/zone": f"zone-{number % 3}"}
            status = {"capacity": {"cpu": "4", "memory": "16Gi", "pods": "10"}, "conditions": [{"type": "Ready", "status": "True"}]}
            self.plane.request("POST", "/api/v1/nodes", {"metadata": {"name": name, "labels": labels}, "status": status})
        self.plane.request("POST", "/apis/storage.k8s.io/v1/storageclasses", {
            "metadata": {"name": "local", "annotations": {"storageclass.kubernetes.io/is-default-class": "true"}},
            "provisioner": "hourmark.test/local", "volumeBindingMode": "WaitForFirstConsumer", "allowVolumeExpansion": True})

    def sync_volumes(self) -> None:
        """Gives each new claim a directory on the machine that the scheduler chose, and deletes the directories of deleted claims."""
        claims = {f"volume-{claim['metadata']['uid']}": claim for claim in self.plane.items("persistentvolumeclaims")}
        for name in self.volumes - claims.keys():
            shutil.rmtree(self.directory / name)
            self.volumes.remove(name)
        for name in claims.keys() - self.volumes:
            metadata = claims[name]["metadata"]
            if machine := metadata.get("annotations", {}).get("volume.kubernetes.io/selected-node"):
                (self.directory / name).mkdir()
                self.volumes.add(name)
                on_machine = {"matchExpressions": [{"key": HOSTNAME, "operator": "In", "values": [machine]}]}
                self.plane.request("POST", "/api/v1/persistentvolumes", {"metadata": {"name": name}, "spec": {
                    "storageClassName": "local", "accessModes": ["ReadWriteOnce"], "local": {"path": str(self.directory / name)},
                    "capacity": claims[name]["spec"]["resources"]["requests"],
                    "claimRef": {field: metadata[field] for field in ("name", "namespace", "uid")},
                    "nodeAffinity": {"required": {"nodeSelectorTerms": [on_machine]}}}})

    def sync_pods(self) -> None:
        placed = {item["metadata"]["uid"]: item for item in self.plane.items("pods") if "nodeName" in item["spec"]}
        for uid in placed.keys() - {pod.metadata["uid"] for pod in self.pods}:
            self.pods.append(Pod(self, placed[uid], next(self.numbers)))
            self.pods[-1].start()
        for pod in self.current():
            item = placed.get(pod.metadata["uid"])
            if item is None or "deletionTimestamp" in item["metadata"]:
                pod.deleted.set()

    def sync_names(self) -> None:
        """Publishes the pods of headless Services. Any other Service resolves to one of its ready pods."""
        lines = ["127.0.0.1 localhost"]
        for service in self.plane.items("services"):
            spec = service["spec"]
            name = service["metadata"]["name"]
            domain = f"{name}.{service['metadata']['namespace']}.svc.cluster.local"
            pods = [pod for pod in self.current() if "selector" in spec and spec["selector"].items() <= pod.metadata["labels"].items()]
            pods = [pod for pod in pods if spec.get("publishNotReadyAddresses") or (pod.is_ready and not pod.deleted.is_set())]
            if spec["clusterIP"] == "None":
                lines += [f"{pod.address} {pod.name}.{domain}" for pod in pods if pod.spec.get("subdomain") == name]
            elif pods:
                lines.append(f"{random.choice(pods).address} {domain} {name}")
        # The file is mounted, so it cannot be replaced, and a reader must never find it truncated.
        with self.hosts.open("r+") as hosts:
            hosts.write("\n".join(lines).ljust(HOSTS_BYTES, "\n"))


class Pod(threading.Thread):
    """Runs, probes and restarts one container until its pod is deleted."""

    def __init__(self, kubelet: Kubelet, item: Json, number: int) -> None:
        super().__init__(daemon=True, name=item["metadata"]["name"])
        self.kubelet = kubelet
        self.metadata: Json = item["metadata"]
        self.spec: Json = item["spec"]
        (self.container,) = self.spec["containers"]
        self.link = f"pod{number}"
        self.address = f"10.78.0.{number}"
        self.root = kubelet.directory / f"{number:03}-{self.name}"
        self.log = self.root.with_suffix(".log")
        self.api = f"/api/v1/namespaces/{self.metadata['namespace']}"
        # The source of each mount, by its path in the container.
        self.mounts: dict[str, Path] = {}
        self.deleted = threading.Event()
        self.process: subprocess.Popen[bytes] | None = None
        self.exit_codes: list[int] = []
        self.is_ready = False
        self.seconds_until_ready: float | None = None

    def is_running(self) -> bool:
        return self.process is not None and self.process.poll() is None

    def execute(self, *arguments: str) -> str:
        """Does what `kubectl exec POD -- /hourmark ARGUMENTS` does."""
        return run(*self.command(), *arguments, env=self.environment(self.container))

    def run(self) -> None:
        self.connect()
        self.prepare_root()
        for container in self.spec.get("initContainers", []):
            # It runs in the root of the node, so it must have the same image and data volume.
            assert container["image"] == self.container["image"] and container["volumeMounts"] == self.container["volumeMounts"][:1]
            run(*self.command(), *container["args"], env=self.environment(container))
        while not self.deleted.is_set():
            self.run_container()
            self.deleted.wait(RESTART_SECONDS if self.spec["restartPolicy"] == "Always" else None)
        run("ip", "-batch", "-", stdin=f"link delete {self.link}\nnetns delete {self.link}\n")
        self.request("DELETE", f"pods/{self.name}", {"gracePeriodSeconds": 0, "preconditions": {"uid": self.metadata["uid"]}})

    def run_container(self) -> None:
        environment = self.environment(self.container)
        arguments = [expand(argument, environment) for argument in self.container["args"]]
        with self.log.open("ab") as log:
            self.process = subprocess.Popen([*self.command(), *arguments], env=environment, stdout=log, stderr=log)
        self.report("Running", {"running": {}})
        self.probe_until_stopped()
        if self.is_running():
            pause = self.container.get("lifecycle", {}).get("preStop", {}).get("sleep", {}).get("seconds", 0)
            time.sleep(pause)
            self.process.terminate()
            # A real kubelet would kill a slower node. Here, that fails the check.
            self.process.wait(self.spec["terminationGracePeriodSeconds"] - pause)
        code = self.process.wait()
        assert code in (0, EXIT_REMOVED), f"{self.name} exited with {code}: see {self.log}"
        self.exit_codes.append(code)
        self.is_ready = False
        if self.spec["restartPolicy"] == "Always":
            self.report("Running", {"waiting": {"reason": "CrashLoopBackOff"}})
        else:
            self.report("Failed" if code else "Succeeded", {"terminated": {"exitCode": code}})

    def probe_until_stopped(self) -> None:
        started = time.monotonic()
        startup, readiness, liveness = (Probe(self, f"{kind}Probe") for kind in ("startup", "readiness", "liveness"))
        while self.is_running() and not self.deleted.wait(0.2):
            for probe in [readiness, liveness] if startup.has_passed else [startup]:
                probe.run_if_due()
            assert not startup.has_failed and not liveness.has_failed, f"a kubelet would restart {self.name}: see {self.log}"
            is_ready = readiness.has_passed and not readiness.has_failed
            if is_ready != self.is_ready:
                self.is_ready = is_ready
                self.seconds_until_ready = self.seconds_until_ready or time.monotonic() - started
                self.report("Running", {"running": {}})

    def report(self, phase: str, state: Json) -> None:
        container = {"name": self.container["name"], "ready": self.is_ready, "state": state}
        if self.exit_codes:
            container["lastState"] = {"terminated": {"exitCode": self.exit_codes[-1]}}
        ready = {"type": "Ready", "status": str(self.is_ready), "lastTransitionTime": time.strftime("%FT%TZ", time.gmtime())}
        status = {"phase": phase, "podIP": self.address, "conditions": [ready], "containerStatuses": [container]}
        self.request("PATCH", f"pods/{self.name}/status", {"status": status})

    def request(self, method: str, path: str, body: Json | None = None) -> Json:
        """Calls the API in the pod's namespace. The result is empty if the object does not exist."""
        try:
            return self.kubelet.plane.request(method, f"{self.api}/{path}", body)
        except urllib.error.HTTPError as error:
            assert error.code == 404, f"{method} {path}: {error.read().decode()}"
            return {}

    def connect(self) -> None:
        link = self.link
        run("ip", "-batch", "-", stdin=f"netns add {link}\nlink add name {link} master pods up type veth peer name eth0 netns {link}\n")
        run("ip", "-netns", link, "-batch", "-", stdin=f"link set lo up\nlink set eth0 up\naddr add {self.address}/24 dev eth0\n")
        if rate := self.kubelet.link_rate:
            run("tc", "qdisc", "add", "dev", link, "root", "tbf", "rate", rate, "burst", "32kb", "latency", "100ms")

    def prepare_root(self) -> None:
        # Unlike the binary of a release, the tested one may need the C library.
        self.mounts = {path: Path(path) for path in ("/lib", "/lib64", "/proc", "/etc/hosts") if Path(path).exists()}
        self.mounts["/hourmark"] = self.kubelet.images[self.container["image"]]
        volumes = {volume["name"]: volume for volume in self.spec.get("volumes", [])}
        for mount in self.container.get("volumeMounts", []):
            self.prepare_volume(volumes[mount["name"]], mount["mountPath"])
        for path, source in self.mounts.items():
            target = self.root / path[1:]
            (target if source.is_dir() else target.parent).mkdir(parents=True, exist_ok=True)
            target.touch()
        (self.root / "etc/nsswitch.conf").write_text("hosts: files\n")

    def prepare_volume(self, volume: Json, path: str) -> None:
        if claim := volume.get("persistentVolumeClaim"):
            name = self.request("GET", f"persistentvolumeclaims/{claim['claimName']}")["spec"]["volumeName"]
            self.mounts[path] = self.kubelet.directory / name
            self.give_to_group(self.mounts[path], 0o2770)
            return
        files = volume.get("projected") or volume["secret"]
        directory = self.root / path[1:]
        directory.mkdir(parents=True)
        for source in files.get("sources", [volume]):
            entries = self.secret(source["secret"])
            items = source["secret"].get("items") or [{"key": key, "path": key} for key in entries]
            for item in items if entries else []:
                (directory / item["path"]).write_text(entries[item["key"]])
                self.give_to_group(directory / item["path"], files["defaultMode"])

    def give_to_group(self, path: Path, mode: int) -> None:
        os.chown(path, 0, self.spec["securityContext"]["fsGroup"])
        path.chmod(mode)

    def secret(self, reference: Json) -> dict[str, str]:
        secret = self.request("GET", f"secrets/{reference.get('name') or reference['secretName']}")
        assert secret or reference.get("optional"), f"{self.name} needs the Secret {reference}"
        return {key: base64.b64decode(value).decode() for key, value in secret.get("data", {}).items()}

    def environment(self, container: Json) -> dict[str, str]:
        variables = dict(re.findall(r"(HOURMARK_\w+)=(\S+)", Path(ROOT, ".release/Containerfile").read_text()), PATH=os.environ["PATH"])
        fields = {f"metadata.{name}": self.metadata[name] for name in ("name", "namespace")}
        fields |= {f"metadata.labels['{name}']": value for name, value in self.metadata["labels"].items()}
        for source in container.get("envFrom", []):
            variables |= self.secret(source["secretRef"])
        for variable in container.get("env", []):
            match variable.get("valueFrom"):
                case {"fieldRef": reference}:
                    variables[variable["name"]] = fields[reference["fieldPath"]]
                case {"secretKeyRef": reference}:
                    if entries := self.secret(reference):
                        variables[variable["name"]] = entries[reference["key"]]
                case _:
                    variables[variable["name"]] = expand(variable["value"], variables)
        return variables

    def command(self) -> list[str]:
        """Each program replaces itself with the next one, so that signals reach the node."""
        user = "{runAsUser}:{runAsGroup}".format(**self.spec["securityContext"])
        steps = [["mount", "--bind", str(source), f"{self.root}{path}"] for path, source in self.mounts.items()]
        steps.append(["exec", "chroot", f"--userspec={user}", str(self.root), "/hourmark"])
        script = " && ".join(map(shlex.join, steps)) + ' "$@"'
        return ["nsenter", f"--net=/run/netns/{self.link}", "unshare", "--mount", "sh", "-c", script, "hourmark"]


class Probe:
    """An HTTP probe with its period, timeout and threshold. A probe that the container does not have has passed."""

    def __init__(self, pod: Pod, field: str) -> None:
        self.pod = pod
        self.spec: Json | None = pod.container.get(field)
        self.has_passed = self.spec is None
        self.has_failed = False
        self.failures = 0
        self.due = 0.0

    def run_if_due(self) -> None:
        if self.spec is None or time.monotonic() < self.due:
            return
        self.due = time.monotonic() + self.spec["periodSeconds"]
        port = next(port["containerPort"] for port in self.pod.container["ports"] if port["name"] == self.spec["httpGet"]["port"])
        connection = http.client.HTTPConnection(self.pod.address, port, timeout=self.spec["timeoutSeconds"])
        self.failures += 1
        with contextlib.suppress(OSError, http.client.HTTPException), contextlib.closing(connection):
            connection.request("GET", self.spec["httpGet"]["path"])
            if connection.getresponse().status < 400:
                self.failures = 0
                self.has_passed = True
        self.has_failed = self.failures >= self.spec["failureThreshold"]


def expand(text: str, variables: dict[str, str]) -> str:
    return re.sub(r"\$\((\w+)\)", lambda reference: variables[reference[1]], text)
