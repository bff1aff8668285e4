"""Runs etcd and the API server, scheduler and controllers of Kubernetes on the loopback of a private network.

Needs micromamba (https://mamba.readthedocs.io). Running this file only installs the programs.
"""
import contextlib
import functools
import json
import os
import secrets
import shutil
import signal
import ssl
import subprocess
import sys
import threading
import traceback
import urllib.request
from pathlib import Path
from typing import Any

from support import waiting

VERSION = "1.34.3"
PACKAGES = [f"kubernetes-server={VERSION}", f"kubernetes-client={VERSION}", "kubernetes-helm=4.2.0", "etcd=3.4.16"]
PREFIX = Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache") / f"hourmark/kubernetes-{VERSION}"
SERVER = "https://127.0.0.1:6443"
CONTROLLERS = "statefulset,disruption,job,serviceaccount,persistentvolume-binder,pvc-protection,garbagecollector,resourcequota"
# The limit of every wait. It is generous, because builds may run beside this check.
WAIT_SECONDS = 900
wait_until = functools.partial(waiting.wait_until, seconds=WAIT_SECONDS, pause_seconds=1)

Json = dict[str, Any]


def install() -> None:
    """Installs the programs from conda-forge, unless they are cached."""
    if all((PREFIX / "bin" / program).exists() for program in ("etcd", "helm", "kubectl", "kube-apiserver")):
        return
    if not shutil.which("micromamba"):
        sys.exit("micromamba is missing: install it from https://mamba.readthedocs.io")
    run("micromamba", "create", "--quiet", "--yes", "--prefix", PREFIX, "--override-channels", "--channel", "conda-forge", *PACKAGES)


def isolate() -> None:
    """Restarts this program with its own network, mounts and process IDs, and without the caller's environment.

    Nothing can then reach a real cluster, and the kernel ends all children when the program ends. An exception in any thread ends it.
    """
    if "HOURMARK_ISOLATED" not in os.environ:
        if os.geteuid() != 0:
            sys.exit("run this check as root, because it creates network and mount namespaces")
        kept = {name: os.environ[name] for name in ("HOME", "TMPDIR", "XDG_CACHE_HOME", "HOURMARK_BINARY") if name in os.environ}
        environment = {**kept, "HOURMARK_ISOLATED": "1", "PATH": f"{PREFIX}/bin:{os.environ['PATH']}:/usr/sbin:/sbin"}
        os.execvpe("unshare", ["unshare", "--net", "--pid", "--mount-proc", "--kill-child", sys.executable, "-B", *sys.argv], environment)
    assert os.getpid() == 1, "HOURMARK_ISOLATED is set, but the check has no namespaces of its own"
    # Process 1 ignores a signal that has no handler.
    signal.signal(signal.SIGTERM, lambda *_: os._exit(1))
    threading.excepthook = abort
    os.umask(0o022)
    run("mount", "--types", "tmpfs", "tmpfs", "/run")
    run("ip", "link", "set", "lo", "up")


def abort(failure: threading.ExceptHookArgs) -> None:
    traceback.print_exception(failure.exc_value)
    os._exit(1)


def run(*command: str | Path, stdin: str = "", cwd: Path | None = None, env: dict[str, str] | None = None) -> str:
    """Returns the output of a command that must succeed."""
    result = subprocess.run(command, input=stdin, cwd=cwd, env=env, capture_output=True, text=True, timeout=WAIT_SECONDS + 60)
    if result.returncode != 0:
        raise CommandError(f"{' '.join(map(str, command))} exited with {result.returncode}:\n{result.stdout}{result.stderr}")
    return result.stdout


class CommandError(Exception):
    """A command has failed. The message has its output."""


class ControlPlane:
    """Starts the programs, and points kubectl and Helm at them. Call `isolate` first."""

    def __init__(self, directory: Path, *controller_flags: str) -> None:
        directory.mkdir()
        self.directory = directory
        self.token = secrets.token_hex(16)
        self.processes: list[subprocess.Popen[bytes]] = []
        self.write_credentials()
        self.context = ssl.create_default_context(cafile=directory / "api.pem")

        self.start("etcd", "--data-dir=etcd", "--unsafe-no-fsync", "--listen-peer-urls=http://127.0.0.1:2380",
                   "--listen-client-urls=http://127.0.0.1:2379", "--advertise-client-urls=http://127.0.0.1:2379")
        self.start("kube-apiserver", "--etcd-servers=http://127.0.0.1:2379", "--bind-address=127.0.0.1", "--advertise-address=127.0.0.1",
                   "--endpoint-reconciler-type=none", "--service-cluster-ip-range=10.96.0.0/24", "--token-auth-file=tokens.csv",
                   "--tls-cert-file=api.pem", "--tls-private-key-file=api.key", f"--service-account-issuer={SERVER}",
                   "--service-account-key-file=api.key", "--service-account-signing-key-file=api.key",
                   # No controller would remove the taint of a new machine. The feature gate is the default from 1.35 on.
                   "--disable-admission-plugins=TaintNodesByCondition", "--feature-gates=PodTopologyLabelsAdmission=true")
        wait_until("the API server", self.is_ready)
        shared = ("--kubeconfig=kubeconfig", "--leader-elect=false", "--secure-port=0")
        self.start("kube-scheduler", *shared)
        self.start("kube-controller-manager", *shared, f"--controllers={CONTROLLERS}", *controller_flags)

    def close(self) -> None:
        """Ends the programs, which frees their ports for another control plane."""
        for process in self.processes:
            process.kill()
            process.wait()

    def request(self, method: str, path: str, body: Json | None = None) -> Json:
        """Calls the API, which costs much less than starting kubectl."""
        content_type = "application/merge-patch+json" if method == "PATCH" else "application/json"
        headers = {"Authorization": f"Bearer {self.token}", "Content-Type": content_type}
        request = urllib.request.Request(SERVER + path, json.dumps(body).encode() if body else None, headers, method=method)
        with urllib.request.urlopen(request, timeout=120, context=self.context) as response:
            return dict(json.load(response))

    def items(self, resource: str) -> list[Json]:
        """Lists a core resource in all namespaces."""
        return list(self.request("GET", f"/api/v1/{resource}")["items"])

    def write_credentials(self) -> None:
        run("openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-subj", "/CN=api", "-addext", "subjectAltName=IP:127.0.0.1",
            "-keyout", "api.key", "-out", "api.pem", cwd=self.directory)
        (self.directory / "tokens.csv").write_text(f"{self.token},admin,admin,system:masters\n")
        # Both tools keep their caches in the home directory.
        os.environ.update(KUBECONFIG=str(self.directory / "kubeconfig"), HOME=str(self.directory))
        run("kubectl", "config", "set-cluster", "test", f"--server={SERVER}", f"--certificate-authority={self.directory}/api.pem")
        run("kubectl", "config", "set-credentials", "test", f"--token={self.token}")
        run("kubectl", "config", "set-context", "test", "--cluster=test", "--user=test")
        run("kubectl", "config", "use-context", "test")

    def start(self, program: str, *flags: str) -> None:
        with (self.directory / f"{program}.log").open("wb") as log:
            self.processes.append(subprocess.Popen([program, *flags], cwd=self.directory, stdout=log, stderr=log))

    def is_ready(self) -> bool:
        assert all(process.poll() is None for process in self.processes), f"the control plane has stopped: see {self.directory}"
        with contextlib.suppress(CommandError):
            return run("kubectl", "get", "--raw=/readyz") == "ok"
        return False


if __name__ == "__main__":
    install()
