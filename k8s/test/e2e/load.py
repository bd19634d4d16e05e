"""Clients that commit rows through ready pods, as they would through the Service."""

import random
import threading
import time
import uuid
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager

import psycopg
from local import check

from e2e.control_plane import TIMEOUT
from e2e.installation import Installation
from e2e.pod import Pod

CLIENTS = 3
PAUSE_SECONDS = 0.1
OPTIONS = "user=postgres dbname=postgres sslmode=require connect_timeout=30 keepalives_idle=5 tcp_user_timeout=20000"


class Client:
    def __init__(self, installation: Installation, waits: list[float]) -> None:
        self.installation, self.waits = installation, waits
        self.connection: psycopg.Connection | None = None
        self.pod: Pod | None = None
        self.errors: list[tuple[Pod, psycopg.Error]] = []

    def run(self, done: threading.Event) -> None:
        while not done.wait(PAUSE_SECONDS):
            row, began = str(uuid.uuid4()), time.monotonic()
            while not self.commit(row):
                check(time.monotonic() < began + TIMEOUT, f"no pod takes a commit: {self.errors[-1:]}")
                time.sleep(PAUSE_SECONDS)
            self.waits.append(time.monotonic() - began)
            self.installation.committed.add(row)
        if self.connection:
            self.connection.close()

    def commit(self, row: str) -> bool:
        if not self.connection:
            pods = [pod for pod in self.installation.history("") if pod.container["name"] == "phantomdb"]
            ready = [pod for pod in pods if pod.is_ready and not pod.deleted.is_set()]
            self.pod = random.choice(ready) if ready else None
        if not self.pod:
            return False
        try:
            login = {"host": self.pod.sandbox.address, "password": self.installation.password}
            self.connection = self.connection or psycopg.connect(OPTIONS, autocommit=True, **login)
            self.connection.execute("INSERT INTO writes VALUES (%s) ON CONFLICT DO NOTHING", [row])
        except psycopg.Error as error:
            self.errors.append((self.pod, error))
            self.connection = None
        return self.connection is not None


def is_failover(error: psycopg.Error) -> bool:
    """An error at the login has no SQLSTATE in libpq."""
    return error.sqlstate in ("57P01", "40003") or "due to a change of the leader" in str(error)


@contextmanager
def under_load(installation: Installation) -> Iterator[list[float]]:
    """Yields the seconds that each commit has taken, with its retries.

    A write may fail only through a pod that goes away, or because a leader has crashed.
    """
    waits: list[float] = []
    crashes = installation.crashes
    done, clients = threading.Event(), [Client(installation, waits) for _ in range(CLIENTS)]
    with ThreadPoolExecutor(CLIENTS) as pool:
        running = [pool.submit(client.run, done) for client in clients]
        try:
            yield waits
        finally:
            done.set()
        for each in running:
            each.result()
    errors = [(pod.name, error) for client in clients for pod, error in client.errors if not pod.deleted.is_set()]
    if installation.crashes > crashes:
        errors = [(name, error) for name, error in errors if not is_failover(error)]
    check(not errors, f"writes have failed: {errors}")
