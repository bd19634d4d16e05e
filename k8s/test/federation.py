"""A pod's token opens a Google bucket through workload identity federation. One local server plays all of Google's parts."""

import json
import tempfile
import threading
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path
from urllib.parse import parse_qsl

from local import check, failure, run


class Google(HTTPServer):
    # The tokens that the bucket has seen.
    bearers: set[str]


class Handler(BaseHTTPRequestHandler):
    server: Google

    def respond(self, status: int, body: object) -> None:
        self.send_response_only(status)
        self.end_headers()
        self.wfile.write(json.dumps(body).encode())

    def do_GET(self) -> None:
        if self.path == "/subject":
            self.respond(200, {"id": self.headers["Subject"]})
        else:
            self.server.bearers.add(self.headers["Authorization"])
            self.respond(404, {})

    def do_POST(self) -> None:
        form = dict(parse_qsl(self.rfile.read(int(self.headers["Content-Length"])).decode()))
        if self.path == "/token" and (form["subject_token"], form["audience"]) == ("of-the-pod", "pool"):
            self.respond(200, {"access_token": "federated", "expires_in": 3600})
        elif self.path == "/impersonate" and self.headers["Authorization"] == "Bearer federated":
            self.respond(200, {"accessToken": "impersonated"})
        else:
            self.respond(400, {"error": "invalid_grant", "error_description": "unknown subject"})


def check_exchanges(binary: str, server: Google, directory: Path) -> None:
    url, token, file = f"http://127.0.0.1:{server.server_port}", directory / "token", directory / "account.json"
    token.write_text("of-the-pod\n")
    account = {"type": "external_account", "audience": "pool", "subject_token_type": "jwt", "token_url": f"{url}/token"}
    served = {"url": f"{url}/subject", "format": {"type": "json", "subject_token_field_name": "id"}}
    command = [binary, "backup", "list", f"gs://bucket?endpoint={url}"]
    for source, impersonation, bearers, message in (
        ({"file": str(token)}, None, {"Bearer federated"}, ""),
        (served | {"headers": {"Subject": "of-the-pod"}}, f"{url}/impersonate", {"Bearer impersonated"}, ""),
        (served | {"headers": {"Subject": "expired"}}, None, set(), "unknown subject"),
        (served | {"environment_id": "aws1"}, None, set(), "only a credential_source"),
    ):
        server.bearers = set()
        file.write_text(json.dumps(account | {"credential_source": source, "service_account_impersonation_url": impersonation}))
        output = failure(lambda: run(command, {"GOOGLE_APPLICATION_CREDENTIALS": str(file), "NO_PROXY": "127.0.0.1"}))
        check(server.bearers == bearers and message in output, f"with {source} the bucket sees {server.bearers}: {output}")


def workload_identity(binary: str) -> None:
    with Google(("127.0.0.1", 0), Handler) as server, tempfile.TemporaryDirectory() as directory:
        threading.Thread(target=server.serve_forever, args=(0.01,)).start()
        try:
            check_exchanges(binary, server, Path(directory))
        finally:
            server.shutdown()
