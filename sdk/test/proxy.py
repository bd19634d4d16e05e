"""A TCP proxy for connections without TLS that cuts one of them at its COMMIT."""

import contextlib
import enum
import re
import socket
import threading

# The end of a query string.
COMMIT = re.compile(rb"COMMIT;?\0", re.IGNORECASE)


class Cut(enum.Enum):
    BEFORE = "the server never gets COMMIT"
    AFTER = "the client never gets the response"
    HOLD = "the client is disconnected, and the server gets COMMIT after `release`"


def disconnect(*sockets: socket.socket) -> None:
    for each in sockets:
        with contextlib.suppress(OSError):
            each.shutdown(socket.SHUT_RDWR)


class Proxy:
    def __init__(self, port: int) -> None:
        self._target = ("127.0.0.1", port)
        self._listener = socket.create_server(("127.0.0.1", 0))
        self._sockets = [self._listener]
        self.address = f"127.0.0.1:{self._listener.getsockname()[1]}"
        self.next_cut: Cut | None = None
        """Applies to the next COMMIT, which resets it."""
        self.trigger = COMMIT
        """What counts as COMMIT."""
        self.release = threading.Event()
        threading.Thread(target=self._accept, daemon=True).start()

    def close(self) -> None:
        self.release.set()
        disconnect(*self._sockets)
        for each in self._sockets:
            each.close()

    def _accept(self) -> None:
        with contextlib.suppress(OSError):
            while True:
                client, server = self._listener.accept()[0], socket.create_connection(self._target)
                self._sockets += [client, server]
                muted = threading.Event()
                for direction in (self._requests, self._responses):
                    threading.Thread(target=direction, args=(client, server, muted), daemon=True).start()

    def _requests(self, client: socket.socket, server: socket.socket, muted: threading.Event) -> None:
        with contextlib.suppress(OSError):
            while data := client.recv(1 << 16):
                if self.next_cut is None or not self.trigger.search(data):
                    server.sendall(data)
                    continue
                cut, self.next_cut = self.next_cut, None
                if cut is Cut.BEFORE:
                    break
                muted.set()
                if cut is Cut.HOLD:
                    disconnect(client)
                    self.release.wait()
                server.sendall(data)
                return
        disconnect(client, server)

    def _responses(self, client: socket.socket, server: socket.socket, muted: threading.Event) -> None:
        with contextlib.suppress(OSError):
            while (data := server.recv(1 << 16)) and not muted.is_set():
                client.sendall(data)
        disconnect(client, server)
