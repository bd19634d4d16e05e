"""The HTTP side and the RBAC of the Kubernetes API. A test supplies the model behind it."""

import json
import re
import tempfile
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path
from typing import Any

from local import check

Object = dict[str, Any]
TOKEN = "token-of-the-pod"


@dataclass(frozen=True)
class Request:
    verb: str
    group: str
    resource: str  # with its subresource, as RBAC names it
    name: str
    body: Object

    def ordinal(self) -> int:
        return int(self.name.rsplit("-", 1)[1])

    def is_allowed_by(self, rule: Object) -> bool:
        is_named = self.name in rule.get("resourceNames", [self.name])
        return is_named and self.group in rule["apiGroups"] and self.resource in rule["resources"] and self.verb in rule["verbs"]


# Responds with an object, a text, or the HTTP status of an error.
Model = Callable[[Request], Object | str | int]


@dataclass(frozen=True)
class Machines:
    """Each has these labels. None: the API fails."""

    labels: dict[str, str] | None

    def __call__(self, request: Request) -> Object | int:
        if self.labels is None:
            return 503
        annotations = {"topology.kubernetes.io/zone": "not-a-label"}
        labels = {"kubernetes.io/hostname": request.name} | self.labels
        return {"metadata": {"name": request.name, "labels": labels, "annotations": annotations}}


class Server(HTTPServer):
    def __init__(self, model: Model, rules: list[Object]) -> None:
        super().__init__(("127.0.0.1", 0), Handler)
        self.model = model
        self.rules = rules
        self.forbidden: list[Request] = []


class Handler(BaseHTTPRequestHandler):
    server: Server

    def serve(self, verb: str) -> None:
        path = re.fullmatch(r"/(?:api|apis/(\w+))/v1/(?:namespaces/[\w-]+/)?(\w+)/([\w-]+)(/\w+)?\?pretty=false.*", self.path)
        assert path, self.path
        body = json.loads(self.rfile.read(int(self.headers.get("Content-Length", 0))) or "{}")
        request = Request(verb, path[1] or "", path[2] + (path[4] or ""), path[3], body)
        if self.headers["Authorization"] == f"Bearer {TOKEN}" and any(map(request.is_allowed_by, self.server.rules)):
            response = self.server.model(request)
        else:
            self.server.forbidden.append(request)
            response = 403
        self.send_response_only(response if isinstance(response, int) else 200)
        self.end_headers()
        self.wfile.write((response if isinstance(response, str) else json.dumps(response, separators=(",", ":"))).encode())

    def do_GET(self) -> None:
        self.serve("get")

    def do_POST(self) -> None:
        self.serve("create")

    def do_DELETE(self) -> None:
        self.serve("delete")


@contextmanager
def serving(model: Model, rules: list[Object]) -> Iterator[dict[str, str]]:
    """The variables that point a script at the model."""
    with Server(model, rules) as server, tempfile.TemporaryDirectory() as account:
        Path(account, "token").write_text(TOKEN)
        Path(account, "ca.crt").write_text("unused")
        threading.Thread(target=server.serve_forever, args=(0.01,)).start()
        try:
            yield {"API": f"http://127.0.0.1:{server.server_port}", "ACCOUNT": account, "no_proxy": "*"}
        finally:
            server.shutdown()
    check(not server.forbidden, f"RBAC forbids {server.forbidden}")
