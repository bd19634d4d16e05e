"""The cluster of the scenarios: three nodes with SCRAM, a certificate for 127.0.0.1, and the role `app`."""

import contextlib
import subprocess
import tempfile
from collections.abc import Iterable
from pathlib import Path
from typing import Any

import psycopg
from servers import BINARY, LOOPBACK_SERVER, TIMEOUT, Cluster, eventually, make_certificate

PASSWORD = "correct-horse-battery"


class AppCluster(Cluster):
    def __init__(self) -> None:
        files = tempfile.TemporaryDirectory()
        self.directory = Path(files.name)
        ca, server = self.directory / "ca", self.directory / "server"
        make_certificate(ca)
        make_certificate(self.directory / "other-ca")
        make_certificate(server, "-CA", f"{ca}.crt", "-CAkey", f"{ca}.key", *LOOPBACK_SERVER)
        tls = f"--tls-cert={server}.crt", f"--tls-key={server}.key"
        super().__init__(3, "--join-token=token-of-the-sdk-scenarios", *tls, password=PASSWORD)
        self.push(files)
        self._session: psycopg.Connection[Any] | None = None

    def create_role(self) -> None:
        self.sql(f"CREATE ROLE app LOGIN PASSWORD '{PASSWORD}'")
        self.sql("GRANT CREATE ON DATABASE postgres TO app; GRANT CREATE ON SCHEMA public TO app")

    def url(self, addresses: Iterable[str] = (), password: str = PASSWORD, ca: str | None = "ca") -> str:
        """For the role `app`. By default it has all nodes; without `ca`, no TLS."""
        hosts = ",".join(addresses or (node.address for node in self.nodes))
        tls = f"sslmode=verify-full&sslrootcert={self.directory}/{ca}.crt" if ca else "sslmode=disable"
        return f"postgresql://app:{password}@{hosts}/postgres?{tls}"

    def sql(self, text: str) -> list[tuple[Any, ...]]:
        """Runs statements as the superuser, again after a failover: a starved leader can lose its lease at any time."""

        def run() -> list[list[tuple[Any, ...]]] | None:
            try:
                if self._session is None or self._session.closed:
                    url = self.url().replace("//app:", "//postgres:")
                    self._session = self.enter_context(contextlib.closing(psycopg.connect(url, autocommit=True)))
                cursor = self._session.execute(text.encode(), prepare=False)
                return [cursor.fetchall() if cursor.description else []]
            except psycopg.OperationalError:
                return None

        return eventually(text, run)[0]

    def value(self, text: str) -> Any:
        return self.sql(text)[0][0]

    def command(self, *args: str) -> None:
        subprocess.run([BINARY, *args, "--data-dir", self.nodes[0].data], check=True, stdout=subprocess.DEVNULL, timeout=TIMEOUT)
