"""The life of a scheduled pod: volumes, init containers, probes, restarts, status and termination."""

import base64
import http.client
import os
import re
import signal
import subprocess
import threading
import time
from contextlib import closing, suppress
from pathlib import Path

import chart
from local import Failure

from e2e.control_plane import ApiError, ControlPlane, Object
from e2e.network import GATEWAY, Sandbox
from e2e.runtime import Image, Mount, Process

# A kubelet's backoff would grow to five minutes.
RESTART_SECONDS = 4


def now() -> str:
    return time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime())


class Pod:
    def __init__(self, api: ControlPlane, found: Object, sandbox: Sandbox, images: dict[str, Image]) -> None:
        self.api, self.sandbox, self.images = api, sandbox, images
        self.metadata, self.spec = found["metadata"], found["spec"]
        self.name, self.uid = self.metadata["name"], self.metadata["uid"]
        self.namespace = f"/api/v1/namespaces/{self.metadata['namespace']}"
        (self.container,) = self.spec["containers"]
        self.directory = api.directory / self.uid
        self.directory.mkdir()
        self.log = self.directory / "log"
        self.log.touch()
        self.deleted = threading.Event()
        # While a test holds this, the container does not start.
        self.start_lock = threading.Lock()
        self.annotations: dict[str, str] = self.metadata.get("annotations", {})
        self.has_stale_files = threading.Event()
        self.process: Process | None = None
        self.is_ready = False
        self.restarts = 0

    def annotate(self, annotations: dict[str, str]) -> None:
        if annotations != self.annotations:
            self.annotations = annotations
            self.has_stale_files.set()

    def run(self) -> None:
        self.report("Pending", {"waiting": {"reason": "PodInitializing"}})
        succeeded = all(map(self.run_container, [*self.spec.get("initContainers", []), self.container]))
        self.sandbox.close()
        self.report("Succeeded" if succeeded else "Failed", {"terminated": {"exitCode": int(not succeeded)}})
        self.deleted.wait()
        self.update("DELETE", "", {"gracePeriodSeconds": 0, "preconditions": {"uid": self.uid}})

    def run_container(self, container: Object) -> bool:
        policy, is_main = self.spec["restartPolicy"], container is self.container
        while not self.deleted.is_set():
            if container["image"] in self.images and not self.start_lock.locked() and (process := self.start(container)):
                succeeded = self.supervise(container, process) == 0
                if policy == "Never" or succeeded and (policy == "OnFailure" or not is_main):
                    return succeeded
                self.restarts += 1
                self.report("Running" if is_main else "Pending", {"waiting": {"reason": "CrashLoopBackOff"}})
            self.deleted.wait(RESTART_SECONDS)
        return False

    def start(self, container: Object) -> Process | None:
        """Returns None while the source of a volume is missing."""
        try:
            mounts = [
                Mount(self.volume(mount["name"]), mount["mountPath"], mount.get("readOnly", False))
                for mount in container.get("volumeMounts", [])
            ]
        except ApiError as error:
            self.log.write_text(f"FailedMount: {error}\n")
            return None
        fields = {"metadata.name": self.name, "spec.nodeName": self.spec["nodeName"], "status.podIP": self.sandbox.address}
        fields |= {f"metadata.labels['topology.kubernetes.io/{level}']": "" for level in ("region", "zone")}
        env = {"KUBERNETES_SERVICE_HOST": GATEWAY, "KUBERNETES_SERVICE_PORT": "443"} | chart.environment(container, fields, {})
        image = self.images[container["image"]]
        words = container.get("command", image.config["Entrypoint"]) + container.get("args", [])
        command = [re.sub(r"\$\$|\$\((\w+)\)", lambda m: env.get(m[1], m[0]) if m[1] else "$", word) for word in words]
        user = self.spec["securityContext"].get("runAsUser", int(image.config["User"]))
        self.process = Process(image, self.sandbox, user, command, env, mounts, self.log)
        return self.process

    def supervise(self, container: Object, process: Process) -> int:
        running, failures, has_started = {"running": {"startedAt": now()}}, 0, "startupProbe" not in container
        probe = container.get("readinessProbe")
        if container is self.container:
            self.report("Running", running, is_ready=not probe, has_started=has_started)
        while True:
            with suppress(subprocess.TimeoutExpired):
                return process.bwrap.wait(1)
            if self.deleted.is_set():
                return self.terminate(container, process)
            self.refresh_files()
            if not has_started and self.passes(container["startupProbe"]):
                has_started = True
                self.report("Running", running, has_started=True)
            if probe and has_started:
                failures = 0 if self.passes(probe) else failures + 1
                tolerated = probe["failureThreshold"] * probe["periodSeconds"] if self.is_ready else 1
                if (failures < tolerated) != self.is_ready:
                    self.report("Running", running, is_ready=not self.is_ready, has_started=True)

    def refresh_files(self) -> None:
        """A volume whose Secret is gone keeps its files."""
        if self.has_stale_files.is_set():
            self.has_stale_files.clear()
            for volume in self.spec["volumes"]:
                if volume.keys() & {"secret", "downwardAPI"}:
                    with suppress(ApiError):
                        self.volume(volume["name"])

    def terminate(self, container: Object, process: Process) -> int:
        """A container that outlasts its grace period fails the test."""
        if hook := container.get("lifecycle", {}).get("preStop"):
            process.execute(*hook["exec"]["command"])
        process.signal(signal.SIGTERM)
        try:
            return process.bwrap.wait(self.spec["terminationGracePeriodSeconds"])
        except subprocess.TimeoutExpired:
            raise Failure(f"{self.name} ignores SIGTERM") from None

    def passes(self, probe: Object) -> bool:
        assert self.process
        if "exec" in probe:
            return self.process.execute(*probe["exec"]["command"]).returncode == 0
        (port,) = (port["containerPort"] for port in self.container["ports"] if port["name"] == probe["httpGet"]["port"])
        with suppress(OSError), closing(http.client.HTTPConnection(self.sandbox.address, port, timeout=10)) as connection:
            connection.request("GET", probe["httpGet"]["path"])
            return connection.getresponse().status == 200
        return False

    def volume(self, name: str) -> Path:
        (volume,) = (each for each in self.spec["volumes"] if each["name"] == name)
        if claim := volume.get("persistentVolumeClaim"):
            found = self.api.call("GET", f"{self.namespace}/persistentvolumeclaims/{claim['claimName']}")
            directory: Path = self.api.directory / found["spec"]["volumeName"]
        else:
            directory = self.directory / name
        directory.mkdir(exist_ok=True)
        if group := self.spec["securityContext"].get("fsGroup"):
            os.chown(directory, 0, group)
            directory.chmod(0o2775)
        for kind in volume.keys() & {"secret", "configMap", "downwardAPI", "projected"}:
            files = dict(file for source in volume[kind].get("sources", [volume]) for file in self.files(source).items())
            for key, content in files.items():
                (directory / ".new").write_bytes(content)
                (directory / ".new").chmod(volume[kind]["defaultMode"])
                (directory / ".new").replace(directory / key)
            for key in os.listdir(directory) - files.keys():
                (directory / key).unlink()
        return directory

    def files(self, source: Object) -> dict[str, bytes]:
        match source:
            case {"secret": {"secretName": name} as secret}:
                path = f"{self.namespace}/secrets/{name}"
                found = self.api.find(path) if secret.get("optional") else self.api.call("GET", path)
                return {key: base64.b64decode(value) for key, value in (found["data"] if found else {}).items()}
            case {"configMap": {"name": name}}:
                data = self.api.call("GET", f"{self.namespace}/configmaps/{name}")["data"]
                return {key: value.encode() for key, value in data.items()}
            case {"serviceAccountToken": {"path": name}}:
                path = f"{self.namespace}/serviceaccounts/{self.spec['serviceAccountName']}/token"
                return {name: self.api.call("POST", path, {"spec": {}})["status"]["token"].encode()}
            case {"downwardAPI": {"items": [{"path": "namespace"}]}}:
                return {"namespace": self.metadata["namespace"].encode()}
            case {"downwardAPI": {"items": items}}:
                fields = {f"metadata.annotations['{name}']": value for name, value in self.annotations.items()}
                return {item["path"]: fields.get(item["fieldRef"]["fieldPath"], "").encode() for item in items}
        raise Failure(f"the test cannot mount {source}")

    def report(self, phase: str, state: Object, is_ready: bool = False, has_started: bool = False) -> None:
        container = {"name": self.container["name"], "state": state, "ready": is_ready, "restartCount": self.restarts}
        container["started"] = has_started
        condition = {"type": "Ready", "status": str(is_ready), "lastTransitionTime": now()}
        status = {"phase": phase, "podIP": self.sandbox.address, "conditions": [condition], "containerStatuses": [container]}
        if not self.update("PATCH", "/status", {"metadata": {"uid": self.uid}, "status": status}):
            self.deleted.set()
        self.is_ready = is_ready

    def update(self, method: str, subresource: str, body: Object) -> bool:
        """Returns False if the pod is gone. Another one may have its name by now."""
        try:
            self.api.call(method, f"{self.namespace}/pods/{self.name}{subresource}", body)
        except ApiError as error:
            if error.status not in (404, 409) and "metadata.uid" not in str(error):
                raise
            return False
        return True
