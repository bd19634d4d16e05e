"""The operator, and a PhantomCluster that it manages."""

import json
import random
import signal
import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager

from local import ROOT, check, failure

from e2e.control_plane import Object, wait
from e2e.installation import NAME, SLOW_ELECTIONS, Installation
from e2e.kubelet import Kubelet
from e2e.load import under_load

# The range of the seconds between two kills of the operator.
LIFETIME = (5, 45)
DEFAULT_ELECTION_TIMEOUT = "500ms"


class Operator(Installation):
    """It is installed from its manifests, and killed at random for as long as the tests run."""

    def __init__(self, kubelet: Kubelet) -> None:
        super().__init__(kubelet, "phantomdb-system")
        self.lock = threading.Lock()
        self.killer = threading.Thread(target=self.kill_at_random, daemon=True)
        self.kills = 0

    def install_once(self) -> None:
        with self.lock:
            if not self.killer.is_alive():
                self.kubectl(f"apply -k {ROOT}/k8s/operator/deploy")
                self.kubectl("wait crd/phantomclusters.phantomdb.io --for=condition=Established")
                self.killer.start()

    def holder(self) -> str:
        lease = self.api.find(f"/apis/coordination.k8s.io/v1/namespaces/{self.namespace}/leases/phantomdb-operator")
        return str(lease and lease["spec"].get("holderIdentity"))

    def kill_at_random(self) -> None:
        while True:
            time.sleep(random.uniform(*LIFETIME))
            for pod in self.kubelet.history(self.namespace, self.holder()):
                if pod.process and pod.process.exit_code() is None:
                    pod.process.signal(signal.SIGKILL)
                    self.kills += 1


class PhantomCluster(Installation):
    def __init__(self, operator: Operator, max_wait: float | None, namespace: str) -> None:
        super().__init__(operator.kubelet, namespace)
        self.operator, self.max_wait = operator, max_wait
        self.collection = f"/apis/phantomdb.io/v1alpha1/namespaces/{namespace}/phantomclusters"
        self.longest_wait = 0.0
        operator.install_once()

    def create(self, spec: Object, *volumes: Object) -> None:
        """Each volume is mounted under its name."""
        mounts = [{"name": volume["name"], "mountPath": f"/{volume['name']}"} for volume in volumes]
        elections = SLOW_ELECTIONS | ({"value": DEFAULT_ELECTION_TIMEOUT} if self.max_wait else {})
        server = {"name": "phantomdb", "env": [elections], "volumeMounts": mounts}
        overlay = {"spec": {"containers": [server], "volumes": volumes}}
        spec = {"image": "phantomdb:current", "replicas": 3, "storage": {"size": "20Gi"}, "podOverlay": overlay} | spec
        resource = {"apiVersion": "phantomdb.io/v1alpha1", "kind": "PhantomCluster", "metadata": {"name": NAME}, "spec": spec}
        self.api.call("POST", f"{self.collection}?fieldValidation=Strict", resource)

    def install(self, spec: Object, *volumes: Object) -> None:
        self.create(spec, *volumes)
        self.wait_for("Reconciled")
        self.password = self.secret(f"{NAME}-password", "password")

    def delete(self) -> None:
        self.kubectl(f"delete phantomcluster {NAME}")
        wait("the pods were gone", lambda: not self.items("pods"))

    def read(self) -> Object:
        return self.api.call("GET", f"{self.collection}/{NAME}")

    def patch(self, spec: Object) -> None:
        print(f"      {self.namespace}: patch {json.dumps(spec)[:100]}", flush=True)
        self.kubectl(f"patch phantomcluster {NAME} --type=merge --patch-file=/dev/stdin", json.dumps({"spec": spec}))

    def change(self, spec: Object) -> None:
        self.patch(spec)
        self.wait_for("Reconciled")

    def wait_for(self, reason: str, message: str = "") -> None:
        """Until a condition says this of the latest generation. The reason of a true condition is its type."""

        def is_reported() -> bool:
            found = self.read()
            conditions, expected = found.get("status", {}).get("conditions", []), (reason, found["metadata"]["generation"])
            return any((it["reason"], it["observedGeneration"]) == expected and message in it["message"] for it in conditions)

        wait(f"a condition said {reason} {message}", is_reported)

    def refuses(self, reason: str, spec: Object) -> None:
        output = failure(lambda: self.patch(spec))
        check(reason in output, f"{spec} is not refused with {reason!r}: {output}")

    @contextmanager
    def invalid(self, reason: str, spec: Object) -> Iterator[None]:
        """The operator reports the change, which is taken back after the block."""
        undo = [{"op": "replace", "path": "/spec", "value": self.read()["spec"]}]
        self.patch(spec)
        self.wait_for("InvalidSpec", reason)
        yield
        self.kubectl(f"patch phantomcluster {NAME} --type=json --patch-file=/dev/stdin", json.dumps(undo))

    def evict(self, ordinal: int) -> str:
        """Like `kubectl drain`. Returns why the eviction is refused."""
        pod = self.pod(ordinal)
        eviction = {"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": pod.name}}
        refusal = failure(lambda: self.api.call("POST", f"{self.path}/pods/{pod.name}/eviction", eviction))
        wait("the kubelet saw the eviction", lambda: refusal or pod.deleted.is_set())
        return refusal

    @contextmanager
    def phase(self, name: str, replicas: int = 3) -> Iterator[None]:
        """The block runs under load. Afterwards the cluster has to settle at this size, with all commits."""
        began = time.monotonic()
        with under_load(self) as waits:
            yield
            self.wait_until_ready(replicas)
            self.wait_for("Reconciled")
        self.check_settled(replicas)
        self.longest_wait = max(self.longest_wait, *waits)
        figures = f"{time.monotonic() - began:.0f} s, {len(waits)} commits, the longest {max(waits):.2f} s"
        print(f"      {self.namespace}: {name}: {figures}; {self.operator.kills} kills of the operator so far", flush=True)

    def print_diagnosis(self) -> None:
        super().print_diagnosis()
        self.operator.print_diagnosis()
        print(self.kubectl("get phantomclusters --output=jsonpath={..conditions}"))

    def stop(self) -> None:
        self.kubectl("delete phantomclusters --all")
        super().stop()
