"""Stands in for the kubelets of all machines, and for a volume provisioner."""

import ssl
import threading
from http.server import BaseHTTPRequestHandler
from socketserver import TCPServer
from urllib.parse import parse_qs, urlsplit

from e2e.control_plane import ControlPlane
from e2e.network import GATEWAY, GATEWAY_V6, Network, Sandbox
from e2e.pod import Pod
from e2e.runtime import Image

MACHINES = 6
PORT = 10250
# A pod with this label has only an IPv6 address.
IPV6_LABEL = "ipv6-only"
REGION, ZONE = "topology.kubernetes.io/region", "topology.kubernetes.io/zone"


class Kubelet(TCPServer):
    def __init__(self, api: ControlPlane, network: Network, images: dict[str, Image]) -> None:
        super().__init__((GATEWAY, PORT), Logs)
        tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        tls.load_cert_chain(api.certificate, api.key)
        self.socket = tls.wrap_socket(self.socket, server_side=True)
        self.api, self.network, self.images = api, network, images
        # All that have ever run, by UID and oldest first.
        self.pods: dict[str, Pod] = {}
        self.register()
        for loop in (self.serve_forever, self.run_pods, self.update_secrets, self.provision):
            threading.Thread(target=loop, daemon=True).start()

    def register(self) -> None:
        status = {
            "capacity": {"cpu": "64", "memory": "256Gi", "pods": "110"},
            "addresses": [{"type": "InternalIP", "address": GATEWAY}],
            "daemonEndpoints": {"kubeletEndpoint": {"Port": PORT}},
        }
        for number in range(MACHINES):
            name = f"machine-{number}"
            labels = {"kubernetes.io/hostname": name, REGION: "eu", ZONE: f"eu-{number % 3}"}
            metadata = {"name": name, "labels": labels, "annotations": {ZONE: "not-a-label"}}
            self.api.call("POST", "/api/v1/nodes", {"metadata": metadata, "status": status})
        default = {"storageclass.kubernetes.io/is-default-class": "true"}
        for fields in (
            {"metadata": {"name": "expandable", "annotations": default}, "allowVolumeExpansion": True},
            {"metadata": {"name": "fixed"}},
        ):
            self.api.call("POST", "/apis/storage.k8s.io/v1/storageclasses", fields | {"provisioner": "phantomdb.test/directory"})

    def provision(self) -> None:
        for event, claim in self.api.watch("persistentvolumeclaims"):
            if event == "ADDED":
                name = f"volume-{claim['metadata']['uid']}"
                spec = {key: claim["spec"][key] for key in ("accessModes", "storageClassName")} | {
                    "capacity": claim["spec"]["resources"]["requests"],
                    "claimRef": {key: claim["metadata"][key] for key in ("namespace", "name", "uid")},
                    "hostPath": {"path": str(self.api.directory / name)},
                }
                self.api.call("POST", "/api/v1/persistentvolumes", {"metadata": {"name": name}, "spec": spec})

    def run_pods(self) -> None:
        for event, found in self.api.watch("pods"):
            metadata, spec = found["metadata"], found["spec"]
            if "nodeName" not in spec:
                continue
            if metadata["uid"] not in self.pods:
                service = f"{spec.get('subdomain')}.{metadata['namespace']}.svc.cluster.local"
                names = [service, f"{spec['hostname']}.{service}"] if "subdomain" in spec else []
                gateway = GATEWAY_V6 if IPV6_LABEL in metadata.get("labels", {}) else GATEWAY
                pod = self.pods[metadata["uid"]] = Pod(self.api, found, Sandbox(self.network, names, gateway), self.images)
                threading.Thread(target=pod.run, daemon=True).start()
            if event == "DELETED" or "deletionTimestamp" in metadata:
                self.pods[metadata["uid"]].deleted.set()
            self.pods[metadata["uid"]].annotate(metadata.get("annotations", {}))

    def update_secrets(self) -> None:
        for _, secret in self.api.watch("secrets"):
            for pod in self.history(secret["metadata"]["namespace"]):
                pod.has_stale_files.set()

    def history(self, namespace: str, prefix: str = "") -> list[Pod]:
        pods = self.pods.copy().values()
        return [pod for pod in pods if pod.metadata["namespace"] == namespace and pod.name.startswith(prefix)]


class Logs(BaseHTTPRequestHandler):
    """Serves /containerLogs/NAMESPACE/POD/CONTAINER."""

    server: Kubelet

    def do_GET(self) -> None:
        url = urlsplit(self.path)
        namespace, name = url.path.split("/")[2:4]
        (tail,) = parse_qs(url.query).get("tailLines", ["0"])
        logs = b"".join(pod.log.read_bytes() for pod in self.server.history(namespace, name)[-1:])
        body = b"".join(logs.splitlines(keepends=True)[-int(tail) :])
        self.send_response_only(200)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)
