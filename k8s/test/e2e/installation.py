"""A cluster in a namespace of its own, and what a user does with it under either the chart or the operator."""

import base64
import json
import signal
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager

from local import check, run

from e2e.control_plane import TIMEOUT, Object, wait
from e2e.kubelet import Kubelet
from e2e.pod import Pod

NAME = "phantomdb"
# All nodes share one busy machine.
SLOW_ELECTIONS = {"name": "PHANTOMDB_ELECTION_TIMEOUT", "value": "3s"}
PLACED = "CREATE TABLESPACE placed WITH (regions = 'eu')"


class Installation:
    def __init__(self, kubelet: Kubelet, namespace: str) -> None:
        self.kubelet, self.api, self.namespace = kubelet, kubelet.api, namespace
        self.path = f"/api/v1/namespaces/{namespace}"
        self.env = {"KUBECONFIG": str(self.api.kubeconfig), "HOME": str(self.api.directory)}
        self.password = ""
        self.crashes = 0
        self.committed: set[str] = set()
        labels = {"pod-security.kubernetes.io/enforce": "restricted"}
        if not self.api.find(self.path):
            self.api.call("POST", "/api/v1/namespaces", {"metadata": {"name": namespace, "labels": labels}})

    def kubectl(self, command: str, stdin: str = "") -> str:
        return run(["kubectl", "--namespace", self.namespace, *command.split()], self.env, stdin, TIMEOUT)

    def print_diagnosis(self) -> None:
        for pod in self.kubelet.history(self.namespace)[-8:]:
            print(f"--- {pod.name} at {pod.sandbox.address}", *pod.log.read_text().splitlines()[-12:], sep="\n")
        print(self.kubectl("get events --field-selector=type=Warning"))

    def stop(self) -> None:
        self.kubectl("delete statefulsets,jobs,pods --all --wait=false")

    def secret(self, name: str, key: str) -> str:
        return base64.b64decode(self.api.call("GET", f"{self.path}/secrets/{name}")["data"][key]).decode()

    def set_secret(self, name: str, data: dict[str, str]) -> None:
        secret = {"apiVersion": "v1", "kind": "Secret", "metadata": {"name": name}, "stringData": data}
        self.kubectl("apply -f -", json.dumps(secret))

    def create_backup_volume(self) -> Object:
        spec = {"accessModes": ["ReadWriteMany"], "resources": {"requests": {"storage": "1Gi"}}}
        self.api.call("POST", f"{self.path}/persistentvolumeclaims", {"metadata": {"name": "backups"}, "spec": spec})
        return {"name": "backups", "persistentVolumeClaim": {"claimName": "backups"}}

    def items(self, resource: str) -> list[Object]:
        items: list[Object] = self.api.call("GET", f"{self.path}/{resource}?labelSelector=app.kubernetes.io/name={NAME}")["items"]
        return items

    def inventory(self) -> list[object]:
        objects = self.items("pods") + self.items("persistentvolumeclaims")
        return [(each["metadata"]["uid"], "deletionTimestamp" in each["metadata"], each["spec"]) for each in objects]

    def history(self, suffix: int | str) -> list[Pod]:
        return self.kubelet.history(self.namespace, f"{NAME}-{suffix}")

    def pod(self, suffix: int | str) -> Pod:
        """The newest pod with this ordinal, or of this Job."""
        return self.history(suffix)[-1]

    def is_ready(self, ordinal: int) -> bool:
        return any(pod.is_ready and not pod.deleted.is_set() for pod in self.history(ordinal))

    def wait_until_ready(self, replicas: int) -> None:
        wait(f"{replicas} pods were ready", lambda: all(map(self.is_ready, range(replicas))))

    def wait_for_log(self, suffix: int | str, text: str) -> None:
        def is_logged() -> bool:
            return any(text in pod.log.read_text() for pod in self.history(suffix) if not pod.deleted.is_set())

        wait(f"{NAME}-{suffix} logged {text!r}", is_logged)

    def members(self, through: int = 0) -> dict[int, Object]:
        """The nodes that are not removed, by the ordinal of their pod."""
        nodes = json.loads(execute(self.pod(through), "phantomdb node status --json --data-dir /data/db"))
        return {int(node["address"].split(".")[0].split("-")[-1]): node for node in nodes if node["state"] != "removed"}

    def psql(self, ordinal: int, sql: str, user: str = "postgres") -> str:
        target = f"host={self.pod(ordinal).sandbox.address} user={user} dbname=postgres sslmode=require"
        limits = "connect_timeout=30 keepalives_idle=5 tcp_user_timeout=20000"
        return run(["psql", "-XAtqw", "-v", "ON_ERROR_STOP=1", f"{target} {limits}"], {"PGPASSWORD": self.password}, sql)

    def create_table(self, tablespace: str = "pg_default") -> None:
        self.psql(0, f"CREATE TABLE writes (id uuid PRIMARY KEY DEFAULT gen_random_uuid()) TABLESPACE {tablespace}")
        self.write(0)

    def write(self, ordinal: int) -> None:
        self.committed.add(self.psql(ordinal, "INSERT INTO writes DEFAULT VALUES RETURNING id"))

    def check_settled(self, replicas: int) -> None:
        """Each pod is a ready member with all acknowledged rows, and there is no other member or volume."""
        check(all(map(self.is_ready, range(replicas))), "not all pods are ready")
        for ordinal in range(replicas):
            self.write(ordinal)
            lost = self.committed.copy() - set(self.psql(ordinal, "TABLE writes").split())
            check(not lost, f"pod {ordinal} lacks {len(lost)} commits")
        states = {ordinal: member["state"] for ordinal, member in self.members().items()}
        check(states == dict.fromkeys(range(replicas), "active"), f"{replicas} pods have the members {states}")
        claims = [each for each in self.items("persistentvolumeclaims") if "deletionTimestamp" not in each["metadata"]]
        check(len(claims) == replicas, f"{replicas} pods have {len(claims)} volumes")

    @contextmanager
    def crashed(self, *ordinals: int) -> Iterator[None]:
        """The servers of these pods are killed, and do not restart within the block."""
        pods = [self.pod(ordinal) for ordinal in ordinals]
        self.crashes += 1
        with ExitStack() as held:
            for pod in pods:
                held.enter_context(pod.start_lock)
                assert pod.process
                pod.process.signal(signal.SIGKILL)
            wait("the crash was noticed", lambda: not any(pod.is_ready for pod in pods))
            yield

    def lose_volumes(self, *ordinals: int) -> None:
        with self.crashed(*ordinals):
            self.kubectl("delete " + " ".join(f"pvc/data-{NAME}-{ordinal} pod/{NAME}-{ordinal}" for ordinal in ordinals))


def execute(pod: Pod, script: str) -> str:
    """Like `kubectl exec`."""
    assert pod.process
    done = pod.process.execute("sh", "-c", script)
    check(done.returncode == 0, f"{pod.name}: {script}: {done.stdout}")
    return done.stdout
