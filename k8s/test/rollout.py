"""The chart's rollout Job against a model of the Kubernetes API, in which each read of the StatefulSet is one tick."""

import tempfile
from dataclasses import dataclass
from pathlib import Path

import chart
from api import Request, serving
from local import check, image_path, run

# Ticks from ready to available, for minReadySeconds.
MIN_READY = 2


@dataclass
class Pod:
    ready_at: int = -MIN_READY
    state: str = "running"
    revision: str = "old"


class Api:
    """Has no PodDisruptionBudget: the Job has to be safe by itself."""

    def __init__(self, pods: list[Pod]) -> None:
        self.pods = pods
        self.now = 0
        self.replaced: list[int] = []
        self.unsafe: list[int] = []

    def unavailable(self) -> set[int]:
        return {ordinal for ordinal, pod in enumerate(self.pods) if self.now < pod.ready_at + MIN_READY}

    def stateful_set(self) -> chart.Object:
        self.now += 1
        # At first the controller has not seen the upgrade.
        generation, revision = (1, "old") if self.now == 1 else (2, "new")
        count = len(self.pods)
        status = {"observedGeneration": generation, "replicas": count, "updateRevision": revision}
        status["availableReplicas"] = count - len(self.unavailable())
        return {"metadata": {"generation": 2}, "spec": {"replicas": count}, "status": status}

    def pod(self, ordinal: int) -> chart.Object:
        pod = self.pods[ordinal]
        return {
            "metadata": {"resourceVersion": "1", "labels": {"controller-revision-hash": pod.revision}},
            "status": {
                "conditions": [{"type": "Ready", "status": str(pod.ready_at <= self.now)}],
                "containerStatuses": [{"name": "phantomdb", "state": {pod.state: {}}}],
            },
        }

    def replace(self, ordinal: int, evicted: bool) -> None:
        if self.pods[ordinal].state == "running" and (self.unavailable() - {ordinal} or not evicted):
            self.unsafe.append(ordinal)
        self.replaced.append(ordinal)
        self.pods[ordinal] = Pod(ready_at=self.now + 2, revision="new")

    def __call__(self, request: Request) -> chart.Object:
        if request.resource == "statefulsets":
            return self.stateful_set()
        if request.verb == "get":
            return self.pod(request.ordinal())
        self.replace(request.ordinal(), evicted=request.body.get("kind") == "Eviction")
        return {}


def replaced(pods: list[Pod]) -> list[int]:
    """Runs the Job to its end, and returns the order in which it replaced the pods."""
    objects = chart.render({"replicas": len(pods)})
    spec, job = chart.one(objects, "StatefulSet")["spec"], chart.job(objects, "rollout")["spec"]["template"]
    check(spec["updateStrategy"]["type"] == "OnDelete", "Kubernetes would delete a pod while another is down")
    (container,) = job["spec"]["containers"]
    api = Api(pods)
    with serving(api, chart.rules(objects, job["spec"])) as local, tempfile.TemporaryDirectory() as directory:
        local |= {"POLL_SECONDS": "0", "PATH": image_path(Path(directory, "bin"))}
        run(chart.script(container), chart.environment(container, {}, {}) | local)
    check(not api.unsafe, f"pods {api.unsafe} were stopped while another was unavailable, or without an eviction")
    check(not api.unavailable(), "the Job ended before all pods were available")
    return api.replaced


def check_order() -> None:
    never = 10**9
    for what, pods, expected in (
        ("all are ready", [Pod(), Pod(), Pod()], [2, 1, 0]),
        ("one is not ready", [Pod(never), Pod(), Pod()], [0, 2, 1]),
        ("two are catching up", [Pod(9), Pod(4), Pod()], [0, 2, 1]),
        ("an earlier Job was interrupted", [Pod(5, revision="new"), Pod(), Pod()], [2, 1]),
        ("none can start", [Pod(never, "waiting") for _ in range(3)], [2, 1, 0]),
        ("there is one", [Pod()], [0]),
    ):
        order = replaced(pods)
        check(order == expected, f"when {what}, the order is {order}")
