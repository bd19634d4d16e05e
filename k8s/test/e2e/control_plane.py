"""etcd, the API server, the controllers and the scheduler, and a client for them."""

import http.client
import json
import secrets
import ssl
import subprocess
import time
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

from local import ENVIRONMENT, Failure, check, run

from e2e.network import GATEWAY

Object = dict[str, Any]
# Seconds after which something counts as hanging. A rollout takes 20 for each pod.
TIMEOUT = 420
CONTROLLERS = (
    "statefulset,deployment,replicaset,job,disruption,garbagecollector,serviceaccount,"
    "root-ca-cert-publisher,persistentvolume-binder,pvc-protection"
)


class ApiError(Failure):
    def __init__(self, status: int, message: str) -> None:
        super().__init__(message)
        self.status = status


def wait(what: str, happened: Callable[[], object]) -> None:
    end = time.monotonic() + TIMEOUT
    while not happened():
        check(time.monotonic() < end, f"waited in vain until {what}")
        time.sleep(0.5)


class ControlPlane:
    """Its processes end with the test's PID namespace."""

    def __init__(self, directory: Path) -> None:
        self.directory = directory
        self.token = secrets.token_hex(16)
        self.certificate, self.key, self.kubeconfig = (directory / name for name in ("api.crt", "api.key", "kubeconfig"))
        self.processes: dict[str, subprocess.Popen[bytes]] = {}
        self.write_credentials()
        self.tls = ssl.create_default_context(cafile=self.certificate)
        self.start("etcd --unsafe-no-fsync --listen-client-urls=http://127.0.0.1:2379 --advertise-client-urls=http://127.0.0.1:2379")
        self.start(f"""kube-apiserver --etcd-servers=http://127.0.0.1:2379 --advertise-address={GATEWAY} --secure-port=443
            --tls-cert-file=api.crt --tls-private-key-file=api.key --token-auth-file=tokens.csv --authorization-mode=RBAC
            --service-account-key-file=api.crt --service-account-signing-key-file=api.key
            --service-account-issuer=https://kubernetes.default.svc --service-cluster-ip-range=198.51.100.0/24
            --endpoint-reconciler-type=none --disable-admission-plugins=TaintNodesByCondition
            --kubelet-preferred-address-types=InternalIP --enable-priority-and-fairness=false""")
        wait("the API server was ready", self.is_ready)
        common = "--kubeconfig=kubeconfig --secure-port=0 --leader-elect=false"
        self.start(f"kube-scheduler {common}")
        self.start(f"""kube-controller-manager {common} --controllers={CONTROLLERS} --root-ca-file=api.crt
            --flex-volume-plugin-dir=flex --pvclaimbinder-sync-period=2s""")

    def write_credentials(self) -> None:
        request = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 1 -subj /CN=kubernetes".split()
        names = f"subjectAltName=DNS:kubernetes.default.svc,IP:{GATEWAY}"
        # rustls accepts no authority as a server.
        request += ["-addext", "basicConstraints=critical,CA:FALSE"]
        run([*request, "-addext", names, "-keyout", str(self.key), "-out", str(self.certificate)])
        (self.directory / "tokens.csv").write_text(f"{self.token},admin,admin,system:masters\n")
        cluster = {"server": f"https://{GATEWAY}", "certificate-authority": str(self.certificate)}
        config = {
            "clusters": [{"name": "test", "cluster": cluster}],
            "users": [{"name": "test", "user": {"token": self.token}}],
            "contexts": [{"name": "test", "context": {"cluster": "test", "user": "test"}}],
            "current-context": "test",
        }
        self.kubeconfig.touch(0o600)
        self.kubeconfig.write_text(json.dumps(config))

    def start(self, command: str) -> None:
        words = command.split()
        with (self.directory / f"{words[0]}.log").open("wb") as log:
            self.processes[words[0]] = subprocess.Popen(words, env=ENVIRONMENT, cwd=self.directory, stdout=log, stderr=log)

    def is_ready(self) -> bool:
        for name, process in self.processes.items():
            check(process.poll() is None, f"{name} has ended:\n{(self.directory / f'{name}.log').read_text()[-2000:]}")
        try:
            self.open("GET", "/readyz").close()
        except (OSError, ApiError):
            return False
        return True

    def open(self, method: str, path: str, body: Object | None = None) -> http.client.HTTPResponse:
        kind = "strategic-merge-patch+json" if method == "PATCH" else "json"
        headers = {"Authorization": f"Bearer {self.token}", "Content-Type": f"application/{kind}"}
        connection = http.client.HTTPSConnection(GATEWAY, context=self.tls)
        connection.request(method, path, body and json.dumps(body), headers)
        response = connection.getresponse()
        if response.status >= 300:
            raise ApiError(response.status, f"{method} {path}: {response.read().decode()}")
        return response

    def call(self, method: str, path: str, body: Object | None = None) -> Object:
        with self.open(method, path, body) as response:
            found: Object = json.load(response)
        return found

    def find(self, path: str) -> Object | None:
        try:
            return self.call("GET", path)
        except ApiError as error:
            if error.status != 404:
                raise
            return None

    def watch(self, resource: str) -> Iterator[tuple[str, Object]]:
        for line in self.open("GET", f"/api/v1/{resource}?watch=true&resourceVersion=0&timeoutSeconds=86400"):
            event = json.loads(line)
            yield event["type"], event["object"]
        raise Failure(f"the watch of {resource} has ended")
