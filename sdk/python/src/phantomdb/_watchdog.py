"""Breaks connections from another thread, which wakes whoever waits for a response."""

import contextlib
import math
import socket
import threading
import time
from collections.abc import Iterator
from typing import Any

import psycopg

AnyConnection = psycopg.BaseConnection[Any]


def abort(connection: AnyConnection) -> None:
    """Shuts down the socket. The connection's owner sees an error and closes it."""
    with contextlib.suppress(psycopg.OperationalError, OSError):
        descriptor = connection.pgconn.socket
        with socket.fromfd(descriptor, socket.AF_INET, socket.SOCK_STREAM) as duplicate:
            # If the owner has closed the connection meanwhile, the number may belong to another socket.
            if connection.pgconn.socket == descriptor:
                duplicate.shutdown(socket.SHUT_RDWR)


class Watchdog:
    """Aborts connections at their deadlines, with one thread for all of them."""

    def __init__(self) -> None:
        self._changed = threading.Condition()
        self._deadlines: dict[AnyConnection, float] = {}
        self._next_wakeup = math.inf
        self._thread: threading.Thread | None = None

    @contextlib.contextmanager
    def watch(self, connection: AnyConnection, deadline: float) -> Iterator[None]:
        """Aborts the connection if the block is still running at `deadline`, a value of `time.monotonic`."""
        with self._changed:
            self._deadlines[connection] = deadline
            # A forked process has not inherited the thread.
            if self._thread is None or not self._thread.is_alive():
                self._thread = threading.Thread(target=self._run, name="phantomdb-watchdog", daemon=True)
                self._thread.start()
            elif deadline < self._next_wakeup:
                self._changed.notify()
        try:
            yield
        finally:
            with self._changed:
                if self._deadlines.pop(connection, None) is None:
                    # libpq may not have noticed yet, and the pool would lend the connection again.
                    connection.pgconn.finish()

    def _run(self) -> None:
        with self._changed:
            while True:
                now = time.monotonic()
                for connection in [connection for connection, deadline in self._deadlines.items() if deadline <= now]:
                    del self._deadlines[connection]
                    abort(connection)
                self._next_wakeup = min(self._deadlines.values(), default=math.inf)
                self._changed.wait(min(self._next_wakeup - now, threading.TIMEOUT_MAX))


WATCHDOG = Watchdog()
