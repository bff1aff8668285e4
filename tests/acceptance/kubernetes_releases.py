#!/usr/bin/env python3
"""Checks that a release of the Helm chart is closed, disturbs neither other releases nor a parent chart, and upgrades in place. Needs root.

    tests/acceptance/kubernetes_releases.py [STORY...]

Needs promtool on the PATH, and PyYAML. The stories `alerts`, `dependency` and `fields` only render the chart. The others have a control
plane. No pod runs, so no binary is needed: kubernetes_chart.py operates real nodes.
"""
import base64
import contextlib
import re
import shutil
import sys
import tempfile
import threading
import time
import urllib.error
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import kubernetes_plane
import yaml
from kubernetes_chart import (
    CHART,
    OPEN_COMMIT,
    OWN_SECRETS,
    VALUES_FILE,
    assert_rejected,
    commands_below,
    create_secret,
    kubectl,
    released_chart,
    run_commands,
)
from kubernetes_plane import ControlPlane, Json, run, wait_until

# The first release with a chart, 0.5.0. It named the objects of a dependency after the release.
RELEASED_COMMIT = "361e3d5a25c1c8c02ec82c91a524e8cab400d96d"
# These values need no custom resources.
BUILT_IN = {"networkPolicy": True, "backup": {"target": "s3://backups"}, "settings": {"insecure": True}}
EVERYTHING = BUILT_IN | {"tls": {"certManager": True}, "monitoring": {"enabled": True}}

# The samples of each node, by its number. Prometheus has no series of a pod that is gone.
HEALTHY = {
    number: [
        ("up", {}, 1),
        ("hourmark_node_ready", {}, 1),
        ("hourmark_cluster_members", {}, 3),
        ("hourmark_partition_has_leader", {"partition": "0"}, 1),
        *(("hourmark_cluster_member_alive", {"member": f"hourmark-{other}", "member_id": str(other + 1)}, 1) for other in range(3)),
    ]
    for number in range(3)
}
ONE_POD_LEFT = {
    0: [
        ("up", {}, 1),
        ("hourmark_node_ready", {}, 0),
        ("hourmark_cluster_members", {}, 3),
        ("hourmark_partition_has_leader", {"partition": "0"}, 0),
        *(
            ("hourmark_cluster_member_alive", {"member": f"hourmark-{other}", "member_id": str(other + 1)}, int(other == 0))
            for other in range(3)
        ),
    ]
}

Samples = dict[int, list[tuple[str, dict[str, str], int]]]


def main() -> None:
    stories = {story.__name__: story for story in (alerts, dependency, fields, secrets, open_release, upgrades, timeout, crash, limits)}
    if not set(sys.argv[1:]) <= stories.keys():
        sys.exit(__doc__)
    kubernetes_plane.install()
    kubernetes_plane.isolate()
    for name in sys.argv[1:] or stories:
        directory = Path(tempfile.mkdtemp(prefix=f"hourmark-{name}-"))
        stories[name](directory)
        shutil.rmtree(directory, ignore_errors=True)
        print(f"{name}: passed", flush=True)


def alerts(directory: Path) -> None:
    """One Prometheus has the rules and the series of two releases with the same name, and each cluster raises its own alerts."""
    monitors = {}
    for namespace in "production", "staging":
        values = f"{OWN_SECRETS},monitoring.enabled=true,monitoring.keySecret=prometheus"
        objects = render("hourmark", CHART, f"--namespace={namespace}", f"--set={values}")
        monitors[namespace] = only(objects, "PodMonitor")
        rules = only(objects, "PrometheusRule")["spec"]
        (directory / f"{namespace}.yml").write_text(yaml.safe_dump(rules))
        for rule in (rule for group in rules["groups"] for rule in group["rules"]):
            for selector in re.findall(r"\b(?:hourmark_\w+|up)\b(?:\{.*?\})?", rule["expr"]):
                assert f'job="hourmark", namespace="{namespace}"' in selector, f"{rule['alert']} reads other clusters: {selector}"

    def case(name: str, production: Samples, staging: Samples, expected: list[str]) -> Json:
        series = [*scrape(monitors["production"], "production", production), *scrape(monitors["staging"], "staging", staging)]
        firing = 'count by (alertname, severity, job, namespace, member) (ALERTS{alertstate="firing"})'
        samples = [{"labels": f'{{job="hourmark", severity="critical", {labels}}}', "value": 1} for labels in expected]
        check = {"expr": firing, "eval_time": "20m", "exp_samples": samples}
        return {"name": name, "interval": "1m", "input_series": series, "promql_expr_test": [check]}

    down = 'alertname="HourmarkClusterDown", namespace="production"'
    no_majority = [
        'alertname="HourmarkNoLeader", namespace="production"',
        'alertname="HourmarkNodeDown", namespace="production", member="hourmark-1"',
        'alertname="HourmarkNodeDown", namespace="production", member="hourmark-2"',
    ]
    tests = [
        case("both clusters are healthy", HEALTHY, HEALTHY, []),
        case("production has no pod", {}, HEALTHY, [down]),
        case("production has one of three pods", ONE_POD_LEFT, HEALTHY, no_majority),
        case("both have one pod", ONE_POD_LEFT, ONE_POD_LEFT, no_majority + [one.replace("production", "staging") for one in no_majority]),
    ]
    (directory / "tests.yml").write_text(yaml.safe_dump({"rule_files": ["production.yml", "staging.yml"], "tests": tests}))
    run("promtool", "test", "rules", directory / "tests.yml")


def dependency(directory: Path) -> None:
    """In a parent from `helm create`, two clusters have their own names, and select only their own pods."""
    parent = create_parent(directory, CHART, {"hourmark": EVERYTHING, "Second_Cluster": EVERYTHING})
    names_of_releases = {
        "shop": ("shop-hourmark", "shop-second-cluster"),
        "blue": ("blue-hourmark", "blue-second-cluster"),
        "hourmark": ("hourmark", "hourmark-second-cluster"),
    }
    for release, names in names_of_releases.items():
        objects = render(release, parent)
        identities = [(one["kind"], one["metadata"]["name"]) for one in objects]
        assert len(set(identities)) == len(identities), f"two objects have the same name: {sorted(identities)}"
        pods = {one["metadata"]["name"]: labels for one in objects for labels in pod_labels(one)}
        assert len(pods) == 5, f"expected the shop, two clusters and two backups: {pods}"
        for name, alias in zip(names, ("hourmark", "Second_Cluster"), strict=True):
            own = [one for one in objects if f"/charts/{alias}/" in one["source"]]
            selections = [[pod for pod, labels in pods.items() if selector.items() <= labels.items()] for selector in selectors(own)]
            # Two Services, the disruption budget, the PodMonitor, two in the NetworkPolicy, and three in the StatefulSet.
            assert selections == [[name]] * 9, f"{name} selects {selections}"
            # This covers the host names, certificates, Secrets and alert rules.
            alone = render(name, CHART, f"--values={write(directory / 'alone.yaml', EVERYTHING)}")
            assert list(map(content, own)) == list(map(content, alone)), f"the dependency differs from a release called {name}"

    renamed = render("shop", parent, "--set=hourmark.fullnameOverride=latency")
    assert {one["metadata"]["name"] for one in renamed if one["kind"] == "StatefulSet"} == {"latency", "shop-second-cluster"}
    assert_rejected("more than 52 characters", render, "a" * 44, str(parent))
    assert_rejected("fullnameOverride", render, "shop", str(CHART), "--set=fullnameOverride=Not.A.Name")


def fields(_: Path) -> None:
    """The objects have what Azure's workload identity and Argo CD need."""
    labels = r"backup.podLabels.azure\.workload\.identity/use=true,backup.podLabels.app\.kubernetes\.io/name=hourmark"
    objects = render("hourmark", CHART, f"--set=backup.target=az://backups,backup.serviceAccount=backup,{labels},{OWN_SECRETS}")
    [found] = pod_labels(only(objects, "CronJob"))
    assert found == {"app.kubernetes.io/name": "hourmark-backup", "azure.workload.identity/use": "true"}, found
    [claim] = only(objects, "StatefulSet")["spec"]["volumeClaimTemplates"]
    assert (claim.get("apiVersion"), claim.get("kind")) == ("v1", "PersistentVolumeClaim"), claim


def secrets(directory: Path) -> None:
    """A default installation creates a key and certificates, which no upgrade, scaling or reinstallation changes."""
    assert_rejected("each run would replace", render, "hourmark", str(CHART))
    plane = ControlPlane(directory / "plane")
    run("helm", "install", "hourmark", CHART)
    created = stored_secrets()
    assert created.keys() == {"hourmark-admin", "hourmark-tls", "hourmark-ca-key"}, created.keys()
    check_certificates(created["hourmark-tls"], 3, directory)
    before = stateful_sets()
    spec = str(before["hourmark"])
    assert all(part in spec for part in ("--cluster-ca", "--tls-cert", "HOURMARK_ADMIN_KEY", "hourmark-admin", "hourmark-tls")), spec
    assert "INSECURE" not in spec and "hourmark-ca-key" not in spec, spec

    run("helm", "install", "other", CHART, "--namespace=other", "--create-namespace")
    others = {text for entries in stored_secrets("other").values() for text in entries.values()}
    assert others and not others & {text for entries in created.values() for text in entries.values()}, "two releases share a secret"

    upgrade()
    assert (stored_secrets(), stateful_sets()) == (created, before), "an upgrade without changes would restart the pods"
    upgrade("--set=image=hourmark:next")
    assert stored_secrets() == created, "an upgrade has changed a Secret"
    assert_rejected("require TLS permanently", upgrade, "--set=settings.insecure=true")

    wait_until("the claims", lambda: "data-hourmark-2" in kubectl("get", "persistentvolumeclaims"))
    run("helm", "uninstall", "hourmark")
    run("helm", "install", "hourmark", CHART)
    assert stored_secrets() == created, "a reinstallation has changed a Secret"

    assert_rejected("hourmark-join-token", upgrade, "--set=replicas=4")
    create_secret("hourmark-join-token", {"token": "token"})
    upgrade("--set=replicas=4")
    files = stored_secrets()["hourmark-tls"]
    assert files.items() > created["hourmark-tls"].items(), "scaling has changed a certificate"
    check_certificates(files, 4, directory)

    kubectl("delete", "secret", "hourmark-ca-key")
    assert_rejected("would reject a new CA", upgrade, "--set=replicas=4")
    plane.close()


def open_release(directory: Path) -> None:
    """A release of 0.7.0 without a key or TLS is upgraded only with `insecure`, and is closed when that is removed."""
    plane = ControlPlane(directory / "plane")
    released = released_chart(OPEN_COMMIT, directory)
    run("helm", "install", "hourmark", released)
    before = stateful_sets()
    for flag in "--reset-values", "--reuse-values", "--set=adminKeySecret=own", "--set=tls.secret=own":
        assert_rejected("settings.insecure=true", upgrade, flag)
    assert stateful_sets() == before and not stored_secrets(), "a rejected upgrade has changed the release"

    wait_until("the claims", lambda: "data-hourmark-2" in kubectl("get", "persistentvolumeclaims"))
    run("helm", "uninstall", "hourmark")
    assert_rejected("settings.insecure=true", run, "helm", "install", "hourmark", str(CHART))
    run("helm", "install", "hourmark", released)

    upgrade("--set=settings.insecure=true")
    expected = before["hourmark"][1]
    spec = stateful_sets()["hourmark"][1]
    spec["template"]["spec"]["containers"][0]["env"].remove({"name": "HOURMARK_INSECURE", "value": "true"})
    assert spec == expected and not stored_secrets(), "the open cluster differs from that of 0.7.0"
    upgrade("--reset-values")
    check_certificates(stored_secrets()["hourmark-tls"], 3, directory)

    run("helm", "install", "closed", released, f"--set={OWN_SECRETS}")
    before = stateful_sets()
    run("helm", "upgrade", "closed", CHART)
    assert stateful_sets() == before, "the upgrade has changed a release that has its own Secrets"
    plane.close()


def upgrades(directory: Path) -> None:
    """Releases of the chart of 0.5.0 keep their StatefulSets, and a release cannot be renamed by accident."""
    plane = ControlPlane(directory / "plane")
    released = released_chart(RELEASED_COMMIT, directory)

    # With --reuse-values, the templates do not get the defaults of new values.
    run("helm", "install", "alone", released, f"--values={write(directory / 'alone.yaml', BUILT_IN)}")
    before = stateful_sets()
    for flag in "--reuse-values", "--reset-then-reuse-values":
        run("helm", "upgrade", "alone", CHART, flag)
        assert stateful_sets() == before, f"{flag} has changed the StatefulSet"
    assert_rejected("set fullnameOverride=alone", run, "helm", "upgrade", "alone", str(CHART), "--set=fullnameOverride=other")

    run("helm", "install", "old", create_parent(directory / "old", released, {"hourmark": BUILT_IN}))
    before = stateful_sets()
    assert before.keys() == {"alone", "old"}, before.keys()
    one_cluster = create_parent(directory / "one", CHART, {"hourmark": BUILT_IN})
    run("helm", "upgrade", "old", one_cluster)
    assert stateful_sets() == before, "the upgrade has changed the StatefulSet of a dependency"

    two_clusters = create_parent(directory / "two", CHART, {"hourmark": BUILT_IN, "second": BUILT_IN})
    run("helm", "upgrade", "old", two_clusters)
    run("helm", "install", "shop", two_clusters)
    run("helm", "upgrade", "shop", two_clusters)
    after = stateful_sets()
    assert after.keys() == {"alone", "old", "old-second", "shop-hourmark", "shop-second"}, after.keys()
    assert after["old"] == before["old"], "a second dependency has changed the StatefulSet of the first"
    assert_rejected("set fullnameOverride=old", run, "helm", "upgrade", "old", str(two_clusters), "--set=hourmark.fullnameOverride=new")

    # The manual enlarges volumes in this way.
    kubectl("delete", "statefulset", "old", "--cascade=orphan")
    run("helm", "upgrade", "old", two_clusters)
    assert stateful_sets().keys() == after.keys(), "a dependency without its StatefulSet has lost its name"
    plane.close()


def timeout(directory: Path) -> None:
    """An upgrade ends after Helm has given up, and no later command of the manual brings back the old values."""
    plane = ControlPlane(directory / "plane")
    with ready_pods(plane):
        follow("Kubernetes", directory)
    change_values(directory, image="hourmark:next", adminKeySecret="own-key")
    # No new pod becomes ready meanwhile.
    assert_times_out("Upgrade", directory)

    def assert_upgraded(count: int) -> None:
        containers = [pod["spec"]["containers"][0] for pod in plane.items("pods")]
        assert [container["image"] for container in containers] == ["hourmark:next"] * count, containers
        assert all("own-key" in str(container["env"]) for container in containers), "the admin key is gone"

    with ready_pods(plane):
        kubectl("rollout", "status", "statefulset/hourmark", "--timeout=5m")
        assert_upgraded(3)
        # The manual warns of both flags, and says how to create the file.
        for flag in "--reuse-values", "--reset-then-reuse-values":
            assert "hourmark:next" not in run("helm", "upgrade", "hourmark", CHART, flag, "--set=cpu=1", "--dry-run=server")
        assert run("helm", "get", "values", "hourmark", "--output", "yaml") == (directory / VALUES_FILE).read_text()

        change_values(directory, replicas=6)
        follow("Add nodes", directory)
        assert_upgraded(6)
        change_values(directory, replicas=5)
        follow("Remove nodes", directory)
        assert_upgraded(5)
        follow("Upgrade", directory)
        assert_upgraded(5)

        kubectl("scale", "statefulset/hourmark", "--replicas=3")
        assert_rejected("conflict", lambda: follow("Values", directory))
        follow("Remove nodes", directory, block=1)
        assert_upgraded(5)
        # The flag is needed only once.
        change_values(directory, replicas=6)
        follow("Values", directory)
        assert_upgraded(6)
    plane.close()


def crash(directory: Path) -> None:
    """With the default of Kubernetes 1.35.0, a pod that has crashed on a wrong setting is replaced only after it is deleted."""
    plane = ControlPlane(directory / "plane", "--feature-gates=MaxUnavailableStatefulSet=true")

    def crashed() -> list[str]:
        return [pod["metadata"]["name"] for pod in plane.items("pods") if not has_valid_settings(pod)]

    def has_valid_settings(pod: Json) -> bool:
        return "HOURMARK_MISSPELLED" not in str(pod["spec"])

    with ready_pods(plane, has_valid_settings):
        follow("Kubernetes", directory)
        change_values(directory, settings={"misspelled": 1})
        assert_times_out("Values", directory)
        wait_until("a pod to crash", crashed)
        change_values(directory, settings={})
        assert_times_out("Values", directory)
        assert crashed() == ["hourmark-2"], crashed()
        kubectl("delete", "pod", "hourmark-2")
        follow("Values", directory)
        assert not crashed(), crashed()
    plane.close()


def limits(directory: Path) -> None:
    """Nodes and backups get their pods under a quota on CPU limits, and with the longest names."""
    plane = ControlPlane(directory / "plane")
    kubectl("create", "quota", "cpu", "--hard=limits.cpu=100")
    kubectl("wait", "quota/cpu", r"--for=jsonpath={.status.hard.limits\.cpu}=100", "--timeout=5m")
    run("helm", "install", "unlimited", CHART)
    wait_until("the quota to reject a pod", lambda: any("must specify limits.cpu" in event["message"] for event in plane.items("events")))
    assert not plane.items("pods")

    # The last two names differ only in the part that the CronJob's name leaves out.
    names = ["a" * 45, "a" * 46, "a" * 51 + "b", "a" * 51 + "c"]
    for name in names:
        run("helm", "install", name, CHART, "--set=replicas=1,cpuLimit=2,backup.target=s3://backups")
    cron_jobs = kubectl("get", "cronjobs", "--output=name").split()
    assert len(cron_jobs) == len(names) and f"cronjob.batch/{names[0]}-backup" in cron_jobs, cron_jobs
    kubectl("create", "job", "backup", f"--from={cron_jobs[0]}")
    wait_until("the pods of the nodes and of the backup", lambda: len(plane.items("pods")) == len(names) + 1)
    for pod in plane.items("pods"):
        assert pod["spec"]["containers"][0]["resources"]["limits"] == {"cpu": "2", "memory": "2Gi"}, pod
    plane.close()


def upgrade(*flags: str) -> None:
    run("helm", "upgrade", "hourmark", CHART, *flags)


def stored_secrets(namespace: str = "default") -> dict[str, dict[str, str]]:
    """Returns the decoded entries of each Secret that the chart has created."""
    listed = yaml.safe_load(kubectl("get", "secrets", f"--namespace={namespace}", "--selector=app.kubernetes.io/name", "--output=json"))
    return {one["metadata"]["name"]: {key: base64.b64decode(text).decode() for key, text in one["data"].items()} for one in listed["items"]}


def check_certificates(files: dict[str, str], count: int, directory: Path) -> None:
    """Checks that each pod has a certificate of the CA, for both ends of a connection and for the names that clients use."""
    pods = [f"hourmark-{number}" for number in range(count)]
    assert files.keys() == {"ca.pem"} | {f"{pod}.{extension}" for pod in pods for extension in ("pem", "key")}, files.keys()
    (directory / "ca.pem").write_text(files["ca.pem"])
    for pod in pods:
        for purpose, host in ("sslclient", "hourmark"), ("sslserver", f"{pod}.hourmark-nodes.default.svc.cluster.local"):
            flags = ["-x509_strict", "-CAfile", "ca.pem", "-purpose", purpose, "-verify_hostname", host]
            run("openssl", "verify", *flags, stdin=files[f"{pod}.pem"], cwd=directory)


def follow(heading: str, directory: Path, block: int = 0, wait: str = "5m") -> None:
    """Runs a shell block of the manual with a shorter timeout. The commands that need a running node only print a word."""
    without_nodes = 'kubectl() { case $1 in exec | wait) echo skipped ;; *) command kubectl "$@" ;; esac; }\n'
    run_commands(without_nodes + commands_below(heading)[block].replace("--timeout 1h", f"--timeout {wait}"), directory)


def assert_times_out(heading: str, directory: Path) -> None:
    assert_rejected("deadline exceeded", lambda: follow(heading, directory, wait="10s"))
    assert "STATUS: failed" in run("helm", "status", "hourmark")


def change_values(directory: Path, **values: object) -> None:
    file = directory / VALUES_FILE
    write(file, yaml.safe_load(file.read_text()) | values)


@contextlib.contextmanager
def ready_pods(plane: ControlPlane, can_start: Callable[[Json], bool] = lambda _: True) -> Iterator[None]:
    """Stands in for the kubelets: reports every pod that can start as ready, without running it."""
    stopped = threading.Event()

    def report() -> None:
        while not stopped.wait(0.3):
            for pod in plane.items("pods"):
                if pod["status"]["phase"] == "Pending" and can_start(pod):
                    ready = {"type": "Ready", "status": "True", "lastTransitionTime": time.strftime("%FT%TZ", time.gmtime())}
                    # The UID keeps the report from reaching a newer pod of the same name.
                    change = {"metadata": {"uid": pod["metadata"]["uid"]}, "status": {"phase": "Running", "conditions": [ready]}}
                    with contextlib.suppress(urllib.error.HTTPError):
                        plane.request("PATCH", f"/api/v1/namespaces/default/pods/{pod['metadata']['name']}/status", change)

    thread = threading.Thread(target=report)
    thread.start()
    try:
        yield
    finally:
        stopped.set()
        thread.join()


def scrape(monitor: Json, namespace: str, samples: Samples) -> Iterator[Json]:
    """Yields 20 minutes of each sample, with the target labels that the PodMonitor asks for."""
    spec = monitor["spec"]
    [endpoint] = spec["podMetricsEndpoints"]
    for number, of_node in samples.items():
        discovered = {"__meta_kubernetes_namespace": namespace, "__meta_kubernetes_pod_name": f"hourmark-{number}"}
        target = {"job": spec["selector"]["matchLabels"][spec["jobLabel"]]}
        target |= {rule["targetLabel"]: discovered[rule["sourceLabels"][0]] for rule in endpoint["relabelings"]}
        for metric, labels, value in of_node:
            pairs = ", ".join(f'{name}="{text}"' for name, text in (target | labels).items())
            yield {"series": f"{metric}{{{pairs}}}", "values": f"{value}x20"}


def create_parent(directory: Path, chart: Path, values: dict[str, Any]) -> Path:
    """Creates the chart `shop`, which depends on `chart` once for each key of `values`."""
    parent = directory / "shop"
    directory.mkdir(exist_ok=True)
    run("helm", "create", parent)
    shutil.copytree(chart, parent / "charts/hourmark")
    dependencies = [{"name": "hourmark", "version": "0.0.0"} | ({} if alias == "hourmark" else {"alias": alias}) for alias in values]
    for file, additions in ("Chart.yaml", {"dependencies": dependencies}), ("values.yaml", values):
        write(parent / file, yaml.safe_load((parent / file).read_text()) | additions)
    return parent


def render(release: str, chart: Path | str, *flags: str) -> list[Json]:
    """Returns the objects, each with the path of its template as `source`."""
    documents = run("helm", "template", release, chart, "--kube-version=1.30.0", "--skip-tests", *flags).split("---\n# Source: ")[1:]
    return [yaml.safe_load(text) | {"source": source} for source, _, text in (document.partition("\n") for document in documents)]


def content(one: Json) -> Json:
    """Leaves out what tells a dependency from a release of its own."""
    return one | {"source": Path(one["source"]).name, "metadata": one["metadata"] | {"annotations": None}}


def only(objects: list[Json], kind: str) -> Json:
    [found] = [one for one in objects if one["kind"] == kind]
    return found


def pod_labels(one: Json) -> Iterator[dict[str, str]]:
    """Yields the labels of an object's pods, if it creates any."""
    spec = one.get("spec", {})
    spec = spec["jobTemplate"]["spec"] if "jobTemplate" in spec else spec
    if "template" in spec:
        yield spec["template"]["metadata"]["labels"]


def selectors(value: object) -> Iterator[dict[str, str]]:
    """Yields the labels of every selector of pods at any depth."""
    if isinstance(value, list):
        for item in value:
            yield from selectors(item)
    elif isinstance(value, dict):
        for key, item in value.items():
            if key in ("selector", "podSelector", "labelSelector"):
                yield item.get("matchLabels", item)
            else:
                yield from selectors(item)


def stateful_sets() -> dict[str, tuple[str, Json]]:
    """Returns the identity and the specification of each StatefulSet. While both stay the same, no pod restarts."""
    items = yaml.safe_load(kubectl("get", "statefulsets", "--output=json"))["items"]
    return {item["metadata"]["name"]: (item["metadata"]["uid"], item["spec"]) for item in items}


def write(path: Path, values: Json) -> Path:
    path.write_text(yaml.safe_dump(values))
    return path


if __name__ == "__main__":
    main()
