"""Tests the Helm chart, the compose files and the alerts without Kubernetes or Docker.

chart.py and compose.py read containers from the deployments, local.py runs them as processes, cluster.py uses them.
monitoring.py asks promtool. The image, the Jobs and the init containers are tested in e2e/.
"""

import secrets
import shutil
import tempfile
from functools import partial
from pathlib import Path

import chart
import compose
import monitoring
import pytest
from federation import workload_identity
from local import ENVIRONMENT, ROOT, TIMEOUT, check, deployed, failure, run
from selection import short
from servers import BINARY

from cluster import Cluster, metrics

ENCRYPTED = {"PGSSLMODE": "require"}
PASSWORD = secrets.token_hex(16)
# The pods run without the init container that asks Kubernetes.
OFFLINE: chart.Object = {"localityFromNode": False}
# Every value that changes what is rendered.
CUSTOM: chart.Object = {
    "replicas": 4,
    "rollout": "manual",
    "scaling": "manual",
    "image": {"repository": "registry.example/phantomdb", "tag": "1", "pullSecrets": ["registry"]},
    "joinToken": {"existingSecret": "own"},
    "password": {"existingSecret": "login"},
    "tls": {"existingSecret": "certificate"},
    "encryption": {"existingSecret": "own"},
    "locality": "region=$(REGION),zone=$(ZONE)",
    "extraArgs": ["--memory=512MiB"],
    "extraEnv": [{"name": "PHANTOMDB_MAX_CONNECTIONS", "valueFrom": {"secretKeyRef": {"name": "own", "key": "clients"}}}],
    "service": {"type": "LoadBalancer", "port": 6432, "annotations": {"team": "shop"}},
    "storage": {"size": "1Ti", "className": "fast"},
    "antiAffinity": "preferred",
    "zoneSpread": "DoNotSchedule",
    "nodeSelector": {"disk": "nvme"},
    "tolerations": [{"key": "databases", "operator": "Exists"}],
    "priorityClassName": "high",
    "podAnnotations": {"prometheus.io/port": "8080"},
    "podLabels": {"team": "shop", "app.kubernetes.io/name": "ignored"},
    "enabled": True,
    "userId": "auto",
    "serviceAccount": {"annotations": {"eks.amazonaws.com/role-arn": "backups"}},
    "extraVolumes": [{"name": "backups", "emptyDir": {}}],
    "extraVolumeMounts": [{"name": "backups", "mountPath": "/backups"}],
}
REJECTED: list[chart.Object] = [
    {"replicas": 0},
    {"replicas": 257},
    {"replicas": "three"},
    {"replica": 3},
    {"rollout": "never"},
    {"scaling": "never"},
    {"decommissionTimeoutSeconds": 0},
    {"localityFromNode": "no"},
    {"joinPods": 1},
    {"userId": 0},
    {"confirmScaleDownTo": True},
    {"restore": {"from": "backups"}},
    {"tls": {"secret": "certificate"}},
    {"storage": {"size": "20GB"}},
    {"service": {"port": 70000}},
    {"locality": "north"},
    {"antiAffinity": "never"},
    {"terminationGracePeriodSeconds": 5},
]


@pytest.fixture(scope="module", autouse=True)
def tools() -> None:
    ENVIRONMENT["PATH"] = run([str(ROOT / "k8s/test/tools.sh"), "helm", "promtool"], timeout=3600)


@short
def test_chart_values() -> None:
    optional = ("password", "rollout", "joinPods", "scaling", "decommissionTimeoutSeconds", "localityFromNode")
    newer = ("confirmScaleDownTo", "extraVolumes", "extraVolumeMounts", "restore", "serviceAccount", "userId", "podLabels")
    for values in ({}, CUSTOM, dict.fromkeys((*optional, *newer, "encryption"))):
        chart.helm("lint", "--strict", values=values)
    for values in REJECTED:
        output = failure(partial(chart.helm, "template", chart.RELEASE, values=values))
        check("specifications of the schema" in output, f"the schema does not reject {values}")
    three, five = (chart.one(chart.render({"replicas": count}), "StatefulSet")["spec"]["template"] for count in (3, 256))
    check(three == five, "more replicas would restart the pods that run")


def test_chart_defaults() -> None:
    objects = chart.render(OFFLINE)
    with deployed(BINARY, chart.containers(objects, {})) as nodes:
        check(len(nodes) == 3, f"{len(nodes)} pods")
        cluster = Cluster(nodes, ENCRYPTED, chart.password(objects))
        cluster.rejects_wrong_password()
        cluster.write_and_read()
        cluster.lose_leader()
        # An upgrade, in the order of the rollout Job.
        for node in reversed(nodes):
            cluster.restart(node)
        for node in nodes:
            node.kill()
        cluster.start_all()
        cluster.write_and_read()


@short
def test_chart_hooks() -> None:
    objects = chart.render({"restore": {"from": "s3://backups", "backup": "20261223-101507-2ead749b"}})
    scale, rollout = (chart.job(objects, name) for name in ("scale", "rollout"))
    for owner in (scale, rollout, chart.one(objects, "StatefulSet")):
        pod = owner["spec"]["template"]["spec"]
        for container in pod["containers"] + pod.get("initContainers", []):
            run(["sh", "-n"], stdin=chart.script(container)[2])
    check(int(scale["metadata"]["annotations"]["helm.sh/hook-weight"]) < 0, "the rollout would wait for an idle pod")
    check(rollout["metadata"]["annotations"]["argocd.argoproj.io/hook"] == "Sync", "Argo CD would not replace a crashing pod")


def test_chart_resources() -> None:
    """What start.sh derives from the pod's requests and limits."""
    for resources, memory, cpus in (
        ({}, "2048MiB", "1"),
        ({"requests": {"memory": "4Gi"}, "limits": {"cpu": "2"}}, "3072MiB", None),
        ({"requests": {"memory": "1Gi", "cpu": "250m"}, "limits": None}, "512MiB", "0.25"),
        ({"limits": {"memory": "16Gi"}}, "4096MiB", "1"),
        (None, None, None),
    ):
        objects = chart.render(OFFLINE | {"replicas": 1, "resources": resources})
        with deployed(BINARY, chart.containers(objects, {})) as (node,):
            spill = Path(node.translate("/data/spill/.left-behind"))
            spill.mkdir(parents=True)
            node.start()
            node.wait_for_probes()
            assert node.process
            variables = Path(f"/proc/{node.process.pid}/environ").read_text().split("\0")
            env = dict(variable.partition("=")[::2] for variable in variables)
            found = env.get("PHANTOMDB_MEMORY"), env.get("PHANTOMDB_CPUS")
            check(found == (memory, cpus), f"with {resources} the node gets {found}")
            check(env["TMPDIR"] == str(spill.parent) and not spill.exists(), "spills are not on the volume, or outlast a crash")


@short
def test_chart_privileges() -> None:
    objects = chart.render({})
    spec = chart.one(objects, "StatefulSet")["spec"]["template"]["spec"]
    check(chart.rules(objects, spec) == [{"apiGroups": [""], "resources": ["nodes"], "verbs": ["get"]}], "a pod may do more")
    mounts = [mount["name"] for mount in spec["containers"][0]["volumeMounts"]]
    check(not spec["automountServiceAccountToken"] and "account" not in mounts, "the server has the pod's token")
    for values in ({"localityFromNode": False}, {"locality": "zone=a"}):
        text = chart.helm("template", chart.RELEASE, values=values)
        check("ClusterRole" not in text and "initContainers" not in text, f"with {values} the pods read labels")


def test_chart_lost_majority() -> None:
    """The README's steps, with a survivor that is not among the first three pods."""
    objects = chart.render(OFFLINE | {"replicas": 4, "joinPods": 4})
    with deployed(BINARY, chart.containers(objects, {})) as nodes:
        cluster = Cluster(nodes, ENCRYPTED, chart.password(objects))
        cluster.write_and_read()
        *lost, survivor = nodes
        survivor.wait("it had all commits", lambda: cluster.status()[survivor.address]["lag"] == 0)
        survivor.stop()
        for node in lost:
            node.kill()
            shutil.rmtree(node.translate(node.container.option("data-dir")))
        survivor.execute("recover", "--accept-data-loss")
        cluster.start_all()
        cluster.write_and_read()


def test_chart_custom() -> None:
    """With the user's certificate, token, password, keys and zones; a fourth pod comes and goes."""
    objects = chart.render(CUSTOM)
    check(all(each["kind"] != "Secret" for each in objects), "the chart makes a Secret beside the user's")
    service = f"{chart.one(objects, 'StatefulSet')['metadata']['name']}.{chart.NAMESPACE}.svc"
    with tempfile.TemporaryDirectory() as directory:
        own = {"token": secrets.token_hex(16).encode() + b"\n", "clients": b"77", "keys": secrets.token_hex(32).encode()}
        login = {"password": PASSWORD.encode() + b"\n"}
        existing = {"own": own, "login": login, "certificate": certificate(Path(directory), service)}
        verified = {"PGHOST": service, "PGSSLMODE": "verify-full", "PGSSLROOTCERT": f"{directory}/tls.crt"}
        with deployed(BINARY, chart.containers(objects, existing)) as nodes:
            cluster = Cluster(nodes[:3], verified, PASSWORD)
            check(cluster.psql(nodes[1], "SHOW max_connections") == "77", "extraEnv does not reach the server")
            encrypted = cluster.psql(nodes[1], "SELECT bool_and(master_key IS NOT NULL) FROM pg_encryption_keys")
            check(encrypted == "t", "the master keys do not reach the server")
            cluster.add(nodes[3])
            locality = cluster.status()[nodes[1].address]["locality"]
            check(locality == "region=north,zone=north-1", f"the second pod is in {locality!r}")
            cluster.remove(nodes[3])


def certificate(directory: Path, host: str) -> dict[str, bytes]:
    """The files of a Secret of type kubernetes.io/tls."""
    request = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 1".split()
    names = ["-subj", f"/CN={host}", "-addext", f"subjectAltName=DNS:{host}"]
    run([*request, *names, "-keyout", f"{directory}/tls.key", "-out", f"{directory}/tls.crt"])
    return {name: (directory / name).read_bytes() for name in ("tls.crt", "tls.key")}


@short
def test_chart_one_node() -> None:
    objects = chart.render(OFFLINE | {"replicas": 1})
    with deployed(BINARY, chart.containers(objects, {})) as nodes:
        cluster = Cluster(nodes, ENCRYPTED, chart.password(objects))
        cluster.write_and_read()
        (node,) = nodes
        Path(node.translate(node.container.env["INITIALIZED_FILE"])).touch()
        cluster.restart(node)
        node.kill()
        shutil.rmtree(node.translate(node.container.option("data-dir")))
        node.start()
        assert node.process
        check(node.process.wait(TIMEOUT) == 1 and "refusing" in node.log.read_text(), "a lost volume gives an empty database")


@short
def test_image_defaults() -> None:
    """What the entry point passes to a program that stands in for the server."""
    with tempfile.TemporaryDirectory() as directory:
        server = Path(directory, "phantomdb")
        server.write_text('#!/bin/sh\necho "$PHANTOMDB_DATA_DIR" "$PHANTOMDB_SQL_ADDR"\n')
        server.chmod(0o755)
        Path(directory, "own.toml").write_text("data-dir = '/own'\ninsecure = true  # a comment\n")
        Path(directory, "used/phantom-data").mkdir(parents=True)
        Path(directory, "used/phantom-data/STORE").touch()
        for workdir, args, expected in (
            (".", "start --memory 1GiB", "/data 0.0.0.0:5432"),
            (".", "start --insecure", "/data"),
            (".", "start --insecure false", "/data 0.0.0.0:5432"),
            (".", "start --insecure --insecure-anywhere", "/data 0.0.0.0:5432"),
            (".", "start --config own.toml", ""),
            (".", "node status", ""),
            ("used", "start --memory 1GiB", "0.0.0.0:5432"),
        ):
            command = ["env", f"--chdir={directory}/{workdir}", str(compose.DOCKER / "entrypoint.sh"), *args.split()]
            found = run(command, {"PATH": f"{directory}:/usr/bin:/bin"})
            check(found == expected, f"{args} in {workdir} gets the defaults {found!r}")


def test_compose_one_node() -> None:
    with deployed(BINARY, compose.containers("compose.yaml", {"PHANTOMDB_PASSWORD": PASSWORD})) as nodes:
        cluster = Cluster(nodes, ENCRYPTED, PASSWORD)
        cluster.rejects_wrong_password()
        cluster.write_and_read()
        cluster.restart(nodes[0])


def test_compose_cluster() -> None:
    shell = {"PHANTOMDB_JOIN_TOKEN": secrets.token_hex(16), "PHANTOMDB_PASSWORD": PASSWORD}
    containers = compose.containers("cluster.yaml", shell)
    targets = {f"{container.host}:{container.metrics.port}" for container in containers}
    check(compose.scraped() == targets, f"Prometheus scrapes {compose.scraped()}, the nodes are {targets}")
    with deployed(BINARY, containers) as nodes:
        cluster = Cluster(nodes, ENCRYPTED, PASSWORD)
        cluster.rejects_wrong_password()
        cluster.write_and_read()
        cluster.lose_leader()
        for node in nodes:
            monitoring.check_page(metrics(node))


@short
def test_monitoring_files() -> None:
    monitoring.check_rules()
    monitoring.check_pod_monitor()
    monitoring.check_dashboard()


def test_workload_identity() -> None:
    workload_identity(BINARY)
