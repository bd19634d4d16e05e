"""The chart's scale Job with real nodes, and with models of Helm, the StatefulSet controller and the kubelet."""

import re
import shutil
import subprocess
import time
from collections.abc import Iterator
from contextlib import contextmanager
from functools import cache
from pathlib import Path

import chart
from api import Request, serving
from cluster import Cluster
from local import ENVIRONMENT, TIMEOUT, Node, check, deployed, failure, image_path

# The Job's `phantomdb`. It stands in for DNS, in both directions. With $STALL, the decommissioning of that node never ends.
PHANTOMDB = """#!/bin/sh
if [ "$2 $3" = "decommission ${{STALL:-}}" ]; then echo stalled; exec sleep {timeout}; fi
if [ "$2" != status ]; then exec '{binary}' $(echo "$@" | sed '{to_addresses}'); fi
table=$('{binary}' $(echo "$@" | sed '{to_addresses}')) && echo "$table" | sed '{to_names}'
"""


@cache
def revision(replicas: int) -> list[chart.Object]:
    return chart.render({"replicas": replicas})


class Release:
    """Three pods at first. `nodes` are all that the StatefulSet may ever have."""

    def __init__(self, nodes: list[Node], tls: dict[str, str]) -> None:
        self.nodes = nodes
        self.cluster = Cluster(nodes[:3], tls, chart.password(revision(5)))
        self.replicas = 3
        self.claims = {0, 1, 2}
        self.dead: set[int] = set()  # pods whose machine is down
        self.deleted: list[str] = []  # by the Job: "RESOURCE/ORDINAL"
        self.terminating: set[int] = set()  # claims that wait for the end of their pod
        self.path = self.job_path()

    def job_path(self) -> str:
        network = self.nodes[0].network
        path = image_path(network.directory / "job-bin")
        to_addresses = ";".join(f"s/ {host}:/ {address}:/" for host, address in network.addresses.items())
        to_names = ";".join(f"s/ {node.address}:/ {node.container.host}:/g" for node in self.nodes)
        program = Path(path, "phantomdb")
        program.write_text(PHANTOMDB.format(binary=network.binary, timeout=TIMEOUT, to_addresses=to_addresses, to_names=to_names))
        program.chmod(0o755)
        return path

    def api(self, request: Request) -> chart.Object | str | int:
        if request.resource == "statefulsets":
            return {"spec": {"replicas": self.replicas}, "status": {"replicas": self.replicas}}
        ordinal = request.ordinal()
        if request.resource == "pods/log":
            return self.last_line(ordinal) if ordinal < self.replicas and ordinal not in self.dead else 404
        if request.resource == "pods":
            self.stop_pod(ordinal)
            self.start_pod(ordinal)
        elif ordinal not in self.claims:
            return 404
        elif ordinal < self.replicas:
            self.terminating.add(ordinal)
        else:
            self.delete_volume(ordinal)
        self.deleted.append(f"{request.resource}/{ordinal}")
        return {}

    def last_line(self, ordinal: int) -> str:
        return "".join(self.nodes[ordinal].log.read_text().splitlines()[-1:])

    def delete_volume(self, ordinal: int) -> None:
        shutil.rmtree(self.nodes[ordinal].root)
        self.nodes[ordinal].create_volumes()
        self.claims.remove(ordinal)

    def start_pod(self, ordinal: int) -> None:
        self.claims.add(ordinal)
        self.nodes[ordinal].log.write_text("")
        self.nodes[ordinal].start()

    def stop_pod(self, ordinal: int) -> None:
        self.nodes[ordinal].kill()
        self.dead.discard(ordinal)
        if ordinal in self.terminating:
            self.terminating.remove(ordinal)
            self.delete_volume(ordinal)

    def scale(self, replicas: int) -> None:
        """`kubectl scale`, or Helm between its hooks."""
        for ordinal in range(replicas, self.replicas):
            self.stop_pod(ordinal)
        for ordinal in range(self.replicas, replicas):
            self.start_pod(ordinal)
        self.replicas = replicas

    def hook(self, replicas: int, interrupt_at: str | None = None, **variables: str) -> str:
        """The output of the Job, which has to succeed. It gets SIGTERM when it has printed `interrupt_at`."""
        spec = chart.job(revision(replicas), "scale")["spec"]["template"]["spec"]
        (container,) = spec["containers"]
        env = chart.environment(container, {}, {})
        env |= {"PATH": self.path, "TOKEN_FILE": self.nodes[0].translate(env["TOKEN_FILE"])} | variables
        log, end = self.nodes[0].network.directory / "job.log", time.monotonic() + TIMEOUT
        with serving(self.api, chart.rules(revision(replicas), spec)) as api, log.open("wb") as output:
            job = subprocess.Popen(chart.script(container), env=ENVIRONMENT | env | api, stdout=output, stderr=output)
            while job.poll() is None:
                if time.monotonic() > end or (interrupt_at and interrupt_at in log.read_text()):
                    job.terminate()
                    job.wait(TIMEOUT / 2)
                time.sleep(0.05)
        check(job.returncode == 0, f"the Job has exit code {job.returncode}\n{log.read_text()}")
        return log.read_text()

    def upgrade(self, replicas: int) -> list[int]:
        """`helm upgrade` or `helm rollback`. Returns the pods whose nodes it has decommissioned, in that order."""
        self.deleted.clear()
        output = self.hook(replicas)
        for ordinal in range(replicas, self.replicas):
            check(self.states(ordinal) == {"removed"}, f"pod {ordinal} would go while its node is a member")
            check(ordinal in self.claims - self.terminating, f"the volume of pod {ordinal} goes before the pod")
        self.scale(replicas)
        output += self.hook(replicas)
        self.check_settled()
        return [int(ordinal) for ordinal in re.findall(r"^decommissioning \S+-(\d+),", output, re.MULTILINE)]

    def states(self, ordinal: int) -> set[str]:
        """Of all nodes that the pod has had."""
        host = f"{self.nodes[ordinal].address}:"
        return {member["state"] for member in self.cluster.members() if member["address"].startswith(host)}

    def node_id(self, ordinal: int) -> str:
        return str(self.cluster.status()[self.nodes[ordinal].address]["id"])

    def check_settled(self) -> None:
        """Each pod is a member and has all rows, and there is no other member or volume."""
        self.cluster.nodes = self.nodes[: self.replicas]
        for node in self.cluster.nodes:
            node.wait_for_probes()
        self.cluster.wait_for_votes(5 if self.replicas == 5 else 3)
        self.cluster.write_and_read()
        states = [member["state"] for member in self.cluster.members() if member["state"] != "removed"]
        check(states == ["active"] * self.replicas, f"{self.replicas} pods, and the members are {states}")
        check(self.claims == set(range(self.replicas)), f"{self.replicas} pods, and volumes {self.claims}")

    def wait_for_leader(self) -> None:
        """After the end of a pod, which may have been the leader's."""
        self.cluster.nodes = [node for ordinal, node in enumerate(self.nodes[: self.replicas]) if ordinal not in self.dead]
        self.nodes[0].wait("a node led", self.cluster.leaders)
        for node in self.cluster.nodes:
            node.wait_for_probes()

    def wait_until_idle(self, ordinal: int) -> None:
        node, end = self.nodes[ordinal], time.monotonic() + TIMEOUT
        while "idles" not in self.last_line(ordinal):
            check(time.monotonic() < end and node.restarts <= 1, f"{node.name} does not idle after {node.restarts} restarts")
            node.restart_if_ended()
            time.sleep(0.05)
        node.check_health()
        check(node.get(node.container.probes[0]) is None, f"{node.name} idles and is ready")
        check(self.states(ordinal) == {"removed"}, f"{node.name} has joined again")


@contextmanager
def installed(binary: str, tls: dict[str, str]) -> Iterator[Release]:
    with deployed(binary, chart.containers(revision(5), {})) as nodes:
        yield Release(nodes, tls)


def check_hooks() -> None:
    """What Helm needs to run the Job as `Release.upgrade` does."""
    objects = revision(3)
    hooks = {each["kind"]: each["metadata"]["annotations"] for each in objects if each["metadata"]["name"].endswith("-scale")}
    for kind, hook in hooks.items():
        events = set(hook["helm.sh/hook"].split(","))
        check(events == {"pre-upgrade", "pre-rollback", "post-upgrade", "post-rollback"}, f"the {kind} exists at {events}")
    weights = {kind: int(hook["helm.sh/hook-weight"]) for kind, hook in hooks.items()}
    check(max(weights["ServiceAccount"], weights["Role"], weights["RoleBinding"]) < weights["Job"] < 0, f"the order is {weights}")


def up_and_down(release: Release) -> None:
    release.cluster.write_and_read()
    check(release.upgrade(5) == [], "a scale-up decommissions")
    check(release.upgrade(3) == [4, 3], "the highest pod does not leave first")
    check("fewer than 3" in failure(lambda: release.hook(2)), "three nodes shrink to two")
    # The same ordinals, with new volumes.
    release.upgrade(5)
    check(not release.deleted, f"a scale-up deletes {release.deleted}")


def interrupted_and_rolled_back(release: Release) -> None:
    stall = release.node_id(3)
    check("exit code 143" in failure(lambda: release.hook(3, "stalled", STALL=stall)), "the Job ignores SIGTERM")
    release.wait_until_idle(4)
    check("not removed yet" in failure(lambda: release.hook(3, STALL=stall, TIMEOUT_SECONDS="1")), "the Job has no timeout")
    check(not release.deleted, f"a failed Job deletes {release.deleted}")
    release.upgrade(5)
    check(release.deleted == ["persistentvolumeclaims/4", "pods/4"], f"the rollback deletes {release.deleted}")


def interrupted_and_repeated_with_a_dead_pod(release: Release) -> None:
    stall = release.node_id(3)
    release.nodes[3].kill()
    release.dead.add(3)
    release.wait_for_leader()
    check("exit code 143" in failure(lambda: release.hook(3, "stalled", STALL=stall)), "the Job ignores SIGTERM")
    release.wait_until_idle(4)
    release.nodes[4].stop()
    check(release.upgrade(3) == [3], "the repeated Job does not continue")


def stale_volume(release: Release) -> None:
    """The Job has not run after a scale-down, so the volume of a removed node is still there."""
    release.upgrade(4)
    release.hook(3)
    release.scale(3)
    release.upgrade(4)
    check(release.deleted == ["persistentvolumeclaims/3"], f"the scale-up deletes {release.deleted}")


def unfinished_removal(release: Release) -> None:
    """A voter of four nodes cannot leave while the spare is down. A rollback takes its removal back."""
    roles = [release.cluster.status()[node.address]["role"] for node in release.nodes[:4]]
    spare, voter = release.nodes[roles.index("learner")], roles.index("voter")
    spare.stop()
    release.cluster.nodes.remove(spare)
    asked = release.cluster.nodes[0]
    asked.wait("the spare was missed", lambda: not release.cluster.status()[spare.address]["live"])
    directory = asked.translate(asked.container.option("data-dir"))
    command = subprocess.Popen([asked.network.binary, "node", "decommission", release.node_id(voter), "--data-dir", directory])
    try:
        asked.wait("the removal began", lambda: "decommissioning" in release.states(voter))
    finally:
        command.kill()
        command.wait()
    release.hook(4)
    check("active" in release.states(voter), "the removal of a pod that stays goes on")
    release.cluster.add(spare)


def kubectl_scale(release: Release) -> None:
    release.scale(3)
    release.wait_for_leader()
    # As if the next pod were about to go too.
    release.replicas = 2
    check("fewer than 3" in failure(lambda: release.hook(2)), "four members shrink to two")
    release.replicas = 3
    check(release.upgrade(3) == [3], "the node without a pod remains a member")


def no_leader(release: Release) -> None:
    """Only a scale-down needs the cluster: another upgrade may be its repair."""
    release.deleted.clear()
    for node in release.nodes:
        node.kill()
    release.hook(3)
    release.replicas = 4
    check("no leader" in failure(lambda: release.hook(3)), "pods go although no node was decommissioned")
    check(not release.deleted, f"the Job deletes {release.deleted}")


# Each step continues with the release as the one before has left it.
STEPS = [
    up_and_down,
    interrupted_and_rolled_back,
    interrupted_and_repeated_with_a_dead_pod,
    stale_volume,
    unfinished_removal,
    kubectl_scale,
    no_leader,
]
